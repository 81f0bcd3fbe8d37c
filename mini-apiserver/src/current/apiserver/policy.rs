//! Namespace policies that new objects have to respect: limits, quotas and pod security.
//!
//! Quotas count the objects in the cache, so that simultaneous requests to several apiservers can exceed
//! them.

use std::sync::Arc;

use apimachinery::pod_security::{self, Level};
use apimachinery::quota::{self, Usage};
use apimachinery::validate::warnings;
use apimachinery::{Status, limits};
use serde_json::Value;
use tokio::sync::MutexGuard;

use super::admission::{find, forbidden, limit_ranges, limits_of};
use super::request::Target;
use super::server::Server;
use super::stored::Stored;

const SECURITY: &str = "pod-security.kubernetes.io/";

/// Checks a new object against the policies of its namespace. Returns warnings.
///
/// # Errors
/// 403 if a policy forbids the object.
pub async fn check(
    server: &Server,
    target: &Target,
    object: &Value,
) -> Result<Vec<String>, Status> {
    let mut found = warnings::create(&target.resource, object);
    if target.namespace.is_empty() {
        return Ok(found);
    }
    if let Some((_, spec)) = warnings::pod_spec(&target.resource, object) {
        found.extend(check_security(server, target, object, spec).await?);
    }
    if matches!(target.resource.id(), ("", "pods" | "persistentvolumeclaims")) {
        let ranges = limit_ranges(server, &target.namespace);
        let why = limits::refusal(&limits_of(&ranges), &target.resource.plural, object);
        why.map_or(Ok(()), |why| Err(forbidden(&target.resource, object, &why)))?;
    }
    check_quotas(server, target, object)?;
    Ok(found)
}

/// Checks a changed object against the policies of its namespace. Returns warnings.
///
/// # Errors
/// 403 if a policy forbids the change.
pub async fn check_update(
    server: &Server,
    target: &Target,
    old: &Value,
    new: &Value,
) -> Result<Vec<String>, Status> {
    if target.resource.id() == ("", "persistentvolumeclaims") && old["spec"] != new["spec"] {
        let ranges = limit_ranges(server, &target.namespace);
        let why = limits::refusal(&limits_of(&ranges), &target.resource.plural, new);
        why.map_or(Ok(()), |why| Err(forbidden(&target.resource, new, &why)))?;
    }
    Ok(Vec::new())
}

async fn check_security(
    server: &Server,
    target: &Target,
    object: &Value,
    spec: &Value,
) -> Result<Option<String>, Status> {
    let namespace = find(server, "", "v1", "namespaces", "", &target.namespace).await?;
    let Some(namespace) = namespace else { return Ok(None) };
    let labels = &namespace.value["metadata"]["labels"];
    let judge = |mode: &str| {
        let name = labels[format!("{SECURITY}{mode}")].as_str()?;
        let found = pod_security::violations(Level::parse(name)?, spec);
        let version = labels[format!("{SECURITY}{mode}-version")].as_str().unwrap_or("latest");
        (!found.is_empty()).then(|| format!("PodSecurity \"{name}:{version}\": {found}"))
    };
    // Pods are refused, their templates only cause warnings.
    if target.resource.plural == "pods"
        && let Some(found) = judge("enforce")
    {
        return Err(forbidden(&target.resource, object, &format!("violates {found}")));
    }
    Ok(judge("warn").map(|found| format!("would violate {found}")))
}

/// Returns the quotas of a namespace.
fn quotas(server: &Server, namespace: &str) -> Vec<(String, Arc<Stored>)> {
    let catalog = server.catalog();
    let quotas = catalog.find("", "v1", "resourcequotas").filter(|_| !namespace.is_empty());
    quotas.map(|quotas| server.cache.list(&quotas.prefix(namespace)).0).unwrap_or_default()
}

/// Waits for the end of other creations if the namespace has quotas. The result has to be kept until the
/// cache has the new object.
pub async fn take_turn<'a>(server: &'a Server, namespace: &str) -> Option<MutexGuard<'a, ()>> {
    match quotas(server, namespace).is_empty() {
        true => None,
        false => Some(server.quotas.lock().await),
    }
}

fn check_quotas(server: &Server, target: &Target, object: &Value) -> Result<(), Status> {
    let quotas = quotas(server, &target.namespace);
    if quotas.is_empty() {
        return Ok(());
    }
    let resource = target.resource.qualified();
    let mut used = Usage::new();
    for (_, existing) in server.cache.list(&target.resource.prefix(&target.namespace)).0 {
        for (key, amount) in quota::usage(&resource, &existing.value) {
            let sum = used.entry(key).or_default();
            *sum = sum.saturating_add(amount);
        }
    }
    let mut why = quotas
        .iter()
        .filter_map(|(_, quota)| quota::refusal(&quota.value, &resource, object, &used));
    why.next().map_or(Ok(()), |why| Err(forbidden(&target.resource, object, &why)))
}
