//! The parts of the program `mini-apiserver`. The library does not contain them.

mod certificates;
pub mod envtest;
pub mod etcd;
pub mod flags;
pub mod ignored;
mod process;
pub mod serve;
mod settings;
