//! The record of a run: its events, and rolling digests of each machine and of the run.
//!
//! Every packet and event is a step. A step enters the digest of its machine, and the new value
//! enters the digest of the run. The *digest trace* keeps two bytes of the run's digest after each
//! step. Once the traces of two runs differ, they differ to the end, except for one step in 65,536
//! that agrees by chance.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use harness_env::WallTime;
use xxhash_rust::xxh3::xxh3_128;

/// A rolling hash of 128 bits (XXH3, not cryptographic).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Digest(pub u128);

impl Digest {
    /// Adds `bytes`.
    #[inline(always)]
    pub fn feed(&mut self, bytes: &[u8]) {
        let mut buf = [0u8; 144];
        if bytes.len() <= 128 {
            buf[..16].copy_from_slice(&self.0.to_le_bytes());
            buf[16..16 + bytes.len()].copy_from_slice(bytes);
            self.0 = xxh3_128(&buf[..16 + bytes.len()]);
        } else {
            buf[..16].copy_from_slice(&self.0.to_le_bytes());
            buf[16..32].copy_from_slice(&xxh3_128(bytes).to_le_bytes());
            self.0 = xxh3_128(&buf[..32]);
        }
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl std::str::FromStr for Digest {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() != 32 {
            return Err(format!("expected a digest of 32 hexadecimal digits, not {}", text.len()));
        }
        u128::from_str_radix(text, 16)
            .map(Digest)
            .map_err(|_| format!("expected a digest of 32 hexadecimal digits, not {text:?}"))
    }
}

/// A `tracing` event at INFO or above.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its number in the run, from 0.
    pub id: u64,
    /// The previous event of the same task, or of the task that started it.
    pub parent: Option<u64>,
    /// Virtual time since the run began.
    pub at: Duration,
    /// The wall clock (true, not the machine's), in nanoseconds since the Unix epoch.
    pub wall: i64,
    /// The machine. Empty for events of the director.
    pub machine: String,
    /// The process. Empty for events of the director.
    pub process: String,
    /// `INFO`, `WARN` or `ERROR`.
    pub level: &'static str,
    /// The field `kind`, a dotted name. Empty if the event has none.
    pub kind: String,
    /// The message.
    pub message: String,
    /// The other fields.
    pub fields: BTreeMap<String, String>,
    /// [`Process::id`](crate::Process::id) of the process. None for events of the director.
    pub process_id: Option<usize>,
}

/// Returns the fields that are hashed and printed: all except `meta.*`.
pub(crate) fn without_meta(
    fields: &BTreeMap<String, String>,
) -> impl Iterator<Item = (&String, &String)> {
    fields.iter().filter(|(name, _)| !name.starts_with("meta."))
}

impl fmt::Display for Event {
    /// Writes a log line with the virtual time, the level and the machine.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let machine = if self.machine.is_empty() { "test" } else { &self.machine };
        write!(f, "{:9.3}s {:5} {machine}", self.at.as_secs_f64(), self.level)?;
        if self.process != self.machine {
            write!(f, "/{}", self.process)?;
        }
        write!(f, ": {}", self.message)?;
        if !self.kind.is_empty() {
            write!(f, " kind={}", self.kind)?;
        }
        without_meta(&self.fields).try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

/// A change in the state of a machine or of a process. These changes are not part of the digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateChange {
    /// The wall clock (true, not the machine's), in nanoseconds since the Unix epoch.
    pub wall: i64,
    /// The machine.
    pub machine: String,
    /// The process. Empty for a change of the machine's power.
    pub process: String,
    /// The new state.
    pub state: ComponentState,
}

/// The state of a machine or of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComponentState {
    /// The process runs, or the machine has power.
    Running,
    /// The process is paused.
    Paused,
    /// The process ended without an error.
    Stopped,
    /// The process was killed, crashed or returned an error.
    Failed,
    /// The machine has no power.
    PoweredOff,
}

/// A step of a run: a packet or an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Its number, from 0. DEBUG events count as well.
    pub number: u64,
    /// Virtual time since the run began.
    pub at: Duration,
    /// The wall clock (true, not the machine's), in nanoseconds since the Unix epoch.
    pub wall: i64,
    /// Its content.
    pub description: StepDescription,
}

/// The content of a step as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepDescription {
    /// The machine. Empty for events of the director.
    pub machine: String,
    /// The process. Empty for packets and for events of the director.
    pub process: String,
    /// `packet`, or the kind of the event.
    pub kind: String,
    /// The message and the other fields.
    pub text: String,
}

/// The time of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StepTime {
    pub at: Duration,
    pub wall: i64,
}

/// Receives each event of a run when it happens, on the thread of the run.
pub type EventSink = Arc<dyn Fn(&Event) + Send + Sync>;

/// Receives the virtual time and the wall clock of a run, on the thread of the run.
pub type ProgressSink = Arc<dyn Fn(Duration, WallTime) + Send + Sync>;

/// The record of a run.
#[derive(Default)]
pub(crate) struct Record {
    pub digest: Digest,
    pub steps: u64,
    pub digest_trace: Option<Vec<u16>>,
    /// The digest trace of another run, until the first difference.
    pub other: Option<Arc<[u16]>>,
    pub diverged: Option<Step>,
    pub events: Vec<Event>,
    pub state_changes: Vec<StateChange>,
    pub next_event: u64,
    pub on_event: Option<EventSink>,
    pub on_progress: Option<ProgressSink>,
}

/// The number of steps between two calls of [`crate::Config::on_progress`]: some 50 ms.
const PROGRESS_INTERVAL: u64 = 4096;

impl Record {
    /// Adds a step to the digests of a machine and of the run. `description` is called only for the
    /// first step that differs from the other run.
    pub fn step(
        &mut self,
        machine: &mut Digest,
        bytes: &[u8],
        when: StepTime,
        description: impl Fn() -> StepDescription,
    ) {
        machine.feed(bytes);
        self.digest.feed(&machine.0.to_le_bytes());
        if let Some(digest_trace) = &mut self.digest_trace {
            digest_trace.push(self.digest.0 as u16);
        }
        if let Some(other) = &self.other
            && other.get(self.steps as usize) != Some(&(self.digest.0 as u16))
        {
            let StepTime { at, wall } = when;
            let (number, description) = (self.steps, description());
            self.diverged = Some(Step { number, at, wall, description });
            // All later digests differ as well.
            self.other = None;
        }
        self.steps += 1;
        if self.steps.is_multiple_of(PROGRESS_INTERVAL)
            && let Some(sink) = &self.on_progress
        {
            sink(when.at, WallTime(when.wall));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_parses_its_own_text() {
        let mut digest = Digest::default();
        digest.feed(b"something");
        assert_eq!(digest.to_string().parse(), Ok(digest));
        assert!("123".parse::<Digest>().is_err());
        assert!("g".repeat(32).parse::<Digest>().is_err());
    }

    #[test]
    fn digest_depends_on_the_order_of_steps() {
        let (mut a, mut b) = (Digest::default(), Digest::default());
        a.feed(b"x");
        a.feed(b"y");
        b.feed(b"y");
        b.feed(b"x");
        assert_ne!(a, b);
    }
}
