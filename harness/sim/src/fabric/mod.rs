//! Decides when each packet arrives. The run's state owns the [`Fabric`], which therefore sees that
//! state only through [`Topology`].
//!
//! `turmoil-net` counts retransmissions in passes of its driver, not in time, and drops packets
//! that are out of order. Its retransmission is therefore off, and this module turns loss into the
//! delay that TCP would cause. A blocked packet waits at its sender until the first retransmission
//! timeout after the path opens. After too many timeouts the connection ends. An idle connection is
//! not affected.
//!
//! A packet under a [`Hold`](crate::Fault::Hold) is already on the link: it continues when the hold
//! ends. Its sender gives up after the same time.

mod acknowledgement;
pub(crate) mod capture;
mod delays;
pub(crate) mod ends;
pub(crate) mod event;
pub(crate) mod flow;
pub(crate) mod hairpin;
pub(crate) mod kernels;
pub(crate) mod packet_digest;
mod queue;
pub(crate) mod retransmission;
mod sides;
pub(crate) mod topology;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use harness_env::rng;
use rustc_hash::{FxHashMap, FxHashSet};
use tokio::time::Instant;
use turmoil_net::{Packet, TcpSegment, Transport};

use self::ends::Ends;
use self::event::{Datagram, NetworkEvent, Timer};
use self::flow::{
    Flow, FlowKey, Waiting, answers_syn, flow_stream, is_rst_for_syn, key_of, occupy, rst_for_syn,
};
use self::queue::{Due, Queue};
use self::retransmission::{SYN_GIVE_UP, data_give_up, next_retransmission};
use self::topology::{Path, Topology};
use crate::model::fault::FaultId;
use crate::model::ids::MachineId;
use crate::model::link::Link;

pub(crate) use self::acknowledgement::Response;

/// The result for a packet, and the faults that affected it.
pub(crate) enum Delivery {
    Arrives(Instant, Vec<FaultId>),
    Waits(Option<FaultId>),
}

/// All packets that are on a link or wait for one.
pub(crate) struct Fabric {
    seed: u64,
    queue: Queue<NetworkEvent>,
    /// Each packet needs two lookups. Where the order matters, use [`waiting_flows`].
    flows: FxHashMap<FlowKey, Flow>,
    /// The number of flows at which finished flows are removed.
    sweep_at: usize,
    /// The instant at which each link with limited bandwidth becomes free.
    busy: BTreeMap<(MachineId, MachineId), Instant>,
    /// Both directions of the connections that lose all packets.
    dropped: BTreeMap<FlowKey, FaultId>,
}

impl Fabric {
    pub fn new(seed: u64) -> Self {
        Fabric {
            seed: rng::derive(seed, "fabric"),
            queue: Queue::new(),
            flows: FxHashMap::default(),
            sweep_at: 1024,
            busy: BTreeMap::new(),
            dropped: BTreeMap::new(),
        }
    }

    /// Starts a timer.
    pub fn schedule(&mut self, at: Instant, timer: Timer) {
        self.queue.push(at, Due::Later, NetworkEvent::Timer(timer));
    }

    /// Lets a datagram arrive.
    pub fn schedule_datagram(&mut self, at: Instant, datagram: Datagram) {
        self.queue.push(at, Due::Soon, NetworkEvent::Datagram(Box::new(datagram)));
    }

    /// Returns how long the bandwidth of a link delays bytes that are sent now.
    pub fn occupy(
        &mut self,
        now: Instant,
        machines: (MachineId, MachineId),
        link: &Link,
        size: usize,
    ) -> Duration {
        link.bandwidth.map_or(Duration::ZERO, |bandwidth| {
            occupy(self.busy.entry(machines).or_insert(now), now, size as f64, bandwidth)
        })
    }

    /// Lets a packet that the kernel of `machine` has dropped arrive again.
    pub fn repeat(&mut self, at: Instant, packet: Packet, machine: MachineId) {
        self.queue.push(at, Due::Later, NetworkEvent::Deliver(packet, machine));
    }

    /// Returns the instant of the next event.
    pub fn next_due(&self) -> Option<Instant> {
        self.queue.next()
    }

    /// Removes the next event if it is due.
    pub fn pop_due(&mut self, now: Instant) -> Option<NetworkEvent> {
        self.queue.pop(now)
    }

    /// Accepts a packet from a machine, or one whose destination went away before it arrived.
    /// Returns the sending machine, or `None` if the packet is dropped.
    pub fn route(
        &mut self,
        now: Instant,
        packet: Packet,
        topology: &impl Topology,
    ) -> Option<(MachineId, Delivery)> {
        let Transport::Tcp(segment) = &packet.payload else { return None };
        let key = key_of(&packet, segment);
        if segment.flags.rst {
            self.mark_gone(Ends::new(key.src(), key.dst()).reversed());
        }
        if segment.flags.syn && !segment.flags.ack && self.dropped.remove(&key).is_some() {
            self.dropped.remove(&key.reversed());
            for key in [key, key.reversed()] {
                if let Some(flow) = self.flows.get_mut(&key) {
                    flow.waiting = None;
                }
            }
        }
        let (flow, path) = match self.flows.entry(key) {
            Entry::Occupied(known) => {
                let flow = known.into_mut();
                let path = topology.path(flow.from, flow.to, key);
                (flow, path)
            }
            Entry::Vacant(entry) => {
                let from = topology.machine(packet.src)?;
                let to = topology.machine(packet.dst);
                let path = topology.path(from, to, key);
                if matches!(path, Path::SourceOff) {
                    return None;
                }
                (entry.insert(Flow::new(from, to, flow_stream(self.seed, key), now)), path)
            }
        };
        let path = match (self.dropped.get(&key), path) {
            (_, Path::SourceOff) => Path::SourceOff,
            (Some(fault), _) => Path::Blocked(Some(*fault)),
            (None, path) => path,
        };
        let from = flow.from;
        flow.record_sent(segment);
        if let Some(waiting) = &mut flow.waiting {
            let fault = match path {
                Path::Open(..) => None,
                Path::Blocked(fault) => fault,
                Path::Held(fault) => Some(fault),
                Path::SourceOff => return None,
            };
            if !waiting.has_timeout
                && let Some(timeout) = response_timeout(segment)
            {
                waiting.has_timeout = true;
                self.queue.push(
                    now + timeout,
                    Due::Later,
                    NetworkEvent::GiveUp(key, waiting.generation),
                );
            }
            waiting.packets.push_back(packet);
            return Some((from, Delivery::Waits(fault)));
        }
        match path {
            Path::Open(link, faults) => {
                let to = flow.to?;
                let at = flow.arrival(now, &packet, &link, &mut self.busy);
                self.queue.push(at, Due::Soon, NetworkEvent::Deliver(packet, to));
                Some((from, Delivery::Arrives(at, faults)))
            }
            // A reset is not retransmitted. But each retransmitted SYN gets a new reset.
            Path::Blocked(_) if segment.flags.rst && !is_rst_for_syn(segment) => None,
            Path::Blocked(fault) => {
                self.wait(now, key, packet, None);
                Some((from, Delivery::Waits(fault)))
            }
            Path::Held(hold) => {
                self.wait(now, key, packet, Some(hold));
                Some((from, Delivery::Waits(Some(hold))))
            }
            Path::SourceOff => None,
        }
    }

    fn wait(&mut self, now: Instant, key: FlowKey, packet: Packet, held_by: Option<FaultId>) {
        let Transport::Tcp(segment) = &packet.payload else { return };
        let timeout = response_timeout(segment);
        let generation = self.queue.pushed();
        let flow = self.flows.get_mut(&key).expect("route() inserted the flow");
        flow.waiting = Some(Box::new(Waiting {
            since: now,
            generation,
            handshake: timeout == Some(SYN_GIVE_UP),
            held_by,
            has_timeout: timeout.is_some(),
            packets: VecDeque::from([packet]),
        }));
        if let Some(timeout) = timeout {
            self.queue.push(now + timeout, Due::Later, NetworkEvent::GiveUp(key, generation));
        }
    }

    /// Schedules a retry at the next retransmission timeout for every waiting flow whose path is no
    /// longer blocked.
    pub fn retry_unblocked(&mut self, now: Instant, topology: &impl Topology) {
        for (key, flow, waiting) in waiting_flows(&self.flows) {
            if waiting.held_by.is_none()
                && !self.dropped.contains_key(key)
                && let Path::Open(..) | Path::Held(_) = topology.path(flow.from, flow.to, *key)
            {
                let at = next_retransmission(waiting.since, now, waiting.handshake);
                self.queue.push(at, Due::Later, NetworkEvent::Retry(*key, waiting.generation));
            }
        }
    }

    /// Lets the packets of a hold continue, because the hold has ended.
    pub fn release(&mut self, now: Instant, hold: FaultId) {
        for (key, _, waiting) in waiting_flows(&self.flows) {
            if waiting.held_by == Some(hold) {
                self.queue.push(now, Due::Later, NetworkEvent::Retry(*key, waiting.generation));
            }
        }
    }

    /// Sends the waiting packets of a flow if its path is open.
    pub fn retry(&mut self, now: Instant, key: FlowKey, generation: u64, topology: &impl Topology) {
        let Some(flow) = self.flows.get_mut(&key) else { return };
        let Some(mut waiting) = flow.waiting.take_if(|waiting| waiting.generation == generation)
        else {
            return;
        };
        let path = match waiting.held_by {
            _ if self.dropped.contains_key(&key) => Path::Blocked(None),
            None => topology.path(flow.from, flow.to, key),
            Some(_) => topology.path_from_link(flow.from, flow.to, key),
        };
        match (path, flow.to) {
            (Path::Open(link, _), Some(to)) => {
                for packet in waiting.packets {
                    let at = flow.arrival(now, &packet, &link, &mut self.busy);
                    self.queue.push(at, Due::Soon, NetworkEvent::Deliver(packet, to));
                }
            }
            (path, _) => {
                waiting.held_by = if let Path::Held(hold) = path { Some(hold) } else { None };
                flow.waiting = Some(waiting);
            }
        }
    }

    /// Returns whether the waiting packets of a flow are sent even if its kernel no longer has the connection:
    /// they are on the link, or are those of an orphan.
    pub fn outlives_sender(&self, key: FlowKey) -> bool {
        self.flows.get(&key).is_some_and(|flow| {
            flow.is_orphan || flow.waiting.as_ref().is_some_and(|waiting| waiting.held_by.is_some())
        })
    }

    /// Drops the waiting packets of a flow whose sender no longer has the connection. If they
    /// answer a SYN, a reset replaces them. Returns whether a packet is left to send.
    pub fn forget(&mut self, key: FlowKey) -> bool {
        let Some(flow) = self.flows.get_mut(&key) else { return false };
        if let Some(waiting) = &mut flow.waiting
            && let Some(rst) = waiting.packets.front().and_then(rst_for_syn)
        {
            waiting.packets = VecDeque::from([rst]);
            return true;
        }
        flow.waiting = None;
        false
    }

    /// Ends the wait of a flow after the last retransmission. Returns the sides that time out.
    ///
    /// The sender retransmits data, SYN and FIN. If an acknowledgement waits, the other side
    /// retransmits, and its connection times out.
    pub fn give_up(&mut self, key: FlowKey, generation: u64) -> Vec<Ends> {
        let Some(flow) = self.flows.get_mut(&key) else { return Vec::new() };
        let Some(mut waiting) = flow.waiting.take_if(|waiting| waiting.generation == generation)
        else {
            return Vec::new();
        };
        let retransmits = |packet: &Packet| match &packet.payload {
            Transport::Tcp(s) => {
                !s.payload.is_empty() || s.flags.fin || (s.flags.syn && !s.flags.ack)
            }
            Transport::Udp(_) => false,
        };
        let mut timed_out = Vec::new();
        let sender = Ends::new(key.src(), key.dst());
        if waiting.packets.iter().any(retransmits) {
            timed_out.push(sender);
        }
        if !waiting.packets.iter().all(retransmits) {
            timed_out.push(sender.reversed());
        }
        if waiting.held_by.is_some() && !waiting.handshake {
            waiting.has_timeout = false;
            flow.waiting = Some(waiting);
        }
        timed_out
    }

    /// Drops the packets that senders without power still had to retransmit. Packets on the link
    /// stay, as do answers to a SYN, because the client retransmits the SYN.
    pub fn forget_senders(&mut self, is_gone: impl Fn(IpAddr) -> bool) {
        for (key, flow) in &mut self.flows {
            if is_gone(key.src().ip()) {
                flow.is_gone = true;
                flow.waiting.take_if(|waiting| {
                    waiting.held_by.is_none() && !waiting.packets.front().is_some_and(answers_syn)
                });
            }
        }
    }

    /// Removes closed and unused flows when the number of flows has doubled.
    pub fn sweep(&mut self, now: Instant) {
        if self.flows.len() >= self.sweep_at {
            let has_ended = |key: &FlowKey| {
                self.flows.get(key).is_some_and(|flow| {
                    flow.has_sent_fin && flow.waiting.is_none() && flow.last_arrival < now
                })
            };
            let finished =
                self.flows.keys().filter(|key| has_ended(key) && has_ended(&key.reversed()));
            let finished: FxHashSet<FlowKey> = finished.copied().collect();
            // A flow without recent packets needs no ordering. If it sends again, its jitter stream
            // starts from the beginning, which is harmless.
            self.flows.retain(|key, flow| {
                let is_recent = flow.last_arrival + Duration::from_mins(10) > now;
                flow.waiting.is_some() || (is_recent && !finished.contains(key))
            });
            self.sweep_at = (self.flows.len() * 2).max(1024);
        }
    }
}

/// Returns the flows that have waiting packets, ordered by their addresses.
fn waiting_flows(flows: &FxHashMap<FlowKey, Flow>) -> Vec<(&FlowKey, &Flow, &Waiting)> {
    let waiting =
        flows.iter().filter_map(|(key, flow)| Some((key, flow, flow.waiting.as_deref()?)));
    let mut waiting: Vec<_> = waiting.collect();
    waiting.sort_unstable_by_key(|(key, ..)| **key);
    waiting
}

/// Returns how long a side waits for the response to a segment: the sender, or the receiver if the
/// segment is itself a response. `None` if neither waits.
fn response_timeout(segment: &TcpSegment) -> Option<Duration> {
    let flags = segment.flags;
    if flags.syn || is_rst_for_syn(segment) {
        Some(SYN_GIVE_UP)
    } else if flags.rst && flags.ack {
        None
    } else {
        Some(data_give_up())
    }
}
