//! Shortens the delays of packets after the faults that caused them have ended.

use std::time::Duration;

use rustc_hash::FxHashMap;
use tokio::time::Instant;
use turmoil_net::Transport;

use super::event::NetworkEvent;
use super::flow::{FlowKey, key_of};
use super::queue::Due;
use super::retransmission::next_retransmission;
use super::topology::{Path, Topology};
use super::{Fabric, waiting_flows};
use crate::model::link::Link;

impl Fabric {
    /// Lets lost packets arrive with their next retransmission where no fault loses packets any more. Their delay
    /// was drawn as if the fault never ended.
    pub fn end_losses(&mut self, now: Instant, topology: &impl Topology) {
        let mut latest = FxHashMap::default();
        for (key, flow) in self.flows.iter_mut().filter(|(_, flow)| flow.last_arrival > now) {
            let latency = match topology.path(flow.from, flow.to, *key) {
                Path::Open(link, faults) if link.loss > 0.0 && !faults.is_empty() => continue,
                Path::Open(link, _) => link.latency,
                Path::Blocked(_) | Path::Held(_) | Path::SourceOff => Duration::ZERO,
            };
            if let Some(lost) = flow.lost.take() {
                let at = next_retransmission(lost.sent, now, lost.handshake) + latency;
                flow.last_arrival = flow.last_arrival.min(at);
                latest.insert(*key, at);
            }
        }
        self.hasten(&latest, None);
    }

    /// See [`World::deliver_delayed`](crate::World::deliver_delayed).
    pub fn deliver_delayed(&mut self, now: Instant, topology: &impl Topology) {
        let normal_arrival = |link: Link| now + link.latency + link.jitter;
        let mut latest = FxHashMap::default();
        for (key, flow) in self.flows.iter_mut().filter(|(_, flow)| flow.last_arrival > now) {
            if let Path::Open(link, _) = topology.path(flow.from, flow.to, *key) {
                flow.last_arrival = flow.last_arrival.min(normal_arrival(link));
                flow.lost = None;
                latest.insert(*key, flow.last_arrival);
            }
        }
        self.hasten(&latest, Some(normal_arrival(Link::BETWEEN_ZONES)));
        for (key, flow, waiting) in waiting_flows(&self.flows) {
            if let Path::Open(..) = topology.path(flow.from, flow.to, *key) {
                self.queue.push(now, Due::Later, NetworkEvent::Retry(*key, waiting.generation));
            }
        }
    }

    /// Takes the latest arrival for the packets of some flows, and for all datagrams.
    fn hasten(&mut self, flows: &FxHashMap<FlowKey, Instant>, datagrams: Option<Instant>) {
        self.queue.hasten(|event| {
            let NetworkEvent::Deliver(packet, _) = event else { return datagrams };
            let Transport::Tcp(segment) = &packet.payload else { return None };
            flows.get(&key_of(packet, segment)).copied()
        });
    }
}
