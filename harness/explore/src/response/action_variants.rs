//! Variants of an action: with a wrong target, too short or too long.
//!
//! The variants of a step's time are the same for every action ([`mod@super::variants`]). If an
//! action has no variant of one kind here, a comment says why.

use std::time::Duration;

use harness_scenario::{
    Action, ChangeAction, EtcdctlAction, FaultAction, ResolvedTarget, Scenario, Settings,
    SystemKind, format_duration, known_names,
};

use super::unsafe_action::UnsafeControlAction::{WrongLength, WrongTarget};
use super::unsafe_action::{ActionVariant, variant};
use super::wrong_target::StepTarget;

/// Returns the variants of an action in a run with `settings`.
pub fn action_variants(
    scenario: &Scenario,
    settings: &Settings,
    action: &Action,
) -> Vec<ActionVariant> {
    let targets = StepTarget { scenario, settings, action };
    match action {
        Action::Deploy { service, version, replicas } => {
            let deploy = |service: &str, replicas| Action::Deploy {
                service: service.to_owned(),
                version: version.clone(),
                replicas,
            };
            match scenario.services.iter().any(|known| known.name == *service) {
                // A rollout always completes.
                true => wrong_service(scenario, service, |other| deploy(other, *replicas)),
                // Later steps use the new service by its name.
                false => other_counts(*replicas, 1, |count| deploy(service, count)),
            }
        }
        // A rollback always completes.
        Action::Rollback { service } => {
            wrong_service(scenario, service, |other| Action::Rollback { service: other.to_owned() })
        }
        Action::Scale { service, replicas } => {
            let scale =
                |service: &str, replicas| Action::Scale { service: service.to_owned(), replicas };
            let wrong = wrong_service(scenario, service, |other| scale(other, *replicas));
            [wrong, other_counts(*replicas, 0, |count| scale(service, count))].concat()
        }
        Action::RestartMesh { within } => {
            let what = "the apiservers instead of the mesh";
            let paces = [*within / 12, *within * 3 / 2].into_iter().filter(is_valid);
            let paces = paces.map(|within| {
                let what = format!("all within {}", format_duration(within));
                variant(WrongLength, what, Action::RestartMesh { within })
            });
            let wrong = variant(WrongTarget, what, Action::RestartApiservers);
            [wrong].into_iter().chain(paces).collect()
        }
        // The restarts follow each other without a configured pace.
        Action::RestartApiservers => {
            let mesh = Action::RestartMesh { within: Duration::from_mins(5) };
            let etcd = "the etcd members instead of the apiservers";
            vec![
                variant(WrongTarget, "the mesh instead of the apiservers", mesh),
                variant(WrongTarget, etcd, Action::EtcdRollingRestart),
            ]
        }
        // A report changes nothing.
        Action::Report => Vec::new(),
        // It applies to the whole namespace. No action deletes a Service by name, so the variant
        // scales one to 0: its users observe the same.
        Action::DeleteEmptyServices => {
            let mut scalable = scenario.services.iter().filter(|one| one.replicas.is_some());
            let working = scalable.next().map(|service| service.name.clone());
            let wrong = working.map(|service| {
                let what = format!("scales the healthy service {service} to 0");
                variant(WrongTarget, what, Action::Scale { service, replicas: 0 })
            });
            wrong.into_iter().collect()
        }
        // An upgrade always completes, so only the version can be wrong.
        Action::EtcdUpgrade { version } => {
            let known = known_names::levels("etcd").unwrap_or_default().iter();
            let others = known.filter(|other| **other != version.as_str()).map(|other| {
                let what = format!("to {other} instead of {version}");
                variant(WrongTarget, what, Action::EtcdUpgrade { version: (*other).to_owned() })
            });
            others.collect()
        }
        // etcd selects the machine. One member fewer or more makes the number even.
        Action::EtcdGrow { members } => {
            let others = [members - 1, members + 1].into_iter().filter(|n| (1..=9).contains(n));
            let others = others.map(|other| {
                let what = format!("to {other} members instead of {members}");
                variant(WrongLength, what, Action::EtcdGrow { members: other })
            });
            others.collect()
        }
        Action::EtcdRollingRestart => match scenario.world {
            // The operators of a bank restart all listed members, one by one.
            SystemKind::Kubernetes => {
                let what = "the apiservers instead of the members";
                vec![variant(WrongTarget, what, Action::RestartApiservers)]
            }
            // It applies to all members.
            SystemKind::Standalone => {
                let kill = |on: ResolvedTarget| Action::Fault(FaultAction::Kill(on.into()));
                let one = kill(ResolvedTarget::Member(1));
                vec![
                    variant(WrongLength, "member 1 alone", one),
                    variant(WrongLength, "all at once", kill(ResolvedTarget::All)),
                ]
            }
        },
        Action::Change(ChangeAction::Configure(service, keys)) => {
            wrong_service(scenario, service, |other| {
                Action::Change(ChangeAction::Configure(other.to_owned(), keys.clone()))
            })
        }
        Action::Change(ChangeAction::Remove(service)) => {
            wrong_service(scenario, service, |other| {
                Action::Change(ChangeAction::Remove(other.to_owned()))
            })
        }
        // Of the other changes, only those of single workers have a target.
        Action::Change(_) => [targets.wrong_target(), targets.other_extents()].concat(),
        Action::Object(_) => Vec::new(),
        Action::Fault(fault) => {
            [targets.wrong_target(), targets.other_extents(), fault_variants(scenario, fault)]
                .concat()
        }
        Action::Etcdctl(command) => {
            let (mut found, extents) = (targets.wrong_target(), targets.other_extents());
            // A request applies to one member.
            let is_request = matches!(command, EtcdctlAction::Put(_) | EtcdctlAction::Get(..));
            found.extend(extents.into_iter().filter(|_| !is_request));
            found.extend(etcdctl_variants(command));
            found
        }
    }
}

/// Returns the action with the first other service.
fn wrong_service(
    scenario: &Scenario,
    service: &str,
    action: impl Fn(&str) -> Action,
) -> Vec<ActionVariant> {
    // The others have a pod on every worker and cannot be scaled.
    let mut scalable = scenario.services.iter().filter(|other| other.replicas.is_some());
    let other = scalable.find(|other| other.name != service);
    let wrong = other.map(|other| {
        let what = format!("of {} instead of {service}", other.name);
        variant(WrongTarget, what, action(&other.name))
    });
    wrong.into_iter().collect()
}

/// Returns the action with half and twice as many pods; with one pod in place of none.
fn other_counts(count: u32, min: u32, action: impl Fn(u32) -> Action) -> Vec<ActionVariant> {
    let others = [(count / 2).max(min), (count * 2).clamp(1, 100)];
    let others = others.into_iter().filter(|other| *other != count).map(|other| {
        let what = format!("{other} pods instead of {count}");
        variant(WrongLength, what, action(other))
    });
    others.collect()
}

fn fault_variants(scenario: &Scenario, fault: &FaultAction) -> Vec<ActionVariant> {
    let mut found = Vec::new();
    match fault {
        FaultAction::Partition(from, to, one_way, duration) => {
            let what = if *one_way { "both ways" } else { "one way only" };
            let other = FaultAction::Partition(from.clone(), to.clone(), !one_way, *duration);
            found.push(variant(WrongLength, what, Action::Fault(other)));
        }
        FaultAction::Heal => found.extend(scenario.cluster.zones.first().map(|zone| {
            let what = format!("only zone {zone} is powered on");
            let part = FaultAction::PowerOn(ResolvedTarget::Zone(zone.clone()).into());
            variant(WrongLength, what, Action::Fault(part))
        })),
        // These vary only in their targets and durations.
        FaultAction::PowerOff(_)
        | FaultAction::PowerOn(_)
        | FaultAction::Kill(_)
        | FaultAction::Pause(..)
        | FaultAction::SlowLink(..)
        | FaultAction::PacketLoss(..)
        | FaultAction::DropConnections(..)
        | FaultAction::SlowDisk(..)
        | FaultAction::DiskFull(..)
        | FaultAction::DiskError(..)
        | FaultAction::ClockSkew(..)
        | FaultAction::Chaos(_)
        | FaultAction::Trap(..)
        | FaultAction::PullError(..)
        | FaultAction::Command(..)
        | FaultAction::FlipBit(..)
        | FaultAction::TruncateFile(..) => {}
    }
    for n in 0..fault.clone().durations_mut().len() {
        for (numerator, denominator) in [(1, 2), (2, 1)] {
            let mut other = fault.clone();
            let (name, duration) = other.durations_mut().remove(n);
            let was = std::mem::replace(duration, *duration * numerator / denominator);
            let is = *duration;
            if is_valid(&is) {
                let (is, was) = (format_duration(is), format_duration(was));
                let what = format!("{name} {is} instead of {was}");
                found.push(variant(WrongLength, what, Action::Fault(other)));
            }
        }
    }
    found
}

fn etcdctl_variants(command: &EtcdctlAction) -> Vec<ActionVariant> {
    let remove = |replace| Action::Etcdctl(EtcdctlAction::RemoveUnresponsive(replace));
    match command {
        EtcdctlAction::Replace(_) => {
            let what = "unresponsive members are removed but not replaced";
            vec![variant(WrongLength, what, remove(false))]
        }
        EtcdctlAction::RemoveUnresponsive(replace) => {
            let leader = EtcdctlAction::Replace(ResolvedTarget::Leader.into());
            let wrong = "the leader is replaced instead";
            let what = match replace {
                true => "they are removed but not replaced",
                false => "they are replaced by new members",
            };
            vec![
                variant(WrongTarget, wrong, Action::Etcdctl(leader)),
                variant(WrongLength, what, remove(!replace)),
            ]
        }
        EtcdctlAction::Get(member, serializable) => {
            let what = match serializable {
                true => "a linearizable read instead of a serializable one",
                false => "a serializable read instead of a linearizable one",
            };
            let other = EtcdctlAction::Get(member.clone(), !serializable);
            vec![variant(WrongTarget, what, Action::Etcdctl(other))]
        }
        // An audit always compares everything.
        EtcdctlAction::Put(_) | EtcdctlAction::Audit => Vec::new(),
    }
}

/// Whether a file can express the duration.
fn is_valid(duration: &Duration) -> bool {
    duration.as_millis() > 0
}
