//! Tests members over TCP on the loopback interface with the generated clients.

use crate::port;
mod api;
mod backup;
mod bad_input;
pub mod channel;
mod cluster;
mod connection;
mod kubernetes;
mod limits;
mod program;
mod single;
mod suites;
pub mod world;
