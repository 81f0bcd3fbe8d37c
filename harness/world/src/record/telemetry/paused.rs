//! Accounts for requests that wait at a paused pod. The pod runs no code, so its callers record them.

use std::net::IpAddr;

use harness_sim::Process;
use tokio::time::Instant;

use super::{Record, Visit, with};

pub(super) struct Paused {
    process: Process,
    /// Its machine and its name.
    place: [String; 2],
    is_proxy: bool,
}

/// A request in the socket buffer of a paused container.
pub(super) struct Unread {
    /// An index into the record's containers.
    pub container: usize,
    pub since: Instant,
}

/// Records that a container or a mesh proxy is paused.
pub(crate) fn paused(process: &Process, place: [String; 2], is_proxy: bool) {
    with(|record| record.paused.push(Paused { process: process.clone(), place, is_proxy }));
}

/// Begins a visit on behalf of the paused pod that an untraced request from `machine` goes to, if there is one.
pub(crate) fn visit_paused(machine: &str, service: &str, target: Option<IpAddr>) -> Option<Visit> {
    let container = with(|record| record.paused_container(machine, service, target))??;
    Some(Visit::begin(service, container as u32))
}

impl Record {
    /// Returns the paused container that a call from `machine` goes to. In a mesh the proxy chooses the `target`, so
    /// any paused pod of the service counts until the request turns up elsewhere.
    pub(super) fn paused_container(
        &mut self,
        machine: &str,
        service: &str,
        target: Option<IpAddr>,
    ) -> Option<usize> {
        self.paused.retain(|it| self.world.is_paused(&it.process));
        if self.paused.is_empty()
            || self.real.names.contains(service)
            || self.paused.iter().any(|it| it.is_proxy && it.place[0] == machine)
        {
            return None;
        }
        self.figures.containers.iter().position(|life| {
            *life.service == *service
                && life.address == target
                && life.ended.is_none()
                && self.paused.iter().any(|it| it.place == life.place)
        })
    }
}
