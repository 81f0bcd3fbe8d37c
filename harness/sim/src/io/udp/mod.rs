//! Datagrams of UDP.
//!
//! They bypass the kernels of `turmoil-net`, because nothing retransmits or acknowledges them: a blocked or lossy path
//! loses a datagram, and a [`Hold`](crate::Fault::Hold) delays it. Only on a link that a fault has changed can a
//! datagram overtake an earlier one.

pub(crate) mod faults;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use harness_env::net::{Arrival, DatagramPort};
use harness_env::rng::{self, Rng};
use tokio::time::Instant;

use crate::fabric::capture;
use crate::fabric::event::Datagram;
use crate::fabric::flow::{FlowKey, flow_stream};
use crate::fabric::kernels::wake_driver;
use crate::fabric::packet_digest::PacketDigest;
use crate::fabric::topology::{Path, Topology};
use crate::io::driver::record;
use crate::model::fault::FaultId;
use crate::model::ids::{MachineId, ProcessId};
use crate::model::link::Link;
use crate::state::sockets::datagrams::Port;
use crate::state::{MTU, State, with_state};
use crate::thread::luck;

/// A port with this many unread arrivals drops further ones.
pub(crate) const QUEUE_MAX: usize = 1024;
/// A hold keeps this many datagrams, and loses further ones.
const HELD_MAX: usize = 16 * 1024;
/// The bytes of the headers of IP and UDP.
const HEADERS: usize = 28;

struct Handle {
    process: ProcessId,
    address: SocketAddr,
}

pub(crate) fn bind(process: ProcessId, address: SocketAddr) -> io::Result<Box<dyn DatagramPort>> {
    let bound = with_state(|state| {
        let is_free = state.port(address).is_none() && state.processes[process].is_alive();
        is_free.then(|| {
            state.scopes.owners.insert(address, process);
            let port =
                Port { process, queue: VecDeque::new(), reader: None, flows: BTreeMap::new() };
            state.datagrams.ports.insert(address, port)
        })
    });
    match bound.flatten() {
        Some(_) => Ok(Box::new(Handle { process, address })),
        None => Err(io::ErrorKind::AddrInUse.into()),
    }
}

/// Returns whether any process has bound this port number.
pub(crate) fn has_server(port: u16) -> bool {
    with_state(|state| state.datagrams.ports.keys().any(|address| address.port() == port))
        == Some(true)
}

/// Passes a datagram that has arrived to its port.
pub(crate) fn deliver(Datagram { from, to, bytes }: Datagram) {
    let reader = with_state(|state| {
        let machine = *state.by_ip.get(&to.ip())?;
        state.is_up(machine, to.ip()).then_some(())?;
        let Some(port) = state.port(to) else {
            if bytes.is_some() {
                state.send_datagram(Datagram { from: to, to: from, bytes: None });
            }
            return None;
        };
        if port.queue.len() < QUEUE_MAX {
            port.queue
                .push_back(bytes.map_or(Arrival::Refusal(from), |it| Arrival::Datagram(from, it)));
        }
        port.reader.take()
    });
    reader.flatten().into_iter().for_each(Waker::wake);
}

impl State {
    /// Lets the datagrams of a hold continue, because the hold has ended.
    pub fn release_datagrams(&mut self, hold: FaultId) {
        for datagram in self.datagrams.held.remove(&hold).unwrap_or_default() {
            self.send_datagram(datagram);
            wake_driver();
        }
    }

    /// Returns the port of a living process.
    fn port(&mut self, address: SocketAddr) -> Option<&mut Port> {
        self.datagrams.ports.get_mut(&address).filter(|it| self.processes[it.process].is_alive())
    }

    pub fn send_datagram(&mut self, datagram: Datagram) {
        let Some(&source) = self.by_ip.get(&datagram.from.ip()) else { return };
        let (now, key) = (Instant::now(), FlowKey::new(datagram.from, datagram.to));
        let mut digest = PacketDigest::of_datagram(key, datagram.bytes.as_deref());
        let is_captured = datagram.bytes.is_some();
        if let Some(bytes) = &datagram.bytes {
            capture::datagram(self.elapsed(now), datagram.from, datagram.to, bytes);
        }
        let is_between_pods = self.scopes.separates_pods && datagram.from.ip() != datagram.to.ip();
        let (_, topology) = self.fabric_and_topology();
        let destination = topology.machine(datagram.to.ip());
        let (arrival, faults) =
            match (topology.path_from_link(source, destination, key), destination) {
                (_, Some(same)) if same == source && !is_between_pods => {
                    (Some((now, datagram)), Vec::new())
                }
                (Path::Open(link, faults), Some(destination)) => {
                    let at =
                        self.arrival(&datagram, (source, destination), &link, faults.is_empty());
                    (at.map(|at| (at, datagram)), faults)
                }
                (Path::Held(hold), _) => {
                    let held = self.datagrams.held.entry(hold).or_default();
                    if held.len() < HELD_MAX {
                        held.push(datagram);
                    }
                    (None, vec![hold])
                }
                (Path::Blocked(fault), _) => (None, Vec::from_iter(fault)),
                (Path::Open(..) | Path::SourceOff, _) => (None, Vec::new()),
            };
        if is_captured && arrival.is_none() && !faults.is_empty() {
            capture::remark("lost because of a fault");
        }
        faults.into_iter().for_each(|fault| self.count_effects(fault, 1));
        let elapsed = self.elapsed(now);
        digest.set_times(elapsed, arrival.as_ref().map_or(elapsed, |(at, _)| self.elapsed(*at)));
        record(self, source, elapsed, &digest);
        if let Some((at, datagram)) = arrival {
            self.fabric.schedule_datagram(at, datagram);
        }
    }

    /// Returns when a datagram that is sent now arrives, or `None` if the link loses it.
    fn arrival(
        &mut self,
        datagram: &Datagram,
        machines: (MachineId, MachineId),
        link: &Link,
        keeps_order: bool,
    ) -> Option<Instant> {
        let (now, mut unbound) = (Instant::now(), None);
        let stream =
            flow_stream(rng::derive(self.seed, "udp"), FlowKey::new(datagram.from, datagram.to));
        // A port that is bound again counts from zero, and must not repeat its losses.
        let stream = rng::derive_n(luck::flow_key(stream), self.elapsed(now).as_nanos() as u64);
        let size = HEADERS + datagram.bytes.as_ref().map_or(0, Vec::len);
        let queueing = self.fabric.occupy(now, machines, link, size);
        let (sent, last) = match self.datagrams.ports.get_mut(&datagram.from) {
            Some(port) => port.flows.entry(datagram.to).or_insert((0, now)),
            None => unbound.insert((0, now)),
        };
        let mut draws = Rng::from_key(rng::derive_n(stream, *sent));
        *sent += 1;
        let at = now + queueing + link.latency + draws.duration(Duration::ZERO..link.jitter);
        // The loss of one fragment loses the datagram.
        if (0..size.div_ceil(MTU as usize)).any(|_| draws.chance(link.loss)) {
            return None;
        }
        *last = at.max(*last);
        Some(if keeps_order { *last } else { at })
    }
}

impl Handle {
    fn port<'a>(&self, state: &'a mut State) -> Option<&'a mut Port> {
        state.port(self.address).filter(|port| port.process == self.process)
    }
}

impl DatagramPort for Handle {
    fn send(&self, to: SocketAddr, bytes: Vec<u8>) {
        let fate = faults::decide(self.address, to);
        with_state(|state| {
            if to.is_ipv4() && self.port(state).is_some() {
                state.send_with(fate, Datagram { from: self.address, to, bytes: Some(bytes) });
            }
        });
        wake_driver();
    }

    fn poll_receive(&self, context: &mut Context<'_>) -> Poll<Arrival> {
        let polled = with_state(|state| {
            let port = self.port(state)?;
            Some((port.queue.pop_front(), port.reader.replace(context.waker().clone())))
        });
        polled.flatten().and_then(|(arrival, _)| arrival).map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        with_state(|state| {
            let ports = &mut state.datagrams.ports;
            let is_own = ports.get(&self.address).is_some_and(|port| port.process == self.process);
            is_own.then(|| ports.remove(&self.address))
        });
    }
}
