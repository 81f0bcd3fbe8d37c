//! What the verdict says about severity, steps, candidates and the control plane.

use harness_scenario::outcome::StepResult::{
    Effect, Failed, NoEffect, Observed, Skipped, Unfinished,
};
use harness_scenario::outcome::{ControlPlanePart, Severity};

use crate::small_scenarios::{Run, etcd, shop};

#[test]
fn power_on_restores_the_machines_that_the_same_target_cut() {
    for target in ["the leader", "a follower", "1 running member", "the largest zone"] {
        let on = &format!("on = '{target}'")[..];
        let (off, back) = ("power-off", "power-on");
        let run = etcd(1, &[(5, off, on), (15, back, on), (30, off, on), (40, back, on)]);
        assert_eq!(run.results(), [Effect; 4], "{target}");
        let steps = &run.outcome.steps;
        assert_eq!(
            (&steps[0].machines, &steps[2].machines),
            (&steps[1].machines, &steps[3].machines)
        );
        assert_eq!(run.outcome.downtimes, [], "{target}");
    }
}

#[test]
fn steps_on_etcd_that_change_nothing_say_so() {
    let steps = [
        (1, "heal", ""),
        (1, "power-on", "on = 'member 1'"),
        (1, "kill", "on = 'member 7'"),
        (1, "pause", "on = 'member 7', duration = '1s', every = '2s', times = 2"),
        (1, "partition", "from = 'member 1', to = 'member 1'"),
        (1, "partition", "from = 'member 7', to = 'member 8', duration = '1s'"),
        (1, "disk-error", "on = 'member 7'"),
        (1, "remove-silent-members", ""),
        (1, "clock-skew", "on = 'member 1', amount = '0s'"),
        (5, "etcd-grow", "members = 4"),
        (30, "etcd-grow", "members = 4"),
        (40, "power-off", "on = 'member 1'"),
        (41, "power-off", "on = 'member 1'"),
    ];
    let run = etcd(1, &steps);
    let mut expected = [NoEffect; 13];
    (expected[9], expected[11]) = (Effect, Effect);
    assert_eq!(run.results(), expected);
    let page = run.page();
    assert!(page.contains("etcd-grow by ops at 14:00:30: etcd has 4 members already"), "{page}");
    assert!(page.contains("power-off has no effect: etcd-1 is without power already"), "{page}");
    assert_eq!(run.times("step.power-off"), [40]);
}

#[test]
fn steps_on_services_have_the_result_that_the_cluster_shows() {
    let run = shop(
        1,
        &[
            (1, "rollback", "service = 'auth'"),
            (2, "deploy", "service = 'auth', version = 'v1'"),
            (3, "scale", "service = 'auth', replicas = 2"),
            (4, "delete-empty-services", ""),
            (5, "report", "symptom = 'nodes-lost'"),
            (10, "deploy", "service = 'search', version = 'v1'"),
            (20, "deploy", "service = 'search', version = 'v2'"),
            (30, "rollback", "service = 'search'"),
            (40, "scale", "service = 'search', replicas = 1"),
        ],
    );
    let expected =
        [NoEffect, NoEffect, NoEffect, NoEffect, Skipped, Effect, Effect, Effect, Effect];
    assert_eq!(run.results(), expected, "{}", run.page());
}

#[test]
fn step_that_cannot_succeed_fails_with_its_reason() {
    let run = etcd(1, &[(1, "etcd-replace", "on = 'member 7'")]);
    assert_eq!(run.results(), [Failed]);
    assert!(run.page().contains("failed etcd-replace by ops at 14:00:01: etcd-7 has no member"));
}

#[test]
fn fault_without_effect_changes_no_request_and_no_candidate() {
    let (off, grow) = ((20, "power-off", "on = 'all'"), (5, "etcd-grow", "members = 4"));
    let plain = etcd(2, &[grow, off]);
    let more = etcd(2, &[(1, "heal", ""), grow, (10, "kill", "on = 'member 9'"), off]);
    assert_eq!(plain.outcome.journeys, more.outcome.journeys);
    assert_eq!((plain.candidates(), more.candidates()), (vec![0, 1], vec![1, 3]));
}

#[test]
fn outage_that_comes_and_goes_is_partial() {
    let run = etcd(5, &[(20, "pause", "on = 'all', duration = '50s', every = '60s', times = 5")]);
    assert!(run.outcome.severity >= Severity::Partial, "{}", run.page());
    assert_eq!(run.outcome.downtimes.len(), 5);
}

#[test]
fn two_outages_are_two_periods() {
    let off = "on = 'all members'";
    let run = etcd(
        6,
        &[(30, "power-off", off), (100, "heal", ""), (230, "power-off", off), (320, "heal", "")],
    );
    let expected = "every journey that needs a quorum below 5 % for 1 min 10 s from 14:00:30 to 14:01:40, \
                    and for 1 min 30 s from 14:03:50 to 14:05:20";
    assert_eq!(run.outcome.reasons[0], expected);
    assert_eq!(run.candidates(), [0, 1, 2], "the last `heal` only ends the outage");
}

#[test]
fn every_step_before_the_end_of_the_outage_is_an_untested_candidate() {
    let run = shop(
        4,
        &[
            (20, "scale", "service = 'auth', replicas = 0"),
            (50, "scale", "service = 'catalogue', replicas = 0"),
            (100, "clock-skew", "on = 'etcd-2', amount = '1ms'"),
            (110, "power-on", "on = 'all'"),
            (150, "scale", "service = 'auth', replicas = 2"),
            (150, "scale", "service = 'catalogue', replicas = 2"),
            (220, "scale", "service = 'auth', replicas = 3"),
        ],
    );
    assert_eq!((run.outcome.severity, run.candidates()), (Severity::Total, vec![0, 1, 2, 4, 5]));
    assert!(run.outcome.causal_chain.iter().all(|entry| entry.tested == Some(false)));
    let page = run.page();
    assert!(!page.split_whitespace().any(|word| word.starts_with("cause")), "{page}");
    assert!(page.contains(&run.outcome.explain_command(&run.scenario)), "{page}");
    assert!(
        page.contains("kubernetes 1.35") && page.contains("set others in [versions]"),
        "{page}"
    );
}

#[test]
fn dead_etcd_is_named_although_all_journeys_succeed() {
    let run = shop(
        2,
        &[
            (10, "power-off", "on = 'all members'"),
            (60, "report", "symptom = 'apiservers-silent'"),
            (70, "deploy", "service = 'auth', version = 'v2'"),
        ],
    );
    assert_eq!(
        (run.outcome.severity, run.results()),
        (Severity::Ok, vec![Effect, Observed, Unfinished])
    );
    assert_eq!(downtimes(&run), [(ControlPlanePart::Etcd, 10, None)]);
    let page = run.page();
    assert!(page.contains("all objectives met, but the control plane was down"), "{page}");
    assert!(page.contains("etcd has no quorum from 14:00:10 to the end"), "{page}");
    assert!(page.contains("the apiserver of master-1 cannot read from etcd"), "{page}");
    assert!(page.contains("unfinished deploy by ops at 14:01:10"), "{page}");
}

#[test]
fn apiservers_are_down_if_none_runs_is_reachable_or_reaches_etcd() {
    for (action, keys, why) in [
        ("pause", "on = 'all masters', duration = '1h'", "no apiserver runs"),
        (
            "partition",
            "from = 'load-balancer', to = 'all masters'",
            "the load balancer reaches no apiserver",
        ),
        (
            "partition",
            "from = 'all members', to = 'all masters'",
            "no write of an apiserver reaches etcd",
        ),
    ] {
        let outcome = shop(1, &[(10, action, keys)]).outcome;
        let [down] = &outcome.downtimes[..] else { panic!("{why}: {:?}", outcome.downtimes) };
        assert_eq!((down.part, &down.why[..], down.end), (ControlPlanePart::Apiservers, why, None));
    }
}

/// Returns the downtimes with their times, rounded to ten seconds.
fn downtimes(run: &Run) -> Vec<(ControlPlanePart, i64, Option<i64>)> {
    let round = |at: f64| (at / 10.0).round() as i64 * 10;
    let all = run.outcome.downtimes.iter();
    all.map(|down| (down.part, round(down.start), down.end.map(round))).collect()
}
