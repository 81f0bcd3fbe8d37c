//! Random faults, drawn from the seed.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{AbortHandle, abortable};
use harness_env::Rng;
use harness_sim::io_events::IoEvent;
use send_wrapper::SendWrapper;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::{Direction, Injected, Lasting, Request, Undo, Victim};
use crate::report::Effect;
use crate::{ActiveFault, Sim, Target};

const GAP: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(10);
/// Half of the faults are shorter than typical lease and election timeouts, and half can outlast them.
const SHORT: Range<Duration> = Duration::from_millis(100)..Duration::from_secs(5);
const LONG: Range<Duration> = Duration::from_secs(5)..Duration::from_secs(45);

/// A kind of fault for [`Sim::chaos`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Chaos {
    /// Kills a program, and restarts it later.
    Kill,
    /// Pauses a program.
    Pause,
    /// Cuts a host's power.
    PowerLoss,
    /// Isolates a host or pod.
    Partition,
    /// Delays a host's packets by up to 1 s.
    Latency,
    /// Drops up to half of a host's packets.
    PacketLoss,
    /// Shifts a host's wall clock by up to 30 s.
    ClockSkew,
    /// Delays a host's disk operations by up to 1 s.
    SlowDisk,
    /// Lets a request arrive but loses its reply, and resets the connection when the fault ends.
    /// The target can be the client or the server.
    LostReply,
    /// Partitions a host or pod from one other host, in one direction or both. Both can still reach the rest.
    PartialPartition,
    /// Resets the TCP connections of a host or pod. New connections work.
    ConnectionReset,
    /// Makes name lookups fail with a temporary error.
    DnsFailure,
    /// Delivers each UDP datagram twice.
    DuplicateDatagrams,
    /// Swaps UDP datagrams with their successors.
    ReorderDatagrams,
    /// [Terminates](Sim::terminate) a program with 30 s of grace, and restarts it later.
    Terminate,
    /// Makes a host's disk writes fail for lack of space.
    FullDisk,
}

impl Chaos {
    /// Every kind, including those that later releases add. A [search](crate::Builder::search) spends
    /// no runs on the kinds that cannot affect their target.
    pub const ANY: &[Chaos] = &[
        Chaos::Kill,
        Chaos::Pause,
        Chaos::PowerLoss,
        Chaos::Partition,
        Chaos::Latency,
        Chaos::PacketLoss,
        Chaos::ClockSkew,
        Chaos::SlowDisk,
        Chaos::LostReply,
        Chaos::PartialPartition,
        Chaos::ConnectionReset,
        Chaos::DnsFailure,
        Chaos::DuplicateDatagrams,
        Chaos::ReorderDatagrams,
        Chaos::Terminate,
        Chaos::FullDisk,
    ];

    /// The first eight kinds. This list does not grow, so it keeps a seed's faults; prefer [`Chaos::ANY`].
    pub const ALL: &[Chaos] = &[
        Chaos::Kill,
        Chaos::Pause,
        Chaos::PowerLoss,
        Chaos::Partition,
        Chaos::Latency,
        Chaos::PacketLoss,
        Chaos::ClockSkew,
        Chaos::SlowDisk,
    ];
}

/// Chaos that is waiting for a request, to lose its reply.
pub(crate) struct RequestWaiter {
    programs: Target,
    sender: oneshot::Sender<Request>,
}

pub(crate) struct Running {
    task: AbortHandle,
    current: Rc<Cell<Option<Undo>>>,
}

impl Running {
    pub fn stop(self) {
        self.task.abort();
        self.current.take().into_iter().for_each(|undo| undo());
    }
}

/// # Random faults
impl Sim {
    /// Injects random faults in the background, one at a time, each on one host or pod of `target`.
    ///
    /// A fault [lasts](crate::Builder::fault_durations) up to 45 s, and the next one follows 1 to 10 s later. Call this method again
    /// to let faults overlap. The individual faults appear in a failure report, but not in snapshots.
    ///
    /// Under [`search`](crate::Builder::search), this call only says what may fail from now until it
    /// is ended, and the search chooses the faults.
    ///
    /// # Panics
    /// If `kinds` is empty.
    #[track_caller]
    pub fn chaos(self, target: impl Into<Target>, kinds: &[Chaos]) -> ActiveFault {
        assert!(!kinds.is_empty(), "chaos needs at least one kind of fault");
        let (target, kinds) = (self.checked(target), kinds.to_vec());
        let is_scheduled = self.state().injector.is_some();
        let entry = self.log(format!("chaos on {target}"), Effect::Known(is_scheduled));
        if is_scheduled {
            self.open_window(entry, target, kinds);
            return self.activate(entry, Lasting::Scheduled);
        }
        let calls = self.state().chaos_calls.get();
        self.state().chaos_calls.set(calls + 1);
        let mut rng = self.world.rng(&format!("chaos {calls}"));
        let current: Rc<Cell<Option<Undo>>> = Rc::default();
        let undo = current.clone();
        let (inject_forever, task) = abortable(async move {
            loop {
                sleep(rng.duration(GAP)).await;
                let Some(injected) = self.inject_random(&target, &kinds, &mut rng).await else {
                    continue;
                };
                undo.set(Some(injected));
                self.mark_effective(entry);
                let [short, long] = self.fault_lengths();
                let length = if rng.chance(0.5) { short } else { long };
                sleep(rng.duration(length)).await;
                undo.take().into_iter().for_each(|undo| undo());
            }
        });
        self.world.spawn(SendWrapper::new(inject_forever.map(|_: Result<(), _>| ())));
        self.activate(entry, Lasting::Chaos(Running { task, current }))
    }

    fn fault_lengths(self) -> [Range<Duration>; 2] {
        let Some(range) = self.state().config.fault_durations.clone() else { return [SHORT, LONG] };
        let (start, end) = range.into_inner();
        let middle = start + (end - start) / 9;
        [start..middle, middle..end]
    }

    async fn inject_random(self, target: &Target, kinds: &[Chaos], rng: &mut Rng) -> Option<Undo> {
        let hosts = self.hosts_of(target);
        let (host, &kind) = rng.pick(&hosts).zip(rng.pick(kinds))?;
        let victims = Victim::all_on(self, target, host);
        let victim = if victims.len() > 1 && victims.iter().any(|it| it.is_pod) {
            rng.pick(&victims)?.clone()
        } else {
            // The selected programs of one host fail together.
            let programs = Vec::from_iter(victims.iter().map(|it| &it.programs)).into();
            Victim { programs, ..victims.first()?.clone() }
        };
        let request = match kind {
            Chaos::LostReply | Chaos::ConnectionReset => {
                Some(self.next_request(victim.programs.clone()).await?)
            }
            _ => None,
        };
        let injected = self.draw_parameters(kind, &victim.host, request, rng);
        Some(victim.inject(self, injected))
    }

    fn draw_parameters(
        self,
        kind: Chaos,
        host: &str,
        request: Option<Request>,
        rng: &mut Rng,
    ) -> Injected {
        // Every kind draws this. Changing the draws would change the faults of users' seeds.
        let delay = Duration::from_millis(1 + rng.below(1000));
        match kind {
            Chaos::Kill => Injected::Kill,
            Chaos::Terminate => Injected::Terminate,
            Chaos::Pause => Injected::Pause,
            Chaos::PowerLoss => Injected::PowerLoss,
            Chaos::Partition => Injected::Partition,
            Chaos::LostReply => Injected::LostReply(request),
            Chaos::Latency => Injected::Latency(delay),
            Chaos::PacketLoss => Injected::PacketLoss { rate: (1 + rng.below(50)) as f64 / 100.0 },
            Chaos::ClockSkew => {
                Injected::ClockSkew { seconds: (rng.below(60_001) as f64 - 30_000.0) / 1000.0 }
            }
            Chaos::SlowDisk => Injected::SlowDisk(delay),
            Chaos::PartialPartition => {
                let mut others = self.state().hosts.borrow().clone();
                others.retain(|other| other != host);
                let peer = others
                    .get(rng.below(others.len().max(1) as u64) as usize)
                    .map_or(host, String::as_str);
                let directions = [Direction::Both, Direction::Outgoing, Direction::Incoming];
                Injected::PartialPartition(peer.into(), directions[rng.below(3) as usize])
            }
            Chaos::ConnectionReset => Injected::ConnectionReset,
            Chaos::DnsFailure => Injected::DnsFailure,
            Chaos::DuplicateDatagrams => Injected::DuplicateDatagrams,
            Chaos::ReorderDatagrams => Injected::ReorderDatagrams,
            Chaos::FullDisk => Injected::FullDisk,
        }
    }

    async fn next_request(self, programs: Target) -> Option<Request> {
        let (sender, request) = oneshot::channel();
        self.state().request_waiters.borrow_mut().push(RequestWaiter { programs, sender });
        self.observe_io();
        timeout(GAP.end, request).await.ok()?.ok()
    }

    pub(crate) fn offer_request(self, event: &IoEvent) {
        let state = self.state();
        let mut waiters = state.request_waiters.borrow_mut();
        waiters.retain(|waiter| !waiter.sender.is_closed());
        if let Some(index) = waiters
            .iter()
            .position(|it| Victim::of_process(self, &it.programs, event.process).is_some())
            && let Some(request) = Request::of(self, event)
        {
            _ = waiters.remove(index).sender.send(request);
        }
    }
}
