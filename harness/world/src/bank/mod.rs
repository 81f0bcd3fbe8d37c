//! The programs of the bank, its customers and its monitoring.
//!
//! ```text
//! customers ─────────────► edge ──► proxy ──► feed, account, current-account, ledger, …
//! card network ► data centre ► card-processor ► proxy ► ledger ──► database
//! health check ──────────► edge                     monitor ◄── /metrics of edge, card-processor
//! ```
//! If the cluster does not answer, the data centres approve card payments on their own ("stand in";
//! monzo.com/blog, "Processing payments in Monzo stand-in"). The design of these programs is not
//! published: constants without a source are assumptions.

pub(crate) mod api_journeys;
pub mod card_network;
pub mod client_history;
pub mod customers;
pub mod data_centre;
pub mod database;
pub mod health_check;
pub mod http;
pub mod journal;
pub mod metrics;
pub mod monitor;
pub mod payment;
pub mod service;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use harness_scenario::{EntryPoint, Journey, Workload};

/// The addresses of the entry services at the load balancer, by name.
pub type Entries = BTreeMap<String, SocketAddr>;

/// The journeys with this entry point, each with the address of its first service.
///
/// # Errors
/// A journey has no path, or its first service has no address.
pub fn journeys_from(
    workload: &Workload,
    entry: EntryPoint,
    entries: &Entries,
) -> Result<Vec<(Arc<Journey>, SocketAddr)>, String> {
    let journeys = workload.journeys.iter().filter(|journey| journey.entry == entry);
    let reached = |journey: &Journey| {
        let name = &journey.name;
        let first = journey.path.first().ok_or(format!("the journey {name} has no path"))?;
        let address = entries.get(first).copied();
        let known = || entries.keys().cloned().collect::<Vec<_>>().join(", ");
        address
            .map(|address| (Arc::new(journey.clone()), address))
            .ok_or_else(|| format!("{name}: no address of {first} among those of {}", known()))
    };
    journeys.map(reached).collect()
}
