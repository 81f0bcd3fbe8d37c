//! The history that real clients print, and its checks.
//!
//! * `reader` turns a client's output into operations, `lookalike` recognises unreadable ones, and `json` keeps
//!   their values exact.
//! * `registers` and `sets` adapt the operations to the checkers, and `recovery` looks for stalled writes.
//!
//! Only the whole history shows what a key is. One with an `add` is a set. One with an unknown operation is not
//! checked, because that operation may have changed it. Whatever goes unchecked is returned as a [`Gap`].

mod json;
mod lookalike;
mod reader;
mod recovery;
mod registers;
mod sets;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use harness_checkers::Violation;
use harness_checkers::linearizability::{self, Moment};
use harness_env::Lock;
use harness_scenario::Calendar;
use harness_scenario::outcome::history::{Ending, History, Operation};
use harness_scenario::outcome::{Gap, GapKind, OperationSummary, RealPrograms};

use super::client_history::ClientHistory;
pub(super) use reader::Reader;

/// The values of `f` that the checkers know, apart from `read`.
const WRITES: [&str; 3] = ["write", "cas", "add"];

/// The operations of all clients. Clones share them.
#[derive(Clone)]
pub(crate) struct Printed {
    pub history: ClientHistory,
    operations: Arc<Lock<History>>,
    unread: Arc<Lock<Unread>>,
}

#[derive(Default)]
struct Unread {
    /// The first message for each kind of unreadable line.
    lines: BTreeMap<&'static str, String>,
    /// A message for each operation that has no readable end, but a line that looks like one.
    ends: BTreeMap<usize, String>,
    /// Whether calls are missing, so that the checkers would report false violations.
    lacks_calls: bool,
}

/// What the checks need to know about a run.
pub(crate) struct Context<'r> {
    pub calendar: &'r Calendar,
    /// The end of the last act.
    pub end: Moment,
    /// When the clients stopped, on the clock of the history.
    pub stopped: Duration,
    /// When the last fault ended, on the clock of the history.
    pub last_fault: Option<Duration>,
    /// Whether to point out a history without operations.
    pub expects_operations: bool,
    /// The budget of the linearizability search.
    pub budget: u64,
}

/// The result of the checks.
#[derive(Default)]
pub(crate) struct Checked {
    /// Each with the call of the operation that first shows it, on the clock of the history.
    pub violations: Vec<(Violation, Duration)>,
    gaps: Vec<Gap>,
    /// What was checked.
    notes: Vec<String>,
    summary: Option<OperationSummary>,
    /// The call positions of the operations that show the violations.
    culprits: Vec<u64>,
    stale_reads: usize,
}

/// The operations on each key.
type ByKey<'h> = BTreeMap<Option<Cow<'h, str>>, Vec<&'h Operation>>;

impl Printed {
    pub fn new(history: ClientHistory) -> Self {
        Printed { history, operations: Arc::default(), unread: Arc::default() }
    }

    pub fn operations(&self) -> MutexGuard<'_, History> {
        self.operations.lock()
    }

    /// Checks the printed operations. It also takes over those of the built-in clients, which can share their keys.
    pub fn check(&self, context: &Context) -> Checked {
        let (mut all, unread, mut checked) =
            (self.operations(), self.unread.lock(), Checked::default());
        for text in unread.lines.values().chain(unread.ends.values().next()) {
            checked.add_gap(GapKind::Unreadable, text.clone());
        }
        let mut registers = std::mem::take(&mut self.history.data().operations);
        if !unread.lacks_calls {
            let (sets, others): (ByKey, ByKey) =
                checkable(&all, &mut checked).into_iter().partition(|(_, own)| is_set(&all, own));
            sets::check(&all, &sets, context, &mut checked);
            registers.extend(registers::convert(&all, &others, &mut checked));
        }
        registers::check(&all, &registers, context, &mut checked);
        if !all.operations.is_empty() {
            checked.summary = Some(OperationSummary {
                stale_reads: checked.stale_reads,
                stalled_writes: recovery::stalled_writes(&all, context),
                ..OperationSummary::count(&all)
            });
        } else if context.expects_operations && checked.gaps.is_empty() {
            checked.notes.push(format!(
                "{} is not checked: no client printed an operation. If one should have, flush its output",
                linearizability::NAME
            ));
        }
        for order in &checked.culprits {
            if let Some(index) = all.position(*order) {
                all.operations[index].is_culprit = true;
            }
        }
        checked
    }
}

impl Checked {
    /// Adds everything but the violations to the outcome. `has_own_check`: the scenario checks the history itself.
    pub fn record(self, record: &mut RealPrograms, has_own_check: bool) {
        record.notes.extend(self.notes);
        record.operations = self.summary;
        record.gaps.extend(self.gaps);
        record.waive(|kind| has_own_check && kind == GapKind::Unsupported);
        record.unchecked = record.gaps.first().map(|it| it.text.clone());
        record.waive(|kind| has_own_check && kind == GapKind::Undecided);
    }

    fn add_gap(&mut self, kind: GapKind, text: String) {
        self.gaps.push(Gap { kind, text });
    }
}

/// Returns whether a key has an `add`, or is never written and is read as a list.
fn is_set(all: &History, own: &[&Operation]) -> bool {
    let mut results = own.iter().filter_map(|it| it.ended(Ending::Ok));
    own.iter().any(|it| all.text(it.f) == "add")
        || (is_only_read(all, own) && results.any(|end| all.text(end.value).starts_with('[')))
}

fn is_only_read(all: &History, own: &[&Operation]) -> bool {
    own.iter().all(|it| all.text(it.f) == "read")
}

/// Collects the spellings of the numbers that were written to a key.
fn spellings<'h>(all: &'h History, own: &[&Operation]) -> json::Spellings<'h> {
    json::Spellings::new(own.iter().filter_map(|it| match all.text(it.f) {
        "read" => None,
        "cas" => json::items(all.text(it.value)).nth(1),
        _ => Some(all.text(it.value)),
    }))
}

/// Groups the operations by key, and leaves out the keys that an unknown operation may have changed.
fn checkable<'h>(all: &'h History, checked: &mut Checked) -> ByKey<'h> {
    let (mut known, mut keys, mut names) = (ByKey::new(), BTreeSet::new(), BTreeSet::new());
    for operation in &all.operations {
        let (f, key) = (all.text(operation.f), json::plain(all.text(operation.key)));
        if f == "read" || WRITES.contains(&f) {
            known.entry(key).or_default().push(operation);
        } else {
            keys.insert(key);
            names.insert(f);
        }
    }
    if names.is_empty() {
        return known;
    }
    let (before, affects_all) = (known.len(), keys.contains(&None));
    known.retain(|key, _| !affects_all && !keys.contains(key));
    let names = first_few(names.iter().map(|it| format!("`{it}`")));
    let scope = match affects_all {
        true => {
            "the history is not checked, because an unknown operation without a `key` can change any key"
        }
        false => "keys with an unknown operation are not checked",
    };
    if known.len() == before && before > 0 {
        checked.notes.push(format!("{scope}: {names}"));
    } else {
        let remedy =
            "Give such operations a `key` of their own, or add a [[check]] that reads $HISTORY";
        checked.add_gap(GapKind::Unsupported, format!("{scope}: {names}. {remedy}"));
    }
    known
}

/// Lists the first five names.
fn first_few(mut names: impl Iterator<Item = impl AsRef<str>>) -> String {
    let shown = Vec::from_iter(names.by_ref().take(5).map(|it| excerpt(it.as_ref())));
    shown.join(", ") + if names.next().is_some() { " and more" } else { "" }
}

/// Shortens a client's text for a message.
fn excerpt(text: &str) -> String {
    let mut shown = String::from_iter(text.chars().take(300));
    shown.extend((shown.len() < text.len()).then_some('…'));
    shown
}
