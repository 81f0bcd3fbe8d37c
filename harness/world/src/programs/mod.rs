//! Real programs as the processes of simulated machines.
//!
//! Each is a container with the files of this machine, in virtual time (`harness-programs`). A simulated process drives
//! it, so kills, pauses, power losses and the faults of the network apply to it as to any other.
//!
//! * `surroundings`: the files, names, users and variables that a program sees
//! * `machine`: the address and the disk, from one boot to the next
//! * `process`: one run of a program; `ending`: what its end means; `exits`: who is down
//! * [`member`]: a real etcd as a member; [`kubernetes`]: the programs of the masters; `trap`: the fault of that name
//! * `command`: the commands of steps and roles; `damage`: faults of files; `assertions`: those of the programs
//! * `pods`: real programs for the images of manifests; `api_writes`: their writes; `notices`: their output and exits
//! * `inspection`: disk copies and the user's commands when a run has stopped
//! * `traffic`: their calls of simulated pods; `idle_parts`: the objects and keys that have no effect beside them

mod api_writes;
mod assertions;
mod command;
mod damage;
mod ending;
mod exits;
pub(crate) mod idle_parts;
mod inspection;
pub(crate) mod kubernetes;
mod machine;
pub(crate) mod member;
pub(crate) mod notices;
pub mod pods;
mod process;
mod surroundings;
mod traffic;
mod trap;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_checkers::Violation;
use harness_containers::{Assertions, Runtime};
use harness_env::Lock;
use harness_programs::Container;
use harness_scenario::commands::{Command, Points};
use harness_scenario::outcome::RealPrograms;
use harness_scenario::outcome::history::History;
use harness_scenario::{Action, FaultAction, Request, RunError, ViolationDetail};
use harness_sim::World;
use harness_vtime::Forward;
use tokio::sync::watch;

use crate::record::leaders::Leaders;
pub(crate) use command::quote;
pub(crate) use damage::Damage;
pub(crate) use process::Reader;
use surroundings::Surroundings;

/// The real programs of a run. Clones share them.
#[derive(Clone)]
pub(crate) struct Programs(Arc<Shared>);

struct Shared {
    world: World,
    request: Request,
    surroundings: Surroundings,
    /// Whether a step can stop a thread of a program with points.
    has_traps: bool,
    /// Why the run cannot go on.
    failure: watch::Sender<Option<String>>,
    /// Each command of a step has a receiver, until it has ended.
    busy: watch::Sender<()>,
    state: Lock<State>,
}

#[derive(Default)]
struct State {
    machines: BTreeMap<String, machine::MachineState>,
    /// The supervised program of each machine, for traps.
    supervised: BTreeMap<String, trap::Inbox>,
    /// By the label of a supervised program.
    failures: BTreeMap<String, ending::Failures>,
    exits: exits::Exits,
    /// The end of the last kill, pause or power loss of any process. The simulator does not list those as faults.
    disturbed_until: Duration,
    /// The container of each supervised program.
    containers: BTreeMap<String, Container>,
    /// When a command of a step has last begun or ended on each machine.
    commanded: BTreeMap<String, Duration>,
    assertions: Assertions,
    leaders: Leaders,
    runtime: Option<Runtime>,
    record: Record,
}

/// What the programs add to an outcome.
#[derive(Default)]
pub(crate) struct Record {
    pub programs: RealPrograms,
    pub violations: Vec<Violation>,
    /// One item for each violation.
    pub details: Vec<ViolationDetail>,
}

/// What to start.
#[derive(Clone)]
pub(crate) struct Spec {
    /// Its name in messages.
    pub name: String,
    words: Vec<String>,
    number: u32,
    points: Points,
    role: Role,
    /// Receives the output, if that is for the user.
    forward: Option<Forward>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The supervised program of a machine with a command.
    Server,
    Member,
    /// It can print operations, whose lines can be long.
    Client,
    /// It can read the history of the operations.
    Check,
    /// It runs in the container of the supervised program, if there is one.
    Command,
    Other,
}

impl Spec {
    /// Describes a command that is not the program of its machine.
    pub fn of(name: &str, command: &Command) -> Self {
        Spec {
            name: name.to_owned(),
            words: ["/bin/sh", "-c", &command.text].map(str::to_owned).into(),
            number: command.number,
            points: command.points.clone(),
            role: Role::Other,
            forward: None,
        }
    }

    pub fn with_role(self, role: Role) -> Self {
        Spec { role, ..self }
    }

    /// Names the program in messages.
    fn label(&self, machine: &str) -> String {
        format!("{} on {machine}", self.name)
    }

    fn is_supervised(&self) -> bool {
        matches!(self.role, Role::Server | Role::Member)
    }
}

/// Runs the director of a request with its programs, if it has any. `machines` are the names that they can resolve.
/// `at_end` sees them for the last time, also after an error.
///
/// # Errors
/// That of the director, or a program cannot run.
pub(crate) async fn around<T>(
    world: World,
    request: &Request,
    machines: &[String],
    director: impl AsyncFnOnce(Option<Programs>) -> Result<T, RunError>,
    at_end: impl FnOnce(&Programs),
) -> Result<(T, Option<Record>), RunError> {
    if !request.scenario.has_real_programs(&request.settings) {
        return Ok((director(None).await?, None));
    }
    let addresses: Vec<(String, IpAddr)> =
        machines.iter().map(|it| (it.clone(), world.ip(it))).collect();
    let mut steps = request.scenario.steps();
    let programs = Programs(Arc::new(Shared {
        world,
        request: request.clone(),
        surroundings: Surroundings::new(request, addresses).map_err(RunError::CannotRun)?,
        has_traps: steps.any(|it| matches!(it.action, Action::Fault(FaultAction::Trap(..)))),
        failure: watch::Sender::new(None),
        busy: watch::Sender::new(()),
        state: Lock::default(),
    }));
    let mut failures = programs.0.failure.subscribe();
    let result = tokio::select! {
        biased;
        failure = failures.wait_for(Option::is_some) => {
            Err(RunError::CannotRun(failure.ok().and_then(|it| it.clone()).unwrap_or_default()))
        }
        result = director(Some(programs.clone())) => result,
    };
    at_end(&programs);
    let State { mut record, assertions, exits, .. } = std::mem::take(&mut *programs.0.state.lock());
    record.programs.down = exits.into_down(world.now());
    record.add_assertions(&assertions, &request.scenario.calendar);
    Ok((result?, Some(record)))
}

impl Programs {
    /// Ends the run with an error.
    pub async fn fail<T>(&self, why: impl ToString) -> T {
        self.0.failure.send_modify(|first| _ = first.get_or_insert(why.to_string()));
        std::future::pending().await
    }

    /// Returns the time in seconds from the scenario's zero.
    pub fn now(&self) -> f64 {
        self.0.request.scenario.calendar.offset_of(self.0.world.wall())
    }

    /// Gives the printed operations to the checks.
    ///
    /// # Errors
    /// The store is full.
    pub fn store_history(&self, history: &History) -> std::io::Result<()> {
        self.0.surroundings.write_history(history)
    }

    /// Returns whether a check has read the stored history.
    pub fn was_history_read(&self) -> bool {
        self.0.surroundings.was_history_read()
    }

    /// Returns when the last fault ended, in virtual time.
    pub fn last_fault(&self) -> Option<Duration> {
        let (faults, state) = (self.0.world.faults(), self.0.state.lock());
        let ends = faults.iter().map(|it| it.until.unwrap_or(it.from));
        let ends = ends.chain(state.commanded.values().copied()).chain([state.disturbed_until]);
        ends.max().filter(|it| !it.is_zero()).map(|it| it.min(self.0.world.now()))
    }

    /// Adds the assertions of the pods.
    pub fn add_assertions(&self, assertions: Assertions) {
        self.0.state.lock().assertions.extend(assertions);
    }

    /// Adds a sentence to the outcome, unless that has it.
    pub fn note(&self, sentence: String) {
        let notes = &mut self.0.state.lock().record.programs.notes;
        if !notes.contains(&sentence) {
            notes.push(sentence);
        }
    }

    /// Changes what the outcome says about the programs.
    pub fn update_record(&self, change: impl FnOnce(&mut RealPrograms)) {
        change(&mut self.0.state.lock().record.programs);
    }
}
