//! The parts of the program `mini-apiserver`. The library does not contain them.

mod certificates;
mod connections;
pub mod envtest;
pub mod etcd;
pub mod flags;
pub mod ignored;
mod kubeconfig;
mod process;
mod secrets;
pub mod serve;
mod settings;
