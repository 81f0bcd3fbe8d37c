//! Tests of the program `anatomy`, as its users call it.

mod analyses;
mod branches;
mod bystanders;
mod callers;
mod cause_graph;
mod certificates;
mod claims;
mod cli;
mod crashes;
mod editors;
mod examples;
mod files;
mod harm;
mod histories;
mod hosts;
mod inconclusive;
mod inspection;
mod interactions;
mod kubernetes;
mod laws;
mod linux;
mod manifests;
mod manual;
mod mechanisms;
mod network;
mod outages;
mod outputs;
mod program;
mod proxies;
mod real_faults;
mod real_programs;
mod real_search;
mod recovery;
mod releases;
mod rules;
mod screen;
mod search_command;
mod shop;
mod small;
mod stale_routes;
mod stored;
mod stories;
mod story_causes;
mod story_claims;
mod test_changes;
mod test_command;
mod test_containers;
mod test_findings;
mod test_images;
mod test_in_ci;
mod test_saved_images;
mod unmodelled;
mod workers;

/// The allocator of the program `anatomy`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
