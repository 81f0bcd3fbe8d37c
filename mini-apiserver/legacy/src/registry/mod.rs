//! Stores objects in etcd and applies the rules of their kinds.

pub mod defaults;
#[cfg(test)]
pub mod fake;
pub mod patch;
pub mod resource;
pub mod selector;
pub mod store;
pub mod strategy;
