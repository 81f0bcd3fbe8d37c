//! Internal to anatomy, without a stable API: builds and runs the simulated system of a scenario.
//!
//! Each folder imports only from those below it in this list.
//!
//! * `run`: builds a system, plays the acts, forks, and makes the outcome
//! * `steps`: steps, rules, faults, and what the staff do
//! * `clients`: clients with a checked history, of etcd or by command
//! * `cluster`: etcd, the control plane, the workers and the cloud
//! * `programs`: real programs, as machines and as pods
//! * `services`: simulated services, their users, DNS and the cluster network
//! * `record`: what a run observes, without changing it; `record/states` attributes failed requests to causes
//! * `base`: machines and addresses, supervised programs, HTTP and retries

mod base;
mod clients;
mod cluster;
mod programs;
mod record;
mod run;
mod services;
mod steps;

pub use harness_vtime::{Execution, Stream, observe_executions};
pub use programs::idle_parts::idle_parts;
pub use programs::pods::{check_images, unused_images};
pub use run::inspection::{Inspection, Inspector};
pub use run::limits::check_capacity;
pub use run::{actors, family, inspect, run};
pub use services::network::warnings::network_warnings;
