//! The permissions that a write needs for what its object refers to: the signer of a certificate (the
//! admission plugins CertificateApproval and CertificateSigning), and the parameters of a policy
//! (`authz.go` in kubernetes pkg/registry/admissionregistration).

use apimachinery::{Cause, Status};
use serde_json::Value;

use super::authorize::{authorize, forbidden};
use crate::apiserver::request::Target;
use crate::apiserver::server::Server;
use crate::rbac::{Attributes, User};
use crate::text;

const CERTIFICATES: &str = "certificates.k8s.io";
const POLICIES: &str = "validatingadmissionpolicies";

/// Checks a write. `old` is null for a new object.
///
/// # Errors
/// 403 for a signer, 422 for parameters.
pub fn check(
    server: &Server,
    user: &User,
    target: &Target,
    old: &Value,
    new: &Value,
) -> Result<(), Status> {
    let is_changed = |field: &str| old["spec"][field] != new["spec"][field];
    let has = |field: &str| new["spec"][field].is_object();
    let (field, why) = match target.resource.id() {
        (CERTIFICATES, _) => return check_signer(server, user, target, old, new),
        _ if target.resource.is_custom() || !target.subresource.is_empty() => return Ok(()),
        (_, POLICIES) if has("paramKind") && is_changed("paramKind") => {
            ("spec.paramKind", check_kind(server, user, &new["spec"]["paramKind"]))
        }
        (_, "validatingadmissionpolicybindings")
            if has("paramRef") && (is_changed("paramRef") || is_changed("policyName")) =>
        {
            ("spec.paramRef", check_reference(server, user, target, &new["spec"]))
        }
        _ => return Ok(()),
    };
    let name = text(&new["metadata"]["name"]);
    why.map_err(|why| Status::invalid(&target.resource, name, &[Cause::forbidden(field, &why)]))
}

fn check_signer(
    server: &Server,
    user: &User,
    target: &Target,
    old: &Value,
    new: &Value,
) -> Result<(), Status> {
    let (verb, plugin) = match target.subresource.as_str() {
        "approval" => ("approve", "CertificateApproval"),
        "status" if old["status"] != new["status"] => ("sign", "CertificateSigning"),
        _ => return Ok(()),
    };
    let signer = text(&old["spec"]["signerName"]);
    let domain = format!("{}/*", signer.split('/').next().unwrap_or_default());
    let is_allowed = |name: &str| {
        authorize(server, user, &Attributes::of_object(verb, CERTIFICATES, "signers", "", name))
            .is_allowed
    };
    if !server.settings().has_plugin(plugin) || is_allowed(signer) || is_allowed(&domain) {
        return Ok(());
    }
    let why = format!("user not permitted to {verb} requests with signerName {signer:?}");
    Err(forbidden(CERTIFICATES, &target.resource.plural, &target.name, &why))
}

/// Returns the group and the resource of a `paramKind`, with `*` for what is unknown.
fn resolve(server: &Server, kind: &Value) -> (String, String) {
    let version = text(&kind["apiVersion"]);
    let group = if kind.is_null() { "*" } else { version.split_once('/').map_or("", |it| it.0) };
    let catalog = server.catalog();
    let found = catalog
        .resources()
        .iter()
        .find(|it| kind["kind"] == it.kind && it.api_version() == version);
    (group.to_string(), found.map_or("*", |it| &it.plural).to_string())
}

fn check_kind(server: &Server, user: &User, kind: &Value) -> Result<(), String> {
    let (group, resource) = resolve(server, kind);
    if authorize(server, user, &Attributes::of_object("get", &group, &resource, "*", "*"))
        .is_allowed
    {
        return Ok(());
    }
    Err(format!(
        "user {} must have \"get\" permission on all objects of the referenced paramKind (kind={}, \
         apiVersion={})",
        describe(user),
        text(&kind["kind"]),
        text(&kind["apiVersion"])
    ))
}

fn check_reference(
    server: &Server,
    user: &User,
    target: &Target,
    spec: &Value,
) -> Result<(), String> {
    let (catalog, policy_name) = (server.catalog(), text(&spec["policyName"]));
    let policies =
        catalog.find(&target.resource.group, "v1", POLICIES).expect("a built-in resource");
    let policy = server.cache.get(&policies.key("", policy_name));
    let kind = policy.as_ref().map_or(&Value::Null, |policy| &policy.value["spec"]["paramKind"]);
    let (group, resource) = resolve(server, kind);
    let [namespace, name] = ["namespace", "name"].map(|field| text(&spec["paramRef"][field]));
    let verb = if name.is_empty() { "list" } else { "get" };
    if authorize(server, user, &Attributes::of_object(verb, &group, &resource, namespace, name))
        .is_allowed
    {
        return Ok(());
    }
    let lacks = format!("user {} does not have {verb:?} permission", describe(user));
    Err(match policy {
        Some(_) => format!("{lacks} on the object referenced by paramRef"),
        None => format!(
            "unable to get policy {policy_name} to determine minimum required permissions and {lacks} \
             for all groups, versions and resources"
        ),
    })
}

/// Returns a user as Go prints it.
fn describe(User { name, uid, groups, extra, .. }: &User) -> String {
    let extra = extra.iter().map(|(key, values)| format!("{key}:[{}]", values.join(" ")));
    format!("&{{{name} {uid} [{}] map[{}]}}", groups.join(" "), Vec::from_iter(extra).join(" "))
}
