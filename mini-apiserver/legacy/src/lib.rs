//! Internal to anatomy: the apiserver and the controllers of Kubernetes 1.2 to 1.10, with their bugs.

pub mod apiserver;
mod cacher;
pub mod controllers;
pub mod objects;
mod registry;
mod status;
