//! Chooses the programs of a release, and starts them.
//!
//! A [`Description`] says what a cluster consists of and yields its [`Program`]s. [`Local`] starts
//! them in one process, and a test starts them in the simulator with `World::start`.

mod api_certificate;
pub mod apiserver;
mod containers;
pub mod control_plane;
pub mod controllers;
mod description;
pub mod local;
mod node;
pub mod scheduler;
#[doc(hidden)]
pub mod services;
pub mod stored;

#[doc(hidden)]
pub use api_certificate::api_certificate;
pub use description::{Description, Program};
pub use local::Local;
#[doc(hidden)]
pub use node::pod_addresses;
