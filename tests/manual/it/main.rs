//! Checks that the manual shows only Rust items that exist.
//!
//! Compiling this target type-checks every Rust block of the users' pages. Nothing calls them, so they cost no code
//! generation. An error's file is the page's path with `.rs` appended, and its line is the page's line.
//! `build/translate.rs` says how fragments are completed, and `build/main.rs` has each page's context.

#[allow(warnings, unused_must_use, clippy::all, reason = "fragments leave their results unused")]
mod examples {
    include!(concat!(env!("OUT_DIR"), "/examples.rs"));
}
mod names;
#[path = "../build/pages.rs"]
mod pages;
mod stubs;
#[path = "../build/translate.rs"]
mod translate;
