//! Has no code. Its manifest enables the dependency features that the tests need, and it is a default
//! workspace member, so `cargo test --workspace` reuses the crates that `cargo run` has built.
//!
//! Nothing depends on this crate, so it does not affect library users or `cargo install`.
