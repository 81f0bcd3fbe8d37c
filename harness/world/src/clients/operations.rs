//! Reads the operations that a client prints as lines of JSON.
//!
//! The lines have the keys of Jepsen's histories. A line is read at the moment at which it is written, so the time of
//! an operation is that of its two lines.

use std::collections::BTreeMap;

use harness_scenario::outcome::history::{End, Ending, Operation, Stamp};
use serde_json::Value;

use super::printed::{Printed, plain};

/// In a violation, the first process of a client has the client's number, and each further one this much more.
const NUMBER_STEP: usize = 1000;
/// So many operations cannot begin and end at one moment, unless their lines were held back.
const INSTANT_MAX: usize = 20;
/// The values of `type`.
const TYPES: [&str; 4] = ["invoke", "ok", "fail", "info"];
/// Names that a client may have used for `key` and `value`. To take them for missing would give false violations.
const MISNOMERS: [(&str, &[&str]); 2] =
    [("key", &["k", "register"]), ("value", &["v", "val", "values", "result"])];

/// The operations of one client.
pub(super) struct Operations {
    printed: Printed,
    first: usize,
    /// Each of its processes, by the value of `process`.
    processes: BTreeMap<String, Process>,
    /// A moment, and the number of operations that have begun and ended at it.
    instant: (u64, usize),
}

struct Process {
    number: usize,
    /// The operation that it has open.
    open: Option<usize>,
    /// Whether that has begun before the one before it had ended, as after a restart of the client.
    has_overlap: bool,
    /// Its number in the export, while the results of all its operations are known.
    exported: Option<u32>,
}

impl Operations {
    pub fn new(index: usize, printed: Printed) -> Self {
        let first = index + 1;
        Operations { printed, first, processes: BTreeMap::new(), instant: Default::default() }
    }

    /// Records a line, if it is one of an operation.
    ///
    /// # Errors
    /// The operation is malformed.
    pub fn read(&mut self, line: &str) -> Result<(), String> {
        let wrong = |why: String| {
            let shown: String = line.chars().take(300).collect();
            format!("{why}: {shown}{}", if shown.len() < line.len() { "…" } else { "" })
        };
        let entry: Option<Value> = serde_json::from_str(line).ok();
        let is_operation =
            |it: &&Value| it.get("f").is_some() && TYPES.iter().any(|kind| it["type"] == *kind);
        if let Some(entry) = entry.as_ref().filter(is_operation) {
            return self.record(entry).map_err(wrong);
        }
        let text: String = line.split_whitespace().collect();
        let has = |form: &str| TYPES.iter().any(|kind| text.contains(&form.replace("TYPE", kind)));
        let is_json = has(r#""type":"TYPE""#) && text.contains(r#""f":"#);
        let form = match &entry {
            None if is_json && line.starts_with('{') => {
                return Err(wrong("an operation has to be one line of JSON".to_owned()));
            }
            None if is_json => "JSON behind other text",
            None if has(":type:TYPE") && text.contains(":f:") => "EDN",
            None if has("'type':'TYPE'") && text.contains("'f':") => "a dictionary of Python",
            Some(Value::Array(_)) if is_json => "a list of JSON objects",
            Some(entry) if entry["type"] == "invoke" => "JSON without `f`",
            Some(entry) if entry.get("f").is_some() && has(r#""type":":TYPE""#) => {
                "JSON with a colon before the `type`"
            }
            _ => return Ok(()),
        };
        self.printed.note_unread(form);
        Ok(())
    }

    fn record(&mut self, entry: &Value) -> Result<(), String> {
        let (key, value) = (&entry["key"], &entry["value"]);
        let f = entry["f"].as_str().ok_or("`f` has to be text")?;
        let is_checked = ["read", "write", "cas", "add"].contains(&f);
        for (name, others) in MISNOMERS.iter().filter(|it| is_checked && entry.get(it.0).is_none())
        {
            let is_needed = *name == "key" || (f == "read") == (entry["type"] == "ok");
            if let Some(other) = others.iter().find(|it| is_needed && entry.get(it).is_some()) {
                return Err(format!("write `{name}` in place of `{other}`"));
            }
        }
        let next = self.first + NUMBER_STEP * self.processes.len();
        let new = Process { number: next, open: None, has_overlap: false, exported: None };
        let Process { number, open, has_overlap, exported } =
            self.processes.entry(entry["process"].to_string()).or_insert(new);
        let (now, mut all) = (self.printed.history.moment(), self.printed.operations());
        let now = Stamp { order: now.order, nanos: now.at.as_nanos() as u64 };
        if entry["type"] == "invoke" {
            let is_pair = value.as_array().is_some_and(|it| it.len() == 2);
            let mistake = match f {
                "read" if is_pair && key.is_null() => {
                    "give `key` and `value` apart, and not as a pair"
                }
                "write" | "add" if value.is_null() => "the `value` is missing",
                "cas" if !is_pair || value[1].is_null() => {
                    "the `value` of cas has to be [OLD, NEW]"
                }
                _ => "",
            };
            if !mistake.is_empty() {
                return Err(mistake.to_owned());
            }
            let process = exported.take().unwrap_or(all.processes);
            all.processes = all.processes.max(process + 1);
            let operation = Operation {
                client: *number as u32,
                process,
                f: all.store_name(f)?,
                key: all.store_name(&key.to_string())?,
                value: all.store(&value.to_string())?,
                called: now,
                end: None,
                is_culprit: false,
            };
            *has_overlap = open.replace(all.begin(operation)).is_some();
            return Ok(());
        }
        let Some(index) = open.take() else {
            // Jepsen's nemesis prints only `info`.
            let is_remark = entry["type"] == "info" && !is_checked;
            return is_remark
                .then_some(())
                .ok_or("its `process` has no line with the type invoke".to_owned());
        };
        let operation = all.operations[index].clone();
        let has_key = || key.is_null() || all.text(operation.key) == key.to_string().as_str();
        // The end of a lone write can have the answer of the store as its value.
        let repeats_value = f == "add" || (*has_overlap && ["write", "cas"].contains(&f));
        let is_same = || plain(all.text(operation.value)) == plain(&value.to_string());
        let has_other_value = repeats_value && !value.is_null() && !is_same();
        if all.text(operation.f) != f || !has_key() || has_other_value {
            let why = "it does not end the open operation of its process; give concurrent operations a `process` each";
            return Err(why.to_owned());
        }
        let kind = Ending::ALL.into_iter().find(|kind| entry["type"] == kind.name());
        let kind = kind.expect("it is no call");
        let has_value = f == "read" || !value.is_null();
        let value = if has_value { all.store(&value.to_string())? } else { operation.value };
        all.end(index, End { kind, value, at: now });
        *exported = (kind != Ending::Info).then_some(operation.process);
        if kind == Ending::Ok && operation.called.nanos == now.nanos {
            let before = if self.instant.0 == now.nanos { self.instant.1 } else { 0 };
            self.instant = (now.nanos, before + 1);
        }
        match self.instant.1 < INSTANT_MAX {
            true => Ok(()),
            false => Err("its operations take no time; flush the output after each line, and sleep between two operations".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests;
