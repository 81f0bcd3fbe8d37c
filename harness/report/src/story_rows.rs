//! Lays out story lines as one timeline, for the terminal and the HTML report.
//!
//! Rows keep the order of the lines. A line below its cause gets an arrow, unless a heading lies
//! between them. Any other cause gets a letter, to which its effects refer.

use std::collections::BTreeSet;

use harness_explore::runs::RunSummary;
use harness_explore::story::{Basis, Line, LineKind};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::event_kind::ETCD_READY;
use harness_scenario::outcome::{Period, Reference, Severity, StateKind};
use harness_scenario::{Action, EtcdctlAction, Scenario};

use crate::headline;
use crate::phases::{self, Phase, PhaseStart};
use crate::storyline::{clock, leads, links};

/// The number of lines without a link. The rest are only counted.
const UNLINKED_MAX: usize = 12;
/// Deeper lines share an indentation. They still follow from the nearest shallower line.
const DEPTH_MAX: usize = 6;

/// A story line, ready to print.
pub(crate) struct Row {
    /// The line, with letters and remarks in its text.
    pub line: Line,
    /// The day, if the story has several and this row starts one.
    pub day: String,
    /// The clock time or `warm-up`. Empty for a note.
    pub time: String,
    /// Identifies the feedback loop that the line is part of.
    pub feedback: Option<usize>,
}

pub(crate) enum Item {
    Phase(String),
    Row(Row),
}

/// The rows, with a heading where a phase starts.
pub(crate) struct Timeline {
    /// Defines the terms and letters that follow it. Can be empty.
    pub legend: String,
    pub items: Vec<Item>,
}

/// A phase, and the index of the first line after its heading.
struct Heading {
    start: PhaseStart,
    line: usize,
}

impl Heading {
    /// A recovery has its time, unless the row above it shows that.
    fn item(&self, scenario: &Scenario, run: &RunSummary, above: &[Item]) -> Item {
        let PhaseStart { phase, at } = self.start;
        let time = clock(scenario, run, at as f64);
        let is_dated = matches!(above.last(), Some(Item::Row(row)) if row.time == time);
        let is_earlier =
            matches!(above.last(), Some(Item::Row(row)) if row.line.at >= Some(at as f64 + 1.0));
        match phase {
            Phase::Recovered if is_earlier && !is_dated => {
                Item::Phase(format!("{}; the first requests succeeded at {time}", phase.heading()))
            }
            Phase::Recovered if !is_dated => Item::Phase(format!("{} at {time}", phase.heading())),
            _ => Item::Phase(phase.heading().to_owned()),
        }
    }
}

pub(crate) fn timeline(
    scenario: &Scenario,
    run: &RunSummary,
    lines: &[Line],
    periods: &[Period],
) -> Timeline {
    let patience = scenario.workload.patience.as_secs_f64();
    let mut headings = Vec::new();
    let mut next = lines.len();
    for start in phases::starts(periods).into_iter().rev() {
        next = next.min(position(lines, start, patience));
        headings.insert(0, Heading { start, line: next });
    }
    let lines = split_at_headings(lines, &headings);
    let mut legend = Vec::new();
    if run.severity != Severity::Ok && !run.impact.is_empty() {
        legend.push("journey: one kind of request".to_owned());
    }
    if (0..lines.len()).any(|n| !distant_causes(&lines, n).is_empty()) {
        legend.push("[A] labels a cause · (from A): caused by A · (with A): also by A".into());
    }
    Timeline { legend: legend.join(" · "), items: items(scenario, run, &lines, &headings) }
}

/// Returns the number of lines before a phase. The states of an outage end over some seconds, so
/// those ends can precede a recovery that is earlier. A later step never does.
fn position(lines: &[Line], start: PhaseStart, patience: f64) -> usize {
    let at = start.at as f64;
    let is_later_step =
        |line: &Line| line.step.is_some() && line.at.is_some_and(|own| own >= at + 1.0);
    let count = lines.iter().position(is_later_step).unwrap_or(lines.len());
    let last = lines[..count].iter().rposition(|line| {
        let slack = match line.kind {
            _ if start.phase.is_outage() => 0.0,
            LineKind::State => 0.0,
            _ => WIDTH as f64 + patience,
        };
        line.at.is_some_and(|own| own < at + slack)
    });
    last.map_or(0, |line| line + 1)
}

/// Returns the line under which line `n` is indented.
fn parent(lines: &[Line], n: usize) -> Option<usize> {
    (0..n).rfind(|above| lines[*above].depth < lines[n].depth)
}

/// Removes the indentation that would cross a heading.
fn split_at_headings(lines: &[Line], headings: &[Heading]) -> Vec<Line> {
    let mut split = lines.to_vec();
    for n in 0..lines.len() {
        let parent = parent(lines, n).filter(|above| {
            headings.iter().all(|heading| !(above + 1..=n).contains(&heading.line))
        });
        split[n].depth = parent.map_or(0, |above| split[above].depth + 1);
    }
    split
}

fn items(scenario: &Scenario, run: &RunSummary, lines: &[Line], headings: &[Heading]) -> Vec<Item> {
    let links = links(lines);
    let start = run.acts.first().map_or(f64::MIN, |it| it.start.floor());
    let day_of = |it: &Line| it.at.filter(|at| *at >= start).map(|at| scenario.calendar.day(at));
    let mut today = scenario.calendar.day(0.0);
    let mut unlinked = 0;
    let mut items = Vec::new();
    let mut headings = headings.iter().peekable();
    let remarks = remarks(scenario, run, lines);
    for (n, (mut line, remark)) in with_letters(lines).into_iter().zip(remarks).enumerate() {
        while let Some(heading) = headings.next_if(|heading| heading.line == n) {
            items.push(heading.item(scenario, run, &items));
        }
        let Some(remark) = remark else { continue };
        if matches!(line.kind, LineKind::InForce | LineKind::Note) && line.at.is_some() {
            unlinked += 1;
            if unlinked > UNLINKED_MAX {
                continue;
            }
        }
        line.depth = line.depth.min(DEPTH_MAX);
        line.text.extend(members_left(scenario, run, &line));
        line.text += &remark;
        let is_repeated = line.kind == LineKind::State
            && line.state.is_some()
            && lines[..n].iter().any(|it| it.state == line.state);
        line.text.extend((is_repeated && line.causes.is_empty()).then_some(" (ongoing)"));
        let first = (0..n).find(|it| leads(&links, *it, n) && leads(&links, n, *it));
        let time = line
            .at
            .map(|at| if at < start { "warm-up".to_owned() } else { clock(scenario, run, at) });
        items.push(Item::Row(Row {
            day: day_of(&line)
                .filter(|it| std::mem::replace(&mut today, it.clone()) != *it)
                .unwrap_or_default(),
            time: time.unwrap_or_default(),
            feedback: line.in_loop.then(|| first.unwrap_or(n)),
            line,
        }));
    }
    for heading in headings {
        items.push(heading.item(scenario, run, &items));
    }
    if unlinked > UNLINKED_MAX {
        let text = format!(
            "and {} without a link",
            crate::terminal::counted(unlinked - UNLINKED_MAX, "later step")
        );
        let line = Line::new(LineKind::InForce, None, 0, text, Basis::Untested);
        items.push(Item::Row(Row {
            line,
            day: String::new(),
            time: String::new(),
            feedback: None,
        }));
    }
    items
}

/// Returns the causes of line `n` that neither its arrows nor a loop's bracket show.
fn distant_causes(lines: &[Line], n: usize) -> BTreeSet<usize> {
    let line = &lines[n];
    let above = Vec::from_iter(std::iter::successors(Some(n), |n| parent(lines, *n)));
    // An end names the step that it ends.
    let is_implied = |cause: &Line| {
        (cause.in_loop && line.in_loop)
            || (line.kind == LineKind::End && cause.kind != LineKind::End)
    };
    let causes = line.causes.iter().copied().filter(|cause| !above.contains(cause));
    causes.filter(|n| lines.get(*n).is_some_and(|cause| !is_implied(cause))).collect()
}

fn with_letters(lines: &[Line]) -> Vec<Line> {
    let named = BTreeSet::from_iter((0..lines.len()).flat_map(|n| distant_causes(lines, n)));
    let letter_of = |n: usize| letter(named.range(..n).count());
    let mut lettered = lines.to_vec();
    for (n, line) in lettered.iter_mut().enumerate() {
        if named.contains(&n) {
            line.text.insert_str(0, &format!("[{}] ", letter_of(n)));
        }
        let mut earlier = distant_causes(lines, n);
        let later = earlier.split_off(&n);
        let relation = if line.depth > 0 { "with" } else { "from" };
        for (relation, causes) in [(relation, earlier), ("later from", later)] {
            if !causes.is_empty() {
                let letters = Vec::from_iter(causes.into_iter().map(letter_of));
                line.text += &format!(" ({relation} {})", letters.join(", "));
            }
        }
    }
    lettered
}

/// Returns `A` to `Z`, and then `AA`, `BB` and so on.
fn letter(n: usize) -> String {
    char::from(b'A' + (n % 26) as u8).to_string().repeat(n / 26 + 1)
}

/// Returns what the scenario says about each line's step: that it is assumed, or a named cause. The
/// first step of an assumed factor stands for its later steps without a link, which get `None`.
fn remarks(scenario: &Scenario, run: &RunSummary, lines: &[Line]) -> Vec<Option<String>> {
    let factors = Vec::from_iter(lines.iter().map(|line| {
        let step = line.step.filter(|_| line.kind != LineKind::End)?;
        run.steps.get(step)?.factor.as_ref()
    }));
    let mut remarks = vec![Some(String::new()); lines.len()];
    for factor in scenario.factors.iter().filter(|factor| factor.assumption) {
        let mut own = (0..lines.len()).filter(|n| factors[*n] == Some(&factor.name));
        let Some(first) = own.next() else { continue };
        let mut folded = 0;
        for n in own.filter(|n| lines[*n].kind == LineKind::InForce) {
            remarks[n] = None;
            folded += 1;
        }
        remarks[first] = Some(match folded {
            0 => " (assumed)".to_owned(),
            _ => format!(
                " (assumed; {} not shown)",
                crate::terminal::counted(folded, "related step")
            ),
        });
    }
    // A step is only a part of a cause that has several factors.
    for cause in
        headline::causes(scenario, run).into_iter().filter(|cause| cause.factors.len() == 1)
    {
        let first = factors
            .iter()
            .position(|name| name.is_some_and(|name| cause.factors.contains_key(name)));
        if let Some(remark) = first.and_then(|n| remarks[n].as_mut()) {
            *remark += &format!(" (root cause: {})", cause.title);
        }
    }
    remarks
}

/// Counts the etcd members after a step that powers some off, unless any was removed before.
fn members_left(scenario: &Scenario, run: &RunSummary, line: &Line) -> Option<String> {
    let step = Reference::Step(line.step.filter(|_| line.kind != LineKind::End)?);
    let at = line.at? + 1e-3;
    let earlier = run.steps.iter().filter(|it| it.taken && it.decided_at() <= at);
    let has_removal = earlier.filter_map(|it| it.action_in(scenario)).any(|it| {
        matches!(
            it,
            Action::Etcdctl(EtcdctlAction::Replace(_) | EtcdctlAction::RemoveUnresponsive(_))
        )
    });
    let started = run.timeline.iter().filter(|it| it.kind == ETCD_READY && it.at <= at);
    let members = BTreeSet::from_iter(started.map(|it| &it.machine));
    let off = run.states.iter().flatten().filter(|it| it.kind == StateKind::PoweredOff);
    let off = Vec::from_iter(off.filter(|it| members.contains(&it.subject) && it.overlaps(at, at)));
    let all = members.len();
    (!has_removal && all > 1 && off.iter().any(|it| it.references.contains(&step))).then(|| {
        format!(
            " ({} of {all} members left, quorum {})",
            all.saturating_sub(off.len()),
            all / 2 + 1
        )
    })
}
