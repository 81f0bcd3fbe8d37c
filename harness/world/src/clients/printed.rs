//! The operations that the clients have printed: checks those of registers and sets, and exports all.
//!
//! Only the whole history shows what a key is. One with an `add` is a set, and one with an operation that no checker
//! knows is not checked, because that operation may have changed it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::{Arc, MutexGuard};

use bytes::Bytes;
use harness_checkers::linearizability::kv::{Compare, Keys, Reply, Request, Step};
use harness_checkers::linearizability::{self, Moment, Outcome};
use harness_checkers::set::{self, Addition};
use harness_env::Lock;
use serde_json::{Value, json};

use super::client_history::ClientHistory;
use crate::base::wording::join_names;

/// An operation. Its values are texts of JSON, which need less memory than trees.
pub(super) struct Operation {
    pub client: u32,
    pub f: Box<str>,
    pub key: Value,
    pub value: Box<str>,
    pub called: Moment,
    pub end: Option<End>,
}

/// The second line of an operation.
pub(super) struct End {
    /// `ok`, `fail` or `info`.
    pub kind: &'static str,
    /// None if it has that of the first line.
    pub value: Option<Box<str>>,
    pub at: Moment,
}

/// The operations of all clients. Clones share them.
#[derive(Clone)]
pub(crate) struct Printed {
    pub history: ClientHistory,
    operations: Arc<Lock<Vec<Operation>>>,
    /// The forms of lines that look like operations, and are not read.
    unread: Arc<Lock<BTreeSet<&'static str>>>,
}

impl Operation {
    /// Returns its end, if it has succeeded.
    fn ok(&self) -> Option<&End> {
        self.end.as_ref().filter(|end| end.kind == "ok")
    }

    fn has_failed(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end.kind == "fail")
    }

    fn result(&self) -> Value {
        self.ok().and_then(|end| end.value.as_deref()).map(parse).unwrap_or_default()
    }

    fn on_register(&self) -> linearizability::Operation {
        let key = bytes(&self.key).unwrap_or(Bytes::from_static(b"register"));
        let (value, mut reply) = (parse(&self.value), Reply::Put);
        let put = |value| Step::Put(key.clone(), bytes(value).unwrap_or_default());
        let request = match &*self.f {
            "write" => put(&value).into(),
            "cas" => {
                let compare = bytes(&value[0]).map_or(Compare::Exists(key.clone(), false), |old| {
                    Compare::Value(key.clone(), old)
                });
                Request {
                    compare: vec![compare],
                    success: vec![put(&value[1])],
                    failure: Vec::new(),
                }
            }
            _ => {
                reply =
                    Reply::Got(Vec::from_iter(bytes(&self.result()).map(|it| (key.clone(), it))));
                Step::Get(Keys::One(key.clone())).into()
            }
        };
        let outcome = match self.ok() {
            Some(end) => Outcome::Ok(reply.into(), end.at),
            None if self.has_failed() => Outcome::Failed,
            None => Outcome::Unknown,
        };
        linearizability::Operation { client: self.client, request, called: self.called, outcome }
    }
}

impl Printed {
    pub fn new(history: ClientHistory) -> Self {
        Printed { history, operations: Arc::default(), unread: Arc::default() }
    }

    pub(super) fn operations(&self) -> MutexGuard<'_, Vec<Operation>> {
        self.operations.lock()
    }

    pub(super) fn note_unread(&self, form: &'static str) {
        self.unread.lock().insert(form);
    }

    /// Checks the sets, and gives the operations of registers to the history. The acts have ended at `end`. Returns
    /// sentences on what was checked, so that a run without a check is not taken for a success.
    pub fn check(&self, end: Moment) -> Vec<String> {
        let (all, mut notes) = (self.operations(), Vec::new());
        let (mut unknown, mut sets) = (BTreeMap::new(), BTreeMap::<_, Vec<&Operation>>::new());
        for operation in all.iter() {
            match &*operation.f {
                "read" | "write" | "cas" => {}
                "add" => _ = sets.entry(bytes(&operation.key)).or_default(),
                other => _ = unknown.insert(bytes(&operation.key), format!("`{other}`")),
            }
        }
        // An unknown operation without a key can concern any.
        let is_known = |it: &&Operation| {
            !unknown.contains_key(&None) && !unknown.contains_key(&bytes(&it.key))
        };
        let mut registers = Vec::new();
        for operation in all.iter().filter(is_known) {
            match sets.get_mut(&bytes(&operation.key)) {
                Some(set) => set.push(operation),
                None => registers.push(operation.on_register()),
            }
        }
        sets.retain(|_, operations| !operations.is_empty());
        let (mut checked, mut unchecked) = (0, BTreeMap::<_, Vec<String>>::new());
        for (key, operations) in &sets {
            let name = key.as_ref().map_or("the set".to_owned(), |key| {
                format!("the set {}", String::from_utf8_lossy(key))
            });
            match self.check_set(&name, operations, end) {
                Ok(count) => checked += count,
                Err(why) => unchecked.entry(why).or_default().push(name),
            }
        }
        for (why, mut names) in unchecked {
            let more = names.split_off(names.len().min(3)).len();
            names.extend((more > 0).then(|| format!("{more} more")));
            notes.push(format!("not checked: {}, because {why}", join_names(&names)));
        }
        let place = if sets.len() == 1 { "the set" } else { "sets" };
        notes.extend(
            (checked > 0)
                .then(|| format!("acknowledged elements that are checked in {place}: {checked}")),
        );
        if !unknown.is_empty() {
            let names = Vec::from_iter(BTreeSet::from_iter(unknown.into_values())).join(", ");
            notes.push(format!("not checked: the keys of the operations {names}; a [[check]] can read them in $HISTORY"));
        }
        let operations = &mut self.history.data().operations;
        operations.extend(registers);
        match operations.iter().filter(|it| it.answer().is_some()).count() {
            0 if !notes.is_empty() => {}
            0 => notes.push("linearizability is not checked: no client has printed an operation that succeeded. If one should have, \
                see that it flushes its output".to_owned()),
            count => notes.push(format!("operations that succeeded and are checked for linearizability: {count}")),
        }
        let unread = |form| {
            format!(
                "a client prints lines that look like operations, but they are {form}, which is not read"
            )
        };
        notes.extend(self.unread.lock().iter().map(unread));
        notes
    }

    /// Returns the number of elements that the last read had to have, or why the set cannot be checked.
    fn check_set(
        &self,
        name: &str,
        all: &[&Operation],
        end: Moment,
    ) -> Result<usize, &'static str> {
        if all.iter().any(|it| matches!(&*it.f, "write" | "cas")) {
            return Err("it also has a `write` or a `cas`");
        }
        // During a fault, a read can be stale although nothing is lost.
        let mut reads = all.iter().filter(|it| &*it.f == "read" && it.called.order > end.order);
        let read = reads
            .rfind(|it| it.ok().is_some())
            .ok_or("no read of it has succeeded after the last act")?;
        let Value::Array(elements) = read.result() else {
            return Err("its last read returns no list");
        };
        let addition = |it: &Operation| match it.ok() {
            Some(end) if end.at.order < read.called.order => Addition::Acknowledged,
            _ if it.has_failed() => Addition::Failed,
            _ => Addition::Possible,
        };
        let additions = all.iter().filter(|it| &*it.f == "add");
        let additions = Vec::from_iter(
            additions.filter_map(|it| Some((bytes(&parse(&it.value))?, addition(it)))),
        );
        let elements = Vec::from_iter(elements.iter().map(|it| bytes(it).unwrap_or("null".into())));
        let found = set::check(
            name,
            additions.iter().map(|(it, how)| (&it[..], *how)),
            elements.iter().map(|it| &it[..]),
        );
        self.history.data().violations.extend(found);
        Ok(additions.iter().filter(|it| it.1 == Addition::Acknowledged).count())
    }

    /// Returns the history as elle-cli reads it: a list with an object for each line.
    pub fn to_json(&self) -> String {
        let all = self.operations();
        // In Jepsen's histories, a process ends with an operation whose result is unknown.
        let (mut processes, mut count, mut lines) = (BTreeMap::new(), 0, Vec::new());
        for operation in all.iter() {
            let process = processes.remove(&operation.client).unwrap_or(count);
            count = count.max(process + 1);
            lines.push((operation.called, process, operation, None));
            let Some(end) = &operation.end else { continue };
            lines.push((end.at, process, operation, Some(end)));
            processes.extend((end.kind != "info").then_some((operation.client, process)));
        }
        lines.sort_by_key(|(moment, ..)| moment.order);
        let mut text = "[".to_owned();
        for (index, (moment, process, operation, end)) in lines.into_iter().enumerate() {
            let (time, kind) = (moment.at.as_nanos(), end.map_or("invoke", |end| end.kind));
            let (f, value) = (
                json!(operation.f),
                end.and_then(|it| it.value.as_ref()).unwrap_or(&operation.value),
            );
            let key = if operation.key.is_null() {
                String::new()
            } else {
                format!(r#","key":{}"#, operation.key)
            };
            text += if index == 0 { "\n" } else { ",\n" };
            let _ = write!(
                text,
                r#"{{"index":{index},"time":{time},"process":{process},"type":"{kind}","f":{f}{key},"value":{value}}}"#
            );
        }
        text + "\n]\n"
    }
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect("it was a part of a line")
}

/// Returns a key or a value. Stores return as text or as `1.0` what was written as `1`, so these are equal.
fn bytes(value: &Value) -> Option<Bytes> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone().into()),
        Value::Number(number) => Some(number.to_string().trim_end_matches(".0").to_owned().into()),
        other => Some(other.to_string().into()),
    }
}
