//! Injects a schedule's faults into a run.
//!
//! A *window* is the time from a `chaos` call to its end. A fault starts only if an open window allows
//! it, and ends with that window at the latest.
//!
//! Async code cannot be stopped inside a call. A kill there is *deferred*: the process is paused,
//! reaches its next `await`, and is killed in the same instant. A real kill could have come there too.
//!
//! `Sim::observe_io` passes each call to [`Injector::on_call`]. That gives it to the `recorder`, and starts
//! a due fault with [`Victim::inject`]. `windows` handles the `chaos` calls.

mod recorder;
mod windows;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use harness_sim::io_events::{IoEvent, Operation};
use tokio::time::sleep;

use self::recorder::Recorder;
use crate::faults::{Direction, Injected, Request, Undo, Victim};
use crate::hosts::TEST_HOST;
use crate::search::shared::pins::{self, Anchor};
use crate::search::shared::points::{Counter, Ranker, hash, words};
use crate::search::shared::schedule::{Action, Call, Fault, Moment, Schedule, ordinal};
use crate::search::shared::trace::{Allowance, Detail, Start, Trace};
use crate::{Chaos, Sim, Target};

/// The delay of [`Moment::DuringPrevious`]. It is shorter than any default fault.
const OVERLAP_DELAY: Duration = Duration::from_millis(100);
/// How long after a fault's end its recovery is recorded.
const RECOVERY: Duration = Duration::from_secs(30);
/// The time in which a written packet leaves its host.
const SEND_DELAY: Duration = Duration::from_millis(1);

pub(crate) struct Injector {
    schedule: Schedule,
    records_points: bool,
    start: OnceCell<Duration>,
    /// The open windows, by their log entry.
    windows: RefCell<BTreeMap<usize, Window>>,
    /// The targets of all windows so far.
    targets: RefCell<Vec<String>>,
    /// By the fault's index.
    faults: RefCell<Vec<FaultState>>,
    calls: RefCell<Counter>,
    recorder: RefCell<Recorder>,
    trace: RefCell<Trace>,
}

struct Window {
    target: Target,
    /// The target, and the number of the call if that is ambiguous.
    label: String,
    kinds: Vec<Chaos>,
}

#[derive(Default)]
struct FaultState {
    /// The messages of the calls that have counted towards its moment.
    messages: Vec<Vec<u8>>,
    /// The process that is on its way to the `await` at which the fault starts.
    deferred: Option<usize>,
    /// Its log entry, once it has started.
    entry: Option<usize>,
    /// Its window and its undoing, while it lasts.
    active: Option<(usize, Undo)>,
}

/// A victim, and what one window allows for it.
struct Exposure {
    window: usize,
    pub victim: Victim,
    kinds: Vec<Chaos>,
}

impl Exposure {
    pub fn allows(&self, action: Action) -> bool {
        // The test's own host has no programs, and cannot lose power.
        self.kinds.contains(&action.kind())
            && !(action.stops_programs() && self.victim.host == TEST_HOST)
    }
}

/// By the victims' names.
type Exposures = BTreeMap<String, Vec<Exposure>>;

impl Injector {
    pub fn new(schedule: Schedule, detail: Detail) -> Self {
        let mut recorder = Recorder::default();
        recorder.is_baseline = schedule.faults.is_empty();
        recorder.ranker = (detail.has_points && recorder.is_baseline).then(Ranker::default);
        Injector {
            records_points: detail.has_points,
            start: OnceCell::new(),
            windows: RefCell::default(),
            targets: RefCell::default(),
            faults: RefCell::new(schedule.faults.iter().map(|_| FaultState::default()).collect()),
            calls: RefCell::default(),
            recorder: recorder.into(),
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
        for (&window, Window { target, kinds, .. }) in self.windows.borrow().iter() {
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

    /// Handles a call of a process. `event` is `None` for a name lookup.
    pub fn on_call(&self, sim: Sim, process: usize, event: Option<&IoEvent>) {
        let is_waiting = self.faults.borrow().iter().any(|fault| fault.entry.is_none());
        if !is_waiting && self.recorder.borrow().ranker.is_none() {
            return;
        }
        if event.is_some_and(|event| event.operation == Operation::FileChange) {
            // A kubelet also writes real files, but only to provide volumes.
            if !sim.runs_user_code(process) {
                return;
            }
            self.on_file_change(sim, process);
        }
        let exposures =
            self.exposures(|target| Vec::from_iter(Victim::of_process(sim, target, process)));
        for (name, exposures) in exposures {
            let call = event.map_or(Call::Lookup, |event| call_of(sim, event));
            let nth = self.calls.borrow_mut().next(hash((&name, counted_as(&call)))) + 1;
            self.recorder.borrow_mut().record_call(
                sim,
                &exposures,
                (nth, &call),
                event,
                self.now(sim),
            );
            for (index, fault) in self.schedule.faults.iter().enumerate() {
                if fault.victim == name && self.is_due(index, (nth, &call), event) {
                    let (nth, description) = match fault.moment {
                        Moment::Call(nth, _) if !fault.words.is_empty() => {
                            (nth, format!(" containing {}", fault.words.join(" ")))
                        }
                        _ => (nth, event.map(describe).unwrap_or_default()),
                    };
                    sim.log_detail(format!("{name}: {} {call}{description}", ordinal(nth)));
                    self.begin_at_call(sim, index, &exposures, event);
                }
            }
        }
    }

    /// Counts a call of a fault's victim. Returns whether the fault starts at it.
    fn is_due(&self, index: usize, (nth, call): (u32, &Call), event: Option<&IoEvent>) -> bool {
        let fault = &self.schedule.faults[index];
        let state = &mut self.faults.borrow_mut()[index];
        let Moment::Call(wanted_nth, wanted) = &fault.moment else { return false };
        if counted_as(wanted) != counted_as(call)
            || state.entry.is_some()
            || state.deferred.is_some()
        {
            return false;
        }
        let Some(message) = event.and_then(|event| event.message.as_ref()) else {
            let is_too_late =
                *wanted == Call::FileChange && wanted != call && !self.is_from_0_5(fault);
            return nth == *wanted_nth && !is_too_late;
        };
        if !fault.words.iter().all(|word| pins::contains(&message.head, word)) {
            return false;
        }
        state.messages.push(message.head.clone());
        state.messages.len() == *wanted_nth as usize
    }

    /// Release 0.5.0 killed async code at once, and failed the file changes that it still made.
    /// Its schedules show their bugs only in that way.
    fn is_from_0_5(&self, fault: &Fault) -> bool {
        let is_after_change = matches!(fault.moment, Moment::Call(_, Call::AfterFileChange));
        !self.schedule.stops_at_awaits && fault.words.is_empty() && !is_after_change
    }

    fn begin_at_call(
        &self,
        sim: Sim,
        index: usize,
        exposures: &[Exposure],
        event: Option<&IoEvent>,
    ) {
        let fault = &self.schedule.faults[index];
        let Some(event) = event else { return self.begin(sim, index, exposures, None) };
        let is_unstoppable = !event.can_stop && sim.runs_user_code(event.process);
        if fault.action == Action::PowerOff && event.operation == Operation::Write {
            // An immediate power loss would discard the packet.
            return self.defer(sim, index, event.process, SEND_DELAY);
        }
        if fault.action.stops_programs() && is_unstoppable {
            if matches!(fault.moment, Moment::Call(_, Call::FileChange)) {
                warn_of_async_code(sim, fault);
            } else if fault.action != Action::Pause {
                self.faults.borrow_mut()[index].deferred = Some(event.process);
                return self.defer(sim, index, event.process, Duration::ZERO);
            }
        }
        self.begin(sim, index, exposures, Request::of(sim, event));
    }

    /// Pauses a process, and starts a fault after `delay`.
    fn defer(&self, sim: Sim, index: usize, process: usize, delay: Duration) {
        let Some(process) = sim.unit_of(process).map(|unit| unit.process()) else { return };
        sim.world.pause(&process);
        after(sim, delay, move |injector| {
            sim.world.resume(&process);
            injector.faults.borrow_mut()[index].deferred = None;
            injector.begin_at(sim, index, &injector.schedule.faults[index].moment);
        });
    }

    fn on_file_change(&self, sim: Sim, process: usize) {
        for (index, fault) in self.schedule.faults.iter().enumerate() {
            if self.faults.borrow()[index].deferred == Some(process) {
                self.trace.borrow_mut().has_late_change = true;
                if self.is_from_0_5(fault) {
                    warn_of_async_code(sim, fault);
                    self.begin_at(sim, index, &fault.moment);
                }
            }
        }
    }

    /// Records a point for every victim, without a call.
    fn record_all(&self, sim: Sim, moment: &Moment) {
        if self.recorder.borrow().ranker.is_some() {
            for exposures in self.all_exposures(sim).values() {
                self.recorder.borrow_mut().record_time(exposures, moment, self.now(sim));
            }
        }
    }

    /// Starts a fault if it is due at this moment.
    fn begin_at(&self, sim: Sim, index: usize, moment: &Moment) {
        if let Some(fault) = self.schedule.faults.get(index).filter(|fault| fault.moment == *moment)
            && let Some(exposures) = self.all_exposures(sim).get(&fault.victim)
        {
            self.begin(sim, index, exposures, None);
        }
    }

    fn begin(&self, sim: Sim, index: usize, exposures: &[Exposure], request: Option<Request>) {
        let fault = &self.schedule.faults[index];
        let allowing =
            Vec::from_iter(exposures.iter().filter(|exposure| exposure.allows(fault.action)));
        let Some(Exposure { window, victim, .. }) = allowing.first() else { return };
        let has_peer = fault.peer.as_ref().is_none_or(|peer| sim.target_names().contains(peer));
        if !has_peer || self.faults.borrow()[index].entry.is_some() {
            return;
        }
        let kind = fault.action.kind();
        let messages = std::mem::take(&mut self.faults.borrow_mut()[index].messages);
        let allowance =
            |exposure: &&Exposure| self.windows.borrow()[&exposure.window].allowance(kind);
        self.trace.borrow_mut().starts[index] = Some(Start {
            at: self.now(sim),
            allowances: allowing.iter().map(allowance).collect(),
            has_effect: false,
            anchor: messages.split_last().map(|(message, earlier)| Anchor::new(message, earlier)),
        });
        self.faults.borrow_mut()[index].entry = Some(sim.state().entries.borrow().len());
        let undo = victim.clone().inject(sim, injected(fault, request));
        self.faults.borrow_mut()[index].active = Some((*window, undo));
        self.restart_recording(index);
        after(sim, OVERLAP_DELAY, move |injector| {
            if injector.is_last(index) {
                injector.record_all(sim, &Moment::DuringPrevious);
            }
            injector.begin_at(sim, index + 1, &Moment::DuringPrevious);
        });
        after(sim, fault.duration, move |injector| injector.end(index));
        after(sim, fault.duration + RECOVERY, move |injector| {
            if injector.is_last(index) {
                injector.recorder.borrow_mut().ranker = None;
            }
        });
    }

    fn end(&self, index: usize) {
        let active = self.faults.borrow_mut()[index].active.take();
        if let Some((_, undo)) = active {
            undo();
            self.restart_recording(index);
        }
    }

    fn is_last(&self, index: usize) -> bool {
        index + 1 == self.schedule.faults.len()
    }

    /// The first calls during and after the last fault count as new, even if they are routine.
    fn restart_recording(&self, index: usize) {
        if self.records_points && self.is_last(index) {
            self.recorder.borrow_mut().ranker = Some(Ranker::default());
        }
    }
}

impl Window {
    fn allowance(&self, kind: Chaos) -> Allowance {
        Allowance { target: self.label.clone(), kind: format!("{kind:?}") }
    }
}

/// A search injects each kind at its full strength.
fn injected(fault: &Fault, request: Option<Request>) -> Injected {
    let peer = || Target::from(fault.peer.as_ref().expect("a partial partition has a peer"));
    match fault.action {
        Action::Kill => Injected::Kill,
        Action::Pause => Injected::Pause,
        Action::PowerOff => Injected::PowerLoss,
        Action::Isolate => Injected::Partition,
        Action::LoseReply => Injected::LostReply(request),
        Action::DelayPackets => Injected::Latency(Duration::from_secs(1)),
        Action::DropPackets => Injected::PacketLoss { rate: 0.5 },
        Action::ClockForward => Injected::ClockSkew { seconds: 30.0 },
        Action::ClockBack => Injected::ClockSkew { seconds: -30.0 },
        Action::SlowDisk => Injected::SlowDisk(Duration::from_secs(1)),
        Action::Cut => Injected::PartialPartition(peer(), Direction::Both),
        Action::CutOutgoing => Injected::PartialPartition(peer(), Direction::Outgoing),
        Action::CutIncoming => Injected::PartialPartition(peer(), Direction::Incoming),
        Action::Reset => Injected::ConnectionReset,
        Action::FailLookups => Injected::DnsFailure,
        Action::Duplicate => Injected::DuplicateDatagrams,
        Action::Reorder => Injected::ReorderDatagrams,
        Action::Terminate => Injected::Terminate,
        Action::FillDisk => Injected::FullDisk,
    }
}

fn warn_of_async_code(sim: Sim, fault: &Fault) {
    let result = match fault.action {
        Action::Pause => "so the change happens before the pause",
        _ => "so the change fails with an I/O error, which a real crash would not cause",
    };
    sim.warn(format!(
        "\"{fault}\" cannot stop async code at a file change, {result}. Search again, or run the \
         host with `Program::function`"
    ));
}

fn call_of(sim: Sim, event: &IoEvent) -> Call {
    let Some(message) = &event.message else {
        return match event.operation {
            Operation::Sync => Call::Sync,
            _ if event.can_stop => Call::FileChange,
            _ => Call::AfterFileChange,
        };
    };
    let peer = sim.unit_of(message.peer).map_or(TEST_HOST.to_owned(), |unit| unit.name.clone());
    if event.operation == Operation::Write { Call::WriteTo(peer) } else { Call::ReadFrom(peer) }
}

fn counted_as(call: &Call) -> &Call {
    if *call == Call::AfterFileChange { &Call::FileChange } else { call }
}

/// Helps the reader to recognise a call.
fn describe(event: &IoEvent) -> String {
    let Some(message) = &event.message else { return String::new() };
    match words(&message.head).join(" ").as_str() {
        "" => format!(" (size {})", message.size),
        words => format!(" (size {}, words \"{words}\")", message.size),
    }
}

fn after(sim: Sim, delay: Duration, action: impl FnOnce(&Injector) + Send + 'static) {
    sim.world.spawn(async move {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        action(&sim.injector());
    });
}
