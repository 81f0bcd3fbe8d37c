//! Internal to anatomy, without a stable API: the interface between a program and its machine.
//!
//! A program of this project (an etcd member, an apiserver, a proxy, an operator) is a future that
//! gets an [`Env`]: sockets, a disk, the wall clock, random numbers, CPU time, tasks. An engine
//! implements [`Host`] behind it: a real machine ([`real`]), machines inside one process ([`local`]),
//! the simulator `harness-sim`, or turmoil (`harness-classic`). The same program code runs on all.
//!
//! Monotonic time and logging need no interface: programs use [`tokio::time`], which is virtual in
//! a simulation, and emit `tracing` events with fields.
//!
//! [`run_parallel`] is for the code that starts runs. A program inside a run must not use it.

pub mod disk;
mod env;
pub mod host;
pub mod local;
mod lock;
pub mod luck;
pub mod net;
mod parallel;
pub mod pattern;
mod preemption;
pub mod real;
pub mod rng;
pub mod shell;
pub mod tasks;
pub mod text;
pub mod wall_time;

pub use disk::{Disk, File};
pub use env::Env;
pub use host::{Host, Identity};
pub use lock::Lock;
pub use net::{Listener, Stream};
pub use parallel::run_parallel;
pub use preemption::Preemption;
pub use rng::Rng;
pub use tasks::{Task, Tasks};
pub use wall_time::WallTime;
