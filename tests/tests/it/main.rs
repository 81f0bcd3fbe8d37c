//! Tests that need several crates. They share one binary, because each binary links the whole
//! workspace, and several tests can use one run of the incident.

mod bank_machines;
mod current_release;
mod dead_connections;
mod end_of_faults;
mod engines_agree;
mod env_settings;
mod etcd_cluster;
mod etcd_scenarios;
mod etcd_zones;
mod failures;
mod grpc;
mod invariance;
mod lost_nodes;
mod mechanisms;
mod monzo;
mod monzo_variants;
mod public_outages;
mod repository;
mod scenario_api;
mod scenario_guide;
mod shared_runs;
mod short_incident;
mod small_scenarios;
mod stuck_clients;
mod verdicts;

/// The allocator of the program `anatomy`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
