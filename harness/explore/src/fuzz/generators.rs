//! Generators of random injections.
//!
//! Routine operations are among them, because most outages begin with one.

use std::time::Duration;

use harness_env::Rng;

use harness_scenario::{
    Action, ActionKind, EtcdctlAction, FaultAction, FaultDuration, LossRate, ResolvedTarget,
    Scenario, SystemKind, Target,
};

use super::profile::{Profile, Targets};

/// The longest fault, in seconds.
pub(super) const SECONDS_MAX: u64 = 120;

/// Actions, each with its delay in seconds from the beginning of the injection.
pub type Steps = Vec<(f64, Action)>;

/// A generator of one kind of injection.
pub struct Generator {
    /// The kind.
    pub name: &'static str,
    pub(super) profile: Profile,
    pub(super) draw: fn(&mut Rng, &Scenario) -> Option<Steps>,
}

impl Generator {
    /// Draws an injection. Returns `None` if the scenario has no target for it.
    pub fn draw(&self, rng: &mut Rng, scenario: &Scenario) -> Option<Steps> {
        (self.draw)(rng, scenario)
    }
}

/// Returns the generators for a scenario.
pub fn of(scenario: &Scenario) -> Vec<&'static Generator> {
    let faults = machine_faults(scenario.world);
    let mut all: Vec<_> = match scenario.world {
        SystemKind::Kubernetes => KUBERNETES_OPERATIONS.iter().chain(faults).collect(),
        SystemKind::Standalone if !scenario.has_etcd() => return faults.collect(),
        SystemKind::Standalone => faults.chain(ETCD_OPERATIONS).collect(),
    };
    all.extend(super::client_generators::of(scenario));
    all.extend(super::platform_generators::of(scenario));
    all.extend(super::manifest_generators::of(scenario));
    all
}

/// Operations on a bank. The ranges are estimates of usual values.
const KUBERNETES_OPERATIONS: &[Generator] = &[
    Generator {
        name: "deploy",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let version = format!("v{}", 2 + rng.below(8));
            let service = service(rng, scenario)?;
            Some(once(Action::Deploy { service, version, replicas: 2 }))
        },
    },
    Generator {
        name: "rollback",
        profile: Profile::PLAIN,
        draw: |rng, scenario| Some(once(Action::Rollback { service: service(rng, scenario)? })),
    },
    Generator {
        name: "scale",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let replicas = 1 + rng.below(4) as u32;
            Some(once(Action::Scale { service: service(rng, scenario)?, replicas }))
        },
    },
    Generator {
        name: "withdrawn service",
        profile: Profile::PLAIN,
        draw: |rng, _| {
            // A new service without users: operators would not scale a service in use to 0.
            let service = || "trial".to_owned();
            let made = Action::Deploy { service: service(), version: "v1".to_owned(), replicas: 2 };
            let later = 120.0 + rng.below(180) as f64;
            Some(vec![(0.0, made), (later, Action::Scale { service: service(), replicas: 0 })])
        },
    },
    Generator {
        name: "mesh restart",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let within = Duration::from_secs(60 * (1 + rng.below(5)));
            scenario.has_mesh().then(|| once(Action::RestartMesh { within }))
        },
    },
    Generator {
        name: "apiserver restart",
        profile: Profile::PLAIN,
        draw: |_, _| Some(once(Action::RestartApiservers)),
    },
    Generator {
        name: "etcd restart",
        profile: Profile::PLAIN,
        draw: |_, _| Some(once(Action::EtcdRollingRestart)),
    },
    Generator {
        name: "etcd upgrade",
        profile: Profile::PLAIN,
        draw: |_, scenario| {
            let is_newest = scenario.version(&scenario.defaults(), "etcd") == "3.4";
            let version = if is_newest { "3.4" } else { "3.2.9" }.to_owned();
            Some(once(Action::EtcdUpgrade { version }))
        },
    },
    Generator {
        name: "etcd growth",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let members = scenario.cluster.etcd_members + 1 + rng.below(4) as u32;
            Some(once(Action::EtcdGrow { members: members.min(9) }))
        },
    },
    Generator {
        name: "service cleanup",
        profile: Profile::PLAIN,
        draw: |_, _| Some(once(Action::DeleteEmptyServices)),
    },
];

/// Returns the generators of machine, disk, link and clock faults. Their order decides the schedule of each seed.
fn machine_faults(system: SystemKind) -> impl Iterator<Item = &'static Generator> {
    let others = ActionKind::of(system).filter(|kind| *kind != ActionKind::Kill);
    [ActionKind::Kill].into_iter().chain(others).flat_map(of_fault)
}

/// Returns the generators that inject a fault into any scenario. No fault lasts longer than two minutes.
fn of_fault(kind: ActionKind) -> &'static [Generator] {
    use ActionKind::*;
    match kind {
        Kill => &[Generator {
            name: "kill",
            profile: Profile { weight: 5, ..Profile::CRASH },
            draw: |rng, scenario| fault(FaultAction::Kill(machine(rng, scenario))),
        }],
        PowerOff => &[Generator {
            name: "power loss",
            profile: Profile { burst: 0.75, ..Profile::CRASH },
            draw: |rng, scenario| {
                let on = machine(rng, scenario);
                let off = Action::Fault(FaultAction::PowerOff(on.clone()));
                let again = Action::Fault(FaultAction::PowerOn(on));
                Some(vec![(0.0, off), (seconds(rng) as f64, again)])
            },
        }],
        Pause => &[Generator {
            name: "pause",
            profile: Profile { weight: 5, ..Profile::PLAIN },
            draw: |rng, scenario| {
                let on = machine(rng, scenario);
                fault(FaultAction::Pause(on, Duration::from_secs(seconds(rng))))
            },
        }],
        Partition => &[
            Generator {
                name: "isolation",
                profile: Profile { weight: 2, ..Profile::NETWORK },
                draw: |rng, scenario| {
                    let (from, duration) = (machine(rng, scenario), duration(rng));
                    let isolate = |to| FaultAction::Partition(from.clone(), to, false, duration);
                    Some(with_all_machines(scenario, isolate))
                },
            },
            Generator {
                name: "partition",
                profile: Profile::NETWORK,
                draw: |rng, scenario| {
                    let (from, to) = (machine(rng, scenario), machine(rng, scenario));
                    let one_way = rng.chance(0.5);
                    fault(FaultAction::Partition(from, to, one_way, duration(rng)))
                },
            },
        ],
        SlowLink => &[Generator {
            name: "slow link",
            profile: Profile::NETWORK,
            draw: |rng, scenario| {
                let by = millis(rng, 500);
                let (from, duration) = (machine(rng, scenario), duration(rng));
                let slow = |to| FaultAction::SlowLink(from.clone(), to, by, duration);
                Some(with_all_machines(scenario, slow))
            },
        }],
        PacketLoss => &[Generator {
            name: "packet loss",
            profile: Profile::NETWORK,
            draw: |rng, scenario| {
                let rate = LossRate::of_percent((1 + rng.below(90)) as f64)?;
                let (from, duration) = (machine(rng, scenario), duration(rng));
                let lose = |to| FaultAction::PacketLoss(from.clone(), to, rate, duration);
                Some(with_all_machines(scenario, lose))
            },
        }],
        SlowDisk => &[Generator {
            name: "slow disk",
            profile: Profile::PLAIN,
            draw: |rng, scenario| {
                let (on, by) = (member(rng, scenario), millis(rng, 1500));
                fault(FaultAction::SlowDisk(on.into(), by, duration(rng)))
            },
        }],
        DiskFull => &[Generator {
            name: "disk full",
            profile: Profile::PLAIN,
            draw: |rng, scenario| {
                let on = member(rng, scenario);
                fault(FaultAction::DiskFull(on.into(), duration(rng)))
            },
        }],
        DiskError => &[Generator {
            name: "disk error",
            profile: Profile::PLAIN,
            draw: |rng, scenario| {
                let on = member(rng, scenario);
                fault(FaultAction::DiskError(on.into(), duration(rng)))
            },
        }],
        ClockSkew => &[Generator {
            name: "clock skew",
            profile: Profile::PLAIN,
            draw: |rng, scenario| {
                let by = Duration::from_secs(1 + rng.below(600));
                let on = machine(rng, scenario);
                fault(FaultAction::ClockSkew(on, by, duration(rng)))
            },
        }],
        // See `client_generators`, `manifest_generators` and `real_programs`.
        DropConnections | PullError | Trap => &[],
        // Drawn only if the scenario declares them in a `[[fault]]`.
        Command | FlipBit | TruncateFile => &[],
        // A random schedule of its own, which cannot be shrunk.
        Chaos => &[],
        // Not faults.
        PowerOn | Heal | Deploy | Rollback | Scale | RestartMesh | RestartApiservers | Report
        | DeleteEmptyServices | EtcdUpgrade | EtcdGrow | EtcdRollingRestart | EtcdReplace
        | RemoveSilentMembers | ReplaceSilentMembers | Put | Get | Audit => &[],
        Configure | ConfigureControlPlane | Remove | InstallWebhook | RemoveWebhook => &[],
        Drain | Uncordon | UpgradeMasters | UpgradeNodes | EtcdDefrag | Surge | Apply | Patch
        | Delete | Release => &[],
    }
}

/// Operations on etcd without a bank.
const ETCD_OPERATIONS: &[Generator] = &[
    Generator {
        name: "replacement",
        profile: Profile {
            burst: 0.0,
            targets: Targets::AsDrawn,
            needs_peer: true,
            ..Profile::PLAIN
        },
        draw: |rng, scenario| {
            let on =
                Some(member(rng, scenario)).filter(|it| matches!(it, ResolvedTarget::Member(_)))?;
            Some(once(Action::Etcdctl(EtcdctlAction::Replace(on.into()))))
        },
    },
    Generator {
        name: "rolling restart",
        profile: Profile { burst: 0.0, ..Profile::PLAIN },
        draw: |_, _| Some(once(Action::EtcdRollingRestart)),
    },
];

pub(super) fn once(action: Action) -> Steps {
    vec![(0.0, action)]
}

pub(super) fn fault(fault: FaultAction) -> Option<Steps> {
    Some(once(Action::Fault(fault)))
}

/// Draws a machine that stores data on a disk: that of an initial member, or one with a command.
pub(super) fn member(rng: &mut Rng, scenario: &Scenario) -> ResolvedTarget {
    rng.pick(&super::campaign::tables(scenario).concat()).cloned().unwrap_or(ResolvedTarget::All)
}

/// Draws any machine of the cluster.
fn machine(rng: &mut Rng, scenario: &Scenario) -> Target {
    if scenario.world == SystemKind::Standalone {
        return member(rng, scenario).into();
    }
    let cluster = &scenario.cluster;
    let workers = scenario.defaults().number("workers") as u32;
    let kinds = [("etcd", cluster.etcd_members), ("master", cluster.apiservers), ("node", workers)];
    let all = kinds.into_iter().flat_map(|(kind, count)| (1..=count).map(move |n| (kind, n)));
    let all: Vec<(&'static str, u32)> = all.collect();
    let (kind, n) = *rng.pick(&all).expect("a cluster has members");
    ResolvedTarget::Machine(kind, n).into()
}

/// Returns a fault between one side and each group of machines. The groups together are the
/// cluster.
fn with_all_machines(scenario: &Scenario, fault: impl Fn(Target) -> FaultAction) -> Steps {
    let groups = match scenario.world {
        SystemKind::Standalone => vec![ResolvedTarget::All],
        SystemKind::Kubernetes => {
            scenario.cluster.zones.iter().cloned().map(ResolvedTarget::Zone).collect()
        }
    };
    groups.into_iter().map(|to| (0.0, Action::Fault(fault(to.into())))).collect()
}

fn duration(rng: &mut Rng) -> FaultDuration {
    Some(Duration::from_secs(seconds(rng)))
}

pub(super) fn seconds(rng: &mut Rng) -> u64 {
    1 + rng.below(SECONDS_MAX)
}

fn millis(rng: &mut Rng, max: u64) -> Duration {
    Duration::from_millis(1 + rng.below(max))
}

fn service(rng: &mut Rng, scenario: &Scenario) -> Option<String> {
    // The others have a pod on every worker and cannot be scaled.
    let scalable: Vec<_> = scenario.services.iter().filter(|one| one.replicas.is_some()).collect();
    rng.pick(&scalable).map(|service| service.name.clone())
}
