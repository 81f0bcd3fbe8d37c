//! The client for the apiserver: lists and watches Endpoints as JSON.
//!
//! Types and parser are the crate's own and contain only the fields that linkerd read.

mod client;
pub mod endpoints;
mod stream;

pub use client::{Api, ApiError, WatchResponse};
pub use endpoints::{Endpoints, EndpointsList, Event, Subset};
pub use stream::{EventParser, Malformed};
