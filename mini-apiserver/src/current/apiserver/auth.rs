//! Authenticates requests by user header or service-account token.
//!
//! `X-Remote-User` replaces a client certificate and is trusted. A request without credentials is one
//! of the administrator: this server is for local use. Tokens have the form of real ones, but are not
//! signed; they are valid as long as their service account exists.

use apimachinery::Status;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use serde_json::{Value, json};

use super::server::Server;

/// The sender of a request.
pub struct User {
    name: String,
    uid: String,
    groups: Vec<String>,
    /// The identifier of a token; empty without one.
    credential: String,
}

impl User {
    /// Returns the user as a `UserInfo`.
    pub fn to_value(&self) -> Value {
        let mut user = json!({ "username": self.name, "groups": self.groups });
        if !self.uid.is_empty() {
            user["uid"] = self.uid.clone().into();
        }
        if !self.credential.is_empty() {
            let credential = format!("JTI={}", self.credential);
            user["extra"] = json!({ "authentication.kubernetes.io/credential-id": [credential] });
        }
        user
    }
}

/// Returns the sender of a request.
///
/// # Errors
/// 401 if the credentials are invalid.
pub fn authenticate(server: &Server, headers: &HeaderMap) -> Result<User, Status> {
    if let Some(header) = headers.get(AUTHORIZATION) {
        let token = header.to_str().ok().and_then(|header| header.strip_prefix("Bearer "));
        return token
            .and_then(|token| read_token(server, token.trim()))
            .ok_or_else(Status::unauthorized);
    }
    let name = headers.get("x-remote-user").and_then(|user| user.to_str().ok());
    let (name, uid, group) = match name {
        Some(name) => (name, "", None),
        None => ("admin", "admin", Some("system:masters")),
    };
    let groups = group.into_iter().chain(["system:authenticated"]).map(str::to_string).collect();
    Ok(User { name: name.to_string(), uid: uid.to_string(), groups, credential: String::new() })
}

/// Checks the credentials of a request.
///
/// # Errors
/// 401 if they are invalid.
pub fn check(server: &Server, headers: &HeaderMap) -> Result<(), Status> {
    match headers.contains_key(AUTHORIZATION) {
        true => authenticate(server, headers).map(|_| ()),
        false => Ok(()),
    }
}

/// Returns a token for a service account. `expires` is in Unix seconds.
pub fn issue_token(server: &Server, account: &Value, audiences: &Value, expires: i64) -> String {
    let meta = &account["metadata"];
    let text = |name: &str| meta[name].as_str().unwrap_or_default();
    let now = server.env.wall().unix();
    let claims = json!({
        "aud": audiences,
        "exp": expires,
        "iat": now,
        "iss": server.config().issuer,
        "jti": server.random_uid(),
        "kubernetes.io": {
            "namespace": meta["namespace"],
            "serviceaccount": { "name": meta["name"], "uid": meta["uid"] },
        },
        "nbf": now,
        "sub": format!("system:serviceaccount:{}:{}", text("namespace"), text("name")),
    });
    let encode = |value: &str| URL_SAFE_NO_PAD.encode(value);
    let header = encode(r#"{"alg":"none","typ":"JWT"}"#);
    format!("{header}.{}.{}", encode(&claims.to_string()), encode("unsigned"))
}

/// Returns the owner of a token; `None` if it is malformed or expired, or if its service account is
/// gone.
pub fn read_token(server: &Server, token: &str) -> Option<User> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    let bound = &claims["kubernetes.io"];
    let (namespace, account) = (bound["namespace"].as_str()?, &bound["serviceaccount"]);
    let catalog = server.catalog();
    let key = catalog.find("", "v1", "serviceaccounts")?.key(namespace, account["name"].as_str()?);
    let is_known = server.cache.get(&key)?.value["metadata"]["uid"] == account["uid"];
    if !is_known || claims["exp"].as_i64()? <= server.env.wall().unix() {
        return None;
    }
    let groups = [
        "system:serviceaccounts".to_string(),
        format!("system:serviceaccounts:{namespace}"),
        "system:authenticated".to_string(),
    ];
    Some(User {
        name: claims["sub"].as_str()?.to_string(),
        uid: account["uid"].as_str()?.to_string(),
        groups: groups.to_vec(),
        credential: claims["jti"].as_str()?.to_string(),
    })
}
