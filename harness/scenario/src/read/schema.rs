//! The JSON Schema of scenario files: the tables of `file`, with the rules that later passes check.

use serde_json::{Value, json};

use super::document::{NUMERALS, UNQUOTED};
use super::file::{File, Service, Step, WrittenManifest};
use super::platform::CURRENT_KEYS;
use super::rule::RULE_KEYS;
use crate::ActionKind;
use crate::platform::{ControlPlane, Profile, Schema, Webhook};
use crate::reference::{
    CURRENT, Described, RANGE, REQUIRED, VALUES, described, keys, one_of, push, table, text_or_list,
};
use crate::{Kind, Symptom, SystemKind, known_names};

/// Returns the schema of a scenario file.
pub fn scenario() -> Value {
    File::schema()
}

/// Returns the schema of the key `set` of `install-webhook`.
pub fn webhook() -> Value {
    optional_keys::<Webhook>()
}

/// Returns the keywords of a required key that another key can imply.
pub(super) fn implied(mut keywords: Value) -> Value {
    keywords[REQUIRED] = false.into();
    keywords
}

/// Returns the schema of a table of optional keys. Any of them can have a name in braces.
pub(super) fn optional_keys<S: Schema>() -> Value {
    table(S::KEYS.iter().zip(S::DESCRIPTIONS).map(|(key, (doc, default))| {
        let mut schema = json!({ "type": ["string", "number", "boolean"] });
        match S::allowed(key) {
            None => schema = text_or_list(),
            Some(allowed) => {
                schema[VALUES] = allowed.to_string().into();
                schema[RANGE] = allowed.range.into();
                schema["examples"] = allowed.words.into();
            }
        }
        if !default.is_empty() {
            schema["default"] = (*default).into();
        }
        if CURRENT_KEYS.contains(key) {
            schema[CURRENT] = true.into();
        }
        (key.to_string(), described(schema, doc.trim()))
    }))
}

/// Returns the schema of `[versions]`.
pub(super) fn versions() -> Value {
    table(known_names::COMPONENTS.iter().map(|(name, versions)| {
        let numbers = versions.iter().filter_map(|it| it.parse::<f64>().ok()).map(Value::from);
        let all = Vec::from_iter(versions.iter().map(|it| json!(it)).chain(numbers));
        let schema = json!({ "enum": all, "default": versions[0], VALUES: versions.join(", ") });
        (name.to_string(), described(schema, &format!("The simulated version of {name}.")))
    }))
}

/// Returns the keywords of `action`. Editors show the description of each word.
pub(super) fn actions() -> Value {
    let names = ActionKind::ALL.iter().flat_map(|kind| {
        kind.names().map(|name| described(json!({ "const": name }), kind.description()))
    });
    json!({ "anyOf": Vec::from_iter(names) })
}

/// Returns the keywords of `symptom`.
pub(super) fn symptoms() -> Value {
    let all = [SystemKind::Kubernetes, SystemKind::Standalone].into_iter().flat_map(Symptom::of);
    one_of(all.map(|symptom| symptom.name()))
}

/// Returns the keywords of `[[step]]`.
pub(super) fn steps() -> Value {
    let step = Step::schema();
    with_actions(table(keys(&step).filter(|(key, _)| !RULE_KEYS.contains(&key.as_str()))))
}

/// Returns the keywords of `[[rule]]`.
pub(super) fn rules() -> Value {
    let step = Step::schema();
    let name = ("name".to_owned(), String::schema());
    let mut rule = table([name].into_iter().chain(keys(&step).filter(|(key, _)| key != "symptom")));
    for (key, description) in [
        ("name", "The actor's name in the timeline. Default: `rule`."),
        ("actor", "The same as `name`."),
        (
            "act",
            "The act from which the rule applies until the scenario ends. Default: the first act.",
        ),
        ("at", "When the rule starts to apply in that act. Default: its start."),
        ("every", "The interval at which the action repeats during an activation, at least `1s`."),
        (
            "times",
            "The maximum number of actions per item, including repetitions. Default: unlimited.",
        ),
        ("factor", "The factor that enables the rule."),
    ] {
        rule["properties"][key] = implied(described(rule["properties"][key].take(), description));
    }
    rule["properties"]["when"][REQUIRED] = true.into();
    with_actions(rule)
}

/// Returns the keywords of a list of steps in which each action has its own arguments.
fn with_actions(mut step: Value) -> Value {
    for kind in ActionKind::ALL {
        let action = json!({ "action": one_of(kind.names()) });
        let mut then = json!({});
        for (key, default) in kind.arguments() {
            let allowed = &mut step["dependencies"][key]["properties"]["action"];
            kind.names().for_each(|name| push(allowed, "enum", name.into()));
            // The key `action` can stand beside the older name of an argument.
            let older = step["properties"][key][crate::reference::ALIAS].as_str();
            if default.is_none() {
                let names = [key].into_iter().chain(older).map(|it| json!({ "required": [it] }));
                push(&mut then, "allOf", json!({ "anyOf": Vec::from_iter(names) }));
            }
        }
        match kind {
            ActionKind::Configure => then["properties"]["set"] = optional_keys::<Profile>(),
            ActionKind::ConfigureControlPlane => {
                then["properties"]["set"] = optional_keys::<ControlPlane>()
            }
            ActionKind::InstallWebhook => then["properties"]["set"] = webhook(),
            _ => {}
        }
        let condition = json!({ "required": ["action"], "properties": action });
        push(&mut step, "allOf", json!({ "if": condition, "then": then }));
    }
    json!({ "items": step })
}

/// Lets the value of `key` be a number in quotes, a name in braces, or a text without quotes, as `document` does.
pub(crate) fn allow_spellings(schema: &mut Value, key: &str) {
    match schema["type"].as_str() {
        Some("string") if NUMERALS.contains(&key) => {
            schema["type"] = json!(["string", "number", "boolean"])
        }
        Some(own @ ("integer" | "number" | "boolean")) if UNQUOTED.contains(&key) => {
            schema["type"] = json!([own, "string"]);
            schema["pattern"] = r"^\s*(\{.+\}|[0-9][0-9._]*|true|false)\s*$".into();
        }
        _ => {}
    }
}

impl Described for Service {
    fn schema() -> Value {
        let name = "The service name. It must begin with a letter.";
        let replicas = "The number of pods, 1 to 100.";
        let mut own = [("name", String::schema(), name), ("replicas", u32::schema(), replicas)]
            .map(|(key, schema, description)| (key.to_owned(), described(schema, description)));
        own[0].1[REQUIRED] = true.into();
        table(own.into_iter().chain(keys(&optional_keys::<Profile>())))
    }
}

impl Described for WrittenManifest {
    fn schema() -> Value {
        text_or_list()
    }
}

impl Described for Kind {
    fn schema() -> Value {
        one_of([Kind::Latent, Kind::Fault, Kind::Environment, Kind::Human].map(Kind::name))
    }
}
