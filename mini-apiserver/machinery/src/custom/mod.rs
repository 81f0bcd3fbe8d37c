//! Custom resources: converts a CustomResourceDefinition to [`Resource`]s, and validates both.

mod access;
mod cel;
mod cel_input;
pub mod check;
pub mod coerce;
mod conversion;
pub(crate) mod definition;
mod embedded;
pub mod expression;
mod extensions;
mod formats;
mod limits;
mod lists;
pub mod names;
mod pattern;
pub(crate) mod properties;
mod rule_check;
mod rules;
mod schema;
pub mod structural;
mod types;
pub mod url;
mod validate;

use std::cmp::Reverse;
use std::sync::Arc;

use serde_json::Value;

use crate::json_path::JsonPath;
use crate::resource::{PrinterColumn, Resource, Subresource, WriteRules};
use crate::schema::Schema;
use crate::{items, text_of};
pub use properties::{Custom, FieldPath, ScalePaths, Storage};
use structural::Structural;

/// The verbs of a custom resource, in the order of discovery.
const VERBS: [&str; 8] =
    ["delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"];

impl Custom {
    /// Converts a stored object to the version `api_version`. Returns `None` if it needs no change.
    pub fn to_served(&self, api_version: &str, object: &Value) -> Option<Value> {
        // A create drops the status after the defaults were added.
        let status =
            self.schema.properties.get("status").filter(|_| object.get("status").is_none());
        let lacks_default = status.is_some_and(|status| status.default.is_some());
        if object["apiVersion"] == api_version && !self.storage.has_old_objects && !lacks_default {
            return None;
        }
        let mut served = object.clone();
        coerce::prune(&self.schema, &mut served);
        if let Some(fields) = served.as_object_mut() {
            coerce::add_defaults(&self.schema, fields);
            fields.insert("apiVersion".to_string(), api_version.into());
        }
        Some(served)
    }

    /// Whether an object is stored in an older version. The next write stores it in the current
    /// one.
    pub fn is_outdated(&self, stored: &Value) -> bool {
        stored["apiVersion"] != self.storage.api_version
    }

    /// Converts an object to the storage version. Returns `None` if it has this version.
    pub fn to_stored(&self, object: &Value) -> Option<Value> {
        if !self.is_outdated(object) {
            return None;
        }
        let mut stored = object.clone();
        coerce::prune(&self.storage.schema, &mut stored);
        stored["apiVersion"] = self.storage.api_version.clone().into();
        Some(stored)
    }
}

/// Returns the resources of an established definition, one for each served version, ordered by
/// priority.
pub fn resources(definition: &Value) -> Vec<Resource> {
    versions(definition, |version| version["served"] == true)
}

/// Returns the resources of the versions that are not served. Owners of fields can still have them.
pub fn unserved_resources(definition: &Value) -> Vec<Resource> {
    let is_unserved = |version: &Value| version["served"] != true;
    // Reading the schemas is the expensive part.
    match items(&definition["spec"]["versions"]).any(is_unserved) {
        true => versions(definition, is_unserved),
        false => Vec::new(),
    }
}

/// Returns the resource in whose version objects are stored. It need not be served.
pub fn stored_resource(definition: &Value) -> Option<Resource> {
    versions(definition, |version| version["storage"] == true).pop()
}

fn versions(definition: &Value, is_wanted: impl Fn(&Value) -> bool) -> Vec<Resource> {
    let (spec, names) = (&definition["spec"], &definition["status"]["acceptedNames"]);
    let group = text_of(spec, "group");
    let read =
        |version: &'_ Value| Arc::new(Structural::read(&version["schema"]["openAPIV3Schema"]));
    let versions: Vec<(&Value, Arc<Structural>)> =
        items(&spec["versions"]).map(|version| (version, read(version))).collect();
    let stored = versions.iter().find(|(version, _)| version["storage"] == true);
    let Some((stored, stored_schema)) = stored else { return Vec::new() };
    let storage = Arc::new(Storage {
        api_version: format!("{group}/{}", text_of(stored, "name")),
        schema: stored_schema.clone(),
        has_old_objects: definition["metadata"]["generation"].as_i64() != Some(1),
    });
    let wanted = versions.iter().filter(|(version, _)| is_wanted(version));
    let mut resources: Vec<Resource> = wanted
        .map(|(version, structural)| {
            let mut schema = Schema::default();
            let ty = types::object(&mut schema, text_of(names, "kind"), structural);
            let is_terminating = names::is_true(definition, "Terminating");
            let custom = Custom {
                open_api: version["schema"]["openAPIV3Schema"].clone(),
                schema: structural.clone(),
                storage: storage.clone(),
                scale: scale_paths(&version["subresources"]["scale"]),
                is_terminating,
            };
            Resource {
                group: group.to_string(),
                version: text_of(version, "name").to_string(),
                plural: text_of(names, "plural").to_string(),
                singular: text_of(names, "singular").to_string(),
                kind: text_of(names, "kind").to_string(),
                list_kind: text_of(names, "listKind").to_string(),
                is_namespaced: spec["scope"] == "Namespaced",
                verbs: VERBS.map(str::to_string).to_vec(),
                short_names: texts(&names["shortNames"]),
                categories: texts(&names["categories"]),
                subresources: subresources(version, text_of(names, "kind")),
                directory: format!("{group}/{}", text_of(names, "plural")),
                storage_version: storage.api_version.clone(),
                schema: Arc::new(schema),
                ty,
                selectable_fields: selectable_fields(version),
                writes: WriteRules {
                    counts_generation: true,
                    requires_version: true,
                    ..Default::default()
                },
                columns: columns(version),
                deprecation: deprecation(spec, version, text_of(names, "kind")),
                custom: Some(Arc::new(custom)),
            }
        })
        .collect();
    resources.sort_by_cached_key(|resource| version_order(&resource.version));
    resources
}

fn texts(list: &Value) -> Vec<String> {
    items(list).filter_map(Value::as_str).map(str::to_string).collect()
}

fn subresources(version: &Value, kind: &str) -> Vec<Subresource> {
    let defined = &version["subresources"];
    let verbs = ["get", "patch", "update"].map(str::to_string).to_vec();
    let mut found = Vec::new();
    if defined["status"].is_object() {
        let kind = (String::new(), String::new(), kind.to_string());
        found.push(Subresource { name: "status".to_string(), kind, verbs: verbs.clone() });
    }
    if defined["scale"].is_object() {
        let kind = ("autoscaling".to_string(), "v1".to_string(), "Scale".to_string());
        found.push(Subresource { name: "scale".to_string(), kind, verbs });
    }
    found
}

fn scale_paths(scale: &Value) -> Option<ScalePaths> {
    let path = |name: &str| scale[name].as_str().map(FieldPath::parse);
    Some(ScalePaths {
        replicas: path("specReplicasPath")?,
        existing: path("statusReplicasPath")?,
        selector: path("labelSelectorPath"),
    })
}

fn selectable_fields(version: &Value) -> Vec<(String, String)> {
    let paths = items(&version["selectableFields"]).map(|field| text_of(field, "jsonPath"));
    let paths = paths.map(|path| path.trim_start_matches('.').to_string());
    paths.map(|path| (path.clone(), path)).collect()
}

fn columns(version: &Value) -> Vec<PrinterColumn> {
    let column = |column: &Value| {
        let path = text_of(column, "jsonPath");
        let description = match text_of(column, "description") {
            "" => format!("Custom resource definition column (in JSONPath format): {path}"),
            description => description.to_string(),
        };
        Some(PrinterColumn {
            name: text_of(column, "name").to_string(),
            ty: text_of(column, "type").to_string(),
            format: text_of(column, "format").to_string(),
            description,
            priority: column["priority"].as_i64().unwrap_or(0),
            path: JsonPath::parse(path).ok()?,
        })
    };
    let columns: Vec<PrinterColumn> = items(&version["additionalPrinterColumns"])
        .take(limits::COLUMNS_MAX)
        .filter_map(column)
        .collect();
    if !columns.is_empty() {
        return columns;
    }
    let age = PrinterColumn {
        name: "Age".to_string(),
        ty: "date".to_string(),
        format: String::new(),
        description: String::new(),
        priority: 0,
        path: JsonPath::parse(".metadata.creationTimestamp").unwrap_or_default(),
    };
    vec![age]
}

/// Returns the warning about a deprecated version. Without a text of its own it names the newest
/// version that replaces it.
fn deprecation(spec: &Value, version: &Value, kind: &str) -> Option<String> {
    if version["deprecated"] != true {
        return None;
    }
    if let Some(text) = version["deprecationWarning"].as_str() {
        return Some(text.to_string());
    }
    let (group, name) = (text_of(spec, "group"), text_of(version, "name"));
    let mut warning = format!("{group}/{name} {kind} is deprecated");
    let order = version_order(name);
    let successors = items(&spec["versions"])
        .filter(|other| other["served"] == true && other["deprecated"] != true)
        .map(|other| text_of(other, "name"));
    let newest = successors.filter(|other| version_order(other) < order);
    if let Some(newest) = newest.min_by_key(|other| version_order(other)) {
        warning += &format!("; use {group}/{newest} {kind}");
    }
    Some(warning)
}

/// Returns the place of a version among others: first stable versions, then `beta` and `alpha` ones,
/// each beginning with the newest; other names follow in their order (apimachinery 1.35
/// `version.CompareKubeAwareVersionStrings`).
pub fn version_order(version: &str) -> impl Ord + use<> {
    let parse = || {
        let rest = version.strip_prefix('v')?;
        let end = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let major: u64 = rest[..end].parse().ok()?;
        let (stability, minor) = match &rest[end..] {
            "" => (0, 0),
            rest => match (rest.strip_prefix("beta"), rest.strip_prefix("alpha")) {
                (Some(minor), _) => (1, minor.parse().ok()?),
                (_, Some(minor)) => (2, minor.parse().ok()?),
                _ => return None,
            },
        };
        Some((stability, Reverse(major), Reverse::<u64>(minor)))
    };
    match parse() {
        Some(order) => (order, String::new()),
        None => ((3, Reverse(0), Reverse(0)), version.to_string()),
    }
}

#[cfg(test)]
mod tests;
