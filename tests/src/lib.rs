//! Code that the tests and the benchmarks share.

pub mod manual;
pub mod rpc;
