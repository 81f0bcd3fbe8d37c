//! Lets a user act as another one (the headers `Impersonate-…`).

use apimachinery::Status;
use http::{HeaderMap, HeaderValue};
use mini_apiserver_common::server::request::decode;

use super::authorize::require;
use crate::apiserver::server::Server;
use crate::rbac::{Attributes, User};

const AUTHENTICATION: &str = "authentication.k8s.io";

/// Returns the user that `sender` impersonates; `None` without impersonation.
///
/// # Errors
/// 400 if the request names no user, 403 if the sender may not act as that one.
pub async fn impersonate(
    server: &Server,
    sender: &User,
    headers: &HeaderMap,
) -> Result<Option<User>, Status> {
    if !headers.keys().any(|name| name.as_str().starts_with("impersonate-")) {
        return Ok(None);
    }
    let mut user = read(headers);
    if user == User::default() {
        return Ok(None);
    }
    if user.name.is_empty() {
        let parts = needs(&user).into_iter().skip(1).map(|part| {
            let kind = match part.resource.as_str() {
                "groups" => "Group",
                "uids" => "UID",
                _ => "UserExtra",
            };
            let version = if part.group.is_empty() { "" } else { "authentication.k8s.io/v1" };
            format!("{{{kind}  {}  {version}  {}}}", part.name, part.subresource)
        });
        let parts = parts.collect::<Vec<_>>().join(" ");
        return Err(Status::bad_request(format!(
            "requested [{parts}] without impersonating a user"
        )));
    }
    for action in needs(&user) {
        require(server, sender, &action).await?;
    }
    if let Some((namespace, name)) = user.account().filter(|_| user.groups.is_empty()) {
        user.groups = User::service_account(namespace, name).groups;
    }
    Ok(Some(user.with_common_group()))
}

fn read(headers: &HeaderMap) -> User {
    let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let first = |name: &str| headers.get(name).map_or_default(text);
    let mut user = User {
        name: first("impersonate-user"),
        uid: first("impersonate-uid"),
        groups: headers.get_all("impersonate-group").iter().map(text).collect(),
        ..User::default()
    };
    for (name, value) in headers {
        if let Some(key) = name.as_str().strip_prefix("impersonate-extra-") {
            user.extra.entry(decode(key, false)).or_default().push(text(value));
        }
    }
    user
}

/// Returns the permissions that it takes to act as a user, first that for its name.
fn needs(user: &User) -> Vec<Attributes> {
    let need = |group, resource, name: &str| {
        Attributes::of_object("impersonate", group, resource, "", name)
    };
    let mut needs = vec![match user.account() {
        Some((namespace, name)) => {
            Attributes { namespace: namespace.to_string(), ..need("", "serviceaccounts", name) }
        }
        None => need("", "users", &user.name),
    }];
    needs.extend(user.groups.iter().map(|group| need("", "groups", group)));
    for (key, values) in &user.extra {
        let extras = values.iter().map(|value| need(AUTHENTICATION, "userextras", value));
        needs.extend(extras.map(|extra| Attributes { subresource: key.clone(), ..extra }));
    }
    needs.extend((!user.uid.is_empty()).then(|| need(AUTHENTICATION, "uids", &user.uid)));
    needs
}
