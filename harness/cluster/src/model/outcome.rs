//! The result of a run: a short log for snapshots, or a failure report.

use std::fmt;

use harness_sim::Digest;
use serde::{Deserialize, Serialize};

use super::observed::Observed;
use super::schedule::Schedule;
use super::steps::{Diff, Steps};
use harness_wire::Secrets;

/// A run that passed.
///
/// `Display` prints its faults and [notes](crate::Sim::note), one per line and without times, for use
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

    /// Returns the first fault, note, message or log line in which another run differs from this one. The other run
    /// can be a [`Failure`]. Runs with different seeds part at once, so compare two of the same seed.
    ///
    /// # Panics
    /// If one of them is from a search, or from a sweep after its first 100 seeds. Those keep no events, so
    /// [run](crate::Builder::run) their seed or schedule again.
    #[track_caller]
    pub fn diff(&self, other: &impl AsRef<Steps>) -> Diff {
        let diff = self.transcript.steps.diff(other.as_ref());
        diff.expect("a run has not kept its events; repeat its seed or schedule with `try_run`")
    }
}

impl<T> AsRef<Steps> for Run<T> {
    fn as_ref(&self) -> &Steps {
        &self.transcript.steps
    }
}

impl AsRef<Steps> for Failure {
    fn as_ref(&self) -> &Steps {
        &self.steps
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
/// - a host made a call that cannot be simulated, such as starting a thread;
/// - the [time limit](crate::Builder::time_limit) passed, or a busy loop stopped virtual time; or
/// - it was *inconclusive*: its verdict depends on something that is not simulated. The message says so first.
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
    pub(crate) steps: Box<Steps>,
    /// Whether random chaos has injected its faults.
    pub(crate) is_random: bool,
}

impl Failure {
    pub(crate) fn new(seed: u64, message: String, transcript: &Transcript) -> Self {
        Failure {
            seed,
            message: transcript.secrets.mask(&message),
            schedule: Box::default(),
            details: transcript.details(),
            others: Vec::new(),
            steps: Box::new(transcript.steps.clone()),
            is_random: transcript.has_chaos_effect == Some(true),
        }
    }

    /// Returns the minimal schedule that a [search](crate::Builder::search) found. Under random
    /// [chaos](crate::Sim::chaos), it has the faults of the seed, if a run with them has failed too. You can pin
    /// or [shrink](crate::Builder::shrink) it. For other failures, it has no faults.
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

/// Why a run has failed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reason {
    pub message: String,
    /// The place in the user's code, such as `src/lib.rs:7:5`. The message has it too.
    pub location: Option<String>,
    /// What else has failed, besides the subject of the message's first line: further tests, or a certain check.
    pub names: Vec<String>,
    /// Whether a program could not even start, before any fault.
    pub cannot_start: bool,
}

impl From<String> for Reason {
    fn from(message: String) -> Self {
        Reason { message, location: None, names: Vec::new(), cannot_start: false }
    }
}

/// The texts that remain of a run.
pub(crate) struct Transcript {
    pub snapshot: String,
    /// The faults, notes and last log lines, with their times.
    pub timeline: String,
    pub warnings: Vec<String>,
    /// Why a pass would mean nothing.
    pub gap: Option<String>,
    /// Whether a fault of random chaos has had an effect. `None` without random chaos.
    pub has_chaos_effect: Option<bool>,
    pub observed: Observed,
    pub steps: Steps,
    /// The other texts lack them already.
    pub secrets: Secrets,
    /// A line that says where the artifacts are.
    pub artifacts: Option<String>,
    pub replay: String,
    /// An assertion after the run, such as a snapshot, also needs the logs and the seed.
    pub prints_on_panic: bool,
}

impl Transcript {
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

/// Returns the message of a test that depends on something that is not simulated. `reason` has a remedy.
pub(crate) fn inconclusive(reason: &str) -> String {
    format!("{INCONCLUSIVE}{reason}")
}

const INCONCLUSIVE: &str = "inconclusive: ";

/// Such a failure ends a test like any other, but a study must not count it.
pub(crate) fn is_inconclusive(message: &str) -> bool {
    message.starts_with(INCONCLUSIVE)
}

/// Says how the notes of a second run differ.
pub(crate) fn different_notes(first: &str, second: &str) -> String {
    let [first, second] = [first, second].map(|notes| notes.lines().chain(["nothing"]));
    match first.zip(second).find(|(first, second)| first != second) {
        Some((first, second)) => format!("different notes ({second}, after {first} in the first)"),
        None => "different notes".to_owned(),
    }
}

pub(crate) fn not_deterministic(
    difference: &str,
    diff: Option<Diff>,
    shares_memory: bool,
) -> String {
    let place = diff.filter(|it| !it.is_empty()).map_or(" ".to_owned(), |it| format!("\n{it}\n"));
    let mut text = format!(
        "the test is not deterministic: a second run of this seed had {difference}.{place}Look for:"
    );
    if shares_memory {
        text += "\n  - a static or a captured variable. Even an immutable lazy static, such as a `LazyLock<Regex>`, \
                 changes `HashMap` order in the run that initialises it; initialise it first, or use `search`\
                 \n  - a client that numbers its requests with a static, such as tokio-postgres; use `search`, \
                 which gives each run its own process";
    }
    text + "\n  - a file that outlives a run, or a path or process ID in a message\
            \n  - TLS through aws-lc, rustls's default provider, which ignores the seed; use ring instead"
}
