//! Reads the operations that a client prints as lines of JSON, for the checker of linearizability.
//!
//! The lines have the keys of Jepsen's histories. A line is read at the moment at which it is written, so the time of
//! an operation is that of its two lines.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use harness_checkers::linearizability::Outcome;
use harness_checkers::linearizability::kv::{Compare, Keys, Reply, Request, Step};
use serde_json::Value;

use super::client_history::ClientHistory;

/// In a history, the first process of a client has the client's number, and each further one this much more.
const NUMBER_STEP: usize = 1000;
/// So many operations cannot begin and end at one moment, unless their lines were held back.
const INSTANT_MAX: usize = 20;

/// The operations of one client.
pub(super) struct Operations {
    history: ClientHistory,
    first: usize,
    /// The number of each of its processes, and the operation that this has open.
    processes: BTreeMap<String, (usize, Option<usize>)>,
    /// A moment, and the number of operations that have begun and ended at it.
    instant: (Duration, usize),
}

impl Operations {
    pub fn new(index: usize, history: ClientHistory) -> Self {
        let first = index + 1;
        Operations { history, first, processes: BTreeMap::new(), instant: Default::default() }
    }

    /// Records a line, if it is one of an operation.
    pub fn read(&mut self, line: &str) -> Result<(), String> {
        let wrong = |why: &str| format!("{why}: {line}");
        let entry = match serde_json::from_str::<Value>(line) {
            Ok(entry) if entry.get("f").is_some() || entry["type"] == "invoke" => entry,
            Err(_)
                if line.starts_with('{') && ["\"f\"", "'f'"].iter().any(|it| line.contains(it)) =>
            {
                return Err(wrong(
                    "an operation has to be one line of JSON, of at most 4096 bytes",
                ));
            }
            _ => return Ok(()),
        };
        let next = self.first + NUMBER_STEP * self.processes.len();
        let (number, open) =
            self.processes.entry(entry["process"].to_string()).or_insert((next, None));
        let kind = entry["type"].as_str().unwrap_or_default();
        if kind == "invoke" {
            *open = Some(
                self.history.begin_operation(*number as u32, &request(&entry).map_err(wrong)?),
            );
            return Ok(());
        }
        if !["ok", "fail", "info"].contains(&kind) {
            return Err(wrong("`type` has to be invoke, ok, fail or info"));
        }
        let index =
            open.take().ok_or_else(|| wrong("its `process` has no line with the type invoke"))?;
        let operation = self.history.data().operations[index].clone();
        let now = self.history.moment();
        let reply = match &operation.request.success[..] {
            [Step::Get(Keys::One(key))] => Reply::Got(
                bytes(&entry["value"]).map(|value| (key.clone(), value)).into_iter().collect(),
            ),
            _ => Reply::Put,
        };
        match kind {
            "ok" => self.history.end_operation(index, Outcome::Ok(reply.into(), now)),
            "fail" => self.history.end_operation(index, Outcome::Failed),
            _ => {}
        }
        if kind == "ok" && operation.called.at == now.at {
            self.instant = (now.at, if self.instant.0 == now.at { self.instant.1 + 1 } else { 1 });
        }
        match self.instant.1 < INSTANT_MAX {
            true => Ok(()),
            false => Err("its operations take no time; flush the output after each line, and sleep between two operations".to_owned()),
        }
    }
}

fn request(entry: &Value) -> Result<Request, &'static str> {
    let key = bytes(&entry["key"]).unwrap_or_else(|| Bytes::from_static(b"register"));
    let put =
        |value| Ok(Step::Put(key.clone(), bytes(value).ok_or("the value to write is missing")?));
    match (entry["f"].as_str(), entry["value"].as_array().map(Vec::as_slice)) {
        (Some("read"), _) => Ok(Step::Get(Keys::One(key)).into()),
        (Some("write"), _) => put(&entry["value"]).map(Request::from),
        (Some("cas"), Some([old, new])) => {
            let compare = bytes(old).map_or(Compare::Exists(key.clone(), false), |old| {
                Compare::Value(key.clone(), old)
            });
            Ok(Request { compare: vec![compare], success: vec![put(new)?], failure: Vec::new() })
        }
        (Some("cas"), _) => Err("the `value` of cas has to be [OLD, NEW]"),
        _ => Err("`f` has to be read, write or cas"),
    }
}

/// Returns a key or a value. Stores return as text what was written as a number, so the two are equal.
fn bytes(value: &Value) -> Option<Bytes> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone().into()),
        other => Some(other.to_string().into()),
    }
}

#[cfg(test)]
mod tests {
    use harness_checkers::linearizability::{self, Verdict};

    use super::*;

    /// Returns whether the lines are linearizable.
    fn check(lines: &[&str]) -> Result<bool, String> {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.expect("a runtime").block_on(async {
            let history = ClientHistory::new(None);
            let mut operations = Operations::new(0, history.clone());
            lines.iter().try_for_each(|line| operations.read(line))?;
            let report =
                linearizability::check(&history.data().operations, linearizability::BUDGET);
            Ok(matches!(report.verdict, Verdict::Linearizable))
        })
    }

    const WRITE: &str = r#"{"type": "invoke", "f": "write", "key": "a", "value": 1}"#;
    const READ: &str = r#"{"type": "invoke", "f": "read", "key": "a", "process": 2}"#;

    #[test]
    fn read_has_to_see_a_write_that_has_ended() {
        let history = |end: &str, value: &str| {
            let end = format!(r#"{{"type": "{end}", "f": "write"}}"#);
            let read = format!(r#"{{"type": "ok", "f": "read", "value": {value}, "process": 2}}"#);
            check(&[WRITE, "a line of a log", r#"{"level": "info"}"#, &end, READ, &read])
                .expect("valid lines")
        };
        let seen = ["ok", "fail", "info"].map(|end| [history(end, "\"1\""), history(end, "null")]);
        assert_eq!(seen, [[true, false], [false, true], [true, true]]);
    }

    #[test]
    fn cas_succeeds_only_with_the_old_value() {
        let ok = r#"{"type": "ok", "f": "cas"}"#;
        let cas = |value: &str| format!(r#"{{"type": "invoke", "f": "cas", "value": {value}}}"#);
        assert_eq!(check(&[&cas("[null, 1]"), ok, &cas("[1, 2]"), ok]), Ok(true));
        assert_eq!(check(&[&cas("[null, 1]"), ok, &cas("[2, 3]"), ok]), Ok(false));
    }

    #[test]
    fn wrong_line_is_an_error() {
        let ok = r#"{"type": "ok", "f": "write"}"#;
        for (lines, expected) in [
            (vec![ok], "no line with the type invoke"),
            (vec![r#"{"type": "invoke", "f": "append"}"#], "read, write or cas"),
            (vec![r#"{"type": "begin", "f": "read"}"#], "invoke, ok, fail or info"),
            (vec![&WRITE[..40]], "one line of JSON"),
            (vec!["{'type': 'invoke', 'f': 'read'}"], "one line of JSON"),
            ([WRITE, ok].repeat(INSTANT_MAX), "flush the output"),
        ] {
            assert!(check(&lines).is_err_and(|error| error.contains(expected)), "{expected}");
        }
    }
}
