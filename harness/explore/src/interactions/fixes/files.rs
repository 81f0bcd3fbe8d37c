//! Saves each fix as a directory: a kustomize component, and the edited objects for `kubectl apply`.
//!
//! A directory is never changed once it exists, because the user's kustomization may refer to it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::edit::{self, Edit};
use crate::interactions::candidates::hyphenate;
use crate::interactions::objects::{identity, text};
use crate::interactions::result::Interactions;
use crate::interactions::stage::Stage;
use crate::interactions::yaml;

/// The texts of a fix's files, by name.
pub(super) type Files = BTreeMap<String, String>;

/// Saves the fixes below `parent`, and notes their directories in the result.
///
/// # Errors
/// A file cannot be read or written.
pub fn save_fixes(stage: &Stage, found: &mut Interactions, parent: &Path) -> io::Result<()> {
    for weakness in &mut found.weaknesses {
        let Some(fix) = weakness.fix.as_mut().filter(|it| !it.edits.is_empty()) else { continue };
        let name = Vec::from_iter(weakness.candidates.iter().map(|it| it.kind.as_str())).join("-");
        fix.directory = Some(save(stage, &fix.edits, parent, &name)?);
    }
    if let Some(all) = found.combination.as_ref().filter(|all| all.rejected.is_none()) {
        found.all_fixes = Some(save(stage, &all.edits, parent, "all")?);
    }
    Ok(())
}

fn save(stage: &Stage, edits: &[Edit], parent: &Path, name: &str) -> io::Result<PathBuf> {
    let files = files(stage, edits).map_err(io::Error::other)?;
    let mut directory = parent.join(name);
    let mut number = 1;
    while directory.try_exists()? {
        if files.iter().all(|(name, text)| {
            std::fs::read(directory.join(name)).is_ok_and(|it| it == text.as_bytes())
        }) {
            return Ok(directory);
        }
        number += 1;
        directory = parent.join(format!("{name}-{number}"));
    }
    std::fs::create_dir_all(&directory)?;
    files.iter().try_for_each(|(name, text)| std::fs::write(directory.join(name), text))?;
    Ok(directory)
}

pub(super) fn files(stage: &Stage, edits: &[Edit]) -> Result<Files, String> {
    let before = &stage.scenario.manifests.objects;
    let written = stage.written_objects();
    let mut changed = edit::apply(before, edits)?;
    changed.retain(|it| !before.contains(it));
    let mut files = Files::new();
    let mut resources = Vec::new();
    let mut patches = Vec::new();
    for edit in edits {
        let workload =
            stage.scenario.manifests.workload(&edit.service).expect("an edited workload");
        for patch in &edit.patches {
            let is_new = before.iter().all(|it| identity(it) != identity(patch));
            let owner =
                if is_new { json!([workload.kind, workload.name]) } else { kind_and_name(patch) };
            let mut patch = patch.clone();
            // The user chooses the namespace of such objects at installation.
            if workload.namespace == stage.scenario.manifests.namespace
                && !names_namespace(&written, &owner, &workload.namespace)
            {
                let wanted = identity(&patch);
                changed.iter_mut().filter(|it| identity(it) == wanted).for_each(drop_namespace);
                drop_namespace(&mut patch);
            }
            let mut name = hyphenate(&format!(
                "{} {}.yaml",
                edit.service,
                json!(edit.remedy).as_str().unwrap_or_default()
            ));
            while files.contains_key(&name) {
                name = name.replace(".yaml", "-2.yaml");
            }
            match is_new {
                true => resources.push(name.clone()),
                false => patches.push(json!({ "path": name, "target": target(&patch, before) })),
            }
            files.insert(name, yaml::documents(&[patch]));
        }
    }
    let component = json!({
        "apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component",
        "resources": resources, "patches": patches,
    });
    files.insert("kustomization.yaml".to_owned(), yaml::documents(&[component]));
    files.insert("objects.yaml".to_owned(), yaml::documents(&changed));
    Ok(files)
}

fn kind_and_name(object: &Value) -> Value {
    json!([object["kind"], object["metadata"]["name"]])
}

/// Whether the user's manifest for `owner` states this namespace.
fn names_namespace(written: &[Value], owner: &Value, namespace: &str) -> bool {
    written.iter().any(|it| kind_and_name(it) == *owner && it["metadata"]["namespace"] == namespace)
}

fn drop_namespace(object: &mut Value) {
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.remove("namespace");
    }
}

/// Returns kustomize's selector for the object of a patch. An overlay sets its `namespace`, `namePrefix` and
/// `nameSuffix` after it has applied its components. So the selector has a namespace only to tell two objects apart, and
/// its name is a pattern.
fn target(patch: &Value, objects: &[Value]) -> Value {
    let mut target = json!({ "kind": patch["kind"], "name": name_pattern(patch, objects) });
    let namesakes = objects.iter().filter(|object| kind_and_name(object) == kind_and_name(patch));
    if let Some(namespace) = patch["metadata"].get("namespace").filter(|_| namesakes.count() > 1) {
        target["namespace"] = namespace.clone();
    }
    target
}

/// Returns a pattern for the names that an object can have had before an overlay added words at either end.
///
/// `prod-web-api` gives `prod-web-api`, `web-api`, `api` and so on. Beside `prod-api`, it does not give `api`, because
/// that object has this name under the prefix `prod-`, which both share.
pub(super) fn name_pattern(patch: &Value, objects: &[Value]) -> String {
    let name = text(&patch["metadata"]["name"]);
    let others = objects.iter().filter(|object| object["kind"] == patch["kind"]);
    let others =
        others.map(|object| text(&object["metadata"]["name"])).filter(|other| *other != name);
    let mut taken = Vec::new();
    for (prefix, _, suffix) in splits(name) {
        taken.extend(
            others.clone().filter_map(|other| other.strip_prefix(prefix)?.strip_suffix(suffix)),
        );
    }
    let stems =
        splits(name).map(|(_, stem, _)| stem).filter(|stem| *stem == name || !taken.contains(stem));
    match &Vec::from_iter(stems.map(|stem| stem.replace('.', r"\.")))[..] {
        [only] => only.clone(),
        several => format!("({})", several.join("|")),
    }
}

/// Returns each way to read a name as a prefix, a stem and a suffix that meet at hyphens.
fn splits(name: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    let hyphens = name.match_indices('-').map(|(index, _)| index);
    let starts = [0].into_iter().chain(hyphens.clone().map(|index| index + 1));
    starts.flat_map(move |start| {
        let ends = [name.len()].into_iter().chain(hyphens.clone()).filter(move |end| *end > start);
        ends.map(move |end| (&name[..start], &name[start..end], &name[end..]))
    })
}
