//! The public face of the simulator: starting a run, controlling it through [`World`](world::World), and
//! forking it. All methods of `World` are here, so that no lower layer needs to name it.

pub mod fork;
pub mod run;
pub mod world;
