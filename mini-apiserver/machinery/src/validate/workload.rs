//! Checks of the kinds that create or scale pods.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::formats;
use super::metadata;
use super::scope::{Function, Scope};
use super::{Errors, check_text, items};
use crate::Cause;
use crate::bounds::is_full;
use crate::cron::Schedule;
use crate::decode::At;
use crate::selector::Selector;

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("cron_job_name", cron_job_name),
    ("exceeds_ready_seconds", exceeds_ready_seconds),
    ("matches_labels", matches_labels),
    ("matches_selector", matches_selector),
    ("max_replicas", max_replicas),
    ("restarts_always", restarts_always),
    ("restarts_never", restarts_never),
    ("rollout", rollout),
    ("schedule", schedule),
    ("selector", selector),
    ("selector_form", selector_form),
    ("template_metadata", template_metadata),
];

/// Adds the volumes that the pods of a StatefulSet get for its claims.
pub fn with_claimed_volumes(mut set: Value) -> Value {
    let claims = items(&set["spec"]["volumeClaimTemplates"]);
    let names: Vec<Value> = claims.map(|claim| claim["metadata"]["name"].clone()).collect();
    let pod = &mut set["spec"]["template"]["spec"];
    let mut known: BTreeSet<String> =
        items(&pod["volumes"]).map(|volume| volume["name"].to_string()).collect();
    for name in names {
        if known.insert(name.to_string()) {
            let volume = json!({ "name": name, "persistentVolumeClaim": { "claimName": name } });
            match pod["volumes"].as_array_mut() {
                Some(volumes) => volumes.push(volume),
                None => pod["volumes"] = json!([volume]),
            }
        }
    }
    set
}

fn selector(scope: &Scope<'_>, errors: &mut Errors) {
    if scope.value.is_null() {
        return;
    }
    selector_form(scope, errors);
    if Selector::of_labels(scope.value).is_empty() {
        let why = "empty selector is invalid for deployment";
        errors.push(Cause::invalid(scope.at.to_string(), scope.value, why));
    }
}

fn selector_form(scope: &Scope<'_>, errors: &mut Errors) {
    let at = At::Field(scope.at, "matchLabels");
    metadata::labels(&scope.value["matchLabels"], &at, errors);
    let at = At::Field(scope.at, "matchExpressions");
    for (index, expression) in items(&scope.value["matchExpressions"]).enumerate() {
        let at = At::Index(&at, index);
        if is_full(errors) {
            return;
        }
        let has_values = items(&expression["values"]).next().is_some();
        let values = At::Field(&at, "values").to_string();
        match expression["operator"].as_str().unwrap_or_default() {
            "In" | "NotIn" if !has_values => {
                let why = "must be specified when `operator` is 'In' or 'NotIn'";
                errors.push(Cause::required(values, why));
            }
            "Exists" | "DoesNotExist" if has_values => {
                let why = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'";
                errors.push(Cause::forbidden(values, why));
            }
            "In" | "NotIn" | "Exists" | "DoesNotExist" => {}
            _ => {
                let at = At::Field(&at, "operator").to_string();
                let why = "not a valid selector operator";
                errors.push(Cause::invalid(at, &expression["operator"], why));
            }
        }
        let key = expression["key"].as_str().unwrap_or_default();
        check_text(key, formats::qualified_name, &At::Field(&at, "key"), errors);
    }
}

/// The pods of a template have to belong to their workload.
fn matches_selector(scope: &Scope<'_>, errors: &mut Errors) {
    let selector = &scope.parent["selector"];
    let labels = &scope.value["metadata"]["labels"];
    let wanted = Selector::of_labels(selector);
    if selector.is_null() || !wanted.matches_labels(labels) {
        let at = format!("{}.metadata.labels", scope.at);
        errors.push(Cause::invalid(at, labels, "`selector` does not match template `labels`"));
    }
}

/// A ReplicationController has a plain map as its selector.
fn matches_labels(scope: &Scope<'_>, errors: &mut Errors) {
    let labels = &scope.value["metadata"]["labels"];
    let mut selected = scope.parent["selector"].as_object().into_iter().flatten();
    if !selected.all(|(key, value)| labels.get(key) == Some(value)) {
        let at = format!("{}.metadata.labels", scope.at);
        errors.push(Cause::invalid(at, labels, "`selector` does not match template `labels`"));
    }
}

fn restarts_always(scope: &Scope<'_>, errors: &mut Errors) {
    let policy = &scope.value["spec"]["restartPolicy"];
    if matches!(policy.as_str(), Some("Never" | "OnFailure")) {
        let at = format!("{}.spec.restartPolicy", scope.at);
        errors.push(Cause::not_supported(at, policy, &["Always"]));
    }
}

fn restarts_never(scope: &Scope<'_>, errors: &mut Errors) {
    if scope.value["spec"]["restartPolicy"] == "Always" {
        let at = format!("{}.spec.restartPolicy", scope.at);
        errors.push(Cause::required(at, "valid values: \"OnFailure\", \"Never\""));
    }
}

fn rollout(scope: &Scope<'_>, errors: &mut Errors) {
    let update = &scope.value["rollingUpdate"];
    if scope.value["type"] == "Recreate" && !update.is_null() {
        let why = "may not be specified when strategy `type` is 'Recreate'";
        errors.push(Cause::forbidden(format!("{}.rollingUpdate", scope.at), why));
    }
    let is_none = |value: &Value| *value == 0 || *value == "0%";
    if is_none(&update["maxUnavailable"]) && is_none(&update["maxSurge"]) {
        let at = format!("{}.rollingUpdate.maxUnavailable", scope.at);
        let why = "may not be 0 when `maxSurge` is 0";
        errors.push(Cause::invalid(at, &update["maxUnavailable"], why));
    }
}

fn exceeds_ready_seconds(scope: &Scope<'_>, errors: &mut Errors) {
    let ready = scope.parent["minReadySeconds"].as_i64().unwrap_or(0);
    if scope.value.as_i64().is_some_and(|deadline| deadline <= ready) {
        let why = "must be greater than minReadySeconds";
        errors.push(Cause::invalid(scope.at.to_string(), scope.value, why));
    }
}

fn schedule(scope: &Scope<'_>, errors: &mut Errors) {
    let text = scope.value.as_str().unwrap_or_default();
    let why = match Schedule::parse(text) {
        _ if text.is_empty() => return,
        _ if text.contains("TZ") => {
            "cannot use TZ or CRON_TZ in schedule, use timeZone field instead".to_string()
        }
        Ok(_) => return,
        Err(why) => why,
    };
    errors.push(Cause::invalid(scope.at.to_string(), scope.value, &why));
}

/// The Jobs of a CronJob append eleven characters to its name.
fn cron_job_name(scope: &Scope<'_>, errors: &mut Errors) {
    let name = &scope.value["name"];
    if name.as_str().is_some_and(|name| name.len() > 52) {
        let why = "must be no more than 52 characters";
        errors.push(Cause::invalid(format!("{}.name", scope.at), name, why));
    }
}

fn template_metadata(scope: &Scope<'_>, errors: &mut Errors) {
    metadata::labels(&scope.value["labels"], &At::Field(scope.at, "labels"), errors);
    metadata::annotations(&scope.value["annotations"], &At::Field(scope.at, "annotations"), errors);
}

fn max_replicas(scope: &Scope<'_>, errors: &mut Errors) {
    let max = scope.value.as_i64().unwrap_or(0);
    let why = if max < 1 {
        "must be greater than 0"
    } else if scope.parent["minReplicas"].as_i64().is_some_and(|min| max < min) {
        "must be greater than or equal to `minReplicas`"
    } else {
        return;
    };
    errors.push(Cause::invalid(scope.at.to_string(), scope.value, why));
}
