//! Checks CustomResourceDefinitions.
//!
//! Follows `pkg/apis/apiextensions/validation/validation.go` of apiextensions-apiserver 1.35. That
//! server has schema and subresources in one place if they are the same in all versions, and messages
//! name this place.

use serde_json::Value;

use super::names::is_true;
use super::{conversion, limits, schema};
use crate::bounds::is_full;
use crate::decode::At;
use crate::validate::formats;
use crate::{Cause, items, text_of};

/// The parts of a version in which all versions can agree, and their common place in the specification.
const SHARED: [(&str, &str, &str); 4] = [
    ("schema", "validation", "Schema"),
    ("subresources", "subresources", "Subresources"),
    ("additionalPrinterColumns", "additionalPrinterColumns", "AdditionalPrinterColumns"),
    ("selectableFields", "selectableFields", "SelectableFields"),
];

/// The types of printer columns.
const COLUMN_TYPES: &str = "boolean,date,integer,number,string";
/// The formats of printer columns.
const COLUMN_FORMATS: &str = "binary,byte,date,date-time,double,float,int32,int64,password";

/// Adds a cause for each fault of a definition. `old` is the definition that it replaces.
pub fn check(definition: &Value, old: Option<&Value>, causes: &mut Vec<Cause>) {
    if old.is_some_and(|old| old["spec"] == definition["spec"]) {
        return;
    }
    let old_spec = old.map_or(&Value::Null, |old| &old["spec"]);
    if let Some(cause) = limits::check(&definition["spec"], old_spec) {
        return causes.push(cause);
    }
    let mut found = Vec::new();
    check_all(definition, old, &mut found);
    // A definition that an earlier release has accepted may keep its faults.
    if let Some(old) =
        old.filter(|_| !found.is_empty() && limits::check(old_spec, old_spec).is_none())
    {
        let mut known = Vec::new();
        check_all(old, Some(old), &mut known);
        if !is_full(&found) {
            found.retain(|cause| !known.contains(cause));
        }
    }
    causes.append(&mut found);
}

fn check_all(definition: &Value, old: Option<&Value>, causes: &mut Vec<Cause>) {
    let (spec, metadata) = (&definition["spec"], &definition["metadata"]);
    let name = format!("{}.{}", text_of(&spec["names"], "plural"), text_of(spec, "group"));
    if old.is_none() && metadata["name"] != name {
        let why = "must be spec.names.plural+\".\"+spec.group";
        causes.push(Cause::invalid("metadata.name", &metadata["name"], why));
    }
    let at = At::Field(&At::Root, "spec");
    check_group_and_scope(spec, &at, causes);
    check_versions(spec, &at, causes);
    check_names(&spec["names"], &At::Field(&at, "names"), causes);
    let versions: Vec<&Value> = items(&spec["versions"]).collect();
    for (part, shared, _) in SHARED {
        if let Some(value) = shared_part(spec, part) {
            check_part(part, value, &versions, &At::Field(&at, shared), causes);
        }
    }
    conversion::check(&spec["conversion"], causes);
    if let Some(old) = old {
        check_changes(spec, old, causes);
    }
    check_stored_versions(definition, causes);
    let annotations = &metadata["annotations"];
    let group = text_of(spec, "group");
    let is_protected = [".k8s.io", ".kubernetes.io"].iter().any(|end| group.ends_with(end));
    if old.is_none() && is_protected && annotations["api-approved.kubernetes.io"].is_null() {
        let why = "protected groups must have approval annotation \"api-approved.kubernetes.io\", see \
                   https://github.com/kubernetes/enhancements/pull/1111";
        causes.push(Cause::required("metadata.annotations[api-approved.kubernetes.io]", why));
    }
}

/// Returns a part of the versions if it is the same in all of them.
fn shared_part<'a>(spec: &'a Value, part: &str) -> Option<&'a Value> {
    let first = spec["versions"].get(0)?.get(part)?;
    items(&spec["versions"]).all(|version| version.get(part) == Some(first)).then_some(first)
}

fn check_label(text: &str, at: &At<'_>, prefix: &str, causes: &mut Vec<Cause>) {
    let faults = formats::service_name(text);
    if !text.is_empty() && !faults.is_empty() && !is_full(causes) {
        let why = format!("{prefix}{}", faults.join(","));
        causes.push(Cause::invalid(at.to_string(), &text.into(), &why));
    }
}

fn check_group_and_scope(spec: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    let (group, at_group) = (text_of(spec, "group"), At::Field(at, "group").to_string());
    let faults = formats::subdomain(group);
    if group.is_empty() {
        causes.push(Cause::required(at_group, ""));
    } else if !faults.is_empty() {
        causes.push(Cause::invalid(at_group, &group.into(), &faults.join(",")));
    } else if !group.contains('.') {
        let why = "should be a domain with at least one dot";
        causes.push(Cause::invalid(at_group, &group.into(), why));
    }
    let at = At::Field(at, "scope").to_string();
    match text_of(spec, "scope") {
        "" => causes.push(Cause::required(at, "")),
        "Cluster" | "Namespaced" => {}
        _ => {
            causes.push(Cause::not_supported(at, &spec["scope"], &["Cluster", "Namespaced"]));
        }
    }
}

fn check_versions(spec: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    let versions: Vec<&Value> = items(&spec["versions"]).collect();
    let at = At::Field(at, "versions");
    for (index, version) in versions.iter().enumerate() {
        if version["schema"]["openAPIV3Schema"].is_null() {
            let at = At::Index(&at, index);
            let at = At::Field(&at, "schema");
            causes.push(Cause::required(At::Field(&at, "openAPIV3Schema").to_string(), ""));
        }
    }
    let own_parts = SHARED.map(|(part, ..)| shared_part(spec, part).is_none().then_some(part));
    for (index, version) in versions.iter().enumerate() {
        let at = At::Index(&at, index);
        check_label(text_of(version, "name"), &At::Field(&at, "name"), "", causes);
        if version["deprecated"] != true && version["deprecationWarning"].is_string() {
            let at = At::Field(&at, "deprecationWarning").to_string();
            let why = "can only be set for deprecated versions";
            causes.push(Cause::invalid(at, &version["deprecationWarning"], why));
        }
        for part in own_parts.into_iter().flatten() {
            check_part(part, &version[part], &[*version], &At::Field(&at, part), causes);
        }
    }
    let names = |version: &&Value| text_of(version, "name").to_string();
    let mut unique: Vec<String> = versions.iter().map(names).collect();
    unique.sort();
    unique.dedup();
    let faults = [
        (unique.len() < versions.len(), "must contain unique version names"),
        (
            versions.iter().filter(|version| version["storage"] == true).count() != 1,
            "must have exactly one version marked as storage version",
        ),
    ];
    for (_, why) in faults.iter().filter(|(is_wrong, _)| *is_wrong) {
        let shown: Vec<String> = versions.iter().map(|version| show(version, &own_parts)).collect();
        let mut cause = Cause::invalid(at.to_string(), &Value::Null, why);
        cause.message = format!("Invalid value: [{}]: {why}", shown.join(","));
        causes.push(cause);
    }
}

/// Returns a version as Go writes it. `own_parts` are those that differ between versions.
fn show(version: &Value, own_parts: &[Option<&str>]) -> String {
    let field = |name: &str| version.get(name).cloned().unwrap_or_default();
    let flag = |name: &str| version[name] == true;
    let mut shown = format!(
        "{{\"Name\":{},\"Served\":{},\"Storage\":{},\"Deprecated\":{},\"DeprecationWarning\":{}",
        field("name"),
        flag("served"),
        flag("storage"),
        flag("deprecated"),
        field("deprecationWarning"),
    );
    for (part, _, name) in SHARED {
        let own = if own_parts.contains(&Some(part)) { field(part) } else { Value::Null };
        shown += &format!(",\"{name}\":{own}");
    }
    shown + "}"
}

fn check_names(names: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    for name in ["plural", "singular", "kind", "listKind"] {
        if text_of(names, name).is_empty() {
            causes.push(Cause::required(At::Field(at, name).to_string(), ""));
        }
    }
    for name in ["plural", "singular"] {
        check_label(text_of(names, name), &At::Field(at, name), "", causes);
    }
    for name in ["kind", "listKind"] {
        let faults = formats::service_name(&text_of(names, name).to_lowercase());
        if !text_of(names, name).is_empty() && !faults.is_empty() {
            let why =
                format!("may have mixed case, but should otherwise match: {}", faults.join(","));
            causes.push(Cause::invalid(At::Field(at, name).to_string(), &names[name], &why));
        }
    }
    if !text_of(names, "kind").is_empty() && names["kind"] == names["listKind"] {
        let at = At::Field(at, "listKind").to_string();
        causes.push(Cause::invalid(
            at,
            &names["listKind"],
            "kind and listKind may not be the same",
        ));
    }
    for list in ["shortNames", "categories"] {
        let at = At::Field(at, list);
        for (index, name) in items(&names[list]).enumerate() {
            check_label(name.as_str().unwrap_or_default(), &At::Index(&at, index), "", causes);
        }
    }
}

/// Checks a part of these versions.
fn check_part(
    part: &str,
    value: &Value,
    versions: &[&Value],
    at: &At<'_>,
    causes: &mut Vec<Cause>,
) {
    match part {
        "schema" if !value["openAPIV3Schema"].is_null() => {
            let has_status =
                versions.iter().any(|version| version["subresources"]["status"].is_object());
            let at = At::Field(at, "openAPIV3Schema");
            schema::check(&value["openAPIV3Schema"], has_status, &at, causes);
        }
        "subresources" if value["scale"].is_object() => check_scale(&value["scale"], at, causes),
        "additionalPrinterColumns" => {
            for (index, column) in items(value).enumerate() {
                if is_full(causes) {
                    return;
                }
                check_column(column, &At::Index(at, index), causes);
            }
        }
        "selectableFields" => {
            for (index, field) in items(value).enumerate() {
                if is_full(causes) {
                    return;
                }
                let (path, at) = (&field["jsonPath"], At::Index(at, index));
                let check = |version: &&Value| {
                    check_selectable(&version["schema"]["openAPIV3Schema"], path, &at)
                };
                causes.extend(versions.iter().find_map(check));
            }
        }
        _ => {}
    }
}

fn check_scale(scale: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    for (name, parts, why) in [
        ("specReplicasPath", &[".spec."][..], "should be a json path under .spec"),
        ("statusReplicasPath", &[".status."], "should be a json path under .status"),
        (
            "labelSelectorPath",
            &[".spec.", ".status."],
            "should be a json path under either .spec or .status",
        ),
    ] {
        let (path, name) = (text_of(scale, name), format!("scale.{name}"));
        let at = At::Field(at, &name);
        if path.is_empty() {
            if parts.len() == 1 {
                causes.push(Cause::required(at.to_string(), ""));
            }
        } else if check_path(path, &at, causes) && !parts.iter().any(|part| path.starts_with(part))
        {
            causes.push(Cause::invalid(at.to_string(), &path.into(), why));
        }
    }
}

/// Checks the beginning of a path, and returns whether it is right.
fn check_path(path: &str, at: &At<'_>, causes: &mut Vec<Cause>) -> bool {
    if path.starts_with('.') {
        return true;
    }
    let why = "must be a simple json path starting with .";
    causes.push(Cause::invalid(at.to_string(), &path.into(), why));
    false
}

fn check_column(column: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    let (ty, format, path) =
        (text_of(column, "type"), text_of(column, "format"), text_of(column, "jsonPath"));
    let field = |name| At::Field(at, name).to_string();
    if text_of(column, "name").is_empty() {
        causes.push(Cause::required(field("name"), ""));
    }
    let why = format!("must be one of {COLUMN_TYPES}");
    if ty.is_empty() {
        causes.push(Cause::required(field("type"), &why));
    } else if !COLUMN_TYPES.split(',').any(|known| known == ty) {
        causes.push(Cause::invalid(field("type"), &ty.into(), &why));
    }
    if !format.is_empty() && !COLUMN_FORMATS.split(',').any(|known| known == format) {
        let why = format!("must be one of {COLUMN_FORMATS}");
        causes.push(Cause::invalid(field("format"), &format.into(), &why));
    }
    match path {
        "" => causes.push(Cause::required(field("JSONPath"), "")),
        path => {
            check_path(path, &At::Field(at, "JSONPath"), causes);
        }
    }
}

/// Returns the fault of a field that selectors can use.
fn check_selectable(schema: &Value, path: &Value, at: &At<'_>) -> Option<Cause> {
    let at = At::Field(at, "jsonPath").to_string();
    let text = path.as_str().unwrap_or_default();
    let invalid = |why: &str| Some(Cause::invalid(at.clone(), path, why));
    if text.is_empty() {
        return Some(Cause::required(at, ""));
    }
    let Some(names) = text.strip_prefix('.') else {
        return invalid(&format!("is an invalid path: expected [ or . but got: {text}"));
    };
    let found = names.split('.').try_fold(schema, |schema, name| schema["properties"].get(name));
    let Some(found) = found else {
        return invalid("is an invalid path: does not refer to a valid field");
    };
    if names.split('.').next() == Some("metadata") {
        return invalid("must not point to fields in metadata");
    }
    if !matches!(found["type"].as_str(), Some("string" | "boolean" | "integer")) {
        return invalid(
            "must point to a field of type string, boolean or integer. Enum string fields and strings \
             with formats are allowed.",
        );
    }
    None
}

fn check_changes(spec: &Value, old: &Value, causes: &mut Vec<Cause>) {
    let is_established = is_true(old, "Established");
    for (path, is_always) in
        [("scope", false), ("names.kind", false), ("group", true), ("names.plural", true)]
    {
        let find = |spec| path.split('.').fold(spec, |value: &Value, name| &value[name]);
        let new = find(spec);
        if (is_always || is_established) && new != find(&old["spec"]) {
            causes.push(Cause::invalid(format!("spec.{path}"), new, "field is immutable"));
        }
    }
}

fn check_stored_versions(definition: &Value, causes: &mut Vec<Cause>) {
    let stored = &definition["status"]["storedVersions"];
    let at = "status.storedVersions";
    let versions = || items(&definition["spec"]["versions"]);
    for version in versions().filter(|version| version["storage"] == true) {
        if !items(stored).any(|stored| *stored == version["name"]) {
            let why = format!("must have the storage version {}", text_of(version, "name"));
            causes.push(Cause::invalid(at, stored, &why));
        }
    }
    for (index, name) in items(stored).enumerate() {
        if is_full(causes) {
            return;
        }
        if !versions().any(|version| version["name"] == *name) {
            let version = name.as_str().unwrap_or_default();
            let why = format!(
                "missing from spec.versions; {version} was previously a storage version, and must remain \
                 in spec.versions until a storage migration ensures no data remains persisted in \
                 {version} and removes {version} from status.storedVersions"
            );
            causes.push(Cause::invalid(format!("{at}[{index}]"), name, &why));
        }
    }
}
