//! Merges lists, and orders the result.

use serde_json::{Map, Value};

use super::{
    DIRECTIVE, Merger, SET_ORDER, failed, unknown_directive, without_directives, without_merge_key,
};
use crate::go;
use crate::schema::Type;
use crate::status::Status;

/// Returns the identity of an item: the value of its merge key, or the item if the key is empty.
fn identity<'b>(item: &'b Value, key: &str) -> Result<&'b Value, Status> {
    if key.is_empty() {
        return Ok(item);
    }
    item.get(key).ok_or_else(|| without_merge_key(item, key))
}

fn position(items: &[Value], wanted: &Value, key: &str) -> Option<usize> {
    items.iter().position(|item| identity(item, key).is_ok_and(|found| found == wanted))
}

impl<'a> Merger<'a> {
    /// Merges a list whose items have the type `item`.
    pub(super) fn merge_list(
        &self,
        item: &'a Type,
        key: &str,
        mut items: Vec<Value>,
        patch: &[Value],
    ) -> Result<Vec<Value>, Status> {
        let mut changes = Vec::with_capacity(patch.len());
        let mut is_replaced = false;
        for change in patch {
            match change.get(DIRECTIVE) {
                None => changes.push(change.clone()),
                Some(directive) => match directive.as_str() {
                    Some("delete") => {
                        let gone = identity(change, key)?;
                        items.retain(|item| identity(item, key).ok() != Some(gone));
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
        let stored = items.clone();
        for change in &changes {
            match (position(&items, identity(change, key)?, key), change) {
                (Some(index), Value::Object(change)) => {
                    let fields = match items[index].take() {
                        Value::Object(fields) => fields,
                        _ => Map::new(),
                    };
                    items[index] = self.merge_map(item, fields, change)?.into();
                }
                (Some(_), _) => {}
                (None, _) => items.push(change.clone()),
            }
        }
        order(items, &changes, &stored, key)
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
        let list = |value: Option<&Value>| match value {
            None | Some(Value::Null) => Ok(Vec::new()),
            Some(Value::Array(items)) => Ok(items.clone()),
            Some(value) => Err(failed(format!(
                "expected a []interface {{}}, but received a {}",
                go::type_name(value)
            ))),
        };
        let (order, stored, changes) = (list(Some(order))?, list(target.get(name))?, list(patch)?);
        let (ty, key) = self.field(ty, name)?;
        let key = key.unwrap_or_default();
        check_order(&changes, &order, key)?;
        let merged = match ty {
            _ if patch.is_none() => stored.clone(),
            Type::List(list) if !stored.is_empty() => {
                self.merge_list(&list.item, key, stored.clone(), &changes)?
            }
            _ => changes.iter().filter_map(without_directives).collect(),
        };
        if !merged.is_empty() || target.contains_key(name) {
            target.insert(name.to_string(), self::order(merged, &order, &stored, key)?.into());
        }
        Ok(())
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

/// Orders merged items: the items in `first` keep that order, all others the order in `stored`. An
/// item that only the server has precedes an item of the patch only if it did so in `stored`.
fn order(
    items: Vec<Value>,
    first: &[Value],
    stored: &[Value],
    key: &str,
) -> Result<Vec<Value>, Status> {
    let (mut known, mut others) = (Vec::new(), Vec::new());
    for item in items {
        let identity = identity(&item, key)?;
        let before = position(stored, identity, key);
        match position(first, identity, key) {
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
