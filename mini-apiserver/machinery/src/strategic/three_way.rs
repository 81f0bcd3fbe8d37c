//! The patch of a client-side `kubectl apply`.

use serde_json::{Map, Value, json};

use super::{DELETE_ITEMS, DIRECTIVE, RETAIN_KEYS, SET_ORDER};
use crate::schema::{Schema, Type};

/// Three versions of an object, or of one of its fields.
#[derive(Clone, Copy)]
pub struct Versions<'a> {
    /// What was applied last.
    pub original: &'a Value,
    /// What is applied now.
    pub modified: &'a Value,
    /// What the server has.
    pub current: &'a Value,
}

/// Returns a patch that sets what differs from the current version, and removes what only the original one has.
/// For [`Type::Any`], it is a plain merge patch.
pub fn three_way(schema: &Schema, ty: &Type, versions: Versions<'_>) -> Value {
    diff_map(schema, ty, versions, false).into()
}

fn diff_map(
    schema: &Schema,
    ty: &Type,
    all: Versions<'_>,
    retains_keys: bool,
) -> Map<String, Value> {
    let [original, modified, current] =
        [all.original, all.modified, all.current].map(|it| it.as_object().into_iter().flatten());
    let mut patch = Map::new();
    for (name, new) in modified.clone() {
        let own =
            Versions { original: &all.original[name], modified: new, current: &all.current[name] };
        let (ty, retains_keys) = match ty {
            Type::Map(of) => (&**of, false),
            Type::Struct(index) => schema
                .get(*index)
                .field(name)
                .map_or((&Type::Any, false), |it| (&it.ty, it.retains_keys)),
            _ => (&Type::Any, false),
        };
        match (new, own.current, ty) {
            (Value::Object(_), Value::Object(_), _) => {
                let changes = diff_map(schema, ty, own, retains_keys);
                patch.extend((!changes.is_empty()).then(|| (name.clone(), changes.into())));
            }
            (Value::Array(_), Value::Array(_), Type::List(list))
                if let Some(key) = &list.merge_key =>
            {
                let diff = |item: Versions<'_>| diff_map(schema, &list.item, item, retains_keys);
                diff_list(&mut patch, name, key, own, diff);
            }
            _ => patch.extend((new != own.current).then(|| (name.clone(), new.clone()))),
        }
    }
    let is_dropped =
        |name: &String| all.modified.get(name).is_none() && !all.current[name].is_null();
    patch.extend(
        original.filter(|(name, _)| is_dropped(name)).map(|(name, _)| (name.clone(), Value::Null)),
    );
    let kept = Vec::from_iter(modified.filter(|(_, value)| !value.is_null()).map(|(name, _)| name));
    if retains_keys
        && !kept.is_empty()
        && (!patch.is_empty() || current.clone().any(|(name, _)| is_dropped(name)))
    {
        patch.insert(RETAIN_KEYS.to_owned(), json!(kept));
    }
    patch
}

/// Adds the changes of a list whose items have a merge key. That is empty if they are their own keys.
fn diff_list(
    patch: &mut Map<String, Value>,
    name: &str,
    key: &str,
    all: Versions<'_>,
    diff: impl Fn(Versions<'_>) -> Map<String, Value>,
) {
    let [original, modified, current] = [all.original, all.modified, all.current]
        .map(|it| it.as_array().map_or(&[][..], Vec::as_slice));
    let reference =
        |item: &Value| if key.is_empty() { item.clone() } else { json!({ key: item[key] }) };
    // Items with one key, such as a repeated variable, are paired in their order.
    let peer = |list: &[Value], index: usize, other: &[Value]| {
        let is_alike = |item: &Value| reference(item) == reference(&list[index]);
        let earlier = list[..index].iter().filter(|it| is_alike(it)).count();
        (0..other.len()).filter(|it| is_alike(&other[*it])).nth(earlier)
    };
    let mut changes = Vec::new();
    for (index, item) in modified.iter().enumerate() {
        let Some(stored) = peer(modified, index, current) else {
            changes.push(item.clone());
            continue;
        };
        let original = peer(modified, index, original).map_or(&Value::Null, |it| &original[it]);
        let mut change = diff(Versions { original, modified: item, current: &current[stored] });
        if !change.is_empty() {
            change.insert(key.to_owned(), item[key].clone());
            changes.push(change.into());
        }
    }
    let gone = (0..original.len()).filter(|it| peer(original, *it, modified).is_none());
    let gone = Vec::from_iter(gone.map(|it| reference(&original[it])));
    let order = Vec::from_iter(modified.iter().map(reference));
    if changes.is_empty()
        && gone.is_empty()
        && order.iter().cloned().eq(current.iter().map(reference))
    {
        return;
    }
    if !key.is_empty() {
        changes.extend(gone.iter().map(|it| json!({ key: it[key], DIRECTIVE: "delete" })));
    } else if !gone.is_empty() {
        patch.insert(format!("{DELETE_ITEMS}/{name}"), gone.into());
    }
    patch.extend((!order.is_empty()).then(|| (format!("{SET_ORDER}/{name}"), order.into())));
    patch.extend((!changes.is_empty()).then(|| (name.to_owned(), changes.into())));
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::prelude::*;

    use super::*;
    use crate::resource::Resource;

    fn pod(variables: impl IntoIterator<Item = (String, String)>) -> Value {
        let env = Vec::from_iter(
            variables.into_iter().map(|(name, value)| json!({ "name": name, "value": value })),
        );
        json!({ "apiVersion": "v1", "kind": "Pod", "spec": { "containers": [{ "name": "a", "env": env }] } })
    }

    fn apply(versions: Versions<'_>) -> Value {
        let resource = Resource::builtin_of(versions.modified).expect("it is a Pod");
        let Value::Object(patch) = three_way(&resource.schema, &resource.ty, versions) else {
            unreachable!()
        };
        let mut patched = versions.current.clone();
        crate::strategic::merge(&resource.schema, &resource.ty, &mut patched, &patch)
            .expect("the patch is valid");
        patched
    }

    proptest! {
        #[test]
        fn patch_replaces_the_own_items_and_keeps_those_of_others(
            [old, new] in [btree_map("[a-d]", "[12]", 0..4), btree_map("[a-d]", "[12]", 0..4)],
            foreign in btree_map("[x-z]", "[12]", 0..3),
        ) {
            let current = pod(old.clone().into_iter().chain(foreign.clone()));
            let mut patched = apply(Versions { original: &pod(old), modified: &pod(new.clone()), current: &current });
            let env = patched["spec"]["containers"][0]["env"].as_array_mut().expect("a list");
            env.sort_by_key(Value::to_string);
            prop_assert_eq!(patched, pod(new.into_iter().chain(foreign)));
        }
    }

    #[test]
    fn repeated_variable_is_no_change() {
        let same = &pod(["default", "override"].map(|value| ("MODE".to_owned(), value.to_owned())));
        assert_eq!(apply(Versions { original: same, modified: same, current: same }), *same);
    }
}
