//! The objects in the text of a manifest, with their lines, and the order of their installation.

mod encoding;
mod folder;
pub mod helm;

use granit_parser::{Event, Parser};
use serde_json::Value;

use crate::{text_of, yaml};
pub use encoding::{decode, normalize};
pub use folder::Listing;

/// The kinds that others refer to, in the order in which they are created.
const FIRST_KINDS: &str = "Namespace CustomResourceDefinition Node PriorityClass StorageClass ResourceQuota LimitRange \
                           ServiceAccount Secret ConfigMap ClusterRole ClusterRoleBinding Role RoleBinding";

/// The metadata that belongs to an object in another cluster.
const SET_BY_SERVER: [&str; 5] =
    ["uid", "resourceVersion", "creationTimestamp", "generation", "managedFields"];

/// A mistake in a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// Its line, from 1.
    pub line: usize,
    /// A sentence without the line.
    pub message: String,
}

/// Returns the documents of YAML, or JSON values that follow each other, each with its first line.
///
/// # Errors
/// The text is neither.
pub fn documents(text: &str) -> Result<Vec<(usize, Value)>, Mistake> {
    let json: Result<Vec<Value>, _> =
        serde_json::Deserializer::from_str(text).into_iter().collect();
    if let Ok(values) = json {
        return Ok(values.into_iter().map(|value| (1, value)).collect());
    }
    let parse = |(first, part): (usize, String)| {
        if let Some((line, space)) = yaml::odd_spaces::find(&part) {
            let message = format!(
                "the line has a no-break or invisible space (U+{:04X}), which YAML does not treat \
                 as whitespace",
                u32::from(space)
            );
            return Err(Mistake { line: first + line - 1, message });
        }
        let error = match yaml::parse(part.as_bytes(), &mut Vec::new()) {
            Ok(value) => return Ok((first, value)),
            Err(error) => error,
        };
        let located = error.strip_prefix("yaml: line ").and_then(|rest| rest.split_once(": "));
        let (line, why) = located.unwrap_or(("1", error.trim_start_matches("yaml: ")));
        let hint = if part.lines().any(|line| line.starts_with("```")) {
            "; remove the Markdown fence"
        } else if part.contains("{{") {
            "; for a chart, use the output of `helm template`"
        } else {
            ""
        };
        let line = first + line.parse::<usize>().unwrap_or(1).saturating_sub(1);
        Err(Mistake { line, message: format!("invalid YAML: {why}{hint}") })
    };
    split(text).into_iter().map(parse).collect()
}

fn split(text: &str) -> Vec<(usize, String)> {
    let mut parts = vec![(1, String::new())];
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let marker = line.strip_prefix("---").or(line.strip_prefix("..."));
        match marker.filter(|rest| rest.chars().next().is_none_or(char::is_whitespace)) {
            Some(rest) => parts.push((index + 1, rest.to_owned())),
            // A directive belongs to the marker that follows it.
            None => {
                parts.last_mut().expect("a part").1 +=
                    if line.starts_with("%YAML") { "\n" } else { line }
            }
        }
    }
    parts
}

/// Returns the objects of a manifest, each with the first line of its document. A `List` stands for its items.
///
/// # Errors
/// The text is no YAML, or a document is no object.
pub fn objects(text: &str) -> Result<Vec<(usize, Value)>, Mistake> {
    let mut all = Vec::new();
    for (line, document) in documents(text)? {
        add(document, &mut |object| all.push((line, object)))
            .map_err(|why| Mistake { line, message: format!("the document {why}") })?;
    }
    Ok(all)
}

fn add(mut document: Value, push: &mut dyn FnMut(Value)) -> Result<(), &'static str> {
    if text_of(&document, "kind").ends_with("List") && document.get("items").is_some() {
        document = document["items"].take();
    }
    let has = |object: &Value, name| !text_of(object, name).is_empty();
    let is_named = has(&document["metadata"], "name");
    match document {
        Value::Null => {}
        Value::Array(items) => items.into_iter().try_for_each(|item| add(item, push))?,
        _ if !has(&document, "apiVersion") || !has(&document, "kind") => {
            return Err("is not an object with `apiVersion` and `kind`");
        }
        _ if document["kind"] == "Kustomization" && !is_named => {
            return Err("is a kustomization; use the output of `kustomize build`");
        }
        _ if !is_named && !has(&document["metadata"], "generateName") => {
            return Err("needs a string for `metadata.name`");
        }
        _ => {
            // The output of `kubectl get` has them.
            if let Some(metadata) = document["metadata"].as_object_mut() {
                metadata.retain(|field, _| !SET_BY_SERVER.contains(&field.as_str()));
            }
            push(document);
        }
    }
    Ok(())
}

/// Returns the key by which objects are sorted for their installation. Its first part orders what a cluster requires:
/// namespaces and definitions come first, and webhooks last, so that they do not hold up their own pods.
pub fn rank(object: &Value) -> (usize, usize) {
    let kind = text_of(object, "kind");
    let place = FIRST_KINDS.split(' ').position(|it| it == kind).unwrap_or(usize::MAX);
    (if kind.ends_with("WebhookConfiguration") { 3 } else { place.min(2) }, place)
}

/// Returns the occasions at which Helm creates an object, if it is a hook of a chart.
pub fn hooks(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"]["helm.sh/hook"].as_str()
}

/// Returns whether `helm install` creates an object. `helm template` also prints the hooks for tests and deletions.
pub fn is_installed(object: &Value) -> bool {
    hooks(object).is_none()
        || helm::runs_at(object, "pre-install")
        || helm::runs_at(object, "post-install")
}

/// Returns the line of a field such as `spec.ports[0].name` in the document that begins at the line `first`. For a
/// field that the document lacks, it is the line of the nearest one around it.
pub fn line_of(text: &str, first: usize, field: &str) -> usize {
    let part = split(text).into_iter().rfind(|(line, _)| *line == first).unwrap_or_default().1;
    let wanted: Vec<_> = field.split(['.', '[', ']']).filter(|it| !it.is_empty()).collect();
    // For each open list or mapping: whether it is a mapping, its nodes so far, and the name of the last one.
    let mut open: Vec<(bool, usize, String)> = Vec::new();
    let mut best = None;
    for (event, span) in Parser::new_from_str(&part).map_while(Result::ok) {
        let (opens, scalar) = match &event {
            Event::MappingEnd { .. } | Event::SequenceEnd { .. } => {
                open.pop();
                continue;
            }
            Event::MappingStart { .. } => (Some(true), ""),
            Event::SequenceStart { .. } => (Some(false), ""),
            Event::Scalar { value, .. } => (None, &**value),
            Event::Alias { .. } => (None, ""),
            _ => continue,
        };
        match open.last_mut() {
            Some((true, count, name)) if *count % 2 == 0 => scalar.clone_into(name),
            Some((false, count, name)) => *name = count.to_string(),
            _ => {}
        }
        open.last_mut().into_iter().for_each(|(_, count, _)| *count += 1);
        let depth = open.iter().zip(&wanted).take_while(|(is, name)| is.2 == **name).count();
        if best.is_none_or(|(known, _)| depth > known) {
            best = Some((depth, span.start.line()));
        }
        open.extend(opens.map(|is_mapping| (is_mapping, 0, String::new())));
    }
    first + best.map_or(0, |(_, line)| line.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: &str = "apiVersion: v1\nkind: A\nmetadata: {name: a}\n---\n# b\napiVersion: v1\nkind: B\n\
                       metadata:\n  name: b\n  uid: x\nports:\n- name: p\n- port: 1\n  name: q\n";

    #[test]
    fn objects_and_their_fields_have_the_lines_of_the_text() {
        let found = objects(TWO).expect("two objects");
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.0)), [1, 4]);
        assert_eq!(found[1].1["metadata"], serde_json::json!({ "name": "b" }));
        let lines = ["ports[1].name", "ports[1].other", "metadata.name", "other"];
        assert_eq!(lines.map(|field| line_of(TWO, 4, field)), [14, 13, 9, 6]);
    }

    #[test]
    fn markdown_fence_is_named_as_the_cause() {
        let mistake = objects(&format!("```yaml\n{TWO}```\n")).expect_err("a fence");
        assert!(mistake.message.ends_with("remove the Markdown fence"), "{mistake:?}");
        assert_eq!(mistake.line, 1);
    }

    #[test]
    fn mistake_has_the_line_of_the_text() {
        let line = |text| objects(text).expect_err(text).line;
        assert_eq!([line("\n---\na: 1\n  b: 2\n"), line("\n\n---\nkind: A\n")], [4, 3]);
    }
}
