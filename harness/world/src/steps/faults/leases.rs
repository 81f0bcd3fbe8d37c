//! Selects the holder of a Lease.

use harness_scenario::{Action, FaultAction, FaultEffect, Programs, ResolvedTarget};

use super::FaultInjector;
use crate::cluster::leases::Leases;

/// Returns whether a `holderIdentity` is a host name, alone or with a suffix such as the uid that client-go adds.
fn is_identity_of(identity: &str, host: &str) -> bool {
    identity.strip_prefix(host).is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
}

impl FaultInjector {
    /// Lets faults select the holders of these Leases.
    pub(crate) fn with_leases(self, leases: Leases) -> Self {
        FaultInjector { leases, ..self }
    }

    /// Returns the program that holds a Lease now, or else its machine.
    pub(super) fn holder(&self, lease: &str) -> ResolvedTarget {
        let identity = self.leases.holder(lease).unwrap_or_default();
        let machine = |name: &str| {
            let (kind, n) = name.split_once('-')?;
            let kind = ["master", "node"].into_iter().find(|known| *known == kind)?;
            Some(ResolvedTarget::Machine(kind, n.parse().ok()?))
        };
        let of_pod = || {
            let pods = self.pods.lock();
            let named = pods.values().filter(|it| is_identity_of(&identity, &it.pod));
            let pod = named.max_by_key(|it| (it.pod.len(), it.process.is_alive()))?;
            Some(ResolvedTarget::Programs(
                Programs::Pod(pod.pod.clone()),
                machine(&pod.machine)?.into(),
            ))
        };
        let of_machine = || {
            let on = machine(&self.hosts().find(|it| is_identity_of(&identity, &it.name))?.name)?;
            Some(match lease {
                "kube-system/kube-controller-manager" => {
                    ResolvedTarget::Programs(Programs::ControllerManagers, on.into())
                }
                "kube-system/kube-scheduler" => {
                    ResolvedTarget::Programs(Programs::Schedulers, on.into())
                }
                _ => on,
            })
        };
        of_pod().or_else(of_machine).unwrap_or(ResolvedTarget::Several(Vec::new()))
    }

    /// Replaces each holder in a fault of programs by its program. In other faults, a holder is its machine.
    pub(super) fn with_lease_holders(&self, fault: &FaultAction) -> FaultAction {
        let is_of_process = fault.effect() == FaultEffect::Stop;
        let mut action = Action::Fault(fault.clone());
        let targets = action.targets_mut();
        let is_of_path = targets.len() == 2;
        let replace = |part: ResolvedTarget| {
            let ResolvedTarget::Holder(lease) = &part else { return part };
            match self.holder(lease) {
                pod @ ResolvedTarget::Programs(Programs::Pod(_), _) if is_of_path => pod,
                // The programs of a master talk only to its own apiserver, so a path needs the whole machine.
                program @ ResolvedTarget::Programs(..) if is_of_process => program,
                _ => part,
            }
        };
        for target in targets {
            let parts = self.parts(target);
            if parts.iter().any(|it| matches!(it, ResolvedTarget::Holder(_))) {
                *target = ResolvedTarget::Several(parts.into_iter().map(replace).collect()).into();
            }
        }
        match action {
            Action::Fault(fault) => fault,
            _ => unreachable!("only its targets have changed"),
        }
    }
}

#[test]
fn identity_is_a_host_name_with_an_optional_suffix() {
    for (identity, expected) in [
        ("master-1", true),
        ("master-1_6f0c", true),
        ("master-1-6f0c", true),
        ("master-10_6f0c", false),
        ("", false),
    ] {
        assert_eq!(is_identity_of(identity, "master-1"), expected, "{identity}");
    }
}
