//! The public face of the simulator: starting a run, controlling it through [`World`](world::World), and
//! forking it. All methods of `World` are here, so that no lower layer needs to name it.

#[allow(unsafe_code, reason = "forks the process")]
pub mod fork;
pub(crate) mod run;
pub(crate) mod world;
