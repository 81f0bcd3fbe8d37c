//! Merges lists, and orders the result.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::{
    DIRECTIVE, Merger, SET_ORDER, failed, unknown_directive, without_directives, without_merge_key,
};
use crate::go;
use crate::schema::Type;
use crate::status::Status;

/// The number of list items that a merge may read. A patch reads an item a few times, unless it
/// repeats the item around its list.
const STEPS_MAX: usize = 3_000_000;
/// The length of an identity that counts as one more item.
const STEP_BYTES: usize = 64;

/// The index of the first item with each identity, by the JSON of the identity.
type Positions = BTreeMap<String, usize>;

/// Returns the identity of an item: the value of its merge key, or the item if the key is empty.
fn identity<'b>(item: &'b Value, key: &str) -> Result<&'b Value, Status> {
    if key.is_empty() {
        return Ok(item);
    }
    item.get(key).ok_or_else(|| without_merge_key(item, key))
}

impl<'a> Merger<'a> {
    /// Returns the identity of an item as JSON, and counts the item as read.
    fn read(&self, item: &Value, key: &str) -> Result<Option<String>, Status> {
        let text = if key.is_empty() { Some(item) } else { item.get(key) }.map(Value::to_string);
        self.steps.set(self.steps.get() + 1 + text.as_ref().map_or(0, String::len) / STEP_BYTES);
        if self.steps.get() > STEPS_MAX {
            let message = format!("the patch needs more than {STEPS_MAX} steps to merge its lists");
            return Err(Status::new(413, "RequestEntityTooLarge", message));
        }
        Ok(text)
    }

    fn identify(&self, item: &Value, key: &str) -> Result<String, Status> {
        self.read(item, key)?.ok_or_else(|| without_merge_key(item, key))
    }

    pub(super) fn positions(&self, items: &[Value], key: &str) -> Result<Positions, Status> {
        let mut positions = Positions::new();
        for (index, item) in items.iter().enumerate() {
            if let Some(identity) = self.read(item, key)? {
                positions.entry(identity).or_insert(index);
            }
        }
        Ok(positions)
    }

    pub(super) fn remove(
        &self,
        items: &mut Vec<Value>,
        key: &str,
        is_gone: impl Fn(&str) -> bool,
    ) -> Result<(), Status> {
        for item in std::mem::take(items) {
            if !self.read(&item, key)?.is_some_and(|identity| is_gone(&identity)) {
                items.push(item);
            }
        }
        Ok(())
    }

    /// Merges a list whose items have the type `item`.
    pub(super) fn merge_list(
        &self,
        item: &'a Type,
        key: &str,
        mut items: Vec<Value>,
        patch: &[Value],
    ) -> Result<Vec<Value>, Status> {
        let mut changes = Vec::with_capacity(patch.len());
        let (mut gone, mut is_replaced) = (BTreeSet::new(), false);
        for change in patch {
            match change.get(DIRECTIVE) {
                None => changes.push(change.clone()),
                Some(directive) => match directive.as_str() {
                    Some("delete") => {
                        gone.insert(self.identify(change, key)?);
                    }
                    Some("replace") => is_replaced = true,
                    Some("merge") => {
                        let why = "merging lists cannot yet be specified in the patch";
                        return Err(failed(why.to_string()));
                    }
                    _ => return Err(unknown_directive(directive, change)),
                },
            }
        }
        if is_replaced {
            return Ok(changes);
        }
        if !gone.is_empty() {
            self.remove(&mut items, key, |identity| gone.contains(identity))?;
        }
        let stored = self.positions(&items, key)?;
        let mut added = Positions::new();
        for change in &changes {
            let identity = self.identify(change, key)?;
            match (stored.get(&identity).or(added.get(&identity)).copied(), change) {
                (Some(index), Value::Object(change)) => {
                    let fields = match items[index].take() {
                        Value::Object(fields) => fields,
                        _ => Map::new(),
                    };
                    items[index] = self.merge_map(item, fields, change)?.into();
                }
                (Some(_), _) => {}
                (None, _) => {
                    added.insert(identity, items.len());
                    items.push(change.clone());
                }
            }
        }
        self.order(items, &changes, &stored, key)
    }

    /// Merges a list with `$setElementOrder`: `order` lists the identities of all items that the
    /// client knows.
    pub(super) fn merge_ordered(
        &self,
        ty: &'a Type,
        target: &mut Map<String, Value>,
        name: &str,
        patch: Option<&Value>,
        order: &Value,
    ) -> Result<(), Status> {
        let list = |value: Option<Value>| match value {
            None | Some(Value::Null) => Ok(Vec::new()),
            Some(Value::Array(items)) => Ok(items),
            Some(value) => Err(failed(format!(
                "expected a []interface {{}}, but received a {}",
                go::type_name(&value)
            ))),
        };
        let (order, stored) =
            (list(Some(order.clone()))?, list(target.get_mut(name).map(Value::take))?);
        let changes = list(patch.cloned())?;
        let (ty, key) = self.field(ty, name)?;
        let key = key.unwrap_or_default();
        check_order(&changes, &order, key)?;
        let positions = self.positions(&stored, key)?;
        let merged = match ty {
            _ if patch.is_none() => stored,
            Type::List(list) if !stored.is_empty() => {
                self.merge_list(&list.item, key, stored, &changes)?
            }
            _ => changes.iter().filter_map(without_directives).collect(),
        };
        if !merged.is_empty() || target.contains_key(name) {
            target.insert(name.to_string(), self.order(merged, &order, &positions, key)?.into());
        }
        Ok(())
    }

    /// Orders merged items: the items in `first` keep that order, all others the order in `stored`. An
    /// item that only the server has precedes an item of the patch only if it did so in `stored`.
    fn order(
        &self,
        items: Vec<Value>,
        first: &[Value],
        stored: &Positions,
        key: &str,
    ) -> Result<Vec<Value>, Status> {
        let first = self.positions(first, key)?;
        let (mut known, mut others) = (Vec::new(), Vec::new());
        for item in items {
            let identity = self.identify(&item, key)?;
            let before = stored.get(&identity).copied();
            match first.get(&identity).copied() {
                Some(index) => known.push((index, before, item)),
                None => others.push((before, item)),
            }
        }
        known.sort_by_key(|(index, ..)| *index);
        others.sort_by_key(|(before, _)| *before);
        let mut ordered = Vec::with_capacity(known.len() + others.len());
        let mut others = others.into_iter().peekable();
        for (_, before, item) in known {
            let was_before = |other: &Option<usize>| other.is_some() && *other < before;
            while let Some((_, other)) = others.next_if(|(other, _)| was_before(other)) {
                ordered.push(other);
            }
            ordered.push(item);
        }
        ordered.extend(others.map(|(_, item)| item));
        Ok(ordered)
    }
}

/// Checks that `order` has all items of the patch, in the same order.
fn check_order(changes: &[Value], order: &[Value], key: &str) -> Result<(), Status> {
    if changes.is_empty() || order.is_empty() {
        return Ok(());
    }
    let mut rest = order.iter();
    for change in changes.iter().filter(|change| change.get(DIRECTIVE).is_none()) {
        let wanted = identity(change, key)?;
        let mut is_found = false;
        for item in rest.by_ref() {
            if identity(item, key)? == wanted {
                is_found = true;
                break;
            }
        }
        if !is_found {
            let show = |items: &[Value]| go::plain(&items.to_vec().into());
            return Err(failed(format!(
                "The order in patch list:\n{}\n doesn't match {SET_ORDER} list:\n{}\n",
                show(changes),
                show(order)
            )));
        }
    }
    Ok(())
}
