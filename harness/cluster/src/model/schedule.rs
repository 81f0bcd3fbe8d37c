//! The faults of one run. Users pin the text form in their tests, so it has to stay readable by later releases.

use std::fmt::{self, Display};
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::kinds::Action;

const EMPTY: &str = "no faults";
const SPLIT_READS: &str = "split reads";
const YIELD_AT_LOCKS: &str = "yield at locks";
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
    /// Without it, a real program loses all unsynced changes, unless the schedule has a seed. Otherwise the seed decides.
    pub(crate) damage: Option<Damage>,
    /// `None` for the builder's seed.
    pub(crate) seed: Option<u64>,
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
    /// Only calls on this file count for the moment. A `*` stands for any text.
    pub file: Option<String>,
    /// Zero for a reset, and for a killed pod, because its kubelet decides.
    pub duration: Duration,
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
    Sync,
    /// The same calls as `Sync`, before they have made anything durable.
    DuringSync,
    /// The fault comes before this call.
    FileChange,
    /// The same calls as `FileChange`. Async code can only be stopped after one.
    AfterFileChange,
    /// The fault comes before this call.
    Lookup,
}

impl Schedule {
    /// Returns the number of faults.
    pub fn fault_count(&self) -> usize {
        self.faults.len()
    }

    pub(crate) fn items(&self) -> Vec<String> {
        let mut items = Vec::from_iter(self.faults.iter().map(Fault::to_string));
        items.extend(self.splits_reads.then(|| SPLIT_READS.to_owned()));
        items.extend(self.yields_at_locks.then(|| YIELD_AT_LOCKS.to_owned()));
        items.extend(self.damage.map(|damage| damage.words().to_owned()));
        items.extend(self.seed.map(|seed| format!("seed {seed}")));
        if items.is_empty() { vec![EMPTY.to_owned()] } else { items }
    }

    pub(crate) fn one_line(&self) -> String {
        self.items().join("; ")
    }

    fn add_item(&mut self, item: &str) -> Option<()> {
        let damage = Damage::ALL.into_iter().find(|damage| damage.words() == item);
        match (item, item.strip_prefix("seed ")) {
            (EMPTY | STOP_AT_AWAITS, _) => {}
            (SPLIT_READS, _) => self.splits_reads = true,
            (YIELD_AT_LOCKS, _) => self.yields_at_locks = true,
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

impl Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{} ", self.action.words(), self.victim)?;
        if let Some((word, peer)) = self.action.traits().peer_word.zip(self.peer.as_ref()) {
            write!(f, "{word} {peer} ")?;
        }
        match &self.moment {
            Moment::Time(Duration::ZERO) => f.write_str(AT_START)?,
            Moment::Time(time) => write!(f, "after {} of chaos", duration_text(*time))?,
            Moment::Call(nth, call) => write!(
                f,
                "{} its {} {}",
                call.timing(),
                ordinal(*nth),
                call.of(self.file.as_deref())
            )?,
            Moment::DuringPrevious => f.write_str(DURING_PREVIOUS)?,
        }
        if !self.words.is_empty() {
            write!(f, " containing {}", self.words.join(" "))?;
        }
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
            Call::Sync | Call::DuringSync => f.write_str("sync"),
            Call::FileChange | Call::AfterFileChange => f.write_str("file change"),
            Call::Lookup => f.write_str("name lookup"),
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
    let words = Vec::from_iter(text[action.words().len()..].split(' '));
    let (victim, rest) = words.split_at_checked(if words.get(1) == Some(&"on") { 3 } else { 1 })?;
    let (peer, rest) = match (action.traits().peer_word, rest) {
        (None, _) => (None, rest),
        (Some(expected), [word, peer, rest @ ..]) if *word == expected => (Some(*peer), rest),
        (Some(_), _) => return None,
    };
    let (moment, words, file) = match *rest {
        ["after", "its", _, _, _, _, "containing", ref words @ ..] if !words.is_empty() => {
            (rest[..6].to_vec(), words, None)
        }
        [timing, "its", nth, "change", "of", file] => {
            (vec![timing, "its", nth, "file", "change"], &[][..], Some(file))
        }
        [_, "its", _, "sync", "of", file] => (rest[..4].to_vec(), &[][..], Some(file)),
        _ => (rest.to_vec(), &[][..], None),
    };
    Some(Fault {
        action,
        victim: victim.join(" "),
        peer: peer.map(str::to_owned),
        moment: parse_moment(&moment)?,
        words: words.iter().map(|word| (*word).to_owned()).collect(),
        file: file.map(str::to_owned),
        duration: parse_duration(duration)?,
    })
    .filter(|fault| {
        fault.words.iter().all(|word| word.chars().all(|letter| letter.is_ascii_alphabetic()))
            && fault.file.as_ref().is_none_or(|file| file.chars().all(fits_file_name))
    })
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
    let digits = ["st", "nd", "rd", "th"].iter().find_map(|suffix| nth.strip_suffix(suffix))?;
    Some(Moment::Call(digits.parse().ok().filter(|nth| *nth > 0)?, call))
}

fn parse_duration(text: &str) -> Option<Duration> {
    match text.strip_suffix("ms") {
        Some(millis) => Some(Duration::from_millis(1) * millis.parse().ok()?),
        None => Some(Duration::from_secs(1) * text.strip_suffix('s')?.parse().ok()?),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn has_peer(call: &Call) -> bool {
        matches!(call, Call::WriteTo(_) | Call::ReadFrom(_) | Call::Lookup)
    }

    fn faults() -> impl Strategy<Value = Fault> {
        let names = || {
            select(&["a", "on", "after", "containing", "web#2", "db.eu-1"][..])
                .prop_map(str::to_owned)
        };
        let durations = || (0..200_u64).prop_map(|it| Duration::from_millis(it * 250));
        let calls = prop_oneof![
            names().prop_map(Call::WriteTo),
            names().prop_map(Call::ReadFrom),
            Just(Call::Sync),
            Just(Call::DuringSync),
            Just(Call::FileChange),
            Just(Call::AfterFileChange),
            Just(Call::Lookup)
        ];
        let moments = prop_oneof![
            durations().prop_map(Moment::Time),
            (1..200_u32, calls).prop_map(|(nth, call)| Moment::Call(nth, call)),
            Just(Moment::DuringPrevious),
        ];
        let victims = prop_oneof![names(), Just("etcd on etcd-2".to_owned())];
        let words = select(&["", "COMMIT", "POST for containing"][..]);
        let files = prop::option::of(select(&["of", "wal/*.log", "."][..]));
        (select(Action::ALL), victims, names(), moments, words, files, durations()).prop_map(
            |(action, victim, peer, moment, words, file, duration)| {
                let has_file = matches!(&moment, Moment::Call(_, call) if !has_peer(call));
                let has_message =
                    matches!(moment, Moment::Call(_, Call::WriteTo(_) | Call::ReadFrom(_)));
                let words =
                    words.split_whitespace().filter(|_| has_message).map(str::to_owned).collect();
                Fault {
                    action,
                    victim,
                    peer: action.traits().peer_word.map(|_| peer),
                    moment,
                    words,
                    file: file.filter(|_| has_file).map(str::to_owned),
                    duration,
                }
            },
        )
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn text_is_read_back_however_it_is_pasted(
            faults in prop::collection::vec(faults(), 0..4),
            splits_reads: bool,
            yields_at_locks: bool,
            damage in prop::option::of(select(&Damage::ALL[..])),
            seed: Option<u64>,
        ) {
            let schedule = Schedule { faults, splits_reads, yields_at_locks, damage, seed };
            let pasted = format!("\u{feff}\r\n  {} ;", schedule.items().join("\r\n\t").replace(' ', "  "));
            for text in [schedule.to_string(), schedule.one_line(), pasted] {
                prop_assert_eq!(text.parse(), Ok(schedule.clone()));
            }
        }
    }

    #[test]
    fn error_names_the_invalid_item() {
        for item in [
            "",
            "kill a",
            "stop a after its 1st sync",
            "kill a after its 0th sync",
            "kill a after its 1st sync, for 5",
            "kill a on",
            "seed x",
            "partition a after its 1st sync",
            "kill a after its 1st sync containing COMMIT",
            "kill a after its 1st read from b containing",
            "kill a during its 1st change of b",
            "kill a after its 1st sync of it's",
        ] {
            assert_eq!(item.parse::<Schedule>(), Err(InvalidSchedule { item: item.to_owned() }));
        }
    }

    #[test]
    fn ordinals_are_english() {
        assert_eq!(
            [1, 2, 3, 4, 11, 22, 113].map(ordinal),
            ["1st", "2nd", "3rd", "4th", "11th", "22nd", "113th"]
        );
    }
}
