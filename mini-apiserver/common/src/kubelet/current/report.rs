//! Derives the status of a pod from those of its containers.
//!
//! Follows `getPhase` of `pkg/kubelet/kubelet_pods.go`, and `pkg/kubelet/status/generate.go`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::{Value, json};

use super::record::{Record, Role};
use crate::controller::pod_status;
use crate::rest_client::accessors;

/// The reason and the message of a pod that has passed its `activeDeadlineSeconds`.
pub(super) const DEADLINE: [&str; 2] =
    ["DeadlineExceeded", "Pod was active on the node longer than the specified deadline"];

/// What the kubelet knows of a pod.
pub(super) struct Facts {
    /// The init containers and then the others, in the order of the spec.
    pub(super) records: Vec<Record>,
    pub(super) host_ip: IpAddr,
    pub(super) pod_ip: Option<IpAddr>,
    pub(super) start_time: String,
    /// The programs whose `postStart` runs. The status is not written meanwhile.
    pub(super) in_hook: std::collections::BTreeSet<usize>,
    pub(super) is_overdue: bool,
    /// Whether all containers have stopped for good.
    pub(super) has_ended: bool,
}

/// Why a condition does not hold: reason and message.
type Unmet = Option<(&'static str, String)>;

impl Facts {
    fn with_roles(&self, roles: &[Role]) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(move |record| roles.contains(&record.role))
    }

    fn phase<'a>(&self, pod: &'a Value) -> &'a str {
        let mut regular = self.with_roles(&[Role::Regular]);
        if accessors::is_finished(pod) {
            accessors::text(pod, "/status/phase")
        } else if !self.has_ended {
            if regular.all(Record::has_run) { "Running" } else { "Pending" }
        } else if !self.is_overdue && regular.all(|record| record.exit_code() == Some(0)) {
            "Succeeded"
        } else {
            "Failed"
        }
    }

    /// Returns the status of `pod`, without the conditions of other programs. `previous` is the last one.
    pub(super) fn status(&self, pod: &Value, previous: &Value, now: &str) -> Value {
        let phase = self.phase(pod);
        let mut status = json!({
            "phase": phase,
            "startTime": self.start_time,
            "observedGeneration": pod["metadata"]["generation"],
            "conditions": self.conditions(pod, phase, previous, now),
        });
        for (field, ip) in [("hostIP", Some(self.host_ip)), ("podIP", self.pod_ip)] {
            if let Some(ip) = ip {
                status[field] = ip.to_string().into();
                status[format!("{field}s")] = json!([{ "ip": ip.to_string() }]);
            }
        }
        for (field, text) in ["reason", "message"].into_iter().zip(DEADLINE) {
            if self.is_overdue {
                status[field] = text.into();
            } else if let Some(text) = pod["status"].get(field) {
                status[field] = text.clone();
            }
        }
        let mut init = self.statuses("/spec/initContainers", &[Role::Init, Role::Sidecar], pod);
        let mut regular = self.statuses("/spec/containers", &[Role::Regular], pod);
        regular.sort_by(|first, second| first["name"].as_str().cmp(&second["name"].as_str()));
        for (field, list) in [
            ("initContainerStatuses", &mut init),
            ("containerStatuses", &mut regular),
            ("ephemeralContainerStatuses", &mut self.ephemeral(pod, previous, now)),
        ] {
            if !list.is_empty() {
                status[field] = std::mem::take(list).into();
            }
        }
        status
    }

    /// Returns the statuses of a list of containers. A container has the resources that its spec asks for.
    fn statuses(&self, list: &str, roles: &[Role], pod: &Value) -> Vec<Value> {
        let containers = self.with_roles(roles).zip(accessors::items(pod, list));
        let status = |(record, container): (&Record, &Value)| {
            let (mut status, resources) = (record.status.clone(), &container["resources"]);
            if record.has_run() && resources.is_object() {
                status["resources"] = resources.clone();
                status["allocatedResources"] = resources["requests"].clone();
            }
            status
        };
        containers.map(status).collect()
    }

    /// Returns the statuses of the ephemeral containers, which run until the pod ends.
    fn ephemeral(&self, pod: &Value, previous: &Value, now: &str) -> Vec<Value> {
        let known = by_field(accessors::items(previous, "/ephemeralContainerStatuses"), "/name");
        let status = |container: &Value| {
            let mut record = Record::new(Role::Regular, container, "ContainerCreating");
            if let Some(status) = known.get(record.name()) {
                record.status = (*status).clone();
            }
            if self.has_ended && record.is_running() {
                record.end(0, "", now);
            } else if !self.has_ended && !record.has_run() && self.pod_ip.is_some() {
                record.start(pod, accessors::text(container, "/image"), now);
            }
            record.status
        };
        accessors::items(pod, "/spec/ephemeralContainers").iter().map(status).collect()
    }

    fn conditions(&self, pod: &Value, phase: &str, previous: &Value, now: &str) -> Vec<Value> {
        let names = |roles: &[Role], is_done: fn(&Record) -> bool, reason, what: &str| -> Unmet {
            let open = self.with_roles(roles).filter(|record| !is_done(record));
            let names: Vec<&str> = open.map(Record::name).collect();
            let message = || format!("containers with {what} status: [{}]", names.join(" "));
            (!names.is_empty()).then(|| (reason, message()))
        };
        // A sidecar that restarts later does not take the initialization back.
        let has_begun = self
            .with_roles(&[Role::Regular])
            .any(|record| record.status["containerID"].is_string());
        let init = [Role::Init, Role::Sidecar];
        let initialized =
            names(&init, Record::is_initialized, "ContainersNotInitialized", "incomplete");
        let serving = [Role::Sidecar, Role::Regular];
        let containers = match phase {
            "Succeeded" => Some(("PodCompleted", String::new())),
            "Failed" => Some(("PodFailed", String::new())),
            _ => names(&serving, Record::is_ready, "ContainersNotReady", "unready"),
        };
        let has_sandbox = self.pod_ip.is_some() && !self.has_ended;
        let all = [
            ("PodReadyToStartContainers", (!has_sandbox).then(Default::default)),
            ("Initialized", initialized.filter(|_| !has_begun)),
            ("Ready", containers.clone().or_else(|| closed_gates(pod))),
            ("ContainersReady", containers),
            ("PodScheduled", None),
        ];
        let condition = |(kind, unmet): (&str, Unmet)| {
            let condition = match unmet {
                Some((reason, message)) => {
                    json!({ "type": kind, "status": "False", "reason": reason, "message": message })
                }
                None if kind == "Initialized" && phase == "Succeeded" => {
                    json!({ "type": kind, "status": "True", "reason": "PodCompleted" })
                }
                None => json!({ "type": kind, "status": "True" }),
            };
            pod_status::stamp(condition, pod, previous, now)
        };
        all.map(condition).into()
    }
}

/// Indexes a list by the text at `field`.
pub(super) fn by_field<'a>(list: &'a [Value], field: &str) -> BTreeMap<&'a str, &'a Value> {
    list.iter().map(|item| (accessors::text(item, field), item)).collect()
}

fn closed_gates(pod: &Value) -> Unmet {
    let conditions = by_field(accessors::items(pod, "/status/conditions"), "/type");
    let why_closed = |gate: &Value| {
        let kind = accessors::text(gate, "/conditionType");
        match conditions.get(kind).map(|condition| accessors::text(condition, "/status")) {
            Some("True") => None,
            Some(other) => Some(format!(
                "the status of pod readiness gate {kind:?} is not \"True\", but {other}"
            )),
            None => Some(format!(
                "corresponding condition of pod readiness gate {kind:?} does not exist."
            )),
        }
    };
    let gates = accessors::items(pod, "/spec/readinessGates").iter();
    let messages: Vec<String> = gates.filter_map(why_closed).collect();
    (!messages.is_empty()).then(|| ("ReadinessGatesNotReady", messages.join(", ")))
}
