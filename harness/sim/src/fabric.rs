//! Decides when each packet arrives.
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

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use harness_env::rng;
use rustc_hash::{FxHashMap, FxHashSet};
use tokio::time::Instant;
use turmoil_net::{Packet, TcpSegment, Transport};

pub(crate) use self::acknowledgement::Response;
use crate::fault::FaultId;
use crate::flow::{
    Flow, FlowKey, Probe, Waiting, answers_syn, flow_stream, is_rst_for_syn, key_of, rst_for_syn,
};
use crate::queue::{Due, Queue};
use crate::retransmission::{SYN_GIVE_UP, data_give_up, next_retransmission};
use crate::topology::{Path, Topology};

/// A future event of the network.
#[derive(Debug)]
pub(crate) enum NetworkEvent {
    /// A packet arrives at this machine.
    Deliver(Packet, usize),
    /// A waiting flow tries to send again.
    Retry(FlowKey, u64),
    /// The sender of a waiting flow gives up.
    GiveUp(FlowKey, u64),
    /// An idle connection checks its other end.
    Probe(Probe),
    /// The kernels remove connections that programs closed long ago.
    Expire,
}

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
    busy: BTreeMap<(usize, usize), Instant>,
    /// The connections (local, peer) that ended by a timeout.
    timed_out: BTreeSet<(SocketAddr, SocketAddr)>,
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
            timed_out: BTreeSet::new(),
            dropped: BTreeMap::new(),
        }
    }

    /// Loses all further packets of these connections (local, peer), until a new connection has the
    /// same addresses.
    pub fn drop_connections(&mut self, ends: &[(SocketAddr, SocketAddr)], fault: FaultId) {
        for (local, peer) in ends {
            let key = FlowKey::new(*local, *peer);
            self.dropped.extend([(key, fault), (key.reversed(), fault)]);
        }
    }

    /// Returns the fault that loses all packets of a connection, if there is one.
    pub fn dropped_by(&self, local: SocketAddr, peer: SocketAddr) -> Option<FaultId> {
        self.dropped.get(&FlowKey::new(local, peer)).copied()
    }

    /// Adds an event that no packet causes.
    pub fn schedule(&mut self, (at, event): (Instant, NetworkEvent)) {
        self.queue.push(at, Due::Later, event);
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
    ) -> Option<(usize, Delivery)> {
        let Transport::Tcp(segment) = &packet.payload else { return None };
        let key = key_of(&packet, segment);
        if segment.flags.rst {
            self.mark_gone(key.dst(), key.src());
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
                let path = topology.path(flow.from, flow.to, packet.dst);
                (flow, path)
            }
            Entry::Vacant(entry) => {
                let from = topology.machine(packet.src)?;
                let to = topology.machine(packet.dst);
                let path = topology.path(from, to, packet.dst);
                if matches!(path, Path::SourceOff) {
                    return None;
                }
                let stream = flow_stream(self.seed, key);
                let flow = Flow {
                    from,
                    to,
                    stream,
                    sent: 0,
                    end: 0,
                    edge: None,
                    acknowledged: None,
                    is_gone: false,
                    has_sent_fin: false,
                    last_arrival: now,
                    waiting: None,
                };
                (entry.insert(flow), path)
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
                && let Path::Open(..) | Path::Held(_) =
                    topology.path(flow.from, flow.to, key.dst().ip())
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
        if self.dropped.contains_key(&key) {
            return;
        }
        let Some(flow) = self.flows.get_mut(&key) else { return };
        let Some(mut waiting) = flow.waiting.take_if(|waiting| waiting.generation == generation)
        else {
            return;
        };
        let dst = key.dst().ip();
        let path = match waiting.held_by {
            None => topology.path(flow.from, flow.to, dst),
            Some(_) => topology.path_from_link(flow.from, flow.to, dst),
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

    /// Returns whether the waiting packets of a flow are on the link.
    pub fn is_on_link(&self, key: FlowKey) -> bool {
        let waiting = self.flows.get(&key).and_then(|flow| flow.waiting.as_deref());
        waiting.is_some_and(Waiting::is_on_link)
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

    /// Ends the wait of a flow after the last retransmission. Returns the (peer, local) addresses
    /// of the connections that time out.
    ///
    /// The sender retransmits data, SYN and FIN. If an acknowledgement waits, the other side
    /// retransmits, and its connection times out.
    pub fn give_up(&mut self, key: FlowKey, generation: u64) -> Vec<(SocketAddr, SocketAddr)> {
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
        let mut resets = Vec::new();
        for (local, peer, has_retransmitted) in [
            (key.src(), key.dst(), waiting.packets.iter().any(retransmits)),
            (key.dst(), key.src(), !waiting.packets.iter().all(retransmits)),
        ] {
            if has_retransmitted {
                self.timed_out.insert((local, peer));
                resets.push((peer, local));
            }
        }
        if waiting.held_by.is_some() && !waiting.handshake {
            waiting.has_timeout = false;
            flow.waiting = Some(waiting);
        }
        resets
    }

    /// Records that a kernel may no longer have its side of a connection.
    pub fn mark_gone(&mut self, local: SocketAddr, peer: SocketAddr) {
        if let Some(flow) = self.flows.get_mut(&FlowKey::new(local, peer)) {
            flow.is_gone = true;
        }
    }

    /// Returns whether a packet of one side waits for an acknowledgement.
    pub fn has_unacknowledged_data(&self, local: SocketAddr, peer: SocketAddr) -> bool {
        let flow = self.flows.get(&FlowKey::new(local, peer));
        flow.is_some_and(|flow| flow.waiting.is_some())
    }

    /// Returns whether one side has passed its FIN to the fabric, and therefore all its data. False
    /// after [`Fabric::sweep`] has removed the flow.
    pub fn has_sent_fin(&self, local: SocketAddr, peer: SocketAddr) -> bool {
        self.flows.get(&FlowKey::new(local, peer)).is_some_and(|flow| flow.has_sent_fin)
    }

    /// Records that this connection ends by a timeout.
    pub fn mark_timed_out(&mut self, local: SocketAddr, peer: SocketAddr) {
        self.timed_out.insert((local, peer));
    }

    /// Returns whether this connection ended by a timeout.
    pub fn has_timed_out(&self, local: SocketAddr, peer: SocketAddr) -> bool {
        self.timed_out.contains(&(local, peer))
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
                let is_recent = flow.last_arrival + Duration::from_secs(600) > now;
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
