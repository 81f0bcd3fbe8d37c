//! What a run observes. Nothing here sends a packet, logs an event or draws a number.

pub mod causal_chain;
mod edges;
pub mod injected_faults;
pub mod leaders;
pub mod quota_pools;
mod restarts;
pub mod samples;
pub mod states;
pub mod step_results;
pub mod stop_condition;
pub mod telemetry;
pub mod timeline;
