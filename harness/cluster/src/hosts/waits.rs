//! Explains what a test that ran out of virtual time may be waiting for.

use std::collections::BTreeSet;

use harness_sim::Process;

use super::units::units;
use super::user_code::user_code;
use crate::state::world;

const LISTED_PROCESSES: usize = 12;

/// Lists the user's running processes and their open connections, one per line.
pub(crate) fn describe_waits() -> String {
    let user_code = user_code();
    let mut running = units().current();
    running.retain(|unit| unit.process().is_alive() && user_code.runs_in(unit.process().id));
    // The test usually waits for a client.
    running.sort_by_key(|unit| !unit.is_client());
    let mut text = String::new();
    if let Some(peers) = user_code.test_process.get().and_then(describe_peers) {
        text += &format!("\n  the test is connected to {peers}");
    }
    for unit in running.iter().take(LISTED_PROCESSES) {
        let kind = if unit.is_client() { "the client on " } else { "" };
        let activity = if world().is_paused(&unit.process()) { "paused" } else { "running" };
        text += &format!("\n  {kind}{} is {activity}", unit.label());
        if let Some(peers) = describe_peers(&unit.process()) {
            text += &format!(", and connected to {peers}");
        }
    }
    text
}

fn describe_peers(process: &Process) -> Option<String> {
    let peers = world().peers(process).into_iter().map(|(address, process)| {
        process.map_or(address.to_string(), |process| units().label(process))
    });
    Some(Vec::from_iter(BTreeSet::from_iter(peers)).join(", ")).filter(|text| !text.is_empty())
}
