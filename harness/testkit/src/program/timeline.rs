//! Builds the timeline of a run from its calls, faults, exits and logs.
//!
//! A call is listed when its response passes the gateway, so a blocking call appears when it returns.

use std::collections::BTreeMap;
use std::time::Duration;

use super::WORKLOAD;
use super::call::{Call, Calls, Message};
use super::etcd_messages::{self, join, quote};
use super::hazards::{self, Lapse, StaleWrite};
use crate::search::{Entry, Fault, Injection, Line, Role, RunResult, Trace};
use crate::text::abridge;

/// Parts of a call that are further apart than this get separate lines.
const SLOW: Duration = Duration::from_millis(100);
/// The number of characters of a line.
const LENGTH_MAX: usize = 400;

/// A fault that lasts for some time.
pub(super) struct Period {
    pub fault: Fault,
    pub start: Duration,
    pub end: Duration,
    /// Its entry in the history.
    index: usize,
}

pub(super) fn periods(history: &[Entry], calls: &Calls) -> Vec<Period> {
    let period = |(index, entry): (usize, &Entry)| {
        let fault = entry.fault.filter(|_| entry.has_effect)?;
        let start = |call: &Call| call.power_loss.as_ref().map(|it| it.0).or(call.responded);
        let start = calls.get(&index).and_then(start).unwrap_or(entry.at);
        Some(Period { fault, start, end: start + fault.duration()?, index })
    };
    history.iter().enumerate().filter_map(period).collect()
}

/// Shortens a text to one line.
pub(super) fn one_line(text: &str) -> String {
    abridge(&Vec::from_iter(text.lines().map(str::trim)).join(" "), LENGTH_MAX)
}

pub(super) fn trace(run: &RunResult, calls: &Calls) -> Trace {
    let (periods, stale) =
        (periods(&run.history, calls), hazards::stale_writes(&run.history, calls));
    let timeline = Timeline { run, calls, periods, stale };
    let mut lines = Vec::new();
    for (index, call) in calls {
        lines.extend(timeline.call(*index, call));
    }
    lines.extend(timeline.periods.iter().flat_map(|it| timeline.period(it)));
    for Lapse { id, ttl, at, grant } in hazards::lapses(calls, run.simulated) {
        let (owner, ttl) = (timeline.client(grant), ttl.as_secs());
        let text = format!("{owner}: lease {id:x} was not renewed within its TTL of {ttl} s");
        lines.push(line(at, Role::Problem, &text));
    }
    lines.extend(run.log.iter().map(|it| line(it.at, Role::Log, &it.describe())));
    lines.extend(run.exits.iter().map(|it| line(it.at, Role::Problem, &it.text)));
    lines.extend(run.violation.iter().map(|it| line(run.simulated, Role::Problem, &it.title)));
    lines.retain(|it| it.at <= run.simulated);
    lines.sort_by_key(|it| it.at);
    let injected = run.history.iter().filter_map(|entry| {
        let injection = Injection { fault: entry.fault?, moment: entry.moment.clone() };
        Some(injection.describe_for(&run.machines[entry.sender.replica]))
    });
    let missed = run.missed.iter().map(|it| format!("{} (not injected)", it.describe()));
    Trace { lines, faults: injected.chain(missed).collect() }
}

fn line(at: Duration, role: Role, text: &str) -> Line {
    Line { at, role, text: one_line(text) }
}

fn seconds(time: Duration) -> String {
    format!("{:.3} s", time.as_secs_f64())
}

fn text(message: Option<&Message>) -> &str {
    message.map_or("", |it| &it.content.text)
}

/// Splits off the first message if it is sent together with the headers.
fn split_first(messages: &[Message], headers: Duration) -> (Option<&Message>, &[Message]) {
    match messages {
        [first, rest @ ..] if first.at < headers + SLOW && first.entry.is_none() => {
            (Some(first), rest)
        }
        _ => (None, messages),
    }
}

/// Marks the line of an entry at which a fault was injected.
fn with_fault(line: Line, entry: &Entry) -> Line {
    let Some(fault) = entry.fault else { return line };
    let effect = if entry.has_effect { "" } else { " (no effect)" };
    Line { role: Role::Fault, text: format!("{}  ← {}{effect}", line.text, fault.name()), ..line }
}

struct Timeline<'a> {
    run: &'a RunResult,
    calls: &'a Calls,
    periods: Vec<Period>,
    stale: Vec<StaleWrite>,
}

impl Timeline<'_> {
    fn client(&self, call: usize) -> &str {
        self.calls[&call].client.map_or(WORKLOAD, |it| &self.run.machines[it])
    }

    fn call(&self, index: usize, call: &Call) -> Vec<Line> {
        let entry = &self.run.history[index];
        let name = format!("{}: {}", self.client(index), entry.moment);
        let at = call.responded.or(call.status.as_ref().map(|it| it.0)).unwrap_or(entry.at);
        let (request, requests) = split_first(&call.requests, entry.at);
        let (response, responses) = split_first(&call.responses, at);
        let is_lost = entry.has_effect && entry.fault.is_some_and(Fault::loses_answer);
        let status = match &call.status {
            Some((end, status)) if *end < at + SLOW => status.as_str(),
            _ if is_lost => "",
            _ if call.responded.is_some() => "stream opened",
            _ => "no response",
        };
        let fate = if is_lost { "response lost" } else { self.delay(call, at) };
        let sent = join(" ", [&name, text(request)]);
        let mut result = format!("{sent} → {}", join(", ", [status, text(response), fate]));
        let mut lines = Vec::new();
        if at >= entry.at + SLOW {
            lines.push(line(entry.at, Role::Detail, &format!("{sent} is waiting")));
            result += &format!(" (sent at {})", seconds(entry.at));
        }
        let is_write = match &call.etcd_method {
            Some(method) => etcd_messages::is_write(method),
            None => !call.is_grpc && entry.is_accepted_write(),
        };
        let result = line(at, if is_write { Role::Write } else { Role::Call }, &result);
        lines.push(with_fault(self.with_conflict(result, index), entry));
        for Message { at, content, .. } in requests.iter().filter(|it| !it.content.text.is_empty())
        {
            lines.push(line(*at, Role::Detail, &format!("{name} sends {}", content.text)));
        }
        lines.extend(self.stream(index, call, responses));
        if let Some((end, status)) = call.status.as_ref().filter(|it| it.0 >= at + SLOW) {
            lines.push(line(*end, Role::Call, &format!("{name} ends → {status}")));
        }
        lines
    }

    /// Returns a line for each later frame of a response.
    fn stream(&self, index: usize, call: &Call, messages: &[Message]) -> Vec<Line> {
        let history = &self.run.history;
        let mut frames = BTreeMap::from_iter(
            call.frames.iter().map(|it| ((history[*it].at, Some(*it)), vec![])),
        );
        for Message { at, entry, content } in messages {
            frames.entry((*at, *entry)).or_default().push(content.text.as_str());
        }
        let is_renewal = call.etcd_method.as_deref() == Some("LeaseKeepAlive");
        let role = if is_renewal { Role::Detail } else { Role::Call };
        let lines = frames.into_iter().map(|((at, entry), texts)| {
            let name =
                format!("{}: {}", self.client(index), history[entry.unwrap_or(index)].moment);
            let content = join(", ", [&texts.join(", "), self.delay(call, at)]);
            let line = line(at, role, &join(" → ", [&name, &content]));
            entry.map(|it| &history[it]).into_iter().fold(line, with_fault)
        });
        lines.collect()
    }

    /// Says why the client cannot see a response that passes the gateway at this time.
    fn delay(&self, call: &Call, at: Duration) -> &'static str {
        let mut active = self.periods.iter().filter(|it| {
            call.client == Some(self.run.history[it.index].sender.replica)
                && (it.start..it.end).contains(&at)
        });
        let reason = active.find_map(|it| match it.fault {
            Fault::Partition => Some("held by the partition"),
            Fault::Pause => Some("held by the pause"),
            _ => None,
        });
        reason.unwrap_or_default()
    }

    fn with_conflict(&self, mut line: Line, index: usize) -> Line {
        if self.stale.iter().any(|it| [it.seen, it.overwritten, it.write].contains(&index)) {
            line.role = Role::Conflict;
        }
        if let Some(StaleWrite { key, overwritten, .. }) =
            self.stale.iter().find(|it| it.write == index)
        {
            let (other, client) = (self.client(*overwritten), self.client(index));
            let key = quote(key);
            line.text +=
                &format!("  ← stale write: `{other}` wrote {key} after `{client}` last saw it");
        }
        line
    }

    fn period(&self, period: &Period) -> Vec<Line> {
        let Period { fault, start, end, index } = period;
        if let Some((_, machines)) = self.calls.get(index).and_then(|it| it.power_loss.as_ref()) {
            let power =
                |at, state| line(at, Role::Fault, &format!("{}: {state}", machines.join(", ")));
            return vec![power(*start, "powered off"), power(*end, "powered on")];
        }
        let program = &self.run.machines[self.run.history[*index].sender.replica];
        vec![line(*end, Role::Fault, &format!("{program}: {} ends", fault.name()))]
    }
}
