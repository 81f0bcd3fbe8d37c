//! Decides by the roles in the cache whether a user may do something.
//!
//! The built-in roles count from the start, although they reach etcd only when a client asks for them.

use std::borrow::Borrow;
use std::sync::Arc;
use std::time::Duration;

use apimachinery::Status;
use serde_json::Value;

use crate::apiserver::server::Server;
use crate::apiserver::settings::Authorization;
use crate::apiserver::storage::stored::Stored;
use crate::rbac::resolve::{self, Bound, Objects};
use crate::rbac::{self, Attributes, Name, User, builtin};

/// The time for which a request waits for the newest roles. Then those of the cache decide.
const CATCH_UP_MAX: Duration = Duration::from_secs(1);

/// The answer to the question whether a user may do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Whether the user may.
    pub is_allowed: bool,
    /// The binding that allows it, or the roles that are missing; often empty.
    pub reason: String,
}

/// Decides whether a user may do something.
pub fn authorize(server: &Server, user: &User, action: &Attributes) -> Decision {
    let (is_allowed, reason) = match server.settings().authorization {
        _ if user.is_administrator() => (true, String::new()),
        Authorization::AlwaysAllow => (true, String::new()),
        Authorization::AlwaysDeny => (false, "Everything is forbidden.".to_string()),
        Authorization::Rbac => {
            let all = bindings(server, user, &action.namespace);
            match all.iter().find(|it| it.rules().iter().any(|rule| rbac::allows(rule, action))) {
                Some(bound) => (true, describe_grant(bound)),
                None => (false, describe_missing(&all).map_or_default(|it| format!("RBAC: {it}"))),
            }
        }
    };
    Decision { is_allowed, reason }
}

/// Checks that a user may do something by the roles in the cache.
///
/// # Errors
/// 403 if it may not.
pub fn check(server: &Server, user: &User, action: &Attributes) -> Result<(), Status> {
    match authorize(server, user, action) {
        Decision { is_allowed: true, .. } => Ok(()),
        Decision { reason, .. } => Err(refusal(user, action, &reason)),
    }
}

/// Checks that a user may do something. A binding counts as soon as its write is confirmed.
///
/// # Errors
/// 403 if it may not.
pub async fn require(server: &Server, user: &User, action: &Attributes) -> Result<(), Status> {
    if authorize(server, user, action).is_allowed {
        return Ok(());
    }
    Box::pin(catch_up(server)).await;
    check(server, user, action)
}

/// Waits until the cache has all writes that etcd has confirmed.
pub async fn catch_up(server: &Server) {
    let newest = async {
        // An empty range is the cheapest read that returns the revision.
        if let Ok(page) = server.store.list("/registry/health/", "", 1, 0).await {
            server.cache.reached(page.revision).await;
        }
    };
    let _ = tokio::time::timeout(CATCH_UP_MAX, newest).await;
}

/// Returns the bindings of a user that apply in a namespace.
pub fn bindings(server: &Server, user: &User, namespace: &str) -> Vec<Bound<Found>> {
    resolve::applying(server, user, namespace)
}

fn describe_grant(bound: &Bound<Found>) -> String {
    let Bound { binding: Name { kind, namespace, name }, role, subject, .. } = bound;
    let name = if namespace.is_empty() { name.clone() } else { format!("{name}/{namespace}") };
    format!("RBAC: allowed by {kind} {name:?} of {} {:?} to {subject}", role.kind, role.name)
}

/// Describes the roles that bindings refer to and that do not exist.
pub fn describe_missing(all: &[Bound<Found>]) -> Option<String> {
    let mut lines: Vec<String> = Vec::new();
    for Bound { role, .. } in all.iter().filter(|bound| bound.object.is_none()) {
        let line =
            format!("{}.{} {:?} not found", role.kind.to_lowercase(), rbac::GROUP, role.name);
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    if lines.len() > 1 { Some(format!("[{}]", lines.join(", "))) } else { lines.pop() }
}

fn refusal(user: &User, action: &Attributes, reason: &str) -> Status {
    let Attributes { verb, group, resource, namespace, name, path, .. } = action;
    let what = match (resource.as_str(), namespace.as_str()) {
        ("", _) => format!("path {path:?}"),
        (_, "") => {
            format!(
                "resource {:?} in API group {group:?} at the cluster scope",
                action.resource_path()
            )
        }
        _ => format!(
            "resource {:?} in API group {group:?} in the namespace {namespace:?}",
            action.resource_path()
        ),
    };
    let why = format!("User {:?} cannot {verb} {what}", user.name);
    let why = why.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let why = if reason.is_empty() { why } else { format!("{why}: {reason}") };
    forbidden(group, resource, name, &why)
}

/// Returns a refusal that concerns an object, a collection or, without a resource, a path.
pub fn forbidden(group: &str, resource: &str, name: &str, why: &str) -> Status {
    let qualified =
        if group.is_empty() { resource.to_string() } else { format!("{resource}.{group}") };
    let message = match (resource, name) {
        ("", _) => format!("forbidden: {why}"),
        (_, "") => format!("{qualified} is forbidden: {why}"),
        _ => format!("{qualified} {name:?} is forbidden: {why}"),
    };
    Status::new(403, "Forbidden", message).about(name, group, resource)
}

/// A role or a binding.
pub enum Found {
    Stored(Arc<Stored>),
    Builtin(&'static Value),
}

impl Borrow<Value> for Found {
    fn borrow(&self) -> &Value {
        match self {
            Found::Stored(stored) => &stored.value,
            Found::Builtin(value) => value,
        }
    }
}

/// Returns the key in etcd; for an empty name, the prefix of the namespace.
fn key(Name { kind, namespace, name }: &Name) -> String {
    let directory = kind.to_lowercase();
    match namespace.as_str() {
        "" => format!("/registry/{directory}s/{name}"),
        namespace => format!("/registry/{directory}s/{namespace}/{name}"),
    }
}

impl Objects for Server {
    type Object = Found;

    fn bindings(&self, namespace: &str) -> Vec<Found> {
        let (stored, _) = self.cache.list(&key(&Name::binding(namespace, "")));
        let mut found = Vec::new();
        if !self.builtin_roles.initialized() {
            let builtin = resolve::bindings_in(builtin::objects(), namespace);
            let is_stored = |name: &Name| {
                !stored.is_empty()
                    && stored.binary_search_by_key(&&key(name), |(key, _)| key).is_ok()
            };
            found.extend(
                builtin.filter(|(name, _)| !is_stored(name)).map(|(_, it)| Found::Builtin(it)),
            );
        }
        stored.into_iter().map(|(_, binding)| Found::Stored(binding)).chain(found).collect()
    }

    fn role(&self, name: &Name) -> Option<Found> {
        let is_role = name.kind == "ClusterRole" || name.kind == "Role";
        let builtin = || builtin::objects().get(name).filter(|_| !self.builtin_roles.initialized());
        let stored = self.cache.get(&key(name)).map(Found::Stored);
        stored.or_else(|| builtin().map(Found::Builtin)).filter(|_| is_role)
    }
}

#[cfg(test)]
mod tests {
    use apimachinery::Resource;

    use super::*;

    #[test]
    fn keys_of_roles_and_bindings_are_those_of_their_resources() {
        for name in
            ["", "n"].into_iter().flat_map(|it| [Name::role(it, "a"), Name::binding(it, "a")])
        {
            let resource = Resource::builtin().iter().find(|it| it.kind == name.kind);
            assert_eq!(key(&name), resource.expect("served").key(&name.namespace, &name.name));
        }
    }
}
