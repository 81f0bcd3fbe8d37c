//! Explains what the programs of a failed test may be waiting for.

use std::collections::BTreeSet;

use harness_sim::Process;

use super::units::units;
use super::user_code::user_code;
use crate::model::naming::TEST_HOST;
use crate::state::conversations::{Wait, conversations};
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

/// Names the programs that wait on a connection whose other end is gone, one per line.
pub(crate) fn describe_dead_connections() -> String {
    let user_code = user_code();
    let named = units().current().into_iter().map(|unit| (unit.label(), unit.process()));
    let test = user_code.test_process.get().map(|process| (TEST_HOST.to_owned(), process.clone()));
    let mut lines = BTreeSet::new();
    for (name, process) in
        named.chain(test).filter(|(_, it)| it.is_alive() && user_code.includes(it.id))
    {
        let peers = world().peers(&process);
        for flow @ [_, address] in world().dead_flows(&process) {
            let peer = peers.iter().find(|(own, _)| *own == address).and_then(|(_, peer)| *peer);
            let peer = peer.map_or(address.to_string(), |peer| units().label(peer));
            lines.extend(conversations().wait_of(process.id, flow).map(|wait| match wait {
                Wait::Reply => format!(
                    "{name} still waits for a reply on a connection that {peer} has lost. Give it a read \
                     timeout or TCP keepalive, or leave out `PowerLoss` to find other bugs first\n"
                ),
                Wait::EndOfTransaction => format!(
                    "{name} still has a transaction open on a connection that {peer} has lost. Set \
                     `idle_in_transaction_session_timeout`\n"
                ),
            }));
        }
    }
    lines.into_iter().collect()
}

/// Returns the number of connections of the user's programs whose other end is gone, and will never tell them so.
#[cfg(feature = "programs")]
pub(crate) fn count_dead_connections() -> usize {
    let running =
        units().current().into_iter().map(|unit| unit.process()).filter(Process::is_alive);
    running.map(|process| world().dead_flows(&process).len()).sum()
}

fn describe_peers(process: &Process) -> Option<String> {
    let peers = world().peers(process).into_iter().map(|(address, process)| {
        process.map_or(address.to_string(), |process| units().label(process))
    });
    Some(Vec::from_iter(BTreeSet::from_iter(peers)).join(", ")).filter(|text| !text.is_empty())
}
