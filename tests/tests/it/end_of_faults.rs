//! `heal` and the end of the last act end everything that steps have injected or will inject.

use harness_scenario::outcome::{ComponentState, StepResult};
use harness_scenario::{ActionClass, ActionKind, SystemKind};

use crate::small_scenarios::{Run, etcd, etcd_in_two_acts, shop};

/// Returns every fault in forms that outlast the scenario: once, and repeated.
fn faults() -> Vec<(&'static str, String)> {
    let special = [
        ("kill", "on = 'all', every = '1s', times = 50"),
        ("drop-connections", "from = 'all', to = 'all', every = '10s', times = 6"),
        ("partition", "from = 'all', to = 'all', one-way = true, duration = '1h'"),
    ];
    let mut all = Vec::from(special.map(|(action, keys)| (action, keys.to_owned())));
    for kind in ActionKind::of(SystemKind::Standalone).filter(|it| it.class() == ActionClass::Fault)
    {
        let argument = |key: &str| {
            let value = match (kind, key) {
                (_, "on" | "from" | "to") => "all",
                (_, "duration" | "within") | (ActionKind::ClockSkew, _) => "1h",
                (ActionKind::SlowLink, _) => "700ms",
                (ActionKind::PacketLoss, _) => "60%",
                (_, "amount") => "1s",
                _ => panic!("add a value for `{key}`"),
            };
            format!("{key} = '{value}'")
        };
        let required = || kind.arguments().filter(|(_, default)| default.is_none()).map(|it| it.0);
        all.push((kind.keyword(), Vec::from_iter(required().map(argument)).join(", ")));
        if kind.keys().contains(&"duration") {
            let mut keys =
                Vec::from_iter(required().filter(|key| *key != "duration").map(argument));
            keys.push("duration = '9s', every = '10s', times = 6".to_owned());
            all.push((kind.keyword(), keys.join(", ")));
        }
    }
    all
}

#[test]
#[ignore = "slow"]
fn heal_ends_every_fault_and_its_repetitions() {
    for (action, keys) in &faults() {
        let run = etcd(1, &[(9, action, keys), (12, "heal", "")]);
        let (outcome, page) = (&run.outcome, run.page());
        let is_over = |end: Option<f64>| end.is_some_and(|end| end < 12.1);
        assert!(outcome.faults.iter().all(|fault| is_over(fault.end)), "{page}");
        assert_eq!(run.times("scenario.ended"), [0; 0], "nothing is left to repair: {page}");
        assert_eq!(outcome.violations, [], "{page}");
        // Random faults can remove the member of the writer.
        if *action != "chaos" {
            assert!(is_over(outcome.steps[0].ended), "{page}");
            assert_eq!(run.failures_since(30), 0, "{page}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn end_of_the_last_act_ends_every_fault_before_the_final_checks() {
    for (action, keys) in &faults() {
        let run = etcd(1, &[(9, action, keys)]);
        assert_eq!(run.outcome.violations, [], "{}", run.page());
    }
}

#[test]
#[ignore = "slow"]
fn paused_kubelets_go_on_at_heal() {
    let run = shop(3, &[(20, "pause", "on = 'all nodes', duration = '1h'"), (90, "heal", "")]);
    assert_eq!(kubelets_resumed_at(&run), [90; 3]);
    assert_eq!(run.failures_since(120), 0, "{}", run.page());
}

#[test]
fn program_with_two_pauses_goes_on_after_the_longer_one() {
    let (long, short) = ("on = 'node-1', duration = '20s'", "on = 'node-1', duration = '5s'");
    assert_eq!(kubelets_resumed_at(&shop(1, &[(10, "pause", long), (15, "pause", short)])), [30]);
}

fn kubelets_resumed_at(run: &Run) -> Vec<u32> {
    let changes = run.outcome.state_changes.iter().filter(|change| change.at >= 0.0);
    let changes = changes.filter(|change| change.process == "kubelet");
    let resumed = changes.filter(|change| change.state == ComponentState::Running);
    resumed.map(|change| change.at.round() as u32).collect()
}

#[test]
fn no_node_is_lost_if_heal_restores_dropped_connections() {
    let dropped = (10, "drop-connections", "from = 'all nodes', to = 'load-balancer'");
    let run = shop(2, &[dropped, (15, "heal", "")]);
    assert_eq!(run.results(), [StepResult::Effect; 2]);
    assert_eq!(run.times("node.lost"), [0; 0], "{}", run.page());
}

#[test]
fn repair_for_the_final_checks_does_not_look_like_a_recovery() {
    let run = etcd(2, &[(30, "power-off", "on = 'all members'")]);
    let outcome = &run.outcome;
    assert_eq!(outcome.timeline.last().map(|entry| entry.kind.as_str()), Some("scenario.ended"));
    assert!(run.times("etcd.leader").is_empty() && run.times("journey.well").is_empty());
    assert_eq!(outcome.outage().map(|outage| (outage.began, outage.ended)), Some((30, None)));
    let last = outcome.state_changes.iter().rfind(|change| change.machine == "etcd-1");
    assert_eq!(last.map(|change| change.state), Some(ComponentState::PoweredOff));
    assert_eq!(outcome.violations, []);
}

#[test]
fn heal_before_the_first_effect_of_a_fault_has_an_effect_and_is_no_candidate() {
    // No member runs on etcd-9.
    let (idle, outage) = (
        (9, "partition", "from = 'etcd-1', to = 'etcd-9'"),
        (20, "power-off", "on = 'all members'"),
    );
    let run = etcd(1, &[idle, (10, "heal", ""), (11, "heal", ""), outage]);
    use StepResult::{Effect, NoEffect};
    assert_eq!(run.results(), [NoEffect, Effect, NoEffect, Effect], "{}", run.page());
    assert_eq!(run.candidates(), [3]);
}

#[test]
fn gap_between_two_acts_counts_towards_a_duration() {
    let end_of = |duration: &str| {
        let keys = format!("from = 'etcd-1', to = 'etcd-2', duration = '{duration}'");
        etcd_in_two_acts(&[(30, "partition", &keys)]).outcome.faults[0].end.map(f64::round)
    };
    assert_eq!(["20s", "30m", "1h"].map(end_of), [50.0, 3600.0, 3630.0].map(Some));
}
