//! The task that moves packets between the kernels and the fabric.
//!
//! Each use of a socket wakes the driver. Collecting packets scans every socket of every host, so
//! the driver first waits until all other tasks are idle at this instant.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::{Instant, Sleep};
use turmoil_net::{Packet, Transport};

use super::tcp::probe::{self, remove_silently};
use super::tcp::removal::Cause;
use super::tcp::{close, expiry, segment, timers};
use super::udp;
use crate::fabric::ends::Ends;
use crate::fabric::event::{NetworkEvent, Timer};
use crate::fabric::kernels::{self, is_dirty, set_driver, wake_driver};
use crate::fabric::packet_digest::PacketDigest;
use crate::fabric::{Delivery, Response, capture};
use crate::model::ids::MachineId;
use crate::model::record::{StepDescription, StepTime};
use crate::state::hooks::with_libc;
use crate::state::{State, current, with_state};

/// The number of times that the driver waits for busy tasks before it collects packets anyway.
/// Otherwise a program that never sleeps could stop the network.
const ROUNDS_MAX: u32 = 100;

/// The future of the task. It never completes.
pub(crate) struct Driver {
    sleep: Pin<Box<Sleep>>,
    /// The packets that arrive now.
    inbound: Vec<Packet>,
    /// Whether a kernel may send something in response to them.
    expects_response: bool,
    outbound: Vec<Packet>,
    /// The number of polls of other tasks at the last check.
    last_polls: u64,
    /// The number of consecutive checks that found busy tasks.
    rounds: u32,
}

impl Driver {
    pub fn new() -> Self {
        Driver {
            sleep: Box::pin(tokio::time::sleep_until(Instant::now())),
            inbound: Vec::new(),
            expects_response: false,
            outbound: Vec::new(),
            last_polls: 0,
            rounds: 0,
        }
    }

    /// Returns whether other tasks have run since the last check.
    fn has_busy_tasks(&mut self) -> bool {
        let polls = current::polls();
        let busy = polls != self.last_polls && self.rounds < ROUNDS_MAX;
        self.last_polls = polls;
        self.rounds = if busy { self.rounds + 1 } else { 0 };
        busy
    }

    /// Moves the packets that arrive now into `inbound`. Returns the first due event of another
    /// kind.
    fn take_deliveries(&mut self, state: &mut State, now: Instant) -> Option<NetworkEvent> {
        loop {
            match state.fabric.pop_due(now)? {
                NetworkEvent::Deliver(mut packet, machine) if state.is_up(machine, packet.dst) => {
                    let (fabric, topology) = state.fabric_and_topology();
                    let response = fabric.on_arrival(now, &mut packet, &topology);
                    self.inbound.push(packet);
                    match response {
                        Response::None => {}
                        Response::Immediate(acknowledgement) => self.inbound.push(acknowledgement),
                        Response::Possible => self.expects_response = true,
                    }
                }
                // The destination went away while the packet was on the link.
                NetworkEvent::Deliver(packet, _) => route(state, now, state.elapsed(now), packet),
                other => return Some(other),
            }
        }
    }

    fn deliver(&mut self) {
        self.inbound.drain(..).for_each(segment::receive);
    }
}

/// Passes the outbound packets of all kernels to the fabric.
fn collect(outbound: &mut Vec<Packet>, now: Instant) {
    kernels::collect(outbound);
    route_outbound(outbound, now);
    if close::finish_closes(outbound) {
        route_outbound(outbound, now);
    }
}

fn route_outbound(outbound: &mut Vec<Packet>, now: Instant) {
    with_state(|state| {
        let elapsed = state.elapsed(now);
        for packet in outbound.drain(..) {
            segment::record_sent(state, now, &packet);
            if state.fabric.is_redundant(&packet) {
                capture::packet(elapsed, &packet);
            } else {
                route(state, now, elapsed, packet);
            }
        }
        state.fabric.sweep(now);
    });
}

/// Does the driver's work for a caller that cannot wait for it.
pub(crate) fn collect_now() {
    collect(&mut Vec::new(), Instant::now());
    // It has to set its timer for the new packets.
    wake_driver();
}

impl Future for Driver {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        with_libc(|layer| layer.on_driver_poll());
        set_driver(cx.waker());
        let now = Instant::now();
        loop {
            // Most events are deliveries, which are handled in batches.
            while let Some(Some(other)) = with_state(|state| this.take_deliveries(state, now)) {
                this.deliver();
                handle_due(now, other);
            }
            this.deliver();
            let expects_response = std::mem::take(&mut this.expects_response);
            if expects_response {
                // The kernels may respond even if no task does.
                wake_driver();
            }
            if is_dirty() {
                if expects_response || this.has_busy_tasks() {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                collect(&mut this.outbound, now);
                continue;
            }
            let Some(next) = with_state(|state| state.fabric.next_due()).flatten() else {
                return Poll::Pending;
            };
            if this.sleep.deadline() != next {
                this.sleep.as_mut().reset(next);
            }
            if next > now {
                if this.sleep.as_mut().poll(cx).is_pending() {
                    return Poll::Pending;
                }
                return self.poll(cx);
            }
        }
    }
}

/// Handles a due event that is not a delivery.
fn handle_due(now: Instant, event: NetworkEvent) {
    match event {
        NetworkEvent::Deliver(..) => unreachable!("take_deliveries() handles these"),
        NetworkEvent::Datagram(datagram) => udp::deliver(*datagram),
        NetworkEvent::Retry(flow, generation) => {
            // For example, a client that gave up connecting sends no more SYNs.
            let sender = Ends::new(flow.src(), flow.dst());
            with_state(|state| {
                let (fabric, topology) = state.fabric_and_topology();
                if fabric.outlives_sender(flow) || sender.exists() || fabric.forget(flow) {
                    fabric.retry(now, flow, generation, &topology);
                } else {
                    probe::start_retransmission(state, sender.reversed());
                }
            });
        }
        NetworkEvent::GiveUp(flow, _)
            if timers::outlasts_retransmissions(Ends::new(flow.src(), flow.dst())) => {}
        NetworkEvent::GiveUp(flow, generation) => {
            let timed_out = with_state(|state| state.fabric.give_up(flow, generation));
            for ends in timed_out.unwrap_or_default() {
                remove_silently(ends, Cause::Timeout);
            }
        }
        NetworkEvent::Timer(Timer::Keepalive(probe)) => probe.fire(now),
        NetworkEvent::Timer(Timer::UserTimeout(check)) => check.fire(now),
        NetworkEvent::Timer(Timer::Retransmission { ends, since }) => {
            probe::retransmit(now, *ends, since);
        }
        NetworkEvent::Timer(Timer::Handshake(ends)) => expiry::expire_handshake(now, *ends),
        NetworkEvent::Timer(Timer::Expiry) => expiry::expire(now),
    }
}

/// Passes a packet to the fabric and records it. `elapsed` is `now` as the time since the start of the run.
fn route(state: &mut State, now: Instant, elapsed: Duration, packet: Packet) {
    capture::packet(elapsed, &packet);
    let mut digest = PacketDigest::of(&packet);
    let reset = match &packet.payload {
        Transport::Tcp(segment) if segment.flags.rst => Some(Ends::sender(&packet, segment)),
        _ => None,
    };
    let (fabric, topology) = state.fabric_and_topology();
    let Some((machine, delivery)) = fabric.route(now, packet, &topology) else {
        if let Some(sender) = reset {
            probe::start_retransmission(state, sender.reversed());
        }
        return;
    };
    let (at, faults) = match delivery {
        Delivery::Arrives(at, faults) => (at, faults),
        Delivery::Waits(fault) => {
            fault.inspect(|_| capture::remark("lost because of a fault"));
            (now, fault.into_iter().collect())
        }
    };
    faults.into_iter().for_each(|fault| state.count_effects(fault, 1));
    digest.set_times(elapsed, state.elapsed(at.max(now)));
    record(state, machine, elapsed, &digest);
}

/// Adds a packet that a machine sends to its digest.
pub(crate) fn record(
    state: &mut State,
    machine: MachineId,
    elapsed: Duration,
    digest: &PacketDigest,
) {
    let when = StepTime { at: elapsed, wall: state.wall_at(elapsed, 0).0 };
    let machine = &mut state.machines[machine];
    state.record.step(&mut machine.digest, digest.bytes(), when, || StepDescription {
        machine: machine.name.clone(),
        kind: "packet".to_owned(),
        text: digest.text(),
        ..StepDescription::default()
    });
}
