//! The names of the controllers, and sets of them (`--controllers` of kube-controller-manager).

use std::fmt;
use std::str::FromStr;

/// A controller of Kubernetes 1.35.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Controller {
    /// Fills ClusterRoles that have an `aggregationRule`.
    ClusterRoleAggregation,
    /// Creates the Jobs of CronJobs.
    CronJob,
    /// Creates the pods of DaemonSets.
    DaemonSet,
    /// Creates and scales the ReplicaSets of Deployments.
    Deployment,
    /// Writes the status of PodDisruptionBudgets.
    Disruption,
    /// Writes the Endpoints of Services.
    Endpoints,
    /// Writes the EndpointSlices of Services.
    EndpointSlice,
    /// Writes EndpointSlices for the Endpoints of Services without a selector.
    EndpointSliceMirroring,
    /// Creates the claims of `ephemeral` volumes.
    EphemeralVolume,
    /// Deletes objects whose owners are gone.
    GarbageCollector,
    /// Creates the pods of Jobs.
    Job,
    /// Deletes the content of deleted namespaces.
    Namespace,
    /// Taints lost nodes and evicts their pods.
    NodeLifecycle,
    /// Binds, provisions and reclaims volumes.
    VolumeBinder,
    /// Expands volumes.
    VolumeExpander,
    /// Delays the deletion of bound volumes.
    VolumeProtection,
    /// Delays the deletion of claims that pods use.
    ClaimProtection,
    /// Ends pods that were deleted before they had a node.
    PodGarbageCollector,
    /// Creates the pods of ReplicaSets.
    ReplicaSet,
    /// Creates the pods of ReplicationControllers.
    ReplicationController,
    /// Writes the status of ResourceQuotas.
    ResourceQuota,
    /// Gives each namespace the ConfigMap `kube-root-ca.crt`.
    RootCertificatePublisher,
    /// Gives each namespace the ServiceAccount `default`.
    ServiceAccount,
    /// Creates the pods and claims of StatefulSets.
    StatefulSet,
    /// Deletes finished Jobs after their lifetime.
    TtlAfterFinished,
}

/// Each controller with its name, without [`SUFFIX`], and the alias of that name.
const NAMES: [(Controller, &str, &str); 25] = [
    (Controller::ClusterRoleAggregation, "clusterrole-aggregation", "clusterrole-aggregation"),
    (Controller::CronJob, "cronjob", "cronjob"),
    (Controller::DaemonSet, "daemonset", "daemonset"),
    (Controller::Deployment, "deployment", "deployment"),
    (Controller::Disruption, "disruption", "disruption"),
    (Controller::Endpoints, "endpoints", "endpoint"),
    (Controller::EndpointSlice, "endpointslice", "endpointslice"),
    (Controller::EndpointSliceMirroring, "endpointslice-mirroring", "endpointslicemirroring"),
    (Controller::EphemeralVolume, "ephemeral-volume", "ephemeral-volume"),
    (Controller::GarbageCollector, "garbage-collector", "garbagecollector"),
    (Controller::Job, "job", "job"),
    (Controller::Namespace, "namespace", "namespace"),
    (Controller::NodeLifecycle, "node-lifecycle", "nodelifecycle"),
    (Controller::VolumeBinder, "persistentvolume-binder", "persistentvolume-binder"),
    (Controller::VolumeExpander, "persistentvolume-expander", "persistentvolume-expander"),
    (Controller::VolumeProtection, "persistentvolume-protection", "pv-protection"),
    (Controller::ClaimProtection, "persistentvolumeclaim-protection", "pvc-protection"),
    (Controller::PodGarbageCollector, "pod-garbage-collector", "podgc"),
    (Controller::ReplicaSet, "replicaset", "replicaset"),
    (Controller::ReplicationController, "replicationcontroller", "replicationcontroller"),
    (Controller::ResourceQuota, "resourcequota", "resourcequota"),
    (
        Controller::RootCertificatePublisher,
        "root-ca-certificate-publisher",
        "root-ca-cert-publisher",
    ),
    (Controller::ServiceAccount, "serviceaccount", "serviceaccount"),
    (Controller::StatefulSet, "statefulset", "statefulset"),
    (Controller::TtlAfterFinished, "ttl-after-finished", "ttl-after-finished"),
];
const SUFFIX: &str = "-controller";

/// The other controllers of kube-controller-manager, and their aliases. A list can only turn them off.
const ABSENT: &str = "attachdetach bootstrap-signer bootstrapsigner \
    certificatesigningrequest-approving certificatesigningrequest-cleaner \
    certificatesigningrequest-signing cloud-node-lifecycle csrapproving csrcleaner csrsigning \
    device-taint-eviction horizontal-pod-autoscaler horizontalpodautoscaling \
    kube-apiserver-serving-clustertrustbundle-publisher legacy-serviceaccount-token-cleaner \
    node-ipam node-route nodeipam persistentvolume-attach-detach podcertificaterequest-cleaner \
    resourceclaim route selinux-warning service service-cidr service-lb serviceaccount-token \
    storage-version-migrator storageversion-garbage-collector token-cleaner tokencleaner ttl \
    validatingadmissionpolicy-status volumeattributesclass-protection";

/// A set of controllers.
///
/// ```
/// # mod mini_apiserver { pub use mini_apiserver_current as current; }
/// use mini_apiserver::current::selection::{Controller, Controllers};
///
/// let set: Controllers = "*,-deployment-controller".parse().unwrap();
/// assert_eq!(set, Controllers::ALL.without(Controller::Deployment));
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Controllers(u32);

impl Controllers {
    /// No controller.
    pub const NONE: Controllers = Controllers(0);
    /// All controllers.
    pub const ALL: Controllers = Controllers((1 << NAMES.len()) - 1);
    /// The controllers for tests that write the status of workloads themselves: those that complete
    /// deletions, and the aggregation of ClusterRoles.
    pub const ENVTEST: Controllers = Controllers::NONE
        .with(Controller::GarbageCollector)
        .with(Controller::Namespace)
        .with(Controller::ClaimProtection)
        .with(Controller::VolumeProtection)
        .with(Controller::ClusterRoleAggregation);

    /// Whether the set contains a controller.
    pub const fn has(self, controller: Controller) -> bool {
        self.0 & 1 << controller as u32 != 0
    }

    /// Returns the set with another controller.
    #[must_use]
    pub const fn with(self, controller: Controller) -> Self {
        Controllers(self.0 | 1 << controller as u32)
    }

    /// Returns the set without a controller.
    #[must_use]
    pub const fn without(self, controller: Controller) -> Self {
        Controllers(self.0 & !(1 << controller as u32))
    }

    /// Whether the set contains one of several controllers.
    pub(super) fn has_any(self, controllers: &[Controller]) -> bool {
        controllers.iter().any(|controller| self.has(*controller))
    }
}

impl Default for Controllers {
    fn default() -> Self {
        Controllers::ALL
    }
}

/// A list names a controller that does not exist here.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown controller {name:?}; mini-apiserver has {all}", all = Controllers::ALL)]
pub struct UnknownController {
    name: String,
}

impl FromStr for Controllers {
    type Err = UnknownController;

    /// Reads names and `-name`, separated by commas. The first mention of a controller counts, and `*`
    /// turns on those that are not mentioned.
    fn from_str(list: &str) -> Result<Self, Self::Err> {
        let (mut on, mut mentioned, mut others) = (Self::NONE, Self::NONE, Self::NONE);
        for item in list.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let (name, is_on) = item.strip_prefix('-').map_or((item, true), |name| (name, false));
            let short = match name.trim_suffix(SUFFIX) {
                // One controller does the work of both.
                "taint-eviction" => "node-lifecycle",
                short => short,
            };
            match NAMES.iter().find(|(_, name, alias)| [name, alias].contains(&&short)) {
                Some((controller, ..)) => {
                    if is_on && !mentioned.has(*controller) {
                        on = on.with(*controller);
                    }
                    mentioned = mentioned.with(*controller);
                }
                None if item == "*" => others = Self::ALL,
                None if !is_on && ABSENT.split(' ').any(|absent| absent == short) => {}
                None => return Err(UnknownController { name: name.to_string() }),
            }
        }
        Ok(Controllers(on.0 | others.0 & !mentioned.0))
    }
}

impl fmt::Display for Controllers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let members = NAMES.iter().filter(|(controller, ..)| self.has(*controller));
        let names: Vec<String> = members.map(|(_, name, _)| format!("{name}{SUFFIX}")).collect();
        f.write_str(&names.join(","))
    }
}

impl fmt::Debug for Controllers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Controllers({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_selects_as_in_kube_controller_manager() {
        let parse = |list: &str| list.parse::<Controllers>();
        let two = Controllers::NONE.with(Controller::GarbageCollector).with(Controller::Namespace);
        assert_eq!(parse("garbagecollector, namespace-controller,"), Ok(two));
        assert_eq!(parse("-job,*,job"), Ok(Controllers::ALL.without(Controller::Job)));
        assert_eq!(parse("*,-ttl,-node-ipam-controller"), Ok(Controllers::ALL));
        assert_eq!(parse("-job"), Ok(Controllers::NONE));
        for unknown in ["jobs", "-jobs", "ttl", "-*"] {
            assert!(
                parse(unknown).is_err_and(|error| error.to_string().contains("job-controller"))
            );
        }
    }

    #[test]
    fn set_survives_its_text() {
        for set in [Controllers::NONE, Controllers::ENVTEST, Controllers::ALL] {
            assert_eq!(set.to_string().parse(), Ok(set));
        }
    }
}
