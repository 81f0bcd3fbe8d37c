//! Finds the permissions that the operator lacks, and those that it does not need.

use std::collections::BTreeSet;

use apimachinery::items;
use mini_apiserver::rbac::{self, Attributes, Policy, User};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::check::Check;
use super::evidence::Running;
use super::violations;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::setup::installer::{self, Account};
use crate::search::{Entry, History, Remedy, Violation};

pub(crate) const NAME: &str = "permissions";
pub(super) const RULE: &str = "The roles of the installed manifests allow every request.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Permissions;

impl Check for Permissions {
    fn during_run(&self, run: &Running<'_>) -> Option<Violation> {
        find_denial(run.history, run.tolerance)
    }
}

/// Finds the requests that the roles of the operator do not allow.
fn find_denial(history: &History, tolerance: &Tolerance) -> Option<Violation> {
    let mut names = BTreeSet::new();
    let denied = history.denied.iter().map(|index| &history.entries[*index]);
    let denied = denied.filter(|it| !tolerance.ignores_object(&it.moment.object));
    let denied = Vec::from_iter(denied.filter(|it| names.insert(it.kind_name())));
    let title = format!("the operator lacks permission for {}", denied.first()?.name());
    let details = denied.iter().filter_map(|it| it.api()?.denial.clone()).collect();
    let places = denied.iter().map(|it| (it.moment.object.as_str(), None));
    Some(Violation {
        symptoms: names.iter().map(|name| format!("{NAME}: {name}")).collect(),
        remedies: vec![Remedy::SkipCheck(NAME.into())],
        ..violations::about(NAME, title, details, places)
    })
}

/// A verb on a resource that the manifests grant to the operator.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Permission {
    /// Its description, for example `delete deployments.apps (Role default/operator)`.
    pub name: String,
    rule: Value,
    /// The namespace of its binding; empty for all.
    namespace: String,
}

/// Returns the permissions of an account. Those that allow no request of their own are left out.
pub(crate) fn granted(objects: &[Value], (namespace, name): &Account) -> Vec<Permission> {
    let mut objects = objects.to_vec();
    installer::set_namespace(&mut objects, namespace);
    let grants = Policy::new(objects).rules_of(&User::service_account(namespace, name));
    let permissions = grants.into_iter().filter(|grant| !grant.is_builtin()).flat_map(|grant| {
        rbac::permissions(&grant.rule).into_iter().filter_map(move |rule| {
            let all = |field: &str| {
                items(&rule[field]).filter_map(Value::as_str).collect::<Vec<_>>().join(",")
            };
            let (verb, group) = (all("verbs"), all("apiGroups"));
            let resource = all("resources")
                + &all("nonResourceURLs")
                + if group.is_empty() { "" } else { "." }
                + &group;
            let name = format!(
                "{verb} {} ({})",
                format!("{resource} {}", all("resourceNames")).trim_end(),
                grant.role
            );
            let namespace = grant.binding.namespace.clone();
            (!matches!(verb.as_str(), "bind" | "escalate" | "use")).then_some(Permission {
                name,
                rule,
                namespace,
            })
        })
    });
    permissions.collect()
}

/// Returns the names of the permissions that allow a request of the history.
pub(crate) fn used(granted: &[Permission], history: &[Entry]) -> BTreeSet<String> {
    let mut actions = BTreeSet::new();
    for entry in history.iter().filter(|_| !granted.is_empty()) {
        let (Some(request), Some(api)) = (entry.request(), entry.api()) else { continue };
        let mut action =
            Attributes::of_request(entry.moment.verb.replace("WATCH", "GET").as_str(), &api.uri);
        actions.insert(action.clone());
        // An apply that creates its object needs both verbs.
        if request.status == Some(201) {
            action.verb = "create".to_owned();
            actions.insert(action);
        }
    }
    let is_used = |it: &&Permission| {
        let mut actions = actions
            .iter()
            .filter(|action| it.namespace.is_empty() || it.namespace == action.namespace);
        actions.any(|action| rbac::allows(&it.rule, action))
    };
    granted.iter().filter(is_used).map(|permission| permission.name.clone()).collect()
}
