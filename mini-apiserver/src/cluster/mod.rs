//! Chooses the programs of a release, and starts them.

pub mod apiserver;
pub mod control_plane;
pub mod controllers;
