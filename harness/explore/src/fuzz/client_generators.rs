//! Generators of the faults on which an etcd client can get stuck.
//!
//! They apply to scenarios that choose a setting or a release of the client for these faults, so the
//! schedules of other scenarios spend no injection on them.

use std::time::Duration;

use harness_env::Rng;
use harness_scenario::{Action, FaultAction, ResolvedTarget, Scenario, SystemKind};

use super::generators::{Generator, Steps, member};
use super::profile::Profile;

const SWITCHES: [&str; 4] = ["etcd-keepalive", "etcd-require-leader", "etcd-tls", "failed-client"];
const RELEASES: [&str; 3] = ["grpc-1.0.0", "grpc-1.7.5", "grpc-1.27"];

/// Returns the generators for a scenario.
pub(super) fn of(scenario: &Scenario) -> &'static [Generator] {
    let has_switch = scenario.factors.iter().any(|factor| SWITCHES.contains(&&*factor.name));
    let factors = scenario.factors.iter().filter(|factor| factor.name == "etcd-client");
    let has_release = factors
        .flat_map(|factor| &factor.levels)
        .chain(scenario.versions.get("etcd-client"))
        .any(|release| RELEASES.contains(&release.as_str()));
    if has_switch || has_release { FAULTS } else { &[] }
}

const FAULTS: &[Generator] = &[
    Generator {
        name: "half-open connections",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let on = member(rng, scenario).into();
            let fault = match scenario.world {
                SystemKind::Kubernetes => {
                    FaultAction::DropConnections(ResolvedTarget::AllMasters.into(), on)
                }
                // The machine of the clients is no target. The member stays away, because it would
                // reset the connections after a boot.
                SystemKind::Standalone if scenario.cluster.etcd_members >= 3 => {
                    FaultAction::PowerOff(ResolvedTarget::Member(1).into())
                }
                SystemKind::Standalone => return None,
            };
            Some(vec![(0.0, Action::Fault(fault))])
        },
    },
    Generator {
        name: "member without peers",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let on = member(rng, scenario);
            Some(without_peers(on, rng))
        },
    },
    Generator {
        name: "restart without peers",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            // Such a member accepts connections, but answers no handshake.
            let on = member(rng, scenario);
            let kill = (1.0, Action::Fault(FaultAction::Kill(on.clone().into())));
            Some([without_peers(on, rng), vec![kill]].concat())
        },
    },
];

/// Cuts a member from the others, but not from its clients, for up to two minutes.
fn without_peers(on: ResolvedTarget, rng: &mut Rng) -> Steps {
    let duration = Some(Duration::from_secs(10 + rng.below(111)));
    let peers = ResolvedTarget::AllMembers.into();
    vec![(0.0, Action::Fault(FaultAction::Partition(on.into(), peers, false, duration)))]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::fuzz::schedule::Schedule;

    #[test]
    fn faults_of_clients_are_drawn_only_with_a_setting_of_clients() {
        let drawn = |name: &str, more: &str| {
            let mut source = harness_scenario::source(name).expect("a built-in scenario");
            source.text += more;
            let scenario = source.parse().expect("a valid scenario");
            let mut kinds = BTreeSet::new();
            for seed in 0..40 {
                let schedule = Schedule::draw(&scenario, seed);
                schedule.apply_to(&source, &scenario).expect("a valid scenario");
                kinds.extend(schedule.injections.into_iter().map(|injection| injection.kind));
            }
            FAULTS.iter().filter(|generator| kinds.contains(generator.name)).count()
        };
        let switch = "\n[[factor]]\nname = 'etcd-keepalive'\nkind = 'latent'\nlevels = ['off']\n";
        for name in ["ordinary-day", "quiet-etcd"] {
            assert_eq!((drawn(name, ""), drawn(name, switch)), (0, FAULTS.len()), "{name}");
        }
    }
}
