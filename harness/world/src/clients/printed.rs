//! The operations that the clients have printed: checks those of registers and sets.
//!
//! Only the whole history shows what a key is. One with an `add` is a set, and one with an operation that no checker
//! knows is not checked, because that operation may have changed it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use harness_checkers::linearizability::kv::{Compare, Keys, Reply, Request, Step};
use harness_checkers::linearizability::{self, Moment, Outcome};
use harness_checkers::set::{self, Addition};
use harness_env::Lock;
use harness_scenario::outcome::history::{Ending, History, Operation, Stamp};
use serde_json::{Deserializer, Value};

use super::client_history::ClientHistory;
use crate::base::wording::join_names;

/// The operations of all clients. Clones share them.
#[derive(Clone)]
pub(crate) struct Printed {
    pub history: ClientHistory,
    operations: Arc<Lock<History>>,
    /// The forms of lines that look like operations, and are not read.
    unread: Arc<Lock<BTreeSet<&'static str>>>,
}

fn on_register(all: &History, operation: &Operation) -> linearizability::Operation {
    let bytes = |text: &str| plain(text).map(|it| Bytes::from(it.into_owned()));
    let key = bytes(all.text(operation.key)).unwrap_or(Bytes::from_static(b"register"));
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
    linearizability::Operation { client: operation.client, request, called, outcome }
}

impl Printed {
    pub fn new(history: ClientHistory) -> Self {
        Printed { history, operations: Arc::default(), unread: Arc::default() }
    }

    pub fn operations(&self) -> MutexGuard<'_, History> {
        self.operations.lock()
    }

    pub(super) fn note_unread(&self, form: &'static str) {
        self.unread.lock().insert(form);
    }

    /// Checks the sets, and gives the operations of registers to the history. The acts have ended at `end`. Returns
    /// sentences on what was checked, and why a checker has no result, so that this is not taken for a success.
    pub fn check(&self, end: Moment) -> (Vec<String>, Option<&'static str>) {
        let (all, mut notes) = (self.operations(), Vec::new());
        let (mut unknown, mut sets) = (BTreeMap::new(), BTreeMap::<_, Vec<&Operation>>::new());
        let key = |operation: &Operation| plain(all.text(operation.key));
        for operation in &all.operations {
            match all.text(operation.f) {
                "read" | "write" | "cas" => {}
                "add" => _ = sets.entry(key(operation)).or_default(),
                other => _ = unknown.insert(key(operation), other),
            }
        }
        // An unknown operation without a key can concern any.
        let is_known =
            |it: &&Operation| !unknown.contains_key(&None) && !unknown.contains_key(&key(it));
        let mut registers = Vec::new();
        for operation in all.operations.iter().filter(is_known) {
            match sets.get_mut(&key(operation)) {
                Some(set) => set.push(operation),
                None => registers.push(on_register(&all, operation)),
            }
        }
        sets.retain(|_, operations| !operations.is_empty());
        let (mut checked, mut unchecked) = (0, BTreeMap::<_, Vec<String>>::new());
        for (key, operations) in &sets {
            let name = key.as_ref().map_or("the set".to_owned(), |key| format!("the set {key}"));
            match self.check_set(&all, &name, operations, end) {
                Ok(count) => checked += count,
                Err(why) => unchecked.entry(why).or_default().push(name),
            }
        }
        let mut obstacle = unchecked.keys().next().copied();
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
            let names = BTreeSet::from_iter(unknown.into_values().map(|it| format!("`{it}`")));
            let names = Vec::from_iter(names).join(", ");
            notes.push(format!("not checked: the keys of the operations {names}, unless a [[check]] reads them in $HISTORY"));
        }
        let operations = &mut self.history.data().operations;
        if !registers.is_empty() && registers.iter().all(|it| it.answer().is_none()) {
            obstacle.get_or_insert("no operation on a register has succeeded");
        }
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
        (notes, obstacle)
    }

    /// Returns the number of elements that the last read had to have, or why the set cannot be checked.
    fn check_set(
        &self,
        all: &History,
        name: &str,
        own: &[&Operation],
        end: Moment,
    ) -> Result<usize, &'static str> {
        let with = |f: &'static str| own.iter().copied().filter(move |it| all.text(it.f) == f);
        if with("write").chain(with("cas")).next().is_some() {
            return Err("the set also has a `write` or a `cas`");
        }
        // During a fault, a read can be stale although nothing is lost.
        let mut reads = with("read").filter(|it| it.called.order > end.order).rev();
        let (read, elements) = reads
            .find_map(|it| Some((it, all.text(it.ended(Ending::Ok)?.value))))
            .ok_or("no read of the set has succeeded after the last act")?;
        if !elements.starts_with('[') {
            return Err("the last read of the set returns no list");
        }
        let addition = |it: &Operation| match it.ended(Ending::Ok) {
            Some(end) if end.at.order < read.called.order => Addition::Acknowledged,
            _ if it.ended(Ending::Fail).is_some() => Addition::Failed,
            _ => Addition::Possible,
        };
        let element = |text| plain(text).unwrap_or(text.into());
        let additions = Vec::from_iter(with("add").map(|it| (element(all.text(it.value)), it)));
        let elements = Vec::from_iter(items(elements).map(element));
        let (found, places) = set::check(
            name,
            additions.iter().map(|(value, it)| (value.as_bytes(), addition(it))),
            elements.iter().map(|it| it.as_bytes()),
        );
        let culprits = places.into_iter().map(|place| additions[place].1);
        let culprits = culprits.chain((!found.is_empty()).then_some(read));
        let mut data = self.history.data();
        data.culprits.extend(culprits.map(|it| it.called.order));
        data.violations.extend(found);
        Ok(additions.iter().filter(|it| addition(it.1) == Addition::Acknowledged).count())
    }

    /// Returns the operations after all checks, with a mark on those of the violations.
    pub fn finish(self) -> History {
        let mut all = std::mem::take(&mut *self.operations());
        for order in &self.history.data().culprits {
            if let Ok(index) = all.operations.binary_search_by_key(order, |it| it.called.order) {
                all.operations[index].is_culprit = true;
            }
        }
        all
    }
}

/// Returns the items of a list that `serde_json` has written. A tree of the whole list would need much memory.
fn items(list: &str) -> impl Iterator<Item = &str> {
    let mut rest = list;
    std::iter::from_fn(move || {
        let after = rest.get(1..)?;
        let mut values = Deserializer::from_str(after).into_iter::<Value>();
        values.next()?.ok()?;
        let item;
        (item, rest) = after.split_at(values.byte_offset());
        Some(item)
    })
}

/// Returns a key or a value from its JSON. Stores return as text or as `1.0` what was written as `1`, so these are
/// equal.
pub(super) fn plain(json: &str) -> Option<Cow<'_, str>> {
    match json.strip_prefix('"').and_then(|it| it.strip_suffix('"')) {
        Some(text) if text.contains('\\') => {
            serde_json::from_str::<String>(json).ok().map(Cow::Owned)
        }
        Some(text) => Some(text.into()),
        None => (json != "null").then(|| json.trim_end_matches(".0").into()),
    }
}
