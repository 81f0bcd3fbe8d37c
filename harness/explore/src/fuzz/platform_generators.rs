//! Generators of load, planned changes and faults of single programs.
//!
//! They apply to scenarios with optional keys of services, workers or the control plane. In the others
//! nothing can run out, and their schedules spend no injection on these.

use std::time::Duration;

use harness_env::Rng;
use harness_scenario::platform::{Keys, Platform, Role};
use harness_scenario::{
    Action, ChangeAction, EntryPoint, FaultAction, Programs, ResolvedTarget, Scenario, Target,
};

use super::generators::{Generator, Steps, fault, once, seconds};
use super::profile::Profile;

/// Returns the generators for a scenario.
pub(super) fn of(scenario: &Scenario) -> &'static [Generator] {
    if scenario.platform == Platform::default() { &[] } else { ALL }
}

const ALL: &[Generator] = &[
    Generator {
        name: "surge",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let journeys =
                scenario.workload.journeys.iter().filter(|it| it.entry == EntryPoint::App);
            let journey = *rng.pick(&journeys.collect::<Vec<_>>())?;
            let millirate = (journey.rate * (1 + rng.below(4)) as f64 * 1e3).clamp(1.0, 1e7) as u32;
            change(ChangeAction::Surge {
                journey: journey.name.clone(),
                millirate,
                duration: time(rng),
            })
        },
    },
    Generator {
        name: "kill of programs",
        profile: Profile::PLAIN,
        draw: |rng, scenario| fault(FaultAction::Kill(programs(rng, scenario)?)),
    },
    Generator {
        name: "pause of programs",
        profile: Profile::PLAIN,
        draw: |rng, scenario| fault(FaultAction::Pause(programs(rng, scenario)?, time(rng))),
    },
    Generator {
        name: "isolation of programs",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let others =
                ResolvedTarget::Several(vec![ResolvedTarget::All, ResolvedTarget::LoadBalancer]);
            fault(FaultAction::Partition(
                programs(rng, scenario)?,
                others.into(),
                false,
                Some(time(rng)),
            ))
        },
    },
    Generator {
        name: "setting that is rolled back",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let settings = [
                ("delay", "3s"),
                ("errors", "50%"),
                ("cpu-per-request", "500ms"),
                ("api-request", "list"),
            ];
            let ((key, to), service) = (*rng.pick(&settings)?, service(rng, scenario)?);
            let set =
                ChangeAction::Configure(service.clone(), Keys::from([(key.into(), to.into())]));
            Some(vec![
                (0.0, Action::Change(set)),
                (seconds(rng) as f64, Action::Rollback { service }),
            ])
        },
    },
    Generator {
        name: "drain",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let n = 1 + rng.below(scenario.defaults().number("workers") as u64) as u32;
            let on = || ResolvedTarget::Machine("node", n).into();
            let [drain, uncordon] =
                [ChangeAction::Drain(on()), ChangeAction::Uncordon(on())].map(Action::Change);
            Some(vec![(0.0, drain), (seconds(rng) as f64, uncordon)])
        },
    },
    Generator {
        name: "upgrade of masters",
        profile: Profile::PLAIN,
        draw: |rng, _| change(ChangeAction::UpgradeMasters(None, time(rng))),
    },
    Generator {
        name: "upgrade of nodes",
        profile: Profile::PLAIN,
        draw: |rng, _| change(ChangeAction::UpgradeNodes(None, time(rng))),
    },
    Generator {
        name: "webhook",
        profile: Profile::PLAIN,
        draw: |_, scenario| {
            let is_current = scenario.version(&scenario.defaults(), "kubernetes") == "1.35";
            let service =
                scenario.platform.with_role(Role::Webhook).next().filter(|_| is_current)?;
            change(ChangeAction::InstallWebhook(service.to_owned(), Keys::new()))
        },
    },
];

fn change(change: ChangeAction) -> Option<Steps> {
    Some(once(Action::Change(change)))
}

fn time(rng: &mut Rng) -> Duration {
    Duration::from_secs(seconds(rng))
}

pub(super) fn service(rng: &mut Rng, scenario: &Scenario) -> Option<String> {
    let own = scenario.deploy_order().into_iter().map(|index| &scenario.services[index].name);
    let installed = scenario.manifests.workloads.iter().filter(|workload| workload.is_installed);
    let all: Vec<&String> = own.chain(installed.map(|workload| &workload.service)).collect();
    rng.pick(&all).map(|name| (*name).clone())
}

fn programs(rng: &mut Rng, scenario: &Scenario) -> Option<Target> {
    let programs = match rng.below(8) {
        0 => Programs::Apiservers,
        1 => Programs::Kubelets,
        2 => Programs::Proxies,
        3 => Programs::Pods,
        _ => Programs::Service(service(rng, scenario)?),
    };
    Some(ResolvedTarget::Programs(programs, ResolvedTarget::All.into()).into())
}
