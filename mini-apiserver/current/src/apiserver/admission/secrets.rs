//! The Secrets that a pod may use, as the admission plugin ServiceAccount decides.

use apimachinery::Status;
use serde_json::Value;

use super::lookup::find;
use crate::apiserver::request::Target;
use crate::apiserver::server::Server;
use crate::rbac::resolve::items;
use crate::text;

/// The lists of containers, and the names of their items in messages.
const CONTAINERS: [(&str, &str); 3] = [
    ("initContainers", "init container"),
    ("containers", "container"),
    ("ephemeralContainers", "ephemeral container"),
];
/// The fields of the sources of volumes that name a Secret.
const REFERENCES: [&str; 4] = ["secretName", "secretRef", "nodePublishSecretRef", "secret"];

/// Returns why a mirror pod is refused. A kubelet creates such pods, so they get no credentials.
pub fn refusal_of_mirror(spec: &Value) -> Option<&'static str> {
    let volumes = items(&spec["volumes"]);
    let projected = || volumes.iter().flat_map(|volume| items(&volume["projected"]["sources"]));
    let sources = volumes.iter().filter_map(Value::as_object).flat_map(|volume| volume.values());
    let has_secret = |source: &Value| REFERENCES.iter().any(|field| !source[field].is_null());
    if spec["serviceAccountName"].is_string() {
        Some("a mirror pod may not reference service accounts")
    } else if sources.chain(projected()).any(has_secret)
        || spec["imagePullSecrets"].is_array()
        || CONTAINERS.iter().any(|list| variables(spec, *list).next().is_some())
    {
        Some("a mirror pod may not reference secrets")
    } else if projected().any(|source| source["serviceAccountToken"].is_object()) {
        Some("a mirror pod may not use ServiceAccountToken volume projections")
    } else {
        None
    }
}

/// Returns the Secrets in the variables of a list of containers, each with a description of its place.
fn variables<'a>(
    spec: &'a Value,
    (list, title): (&str, &'a str),
) -> impl Iterator<Item = (&'a Value, String)> + use<'a> {
    items(&spec[list]).iter().flat_map(move |container| {
        let single = items(&container["env"]).iter().filter_map(|it| {
            Some((it["valueFrom"].get("secretKeyRef")?, format!("envVar {}", text(&it["name"]))))
        });
        let whole = items(&container["envFrom"]).iter();
        let whole = whole.filter_map(|it| Some((it.get("secretRef")?, "envFrom".to_string())));
        single.chain(whole).map(move |(reference, place)| {
            (
                &reference["name"],
                format!("{title} {} with {place} referencing", text(&container["name"])),
            )
        })
    })
}

fn is_strict(account: &Value) -> bool {
    let value = &account["metadata"]["annotations"]["kubernetes.io/enforce-mountable-secrets"];
    matches!(text(value), "1" | "t" | "T" | "true" | "True" | "TRUE")
}

fn lists(account: &Value, list: &str, name: &Value) -> bool {
    items(&account[list]).iter().any(|known| known["name"] == *name)
}

fn first_unlisted<'a>(
    account: &Value,
    mut used: impl Iterator<Item = (&'a Value, String)>,
) -> Option<String> {
    let (name, place) = used.find(|(name, _)| !lists(account, "secrets", name))?;
    Some(format!(
        "{place} secret.secretName={name} is not allowed because service account {} does not \
         reference that secret",
        text(&account["metadata"]["name"])
    ))
}

/// Returns why a new pod is refused whose account allows only the Secrets that it lists.
pub fn refusal(account: &Value, spec: &Value) -> Option<String> {
    if !is_strict(account) {
        return None;
    }
    let volumes = items(&spec["volumes"]).iter().filter_map(|volume| volume.get("secret"));
    let volumes = volumes.map(|source| (&source["secretName"], "volume with".to_string()));
    let used = volumes.chain(CONTAINERS.into_iter().flat_map(|list| variables(spec, list)));
    first_unlisted(account, used).or_else(|| {
        let mut names = items(&spec["imagePullSecrets"]).iter().map(|it| &it["name"]).enumerate();
        let (at, name) = names.find(|(_, name)| !lists(account, "imagePullSecrets", name))?;
        Some(format!(
            "imagePullSecrets[{at}].name={name} is not allowed because service account {} does not \
             reference that imagePullSecret",
            text(&account["metadata"]["name"])
        ))
    })
}

/// Checks the ephemeral containers of a changed pod.
///
/// # Errors
/// 500, as in Kubernetes, if one uses a Secret that a strict account does not list.
pub async fn check_ephemeral(server: &Server, target: &Target, spec: &Value) -> Result<(), Status> {
    let name = text(&spec["serviceAccountName"]);
    if !server.config().admits_service_accounts || name.is_empty() {
        return Ok(());
    }
    let account = find(server, "", "v1", "serviceaccounts", &target.namespace, name).await?;
    let strict = account.filter(|account| is_strict(&account.value));
    let why = strict.and_then(|it| first_unlisted(&it.value, variables(spec, CONTAINERS[2])));
    why.map_or(Ok(()), |why| Err(Status::new(500, "", why)))
}
