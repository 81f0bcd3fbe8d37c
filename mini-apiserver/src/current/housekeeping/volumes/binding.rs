//! Chooses the volume for a claim, and defines new volumes.

use std::sync::Arc;

use apimachinery::quantity;
use apimachinery::selector::Selector;
use serde_json::{Value, json};

use crate::common::rest_client::accessors;

/// The provisioner whose volumes exist only as objects.
const PROVISIONER: &str = "mini-apiserver/simulated";
/// The annotation with the provisioner of a volume.
const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

/// Returns the StorageClass of claims that name none.
pub fn default_class() -> Value {
    json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {
            "name": "standard",
            "annotations": { "storageclass.kubernetes.io/is-default-class": "true" },
        },
        "provisioner": PROVISIONER,
        "reclaimPolicy": "Delete",
        "volumeBindingMode": "Immediate",
    })
}

/// Returns a reference to a claim for `claimRef`.
pub fn reference(claim: &Value) -> Value {
    let meta = &claim["metadata"];
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "namespace": meta["namespace"],
        "name": meta["name"],
        "uid": meta["uid"],
        "resourceVersion": meta["resourceVersion"],
    })
}

/// Whether a volume is reserved for a claim, or for its name.
fn is_reserved(volume: &Value, claim: &Value) -> bool {
    let (reference, meta) = (&volume["spec"]["claimRef"], &claim["metadata"]);
    let uid = accessors::text(reference, "/uid");
    reference["name"] == meta["name"]
        && reference["namespace"] == meta["namespace"]
        && (uid.is_empty() || meta["uid"] == uid)
}

/// Returns the volume for a claim: the one that either names, else the smallest that fits.
pub fn choose(claim: &Value, volumes: &[Arc<Value>]) -> Option<Arc<Value>> {
    let named = accessors::text(claim, "/spec/volumeName");
    let is_free = |volume: &Value| volume["spec"]["claimRef"].is_null();
    if !named.is_empty() {
        let mut volumes = volumes.iter().filter(|volume| accessors::name(volume) == named);
        let volume = volumes.find(|volume| is_free(volume) || is_reserved(volume, claim));
        return volume.cloned();
    }
    if let Some(volume) = volumes.iter().find(|volume| is_reserved(volume, claim)) {
        return Some(volume.clone());
    }
    let fitting = volumes.iter().filter(|volume| is_free(volume) && fits(volume, claim));
    fitting.min_by_key(|volume| size(&volume["spec"]["capacity"]["storage"])).cloned()
}

fn fits(volume: &Value, claim: &Value) -> bool {
    let (offered, wanted) = (&volume["spec"], &claim["spec"]);
    let text = |spec: &Value, field: &str| spec[field].as_str().unwrap_or_default().to_string();
    let mode = |spec: &Value| spec["volumeMode"].as_str().unwrap_or("Filesystem").to_string();
    let modes = accessors::items(wanted, "/accessModes");
    !accessors::is_terminating(volume)
        && text(offered, "storageClassName") == text(wanted, "storageClassName")
        && mode(offered) == mode(wanted)
        && modes.iter().all(|mode| accessors::items(offered, "/accessModes").contains(mode))
        && size(&offered["capacity"]["storage"])
            >= size(&wanted["resources"]["requests"]["storage"])
        && (wanted["selector"].is_null()
            || Selector::of_labels(&wanted["selector"])
                .matches_labels(&volume["metadata"]["labels"]))
}

fn size(quantity: &Value) -> i128 {
    quantity.as_str().and_then(|text| quantity::nanos(text).ok()).unwrap_or(0)
}

/// Returns a new volume for a claim; `None` if the class has another provisioner.
pub fn provision(claim: &Value, class: &Value) -> Option<Value> {
    if class["provisioner"] != PROVISIONER || !claim["spec"]["selector"].is_null() {
        return None;
    }
    let name = format!("pvc-{}", accessors::uid(claim));
    let spec = &claim["spec"];
    Some(json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": { "name": name, "annotations": { PROVISIONED_BY: PROVISIONER } },
        "spec": {
            "accessModes": spec["accessModes"],
            "capacity": { "storage": spec["resources"]["requests"]["storage"] },
            "claimRef": reference(claim),
            "hostPath": { "path": format!("/var/lib/volumes/{name}"), "type": "DirectoryOrCreate" },
            "persistentVolumeReclaimPolicy": class["reclaimPolicy"],
            "storageClassName": class["metadata"]["name"],
            "volumeMode": spec["volumeMode"],
        },
    }))
}

/// Returns the phase of a volume. `claim` is the object with the name in its reference.
pub fn phase(volume: &Value, claim: Option<&Value>) -> &'static str {
    let uid = accessors::text(volume, "/spec/claimRef/uid");
    match claim {
        _ if uid.is_empty() => "Available",
        Some(claim) if accessors::uid(claim) == uid => "Bound",
        _ => "Released",
    }
}

/// Whether a released volume is deleted.
pub fn is_reclaimed(volume: &Value) -> bool {
    volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
        && volume["metadata"]["annotations"][PROVISIONED_BY] == PROVISIONER
}

/// Whether a pod on a node uses a claim of its namespace.
pub fn uses_claim(pod: &Value, claim: &str) -> bool {
    let volumes = accessors::items(pod, "/spec/volumes").iter();
    !accessors::text(pod, "/spec/nodeName").is_empty()
        && volumes
            .map(|volume| accessors::text(volume, "/persistentVolumeClaim/claimName"))
            .any(|name| name == claim)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(size: &str) -> Value {
        json!({
            "metadata": { "namespace": "n", "name": "data", "uid": "1" },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": { "requests": { "storage": size } },
                "storageClassName": "standard",
            },
        })
    }

    fn volume(name: &str, size: &str) -> Arc<Value> {
        Arc::new(json!({
            "metadata": { "name": name },
            "spec": {
                "accessModes": ["ReadWriteOnce", "ReadOnlyMany"],
                "capacity": { "storage": size },
                "storageClassName": "standard",
            },
        }))
    }

    #[test]
    fn claim_gets_the_smallest_volume_that_fits() {
        let volumes = [volume("a", "10Gi"), volume("b", "900Mi"), volume("c", "2Gi")];
        let chosen = |claim: &Value| {
            choose(claim, &volumes).map(|volume| accessors::name(&volume).to_string())
        };
        assert_eq!(chosen(&claim("1Gi")).as_deref(), Some("c"));
        assert_eq!(chosen(&claim("1Ti")), None);
        let mut shared = claim("1Gi");
        shared["spec"]["accessModes"] = json!(["ReadWriteMany"]);
        assert_eq!(chosen(&shared), None);
        let mut named = claim("1Gi");
        named["spec"]["volumeName"] = "a".into();
        assert_eq!(chosen(&named).as_deref(), Some("a"));
    }

    #[test]
    fn provisioned_volume_belongs_to_its_claim_until_that_is_deleted() {
        let (claim, mut class) = (claim("1Gi"), default_class());
        let volume = Arc::new(provision(&claim, &class).expect("its own class"));
        assert_eq!(choose(&claim, std::slice::from_ref(&volume)), Some(volume.clone()));
        assert_eq!(phase(&volume, Some(&claim)), "Bound");
        assert_eq!(phase(&volume, None), "Released");
        assert!(is_reclaimed(&volume));
        class["provisioner"] = "example.org/disks".into();
        assert_eq!(provision(&claim, &class), None);
    }
}
