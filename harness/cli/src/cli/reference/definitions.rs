//! The tables of keys, actions, faults and checks.

use std::collections::BTreeSet;

use harness_scenario::reference::{self, CURRENT, Described, RANGE, REQUIRED, VALUES, Value};
use harness_scenario::{ActionClass, ActionKind};

use super::table;
use crate::cli::commands::test::settings::Settings;

fn roots() -> [(&'static str, Value); 3] {
    [
        ("scenario", reference::scenario()),
        ("webhook", reference::webhook()),
        ("test", Settings::schema()),
    ]
}

fn is_table(schema: &Value) -> bool {
    reference::keys(schema).next().is_some()
}

/// Returns the keys of a table that hold values. The arguments of a step are in the tables of actions.
fn own_keys(path: &str, schema: &Value) -> Vec<(String, Value)> {
    let has_actions = ["scenario.step", "scenario.rule"].contains(&path);
    let is_argument = |key: &str| ActionKind::ALL.iter().any(|kind| kind.keys().contains(&key));
    reference::keys(schema)
        .filter(|(key, it)| !(is_table(it) || has_actions && is_argument(key)))
        .collect()
}

/// Returns a name for each item that the manual has to describe.
pub fn all() -> Vec<String> {
    let mut all =
        Vec::from_iter(ActionKind::ALL.iter().map(|kind| format!("actions {}", kind.keyword())));
    all.extend(anatomy::internal::faults().map(|(names, _)| format!("faults {}", names[0])));
    let mut tables = Vec::from(roots().map(|(name, schema)| (name.to_owned(), schema)));
    while let Some((path, schema)) = tables.pop() {
        // These keys are the options of the command, so its `--help` describes them.
        if path == "test.search" {
            continue;
        }
        all.extend(own_keys(&path, &schema).iter().map(|(key, _)| format!("keys {path} {key}")));
        for (key, inner) in reference::keys(&schema) {
            assert!(
                path == "test" || inner["description"] != "",
                "{path}.{key} needs a doc comment"
            );
            tables.extend(is_table(&inner).then(|| (format!("{path}.{key}"), inner)));
        }
    }
    all
}

/// Returns the table of these keys, or of all.
pub fn keys(path: &str, names: &[&str], missing: &mut BTreeSet<String>) -> String {
    let mut parts = path.split('.');
    let root = parts.next().and_then(|first| roots().into_iter().find(|it| it.0 == first));
    let inner =
        |table: Value, key: &str| reference::keys(&table).find(|it| it.0 == key).expect(path).1;
    let mut keys = own_keys(path, &parts.fold(root.expect(path).1, inner));
    if !names.is_empty() {
        let find = |name: &&str| keys.iter().find(|it| it.0 == *name).expect(name).clone();
        keys = names.iter().map(find).collect();
    }
    keys.iter().for_each(|(key, _)| _ = missing.remove(&format!("keys {path} {key}")));
    let (options, keys): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|it| it.1["description"] == "");
    let has_values = keys.iter().any(|(_, schema)| schema.get(VALUES).is_some());
    let rows = keys.iter().map(|(key, schema)| {
        let text = |keyword: &str| schema[keyword].as_str().unwrap_or_default();
        let mut name = format!("`{key}`");
        name.extend((schema[REQUIRED] == true).then_some(" (required)"));
        name.extend(schema.get(CURRENT).map(|_| " †"));
        let default = schema["default"].as_str().map_or_default(|it| format!("`{it}`"));
        let values = schema[RANGE].as_str().unwrap_or(text(VALUES)).replace('"', "`");
        match has_values {
            true => vec![name, default, values, text("description").to_owned()],
            false => vec![name, text("description").to_owned()],
        }
    });
    let options = Vec::from_iter(options.iter().map(|(key, _)| format!("`{key}`"))).join(", ");
    let options =
        (!options.is_empty()).then(|| vec![options, "Same as the command-line option.".to_owned()]);
    let head: &[&str] =
        if has_values { &["key", "default", "values", "meaning"] } else { &["key", "meaning"] };
    table(head, rows.chain(options))
}

/// Returns the table of these actions. `faults` stands for all faults except `chaos`, and their repairs.
pub fn actions(names: &[&str], missing: &mut BTreeSet<String>) -> String {
    let faults = ActionKind::ALL.iter().copied().filter(|kind| {
        matches!(kind.class(), ActionClass::Fault | ActionClass::Repair)
            && !matches!(kind, ActionKind::Chaos | ActionKind::Heal)
    });
    let kinds: Vec<_> = match names {
        ["faults"] => faults.chain([ActionKind::Heal]).collect(),
        _ => names.iter().map(|name| ActionKind::named(name).expect(name)).collect(),
    };
    let rows = kinds.into_iter().map(|kind| {
        let name = kind.keyword();
        missing.remove(&format!("actions {name}"));
        let list = |is_optional: bool| {
            let keys = kind.arguments().filter(|(_, default)| default.is_some() == is_optional);
            let keys = keys.map(|(key, default)| match default {
                None | Some("") => format!("`{key}`"),
                Some(default) => format!("`{key}` (default `{default}`)"),
            });
            Some(Vec::from_iter(keys).join(", ")).filter(|list| !list.is_empty())
        };
        let lists = [list(false), list(true).map(|list| format!("optionally {list}"))];
        let arguments = Vec::from_iter(lists.into_iter().flatten()).join("; ");
        vec![format!("`{name}`"), arguments, kind.description().to_owned()]
    });
    table(&["`action`", "arguments", "effect"], rows)
}

/// Returns the table of these faults of operator tests.
pub fn faults(names: &[&str], missing: &mut BTreeSet<String>) -> String {
    let rows = names.iter().map(|name| {
        missing.remove(&format!("faults {name}"));
        let (names, effect) = anatomy::internal::faults().find(|it| it.0[0] == *name).expect(name);
        vec![format!("`{}`", names.join("` or `")), effect.to_owned()]
    });
    table(&["fault", "effect"], rows)
}

/// Returns the table of the general checks.
pub fn checks() -> String {
    let rows = anatomy::internal::CHECKS
        .iter()
        .map(|(name, rule)| vec![format!("`{name}`"), rule.to_string()]);
    table(&["name", "rule"], rows)
}
