//! The status of a CustomResourceDefinition: accepted names, and whether it is served.
//!
//! Follows `pkg/controller/{status,establish}` of apiextensions-apiserver 1.35.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use crate::{items, text_of};

/// Returns a condition of a definition.
pub fn condition<'a>(definition: &'a Value, ty: &str) -> Option<&'a Value> {
    items(&definition["status"]["conditions"]).find(|condition| condition["type"] == ty)
}

/// Whether a condition of a definition holds.
pub fn is_true(definition: &Value, ty: &str) -> bool {
    condition(definition, ty).is_some_and(|condition| condition["status"] == "True")
}

/// Sets a condition; its time changes only with its status. `now` is the time in RFC 3339.
pub fn set_condition(definition: &mut Value, ty: &str, status: &str, why: (&str, &str), now: &str) {
    let (reason, message) = why;
    let before = condition(definition, ty).filter(|known| known["status"] == status);
    let since = before.map_or_else(|| now.into(), |known| known["lastTransitionTime"].clone());
    let new = json!({
        "type": ty,
        "status": status,
        "lastTransitionTime": since,
        "reason": reason,
        "message": message,
    });
    let conditions = &mut definition["status"]["conditions"];
    if !conditions.is_array() {
        *conditions = json!([]);
    }
    let Some(conditions) = conditions.as_array_mut() else { return };
    match conditions.iter_mut().find(|known| known["type"] == ty) {
        Some(known) => *known = new,
        None => conditions.push(new),
    }
}

/// Returns the next state of a definition after a change of any definition; `None` if nothing is to
/// do. Names are accepted first. Then, with another write, the definition is established.
pub fn next_status<'a>(
    definition: &Value,
    all: impl IntoIterator<Item = &'a Value>,
    now: &str,
) -> Option<Value> {
    let mut new = definition.clone();
    if definition["spec"]["names"] != definition["status"]["acceptedNames"] {
        accept_names(definition, all, &mut new, now);
        let names = |definition: &Value| definition["status"]["acceptedNames"].clone();
        let reason = |definition: &Value| {
            let known = condition(definition, "NamesAccepted")?;
            Some((known["status"].clone(), known["reason"].clone(), known["message"].clone()))
        };
        if names(definition) != names(&new) || reason(definition) != reason(&new) {
            return Some(new);
        }
    }
    if is_true(definition, "NamesAccepted") && !is_true(definition, "Established") {
        let why = ("InitialNamesAccepted", "the initial names have been accepted");
        set_condition(&mut new, "Established", "True", why, now);
        return Some(new);
    }
    None
}

fn accept_names<'a>(
    definition: &Value,
    all: impl IntoIterator<Item = &'a Value>,
    new: &mut Value,
    now: &str,
) {
    let (mut resources, mut kinds) = (BTreeSet::new(), BTreeSet::new());
    let group = &definition["spec"]["group"];
    for other in all.into_iter().filter(|other| other["spec"]["group"] == *group) {
        let names = &other["status"]["acceptedNames"];
        let text = |name: &str| names[name].as_str().unwrap_or_default();
        resources.extend([text("plural"), text("singular")]);
        resources.extend(items(&names["shortNames"]).filter_map(Value::as_str));
        kinds.extend([text("kind"), text("listKind")]);
    }
    let (wanted, own) = (&definition["spec"]["names"], &definition["status"]["acceptedNames"]);
    let mut accepted = own.as_object().cloned().unwrap_or_default();
    let mut conflict: Option<(&str, String)> = None;
    for (name, used, reason) in [
        ("plural", &resources, "PluralConflict"),
        ("singular", &resources, "SingularConflict"),
        ("shortNames", &resources, "ShortNamesConflict"),
        ("kind", &kinds, "KindConflict"),
        ("listKind", &kinds, "ListKindConflict"),
    ] {
        let faults: Vec<String> = if name == "shortNames" {
            let own: BTreeSet<&str> = items(&own[name]).filter_map(Value::as_str).collect();
            let wanted = items(&wanted[name]).filter_map(Value::as_str);
            let is_taken = |wanted: &&str| used.contains(wanted) && !own.contains(wanted);
            wanted.filter(is_taken).map(in_use).collect()
        } else {
            let wanted = text_of(wanted, name);
            let is_taken = wanted != text_of(own, name) && used.contains(wanted);
            is_taken.then(|| in_use(wanted)).into_iter().collect()
        };
        match &faults[..] {
            [] => copy(wanted, &mut accepted, name),
            [fault] => conflict = Some((reason, fault.clone())),
            faults => conflict = Some((reason, format!("[{}]", faults.join(", ")))),
        }
    }
    copy(wanted, &mut accepted, "categories");
    new["status"]["acceptedNames"] = accepted.into();
    let is_established = is_true(definition, "Established");
    match conflict {
        None => {
            let why = ("NoConflicts", "no conflicts found");
            set_condition(new, "NamesAccepted", "True", why, now);
            if !is_established {
                let why = ("Installing", "the initial names have been accepted");
                set_condition(new, "Established", "False", why, now);
            }
        }
        Some((reason, message)) => {
            set_condition(new, "NamesAccepted", "False", (reason, &message), now);
            if condition(definition, "Established").is_none() {
                let why = ("NotAccepted", "not all names are accepted");
                set_condition(new, "Established", "False", why, now);
            }
        }
    }
}

fn in_use(name: &str) -> String {
    format!("{name:?} is already in use")
}

fn copy(wanted: &Value, accepted: &mut Map<String, Value>, name: &str) {
    match wanted.get(name) {
        Some(value) => drop(accepted.insert(name.to_string(), value.clone())),
        None => drop(accepted.remove(name)),
    }
}
