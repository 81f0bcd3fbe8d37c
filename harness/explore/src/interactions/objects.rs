//! Reads the objects of a scenario, and puts other objects in their place.

use harness_scenario::manifests::Manifests;
use harness_scenario::{Editor, Scenario, Source};
use serde_json::{Value, json};
use toml::Table;

use super::stage::Stage;
use super::yaml;

/// The object that keeps a scenario's factors in use while other manifests are read.
const SETTINGS: &str = "anatomy-settings";

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns `NAMESPACE/NAME`.
pub(super) fn key(object: &Value) -> String {
    format!("{}/{}", text(&object["metadata"]["namespace"]), text(&object["metadata"]["name"]))
}

/// Returns the fields that identify an object.
pub(super) fn identity(object: &Value) -> Value {
    let metadata = &object["metadata"];
    let metadata = json!({ "name": metadata["name"], "namespace": metadata["namespace"] });
    json!({ "apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": metadata })
}

/// Returns the objects in an order that does not depend on their files, with the workloads last.
///
/// The order keeps what a scenario derives from it: the first of two workloads with one name gives its name to a
/// service, and a workload is called through the first Service that selects it.
pub(super) fn sorted(manifests: &Manifests) -> Vec<Value> {
    let mut objects = manifests.objects.clone();
    objects.sort_by_cached_key(|object| {
        let name = text(&object["metadata"]["name"]).to_owned();
        if manifests.workloads.iter().any(|workload| workload.is_defined_by(object)) {
            return (true, false, name, String::new());
        }
        let key = Some(key(object));
        let is_route = manifests.workloads.iter().any(|workload| workload.route == key);
        (false, !is_route, name, identity(object).to_string())
    });
    objects
}

/// Makes these objects the manifests of an edited `scenario`.
pub(super) fn install(editor: &mut Editor, scenario: &Scenario, mut objects: Vec<Value>) {
    // The objects have their factors filled in, and a scenario with an unused factor is invalid.
    if let Some(object) = objects.first_mut().filter(|_| !scenario.parameters.is_empty()) {
        object["metadata"]["annotations"]["anatomy/settings"] = json!(placeholders(scenario));
    }
    editor.set_manifests(objects.chunks(1).map(yaml::documents).collect());
}

fn placeholders(scenario: &Scenario) -> String {
    scenario.parameters.iter().map(|name| format!("{{{name}}}")).collect()
}

/// The entries of a scenario file's `manifests` key.
#[derive(Default)]
pub(super) struct Entries {
    pub paths: Vec<String>,
    pub inline: Vec<String>,
    /// The number of inline entries before the first path.
    first_path: usize,
}

impl Entries {
    /// Returns no entries if the key comes from an included file.
    pub fn of(written: &Source) -> Self {
        let table: Table = written.text.parse().unwrap_or_default();
        let values = match table.get("manifests") {
            Some(toml::Value::Array(values)) => Vec::from_iter(values),
            one => Vec::from_iter(one),
        };
        let entries = values.into_iter().filter_map(|value| value.as_str().map(str::to_owned));
        let is_inline =
            |entry: &String| entry.contains('\n') || entry.trim_start().starts_with('{');
        let first_path = entries.clone().take_while(is_inline).count();
        let (inline, paths) = entries.partition(is_inline);
        Entries { paths, inline, first_path }
    }
}

/// Reads manifests as the scenario `written` would, in place of its files. Its inline manifests stay, unless it
/// has no others. The scenario itself may name workloads that they lack, so this parses only its frame.
pub(super) fn read_instead(
    given: &str,
    written: &Source,
    current: &Stage,
) -> Result<Manifests, String> {
    let entries = Entries::of(written);
    let mut texts = if entries.paths.is_empty() { Vec::new() } else { entries.inline };
    // A later entry overrides an object of an earlier one.
    texts.insert(entries.first_path.min(texts.len()), given.to_owned());

    let mut editor = current.editor();
    editor.keep_only_frame(&current.scenario.parameters);
    let settings = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": SETTINGS },
        "data": { "names": placeholders(&current.scenario) },
    });
    texts.push(yaml::documents(&[settings]));
    editor.set_manifests(texts);

    let frame = editor.source(written);
    let mut manifests =
        Manifests::clone(&frame.parse().map_err(|error| error.to_string())?.manifests);
    manifests.objects.retain(|object| object["metadata"]["name"] != SETTINGS);
    Ok(manifests)
}

/// Returns whether the scenario `written` is valid with other manifests, given as an absolute path.
pub fn is_valid_with(given: &str, written: &Source) -> bool {
    let Entries { mut inline, paths, first_path } = Entries::of(written);
    let mut table: Table = written.text.parse().unwrap_or_default();
    inline.insert(first_path.min(inline.len()), given.to_owned());
    table.insert("manifests".to_owned(), inline.into());
    !paths.is_empty() && Source { text: table.to_string(), ..written.clone() }.parse().is_ok()
}
