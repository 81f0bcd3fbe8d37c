//! Injects a schedule's faults into a run.
//!
//! A fault starts only if an open window allows it, and ends with that window at the latest.
//!
//! Async code cannot be stopped inside a call. A kill there is *deferred*: the process is paused,
//! reaches its next `await`, and is killed in the same instant. A real kill could have come there too.
//!
//! [`Injector::on_call`] gets each call, counts it in `calls` and gives it to the `recorder`. If one of
//! the `scheduled` faults is due, it starts that with [`Victim::inject`].

mod calls;
mod reactions;
mod recorder;
mod scheduled;
pub(crate) mod scribe;
mod spots;
#[cfg(feature = "programs")]
pub(crate) mod stalls;
pub(crate) mod tasks;
mod windows;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use harness_sim::ProcessId;
use harness_sim::io_events::{IoEvent, Operation};
use harness_sim::posix::kept::temporary_files;
use harness_sim::posix::unsimulated;
use tokio::sync::watch;
use tokio::time::sleep;

use self::calls::{Calls, Observed};
use self::reactions::Reactions;
use self::recorder::Recorder;
use self::scheduled::Scheduled;
use self::spots::Behaviour;
use self::windows::{Exposure, Exposures, WindowId, Windows};
use crate::faults::active::{Undo, faults};
use crate::faults::messages::Sent;
use crate::faults::operations::operations;
use crate::faults::victim::{Injection, Request, Victim};
use crate::hosts::target::{Target, target_names};
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::config::Detail;
use crate::model::kinds::{Action, Chaos};
use crate::model::member::Member;
use crate::model::schedule::{Moment, Schedule, ordinal};
use crate::search::shared::beginning::Beginning;
use crate::search::shared::trace::{Start, Trace};
use crate::state::directory::directory;
use crate::state::observer::observer;
use crate::state::report::{EntryId, report};
use crate::state::transfer::Transfer;
use crate::state::{self, config, world};

/// The delay of [`Moment::DuringPrevious`]. It is shorter than any default fault.
const OVERLAP_DELAY: Duration = Duration::from_millis(100);
/// How long after a fault's end its recovery is recorded.
const RECOVERY: Duration = Duration::from_secs(30);
/// The time in which a written packet leaves its host.
const SEND_DELAY: Duration = Duration::from_millis(1);
/// The seconds into a window that are points even for a victim without any I/O.
const TICKS: [u64; 6] = [0, 1, 4, 16, 64, 256];

/// A fault's position in the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FaultIndex(usize);

pub(crate) struct Injector {
    faults: Vec<Scheduled>,
    records_points: bool,
    /// When the first window has opened. A schedule's times count from there.
    start: OnceCell<Duration>,
    windows: RefCell<Windows>,
    calls: RefCell<Calls>,
    recorder: RefCell<Recorder>,
    /// `Some` while the only fault of a run with points lasts.
    reactions: RefCell<Option<Reactions>>,
    #[cfg(feature = "programs")]
    visits: RefCell<stalls::Visits>,
    tasks: RefCell<tasks::Tasks>,
    /// It changes whenever a fault has ended.
    ends: watch::Sender<()>,
    behaviour: RefCell<Behaviour>,
    has_lost_power: Cell<bool>,
    /// Processes of our own servers that no open window covers.
    bystanders: RefCell<BTreeSet<ProcessId>>,
    trace: RefCell<Trace>,
}

/// Returns `None` if the run has no schedule.
pub(crate) fn injector() -> Option<Rc<Injector>> {
    state::find()
}

impl Injector {
    pub fn new(schedule: &Schedule, detail: Detail) -> Self {
        let is_baseline = schedule.faults.is_empty();
        let mut recorder = Recorder::new(is_baseline);
        if detail.has_points && is_baseline {
            recorder.restart();
        }
        Injector {
            faults: schedule.faults.iter().cloned().map(Scheduled::new).collect(),
            records_points: detail.has_points,
            start: OnceCell::new(),
            windows: RefCell::default(),
            calls: RefCell::default(),
            recorder: recorder.into(),
            reactions: RefCell::default(),
            #[cfg(feature = "programs")]
            visits: RefCell::default(),
            tasks: RefCell::default(),
            ends: watch::Sender::default(),
            behaviour: RefCell::default(),
            has_lost_power: Cell::new(false),
            bystanders: RefCell::default(),
            trace: RefCell::default(),
        }
    }

    /// Handles a `chaos` call. The returned function closes its window.
    pub fn open_window(self: Rc<Self>, entry: EntryId, target: Target, kinds: &[Chaos]) -> Undo {
        let window = WindowId(entry);
        self.windows.borrow_mut().open(window, target, kinds.to_vec());
        self.bystanders.take();
        let victims = self.windows.borrow().all_exposures().into_iter();
        let zones =
            victims.map(|(name, exposures)| (name, world().zone(&exposures[0].victim.host)));
        self.trace.borrow_mut().victims.extend(zones);
        let allowances = kinds.iter().map(|kind| self.windows.borrow().allowance(window, *kind));
        self.trace.borrow_mut().allowances.extend(allowances);
        if self.start.set(world().now()).is_ok() {
            let (mut trace, beginning) = (self.trace.borrow_mut(), self.beginning());
            (trace.start, trace.beginning) = (world().now(), beginning);
        }
        let now = self.now();
        for (index, scheduled) in self.indexed() {
            if let Moment::Time(time) = scheduled.fault.moment
                && time >= now
            {
                after(time - now, move |injector| injector.begin_without_call(index));
            }
        }
        if self.faults.is_empty() {
            for tick in TICKS.map(Duration::from_secs) {
                after(tick, move |injector| injector.record_all(&Moment::Time(now + tick)));
            }
        }
        Box::new(move || self.close_window(window))
    }

    fn beginning(&self) -> Option<Beginning> {
        let (has_programs, has_inputs) =
            (has_programs(), observer().update(|run| !run.inputs.is_empty()));
        // Only the snapshot of programs restores files, and a cold start without them is cheaper than one for each input.
        let has_servers = units().history().keys().any(|process| !user_code().includes(*process));
        let has_files = directory().root().is_some() || !unsimulated(temporary_files).is_empty();
        (has_programs || (has_servers && !has_files && !has_inputs)).then(|| Beginning {
            has_programs,
            has_inputs,
            has_lost_power: self.has_lost_power.get(),
        })
    }

    pub fn has_open_window(&self) -> bool {
        self.windows.borrow().any_is_open()
    }

    /// Returns for how long the selected faults go on, unless the test has no time to wait for that.
    pub fn time_left(&self, selects: fn(Action) -> bool) -> Option<Duration> {
        let selected = self
            .faults
            .iter()
            .filter(|it| selects(it.fault.action) && !it.fault.duration.is_zero());
        let left = selected.filter_map(Scheduled::planned_end).max()?.saturating_sub(self.now());
        // Its end can be due in this instant.
        Some(left.max(Duration::from_millis(1)))
            .filter(|left| world().now() + *left < config().time_limit / 2)
    }

    /// Returns whether a message between these can be neither a fault point nor a line of a report.
    pub fn ignores(&self, processes: [ProcessId; 2]) -> bool {
        processes.into_iter().all(|process| {
            let mut bystanders = self.bystanders.borrow_mut();
            bystanders.contains(&process)
                || (!user_code().includes(process)
                    && self.exposures_of(process).is_empty()
                    && bystanders.insert(process))
        })
    }

    fn close_window(&self, window: WindowId) {
        self.windows.borrow_mut().close(window);
        self.trace.borrow_mut().length = self.now();
        for (index, _) in self.indexed() {
            self.end_if(index, |own| own == window);
        }
    }

    pub fn note_power_loss(&self) {
        self.has_lost_power.set(true);
    }

    /// Returns how many faults have started.
    pub fn started_faults(&self) -> usize {
        self.faults.iter().filter(|fault| fault.has_started()).count()
    }

    /// Returns how many of them are over.
    pub fn ended_faults(&self) -> usize {
        self.faults.iter().filter(|fault| fault.has_ended()).count()
    }

    /// Must be called once, at the end of the run.
    pub fn take_trace(&self) -> Trace {
        self.finish_reactions();
        let mut trace = Trace { end: self.now(), ..self.trace.take() };
        if self.windows.borrow().any_is_open() {
            trace.length = self.now();
        }
        #[cfg(feature = "programs")]
        {
            trace.stalls = self.visits.take().finish();
        }
        (trace.behaviour, trace.is_narrowed) =
            (self.behaviour.take().finish(), faults().any_is_narrowed());
        trace.starts = self.faults.iter().map(Scheduled::outcome).collect();
        let started = self.faults.iter().filter(|it| it.has_started());
        trace.members =
            Member::of_faults(started.map(|it| &it.fault)).into_iter().flatten().collect();
        (trace.races, trace.operations) = (self.tasks.take().races, operations().names());
        self.recorder.take().finish(&mut trace);
        trace
    }

    /// Handles a call of a process. `transfer` is `None` for a name lookup.
    pub fn on_call(&self, process: ProcessId, transfer: Option<&Transfer>) {
        self.trace.borrow_mut().work += 1;
        if let Some(transfer) = transfer.filter(|_| self.records_points) {
            self.behaviour.borrow_mut().observe(transfer);
        }
        if self.faults.iter().all(Scheduled::has_started) && !self.recorder.borrow().is_recording()
        {
            return;
        }
        if let Some((reactions, transfer)) = self.reactions.borrow_mut().as_mut().zip(transfer) {
            reactions.observe(transfer);
        }
        if transfer.is_some_and(|it| !is_counted(&it.event)) {
            return;
        }
        let senders = self.exposures_of(process);
        self.count_call(&senders, transfer);
        if let Some(write) = transfer.filter(|it| Sent::of(it).is_some()) {
            write.streams().for_each(|stream| self.count_call(&senders, Some(&stream)));
        }
    }

    /// Counts a call for its caller, and a write for its receiver too.
    fn count_call(&self, senders: &Exposures, transfer: Option<&Transfer>) {
        for (name, exposures) in senders {
            let observed = self.calls.borrow_mut().count(name, transfer);
            if let Some(aimed) = aimed_at(exposures, transfer) {
                self.recorder.borrow_mut().record_call(&aimed, &observed, self.now());
                self.recorder.borrow_mut().record_message(&aimed, &[], &observed, self.now());
            }
            self.begin_due(name, exposures, &observed);
        }
        let Some((write, sent)) = transfer.zip(transfer.and_then(Sent::of)) else { return };
        let senders = aimed_at(&Vec::from_iter(senders.values().flatten().cloned()), transfer)
            .unwrap_or_default();
        for (name, exposures) in &self.exposures_of(sent.processes[1]) {
            let observed = self.calls.borrow_mut().count_incoming(name, write);
            if let Some(aimed) = aimed_at(exposures, transfer) {
                self.recorder.borrow_mut().record_message(&aimed, &senders, &observed, self.now());
            }
            self.begin_due(name, exposures, &observed);
        }
    }

    fn exposures_of(&self, process: ProcessId) -> Exposures {
        self.windows
            .borrow()
            .exposures(|target| Vec::from_iter(Victim::of_process(target, process)))
    }

    fn stall_exposures(&self, process: ProcessId) -> Vec<Exposure> {
        self.exposures_of(process)
            .into_values()
            .flatten()
            .filter(|it| it.allows(Action::Stall) && !faults().is_narrowed(it.window.0))
            .collect()
    }

    fn begin_due(&self, victim: &str, exposures: &[Exposure], observed: &Observed<'_>) {
        for (index, scheduled) in self.indexed() {
            // After another fault or with another seed, that call can belong to another place.
            if scheduled.fault.victim == victim
                && scheduled.is_due(observed)
                && let Some(aimed) = aimed_at(exposures, observed.transfer)
            {
                self.begin_at_call(index, &aimed, observed);
            }
        }
    }

    fn log_call(&self, index: FaultIndex, observed: &Observed<'_>) {
        let fault = &self.get(index).fault;
        let call = observed.call.of(fault.file.as_ref().and(observed.file.as_deref()));
        let (nth, description) = match fault.moment {
            Moment::Call(nth, _) if fault.is_anchored() => (nth, fault.describe_words()),
            _ => (observed.nth, observed.describe()),
        };
        report().detail(format!("{}: {} {call}{description}", fault.victim, ordinal(nth)));
    }

    fn begin_at_call(&self, index: FaultIndex, exposures: &[Exposure], observed: &Observed<'_>) {
        let action = self.get(index).fault.action;
        let injection = Injection::at_full_strength(action);
        if action.traits().needs_message {
            let message = observed.transfer.and_then(Sent::of).filter(|sent| sent.allows(action));
            if message.is_some() {
                self.begin(index, exposures, Injection { message, ..injection });
            }
            return;
        }
        self.log_call(index, observed);
        let Some(event) = observed.event() else { return self.begin(index, exposures, injection) };
        let is_async = !event.can_stop && user_code().runs_in(event.process);
        if action == Action::PowerOff && event.operation == Operation::Write {
            // An immediate power loss would discard the packet.
            defer(index, event.process, SEND_DELAY);
        } else if is_async && action.traits().stops_programs && action != Action::Pause {
            defer(index, event.process, Duration::ZERO);
        } else {
            self.begin(index, exposures, Injection { request: Request::of(event), ..injection });
        }
    }

    fn begin_without_call(&self, index: FaultIndex) {
        let exposures = self.windows.borrow().all_exposures();
        let fault = &self.get(index).fault;
        if let Some(exposures) = exposures.get(&fault.victim) {
            self.begin(index, exposures, Injection::at_full_strength(fault.action));
        }
    }

    /// Starts a fault, unless it has started, no window allows it, or its peer does not exist.
    fn begin(&self, index: FaultIndex, exposures: &[Exposure], injection: Injection) {
        let scheduled = self.get(index);
        let fault = &scheduled.fault;
        let allowing =
            Vec::from_iter(exposures.iter().filter(|exposure| exposure.allows(fault.action)));
        let Some(Exposure { window, victim, .. }) = allowing.first() else { return };
        let has_peer = fault.peer.as_ref().is_none_or(|peer| match fault.action {
            Action::Begin => operations().waiting().contains(peer),
            _ => target_names().contains(peer),
        });
        if !has_peer || scheduled.has_started() {
            return;
        }
        let allowances = allowing.iter().filter_map(|it| it.allowance(fault.action)).collect();
        let start = Start {
            at: self.now(),
            lasted: None,
            allowances,
            has_effect: false,
            anchor: scheduled.anchor(),
            last_transfer: self.calls.borrow().last_transfer(&fault.victim),
        };
        let peer = fault.peer.clone();
        scheduled.start(*window, start, || victim.clone().inject(Injection { peer, ..injection }));
        if self.records_points && self.faults.len() == 1 {
            self.reactions.replace(Some(Reactions::from_now()));
        }
        self.restart_recording(index);
        after(OVERLAP_DELAY, move |injector| injector.overlap(index));
        after(fault.duration, move |injector| injector.end_if(index, |_| true));
        after(fault.duration + RECOVERY, move |injector| {
            if injector.successor(index).is_none() {
                injector.recorder.borrow_mut().stop();
            }
        });
    }

    /// Reaches [`Moment::DuringPrevious`] for the fault after `previous`, or for one that a search could add.
    fn overlap(&self, previous: FaultIndex) {
        match self.successor(previous) {
            None => self.record_all(&Moment::DuringPrevious),
            Some(next) if self.get(next).fault.moment == Moment::DuringPrevious => {
                self.begin_without_call(next);
            }
            Some(_) => {}
        }
    }

    fn end_if(&self, index: FaultIndex, selects: impl FnOnce(WindowId) -> bool) {
        if self.get(index).end_if(self.now(), selects) {
            self.ends.send_replace(());
            self.finish_reactions();
            self.restart_recording(index);
        }
    }

    fn finish_reactions(&self) {
        if let Some(reactions) = self.reactions.take() {
            self.trace.borrow_mut().reactions = reactions.times;
        }
    }

    /// Records a point for every victim, without a call.
    fn record_all(&self, moment: &Moment) {
        if self.recorder.borrow().is_recording() {
            for exposures in
                self.windows.borrow().all_exposures().values().filter_map(|it| aimed_at(it, None))
            {
                self.recorder.borrow_mut().record_time(&exposures, moment, self.now());
            }
        }
    }

    /// The first calls during and after the last fault count as new, even if they are routine.
    fn restart_recording(&self, index: FaultIndex) {
        if self.records_points && self.successor(index).is_none() {
            self.recorder.borrow_mut().restart();
        }
    }

    fn now(&self) -> Duration {
        self.start.get().map_or(Duration::ZERO, |start| world().now() - *start)
    }

    fn get(&self, index: FaultIndex) -> &Scheduled {
        &self.faults[index.0]
    }

    fn successor(&self, index: FaultIndex) -> Option<FaultIndex> {
        Some(FaultIndex(index.0 + 1)).filter(|next| next.0 < self.faults.len())
    }

    fn indexed(&self) -> impl Iterator<Item = (FaultIndex, &Scheduled)> {
        (0..).map(FaultIndex).zip(&self.faults)
    }
}

/// A kubelet also writes real files, but only to provide volumes. Our etcd has its own tests of torn writes.
fn is_counted(event: &IoEvent) -> bool {
    !matches!(event.operation, Operation::FileChange(_) | Operation::SyncStart)
        || user_code().runs_in(event.process)
}

/// Returns those whose windows are not narrowed to other places, if there are any.
fn aimed_at(exposures: &[Exposure], call: Option<&Transfer>) -> Option<Vec<Exposure>> {
    let aimed = exposures.iter().filter(|it| faults().aims_at(it.window.0, call));
    Some(Vec::from_iter(aimed.cloned())).filter(|aimed| !aimed.is_empty())
}

fn has_programs() -> bool {
    #[cfg(feature = "programs")]
    return harness_vtime::Snapshot::has_programs();
    #[cfg(not(feature = "programs"))]
    false
}

/// Pauses a process, and starts a fault after `delay`.
fn defer(index: FaultIndex, process: ProcessId, delay: Duration) {
    let Some(process) = units().of(process).map(|unit| unit.process()) else { return };
    world().pause(&process);
    after(delay, move |injector| {
        world().resume(&process);
        injector.begin_without_call(index);
    });
}

fn after(delay: Duration, action: impl FnOnce(&Injector) + Send + 'static) {
    world().spawn(async move {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        action(&state::get::<Injector>());
    });
}
