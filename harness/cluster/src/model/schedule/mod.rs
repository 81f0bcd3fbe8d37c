//! The faults of one run. Users pin the text form in their tests, so it has to stay readable by later releases.

use std::fmt::{self, Display};
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::inputs::Inputs;
use super::kinds::Action;

const EMPTY: &str = "no faults";
const SPLIT_READS: &str = "split reads";
const YIELD_AT_LOCKS: &str = "yield at locks";
const WATCH_THREADS: &str = "two processors";
/// Pins of 0.6.0 can have this item. It describes what every kill does.
const STOP_AT_AWAITS: &str = "stop at the next await";
const AT_START: &str = "at the start of chaos";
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
    /// A host, `PROGRAM on HOST`, or a pod's alias.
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
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum WordsIn {
    /// The first bytes of the message.
    #[default]
    Bytes,
    /// The SQL that it executes. The bytes of a prepared statement do not have that.
    Sql,
}

impl WordsIn {
    fn keyword(self) -> &'static str {
        match self {
            WordsIn::Bytes => "containing",
            WordsIn::Sql => "executing",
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
        self.faults.iter().map(|fault| fault.action.kind()).collect()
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
        items.extend(self.seed.map(|seed| format!("seed {seed}")));
        items.extend(items.is_empty().then(|| EMPTY.to_owned()));
        items.extend(self.inputs.items());
        items
    }

    pub(crate) fn one_line(&self) -> String {
        self.items().join("; ")
    }

    fn add_item(&mut self, item: &str) -> Option<()> {
        if let Some(input) = item.strip_prefix("input ") {
            return self.inputs.add_item(input);
        }
        let damage = Damage::ALL.into_iter().find(|damage| damage.words() == item);
        match (item, item.strip_prefix("seed ")) {
            (EMPTY | STOP_AT_AWAITS, _) => {}
            (SPLIT_READS, _) => self.splits_reads = true,
            (YIELD_AT_LOCKS, _) => self.yields_at_locks = true,
            (WATCH_THREADS, _) => self.watches_threads = true,
            _ if damage.is_some() => self.damage = damage,
            (_, Some(seed)) => self.seed = Some(seed.parse().ok()?),
            (_, None) => self.faults.push(parse_fault(item)?),
        }
        Some(())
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
        let (words, words_are_in) = Default::default();
        Fault { action, victim, peer: None, moment, words, words_are_in, file: None, duration }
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
        if self.duration.is_zero() {
            Ok(())
        } else {
            write!(f, ", for {}", duration_text(self.duration))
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

/// The error from parsing a [`Schedule`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidSchedule {
    item: String,
}

impl Display for InvalidSchedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let example = "kill bank after its 3rd write to etcd, for 500ms";
        write!(
            f,
            "invalid schedule item {:?}; expected a line from a search's report, such as {example:?}",
            self.item
        )
    }
}

impl std::error::Error for InvalidSchedule {}

impl FromStr for Schedule {
    type Err = InvalidSchedule;

    fn from_str(text: &str) -> Result<Self, InvalidSchedule> {
        // `include_str!` keeps the byte order mark that some editors write.
        let items = text.trim_start_matches('\u{feff}').split([';', '\n', '\r']);
        let items = items.map(|item| Vec::from_iter(item.split_whitespace()).join(" "));
        let mut items = items.filter(|item| !item.is_empty()).peekable();
        items.peek().ok_or(InvalidSchedule { item: String::new() })?;
        let mut schedule = Schedule::default();
        for item in items {
            schedule.add_item(&item).ok_or(InvalidSchedule { item })?;
        }
        Ok(schedule)
    }
}

fn parse_fault(text: &str) -> Option<Fault> {
    let (text, duration) = text.split_once(", for ").unwrap_or((text, "0s"));
    let action = Action::ALL.iter().copied().find(|action| text.starts_with(action.words()))?;
    let tokens = Vec::from_iter(text[action.words().len()..].split(' '));
    let parse = match action {
        Action::Stall => parse_point,
        _ if action.traits().needs_message => parse_message,
        _ => parse_place,
    };
    let (fault, rest) = parse(action, &tokens)?;
    let fault = Fault { duration: parse_duration(duration)?, ..fault };
    let Some((keyword, words)) = rest.split_first() else { return Some(fault) };
    let words_are_in =
        [WordsIn::Bytes, WordsIn::Sql].into_iter().find(|it| it.keyword() == *keyword)?;
    let is_word = |word: &&str| word.chars().all(|letter| letter.is_ascii_alphabetic());
    (!words.is_empty() && words.iter().all(is_word)).then(|| Fault {
        words: words.iter().map(|word| (*word).to_owned()).collect(),
        words_are_in,
        ..fault
    })
}

type Tokens<'a> = &'a [&'a str];

fn parse_victim(tokens: Tokens<'_>) -> Option<(String, Tokens<'_>)> {
    let (victim, rest) =
        tokens.split_at_checked(if tokens.get(1) == Some(&"on") { 3 } else { 1 })?;
    Some((victim.join(" "), rest))
}

/// Reads `the 3rd message from a to b`, and returns what follows.
fn parse_message(action: Action, tokens: Tokens<'_>) -> Option<(Fault, Tokens<'_>)> {
    let ["the", nth, "message", direction, rest @ ..] = tokens else { return None };
    let (victim, rest) = parse_victim(rest)?;
    let (call, rest) = match (*direction, rest) {
        ("from", ["to", peer, rest @ ..]) => (Call::WriteTo((*peer).to_owned()), rest),
        ("to", ["from", peer, rest @ ..]) => (Call::MessageFrom((*peer).to_owned()), rest),
        _ => return None,
    };
    let moment = Moment::Call(parse_ordinal(nth)?, call);
    Some((Fault::new(action, victim, moment, Duration::ZERO), rest))
}

/// Reads `a at its 2nd lock in shop::reserve`. Nothing follows it.
fn parse_point(action: Action, tokens: Tokens<'_>) -> Option<(Fault, Tokens<'_>)> {
    let (victim, rest) = parse_victim(tokens)?;
    let ["at", "its", nth, point @ ..] = rest else { return None };
    let is_word =
        |word: &&str| word.chars().all(|it| it.is_alphanumeric() || "_:./-*()".contains(it));
    (matches!(point, [_] | [_, "in", _]) && point.iter().all(is_word)).then_some(())?;
    let moment = Moment::Call(parse_ordinal(nth)?, Call::Point(point.join(" ")));
    Some((Fault::new(action, victim, moment, Duration::ZERO), &[]))
}

/// Reads a victim, a peer and a moment, and returns what follows.
fn parse_place(action: Action, tokens: Tokens<'_>) -> Option<(Fault, Tokens<'_>)> {
    let (victim, rest) = parse_victim(tokens)?;
    let (peer, rest) = match (action.traits().peer_word, rest) {
        (None, _) => (None, rest),
        (Some(expected), [word, peer, rest @ ..]) if *word == expected => (Some(*peer), rest),
        (Some(_), _) => return None,
    };
    let (moment, file, rest) = match *rest {
        ["after", "its", _, "write" | "read", _, _, ..] => (rest[..6].to_vec(), None, &rest[6..]),
        [timing, "its", nth, "change", "of", file] => {
            (vec![timing, "its", nth, "file", "change"], Some(file), &[][..])
        }
        [_, "its", _, "sync", "of", file] => (rest[..4].to_vec(), Some(file), &[][..]),
        _ => (rest.to_vec(), None, &[][..]),
    };
    let fault = Fault {
        peer: peer.map(str::to_owned),
        file: file.map(str::to_owned),
        ..Fault::new(action, victim, parse_moment(&moment)?, Duration::ZERO)
    };
    file.is_none_or(|file| file.chars().all(fits_file_name)).then_some((fault, rest))
}

/// Returns whether a schedule can have this character in the name of a file. It also appears in a shell's quotes.
pub(crate) fn fits_file_name(letter: char) -> bool {
    letter.is_alphanumeric() || "*/._-+=@%~:".contains(letter)
}

fn parse_moment(words: &[&str]) -> Option<Moment> {
    let (nth, call) = match *words {
        ["after", "its", nth, "write", "to", peer] => (nth, Call::WriteTo(peer.to_owned())),
        ["after", "its", nth, "read", "from", peer] => (nth, Call::ReadFrom(peer.to_owned())),
        ["after", "its", nth, "sync"] => (nth, Call::Sync),
        ["during", "its", nth, "sync"] => (nth, Call::DuringSync),
        ["before", "its", nth, "file", "change"] => (nth, Call::FileChange),
        ["after", "its", nth, "file", "change"] => (nth, Call::AfterFileChange),
        ["before", "its", nth, "name", "lookup"] => (nth, Call::Lookup),
        ["after", time, "of", "chaos"] => return parse_duration(time).map(Moment::Time),
        _ if words.join(" ") == AT_START => return Some(Moment::Time(Duration::ZERO)),
        _ => return (words.join(" ") == DURING_PREVIOUS).then_some(Moment::DuringPrevious),
    };
    Some(Moment::Call(parse_ordinal(nth)?, call))
}

fn parse_ordinal(text: &str) -> Option<u32> {
    let digits = ["st", "nd", "rd", "th"].iter().find_map(|suffix| text.strip_suffix(suffix))?;
    digits.parse().ok().filter(|nth| *nth > 0)
}

fn parse_duration(text: &str) -> Option<Duration> {
    match text.strip_suffix("ms") {
        Some(millis) => Some(Duration::from_millis(1) * millis.parse().ok()?),
        None => Some(Duration::from_secs(1) * text.strip_suffix('s')?.parse().ok()?),
    }
}

#[cfg(test)]
mod tests;
