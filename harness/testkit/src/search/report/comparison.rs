//! A failing run beside the run without faults.
//!
//! The writes of both runs are aligned, so that a report shows where they depart. Around them stand the faults, the
//! failed requests, and the warnings and errors of the log that the run without faults does not have.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::log_line::{Level, LogLine};
use super::timeline;
use crate::search::record::history::{Changes, Entry, Kind};
use crate::search::record::result::RunResult;
use crate::text::{abridge, matches};

/// The number of writes of each run, after the equal ones at the beginning, that are aligned.
const ALIGNED_MAX: usize = 500;
/// The number of rows that a comparison keeps besides those of the short form.
const ROWS_MAX: usize = 300;
/// The number of fields that a row names, and the length of a value.
const FIELDS_MAX: usize = 2;
const VALUE_MAX: usize = 60;

/// What a row shows.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Mark {
    /// A write of a user.
    User,
    /// A write of both runs, or any request if there is only one run.
    #[default]
    Same,
    /// A write of only the run without faults.
    Missing,
    Extra,
    /// A write with other values.
    Changed,
    /// A failed request, or an entry with a fault.
    Failed,
    Exit,
    /// A warning or an error of the log.
    Problem,
    Log,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
struct Row {
    /// The seconds in the run without faults, and in the failing run.
    good: Option<f64>,
    failing: Option<f64>,
    mark: Mark,
    text: String,
    /// The text in the run without faults.
    good_text: Option<String>,
    fields: Vec<String>,
    has_fault: bool,
    is_first_difference: bool,
    /// Whether the short form has it.
    is_shown: bool,
    /// The place in the failing run.
    #[serde(skip)]
    at: Duration,
    /// What its repetitions have in common.
    #[serde(skip)]
    kind: String,
    /// Whether it concerns an object that is wrong.
    #[serde(skip)]
    is_subject: bool,
    /// Whether it is a write of an object that is no report.
    #[serde(skip)]
    is_write: bool,
    /// The HTTP status of a request.
    #[serde(skip)]
    status: Option<u16>,
}

impl Row {
    fn new(at: Duration, mark: Mark, text: String, kind: String) -> Self {
        Row { failing: Some(at.as_secs_f64()), mark, text, at, kind, ..Row::default() }
    }

    fn of(entry: &Entry, mark: Mark, run: &RunResult, subjects: &[String]) -> Self {
        let object = entry.moment.object.trim_end_matches("/status");
        let is_subject = |subject: &String| {
            matches(subject, object)
                || object.strip_prefix(subject).is_some_and(|it| it.starts_with('/'))
        };
        let kind = format!("{} {:?}", entry.kind_name(), entry.request().map(|it| it.status));
        Row {
            has_fault: entry.fault.is_some(),
            is_subject: subjects.iter().any(is_subject),
            is_write: entry.request().is_some_and(|it| it.is_write) && !entry.is_report(),
            status: entry.request().and_then(|it| it.status),
            ..Row::new(entry.at, mark, timeline::line(entry, &run.machines), kind)
        }
    }

    fn is_difference(&self) -> bool {
        matches!(self.mark, Mark::Missing | Mark::Extra | Mark::Changed)
    }
}

/// The rows of both runs in their order.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Comparison {
    has_good_run: bool,
    rows: Vec<Row>,
}

/// Returns the writes of users, and those of the program that have changed something.
fn writes(run: &RunResult, until: Duration) -> Vec<&Entry> {
    let entries = run.history.iter().take_while(|it| it.at < until);
    entries.filter(|it| it.kind == Kind::User || it.is_change()).collect()
}

/// Returns the partner of each write of `failing` in `good`: a longest common subsequence that prefers equal values,
/// and then equal writes in another order, as the workers of a controller send them.
fn align(good: &[&Entry], failing: &[&Entry]) -> Vec<Option<usize>> {
    let names = [good, failing].map(|it| Vec::from_iter(it.iter().map(|it| it.kind_name())));
    let score = |one: usize, two: usize| match names[0][one] == names[1][two] {
        false => 0,
        true if good[one].kind == Kind::User => 100,
        true if good[one].changes == failing[two].changes => 3,
        true => 1,
    };
    let start = (0..good.len().min(failing.len())).take_while(|it| score(*it, *it) > 1).count();
    let [rows, columns] = [good, failing].map(|it| (it.len() - start).min(ALIGNED_MAX));
    let mut best = vec![vec![0u32; columns + 1]; rows + 1];
    for (row, column) in (0..rows).rev().flat_map(|row| (0..columns).rev().map(move |it| (row, it)))
    {
        let paired = best[row + 1][column + 1] + score(start + row, start + column);
        best[row][column] = paired.max(best[row + 1][column]).max(best[row][column + 1]);
    }
    let mut partners = Vec::from_iter((0..failing.len()).map(|it| (it < start).then_some(it)));
    let (mut row, mut column) = (0, 0);
    while row < rows && column < columns {
        let score = score(start + row, start + column);
        if score > 0 && best[row][column] == best[row + 1][column + 1] + score {
            partners[start + column] = Some(start + row);
            (row, column) = (row + 1, column + 1);
        } else if best[row][column] == best[row + 1][column] {
            row += 1;
        } else {
            column += 1;
        }
    }
    let mut free: BTreeSet<_> = (start..start + rows).collect();
    partners.iter().flatten().for_each(|it| _ = free.remove(it));
    for (index, partner) in partners.iter_mut().enumerate().skip(start).take(columns) {
        if partner.is_none() {
            let equal = free.iter().copied().find(|it| score(*it, index) > 1);
            *partner = equal.inspect(|it| _ = free.remove(it));
        }
    }
    partners
}

/// Describes the fields that two writes set to different values, or those of one write.
fn fields(good: Option<&Entry>, failing: Option<&Entry>) -> Vec<String> {
    let [good, failing] = [good, failing].map(|it| it.and_then(|it| it.changes.as_ref()));
    let mut places = Vec::from_iter(BTreeSet::from_iter(
        good.into_iter().chain(failing).flat_map(|it| it.keys()),
    ));
    places.retain(|it| good.and_then(|all| all.get(*it)) != failing.and_then(|all| all.get(*it)));
    places.sort_by_key(|it| it.starts_with(".metadata") || it.matches('.').count() < 2);
    let value = |all: Option<&Changes>, place: &String| {
        all?.get(place).map(|it| abridge(it.as_deref().unwrap_or("nothing"), VALUE_MAX))
    };
    let describe = |place: &&String| match (value(good, place), value(failing, place)) {
        (Some(good), Some(failing)) => format!("{place} = {failing}, baseline {good}"),
        (Some(value), None) if failing.is_some() => {
            format!("{place} = {value} only in the baseline")
        }
        (None, Some(value)) if good.is_some() => format!("{place} = {value} only in this run"),
        (one, two) => format!("{place} = {}", one.or(two).unwrap_or_default()),
    };
    let mut lines = Vec::from_iter(places.iter().take(FIELDS_MAX).map(describe));
    if let Some(last) = lines.last_mut().filter(|_| places.len() > FIELDS_MAX) {
        let _ = write!(last, ", and {} more", places.len() - FIELDS_MAX);
    }
    lines
}

/// Returns the rows of the writes of both runs.
fn write_rows(good: &RunResult, run: &RunResult, subjects: &[String]) -> Vec<Row> {
    let failing = writes(run, Duration::MAX);
    // The failing run can end before a step of the workload.
    let steps = failing.iter().filter(|it| it.kind == Kind::User).count();
    let next_step = good.history.iter().filter(|it| it.kind == Kind::User).nth(steps);
    let expected = writes(good, next_step.map_or(Duration::MAX, |it| it.at));
    let partners = align(&expected, &failing);
    let mut rows = Vec::new();
    for (entry, partner) in failing.iter().zip(&partners) {
        let partner = partner.map(|index| expected[index]);
        let mark = match partner {
            _ if entry.kind == Kind::User => Mark::User,
            Some(partner) if partner.changes == entry.changes => Mark::Same,
            Some(_) => Mark::Changed,
            None => Mark::Extra,
        };
        rows.push(Row {
            good: partner.map(|it| it.at.as_secs_f64()),
            good_text: partner.map(|it| timeline::line(it, &good.machines)),
            fields: if mark == Mark::Same { Vec::new() } else { fields(partner, Some(entry)) },
            ..Row::of(entry, mark, run, subjects)
        });
    }
    let mut at =
        run.history.iter().find(|it| it.fault.is_some()).map_or(Duration::ZERO, |it| it.at);
    for (index, entry) in expected.iter().enumerate() {
        if let Some(partner) = partners.iter().position(|it| *it == Some(index)) {
            at = at.max(failing[partner].at);
            continue;
        }
        let row = Row::of(entry, Mark::Missing, good, subjects);
        let (good_text, fields) = (Some(row.text.clone()), fields(Some(entry), None));
        // It follows the entries of that instant.
        let at = at + Duration::from_nanos(1);
        rows.push(Row { good: row.failing, failing: None, good_text, fields, at, ..row });
    }
    rows
}

impl Comparison {
    /// Compares a failing run with the run without faults, unless it is that run.
    pub fn new(run: &RunResult, good: Option<&RunResult>) -> Self {
        let subjects = run.violation.as_ref().map_or(&[][..], |it| &it.subjects);
        let mut rows = good.map_or_default(|good| write_rows(good, run, subjects));
        let has_failed =
            |entry: &Entry| entry.request().is_some_and(|it| it.status.is_none_or(|it| it >= 400));
        let usual = good.iter().flat_map(|good| {
            let failed = good.history.iter().filter(|it| has_failed(it));
            let lines = good.log.iter().map(|it| LogLine::parse(&it.text).kind());
            failed.map(|it| Row::of(it, Mark::Failed, good, &[]).kind).chain(lines)
        });
        let usual: BTreeSet<_> = usual.collect();
        for entry in &run.history {
            let mark = match entry.kind {
                Kind::User if good.is_none() => Mark::User,
                _ if good.is_some() && (entry.kind == Kind::User || entry.is_change()) => continue,
                _ if entry.fault.is_some() || has_failed(entry) => Mark::Failed,
                Kind::Request(_) if good.is_none() => Mark::Same,
                _ => continue,
            };
            let row = Row::of(entry, mark, run, subjects);
            rows.extend((row.has_fault || !usual.contains(&row.kind)).then_some(row));
        }
        for output in &run.log {
            let line = LogLine::parse(&output.text);
            let (kind, level) = (line.kind(), line.level);
            let is_problem = level >= Level::Warning && !usual.contains(&kind);
            let mark = if is_problem { Mark::Problem } else { Mark::Log };
            if level > Level::Detail {
                rows.push(Row::new(output.at, mark, output.describe_as(&line.text), kind));
            }
        }
        let exits = run.exits.iter();
        rows.extend(
            exits.map(|it| Row::new(it.at, Mark::Exit, abridge(&it.text, 200), it.text.clone())),
        );
        rows.sort_by_key(|row| row.at);
        let centre = select(&mut rows);
        let kept = centre.saturating_sub(ROWS_MAX / 3)..centre + ROWS_MAX * 2 / 3;
        let rows = rows
            .into_iter()
            .enumerate()
            .filter(|(index, row)| row.is_shown || kept.contains(index));
        Comparison { has_good_run: good.is_some(), rows: rows.map(|(_, row)| row).collect() }
    }

    /// Returns the short form.
    pub fn describe(&self) -> String {
        let time = |at: Option<f64>, none: &str| {
            format!("{:>11}", at.map_or(none.to_owned(), |at| format!("{at:.3} s")))
        };
        let mut text = String::new();
        if self.has_good_run {
            text += "     baseline   this run\n";
        }
        for row in self.rows.iter().filter(|row| row.is_shown) {
            let none = if row.is_difference() { "never" } else { "" };
            let good = if self.has_good_run { time(row.good, none) } else { String::new() };
            let times = format!("  {good}{}", time(row.failing, none));
            let note = if row.is_first_difference { "  ← first difference" } else { "" };
            let _ = writeln!(text, "{times}  {}{note}", row.text);
            let has_fields =
                row.is_first_difference || (row.mark == Mark::Changed && row.is_subject);
            for field in row.fields.iter().filter(|_| has_fields) {
                let _ = writeln!(text, "{:1$}    {field}", "", times.len());
            }
        }
        text
    }
}

/// Chooses the rows of the short form. Returns the index of the first fault, or of the row that ends a run without any.
fn select(rows: &mut [Row]) -> usize {
    let fault = rows.iter().position(|it| it.has_fault);
    let exit = rows.iter().position(|it| it.mark == Mark::Exit);
    let centre = fault.or(exit).unwrap_or(rows.len());
    let first = rows.iter().position(Row::is_difference);
    let mut shown = BTreeSet::from_iter(first);
    // Adds the first rows of different kinds that fit.
    let mut add = |indices: &mut dyn Iterator<Item = usize>, count, fits: &dyn Fn(&Row) -> bool| {
        let mut kinds = BTreeSet::new();
        // A write that is missing in its place does not stand for the same write in another.
        let kind = |index: usize| (&rows[index].kind, rows[index].mark == Mark::Missing);
        let indices = indices.filter(|it| fits(&rows[*it]) && kinds.insert(kind(*it)));
        shown.extend(indices.take(count));
    };
    let (earlier, later) = (|| (0..centre).rev(), || centre..rows.len());
    add(&mut earlier(), 1, &|it| it.mark == Mark::User);
    add(&mut later(), 1, &|it| it.mark == Mark::Exit);
    if fault.is_some() {
        add(&mut earlier(), 1, &|it| it.mark == Mark::Same);
        add(&mut earlier(), 1, &|it| it.mark == Mark::Log && it.at + NEAR >= rows[centre].at);
        add(&mut later(), 2, &Row::is_difference);
        add(&mut later(), 4, &|it| it.is_difference() && it.is_subject);
        add(&mut later(), 3, &|it| it.mark == Mark::Failed && !it.has_fault);
        add(&mut later(), 3, &|it| it.mark == Mark::Problem);
        let is_silent = !rows[centre..].iter().any(|it| it.mark == Mark::Problem);
        add(&mut later(), usize::from(is_silent), &|it| it.mark == Mark::Log);
    } else {
        // Reads explain only an exit, or a program that writes nothing.
        let needs_reads = exit.is_some() || !rows[..centre].iter().any(|it| it.is_write);
        add(&mut earlier(), 4, &|it| it.mark == Mark::Same && (it.is_write || needs_reads));
        add(&mut earlier(), 3, &|it| it.mark == Mark::Same && it.is_subject);
        let is_lookup = |row: &Row| !row.is_write && row.status == Some(404);
        add(&mut earlier(), 3, &|it| it.mark == Mark::Failed && (needs_reads || !is_lookup(it)));
        add(&mut earlier(), 5, &|it| it.mark == Mark::Problem);
        add(&mut earlier(), 5, &|it| it.mark == Mark::Log);
        shown.extend(earlier().filter(|it| rows[*it].mark == Mark::User).take(6));
    }
    shown.extend(later().filter(|it| rows[*it].mark == Mark::User).take(3));
    for (index, row) in rows.iter_mut().enumerate() {
        row.is_shown = row.has_fault || shown.contains(&index);
        row.is_first_difference = Some(index) == first;
    }
    centre
}

/// The time before a fault from which a line of the log belongs to it.
const NEAR: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::record::history::{ApiRequest, History, Request, Sender};
    use crate::search::record::output::OutputLine;
    use crate::search::record::violation::Violation;

    /// Returns a run with one request a second: its object, its status, and the value that it writes.
    fn run(schedule: &str, writes: &[(&str, u16, &str)]) -> RunResult {
        let mut history = History::new(&schedule.parse().expect("a schedule"));
        for (second, (object, status, value)) in (0..).zip(writes) {
            let api = Some(Box::<ApiRequest>::default());
            let request =
                Request { is_write: true, status: Some(*status), api, ..Request::default() };
            let at = Duration::from_secs(second);
            let (index, fault) =
                history.add(at, Sender::default(), "PUT", object, Kind::Request(request));
            let entry = &mut history.entries[index];
            entry.has_effect = fault.is_some();
            entry.changes = (*status == 200)
                .then(|| [(".data.a".to_owned(), Some((*value).to_owned()))].into());
        }
        RunResult { history: history.entries, ..RunResult::default() }
    }

    #[test]
    fn short_form_has_the_first_difference_and_the_new_errors_of_a_long_run() {
        let noise = vec![("status", 200, "same"); 400];
        let good = run(
            "",
            &[&noise[..], &[("b", 200, "1"), ("c", 200, "1"), ("wrong", 200, "new")]].concat(),
        );
        let end = [("x", 500, ""), ("c", 200, "1"), ("b", 200, "1"), ("wrong", 200, "old")];
        let mut failing = run("server-error@PUT x", &[&noise[..], &end].concat());
        let violation = Violation::new("check", "title", Vec::new());
        failing.violation = Some(Violation { subjects: vec!["wrong".to_owned()], ..violation });
        let log =
            [(1, "INFO started"), (400, "ERROR gave up after 1"), (401, "ERROR gave up after 2")];
        failing.log = log.map(|(at, it)| OutputLine::new(Duration::from_secs(at), "p", it)).into();
        let expected = "     baseline   this run
    399.000 s  399.000 s  PUT status#400 → 200
               400.000 s  PUT x → 500  ← server-error
               400.000 s  p | error: gave up after 1
    402.000 s  403.000 s  PUT wrong → 200  ← first difference
                            .data.a = old, baseline new
";
        assert_eq!(Comparison::new(&failing, Some(&good)).describe(), expected);
    }

    #[test]
    fn failed_baseline_run_hides_lookups_but_not_other_errors() {
        let mut failing = run("", &[("a", 200, "1"), ("absent", 404, ""), ("broken", 500, "")]);
        for entry in &mut failing.history[1..] {
            if let Kind::Request(request) = &mut entry.kind {
                request.is_write = false;
            }
        }
        let text = Comparison::new(&failing, None).describe();
        assert!(text.contains("broken") && !text.contains("absent"), "{text}");
    }

    #[test]
    fn write_that_is_missing_in_its_place_is_shown_where_it_happens() {
        let good = run("", &[("x", 200, "1"), ("copy", 200, "blue"), ("step", 200, "1")]);
        let writes = [("x", 200, "1"), ("step", 200, "1"), ("copy", 200, "green")];
        let text = Comparison::new(&run("kill@PUT x", &writes), Some(&good)).describe();
        assert!(text.contains("1.000 s      never  PUT copy"), "{text}");
        assert!(text.contains("never    2.000 s  PUT copy"), "{text}");
    }
}
