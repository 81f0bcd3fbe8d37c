//! Runs each cell of a study with each seed, and counts its failures.

use std::fmt;

use harness_analysis::stats::{Interval, Spread, wilson};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::remark;
use crate::model::config::Detail;
use crate::model::observed::Tally;
use crate::model::schedule::{Levels, Schedule};
use crate::search::driver::part::Part;
use crate::search::driver::stages::{Outcome, Task};
use crate::search::driver::trial::{Deadline, Executor, Status, Trial};
use crate::search::shared::origin::Order;

/// The version of the JSON.
const FORMAT: u32 = 1;
/// The name of a number that is not the field of anything.
const VALUE: &str = "value";

/// The result of [`Study::sweep`](crate::Study::sweep). `Display` prints it for `insta::assert_snapshot!`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Table {
    /// One for each combination of levels. The last factor changes fastest.
    pub rows: Vec<Row>,
    /// What limits the meaning of the rows, such as a test that is not deterministic.
    pub remarks: Vec<String>,
}

/// The runs with one combination of levels.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Row {
    /// The name of each factor, with that of its level.
    pub levels: Vec<(String, String)>,
    /// The failed runs among those that were not inconclusive, with Wilson's 95 % interval.
    pub failures: Interval,
    /// The numbers that the passing runs have returned, by their names.
    pub numbers: Vec<(String, Spread)>,
    /// The message of the first failure, and the value of `ANATOMY_SCHEDULE` that prints its report.
    pub first_failure: Option<(String, String)>,
}

pub(in crate::search::driver) fn sweep(
    task: &Task,
    executor: &Executor<'_>,
    cells: &[Levels],
    seeds: &[u64],
) -> Outcome {
    let (mut outcome, mut table) = (Outcome::default(), Table::default());
    let (deadline, part) = (Deadline::after(task.real_time_limit), Part::of(task.shard));
    let seeds = Vec::from_iter((0..).map_while(|nth| seeds.get(part.position(nth))));
    table.remarks.extend(task.shard.map(|it| format!("shard {}/{}", it.index, it.count)));
    let first = executor.run_one(&task.baseline, Detail::STEPS);
    let again = executor.run_one(&task.baseline, Detail::REPORT);
    if let Some((first, again)) = first.zip(again) {
        outcome.fingerprint = first.fingerprint();
        table.remarks.extend(executor.explain_difference(&task.baseline, &first, &again));
    }
    for (index, levels) in cells.iter().enumerate() {
        let orders = Vec::from_iter(seeds.iter().map(|&&seed| {
            let schedule =
                Schedule { seed: Some(seed), levels: levels.clone(), ..Schedule::default() };
            Order::new(&schedule, Detail::REPORT)
        }));
        let announce = |nth: usize| {
            let (runs, all) = (index * orders.len() + nth, cells.len() * orders.len());
            let text = format!("run {} of {all} ({})", runs + 1, orders[nth].schedule.one_line());
            (executor.show_status)(Status { runs, text });
        };
        let trials = executor.execute(&orders, &|_| false, deadline, &announce);
        for warning in trials.iter().flat_map(|trial| &trial.warnings) {
            outcome
                .warnings
                .extend(Some(warning.clone()).filter(|it| !outcome.warnings.contains(it)));
        }
        table.remarks.extend(doubts(&trials, orders.len()).iter().map(|it| remark(levels, it)));
        table.rows.push(Row::new(levels, &orders, &trials));
    }
    table.remarks.extend(
        executor.memory.lock().breakdown.take().map(|it| format!("cannot execute the runs: {it}")),
    );
    Outcome { table: Some(table), ..outcome }
}

fn is_inconclusive(trial: &Trial) -> bool {
    !trial.has_passed() && !trial.has_failed()
}

/// Returns why the runs of a cell say less than they seem to.
fn doubts(trials: &[Trial], planned: usize) -> Vec<String> {
    let mut doubts = Vec::new();
    if trials.len() < planned {
        doubts.push(format!("stopped after {} of {planned} runs", trials.len()));
    }
    let inconclusive = Vec::from_iter(trials.iter().filter(|it| is_inconclusive(it)));
    if let Some(reason) = inconclusive.first().and_then(|it| it.gap().or(it.failure())) {
        doubts.push(format!("{} runs are left out, the first as {reason}", inconclusive.len()));
    }
    if !trials.is_empty() && trials.iter().all(|trial| trial.is_harmless) {
        doubts.push("no fault of `chaos` had an effect".to_owned());
    }
    let tally = Tally::from_iter(trials.iter().map(|trial| &trial.trace.observed));
    doubts.extend(
        tally.no_success().into_iter().chain(tally.unmet().map(|it| format!("no run met {it}"))),
    );
    doubts
}

impl Row {
    fn new(levels: &Levels, orders: &[Order], trials: &[Trial]) -> Self {
        let judged = orders.iter().zip(trials).filter(|(_, trial)| !is_inconclusive(trial));
        let (passed, failed): (Vec<_>, Vec<_>) = judged.partition(|(_, trial)| trial.has_passed());
        let returned = Vec::from_iter(passed.iter().flat_map(|(_, trial)| &trial.numbers));
        let spread = |name: String| {
            let own = returned.iter().filter(|it| it.0 == name).map(|it| it.1);
            Spread::of(own.collect()).map(|spread| (name, spread))
        };
        let first_failure = failed.first().map(|(order, trial)| {
            (trial.secrets.mask(trial.failure().unwrap_or_default()), order.schedule.one_line())
        });
        Row {
            levels: levels.clone(),
            failures: wilson(failed.len() as u64, (failed.len() + passed.len()) as u64),
            numbers: distinct(returned.iter().map(|it| &it.0))
                .into_iter()
                .filter_map(spread)
                .collect(),
            first_failure,
        }
    }

    /// Returns the median and the range of a number. A test that returns only one calls it `"value"`.
    pub fn number(&self, name: &str) -> Option<Spread> {
        self.numbers.iter().find(|(own, _)| own == name).map(|(_, spread)| *spread)
    }
}

fn distinct<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut all = Vec::new();
    for name in names {
        if !all.contains(name) {
            all.push(name.clone());
        }
    }
    all
}

/// Returns the numbers in a value, each with its path, such as `latency.p99`.
pub(crate) fn numbers(value: &Value, path: &str) -> Vec<(String, f64)> {
    let name = if path.is_empty() { VALUE } else { path }.to_owned();
    let inner = |key: &str, value| numbers(value, format!("{path}.{key}").trim_prefix("."));
    match value {
        Value::Null | Value::String(_) => Vec::new(),
        Value::Bool(is_true) => vec![(name, f64::from(*is_true))],
        Value::Number(number) => Vec::from_iter(number.as_f64().map(|number| (name, number))),
        Value::Array(all) => {
            all.iter().enumerate().flat_map(|(index, it)| inner(&index.to_string(), it)).collect()
        }
        Value::Object(fields) => match std::time::Duration::deserialize(value) {
            Ok(duration) => vec![(name, duration.as_secs_f64())],
            Err(_) => fields.iter().flat_map(|(key, it)| inner(key, it)).collect(),
        },
    }
}

impl Table {
    /// Returns the rows as CSV. Each number has the columns `NAME_median`, `NAME_min`, `NAME_max` and `NAME_count`.
    #[expect(clippy::missing_panics_doc, reason = "it writes to memory")]
    pub fn to_csv(&self) -> String {
        let names = self.number_names();
        let mut header = self.factor_names();
        header.extend(["runs", "failures", "rate", "rate_low", "rate_high"].map(str::to_owned));
        header.extend(
            names.iter().flat_map(|name| {
                ["median", "min", "max", "count"].map(|it| format!("{name}_{it}"))
            }),
        );
        let rows = self.rows.iter().map(|row| {
            let Interval { hits, runs, low, high } = row.failures;
            let rate =
                [Some(runs as f64), Some(hits as f64), row.failures.share(), Some(low), Some(high)];
            let spreads = names.iter().map(|name| row.number(name));
            let spreads = spreads.flat_map(|it| {
                it.map_or([None; 4], |it| [it.median, it.min, it.max, it.count as f64].map(Some))
            });
            let numbers =
                rate.into_iter().chain(spreads).map(|it| it.map_or_default(|it| it.to_string()));
            Vec::from_iter(row.levels.iter().map(|it| it.1.clone()).chain(numbers))
        });
        let mut writer = csv::Writer::from_writer(Vec::new());
        for record in [header].into_iter().chain(rows) {
            writer.write_record(record).expect("all rows have the same columns");
        }
        String::from_utf8(writer.into_inner().expect("it writes to memory"))
            .expect("all fields are text")
    }

    /// Returns the table as JSON, in which `levels` and `numbers` are objects.
    pub fn to_json(&self) -> String {
        let row = |Row { levels, failures, numbers, first_failure }: &Row| {
            let first = first_failure
                .as_ref()
                .map(|it| serde_json::json!({ "message": it.0, "schedule": it.1 }));
            serde_json::json!({
                "levels": Value::from_iter(levels.iter().cloned()),
                "runs": failures.runs,
                "failures": failures.hits,
                "rate": { "value": failures.share(), "low": failures.low, "high": failures.high },
                "numbers": Value::from_iter(numbers.iter().map(|it| (it.0.clone(), serde_json::json!(it.1)))),
                "first_failure": first,
            })
        };
        let rows = Value::from_iter(self.rows.iter().map(row));
        format!(
            "{:#}\n",
            serde_json::json!({ "format": FORMAT, "rows": rows, "remarks": self.remarks })
        )
    }

    fn factor_names(&self) -> Vec<String> {
        self.rows.iter().take(1).flat_map(|row| &row.levels).map(|it| it.0.clone()).collect()
    }

    fn number_names(&self) -> Vec<String> {
        distinct(self.rows.iter().flat_map(|row| &row.numbers).map(|it| &it.0))
    }
}

/// Shows at least three digits, and all before the point.
fn round(number: f64) -> f64 {
    let scale = 10_f64.powi((2 - number.abs().log10().floor().clamp(-300.0, 2.0) as i32).max(0));
    (number * scale).round() / scale
}

fn describe(Spread { median, min, max, count }: Spread, passed: usize) -> String {
    let [median, min, max] = [median, min, max].map(round);
    let range = if min < max { format!(" ({min} to {max})") } else { String::new() };
    let share =
        if count < passed { format!(" in only {count} of {passed} runs") } else { String::new() };
    format!("{median}{range}{share}")
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.number_names();
        let mut lines =
            vec![[self.factor_names(), vec!["failures".to_owned()], names.clone()].concat()];
        for row in &self.rows {
            let passed = (row.failures.runs - row.failures.hits) as usize;
            let spread =
                |name: &String| row.number(name).map_or("-".to_owned(), |it| describe(it, passed));
            let levels = row.levels.iter().map(|it| it.1.clone());
            lines.push(
                levels.chain([row.failures.to_string()]).chain(names.iter().map(spread)).collect(),
            );
        }
        let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max();
        for line in &lines {
            let padded = line
                .iter()
                .enumerate()
                .map(|(column, text)| format!("{text:0$}  ", width(column).unwrap_or(0)));
            writeln!(f, "{}", String::from_iter(padded).trim_end())?;
        }
        self.remarks.iter().try_for_each(|remark| writeln!(f, "{remark}"))
    }
}

#[test]
fn numbers_have_the_paths_of_their_fields() {
    let value = serde_json::json!({ "a": [1, null], "b": { "secs": 2, "nanos": 500_000_000 }, "c": true, "d": "x" });
    assert_eq!(format!("{:?}", numbers(&value, "")), r#"[("a.0", 1.0), ("b", 2.5), ("c", 1.0)]"#);
    assert_eq!(numbers(&7.into(), ""), [(VALUE.to_owned(), 7.0)]);
    assert_eq!([0.0, 0.012_345, 12.345, -12_345.6].map(round), [0.0, 0.0123, 12.3, -12_346.0]);
}
