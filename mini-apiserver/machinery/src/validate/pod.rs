//! Checks of pods and their templates that `data/rules/pods.txt` cannot express.

use std::collections::BTreeSet;

use serde_json::Value;

use super::scope::{Function, Scope};
use super::{check_text, formats, texts};
use crate::prepare::{APP_ARMOR, containers};
use crate::{Cause, entries, items, text_of};

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("claims", claims),
    ("claim_names", claim_names),
    ("field_path", field_path),
    ("host_processes", host_processes),
    ("iscsi_length", |scope| {
        if scope.text().len() + text_of(&scope.parent["iscsi"], "targetPortal").len() >= 64 {
            let why = "Total length of <volume name>:<iscsi.targetPortal> must be under 64 \
                       characters if iscsi.initiatorName is specified.";
            scope.invalid("", scope.value, why);
        }
    }),
    ("label_keys", label_keys),
    ("pod_annotations", annotations),
    ("port", port),
    ("profiles", profiles),
    ("search_length", |scope| {
        let domains = items(scope.value).filter_map(Value::as_str);
        if domains.map(|domain| domain.len() + 1).sum::<usize>() > 2048 + 1 {
            let why =
                "must not have more than 2048 characters (including spaces) in the search list";
            scope.invalid("", scope.value, why);
        }
    }),
    ("spread_keys", spread_keys),
];

const SECCOMP_POD: &str = "seccomp.security.alpha.kubernetes.io/pod";
const SECCOMP_CONTAINER: &str = "container.seccomp.security.alpha.kubernetes.io/";

/// A port is a number, or the name of a container port.
fn port(scope: &mut Scope<'_>) {
    match scope.value {
        Value::String(name) => check_text(name, formats::port_name, scope.at, scope.errors),
        port if port.as_i64().is_some_and(|port| (1..=65_535).contains(&port)) => {}
        port => scope.invalid("", port, "must be between 1 and 65535, inclusive"),
    }
}

/// Checks the key in a path such as `metadata.labels['app']`.
fn field_path(scope: &mut Scope<'_>) {
    let path = scope.value.as_str().unwrap_or_default();
    let key = match path.strip_suffix("']").and_then(|path| path.split_once("['")) {
        Some(("metadata.annotations", key)) => key.to_lowercase(),
        Some(("metadata.labels", key)) => key.to_string(),
        _ => return,
    };
    check_text(&key, formats::qualified_name, scope.at, scope.errors);
}

/// A container names a claim once, or each of its requests once.
fn claims(scope: &mut Scope<'_>) {
    let (mut names, mut requests) = (BTreeSet::new(), BTreeSet::new());
    for (index, claim) in items(scope.value).enumerate() {
        let (name, request) = (text_of(claim, "name"), text_of(claim, "request"));
        let overlaps =
            !names.insert(name) && (request.is_empty() || requests.contains(&(name, "")));
        if !requests.insert((name, request)) || overlaps {
            scope.add(format_args!("[{index}]"), |at| Cause::duplicate(at, &claim["name"]));
        }
    }
}

/// The claims of ephemeral volumes are named after pod and volume.
fn claim_names(scope: &mut Scope<'_>) {
    let pod = text_of(&scope.object["metadata"], "name");
    // A longer name is refused anyway, and would be copied for each volume.
    let volumes = || items(scope.value).enumerate().filter(|_| (1..=253).contains(&pod.len()));
    let mut created = BTreeSet::new();
    for (index, volume) in volumes().filter(|(_, volume)| volume["ephemeral"].is_object()) {
        let name = format!("{pod}-{}", text_of(volume, "name"));
        for fault in formats::subdomain(&name) {
            let why = format!("PVC name {name:?}: {fault}");
            scope.invalid(format_args!("[{index}].name"), &volume["name"], &why);
        }
        created.insert(name);
    }
    for (index, volume) in volumes() {
        let name = &volume["persistentVolumeClaim"]["claimName"];
        if name.as_str().is_some_and(|name| created.contains(name)) {
            let why = "must not reference a PVC that gets created for an ephemeral volume";
            scope.invalid(format_args!("[{index}].persistentVolumeClaim.claimName"), name, why);
        }
    }
}

/// The server adds an expression for each of `matchLabelKeys`, so no key can stand there twice.
fn label_keys(scope: &mut Scope<'_>) {
    let selector = &scope.parent["labelSelector"];
    let mut seen: BTreeSet<&str> =
        entries(&selector["matchLabels"]).map(|(key, _)| &**key).collect();
    let keys = items(&selector["matchExpressions"]).map(|expression| text_of(expression, "key"));
    let repeated: BTreeSet<&str> = keys.filter(|key| !seen.insert(key)).collect();
    for (index, key) in items(scope.value).enumerate() {
        if key.as_str().is_some_and(|key| repeated.contains(key)) {
            let why = "exists in both matchLabelKeys and labelSelector";
            scope.invalid(format_args!("[{index}]"), key, why);
        }
    }
}

fn spread_keys(scope: &mut Scope<'_>) {
    let constraints = scope.value.as_array().map_or(&[][..], Vec::as_slice);
    let mut later = BTreeSet::new();
    for (index, constraint) in constraints.iter().enumerate().rev() {
        let [key, action] = ["topologyKey", "whenUnsatisfiable"].map(|it| text_of(constraint, it));
        if !later.insert((key, action)) {
            let suffix = format_args!("[{index}].{{topologyKey, whenUnsatisfiable}}");
            scope.add(suffix, |at| Cause::duplicate(at, &format!("{{{key}, {action}}}").into()));
        }
    }
}

/// On Windows, either all containers of a pod are processes of the host or none.
fn host_processes(scope: &mut Scope<'_>) {
    let spec = scope.value;
    let wish = |of: &Value| of["securityContext"]["windowsOptions"]["hostProcess"].as_bool();
    let (of_pod, mut kinds) = (wish(spec), [false; 2]);
    for (list, index, container) in containers(spec) {
        if let Some((own, of_pod)) = wish(container).zip(of_pod).filter(|(a, b)| a != b) {
            let why = format!(
                "pod hostProcess value must be identical if both are specified, was {of_pod}"
            );
            let suffix =
                format_args!(".{list}[{index}].securityContext.windowsOptions.hostProcess");
            scope.invalid(suffix, &own.into(), &why);
        }
        kinds[usize::from(wish(container).or(of_pod) == Some(true))] = true;
    }
    if kinds == [true, true] {
        let why = "If pod contains any hostProcess containers then all containers must be \
                   HostProcess containers";
        scope.invalid("", &"".into(), why);
    }
    if kinds[1] && spec["hostNetwork"] != true {
        let why = "hostNetwork must be true if pod contains any hostProcess containers";
        scope.invalid(".hostNetwork", &false.into(), why);
    }
}

fn annotations(scope: &mut Scope<'_>) {
    let spec = &scope.parent["spec"];
    let names: BTreeSet<&str> = containers(spec).map(|(.., it)| text_of(it, "name")).collect();
    for (key, value) in entries(scope.value) {
        let (text, suffix) = (value.as_str().unwrap_or_default(), format_args!("[{key}]"));
        let local = text.strip_prefix("localhost/");
        if let Some(name) = key.strip_prefix(APP_ARMOR) {
            if !names.contains(name) {
                scope.invalid(suffix, &name.into(), "container not found");
            }
            if local.is_none() && !matches!(text, "" | "runtime/default" | "unconfined") {
                scope.invalid(suffix, value, &format!("invalid AppArmor profile name: {text:?}"));
            }
        } else if key == SECCOMP_POD || key.starts_with(SECCOMP_CONTAINER) {
            let is_known = matches!(text, "runtime/default" | "docker/default" | "unconfined");
            let unknown = || texts::unless(is_known, "must be a valid seccomp profile");
            for why in local.map_or_else(unknown, texts::relative_path) {
                scope.invalid(format_args!(".{key}"), value, &why);
            }
        } else if key == "kubernetes.io/config.mirror" && spec["nodeName"].is_null() {
            scope.invalid(suffix, value, "must set spec.nodeName if mirror pod annotation is set");
        } else if key == "controller.kubernetes.io/pod-deletion-cost" {
            let is_plain = text == "0" || !text.starts_with(['+', '0']);
            if !is_plain || text.parse::<i32>().is_err() {
                scope.invalid(suffix, value, "must be a 32bit integer");
            }
        }
    }
}

/// The older annotations for seccomp and AppArmor have to agree with the fields.
fn profiles(scope: &mut Scope<'_>) {
    let (spec, annotations) = (&scope.parent["spec"], scope.value);
    let mut compare = |path: &dyn Fn() -> String, word: &str, key: &str, profile: &Value| {
        let Some(text) = annotations[key].as_str() else { return };
        let (what, field) = match (text_of(profile, "type"), text.strip_prefix("localhost/")) {
            ("Localhost", Some(name)) if profile["localhostProfile"] == name => return,
            ("Localhost", Some(_)) => ("profile", "localhostProfile"),
            ("Localhost", None) => ("type", "type"),
            ("Unconfined", _) if text != "unconfined" => ("type", "type"),
            ("RuntimeDefault", _) if !text.ends_with("/default") => ("type", "type"),
            _ => return,
        };
        let why = format!("{} {what} in annotation and field must match", word.to_lowercase());
        scope.forbidden(format_args!("{}.securityContext.{word}Profile.{field}", path()), &why);
    };
    let of_pod = &spec["securityContext"];
    compare(&String::new, "seccomp", SECCOMP_POD, &of_pod["seccompProfile"]);
    for (list, index, container) in containers(spec) {
        let (name, own) = (text_of(container, "name"), &container["securityContext"]);
        let path = || format!(".{list}[{index}]");
        compare(&path, "seccomp", &format!("{SECCOMP_CONTAINER}{name}"), &own["seccompProfile"]);
        let profile = own.get("appArmorProfile").unwrap_or(&of_pod["appArmorProfile"]);
        compare(&path, "appArmor", &format!("{APP_ARMOR}{name}"), profile);
    }
}
