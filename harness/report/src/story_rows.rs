//! Lays out story lines as one timeline, for the terminal and the HTML report.
//!
//! Rows keep the order of the lines. A line directly below its cause gets an arrow. Any other cause
//! gets a letter, to which its effects refer.

use std::collections::BTreeSet;

use harness_explore::runs::RunSummary;
use harness_explore::story::{Basis, Line, LineKind};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::event_kind::ETCD_READY;
use harness_scenario::outcome::{Phase, Reference, StateKind};
use harness_scenario::{Action, EtcdctlAction, Scenario};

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
    Phase(&'static str),
    Row(Row),
}

/// Returns the rows, with a heading where a phase starts.
pub(crate) fn timeline(
    scenario: &Scenario,
    run: &RunSummary,
    lines: &[Line],
    phases: &[Phase],
) -> Vec<Item> {
    let rows = rows(scenario, run, lines);
    let patience = scenario.workload.patience.as_secs_f64();
    let positions = Vec::from_iter(phases.iter().map(|it| position(&rows, it, patience)));
    let mut items = Vec::from_iter(rows.into_iter().map(Item::Row));
    let mut next = items.len();
    for (phase, position) in phases.iter().zip(positions).rev() {
        let heading = match phase.name.as_str() {
            "partial" => "PARTIAL OUTAGE",
            "total" => "TOTAL OUTAGE",
            "recovered" if is_still_failing(run, phase) => "PARTLY RECOVERED",
            "recovered" => "RECOVERED",
            _ => continue,
        };
        next = next.min(position);
        items.insert(next, Item::Phase(heading));
    }
    items
}

/// Whether the outage of a journey that is not critical continues for over a minute into a phase.
fn is_still_failing(run: &RunSummary, phase: &Phase) -> bool {
    let minute = phase.start + 6 * WIDTH;
    let own = run.outages.iter().filter(|it| it.start < phase.start && it.end > minute);
    let mut failures = own.flat_map(|it| &it.journeys).filter_map(|it| run.failed.get(&it.name));
    failures.any(|all| {
        all.iter().filter(|(at, count)| *count > 0 && (phase.start..minute).contains(at)).count()
            == 6
    })
}

/// Returns the number of rows before a phase. Requests count when they start, and a repair also
/// saves those that are waiting, so a recovery is dated up to a timeout before its repair.
fn position(rows: &[Row], phase: &Phase, patience: f64) -> usize {
    let last = rows.iter().rposition(|row| {
        let is_repair = !phase.is_outage() && row.line.kind != LineKind::State;
        let slack = if is_repair { WIDTH as f64 + patience } else { 0.0 };
        row.line.at.is_some_and(|at| at < phase.start as f64 + slack)
    });
    last.map_or(0, |it| it + 1)
}

fn rows(scenario: &Scenario, run: &RunSummary, lines: &[Line]) -> Vec<Row> {
    let links = links(lines);
    let start = run.acts.first().map_or(f64::MIN, |it| it.start.floor());
    let day_of = |it: &Line| it.at.filter(|at| *at >= start).map(|at| scenario.calendar.day(at));
    let mut today = scenario.calendar.day(0.0);
    let mut unlinked = 0;
    let mut rows = Vec::new();
    for (n, mut line) in with_letters(lines).into_iter().enumerate() {
        if matches!(line.kind, LineKind::InForce | LineKind::Note) && line.at.is_some() {
            unlinked += 1;
            if unlinked > UNLINKED_MAX {
                continue;
            }
        }
        line.depth = line.depth.min(DEPTH_MAX);
        line.text.extend(members_left(scenario, run, &line));
        line.text.extend(is_assumed(scenario, run, &line).then_some(" (assumed)"));
        let is_repeated = line.kind == LineKind::State
            && line.state.is_some()
            && lines[..n].iter().any(|it| it.state == line.state);
        line.text.extend((is_repeated && line.causes.is_empty()).then_some(" (ongoing)"));
        let first = (0..n).find(|it| leads(&links, *it, n) && leads(&links, n, *it));
        let time = line
            .at
            .map(|at| if at < start { "warm-up".to_owned() } else { clock(scenario, run, at) });
        rows.push(Row {
            day: day_of(&line)
                .filter(|it| std::mem::replace(&mut today, it.clone()) != *it)
                .unwrap_or_default(),
            time: time.unwrap_or_default(),
            feedback: line.in_loop.then(|| first.unwrap_or(n)),
            line,
        });
    }
    if unlinked > UNLINKED_MAX {
        let text = format!(
            "and {} without a link",
            crate::terminal::counted(unlinked - UNLINKED_MAX, "later step")
        );
        let line = Line::new(LineKind::InForce, None, 0, text, Basis::Untested);
        rows.push(Row { line, day: String::new(), time: String::new(), feedback: None });
    }
    rows
}

/// Returns the causes of line `n` that neither its arrows nor a loop's bracket show.
fn distant_causes(lines: &[Line], n: usize) -> BTreeSet<usize> {
    let line = &lines[n];
    let parent = |n: &usize| (0..*n).rfind(|above| lines[*above].depth < lines[*n].depth);
    let above = Vec::from_iter(std::iter::successors(Some(n), parent));
    // An end names its step.
    let causes =
        line.causes.iter().copied().filter(|it| line.kind != LineKind::End && !above.contains(it));
    causes
        .filter(|it| lines.get(*it).is_some_and(|cause| !(cause.in_loop && line.in_loop)))
        .collect()
}

/// Explains the letters, if any line has one.
pub(crate) fn legend(lines: &[Line]) -> Option<&'static str> {
    let has_letters = (0..lines.len()).any(|n| !distant_causes(lines, n).is_empty());
    has_letters.then_some("refer to other lines: `from` names a cause, `with` a second one")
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

/// Whether a line is the first step of a factor that no source documents.
fn is_assumed(scenario: &Scenario, run: &RunSummary, line: &Line) -> bool {
    let mut assumed = scenario.factors.iter().filter(|it| it.assumption);
    let first_step = |name| run.steps.iter().position(|it| it.factor.as_ref() == Some(name));
    line.step.is_some()
        && line.kind != LineKind::End
        && assumed.any(|it| first_step(&it.name) == line.step)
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
