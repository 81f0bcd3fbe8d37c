//! Checks of Jobs that `data/rules/workloads.txt` cannot express.

use serde_json::{Map, Value};

use super::formats;
use super::scope::{Function, Scope};
use crate::prepare::job_labels;
use crate::selector::Selector;
use crate::{items, text_of};

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("exit_codes", exit_codes),
    ("generated_labels", generated_labels),
    ("host_names", host_names),
    ("indexes", indexes),
    ("restarts_never", |scope| {
        if scope.value["restartPolicy"] == "Always" {
            scope.required(".restartPolicy", "valid values: \"OnFailure\", \"Never\"");
        }
    }),
    ("success_rules", success_rules),
];

/// Without `manualSelector`, a Job selects exactly its own pods.
fn generated_labels(scope: &mut Scope<'_>) {
    let labels = &scope.value["template"]["metadata"]["labels"];
    let mut expected = Map::new();
    for (key, value) in job_labels(scope.object) {
        if labels[key] != value {
            let why = format!("must be '{}'", value.as_str().unwrap_or_default());
            scope.invalid(format_args!(".template.metadata.labels[{key}]"), labels, &why);
        }
        expected.insert(key.to_string(), value);
    }
    let selector = &scope.value["selector"];
    if !Selector::of_labels(selector).matches_labels(&expected.into()) {
        scope.invalid(".selector", selector, "`selector` not auto-generated");
    }
}

/// The pods of an indexed Job have their index in their host name.
fn host_names(scope: &mut Scope<'_>) {
    let completions = scope.object["spec"]["completions"].as_i64().unwrap_or(1);
    let last = format!("{}-{}", scope.text(), completions.saturating_sub(1));
    if !formats::label(&last).is_empty() {
        let why = format!("will not able to create pod with invalid DNS label: {last}");
        scope.invalid("", scope.value, &why);
    }
}

fn exit_codes(scope: &mut Scope<'_>) {
    if !items(scope.value).map(Value::as_i64).is_sorted() {
        scope.invalid("", scope.value, "must be ordered");
    }
}

/// Parses a text such as `1,3-5` into the first and last index of each range.
fn ranges(text: &str, completions: i64) -> Result<Vec<(i64, i64)>, String> {
    let index = |text: &str| match text.parse::<i64>() {
        Ok(index) if index < completions => Ok(index),
        Ok(_) => Err(format!("too large index: {text:?}")),
        Err(_) => Err(format!("cannot convert string to integer for index: {text:?}")),
    };
    let after = |previous: i64, current: i64| match previous < current {
        true => Ok(current),
        false => Err(format!("non-increasing order, previous: {previous}, current: {current}")),
    };
    let mut ranges: Vec<(i64, i64)> = Vec::new();
    for part in text.split(',').filter(|_| !text.is_empty()) {
        let (first, last) = part.split_once('-').map_or((part, None), |(a, b)| (a, Some(b)));
        let first = after(ranges.last().map_or(-1, |(_, last)| *last), index(first)?)?;
        ranges.push((first, last.map_or(Ok(first), |last| after(first, index(last)?))?));
    }
    Ok(ranges)
}

/// Reads the ranges in a field, or reports why it has none.
fn read(scope: &mut Scope<'_>, path: &str, of: &Value, field: &str, end: i64) -> Vec<(i64, i64)> {
    ranges(text_of(of, field), end).unwrap_or_else(|why| {
        let why = format!("error parsing {field}: {why}");
        scope.invalid(format_args!("{path}.{field}"), &of[field], &why);
        Vec::new()
    })
}

fn success_rules(scope: &mut Scope<'_>) {
    let completions = scope.parent["completions"].as_i64().unwrap_or(0);
    for (index, rule) in items(scope.value).enumerate() {
        let path = format!("[{index}]");
        let ranges = read(scope, &path, rule, "succeededIndexes", completions);
        let total: i64 = ranges.iter().map(|(first, last)| last - first + 1).sum();
        let count = rule["succeededCount"].as_i64().unwrap_or(0);
        let why = if count > completions {
            format!("{completions} (the number of specified completions)")
        } else if rule["succeededIndexes"].is_string() && count > total {
            format!("{total} (the number of indexes in the specified succeededIndexes field)")
        } else {
            continue;
        };
        let why = format!("must be less than or equal to {why}");
        scope.invalid(format_args!("{path}.succeededCount"), &count.into(), &why);
    }
}

/// No index in the status of a Job is both completed and failed.
fn indexes(scope: &mut Scope<'_>) {
    let status = scope.value;
    let Some(completions) = scope.object["spec"]["completions"].as_i64() else { return };
    let fields = ["completedIndexes", "failedIndexes"];
    if fields.iter().all(|field| status[field] == scope.old[field]) {
        return;
    }
    let mut all = fields.map(|field| read(scope, "", status, field, completions)).concat();
    all.sort_unstable();
    if let Some(pair) = all.windows(2).find(|pair| pair[1].0 <= pair[0].1) {
        let why = format!("failedIndexes and completedIndexes overlap at index: {}", pair[1].0);
        scope.invalid(".failedIndexes", &status["failedIndexes"], &why);
    }
}
