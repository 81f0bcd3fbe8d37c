//! The claims of the tokens of service accounts, and their review (kubernetes pkg/serviceaccount).

use std::sync::Arc;

use apimachinery::Status;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::signature::Token;
use crate::apiserver::server::Server;
use crate::apiserver::storage::stored::Stored;
use crate::rbac::User;
use crate::rbac::resolve::items;
use crate::rbac::rule::quote;
use crate::rbac::user::CREDENTIAL;
use crate::text;

/// The issuer of the tokens in Secrets, which do not expire.
const LEGACY_ISSUER: &str = "kubernetes/serviceaccount";
/// The seconds for which a token outlasts its expiry, or the deletion of an object with finalizers.
const LEEWAY: i64 = 60;
/// The seconds for which a pod asks for its usual token, and for which Kubernetes accepts that token
/// (`--service-account-extend-token-expiration`).
const POD_LIFETIME: i64 = 3607;
const EXTENDED_LIFETIME: i64 = 365 * 24 * 3600;
const INVALID: &str = "invalid bearer token";
const INVALIDATED: &str = "service account token has been invalidated";

/// Returns the audiences with which the server itself accepts tokens.
pub fn audiences(server: &Server) -> Vec<String> {
    match server.settings().audiences.as_slice() {
        [] => issuers(server).cloned().collect(),
        audiences => audiences.to_vec(),
    }
}

fn issuers(server: &Server) -> impl Iterator<Item = &String> {
    std::iter::once(&server.config().issuer).chain(&server.settings().former_issuers)
}

/// Returns the name and the uid of an object, as a token has them.
pub fn reference(object: &Value) -> Value {
    json!({ "name": object["metadata"]["name"], "uid": object["metadata"]["uid"] })
}

/// Returns a token that expires. `bound` has the references `pod`, `secret` and `node` of the objects
/// with which it ends, and `now` and `expires` are in Unix seconds.
///
/// # Errors
/// 500 if etcd fails.
pub async fn issue(
    server: &Server,
    account: &Value,
    mut bound: Value,
    audiences: &Value,
    (now, expires): (i64, i64),
) -> Result<String, Status> {
    let meta = &account["metadata"];
    bound["namespace"] = meta["namespace"].clone();
    bound["serviceaccount"] = reference(account);
    let claims = json!({
        "aud": audiences,
        "exp": expires,
        "iat": now,
        "iss": server.config().issuer,
        "jti": server.random_uid(),
        "kubernetes.io": bound,
        "nbf": now,
        "sub": User::service_account(text(&meta["namespace"]), text(&meta["name"])).name,
    });
    server.signatures.sign(&claims).await
}

/// Returns a token that is valid as long as a Secret contains it.
///
/// # Errors
/// 500 if etcd fails.
pub async fn issue_for_secret(
    server: &Server,
    account: &Value,
    secret: &str,
) -> Result<String, Status> {
    let meta = &account["metadata"];
    let claims = json!({
        "iss": LEGACY_ISSUER,
        "kubernetes.io/serviceaccount/namespace": meta["namespace"],
        "kubernetes.io/serviceaccount/secret.name": secret,
        "kubernetes.io/serviceaccount/service-account.name": meta["name"],
        "kubernetes.io/serviceaccount/service-account.uid": meta["uid"],
        "sub": User::service_account(text(&meta["namespace"]), text(&meta["name"])).name,
    });
    server.signatures.sign(&claims).await
}

/// Returns the owner of a bearer token, and those of the `wanted` audiences for which it is valid.
/// Without any, those of the server count. A trusted client could be anyone, so its token may be
/// one of the unsigned ones of earlier releases.
///
/// # Errors
/// The reason, as a TokenReview gives it.
pub async fn review(
    server: &Server,
    token: &str,
    wanted: &[String],
    is_trusted: bool,
) -> Result<(User, Vec<String>), String> {
    let own = audiences(server);
    let wanted = if wanted.is_empty() { &own } else { wanted };
    let common = |valid: &[String]| -> Vec<String> {
        wanted.iter().filter(|it| valid.contains(it)).cloned().collect()
    };
    if let Some(user) = server.settings().tokens.get(token) {
        let common = common(&own);
        return if common.is_empty() { Err(INVALID.into()) } else { Ok((user.clone(), common)) };
    }
    let token = Token::parse(token).ok_or(INVALID)?;
    let issuer = text(&token.claims["iss"]);
    let is_legacy = issuer == LEGACY_ISSUER;
    if !is_legacy && !issuers(server).any(|known| known == issuer) {
        return Err(INVALID.into());
    }
    let checked = async {
        let is_signed = server.signatures.is_valid(&token).await.map_err(|it| it.message)?;
        if !(is_signed || is_trusted && token.is_unsigned()) {
            return Err("go-jose/go-jose: error in cryptographic primitive".to_string());
        }
        let named = items(&token.claims["aud"]).iter().map(|it| text(it).to_string());
        let valid = if is_legacy { own.clone() } else { named.collect() };
        let common = common(&valid);
        if common.is_empty() {
            let (valid, wanted) = (quote(&valid), quote(wanted));
            return Err(format!(
                "token audiences {valid} is invalid for the target audiences {wanted}"
            ));
        }
        let user = match is_legacy {
            true => check_legacy(server, &token).await?,
            false => check_bound(server, &token.claims).await?,
        };
        Ok((user, common))
    };
    checked.await.map_err(|why: String| format!("[{INVALID}, {why}]"))
}

/// Returns an object of the core group: that of the cache if it has this uid, else that of etcd.
async fn find(
    server: &Server,
    plural: &str,
    namespace: &str,
    reference: &Value,
) -> Result<Option<Arc<Stored>>, String> {
    let catalog = server.catalog();
    let resource = catalog.find("", "v1", plural).expect("a built-in resource");
    let key =
        resource.key(if resource.is_namespaced { namespace } else { "" }, text(&reference["name"]));
    match server.cache.get(&key).filter(|it| it.value["metadata"]["uid"] == reference["uid"]) {
        None => server.store.get(&key).await.map_err(|status| status.message),
        cached => Ok(cached),
    }
}

/// Whether an object was deleted before a Unix time, and still exists.
fn is_deleted(object: &Stored, before: i64) -> bool {
    let time = text(&object.value["metadata"]["deletionTimestamp"]).parse::<Timestamp>();
    time.is_ok_and(|time| time.as_second() < before)
}

async fn check_account(
    server: &Server,
    namespace: &str,
    reference: &Value,
    deleted_before: i64,
) -> Result<User, String> {
    let (name, uid) = (text(&reference["name"]), text(&reference["uid"]));
    let account = find(server, "serviceaccounts", namespace, reference).await?;
    let account = account.ok_or_else(|| format!("serviceaccounts {name:?} not found"))?;
    let found = text(&account.value["metadata"]["uid"]);
    if found != uid {
        return Err(format!("service account UID ({found}) does not match claim ({uid})"));
    }
    if is_deleted(&account, deleted_before) {
        return Err(format!("service account {namespace}/{name} has been deleted"));
    }
    Ok(User { uid: uid.to_string(), ..User::service_account(namespace, name) })
}

/// Returns the Unix second until which a token is valid.
fn end_of(server: &Server, claims: &Value) -> Option<i64> {
    let expires = claims["exp"].as_i64()?;
    let is_for_server = |all: &Vec<Value>| {
        let own = audiences(server);
        all.iter().all(|it| own.iter().any(|own| it == own))
    };
    let issued = claims["iat"].as_i64().filter(|issued| {
        expires.checked_sub(*issued) == Some(POD_LIFETIME)
            && claims["kubernetes.io"]["pod"].is_object()
            && claims["aud"].as_array().is_some_and(is_for_server)
    });
    Some(issued.map_or(expires, |issued| issued.saturating_add(EXTENDED_LIFETIME)))
}

async fn check_bound(server: &Server, claims: &Value) -> Result<User, String> {
    let now = server.env.wall().unix();
    if claims["nbf"].as_i64().is_some_and(|first| now + LEEWAY < first) {
        return Err("service account token is not valid yet".to_string());
    }
    if end_of(server, claims).is_none_or(|last| last < now - LEEWAY) {
        return Err("service account token has expired".to_string());
    }
    let bound = &claims["kubernetes.io"];
    let namespace = text(&bound["namespace"]);
    let mut user = check_account(server, namespace, &bound["serviceaccount"], now - LEEWAY).await?;
    user.extra.insert(CREDENTIAL.to_string(), vec![format!("JTI={}", text(&claims["jti"]))]);
    for kind in ["secret", "pod", "node"] {
        let Some(reference) = bound.get(kind) else { continue };
        let uid = text(&reference["uid"]);
        // The node of a pod is only information.
        if kind != "node" || bound["pod"].is_null() {
            let object = find(server, &format!("{kind}s"), namespace, reference).await?;
            let object = object.filter(|it| !is_deleted(it, now - LEEWAY)).ok_or(INVALIDATED)?;
            let found = text(&object.value["metadata"]["uid"]);
            if found != uid {
                return Err(format!(
                    "{kind} UID ({found}) does not match service account {kind} ref claim ({uid})"
                ));
            }
        }
        for field in ["name", "uid"] {
            if kind != "secret" && !text(&reference[field]).is_empty() {
                let key = format!("authentication.kubernetes.io/{kind}-{field}");
                user.extra.insert(key, vec![text(&reference[field]).to_string()]);
            }
        }
    }
    Ok(user)
}

async fn check_legacy(server: &Server, token: &Token<'_>) -> Result<User, String> {
    let claim = |name: &str| &token.claims[format!("kubernetes.io/serviceaccount/{name}")];
    let namespace = text(claim("namespace"));
    let secret =
        find(server, "secrets", namespace, &json!({ "name": claim("secret.name") })).await?;
    let secret =
        secret.filter(|it| !is_deleted(it, i64::MAX)).ok_or("Token has been invalidated")?;
    if secret.value["data"]["token"] != STANDARD.encode(token.text) {
        return Err("Token does not match server's copy".to_string());
    }
    let account =
        json!({ "name": claim("service-account.name"), "uid": claim("service-account.uid") });
    check_account(server, namespace, &account, i64::MAX).await
}
