//! The result of a run: a short log for snapshots, or a failure report.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Write};
use std::time::Duration;

use harness_env::Lock;
use harness_sim::{Digest, FaultId, FaultReport};

use crate::timeline::Length;
use crate::{Schedule, Sim};

const LOGS_BEFORE_A_FAULT: usize = 3;

/// A run that passed.
///
/// `Display` prints its faults and [notes](Sim::note), one per line and without times, for use
/// with `insta::assert_snapshot!`. A fault that changed nothing is marked `(no effect)`.
#[non_exhaustive]
pub struct Run<T = ()> {
    /// The seed.
    pub seed: u64,
    /// A hash of all packets and server events. It is only comparable within one build.
    pub digest: Digest,
    /// What the test returned.
    pub value: T,
    pub(crate) transcript: Transcript,
}

impl<T> Run<T> {
    /// Returns what the test used that is not simulated faithfully. Warnings are also printed.
    pub fn warnings(&self) -> &[String] {
        &self.transcript.warnings
    }
}

impl<T> fmt::Display for Run<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.transcript.snapshot)
    }
}

impl<T: fmt::Debug> fmt::Debug for Run<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut run = f.debug_struct("Run");
        run.field("seed", &self.seed).field("value", &self.value).finish_non_exhaustive()
    }
}

/// A run that failed, because:
///
/// - the test, a host or a pod returned an error;
/// - any task panicked, even if the panic was caught;
/// - a fault or a connection used an unknown name;
/// - a host made a call that cannot be simulated, such as starting a thread; or
/// - the [time limit](crate::Builder::time_limit) passed, or a busy loop stopped virtual time.
///
/// `Display` prints the reason, the faults and the messages around them, the last log lines and the replay command.
#[non_exhaustive]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The reason.
    pub message: String,
    pub(crate) schedule: Box<Schedule>,
    pub(crate) details: String,
    pub(crate) others: Vec<Failure>,
}

impl Failure {
    pub(crate) fn new(seed: u64, message: String, transcript: &Transcript) -> Self {
        Failure {
            seed,
            message,
            schedule: Box::default(),
            details: transcript.details(),
            others: Vec::new(),
        }
    }

    /// Returns the minimal schedule that a [search](crate::Builder::search) found. For other
    /// failures, it has no faults.
    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// Returns the further failures that a search with [`keep_going`](crate::Builder::keep_going) has found.
    pub fn others(&self) -> &[Failure] {
        &self.others
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n\n{}", self.message, self.details)?;
        for (number, other) in (2..).zip(&self.others) {
            write!(f, "\n\n--- failure {number} ---\n{other}")?;
        }
        Ok(())
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

/// A fault or a note.
pub(crate) struct Entry {
    pub at: Duration,
    pub text: String,
    pub effect: Effect,
    /// Shown only in failure reports, like the faults of chaos, which differ for each seed.
    pub is_detail: bool,
}

/// Whether a fault changed anything.
pub(crate) enum Effect {
    Known(bool),
    /// The simulator counts the packets or disk operations that these faults affect.
    Counted(Vec<FaultId>),
}

impl Entry {
    pub fn has_effect(&self, faults: &[FaultReport]) -> bool {
        match &self.effect {
            Effect::Known(has_effect) => *has_effect,
            Effect::Counted(ids) => faults.iter().any(|it| it.effects > 0 && ids.contains(&it.id)),
        }
    }

    pub fn line(&self, faults: &[FaultReport]) -> String {
        format!("{}{}\n", self.text, if self.has_effect(faults) { "" } else { " (no effect)" })
    }
}

/// The texts that remain of a run.
pub(crate) struct Transcript {
    pub snapshot: String,
    /// The faults, notes and last log lines, with their times.
    pub timeline: String,
    pub warnings: Vec<String>,
    /// A line that says where the artifacts are.
    pub artifacts: Option<String>,
    replay: String,
    /// An assertion after the run, such as a snapshot, also needs the logs and the seed.
    pub prints_on_panic: bool,
}

impl Transcript {
    pub fn new(sim: Sim, replay: String) -> Self {
        let (state, world) = (sim.state(), sim.world);
        let (entries, faults) = (state.entries.borrow(), world.faults());
        let snapshot =
            entries.iter().filter(|it| !it.is_detail).map(|it| it.line(&faults)).collect();

        let mut details = sim.render_timeline(&faults, Length::OneScreen);
        let mut logs = world.recent_logs();
        // Servers print banners as they start, which would fill the report.
        let first_fault = state.messages.borrow().first_fault.unwrap_or_default();
        let routine =
            logs.iter().take_while(|event| event.at < first_fault && event.level == "INFO");
        logs.drain(..routine.count().saturating_sub(LOGS_BEFORE_A_FAULT));
        if !logs.is_empty() {
            details += "\nlast log lines (set RUST_LOG for more):\n";
            details.extend(logs.iter().map(|event| format!("{event}\n")));
        }
        let warnings = state.warnings.take();
        Transcript {
            snapshot,
            timeline: details,
            warnings,
            artifacts: None,
            replay,
            prints_on_panic: false,
        }
    }

    fn details(&self) -> String {
        format!("{}\nreplay with: {}", self.timeline, self.replay)
    }
}

impl Drop for Transcript {
    fn drop(&mut self) {
        if self.prints_on_panic && std::thread::panicking() {
            eprintln!("\n{}", self.details());
        }
    }
}

/// Prints a line that the test harness shows even if the test passes or never ends.
pub(crate) fn print_uncaptured(line: &str) {
    _ = io::stderr().write_all(format!("{line}\n").as_bytes());
}

/// Prints each warning once, however many seeds cause it.
pub(crate) fn print_warnings(warnings: &[String]) {
    static PRINTED: Lock<BTreeSet<String>> = Lock::new(BTreeSet::new());
    for warning in warnings.iter().filter(|it| PRINTED.lock().insert((*it).clone())) {
        print_uncaptured(&format!("warning: {warning}"));
    }
}
