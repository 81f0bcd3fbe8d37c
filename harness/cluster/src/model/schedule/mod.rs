//! The faults of one run. Users pin the text form in their tests, so it has to stay readable by later releases.

mod parse;

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::parse::InvalidSchedule;
pub(crate) use self::parse::fits_name;
use super::inputs::Inputs;
use super::kinds::Action;

const EMPTY: &str = "no faults";
const SPLIT_READS: &str = "split reads";
const YIELD_AT_LOCKS: &str = "yield at locks";
const WATCH_THREADS: &str = "two processors";
/// Pins of 0.6.0 can have this item. It describes what every kill does.
const STOP_AT_AWAITS: &str = "stop at the next await";
const AT_START: &str = "at the start of chaos";
const AT_MOST: &str = "at most ";
const UNTIL_RIVAL: &str = ", until a rival has passed";
/// A victim whose name begins with this is a whole zone.
pub(crate) const ZONE: &str = "zone ";
const DURING_PREVIOUS: &str = "during the previous fault";

/// The faults of one run of a [search](crate::Builder::search).
///
/// `Display` prints one item per line, without timestamps. `FromStr` and
/// [`Builder::schedule`](crate::Builder::schedule) read that text, also with `;` between the items.
///
/// ```
/// let text = "kill bank after its 3rd write to etcd, for 500ms";
/// assert_eq!(text.parse::<anatomy_cluster::Schedule>().unwrap().fault_count(), 1);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Schedule {
    pub(crate) faults: Vec<Fault>,
    pub(crate) splits_reads: bool,
    pub(crate) yields_at_locks: bool,
    /// Whether programs start as for a stall, although it has none.
    #[serde(default)]
    pub(crate) watches_threads: bool,
    /// Without it, a real program loses all unsynced changes, unless the schedule has a seed. Otherwise the seed decides.
    pub(crate) damage: Option<Damage>,
    /// `None` for the builder's seed.
    pub(crate) seed: Option<u64>,
    #[serde(default)]
    pub(crate) inputs: Inputs,
    #[serde(default)]
    pub(crate) crossing: Option<Crossing>,
    /// In percent. It replaces the builder's probability.
    #[serde(default)]
    pub(crate) preemption: Option<u8>,
    /// The operations that do nothing in this run.
    #[serde(default)]
    pub(crate) skipped: BTreeSet<String>,
    #[serde(default)]
    pub(crate) levels: Levels,
}

/// The name of each factor of a study, with that of its level.
pub(crate) type Levels = Vec<(String, String)>;

/// A moment that the wall clock reaches during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Crossing {
    /// Since 1970.
    pub second: i64,
    /// The time since the start of the run.
    pub after: Duration,
}

impl Crossing {
    pub fn date(self) -> String {
        Timestamp::from_second(self.second).expect("it is before 2201").to_string()
    }
}

/// What the power losses of a run do to unsynced changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Damage {
    All,
    Data,
    Torn,
    Zeros,
}

impl Damage {
    pub const ALL: [Damage; 4] = [Damage::All, Damage::Data, Damage::Torn, Damage::Zeros];

    fn words(self) -> &'static str {
        match self {
            Damage::All => "lose all unsynced writes",
            Damage::Data => "keep names without their data",
            Damage::Torn => "tear unsynced writes",
            Damage::Zeros => "leave zeros in appended data",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub action: Action,
    /// A host, `PROGRAM on HOST`, a pod's alias, or `zone NAME`.
    pub victim: String,
    /// The other side of a partial partition.
    pub peer: Option<String>,
    pub moment: Moment,
    /// Only calls whose message has all of these words count for the moment.
    pub words: Vec<String>,
    pub words_are_in: WordsIn,
    /// Only calls on this file count for the moment. A `*` stands for any text.
    pub file: Option<String>,
    /// Zero for a reset, and for a killed pod, because its kubelet decides.
    pub duration: Duration,
    #[serde(default)]
    pub ending: Ending,
}

/// What can end a fault before its duration is over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Ending {
    #[default]
    OnTime,
    /// The end of chaos has done so in the reported run. That can happen to any fault, so this only changes its text.
    Early,
    /// A stall ends when another thread has used the same lock.
    AfterRival,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum WordsIn {
    /// The first bytes of the message.
    #[default]
    Bytes,
    /// The SQL that it executes. The bytes of a prepared statement do not have that.
    Sql,
    /// The name of a call that has a part in it, in a protocol with streams. That name is the only word.
    Call,
}

impl WordsIn {
    fn keyword(self) -> &'static str {
        match self {
            WordsIn::Bytes => "containing",
            WordsIn::Sql => "executing",
            WordsIn::Call => "in",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Moment {
    /// The time since the test's first `chaos` call.
    Time(Duration),
    /// The victim's nth call of this kind under chaos, from 1.
    Call(u32, Call),
    DuringPrevious,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Call {
    WriteTo(String),
    ReadFrom(String),
    /// A write of this peer to the victim. Only a fault that needs a message starts there.
    MessageFrom(String),
    /// A message of a call with this name, within a `WriteTo` or a `MessageFrom`. Only a fault that affects one stream
    /// starts there.
    Stream(Box<Call>, String),
    Sync,
    /// The same calls as `Sync`, before they have made anything durable.
    DuringSync,
    /// The fault comes before this call.
    FileChange,
    /// The same calls as `FileChange`. Async code can only be stopped after one.
    AfterFileChange,
    /// The fault comes before this call.
    Lookup,
    /// A thread's visit of a point, such as `lock in shop::reserve`. Only a stall starts there, and nowhere else.
    Point(String),
}

impl Schedule {
    /// Returns the kind of each fault, in order.
    pub fn kinds(&self) -> Vec<super::kinds::Chaos> {
        self.faults.iter().filter_map(|fault| fault.action.kind()).collect()
    }

    /// Returns the number of faults.
    pub fn fault_count(&self) -> usize {
        self.faults.len()
    }

    /// Returns whether runtimes get two processors, and Python its hook.
    pub(crate) fn has_two_processors(&self) -> bool {
        self.watches_threads || self.faults.iter().any(|fault| fault.action == Action::Stall)
    }

    pub(crate) fn items(&self) -> Vec<String> {
        let mut items = Vec::from_iter(self.faults.iter().map(Fault::to_string));
        items.extend(self.splits_reads.then(|| SPLIT_READS.to_owned()));
        items.extend(self.yields_at_locks.then(|| YIELD_AT_LOCKS.to_owned()));
        items.extend(self.watches_threads.then(|| WATCH_THREADS.to_owned()));
        items.extend(self.damage.map(|damage| damage.words().to_owned()));
        items.extend(
            self.crossing
                .map(|it| format!("reach {} after {}", it.date(), duration_text(it.after))),
        );
        items.extend(self.preemption.map(|percent| format!("preemption {percent}%")));
        items.extend(self.skipped.iter().map(|name| format!("skip {name}")));
        items.extend(self.levels.iter().map(|(factor, level)| format!("with {factor}={level}")));
        items.extend(self.seed.map(|seed| format!("seed {seed}")));
        items.extend(items.is_empty().then(|| EMPTY.to_owned()));
        items.extend(self.inputs.items());
        items
    }

    pub(crate) fn one_line(&self) -> String {
        self.items().join("; ")
    }
}

impl Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.items().join("\n"))
    }
}

impl Fault {
    /// Returns one that counts every call.
    pub fn new(action: Action, victim: String, moment: Moment, duration: Duration) -> Self {
        let (words, words_are_in, ending) = Default::default();
        Fault {
            action,
            victim,
            peer: None,
            moment,
            words,
            words_are_in,
            file: None,
            duration,
            ending,
        }
    }

    /// Returns the same fault at another moment, which counts every call.
    pub fn moved_to(&self, moment: Moment) -> Self {
        let moved = Fault::new(self.action, self.victim.clone(), moment, self.duration);
        Fault { peer: self.peer.clone(), ..moved }
    }

    /// Returns whether only calls with certain words or on a certain file count for its moment.
    pub fn is_anchored(&self) -> bool {
        self.file.is_some() || !self.words.is_empty()
    }

    /// Returns the text that follows its call.
    pub fn describe_words(&self) -> String {
        match self.words.join(" ").as_str() {
            "" => String::new(),
            words => format!(" {} {words}", self.words_are_in.keyword()),
        }
    }

    fn describe_place(&self) -> String {
        let Fault { action, victim, peer, moment, file, .. } = self;
        let moment = match moment {
            Moment::Call(nth, Call::Stream(call, name)) => {
                let whole = self.moved_to(Moment::Call(*nth, Call::clone(call)));
                return format!("{} in {name}", whole.describe_place());
            }
            Moment::Call(nth, Call::WriteTo(peer)) if action.traits().needs_message => {
                return format!("the {} message from {victim} to {peer}", ordinal(*nth));
            }
            Moment::Call(nth, Call::MessageFrom(peer)) => {
                return format!("the {} message to {victim} from {peer}", ordinal(*nth));
            }
            Moment::Call(nth, call) => {
                format!("{} its {} {}", call.timing(), ordinal(*nth), call.of(file.as_deref()))
            }
            Moment::Time(Duration::ZERO) => AT_START.to_owned(),
            Moment::Time(time) => format!("after {} of chaos", duration_text(*time)),
            Moment::DuringPrevious => DURING_PREVIOUS.to_owned(),
        };
        match action.traits().peer_word.zip(peer.as_ref()) {
            Some((word, peer)) => format!("{victim} {word} {peer} {moment}"),
            None => format!("{victim} {moment}"),
        }
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.action.words(), self.describe_place(), self.describe_words())?;
        let duration = duration_text(self.duration);
        match self.ending {
            _ if self.duration.is_zero() => Ok(()),
            Ending::OnTime => write!(f, ", for {duration}"),
            Ending::Early => write!(f, ", for {AT_MOST}{duration}"),
            Ending::AfterRival => write!(f, "{UNTIL_RIVAL}, for {AT_MOST}{duration}"),
        }
    }
}

impl Call {
    /// Returns when a fault comes, relative to the call.
    fn timing(&self) -> &'static str {
        match self {
            Call::FileChange | Call::Lookup => "before",
            Call::DuringSync => "during",
            Call::Point(_) => "at",
            _ => "after",
        }
    }

    /// Names such a call on a file.
    pub fn of(&self, file: Option<&str>) -> String {
        match (self, file) {
            (Call::FileChange | Call::AfterFileChange, Some(file)) => format!("change of {file}"),
            (_, Some(file)) => format!("{self} of {file}"),
            (_, None) => self.to_string(),
        }
    }
}

impl Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Call::WriteTo(peer) => write!(f, "write to {peer}"),
            Call::ReadFrom(peer) => write!(f, "read from {peer}"),
            Call::MessageFrom(peer) => write!(f, "message from {peer}"),
            Call::Stream(call, name) => write!(f, "{call} in {name}"),
            Call::Sync | Call::DuringSync => f.write_str("sync"),
            Call::FileChange | Call::AfterFileChange => f.write_str("file change"),
            Call::Lookup => f.write_str("name lookup"),
            Call::Point(point) => f.write_str(point),
        }
    }
}

pub(crate) fn ordinal(number: u32) -> String {
    let suffix = match (number % 100, number % 10) {
        (11..=13, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    };
    format!("{number}{suffix}")
}

fn duration_text(duration: Duration) -> String {
    match duration.subsec_millis() {
        0 => format!("{}s", duration.as_secs()),
        _ => format!("{}ms", duration.as_millis()),
    }
}

#[cfg(test)]
mod tests;
