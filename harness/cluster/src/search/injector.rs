//! Injects a schedule's faults into a run, and records the points for further ones.
//!
//! A *window* is the time from a `chaos` call to its end. A fault starts only if an open window allows
//! it, and ends with that window at the latest.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use harness_sim::Process;
use harness_sim::io_events::{IoEvent, Operation};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::points::{Counter, Point, Rank, Ranker, hash, words};
use super::schedule::{Action, Call, Moment, Schedule, ordinal};
use crate::faults::{Request, Undo, Victim};
use crate::hosts::TEST_HOST;
use crate::{Chaos, Sim, Target};

/// The delay of [`Moment::DuringPrevious`]. It is shorter than any fault.
const OVERLAP_DELAY: Duration = Duration::from_millis(100);
/// How long after a fault's end its recovery is recorded.
const RECOVERY: Duration = Duration::from_secs(30);
/// The seconds into a window that are points even for a victim without any I/O.
const TICKS: [u64; 6] = [0, 1, 4, 16, 64, 256];
/// A fault this close to the end of chaos comes after the test's work.
const LAST_MOMENT: Duration = Duration::from_millis(2);
const SEND_DELAY: Duration = Duration::from_millis(1);
const BASELINE_POINTS_MAX: usize = 2000;
const RECOVERY_POINTS_MAX: usize = 100;

/// What a run tells the search.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Trace {
    /// When each fault started, since the start of chaos.
    pub(super) starts: Vec<Option<Duration>>,
    /// Whether any of them stopped a program, or affected a packet, a disk or a clock.
    pub(super) has_effect: bool,
    /// Where another fault could start: anywhere in a baseline, or during a single fault and its recovery.
    pub(super) points: Vec<Point>,
    /// The number of calls, including the repeats.
    pub(super) calls: usize,
    /// The time from the start of chaos to its end.
    pub(super) length: Duration,
}

impl Action {
    pub fn kind(self) -> Chaos {
        match self {
            Action::Kill => Chaos::Kill,
            Action::Pause => Chaos::Pause,
            Action::PowerOff => Chaos::PowerLoss,
            Action::Isolate => Chaos::Partition,
            Action::LoseReply => Chaos::LostReply,
            Action::DelayPackets => Chaos::Latency,
            Action::DropPackets => Chaos::PacketLoss,
            Action::ClockForward | Action::ClockBack => Chaos::ClockSkew,
            Action::SlowDisk => Chaos::SlowDisk,
        }
    }
}

impl Trace {
    /// Returns the error for a pinned fault that did not start.
    pub fn missing_fault(&self, schedule: &Schedule) -> Option<String> {
        let fault = &schedule.faults[self.starts.iter().position(Option::is_none)?];
        Some(format!(
            "the pinned fault \"{fault}\" did not occur. A name is wrong, the test no longer reaches this \
             point, or no `chaos` call allows the fault there; search again without the schedule"
        ))
    }
}

pub(crate) struct Injector {
    schedule: Schedule,
    start: OnceCell<Duration>,
    /// The open windows, by their log entry.
    windows: RefCell<BTreeMap<usize, Window>>,
    /// By the fault's index.
    active: RefCell<BTreeMap<usize, Active>>,
    /// The log entries of the faults that have started.
    entries: RefCell<Vec<usize>>,
    calls: RefCell<Counter>,
    /// `None` while no points are recorded.
    ranker: RefCell<Option<Ranker>>,
    trace: RefCell<Trace>,
}

struct Window {
    target: Target,
    kinds: Vec<Chaos>,
}

struct Active {
    window: usize,
    undo: Undo,
}

/// A victim, and what one window allows for it.
struct Exposure {
    window: usize,
    victim: Victim,
    kinds: Vec<Chaos>,
}

impl Exposure {
    fn allows(&self, action: Action) -> bool {
        // The test's own host has no programs, and cannot lose power.
        let stops = matches!(action, Action::Kill | Action::Pause | Action::PowerOff);
        self.kinds.contains(&action.kind()) && !(stops && self.victim.host == TEST_HOST)
    }
}

/// By the victims' names.
type Exposures = BTreeMap<String, Vec<Exposure>>;

impl Injector {
    pub fn new(schedule: Schedule) -> Self {
        Injector {
            start: OnceCell::new(),
            windows: RefCell::default(),
            active: RefCell::default(),
            entries: RefCell::default(),
            calls: RefCell::default(),
            ranker: RefCell::new(schedule.faults.is_empty().then(Ranker::default)),
            trace: RefCell::new(Trace {
                starts: vec![None; schedule.faults.len()],
                ..Trace::default()
            }),
            schedule,
        }
    }

    fn now(&self, sim: Sim) -> Duration {
        self.start.get().map_or(Duration::ZERO, |start| sim.elapsed() - *start)
    }

    fn exposures(&self, victims: impl Fn(&Target) -> Vec<Victim>) -> Exposures {
        let mut exposures = Exposures::new();
        for (&window, Window { target, kinds }) in self.windows.borrow().iter() {
            for victim in victims(target) {
                let same = exposures.entry(victim.programs.to_string()).or_default();
                same.push(Exposure { window, victim, kinds: kinds.clone() });
            }
        }
        exposures
    }

    fn all_exposures(&self, sim: Sim) -> Exposures {
        self.exposures(|target| {
            sim.hosts_of(target).iter().flat_map(|host| Victim::all_on(sim, target, host)).collect()
        })
    }

    fn on_io(&self, sim: Sim, event: &IoEvent) {
        if self.ranker.borrow().is_none() && !self.trace.borrow().starts.contains(&None) {
            return;
        }
        // A kubelet also writes real files, but only to provide volumes.
        if event.operation == Operation::FileChange && !sim.runs_user_code(event.process) {
            return;
        }
        let exposures =
            self.exposures(|target| Vec::from_iter(Victim::of_process(sim, target, event.process)));
        for (name, exposures) in exposures {
            let call = call_of(sim, event);
            let nth = self.calls.borrow_mut().next(hash((&name, &call))) + 1;
            let rank = self.rank(|ranker| ranker.rank(&name, Some(&call), event.message.as_ref()));
            self.trace.borrow_mut().calls += 1;
            let moment = Moment::Call(nth, call.clone());
            if let Some(rank) = rank {
                self.record(
                    sim,
                    &exposures,
                    moment.clone(),
                    rank,
                    Request::of(sim, event).is_some(),
                );
            }
            for (index, fault) in self.schedule.faults.iter().enumerate() {
                if fault.victim == name && fault.moment == moment {
                    sim.log_detail(format!("{name}: {} {call}{}", ordinal(nth), describe(event)));
                    if fault.action == Action::PowerOff && event.operation == Operation::Write {
                        sim.begin_after_sending(event.process, index, moment.clone());
                    } else {
                        self.begin(sim, index, &exposures, Request::of(sim, event));
                    }
                }
            }
        }
    }

    fn rank(&self, rank: impl FnOnce(&mut Ranker) -> Option<Rank>) -> Option<Rank> {
        rank(self.ranker.borrow_mut().as_mut()?)
    }

    fn record(
        &self,
        sim: Sim,
        exposures: &[Exposure],
        moment: Moment,
        rank: Rank,
        is_request: bool,
    ) {
        let mut actions = Action::ALL.to_vec();
        actions.retain(|action| exposures.iter().any(|it| it.allows(*action)));
        actions.retain(|action| is_request || *action != Action::LoseReply);
        let Victim { programs, is_pod, .. } = &exposures[0].victim;
        let point = Point {
            victim: programs.to_string(),
            is_pod: *is_pod,
            moment,
            actions,
            at: self.now(sim),
            rank,
        };
        self.trace.borrow_mut().points.extend(Some(point).filter(|it| !it.actions.is_empty()));
    }

    /// Records a point for every victim, without a call.
    fn record_all(&self, sim: Sim, moment: Moment) {
        for (name, exposures) in self.all_exposures(sim) {
            let is_known = self
                .trace
                .borrow()
                .points
                .iter()
                .any(|it| it.victim == name && it.moment == moment);
            if !is_known && let Some(rank) = self.rank(|ranker| ranker.rank(&name, None, None)) {
                self.record(sim, &exposures, moment.clone(), rank, false);
            }
        }
    }

    /// Starts a fault if it is due at this moment without a call.
    fn begin_at(&self, sim: Sim, index: usize, moment: &Moment) {
        if let Some(fault) = self.schedule.faults.get(index).filter(|it| it.moment == *moment)
            && let Some(exposures) = self.all_exposures(sim).get(&fault.victim)
        {
            self.begin(sim, index, exposures, None);
        }
    }

    fn begin(&self, sim: Sim, index: usize, exposures: &[Exposure], request: Option<Request>) {
        let fault = &self.schedule.faults[index];
        let Some(Exposure { window, victim, .. }) =
            exposures.iter().find(|it| it.allows(fault.action))
        else {
            return;
        };
        if self.trace.borrow().starts[index].is_some() {
            return;
        }
        self.trace.borrow_mut().starts[index] = Some(self.now(sim));
        let strength = |bound| if fault.action == Action::ClockBack { 0 } else { bound - 1 };
        self.entries.borrow_mut().push(sim.state().entries.borrow().len());
        let undo = victim.clone().inject(sim, fault.action.kind(), request, strength);
        self.active.borrow_mut().insert(index, Active { window: *window, undo });
        self.restart_recording();
        sim.after(OVERLAP_DELAY, move |injector| {
            injector.record_all(sim, Moment::DuringPrevious);
            injector.begin_at(sim, index + 1, &Moment::DuringPrevious);
        });
        sim.after(fault.duration, move |injector| injector.end(index));
        sim.after(fault.duration + RECOVERY, |injector| drop(injector.ranker.take()));
    }

    fn end(&self, index: usize) {
        let active = self.active.borrow_mut().remove(&index);
        if let Some(Active { undo, .. }) = active {
            undo();
            self.restart_recording();
        }
    }

    /// The first calls during and after a single fault count as new, even if they are routine.
    fn restart_recording(&self) {
        self.ranker.replace((self.schedule.faults.len() == 1).then(Ranker::default));
    }
}

fn call_of(sim: Sim, event: &IoEvent) -> Call {
    let Some(message) = &event.message else {
        return if event.operation == Operation::Sync { Call::Sync } else { Call::FileChange };
    };
    let peer = sim.unit_of(message.peer).map_or(TEST_HOST.to_owned(), |unit| unit.name.clone());
    if event.operation == Operation::Write { Call::WriteTo(peer) } else { Call::ReadFrom(peer) }
}

/// Helps the reader to recognise a call.
fn describe(event: &IoEvent) -> String {
    let Some(message) = &event.message else { return String::new() };
    match words(&message.head).join(" ").as_str() {
        "" => format!(" (size {})", message.size),
        words => format!(" (size {}, words \"{words}\")", message.size),
    }
}

impl Sim {
    pub(crate) fn open_window(self, entry: usize, target: Target, kinds: Vec<Chaos>) {
        let injector = self.injector();
        injector.windows.borrow_mut().insert(entry, Window { target, kinds });
        if injector.start.set(self.elapsed()).is_ok() {
            self.world.on_io(|event| {
                _ = Sim::current().inspect(|sim| sim.injector().on_io(*sim, &event))
            });
        }
        let now = injector.now(self);
        for (index, fault) in injector.schedule.faults.iter().enumerate() {
            if let Moment::Time(time) = fault.moment
                && time >= now
            {
                self.after(time - now, move |it| it.begin_at(self, index, &Moment::Time(time)));
            }
        }
        if injector.schedule.faults.is_empty() {
            for tick in TICKS.map(Duration::from_secs) {
                self.after(tick, move |it| it.record_all(self, Moment::Time(now + tick)));
            }
        }
    }

    pub(crate) fn close_window(self, entry: usize) {
        let injector = self.injector();
        injector.windows.borrow_mut().remove(&entry);
        injector.trace.borrow_mut().length = injector.now(self);
        for index in 0..injector.schedule.faults.len() {
            if injector.active.borrow().get(&index).is_some_and(|it| it.window == entry) {
                injector.end(index);
            }
        }
    }

    /// Applies the schedule's options to a process with the user's code.
    pub(crate) fn apply_variations(self, process: &Process) {
        let Some(injector) = &self.state().injector else { return };
        if injector.schedule.splits_reads {
            self.world.split_reads(process);
        }
        if injector.schedule.yields_at_locks {
            self.world.yield_at_locks(process);
        }
    }

    pub(crate) fn take_trace(self) -> Trace {
        let Some(injector) = &self.state().injector else { return Trace::default() };
        let mut trace = injector.trace.take();
        if !injector.windows.borrow().is_empty() {
            trace.length = injector.now(self);
        }
        let state = self.state();
        let log = state.entries.borrow();
        let faults = self.world.faults();
        trace.has_effect = injector.entries.borrow().iter().any(|it| log[*it].has_effect(&faults));
        trace.points.retain(|it| {
            matches!(it.moment, Moment::Call(..)) || it.at + LAST_MOMENT < trace.length
        });
        trace.points.sort_by_key(|point| point.rank.level);
        trace.points.truncate(if trace.starts.is_empty() {
            BASELINE_POINTS_MAX
        } else {
            RECOVERY_POINTS_MAX
        });
        trace
    }

    /// Freezes the writer until its packet has left the host. An immediate power loss would discard it.
    fn begin_after_sending(self, writer: usize, index: usize, moment: Moment) {
        let Some(process) = self.unit_of(writer).map(|unit| unit.process()) else { return };
        self.world.pause(&process);
        self.after(SEND_DELAY, move |injector| {
            self.world.resume(&process);
            injector.begin_at(self, index, &moment);
        });
    }

    fn injector(self) -> Rc<Injector> {
        self.state().injector.clone().expect("the run has a schedule")
    }

    fn after(self, delay: Duration, action: impl FnOnce(&Injector) + Send + 'static) {
        self.world.spawn(async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            action(&self.injector());
        });
    }
}
