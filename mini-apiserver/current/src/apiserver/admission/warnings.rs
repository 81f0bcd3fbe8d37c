//! The warnings about a valid write.

use std::collections::BTreeSet;

use apimachinery::validate::warnings;
use mini_apiserver_common::tls::{read_key, x509};
use serde_json::Value;

use super::strategy::certificate::{blocks, bytes};
use crate::apiserver::request::Target;
use crate::apiserver::server::Server;
use crate::rbac::resolve::items;

/// Returns the warnings about an object. `old` is null for a new one.
pub fn find(server: &Server, target: &Target, old: &Value, new: &Value) -> Vec<String> {
    let mut found = warnings::upstream(&target.resource, old, new);
    if target.resource.id() == ("", "secrets") && new["type"] == "kubernetes.io/tls" {
        found.extend(check_pair(&new["data"]).err());
    }
    if server.settings().warns_about_fields {
        found.extend(warnings::update(&target.resource, new));
    }
    found
}

/// Returns a warning if an object repeats an owner. Kubernetes sees the result of a patch only after
/// the mutating webhooks, and says so.
pub fn repeated_owners(object: &Value, is_late: bool) -> Option<String> {
    let owners = Some(items(&object["metadata"]["ownerReferences"])).filter(|it| it.len() > 1)?;
    let mut seen = BTreeSet::new();
    let repeated = owners.iter().filter(|owner| !seen.insert(owner.to_string()));
    let uids: Vec<&str> = repeated.map(|owner| owner["uid"].as_str().unwrap_or_default()).collect();
    let when = if is_late { " after mutating admission happens" } else { "" };
    (!uids.is_empty()).then(|| {
        format!(
            ".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner \
             references in 1.20+, and may reject such requests as early as 1.24; please fix your \
             requests; duplicate UID(s) observed: {}",
            uids.join(", ")
        )
    })
}

/// Checks the data of a Secret as `tls.X509KeyPair` of Go does.
fn check_pair(data: &Value) -> Result<(), String> {
    let find = |field: &str, input: &str, wanted: &str, label: &str| {
        let all = blocks(&data[field]);
        let labels = Vec::from_iter(all.iter().map(|block| block.label.as_str())).join(" ");
        all.into_iter().find(|block| block.label.ends_with(label)).ok_or_else(|| match &*labels {
            "" => format!("tls: failed to find any PEM data in {input} input"),
            _ => format!(
                "tls: failed to find {wanted} in {input} input after skipping PEM blocks of the \
                 following types: [{labels}]"
            ),
        })
    };
    let certificate = find("tls.crt", "certificate", "\"CERTIFICATE\" PEM block", "CERTIFICATE")?;
    find("tls.key", "key", "PEM block with type ending in \"PRIVATE KEY\"", "PRIVATE KEY")?;
    let certificate =
        x509::certificate(&certificate.contents).ok_or("x509: malformed certificate")?;
    // Go reads more kinds of keys, so one that is unknown here may be right.
    let Ok(key) = read_key(&bytes(&data["tls.key"])) else { return Ok(()) };
    match key.public_key().is_some_and(|key| *key != *certificate.public_key().raw) {
        true => Err("tls: private key does not match public key".to_string()),
        false => Ok(()),
    }
}
