//! `eviction`: deletes a pod unless its disruption budget forbids it. `kubectl drain` sends it.

use std::sync::Arc;

use apimachinery::deletion::{Options, check_preconditions};
use apimachinery::selector::Selector;
use apimachinery::{Resource, Status};
use serde_json::{Value, json};

use crate::apiserver::handlers::{delete, write};
use crate::apiserver::request::Target;
use crate::apiserver::request::call::Call;
use crate::apiserver::request::respond::Response;
use crate::apiserver::server::Server;

/// Answers POST.
pub async fn create(
    server: &Arc<Server>,
    call: &Call,
    warnings: &mut Vec<String>,
) -> Result<Response, Status> {
    let eviction = super::read(server, call, "policy/v1", "Eviction", warnings)?;
    super::check_pod(call, &eviction, "Eviction")?;
    let mut options = Options::read(&eviction["deleteOptions"])?;
    options.is_dry_run |= call.query.is_dry_run("CreateOptions")?;
    let target = &call.target;
    let pod = server.store.get(&target.key()).await?;
    let pod = pod.ok_or_else(|| Status::not_found(&target.resource, &target.name))?;
    if !is_free(&pod.value) {
        let catalog = server.catalog();
        let budgets = catalog.find("policy", "v1", "poddisruptionbudgets");
        let budgets = budgets.expect("a built-in resource");
        if let Some(budget) = find_budget(server, budgets, &pod.value)? {
            let budget = Target { resource: budgets.clone(), name: budget, ..target.clone() };
            take_disruption(server, &budget, &target.name, &pod.value, options.is_dry_run).await?;
        }
    }
    if !options.is_dry_run {
        let now = server.now().to_string();
        let condition = json!({
            "type": "DisruptionTarget",
            "reason": "EvictionByEvictionAPI",
            "message": "Eviction API: evicting",
        });
        write::change(server, target, false, |old| {
            check_preconditions(&target.resource, &old.value, &options)?;
            let mut pod = old.value.clone();
            super::set_condition(&mut pod, condition.clone(), &now);
            Ok(pod)
        })
        .await?;
        options.forget_version();
    }
    delete::remove(server, target, options).await?;
    Ok(super::done())
}

/// Whether a pod can be evicted whatever its budget says: it does not serve requests yet, or no
/// longer.
fn is_free(pod: &Value) -> bool {
    matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed" | "Pending"))
        || pod["metadata"]["deletionTimestamp"].is_string()
}

fn find_budget(server: &Server, budgets: &Resource, pod: &Value) -> Result<Option<String>, Status> {
    let namespace = pod["metadata"]["namespace"].as_str().unwrap_or_default();
    let (all, _) = server.cache.list(&budgets.prefix(namespace));
    let mut names = all.iter().filter_map(|(_, budget)| {
        let selector = &budget.value["spec"]["selector"];
        let is_budget = selector.is_object()
            && Selector::of_labels(selector).matches_labels(&pod["metadata"]["labels"]);
        let name = budget.value["metadata"]["name"].as_str().unwrap_or_default();
        is_budget.then(|| name.to_string())
    });
    match (names.next(), names.next()) {
        (Some(_), Some(_)) => Err(Status::new(
            500,
            "",
            "This pod has more than one PodDisruptionBudget, which the eviction subresource does not \
             support.",
        )),
        (name, _) => Ok(name),
    }
}

fn too_many(why: &str, retry_after: Option<u32>) -> Status {
    let message = "Cannot evict pod as it would violate the pod's disruption budget.";
    let mut status = Status::new(429, "TooManyRequests", message).about("", "", "");
    status.retry_after = retry_after;
    let details = status.details.get_or_insert_default();
    let cause = json!({ "reason": "DisruptionBudget", "message": why });
    details.insert("causes".to_string(), json!([cause]));
    if let Some(seconds) = retry_after {
        details.insert("retryAfterSeconds".to_string(), seconds.into());
    }
    status
}

/// Counts a disruption against a budget.
///
/// # Errors
/// 429 if the budget allows none now.
async fn take_disruption(
    server: &Server,
    budget: &Target,
    pod_name: &str,
    pod: &Value,
    is_dry_run: bool,
) -> Result<(), Status> {
    let conditions = pod["status"]["conditions"].as_array();
    let is_ready = conditions
        .into_iter()
        .flatten()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
    let (name, now) = (&budget.name, server.now().to_string());
    write::change(server, budget, is_dry_run, |old| {
        let (spec, status) = (&old.value["spec"], &old.value["status"]);
        let number = |field: &str| status[field].as_i64().unwrap_or(0);
        let (healthy, desired) = (number("currentHealthy"), number("desiredHealthy"));
        let always = spec["unhealthyPodEvictionPolicy"] == "AlwaysAllow";
        if !is_ready && (always || healthy >= desired && desired > 0) {
            return Ok(old.value.clone());
        }
        let generation = old.value["metadata"]["generation"].as_i64().unwrap_or(0);
        if number("observedGeneration") < generation {
            let why =
                format!("The disruption budget {name} is still being processed by the server.");
            return Err(too_many(&why, Some(10)));
        }
        let allowed = number("disruptionsAllowed");
        if allowed < 1 {
            let why = format!(
                "The disruption budget {name} needs {desired} healthy pods and has {healthy} \
                 currently"
            );
            return Err(too_many(&why, None));
        }
        let mut new = old.value.clone();
        let status = &mut new["status"];
        status["disruptionsAllowed"] = (allowed - 1).into();
        status["disruptedPods"][pod_name] = now.clone().into();
        if allowed == 1 {
            status["conditions"] = json!([{
                "type": "DisruptionAllowed",
                "status": "False",
                "reason": "InsufficientPods",
                "message": "",
                "lastTransitionTime": now,
                "observedGeneration": generation,
            }]);
        }
        Ok(new)
    })
    .await?;
    Ok(())
}
