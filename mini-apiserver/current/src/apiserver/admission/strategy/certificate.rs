//! The rules of CertificateSigningRequests that need the requester or a parser of certificates.

use apimachinery::{Cause, Status};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mini_apiserver_common::tls::x509;
use serde_json::{Value, json};
use x509_parser::pem::Pem;

use crate::apiserver::admission::forbidden;
use crate::apiserver::request::Target;
use crate::apiserver::server::Server;
use crate::rbac::User;

pub const GROUP: &str = "certificates.k8s.io";

/// Records the requesting user in a new CertificateSigningRequest. Other kinds stay unchanged.
pub fn add_requester(target: &Target, user: &User, object: &mut Value) {
    let spec = object.get_mut("spec").and_then(Value::as_object_mut);
    let Some(spec) = spec.filter(|_| target.resource.group == GROUP) else { return };
    for (field, value) in [
        ("username", json!(user.name)),
        ("uid", json!(user.uid)),
        ("groups", json!(user.groups)),
        ("extra", json!(user.extra)),
    ] {
        match [json!(""), json!([]), json!({})].contains(&value) {
            true => spec.remove(field),
            false => spec.insert(field.to_string(), value),
        };
    }
}

/// Returns the content of a field in base64.
pub fn bytes(text: &Value) -> Vec<u8> {
    STANDARD.decode(text.as_str().unwrap_or_default()).unwrap_or_default()
}

/// Returns the blocks of PEM in a field in base64.
pub fn blocks(text: &Value) -> Vec<Pem> {
    Pem::iter_from_buffer(&bytes(text)).map_while(Result::ok).collect()
}

/// Returns the fault of a request that cannot be read.
///
/// # Errors
/// 403 if it asks for the certificate of an administrator.
pub fn check_request(
    server: &Server,
    target: &Target,
    object: &Value,
) -> Result<Option<Cause>, Status> {
    let (spec, blocks) = (&object["spec"], blocks(&object["spec"]["request"]));
    let invalid = |why: &str| Ok(Some(Cause::invalid("spec.request", &spec["request"], why)));
    let Some(block) = blocks.first().filter(|block| block.label == "CERTIFICATE REQUEST") else {
        return invalid("PEM block type must be CERTIFICATE REQUEST");
    };
    let Some(request) = x509::signing_request(&block.contents) else {
        return invalid("asn1: structure error");
    };
    let mut groups = request.certification_request_info.subject.iter_organization();
    let signer = "kubernetes.io/kube-apiserver-client";
    if spec["signerName"] == signer
        && server.settings().has_plugin("CertificateSubjectRestriction")
        && groups.any(|group| group.as_str().is_ok_and(|group| group == "system:masters"))
    {
        let why = format!("use of {signer} signer with system:masters group is not allowed");
        return Err(forbidden(&target.resource, object, &why));
    }
    Ok(None)
}

/// Only `approval` can approve or deny a request, and only `status` can add its certificate.
pub fn prepare_status(subresource: &str, old: &Value, new: &mut Value) -> Vec<Cause> {
    let is_decision = |it: &Value| matches!(it["type"].as_str(), Some("Approved" | "Denied"));
    let conditions =
        |of: &Value| of["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let mut kept = conditions(new);
    if subresource == "approval" {
        new["status"] = old["status"].clone();
    } else {
        let decisions =
            |all: &[Value]| all.iter().filter(|it| is_decision(it)).cloned().collect::<Vec<_>>();
        if decisions(&kept) != decisions(&conditions(old)) {
            kept.retain(|condition| !is_decision(condition));
            kept.splice(0..0, decisions(&conditions(old)));
        }
    }
    let Some(status) = new["status"].as_object_mut() else { return Vec::new() };
    match kept.is_empty() {
        true => status.remove("conditions"),
        false => status.insert("conditions".to_string(), kept.into()),
    };
    let Some(certificate) =
        status.get("certificate").filter(|it| **it != old["status"]["certificate"])
    else {
        return Vec::new();
    };
    let blocks = blocks(certificate);
    if !blocks.is_empty()
        && blocks
            .iter()
            .all(|it| it.label == "CERTIFICATE" && x509::certificate(&it.contents).is_some())
    {
        return Vec::new();
    }
    let why = "must contain at least one CERTIFICATE PEM block";
    vec![Cause::invalid("status.certificate", &"<certificate data>".into(), why)]
}
