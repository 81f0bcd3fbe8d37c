//! The optional keys of a bank: capacity, DNS, the cost of API requests, and settings of clients.
//!
//! The tables of `docs/outages/capacity-and-load.md` are generated from these definitions.

mod keys;
mod profile;
mod route_stream;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Action, ChangeAction, Scenario};
use keys::{
    DAY, HOUR, MILLISECOND, MINUTE, SECOND, ZERO, count, cpu, name, one_of, optional, schema, size,
    size_within, switch, time,
};

pub use keys::{Keys, Schema, describe_size};
pub(crate) use keys::{compile_cel, names};
pub use profile::{ApiRequest, Connection, Profile, Role};
pub use route_stream::RouteStream;

/// The optional keys of a scenario, before any step changes them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Platform {
    /// The keys of a [`Profile`], for the services that have any.
    pub services: BTreeMap<String, Keys>,
    /// The table `[nodes]`. Without it, every pod fits.
    pub nodes: Option<Nodes>,
    /// The keys of [`ControlPlane`].
    pub control_plane: Keys,
    /// The table `[users]`.
    pub users: Users,
}

impl Platform {
    /// Returns the profile of a service.
    pub fn profile(&self, service: &str) -> Profile {
        self.services.get(service).map_or_default(Profile::of)
    }

    /// Returns the services with a role other than `app`.
    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &str> {
        self.services.keys().map(String::as_str).filter(move |name| self.profile(name).role == role)
    }
}

schema! {
    /// The workers, and what the cloud provider does with them. CPU is in thousandths of a core, memory in bytes.
    Nodes {
        /// Allocatable CPU per worker.
        "cpu" cpu: u64 = "8", cpu;
        /// Allocatable memory per worker.
        "memory" memory: u64 = "32Gi", size_within(1 << 20, 4 << 40);
        /// Allocatable ephemeral storage per worker.
        "ephemeral-storage" ephemeral_storage: u64 = "100Gi", size_within(1 << 20, 64 << 40);
        /// How many workers the cluster autoscaler can add for `Pending` pods.
        "spare" spare: u32 = "0", count(0, 100);
        /// How long a new or recreated worker takes to start its kubelet.
        "boot-time" boot_time: Duration = "3m", time(SECOND, HOUR);
        /// How long a worker can miss heartbeats before the cloud provider recreates it.
        "repair-after" repair_after: Option<Duration> = "none", optional(time(MINUTE, DAY));
        /// How many workers are recreated concurrently.
        "repairs-at-once" repairs_at_once: u32 = "1", count(1, 1000);
        /// The service that streams routes to each worker. With `none`, kube-proxy supplies them.
        "routes-from" routes_from: Option<String> = "none", optional(name);
        /// The destination services that use these routes. Default: all.
        "routes-to" routes_to: Vec<String>, names;
        /// How long a worker keeps its routes after the stream closes or falls silent. With `none`, they stay frozen.
        "routes-grace" routes_grace: Option<Duration> = "none", optional(time(ZERO, DAY));
        /// How long a worker waits on a silent stream before it reconnects. With `none`, it waits forever.
        "routes-keepalive" routes_keepalive: Option<Duration> = "none", optional(time(3 * SECOND, DAY));
        /// Whether a worker reconnects when its source pod is no longer a ready endpoint.
        "routes-failover" routes_failover: bool = "false", switch;
    }
}

schema! {
    /// The apiservers and etcd. Memory is in bytes.
    ControlPlane {
        /// CPU time per request; `300us` if unset. A master has four cores.
        "cpu-per-request" cpu_per_request: Option<Duration>, optional(time(ZERO, SECOND));
        /// CPU time per listed object.
        "cpu-per-object" cpu_per_object: Duration = "0s", time(ZERO, SECOND);
        /// Memory per listed object, freed once the list request has used its CPU time.
        "memory-per-object" memory_per_object: u64 = "0", size;
        /// An apiserver exits if its in-flight lists use more memory than this, and restarts after
        /// a second.
        "memory-limit" memory_limit: Option<u64> = "none", optional(size_within(1 << 20, 4 << 40));
        /// Maximum in-flight reads per apiserver. Excess requests get status 429.
        "max-reads" max_reads: u32 = "400", count(1, 10_000);
        /// Maximum in-flight writes per apiserver.
        "max-writes" max_writes: u32 = "200", count(1, 10_000);
        /// Enables API Priority and Fairness.
        "fairness" has_fairness: bool = "false", switch;
        /// How long a starting apiserver queues requests. It then handles them all at once.
        "start-time" start_time: Duration = "0s", time(ZERO, 5 * MINUTE);
        /// Whether an apiserver exits unless it can write a ConfigMap in `kube-system` within 30 s
        /// of starting.
        "start-hook" has_start_hook: bool = "false", switch;
        /// The priority of new pods that have none. Needs `[nodes]`.
        "default-priority" default_priority: Option<u32> = "none", optional(count(0, 1_000_000_000));
        /// The size above which etcd rejects writes until an `etcd-defrag` step.
        "etcd-quota" etcd_quota: u64 = "2Gi", size_within(1 << 20, 2 << 30);
        /// CPU time per write on each etcd member, which has two cores.
        "etcd-cpu-per-write" etcd_cpu_per_write: Duration = "0s", time(ZERO, SECOND);
        /// Disk time per write on each etcd member.
        "etcd-disk-per-write" etcd_disk_per_write: Duration = "0s", time(ZERO, SECOND);
        /// CPU time per object that an apiserver reads from an etcd member.
        "etcd-cpu-per-object" etcd_cpu_per_object: Duration = "0s", time(ZERO, SECOND);
    }
}

impl Scenario {
    /// Returns each service with the keys of its table, and again with those of each `configure` step.
    pub fn profiles(&self) -> impl Iterator<Item = (&str, Profile)> {
        let later = self.steps().filter_map(|step| match &step.action {
            Action::Change(ChangeAction::Configure(service, keys)) => Some((service, keys)),
            _ => None,
        });
        let all = self.platform.services.iter().chain(later);
        all.map(|(service, keys)| (service.as_str(), Profile::of(keys)))
    }
}

schema! {
    /// How the users of `app` journeys retry. All attempts share the workload's `patience`.
    Users {
        /// The number of retries after any failure.
        "retries" retries: u32 = "0", count(0, 10);
        /// The maximum random delay before the first retry. Doubles with each retry.
        "retry-backoff" retry_backoff: Duration = "0s", time(ZERO, MINUTE);
        /// The timeout per attempt. With `none`, users retry only after an error.
        "timeout" timeout: Option<Duration> = "none", optional(time(MILLISECOND, HOUR));
    }
}

schema! {
    /// A validating admission webhook.
    Webhook {
        /// Whether a request is admitted if the webhook call fails.
        "failure-policy" ignores_failures: bool = "fail", one_of(&[("fail", false), ("ignore", true)]);
        /// The call timeout, in whole seconds.
        "timeout" timeout: Duration = "10s", time(SECOND, 30 * SECOND);
        /// The resource in its rule.
        "resources" resources: &'static str = "all",
            one_of(&[("all", "*"), ("pods", "pods"), ("deployments", "deployments"), ("services", "services")]);
        /// Whether the webhook sees all objects, or only those in the services' namespace,
        /// excluding its own.
        "scope" is_cluster_wide: bool = "cluster", one_of(&[("cluster", true), ("namespace", false)]);
    }
}
