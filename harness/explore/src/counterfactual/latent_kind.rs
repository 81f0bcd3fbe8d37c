//! The kinds of latent conditions, and the timeline entries that start, reveal and end each of
//! them.
//!
//! A program logs the start of its own conditions. The effects of a step follow from its action.
//! Both are the same for every scenario, so no scenario has to declare them.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_scenario::outcome::{StepOutcome, TimelineEntry, event_kind as kinds};
use harness_scenario::{Action, EtcdctlAction, FaultAction};

/// A step that a timeline entry announces.
type Step<'s> = (&'s Action, &'s StepOutcome);

/// A fault or defect that has no effect yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LatentKind {
    /// An etcd client has lost its stream quota at an endpoint: its next watch or write hangs
    /// forever.
    Quota {
        /// The process with the client, and its machine.
        process: String,
        /// The resource that the client stores.
        resource: String,
        /// The member.
        endpoint: String,
    },
    /// A proxy no longer follows the service discovery and routes by outdated endpoints.
    StaleDiscovery,
    /// A Service has no pods.
    ServiceWithoutPods {
        /// The service.
        service: String,
    },
    /// etcd counts a member that does not serve yet, which makes the quorum larger.
    UnstartedMember,
    /// A fault of machines, or of their disks, clocks or links.
    MachineFault {
        /// The affected machines that etcd still uses.
        machines: BTreeSet<String>,
        /// Whether they are without power.
        powered_off: bool,
        /// When the fault ends by itself, if it does.
        duration: Option<Duration>,
    },
}

impl LatentKind {
    /// Returns the condition that an entry starts. `step` is the step that the entry announces.
    pub fn from_entry(entry: &TimelineEntry, step: Option<Step>) -> Option<Self> {
        match (entry.kind.as_str(), step) {
            (kinds::QUOTA_LOST, _) => Some(LatentKind::Quota {
                process: entry.actor.clone(),
                resource: entry.field("client")?.to_owned(),
                endpoint: entry.field("endpoint")?.to_owned(),
            }),
            (kinds::NAMER_FROZEN, _) => Some(LatentKind::StaleDiscovery),
            (kinds::ETCD_MEMBER_ADDED, _) => Some(LatentKind::UnstartedMember),
            (_, Some((Action::Scale { service, replicas: 0 }, _))) => {
                Some(LatentKind::ServiceWithoutPods { service: service.clone() })
            }
            (_, Some((action @ Action::Fault(fault), step))) => {
                let (powered_off, duration) = machine_fault(fault)?;
                let machines = machines(action, step);
                let is_known = !machines.is_empty();
                is_known.then_some(LatentKind::MachineFault { machines, powered_off, duration })
            }
            // The other actions leave nothing behind. If a bug makes them do so, the program with
            // the bug logs an event of its own.
            _ => None,
        }
    }

    /// Returns when the condition ends by itself, if it does.
    pub fn duration(&self) -> Option<Duration> {
        match self {
            LatentKind::MachineFault { duration, .. } => *duration,
            _ => None,
        }
    }

    /// Returns whether an entry is an effect of the condition. `leader` is the machine that led
    /// etcd before.
    pub fn is_revealed_by(&self, entry: &TimelineEntry, leader: Option<&str>) -> bool {
        let kind = entry.kind.as_str();
        let has_user_impact = matches!(kind, kinds::JOURNEY_FAILS | kinds::ALARM_RAISED);
        match self {
            LatentKind::Quota { resource, .. } => entry.needs_resource(resource),
            LatentKind::StaleDiscovery => kind == "step.report.mesh-stale",
            LatentKind::ServiceWithoutPods { .. } => {
                matches!(kind, kinds::NAMER_FAILED | kinds::NAMER_FROZEN)
            }
            LatentKind::UnstartedMember => has_user_impact,
            LatentKind::MachineFault { machines, .. } => {
                let is_affected =
                    |machine: Option<&str>| machine.is_some_and(|m| machines.contains(m));
                match kind {
                    // An affected leader was deposed.
                    kinds::ETCD_LEADER => is_affected(leader),
                    kinds::PROCESS_CRASHED => is_affected(entry.field("on")),
                    kinds::NODE_LOST => is_affected(entry.field("node")),
                    _ => has_user_impact,
                }
            }
        }
    }

    /// Removes what an entry repairs and returns whether the condition has ended.
    pub fn apply_and_check_end(&mut self, entry: &TimelineEntry, step: Option<Step>) -> bool {
        let kind = entry.kind.as_str();
        match self {
            LatentKind::Quota { process, resource, endpoint } => {
                let is_same = |name: &str, value: &str| entry.field(name) == Some(value);
                *process == entry.actor
                    && match kind {
                        // A new process has new clients.
                        kinds::APISERVER_STARTED => true,
                        kinds::QUOTA_RECOVERED => {
                            is_same("client", resource) && is_same("endpoint", endpoint)
                        }
                        _ => false,
                    }
            }
            LatentKind::StaleDiscovery => kind == kinds::MESH_RESTARTED,
            LatentKind::ServiceWithoutPods { service } => match step {
                Some((Action::Scale { service: scaled, replicas }, _)) => {
                    scaled == service && *replicas > 0
                }
                _ => kind == kinds::SERVICE_DELETED && entry.field("service") == Some(service),
            },
            LatentKind::UnstartedMember => kind == kinds::ETCD_READY,
            LatentKind::MachineFault { machines: affected, powered_off, .. } => {
                let Some((action, step)) = step else { return false };
                let is_repair = match action {
                    Action::Fault(FaultAction::Heal) => return true,
                    Action::Fault(FaultAction::PowerOn(_)) => *powered_off,
                    // etcd no longer uses the machines.
                    Action::Etcdctl(
                        EtcdctlAction::Replace(_) | EtcdctlAction::RemoveUnresponsive(_),
                    ) => true,
                    _ => false,
                };
                if is_repair {
                    let repaired = machines(action, step);
                    affected.retain(|machine| !repaired.contains(machine));
                }
                affected.is_empty()
            }
        }
    }

    /// Returns whether evidence about `subjects` shows the condition. An operator can observe the
    /// fault of a machine at once, and other conditions only after their first effect
    /// (`is_revealed`).
    pub fn matches_evidence(&self, subjects: &[String], is_revealed: bool) -> bool {
        match self {
            LatentKind::MachineFault { machines, .. } => {
                subjects.iter().any(|subject| machines.contains(subject))
            }
            _ => is_revealed,
        }
    }
}

/// How long TCP retransmits before a connection without responses ends: 924.6 s on Linux
/// (`tcp_retries2`).
const TCP_TIMEOUT: Duration = Duration::from_millis(924_600);

/// Returns whether a fault powers machines off, and how long it lasts. None for what leaves no
/// fault.
fn machine_fault(fault: &FaultAction) -> Option<(bool, Option<Duration>)> {
    match fault {
        FaultAction::PowerOff(_) => Some((true, None)),
        FaultAction::Pause(_, lasts) => Some((false, Some(*lasts))),
        FaultAction::Partition(.., lasts)
        | FaultAction::SlowLink(.., lasts)
        | FaultAction::PacketLoss(.., lasts)
        | FaultAction::SlowDisk(.., lasts)
        | FaultAction::DiskFull(_, lasts)
        | FaultAction::DiskError(_, lasts)
        | FaultAction::PullError(.., lasts)
        | FaultAction::ClockSkew(.., lasts) => Some((false, *lasts)),
        FaultAction::Command(_, _, Some(_), lasts) => Some((false, *lasts)),
        FaultAction::FlipBit(..) | FaultAction::TruncateFile(..) | FaultAction::Command(..) => None,
        FaultAction::DropConnections(..) => Some((false, Some(TCP_TIMEOUT))),
        // systemd restarts a killed process at once. The faults of `chaos` are not on the timeline.
        FaultAction::Kill(_)
        | FaultAction::Trap(..)
        | FaultAction::Chaos(_)
        | FaultAction::PowerOn(_)
        | FaultAction::Heal => None,
    }
}

/// Returns the machines that a step affects. An operator removes or replaces the members that the
/// evidence names.
fn machines(action: &Action, step: &StepOutcome) -> BTreeSet<String> {
    match action {
        Action::Etcdctl(EtcdctlAction::RemoveUnresponsive(_)) => {
            step.subjects.iter().flatten().cloned().collect()
        }
        _ => step.machines.iter().cloned().collect(),
    }
}
