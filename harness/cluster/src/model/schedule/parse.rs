//! Reads the text of a schedule.

use std::fmt::{self, Display};
use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;

use super::{
    AT_MOST, AT_START, Call, Crossing, DURING_PREVIOUS, Damage, EMPTY, Ending, Fault, Moment,
    SPLIT_READS, STOP_AT_AWAITS, Schedule, UNTIL_RIVAL, WATCH_THREADS, WordsIn, YIELD_AT_LOCKS,
};
use crate::model::kinds::Action;

/// The start of the year 2200.
const LAST_SECOND: i64 = 7_258_118_400;

/// The error from parsing a [`Schedule`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidSchedule {
    pub(super) item: String,
}

impl Display for InvalidSchedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let example = "kill bank after its 3rd write to etcd, for 500ms";
        let item = &self.item;
        let duration = item.split_once(", for ").map(|(_, text)| text.trim_prefix(AT_MOST));
        let problem =
            match Action::ALL.iter().find(|action| item.starts_with(action.words().trim_end())) {
                None => "it starts with no known action or option".to_owned(),
                Some(_) if duration.is_some_and(|text| parse_duration(text).is_none()) => {
                    "its duration is no whole number with `s` or `ms`".to_owned()
                }
                Some(action) => {
                    format!("`{}` lacks a valid target or moment", action.words().trim_end())
                }
            };
        write!(
            f,
            "invalid schedule item {item:?}: {problem}; expected a line from a search's report, such as {example:?}"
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
    let (text, duration, ending) =
        match (text.strip_suffix(UNTIL_RIVAL), duration.strip_prefix(AT_MOST)) {
            (Some(text), Some(limit)) => (text, limit, Ending::AfterRival),
            (None, Some(limit)) => (text, limit, Ending::Early),
            _ => (text, duration, Ending::OnTime),
        };
    let action = Action::ALL.iter().copied().find(|action| text.starts_with(action.words()))?;
    let tokens = Vec::from_iter(text[action.words().len()..].split(' '));
    let parse = match action {
        Action::Stall => parse_point,
        _ if action.traits().needs_message => parse_message,
        _ => parse_place,
    };
    let (fault, rest) = parse(action, &tokens)?;
    let duration = parse_duration(duration)?;
    let fits = match ending {
        Ending::OnTime => true,
        Ending::Early => !duration.is_zero(),
        Ending::AfterRival => !duration.is_zero() && action == Action::Stall,
    };
    let fault = fits.then_some(Fault { duration, ending, ..fault })?;
    let Some((keyword, words)) = rest.split_first() else { return Some(fault) };
    if *keyword == WordsIn::Call.keyword() {
        return with_call(fault, words);
    }
    let words_are_in =
        [WordsIn::Bytes, WordsIn::Sql].into_iter().find(|it| it.keyword() == *keyword)?;
    let is_word = |word: &&str| word.chars().all(|letter| letter.is_ascii_alphabetic());
    (!words.is_empty() && words.iter().all(is_word)).then(|| Fault {
        words: words.iter().map(|word| (*word).to_owned()).collect(),
        words_are_in,
        ..fault
    })
}

/// Adds the name of a call, such as `bank.Ledger/Debit` or `PUT /orders/*`.
fn with_call(fault: Fault, name: Tokens<'_>) -> Option<Fault> {
    let is_valid = !name.is_empty() && name.concat().chars().all(fits_name);
    let name = is_valid.then(|| name.join(" "))?;
    Some(match fault.moment {
        Moment::Call(nth, call) if fault.action.can_aim_at_stream() => {
            Fault { moment: Moment::Call(nth, Call::Stream(Box::new(call), name)), ..fault }
        }
        _ => Fault { words: vec![name], words_are_in: WordsIn::Call, ..fault },
    })
}

type Tokens<'a> = &'a [&'a str];

fn parse_victim(tokens: Tokens<'_>) -> Option<(String, Tokens<'_>)> {
    let length = match tokens {
        [_, "on", ..] => 3,
        // A host can be called `zone` too, but its moment then follows at once.
        ["zone", _, "after" | "at" | "during", ..] => 2,
        _ => 1,
    };
    let (victim, rest) = tokens.split_at_checked(length)?;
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
    file.is_none_or(|file| file.chars().all(fits_name)).then_some((fault, rest))
}

/// Returns whether a schedule can have this character in the name of a file or a call. It also appears in a shell's quotes.
pub(crate) fn fits_name(letter: char) -> bool {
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

impl Schedule {
    fn add_item(&mut self, item: &str) -> Option<()> {
        if let Some(input) = item.strip_prefix("input ") {
            return self.inputs.add_item(input);
        }
        if let Some(crossing) = item.strip_prefix("reach ") {
            return parse_crossing(crossing).map(|crossing| self.crossing = Some(crossing));
        }
        if let Some(percent) = item.strip_prefix("preemption ") {
            let percent = percent.strip_suffix('%')?.trim().parse().ok().filter(|it| *it <= 100);
            return percent.map(|percent| self.preemption = Some(percent));
        }
        if let Some(name) = item.strip_prefix("skip ") {
            return (!name.contains(' ')).then(|| _ = self.skipped.insert(name.to_owned()));
        }
        if let Some(level) = item.strip_prefix("with ") {
            let (factor, level) = level.split_once('=')?;
            self.levels.push((factor.trim().to_owned(), level.trim().to_owned()));
            return Some(());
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

/// Reads `2028-01-01T00:00:00Z after 20s`.
fn parse_crossing(text: &str) -> Option<Crossing> {
    let (date, after) = text.split_once(" after ")?;
    let (second, after) = (date.parse::<Timestamp>().ok()?.as_second(), parse_duration(after)?);
    (after.as_secs() as i64 + 1..LAST_SECOND)
        .contains(&second)
        .then_some(Crossing { second, after })
}
