//! Random faults, drawn from the seed.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{AbortHandle, abortable};
use harness_env::Rng;
use send_wrapper::SendWrapper;
use tokio::time::sleep;

use super::Lasting;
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
    /// Isolates a host.
    Partition,
    /// Delays a host's packets by up to 1 s.
    Latency,
    /// Drops up to half of a host's packets.
    PacketLoss,
    /// Shifts a host's wall clock by up to 30 s.
    ClockSkew,
    /// Delays a host's disk operations by up to 1 s.
    SlowDisk,
}

impl Chaos {
    /// Every kind.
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

    /// Injects the fault into the part of `target` that is on `host`.
    fn inject(self, sim: Sim, target: &Target, host: String, rng: &mut Rng) -> Undo {
        let programs = target.on(sim, &host);
        let all = Target::from(sim.state().hosts.borrow().clone()).labelled("all hosts");
        let delay = Duration::from_millis(1 + rng.below(1000));
        let fault = match self {
            Chaos::Kill => {
                sim.kill(&programs);
                return Box::new(move || sim.start_killed(&programs));
            }
            Chaos::Pause => {
                sim.pause(&programs);
                return Box::new(move || sim.resume(programs));
            }
            Chaos::PowerLoss => {
                sim.power_off(&host);
                return Box::new(move || sim.power_on(host));
            }
            Chaos::Partition => sim.isolate(host),
            Chaos::Latency => sim.latency(host, all, delay),
            Chaos::PacketLoss => sim.packet_loss(host, all, (1 + rng.below(50)) as f64 / 100.0),
            Chaos::ClockSkew => {
                sim.clock_skew(host, (rng.below(60_001) as f64 - 30_000.0) / 1000.0)
            }
            Chaos::SlowDisk => sim.slow_disk(host, delay),
        };
        Box::new(move || fault.end())
    }
}

type Undo = Box<dyn FnOnce()>;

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
    /// Injects random faults in the background, one at a time, each on one host of `target`.
    ///
    /// A fault lasts up to 45 s, and the next one follows 1 to 10 s later. Call this method again
    /// to let faults overlap. The individual faults appear in a failure report, but not in snapshots.
    ///
    /// # Panics
    /// If `kinds` is empty.
    #[track_caller]
    pub fn chaos(self, target: impl Into<Target>, kinds: &[Chaos]) -> ActiveFault {
        assert!(!kinds.is_empty(), "chaos needs at least one kind of fault");
        let (target, kinds) = (self.checked(target), kinds.to_vec());
        let entry = self.log(format!("chaos on {target}"), Effect::Known(false));
        let calls = self.state().chaos_calls.get();
        self.state().chaos_calls.set(calls + 1);
        let mut rng = self.world.rng(&format!("chaos {calls}"));
        let sim = Sim { is_detail: true, ..self };
        let current: Rc<Cell<Option<Undo>>> = Rc::default();
        let undo = current.clone();
        let (inject_forever, task) = abortable(async move {
            loop {
                sleep(rng.duration(GAP)).await;
                let hosts = sim.hosts_of(&target);
                let Some((host, kind)) = rng.pick(&hosts).zip(rng.pick(&kinds)) else { continue };
                undo.set(Some(kind.inject(sim, &target, host.clone(), &mut rng)));
                sim.state().entries.borrow_mut()[entry].effect = Effect::Known(true);
                let length = if rng.chance(0.5) { SHORT } else { LONG };
                sleep(rng.duration(length)).await;
                undo.take().into_iter().for_each(|undo| undo());
            }
        });
        self.world.spawn(SendWrapper::new(inject_forever.map(|_: Result<(), _>| ())));
        self.state().faults.borrow_mut().insert(entry, Lasting::Chaos(Running { task, current }));
        ActiveFault { sim: self, entry }
    }
}
