//! Checks registers for linearizability, and describes a violation in the user's terms.

use std::time::Duration;

use bytes::Bytes;
use harness_checkers::Violation;
use harness_checkers::linearizability::kv::{Compare, Keys, Reply, Request, Step};
use harness_checkers::linearizability::{self, Moment, Outcome, Verdict};
use harness_scenario::Calendar;
use harness_scenario::outcome::GapKind;
use harness_scenario::outcome::history::{Ending, History, Operation, Stamp};

use super::json::{Spellings, items, plain};
use super::{ByKey, Checked, Context, excerpt, spellings};

/// The most operations that a violation lists.
const LISTED_MAX: usize = 50;

/// Converts printed operations for the checker.
pub(super) fn convert(
    all: &History,
    registers: &ByKey,
    checked: &mut Checked,
) -> Vec<linearizability::Operation> {
    let converted = Vec::from_iter(registers.values().flat_map(|own| {
        let spellings = spellings(all, own);
        own.iter().map(move |it| on_register(all, it, &spellings))
    }));
    let named =
        |f: &'static str| registers.values().flatten().filter(move |it| all.text(it.f) == f);
    let is_observed = named("read").chain(named("cas")).any(|it| it.ending() == Ending::Ok);
    match converted.iter().filter(|it| it.answer().is_some()).count() {
        0 if converted.is_empty() => {}
        0 => {
            let text = "linearizability is not checked: no operation on a register has succeeded";
            checked.add_gap(GapKind::Undecided, text.to_owned());
        }
        _ if !is_observed && named("read").next().is_some() => {
            let text = "linearizability is not checked: no read of a register has succeeded";
            checked.add_gap(GapKind::Undecided, text.to_owned());
        }
        count => checked.notes.push(format!(
            "operations that succeeded and are checked for linearizability: {count}"
        )),
    }
    converted
}

fn on_register(
    all: &History,
    operation: &Operation,
    spellings: &Spellings,
) -> linearizability::Operation {
    let bytes = |text: &str| spellings.plain(text).map(|it| Bytes::from(it.into_owned()));
    let key = plain(all.text(operation.key))
        .map_or(Bytes::from_static(b"register"), |it| it.into_owned().into());
    let (value, end, mut reply) =
        (all.text(operation.value), operation.ended(Ending::Ok), Reply::Put);
    let put = |value| Step::Put(key.clone(), bytes(value).unwrap_or_default());
    let request = match all.text(operation.f) {
        "write" => put(value).into(),
        "cas" => {
            let pair = Vec::from_iter(items(value));
            let absent = Compare::Exists(key.clone(), false);
            let compare = bytes(pair[0]).map_or(absent, |old| Compare::Value(key.clone(), old));
            Request { compare: vec![compare], success: vec![put(pair[1])], failure: Vec::new() }
        }
        _ => {
            let read = end.and_then(|end| bytes(all.text(end.value)));
            reply = Reply::Got(Vec::from_iter(read.map(|it| (key.clone(), it))));
            Step::Get(Keys::One(key.clone())).into()
        }
    };
    let moment = |Stamp { order, nanos }| Moment { order, at: Duration::from_nanos(nanos) };
    let outcome = match end {
        Some(end) => Outcome::Ok(reply.into(), moment(end.at)),
        None if operation.ended(Ending::Fail).is_some() => Outcome::Failed,
        None => Outcome::Unknown,
    };
    let called = moment(operation.called);
    linearizability::Operation { client: operation.process, request, called, outcome }
}

pub(super) fn check(
    all: &History,
    operations: &[linearizability::Operation],
    context: &Context,
    checked: &mut Checked,
) {
    let found = match linearizability::check(operations, context.budget).verdict {
        Verdict::Linearizable => return,
        Verdict::NotLinearizable(found) => found,
        Verdict::Unknown => {
            let text = "the linearizability search ran out of steps. Use more keys, fewer concurrent clients, or \
                        `fail` for operations that certainly had no effect";
            return checked.add_gap(GapKind::Undecided, text.to_owned());
        }
    };
    let mut evidence = Vec::from_iter(found.before.iter().chain([&found.operation]));
    evidence.sort_by_key(|it| it.called);
    checked.culprits.extend(evidence.iter().map(|it| it.called.order));
    let [start, _, who, what, _] = describe(all, &found.operation, context.calendar);
    let mut text = format!("no order explains {what} by {who} at {start}:");
    let omitted = evidence.len().saturating_sub(LISTED_MAX);
    if omitted > 0 {
        text += &format!("\n({omitted} earlier operations are not shown)");
    }
    for operation in &evidence[omitted..] {
        let [start, end, who, what, extra] = describe(all, operation, context.calendar);
        text += &format!("\n{start} to {end} {who}: {what}{extra}");
    }
    let checker = linearizability::NAME.to_owned();
    checked
        .violations
        .push((Violation { checker, text, data_loss: false }, found.operation.called.at));
}

/// Returns an operation's start, its end, its client, its request and result, and the user's extra keys.
fn describe(
    all: &History,
    operation: &linearizability::Operation,
    calendar: &Calendar,
) -> [String; 5] {
    let clock = |at: Duration| all.clock_time(calendar, at.as_secs_f64());
    let until = |end: Option<Duration>| end.map_or("the end".to_owned(), clock);
    let start = clock(operation.called.at);
    let result = match &operation.outcome {
        Outcome::Ok(answer, _) => answer.to_string(),
        Outcome::Failed => "failed".to_owned(),
        Outcome::Unknown => "unknown".to_owned(),
    };
    let Some(printed) = all.position(operation.called.order).map(|n| &all.operations[n]) else {
        let end = until(operation.returned().map(|it| it.at));
        let what = format!("{} → {result}", operation.request);
        return [start, end, format!("client {}", operation.client), what, String::new()];
    };
    let (f, text) = (all.text(printed.f), |it| excerpt(all.text(it)));
    let key = plain(all.text(printed.key)).map(|it| format!(" {}", excerpt(&it)));
    let key = key.unwrap_or_default();
    let what = match printed.ended(Ending::Ok) {
        Some(end) if f == "read" => format!("read{key} → {}", text(end.value)),
        _ => format!("{f}{key} {} → {result}", text(printed.value)),
    };
    let mut extra = vec![text(printed.extra)];
    extra.extend(printed.end.map(|end| text(end.extra)));
    extra.dedup();
    let extra = extra.iter().filter(|it| !it.is_empty()).flat_map(|it| [" {", it, "}"]);
    let end = until(printed.end.map(|end| Duration::from_nanos(end.at.nanos)));
    [start, end, excerpt(&all.process_name(printed)), what, extra.collect()]
}
