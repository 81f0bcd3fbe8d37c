//! What the verdict says about severity, steps, candidates and the control plane.

use harness_scenario::outcome::StepResult::{
    Effect, Failed, NoEffect, Observed, Skipped, Unfinished,
};
use harness_scenario::outcome::{ControlPlanePart, Severity};

use crate::small_scenarios::{self, Run, etcd, etcd_with, shop};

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
    let expected = "every journey that needs a quorum served < 5 % for 1 min 12 s from 14:00:30 to 14:01:42, \
                    and for 1 min 32 s from 14:03:50 to 14:05:22";
    assert_eq!(run.outcome.reasons[0], expected);
    assert_eq!(run.candidates(), [0, 1, 2], "the last `heal` only ends the outage");
}

#[test]
#[ignore = "slow"]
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
    assert!(page.contains("kubernetes 1.35") && page.contains("override in [versions]"), "{page}");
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
fn part_that_recovers_between_its_failures_is_down_with_breaks() {
    let alone = "world = 'etcd'\ncluster = { zones = ['a'], etcd-members = 1 }\nworkload.patience = '1s'\n\
                 workload.journey = [{ name = 'writes', entry = 'write', rate = 1.0, objective = 0.9 }]";
    let of_etcd = |action, keys| small_scenarios::run(alone, 1, &[(10, action, keys)]);
    let pauses = "on = 'apiservers', duration = '3s', every = '5s', times = 5";
    for (run, why) in [
        (of_etcd("kill", "on = 'etcd-1', every = '3s', times = 9"), "etcd has no quorum"),
        (
            of_etcd("pause", "on = 'etcd-1', duration = '4s', every = '6s', times = 5"),
            "etcd has no quorum",
        ),
        (shop(1, &[(10, "pause", pauses)]), "no apiserver runs"),
    ] {
        let found = Vec::from_iter(run.outcome.downtimes.into_iter().map(|it| it.why));
        assert_eq!(found, [format!("{why} with breaks")]);
    }
}

#[test]
#[ignore = "slow"]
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

#[test]
fn timeline_has_each_failure_and_recovery_at_its_time() {
    let run = etcd(2, &[(20, "pause", "on = 'all', duration = '20s', every = '30s', times = 3")]);
    for (kind, first) in [("journey.fails", 20), ("journey.well", 40)] {
        for due in [first, first + 30, first + 60] {
            let is_soon = |at: &u32| (due..due + 6).contains(at);
            assert!(run.times(kind).iter().any(is_soon), "{kind} at {due}: {}", run.page());
        }
    }
    assert!(run.page().contains("14:00:20: etcd on"), "a candidate has seconds: {}", run.page());
}

#[test]
fn verdict_says_when_requests_are_too_few() {
    let (off, warning) = ([(30, "power-off", "on = 'all'")], "too few requests to judge writes");
    assert!(etcd_with(("rate = 4.0", "rate = 0.02"), 2, &off).page().contains(warning));
    assert!(!etcd(1, &off).page().contains(warning));
}

#[test]
fn timeline_does_not_announce_a_fault_without_effect() {
    let page = etcd(1, &[(30, "power-off", "on = 'member 7'")]).page();
    assert!(page.contains("power-off has no effect: no program ran"), "{page}");
    assert!(!page.contains("without power"), "{page}");
}

#[test]
fn change_of_the_version_is_named_by_its_direction() {
    let to = |at, version| (at, "etcd-upgrade", version);
    let page = etcd(2, &[to(1, "version = '3.4'"), to(70, "version = '3.1.8'")]).page();
    assert!(page.contains("restarts the etcd members with the same version, 3.4"), "{page}");
    assert!(page.contains("downgrades etcd to 3.1.8") && !page.contains("upgrades"), "{page}");
}

#[test]
fn partition_does_not_separate_a_machine_from_itself() {
    let one_way = "from = 'member 3', to = 'all members', one-way = true, duration = '5s'";
    let all = "from = 'all', to = 'all', duration = '5s'";
    let page = etcd(1, &[(5, "partition", one_way), (30, "partition", all)]).page();
    assert!(page.contains("drops packets from etcd-3 to (etcd-1, etcd-2)"), "{page}");
    assert!(page.contains("separates (etcd-1 to etcd-3) from each other"), "{page}");
}

#[test]
fn member_that_cannot_store_its_term_is_not_called_the_leader() {
    let full = [(10, "disk-full", "on = 'all members', duration = '30s'")];
    let run = etcd_with(("etcd-members = 3", "etcd-members = 1"), 1, &full);
    let page = run.page();
    assert!(page.contains("etcd-1 elects itself but stops before it stores term"), "{page}");
    std::assert_matches!(run.times("etcd.leader")[..], [10..15, 40..45], "{page}");
}

#[test]
#[ignore = "slow"]
fn one_way_partition_leaves_no_failure_and_no_old_socket() {
    let system = "
        cluster = { zones = ['a', 'b'], namespace = 'default', etcd-members = 1, apiservers = 1 }
        number = [
            { name = 'services', default = 2, min = 2, max = 2 },
            { name = 'workers', default = 2, min = 2, max = 2 },
        ]
        service = [{ name = 'edge' }, { name = 'shop', replicas = 1 }]
        workload.patience = '10s'
        workload.journey = [
            { name = 'browse', entry = 'app', path = ['edge', 'shop'], rate = 10.0, objective = 0.99, critical = true },
        ]";
    let cut = "from = 'node-2', to = 'node-1', one-way = true, duration = '100s'";
    let run = small_scenarios::run(system, 5, &[(10, "partition", cut)]);
    assert!(run.failures_since(0) > 0 && run.failures_since(120) == 0, "{}", run.page());
    // The partition ended more than three minutes before the run.
    let sockets = &run.outcome.leftover_sockets;
    assert!(sockets.iter().all(|socket| socket.age < 180.0), "{sockets:?}");
}

/// Returns the downtimes with their times, rounded to ten seconds.
fn downtimes(run: &Run) -> Vec<(ControlPlanePart, i64, Option<i64>)> {
    let round = |at: f64| (at / 10.0).round() as i64 * 10;
    let all = run.outcome.downtimes.iter();
    all.map(|down| (down.part, round(down.start), down.end.map(round))).collect()
}
