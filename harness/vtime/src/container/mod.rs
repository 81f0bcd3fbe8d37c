//! A container's file system and namespaces.
//!
//! * `site`: the namespaces that a program starts in, new or already running.
//! * `root`: the mount tree, built from a `base` image and a private copy of the `kernel_settings`.
//!   `changes` finds what was written to it, and `mount_table` is what its programs read about it.
//! * `lending`: a second mount of a root whose first one a snapshot keeps.
//! * `sandbox`: the root of a program that is given none.
//! * `store`: the in-memory file system that holds all container `files`, and their virtual `dates`.
//! * `shared`: state that the container shares with its commands.

mod base;
mod changes;
pub(crate) mod dates;
pub(crate) mod files;
mod kernel_settings;
mod lending;
mod mount_table;
mod numbers;
mod root;
mod sandbox;
mod shared;
mod site;
mod store;

pub use base::Base;
pub(crate) use base::{OWN, mount_points};
pub(crate) use changes::Volatility;
pub use root::Root;
pub use sandbox::Sandbox;
pub(crate) use shared::Credentials;
pub use shared::Groups;
pub(crate) use shared::Shared;
pub use site::Interior;
pub(crate) use site::{Site, mount_failure};
pub use store::Store;
