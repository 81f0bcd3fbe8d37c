//! Actions on objects of Kubernetes, as `kubectl` has them.

use apimachinery::manifest;
use serde_json::Value;

use crate::action::kind::ActionKind as Kind;
use crate::action::notation::{Parts, text};
use crate::lists::shorten;
use crate::placeholder;

/// The objects that a sentence names before it counts the others.
const NAMED_MAX: usize = 3;
/// The characters of a patch in a sentence.
const PATCH_MAX: usize = 100;

/// An action on objects. Manifests and patches are YAML or JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectAction {
    /// Creates or updates the objects of a manifest.
    Apply(String),
    /// Patches objects: with a list as JSON patch, and otherwise by merging.
    Patch(Selection, String),
    /// Deletes objects.
    Delete(Selection),
    /// Deletes the objects of a manifest.
    Withdraw(String),
    /// Applies a manifest with its Helm hooks, and deletes the installed objects that it lacks.
    Release(String),
}

/// Objects of one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// `RESOURCE/NAME`, or `RESOURCE` for all of them.
    pub object: String,
    /// Their namespace, if it is given.
    pub namespace: Option<String>,
    /// The labels that they must have.
    pub selector: Option<String>,
}

impl Selection {
    /// Returns the resource as it is written, and the name.
    pub fn parts(&self) -> (&str, Option<&str>) {
        self.object.split_once('/').map_or((&self.object, None), |(kind, name)| (kind, Some(name)))
    }

    fn describe(&self) -> String {
        let selector = self.selector.iter().map(|labels| format!(" with {labels}"));
        let namespace = self.namespace.iter().map(|name| format!(" in {name}"));
        selector.chain(namespace).fold(self.object.clone(), |all, part| all + &part)
    }
}

/// Returns an object as `kubectl` names it: `deployment/web`.
pub fn describe_object(object: &Value) -> String {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    format!("{}/{name}", object["kind"].as_str().unwrap_or_default().to_lowercase())
}

impl ObjectAction {
    /// Describes its arguments in one line.
    pub fn describe(&self) -> String {
        match self {
            Self::Apply(text) | Self::Withdraw(text) | Self::Release(text) => {
                let objects = manifest::objects(text).unwrap_or_default();
                let names = objects.iter().take(NAMED_MAX).map(|(_, it)| describe_object(it));
                let names = names.collect::<Vec<_>>().join(", ");
                match objects.len() {
                    0 => "a manifest".to_owned(),
                    1..=NAMED_MAX => names,
                    count => format!("{names} and {} more", count - NAMED_MAX),
                }
            }
            Self::Patch(selection, patch) => {
                let mut patch = patch.split_whitespace().collect::<Vec<_>>().join(" ");
                if let Some((end, _)) = patch.char_indices().nth(PATCH_MAX) {
                    patch.replace_range(end.., "…");
                }
                format!("{}: {patch}", selection.describe())
            }
            Self::Delete(selection) => selection.describe(),
        }
    }

    /// As [`ObjectAction::describe`], with the fields of a patch in place of its text.
    pub fn describe_effect(&self) -> String {
        let Self::Patch(selection, patch) = self else { return self.describe() };
        let mut changes = Vec::new();
        for (_, document) in manifest::documents(patch).unwrap_or_default() {
            match &document {
                Value::Array(all) if all.is_empty() => changes.push("change nothing".to_owned()),
                Value::Array(all) => changes.extend(all.iter().map(describe_operation)),
                Value::Object(_) => describe_fields("", &document, &mut changes),
                _ => {}
            }
        }
        shorten(&mut changes, NAMED_MAX, |more| format!("change {more} more fields"));
        match changes.is_empty() {
            true => self.describe(),
            false => format!("{} to {}", selection.describe(), changes.join(" and ")),
        }
    }

    /// Whether a key or value of the parsed manifest or patch contains `word`. Values count because a JSON patch
    /// path or a `$(…)` expression can name a field.
    pub fn may_write(&self, word: &str) -> bool {
        let parsed = match self {
            Self::Apply(text) | Self::Release(text) => manifest::documents(text),
            Self::Patch(_, text) => manifest::documents(text)
                .or_else(|_| manifest::documents(&placeholder::to_words(text).unwrap_or_default())),
            Self::Delete(_) | Self::Withdraw(_) => return false,
        };
        parsed.into_iter().flatten().any(|(_, document)| document.to_string().contains(word))
    }

    pub(super) fn parts(&self) -> Parts {
        let select = |it: &Selection| {
            let optional = |value: &Option<String>| value.as_deref().and_then(text);
            vec![text(&it.object), optional(&it.namespace), optional(&it.selector)]
        };
        match self {
            Self::Apply(manifest) => (Kind::Apply, vec![text(manifest)]),
            Self::Release(manifest) => (Kind::Release, vec![text(manifest)]),
            Self::Patch(it, patch) => (Kind::Patch, [select(it), vec![text(patch)]].concat()),
            Self::Delete(it) => (Kind::Delete, select(it)),
            Self::Withdraw(manifest) => (Kind::Delete, vec![None, None, None, text(manifest)]),
        }
    }

    /// Returns the texts that can have placeholders. A manifest has none, because pods use `$(NAME)` too.
    pub(super) fn texts_mut(&mut self) -> Vec<&mut String> {
        let (selection, patch) = match self {
            Self::Apply(_) | Self::Withdraw(_) | Self::Release(_) => return Vec::new(),
            Self::Patch(selection, patch) => (selection, Some(patch)),
            Self::Delete(selection) => (selection, None),
        };
        let Selection { object, namespace, selector } = selection;
        [Some(object), namespace.as_mut(), selector.as_mut(), patch].into_iter().flatten().collect()
    }
}

/// Describes an operation of a JSON patch.
fn describe_operation(operation: &Value) -> String {
    let text = |key: &str| operation[key].as_str().unwrap_or_default();
    let path = text("path").trim_start_matches('/').replace('/', ".");
    let path = path.replace("~1", "/").replace("~0", "~");
    match text("op") {
        "add" | "replace" => describe_value(&path, &operation["value"]),
        other => format!("{other} {path}"),
    }
}

/// Describes the fields that a merge patch has below `path`. The items of lists go by their names.
fn describe_fields(path: &str, value: &Value, changes: &mut Vec<String>) {
    let is_named =
        |item: &Value| item["name"].is_string() && item.as_object().is_some_and(|it| it.len() > 1);
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, inner) in
                fields.iter().filter(|(it, _)| *it != "name" || !path.ends_with(']'))
            {
                describe_fields(format!("{path}.{name}").trim_start_matches('.'), inner, changes);
            }
        }
        Value::Array(items) if !items.is_empty() && items.iter().all(is_named) => {
            for item in items {
                let name = item["name"].as_str().unwrap_or_default();
                describe_fields(&format!("{path}[{name}]"), item, changes);
            }
        }
        Value::Null => changes.push(format!("remove {path}")),
        _ => changes.push(describe_value(path, value)),
    }
}

fn describe_value(path: &str, value: &Value) -> String {
    let text =
        value.as_str().filter(|it| !it.is_empty()).map_or_else(|| value.to_string(), str::to_owned);
    match text.len() > PATCH_MAX || text.contains('\n') {
        true => format!("set {path}"),
        false => format!("set {path} = {text}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_may_write_what_it_names_outside_comments() {
        for (patch, expected) in [
            ("spec: {paused: true}", true),
            (r#"{"spec": {"p\u0061used": true}}"#, true),
            ("[{op: add, path: /spec/paused, value: true}]", true),
            ("spec: $(it.on ? {'paused': true} : {})", true),
            ("spec: {replicas: 1} # paused", false),
            ("spec: {replicas: $(it.on ? [1][0] : 2)} # paused", false),
        ] {
            let selection = Selection { object: "x/y".into(), namespace: None, selector: None };
            let action = ObjectAction::Patch(selection, patch.to_owned());
            assert_eq!(action.may_write("paused"), expected, "{patch}");
        }
    }

    #[test]
    fn patch_is_described_by_the_fields_that_it_changes() {
        for (patch, expected) in [
            ("spec: {selector: {app: b}}", "set spec.selector.app = b"),
            ("[] # later", "change nothing"),
            ("metadata: {labels: {a: null}}", "remove metadata.labels.a"),
            ("containers: [{name: a, image: b}]", "set containers[a].image = b"),
            ("[{op: replace, path: /ports/0/port, value: 9}]", "set ports.0.port = 9"),
        ] {
            let selection = Selection { object: "x/y".into(), namespace: None, selector: None };
            let action = ObjectAction::Patch(selection, patch.to_owned());
            assert_eq!(action.describe_effect(), format!("x/y to {expected}"));
        }
    }
}
