//! Installs the operator's manifests, and applies and deletes those of the workload.

use std::collections::BTreeSet;
use std::time::Duration;

use apimachinery::{Resource, items, manifest};
use mini_apiserver::rest_client::accessors::text;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::api::{Api, Refusal};
use super::workloads::pod_spec;

pub(crate) const DEFINITION: &str = "CustomResourceDefinition";
/// The interval at which the installer asks whether a resource is served.
const INTERVAL: Duration = Duration::from_millis(100);
const ATTEMPTS: usize = 100;
/// The time in which the controllers react to a new object.
const CONTROLLER_TIME: Duration = Duration::from_millis(500);

/// The words of the apiserver before the fields that it does not know.
const STRICT: &str = "strict decoding error: ";

/// A service account: its namespace and its name.
pub(crate) type Account = (String, String);

/// Returns the namespace of an object, if it is of a kind that has one.
pub(crate) fn namespace(object: &Value) -> &str {
    Some(text(object, "/metadata/namespace")).filter(|it| !it.is_empty()).unwrap_or("default")
}

/// Returns whether two manifests name one object, in any API version.
pub(crate) fn is_same_object(one: &Value, two: &Value) -> bool {
    let [own, other] = [one, two].map(|it| {
        let group = text(it, "/apiVersion").split_once('/').map(|it| it.0);
        (text(it, "/metadata/name"), namespace(it), text(it, "/kind"), group)
    });
    own == other && !own.0.is_empty()
}

pub(crate) fn describe(object: &Value) -> String {
    format!(
        "{} {}{}",
        text(object, "/kind"),
        text(object, "/metadata/name"),
        text(object, "/metadata/generateName")
    )
}

/// Returns whether an object runs the operator, which the test does itself.
pub(crate) fn runs_operator(object: &Value) -> bool {
    object["apiVersion"] == "apps/v1"
        && matches!(text(object, "/kind"), "Deployment" | "StatefulSet")
}

/// Returns the account of the operator: that of its Deployment, or else the one to which the manifests bind roles.
///
/// # Errors
/// There are several.
pub(crate) fn find_account(objects: &[Value]) -> Result<Option<Account>, String> {
    let mut accounts = find_accounts(objects);
    if accounts.len() > 1 {
        let names: Vec<_> =
            accounts.iter().map(|(namespace, name)| format!("{namespace}/{name}")).collect();
        return Err(format!(
            "the manifests have several service accounts ({}); specify which one the operator uses",
            names.join(", ")
        ));
    }
    Ok(accounts.pop())
}

/// Returns all accounts that can be the operator's.
pub(crate) fn find_accounts(objects: &[Value]) -> Vec<Account> {
    let bindings = objects.iter().filter(|it| text(it, "/kind").ends_with("RoleBinding"));
    let bound = bindings.flat_map(|binding| {
        let accounts =
            items(&binding["subjects"]).filter(|subject| subject["kind"] == "ServiceAccount");
        accounts
            .map(|it| (it["namespace"].as_str().unwrap_or(namespace(binding)), text(it, "/name")))
    });
    let bound: BTreeSet<_> = bound.collect();
    let running = objects.iter().filter(|it| runs_operator(it)).filter_map(|it| {
        let name =
            it["spec"]["template"]["spec"]["serviceAccountName"].as_str().unwrap_or("default");
        // The output of `helm template` often names the namespace only in the bindings.
        let own = it["metadata"]["namespace"].as_str();
        bound
            .iter()
            .find(|(namespace, other)| *other == name && own.is_none_or(|own| own == *namespace))
            .copied()
    });
    let running: BTreeSet<_> = running.collect();
    let accounts = if running.is_empty() { bound } else { running };
    accounts.into_iter().map(|(namespace, name)| (namespace.to_owned(), name.to_owned())).collect()
}

/// Gives the objects without a namespace that of the operator, as `helm install --namespace` does.
pub(crate) fn set_namespace(objects: &mut [Value], namespace: &str) {
    for object in objects.iter_mut().filter(|it| text(it, "/metadata/namespace").is_empty()) {
        if builtin(object).is_some_and(|resource| resource.is_namespaced) {
            object["metadata"]["namespace"] = namespace.into();
        }
    }
}

pub(crate) fn builtin(object: &Value) -> Option<&'static Resource> {
    let mut resources = Resource::builtin().iter().map(|resource| &**resource);
    resources.find(|it| object["kind"] == it.kind && object["apiVersion"] == it.api_version())
}

/// Returns the path of the collection of an object; `None` if the cluster does not serve its kind.
async fn collection(api: &Api, object: &Value) -> Result<Option<String>, Refusal> {
    if let Some(resource) = builtin(object) {
        let path = resource.path(if resource.is_namespaced { namespace(object) } else { "" }, "");
        return Ok(Some(path.trim_end_matches('/').to_owned()));
    }
    let root = format!("/apis/{}", text(object, "/apiVersion"));
    let served = match api.get(&root).await {
        Err(Refusal { status: Some(404), .. }) => return Ok(None),
        served => served?,
    };
    let mut resources = items(&served["resources"]).filter(|it| !text(it, "/name").contains('/'));
    Ok(resources.find(|it| it["kind"] == object["kind"]).map(|it| match it["namespaced"] == true {
        true => format!("{root}/namespaces/{}/{}", namespace(object), text(it, "/name")),
        false => format!("{root}/{}", text(it, "/name")),
    }))
}

fn not_served(object: &Value) -> String {
    let (kind, version) = (text(object, "/kind"), text(object, "/apiVersion"));
    format!(
        "unknown kind {kind} in {version}: check the spelling, or install its CustomResourceDefinition"
    )
}

/// Returns whether the apiserver serves the resource of a CustomResourceDefinition.
pub(crate) fn is_established(definition: &Value) -> bool {
    items(&definition["status"]["conditions"])
        .any(|it| it["type"] == "Established" && it["status"] == "True")
}

/// Creates the operator's objects, and the namespaces that they need. Returns warnings about objects and fields that
/// are left out. If it `is_deployed`, its workloads are created too, and an unknown field is an error.
/// With `applies`, it uses server-side apply as Helm 4 does, so that a later version can remove fields.
pub(crate) async fn install(
    api: &Api,
    objects: &[Value],
    is_deployed: bool,
    applies: bool,
) -> Result<Vec<String>, String> {
    let (mut warnings, mut definitions) = (Vec::new(), Vec::new());
    let mut namespaces = BTreeSet::from(["default"]);
    let mut objects = Vec::from_iter(objects.iter().filter(|it| is_deployed || !runs_operator(it)));
    objects.sort_by_key(|object| manifest::rank(object));
    let is_webhook = |object: &Value| text(object, "/kind").ends_with("WebhookConfiguration");
    if is_deployed {
        objects.sort_by_key(|object| (is_webhook(object), pod_spec(object).is_some()));
    }
    let mut stage = (false, false);
    for object in objects {
        // Pods need the accounts of their namespaces, and have to exist before their own webhooks can refuse them.
        let next = (is_webhook(object), pod_spec(object).is_some());
        if is_deployed && std::mem::replace(&mut stage, next) != next {
            sleep(CONTROLLER_TIME).await;
        }
        let failed = |error: Refusal| match object["kind"] == DEFINITION {
            true => format!("the custom resource is not served: {error}"),
            false => format!("{} cannot be installed: {error}", describe(object)),
        };
        if object["kind"] != DEFINITION {
            wait_until_served(api, std::mem::take(&mut definitions)).await?;
        }
        let Some(collection) = collection(api, object).await.map_err(failed)? else {
            warnings.push(format!("{} is skipped: {}", describe(object), not_served(object)));
            continue;
        };
        if collection.contains("/namespaces/") && namespaces.insert(namespace(object)) {
            let wanted = json!({ "metadata": { "name": namespace(object) } });
            match api.create("/api/v1/namespaces", &wanted).await {
                Ok(_) | Err(Refusal { status: Some(409), .. }) => {}
                Err(error) => return Err(failed(error)),
            }
        }
        let path = format!("{collection}/{}", text(object, "/metadata/name"));
        definitions.extend((object["kind"] == DEFINITION).then(|| path.clone()));
        if applies && object["metadata"]["name"].is_string() {
            match api.apply_once(&path, object, false).await {
                Err(Refusal { status: Some(status @ (409 | 422 | 500)), message }) => {
                    let flag =
                        if status == 409 { "--force-conflicts" } else { "--server-side=false" };
                    let why = Vec::from_iter(message.lines()).join(" ");
                    warnings.push(format!(
                        "Helm 4 fails on {} without {flag}: {why}",
                        describe(object)
                    ));
                    api.apply(&path, object).await
                }
                applied => applied,
            }
            .map_err(failed)?;
            continue;
        }
        // A create costs much less than an apply, and each run repeats it.
        let created =
            match api.create(&format!("{collection}?fieldValidation=Strict"), object).await {
                Err(Refusal { message, .. }) if !is_deployed && message.contains(STRICT) => {
                    let fields = message.split_once(STRICT).unwrap_or_default().1;
                    warnings.push(format!(
                        "{} is installed with some fields dropped: {fields}",
                        describe(object)
                    ));
                    api.create(&collection, object).await
                }
                created => created,
            };
        match created {
            Err(Refusal { status: Some(409), .. }) => api.apply(&path, object).await,
            created => created,
        }
        .map_err(failed)?;
    }
    wait_until_served(api, definitions).await.map(|()| warnings)
}

async fn wait_until_served(api: &Api, definitions: Vec<String>) -> Result<(), String> {
    let failed = |why: String| format!("the custom resource is not served: {why}");
    for path in definitions {
        for attempt in 1.. {
            let object = api.get(&path).await.map_err(|error| failed(error.message))?;
            if is_established(&object) {
                break;
            }
            if attempt == ATTEMPTS {
                return Err(failed(format!(
                    "{} is not established after 10 s",
                    text(&object, "/metadata/name")
                )));
            }
            sleep(INTERVAL).await;
        }
    }
    Ok(())
}

/// Returns the stored version of an installed object, if it exists.
pub(crate) async fn fetch(api: &Api, object: &Value) -> Result<Option<Value>, String> {
    let failed = |error: Refusal| format!("{} cannot be read: {error}", describe(object));
    let found =
        collection(api, object).await.map_err(failed)?.zip(object["metadata"]["name"].as_str());
    let Some((collection, name)) = found else { return Ok(None) };
    match api.get(&format!("{collection}/{name}")).await {
        Err(Refusal { status: Some(404), .. }) => Ok(None),
        stored => stored.map(Some).map_err(failed),
    }
}

/// Deletes an installed object and its dependents, if it exists.
pub(crate) async fn remove(api: &Api, object: &Value) -> Result<(), String> {
    let failed = |error: Refusal| format!("{} cannot be deleted: {error}", describe(object));
    let found =
        collection(api, object).await.map_err(failed)?.zip(object["metadata"]["name"].as_str());
    let Some((collection, name)) = found else { return Ok(()) };
    match api.delete(&format!("{collection}/{name}?propagationPolicy=Background")).await {
        Ok(_) | Err(Refusal { status: Some(404), .. }) => Ok(()),
        Err(error) => Err(failed(error)),
    }
}

/// Applies or deletes objects as a user.
pub(crate) async fn change(api: &Api, objects: &[Value], is_deletion: bool) -> Result<(), String> {
    let mut objects = Vec::from_iter(objects);
    // A test can depend on the order of its step, so only what the cluster requires is moved.
    objects.sort_by_key(|object| (!is_deletion).then(|| manifest::rank(object).0));
    for object in objects {
        let failed = |error: Refusal| format!("{}: {error}", describe(object));
        let collection =
            collection(api, object).await.map_err(failed)?.ok_or_else(|| not_served(object))?;
        let name = text(object, "/metadata/name");
        let path = format!("{collection}/{name}");
        match (is_deletion, name.is_empty()) {
            (true, true) => {
                return Err(format!("{} has no name, so it cannot be deleted", describe(object)));
            }
            (true, false) => api.delete(&path).await,
            (false, true) => api.create(&collection, object).await,
            (false, false) => api.apply(&path, object).await,
        }
        .map_err(failed)?;
        if object["kind"] == DEFINITION && !is_deletion {
            wait_until_served(api, vec![path]).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_is_that_of_the_deployment_or_the_only_bound_one() {
        let binding = |name: &str| json!({ "kind": "RoleBinding", "subjects": [{ "kind": "ServiceAccount", "name": name, "namespace": "n" }] });
        let spec = json!({ "template": { "spec": { "serviceAccountName": "b" } } });
        let deployment = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "spec": spec });
        let account = |name: &str| Ok(Some(("n".to_owned(), name.to_owned())));
        assert_eq!(find_account(std::slice::from_ref(&deployment)), Ok(None));
        assert_eq!(find_account(&[binding("a"), binding("a")]), account("a"));
        assert_eq!(find_account(&[binding("a"), binding("b"), deployment]), account("b"));
        assert!(
            find_account(&[binding("a"), binding("b")])
                .is_err_and(|error| error.contains("n/a, n/b"))
        );
    }
}
