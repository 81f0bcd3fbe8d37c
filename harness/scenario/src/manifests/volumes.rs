//! Tells disks, which attach to one node, from file shares, which do not. The cluster usually owns the objects that
//! would say so.

use apimachinery::items;
use serde_json::Value;

use super::{Manifests, text};

/// The parameter of a simulated StorageClass that says whether its volumes are disks.
pub const ATTACH_REQUIRED: &str = "attachRequired";
/// The provisioner of simulated volumes.
pub const PROVISIONER: &str = "mini-apiserver/simulated";
/// The drivers whose published CSIDriver has `attachRequired: false`.
const FILE_DRIVERS: [&str; 4] =
    ["nfs.csi.k8s.io", "smb.csi.k8s.io", "efs.csi.aws.com", "file.csi.azure.com"];

/// Returns whether the volumes of a CSI driver attach to a node.
pub fn driver_attaches(objects: &[Value], driver: &str) -> bool {
    match find(objects, "CSIDriver", driver) {
        Some(object) => object["spec"]["attachRequired"] != false,
        None => !FILE_DRIVERS.contains(&driver),
    }
}

/// Returns whether the simulated volumes of a StorageClass attach to a node.
pub fn class_attaches(objects: &[Value], class: &str) -> bool {
    find(objects, "StorageClass", class)
        .is_none_or(|class| class["parameters"][ATTACH_REQUIRED] != "false")
}

fn find<'v>(objects: &'v [Value], kind: &str, name: &str) -> Option<&'v Value> {
    objects.iter().rfind(|object| object["kind"] == kind && object["metadata"]["name"] == name)
}

impl Manifests {
    /// Returns a sentence on each class or driver that is only assumed to attach a single-node claim.
    pub fn volume_warnings(&self) -> Vec<String> {
        let templates =
            self.objects.iter().flat_map(|object| items(&object["spec"]["volumeClaimTemplates"]));
        let mut warnings = Vec::new();
        for spec in self.objects.iter().chain(templates).map(|object| &object["spec"]) {
            let modes = Vec::from_iter(items(&spec["accessModes"]).filter_map(Value::as_str));
            if modes != ["ReadWriteOnce"] {
                continue;
            }
            let class = find(&self.objects, "StorageClass", text(spec, "/storageClassName"));
            let (source, remedy) = match (spec["csi"]["driver"].as_str(), class) {
                (Some(driver), _)
                    if find(&self.objects, "CSIDriver", driver).is_none()
                        && !FILE_DRIVERS.contains(&driver) =>
                {
                    (
                        format!("the driver {driver}"),
                        "Add its CSIDriver to the manifests".to_owned(),
                    )
                }
                (None, Some(class))
                    if class["provisioner"] == PROVISIONER
                        && class["parameters"][ATTACH_REQUIRED].is_null() =>
                {
                    let remedy = format!(
                        "Set its parameter `{ATTACH_REQUIRED}` to \"true\", or to \"false\" for a file share such as NFS"
                    );
                    (format!("the StorageClass {}", text(class, "/metadata/name")), remedy)
                }
                _ => continue,
            };
            warnings.push(format!(
                "the run assumes that {source} provides disks; any Multi-Attach error depends on that. {remedy}"
            ));
        }
        crate::lists::distinct(warnings)
    }
}
