//! What a run has written, for its report: the fields that each request changed, and the objects in the end.

use std::collections::BTreeMap;
use std::sync::Arc;

use apimachinery::Resource;
use serde_json::Value;

use crate::operator::compare::end_state::{EndState, describe};
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::fields::{changed, dotted, flatten};
use crate::operator::state::mirror::Change;
use crate::operator::state::objects::{Objects, Stored};
use crate::search::Entry;

/// The number of writes of a run that a report can compare.
const WRITES_MAX: usize = 2000;

/// The fields that every new object has.
const IDENTITY: [&str; 5] = [
    "/apiVersion",
    "/kind",
    "/metadata/name",
    "/metadata/namespace",
    "/metadata/creationTimestamp",
];

/// Adds to each request that has changed an object the compared fields that it has set.
pub(crate) fn annotate(
    history: &mut [Entry],
    changes: &[Change],
    state: &EndState,
    tolerance: &Tolerance,
) {
    let (mut by_revision, mut by_uid) = (BTreeMap::new(), BTreeMap::new());
    for (index, entry) in history.iter().enumerate().rev() {
        let Some(api) = entry.api() else { continue };
        // A later write without effect has the same revision in its answer.
        by_revision.extend(api.revision.map(|revision| (revision, index)));
        by_uid.extend(api.deleted.iter().map(|uid| (uid.clone(), index)));
    }
    let names = state.names_in_writes(tolerance);
    let writers = changes.iter().filter_map(|change| {
        let index = match &change.after {
            Some(after) => by_revision.get(&after.revision?),
            None => by_uid.get(change.object().uid()?),
        };
        Some((change, *index?))
    });
    for (change, index) in writers.take(WRITES_MAX) {
        let entry = &mut history[index];
        if entry.at > change.at || entry.changes.is_some() || entry.is_lock {
            continue;
        }
        let group = names.replace(&tolerance.stable_key(&change.key, change.object().value()));
        let fields = |stored: Option<&Stored>| {
            let stored = stored.filter(|_| entry.moment.verb != "DELETE");
            let fields = stored.map(|it| flatten(&change.key, it.value(), &names));
            tolerance.apply(&group, fields.unwrap_or_default())
        };
        let (before, after) = (fields(change.before.as_deref()), fields(change.after.as_deref()));
        let value = |place: &String| after.get(place).map(|values| describe(values));
        let places = changed(&before, &after).filter(|it| !IDENTITY.contains(&it.as_str()));
        entry.changes = Some(places.map(|it| (dotted(it), value(it))).collect());
    }
    for entry in history.iter_mut().filter(|it| it.is_release() && !it.is_lock) {
        entry.changes = Some([(dotted("/metadata/finalizers"), None)].into());
    }
}

/// Returns the objects that a run has written, as manifests.
pub(crate) fn show(state: &EndState) -> BTreeMap<String, Value> {
    let manifest = |(key, stored): (&String, &Arc<Stored>)| {
        let mut object = stored.value().clone();
        if let Some(metadata) = object.get_mut("metadata").and_then(|it| it.as_object_mut()) {
            metadata.remove("managedFields");
        }
        if let Some((fields, kind)) = object.as_object_mut().zip(kind(key, &state.objects)) {
            fields.insert("kind".to_owned(), kind);
        }
        (key.clone(), object)
    };
    state.written().map(manifest).collect()
}

/// Returns the kind of an object, which the apiserver does not store.
fn kind(key: &str, objects: &Objects) -> Option<Value> {
    let (first, rest) = key.split_once('/')?;
    let plural = if first.contains('.') { rest.split('/').next()? } else { first };
    if let Some(definition) = objects.get(&format!("customresourcedefinitions/{plural}.{first}")) {
        return Some(definition["spec"]["names"]["kind"].clone());
    }
    Resource::builtin().iter().find(|it| it.plural == plural).map(|it| it.kind.as_str().into())
}
