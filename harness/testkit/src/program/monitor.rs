//! Watches a run's log events and panics, and evaluates the invariants.
//!
//! Each invariant is a simulated process with its own event queue. Its failed assertion therefore ends only that
//! process, not the program that logged the event.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;
use std::sync::Arc;

use harness_env::Lock;
use harness_sim::{Event, Exit, Process, World};
use tokio::sync::{Notify, mpsc};

use super::timeline::one_line;
use super::{Programs, USER, WORKLOAD};
use crate::search::{OutputLine, RunResult, Schedule, Violation};

/// The process name of invariants.
const INVARIANT: &str = "invariant";
/// The check name of [`ProgramTest::fail_on_panic`](super::ProgramTest::fail_on_panic).
const PANIC: &str = "panic";
/// The number of log lines that a run keeps.
const LOG_MAX: usize = 10_000;

/// An invariant with its state.
pub(crate) type Checker = Box<dyn FnMut(&Event) -> Result<(), String> + Send>;
/// Creates the checker for one run.
pub(crate) type Invariant = Arc<dyn Fn() -> Checker + Send + Sync>;

pub(super) struct Monitor {
    world: World,
    state: Lock<State>,
    failed: Notify,
}

#[derive(Default)]
struct State {
    queues: Vec<mpsc::UnboundedSender<Event>>,
    invariants: Vec<Running>,
    log: VecDeque<OutputLine>,
    panics: Vec<String>,
    violation: Option<Violation>,
}

#[derive(Clone)]
struct Running {
    name: String,
    process: Process,
    /// The event that it checked last.
    event: Arc<Lock<Option<Event>>>,
}

impl Monitor {
    pub fn start(world: World, case: &Programs) -> Arc<Self> {
        let monitor = Arc::new(Monitor { world, state: Lock::default(), failed: Notify::new() });
        for (name, invariant) in &case.invariants {
            monitor.start_invariant(name.clone(), invariant.clone());
        }
        let shared = monitor.clone();
        world.on_log(move |event| shared.add_log(event));
        let (shared, case) = (monitor.clone(), case.clone());
        world.on_panic(move |event| shared.add_panic(event, &case));
        monitor
    }

    fn start_invariant(self: &Arc<Self>, name: String, invariant: Invariant) {
        let ((queue, mut events), event) =
            (mpsc::unbounded_channel::<Event>(), Arc::new(Lock::new(None)));
        let current = event.clone();
        let process = self.world.start(USER, INVARIANT, move |_| async move {
            let mut check = invariant();
            while let Some(event) = events.recv().await {
                *current.lock() = Some(event.clone());
                check(&event)?;
            }
            Ok(())
        });
        let (monitor, running) = (self.clone(), Running { name, process, event });
        self.state.lock().queues.push(queue);
        self.state.lock().invariants.push(running.clone());
        self.world.spawn(async move { monitor.join(running).await });
    }

    async fn join(&self, Running { name, process, event }: Running) {
        if let Exit::Returned(Err(error)) | Exit::Crashed(error) | Exit::Unsupported(error) =
            process.exited().await
        {
            let event = event
                .lock()
                .as_ref()
                .map(|it| format!("at the event: {}", log_line(it).describe()));
            let details = [error].into_iter().chain(event).collect();
            self.fail(Violation::new(
                &name,
                format!("the invariant {name:?} was violated"),
                details,
            ));
        }
    }

    fn fail(&self, violation: Violation) {
        self.state.lock().violation.get_or_insert(violation);
        self.failed.notify_one();
    }

    fn publish(&self, event: &Event) {
        // The queue of a violated invariant is closed.
        self.state.lock().queues.iter().for_each(|queue| _ = queue.send(event.clone()));
    }

    fn add_log(&self, event: &Event) {
        // An invariant that logs would otherwise feed itself forever.
        if (event.machine.as_str(), event.process.as_str()) != (USER, INVARIANT) {
            self.publish(event);
        }
        let log = &mut self.state.lock().log;
        if log.len() == LOG_MAX {
            log.pop_front();
        }
        log.push_back(log_line(event));
    }

    fn add_panic(&self, event: &Event, case: &Programs) {
        // Checks and invariants report their result by panicking, and a check is retried.
        if event.machine == USER && event.process != WORKLOAD {
            return;
        }
        let title = format!("`{}` panicked", event.process);
        if case.fails_on_panic {
            self.fail(Violation::new(PANIC, title, vec![event.message.clone()]));
        } else {
            self.state.lock().panics.push(one_line(&format!("{title}: {}", event.message)));
        }
    }

    /// Tells the invariants when a program's process ends, because a killed process cannot log that.
    pub fn follow(self: &Arc<Self>, name: &str, process: &Process) {
        if self.state.lock().queues.is_empty() {
            return;
        }
        let (monitor, name, process) = (self.clone(), name.to_owned(), process.clone());
        self.world.spawn(async move {
            process.exited().await;
            monitor.publish(&Event {
                id: 0,
                parent: None,
                at: monitor.world.now(),
                wall: monitor.world.wall().0,
                machine: name.clone(),
                process: name,
                level: "INFO",
                kind: "process.exited".to_owned(),
                message: "process exited".to_owned(),
                fields: BTreeMap::new(),
                process_id: Some(process.id),
            });
        });
    }

    /// Runs the director until it returns or the monitor finds a violation.
    pub async fn watch(
        &self,
        director: impl Future<Output = Result<(), Violation>>,
    ) -> Option<Violation> {
        let result = tokio::select! {
            biased;
            () = self.failed.notified() => None,
            result = director => result.err(),
        };
        // Let the invariants check the events that are still queued.
        self.state.lock().queues.clear();
        let invariants = std::mem::take(&mut self.state.lock().invariants);
        for running in invariants {
            self.join(running).await;
        }
        self.state.lock().violation.take().or(result)
    }

    /// Moves the log into the result, and counts the panics of a run that has passed despite them.
    pub fn report(&self, schedule: &Schedule, run: &mut RunResult) {
        let State { log, panics, .. } = std::mem::take(&mut *self.state.lock());
        run.log = log.into();
        if run.violation.is_none() {
            panics.into_iter().for_each(|text| run.tally.add_panic(text, schedule.to_string()));
        }
    }
}

fn log_line(event: &Event) -> OutputLine {
    let mut text = format!("{} {}", event.level, event.message);
    if !event.kind.is_empty() {
        let _ = write!(text, " kind={}", event.kind);
    }
    for (name, value) in &event.fields {
        let _ = write!(text, " {name}={value}");
    }
    OutputLine::new(event.at, &event.process, one_line(&text))
}
