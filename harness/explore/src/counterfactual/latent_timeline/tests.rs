//! Tests of latent conditions on timelines without texts.

use super::*;
use harness_scenario::causes::NodeKind;
use harness_scenario::outcome::Link;
use harness_scenario::{End, find};

fn entry(at: f64, actor: &str, kind: &str, fields: &[(&str, &str)]) -> TimelineEntry {
    let (actor, kind) = (actor.to_owned(), kind.to_owned());
    let fields = fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    TimelineEntry { at, actor, kind, fields: fields.collect(), ..TimelineEntry::default() }
}

/// Evidence that an operator observes at a time: texts and the machines that they are about.
type Seen<'a> = (f64, &'a [(&'a str, &'a str)]);

/// The steps of the main act at their times: those without a symptom are taken; those with one have
/// the evidence in `seen` and are not taken.
fn steps(scenario: &Scenario, seen: &[Seen]) -> Vec<StepOutcome> {
    let (act, settings) = (scenario.main_act(), scenario.defaults());
    let step = |(index, step): (usize, &harness_scenario::Step)| {
        let at = act.starts.plus(scenario.step_time(act, step, &settings));
        let due = scenario.calendar.offset_of(at);
        let seen = seen.iter().find(|(at, _)| *at == due && step.symptom.is_some());
        let seen = seen.map_or(&[][..], |(_, evidence)| *evidence);
        StepOutcome {
            act: act.name.clone(),
            index,
            due,
            actor: step.actor.clone(),
            action: step.action.name().to_owned(),
            factor: step.factor.clone(),
            seen: seen.iter().map(|(text, _)| (*text).to_owned()).collect(),
            subjects: seen.iter().map(|(_, about)| vec![(*about).to_owned()]).collect(),
            taken: step.symptom.is_none(),
            ..StepOutcome::default()
        }
    };
    act.steps.iter().enumerate().map(step).collect()
}

/// Assigns each entry to the last step that it can announce, and its machines to the step.
fn assigned(timeline: &[TimelineEntry], steps: &mut [StepOutcome]) -> Vec<TimelineEntry> {
    let mut assign = |entry: &TimelineEntry| {
        let is_own = |step: &StepOutcome| {
            entry.kind.strip_prefix("step.") == Some(&step.action)
                && step.actor == entry.actor
                && step.due <= entry.at
        };
        let step = steps.iter().rposition(is_own);
        if let (Some(step), Some(machines)) = (step, entry.field("machines")) {
            steps[step].machines = machines.split(' ').map(str::to_owned).collect();
        }
        TimelineEntry { step, ..entry.clone() }
    };
    timeline.iter().map(&mut assign).collect()
}

fn found(
    scenario: &Scenario,
    timeline: &[TimelineEntry],
    steps: &[StepOutcome],
) -> Vec<LatentCondition> {
    let End::At(end) = scenario.main_act().end else { panic!("the main act has an end") };
    let mut steps = steps.to_vec();
    let timeline = assigned(timeline, &mut steps);
    lasting_conditions(scenario, &timeline, &steps, scenario.calendar.offset_of(end))
}

/// When a condition started, had its first effect, and was noticed.
type Times = (f64, Option<f64>, Option<f64>);
const NONE: [Times; 0] = [];

fn times_of(found: &[LatentCondition]) -> Vec<Times> {
    let at = |moment: &Option<(f64, String)>| moment.as_ref().map(|(at, _)| *at);
    found.iter().map(|one| (one.since, at(&one.revealed), at(&one.noticed))).collect()
}

fn times(scenario: &str, timeline: &[TimelineEntry], seen: &[Seen]) -> Vec<Times> {
    let scenario = find(scenario).expect("a built-in scenario");
    times_of(&found(&scenario, timeline, &steps(&scenario, seen)))
}

/// A zone, a machine and two more machines lose power, until writes fail.
fn power_losses() -> Vec<TimelineEntry> {
    let power_off =
        |at, machines| entry(at, "power-company", "step.power-off", &[("machines", machines)]);
    let leader = [("member", "etcd-5")];
    vec![
        entry(-3.0, "etcd on etcd-5", "etcd.leader", &leader),
        power_off(30.0, "etcd-1 etcd-4 etcd-7"),
        power_off(60.0, "etcd-2"),
        power_off(90.0, "etcd-3 etcd-5"),
        entry(97.0, "writes on clients", "journey.fails", &[]),
        entry(200.0, "power-company", "step.heal", &[]),
    ]
}

#[test]
fn powered_off_members_are_latent_until_the_quorum_is_lost() {
    let seen: [Seen; 2] = [
        (50.0, &[("no answer from 1", "etcd-1"), ("no answer from 4", "etcd-4")]),
        (70.0, &[("no answer from 1", "etcd-1"), ("no answer from 2", "etcd-2")]),
    ];
    let expected =
        [(30.0, Some(97.0), Some(50.0)), (60.0, Some(97.0), Some(70.0)), (90.0, Some(97.0), None)];
    assert_eq!(times("zone-loss-9", &power_losses(), &seen), expected);
    let scenario = find("zone-loss-9").expect("a built-in scenario");
    let first = found(&scenario, &power_losses(), &steps(&scenario, &seen)).remove(0);
    assert_eq!(first.noticed.expect("evidence").1, "on-call: no answer from 1");
    assert_eq!(first.ended.map(|(at, _)| at), Some(200.0));
}

#[test]
fn evidence_about_another_machine_does_not_reveal_a_fault() {
    let seen: [Seen; 1] = [(50.0, &[("no answer", "etcd-2")])];
    let found = times("zone-loss-9", &power_losses(), &seen);
    assert!(found.iter().all(|(_, _, noticed)| noticed.is_none()), "{found:?}");
}

#[test]
fn repaired_fault_without_effect_or_evidence_is_left_out() {
    let mut timeline = power_losses();
    let failing = timeline.remove(4);
    assert_eq!(times("zone-loss-9", &timeline, &[]), NONE);
    // A later failure has another cause.
    timeline.push(TimelineEntry { at: 210.0, ..failing });
    assert_eq!(times("zone-loss-9", &timeline, &[]), NONE);
    let seen: [Seen; 1] = [(50.0, &[("no answer", "etcd-7")])];
    assert_eq!(times("zone-loss-9", &timeline, &seen), [(30.0, None, Some(50.0))]);
}

#[test]
fn removing_failed_members_ends_their_fault_only_if_it_succeeds() {
    let scenario = find("zone-loss-9").expect("a built-in scenario");
    let evidence = ["etcd-1", "etcd-4", "etcd-7"].map(|machine| ("no answer", machine));
    let mut steps = steps(&scenario, &[(50.0, &evidence)]);
    let mut timeline = power_losses();
    timeline.insert(2, entry(50.0, "on-call", "step.remove-silent-members", &[]));
    let first = |steps: &[StepOutcome]| times_of(&found(&scenario, &timeline, steps))[0];
    assert_eq!(first(&steps), (30.0, None, Some(50.0)));
    steps.iter_mut().for_each(|step| step.error = (step.due == 50.0).then(String::new));
    assert_eq!(first(&steps), (30.0, Some(97.0), Some(50.0)));
}

#[test]
fn power_loss_ends_when_the_last_machine_has_power_again() {
    let mut timeline = power_losses()[..2].to_vec();
    let power_on =
        |at, machine| entry(at, "power-company", "step.power-on", &[("machines", machine)]);
    timeline.extend([power_on(40.0, "etcd-1"), power_on(41.0, "etcd-4")]);
    timeline.push(entry(43.0, "reads on clients", "journey.fails", &[]));
    let scenario = with_power_on("zone-loss-9", "loss", &["+40s", "+41s", "+42s"], "+45s");
    let steps = steps(&scenario, &[]);
    let found = |timeline: &[TimelineEntry]| times_of(&found(&scenario, timeline, &steps));
    assert_eq!(found(&timeline), [(30.0, Some(43.0), None)]);
    timeline.insert(4, power_on(42.0, "etcd-7"));
    assert_eq!(found(&timeline), NONE);
}

/// Returns a scenario with steps that give machines power, before the step at `next`.
fn with_power_on(name: &str, act: &str, times: &[&str], next: &str) -> Scenario {
    let mut source = harness_scenario::source(name).expect("a built-in scenario");
    let start = |at: &str| format!("[[step]]\nact = \"{act}\"\nat = \"{at}\"");
    let step = "actor = \"power-company\"\ndo = \"power-on\"\non = \"member 1\"";
    let steps: String = times.iter().map(|at| format!("{}\n{step}\n\n", start(at))).collect();
    source.text = source.text.replacen(&start(next), &(steps + &start(next)), 1);
    source.parse().expect("a valid scenario")
}

#[test]
fn slow_disk_is_revealed_by_the_change_of_its_leader_only() {
    let leader =
        |at, machine| entry(at, "etcd on a machine", "etcd.leader", &[("member", machine)]);
    let slow = entry(20.0, "data", "step.slow-disk", &[("machines", "etcd-1")]);
    let timeline = [leader(-9.0, "etcd-1"), slow.clone(), leader(24.0, "etcd-2")];
    assert_eq!(times("slow-disk", &timeline, &[]), [(20.0, Some(24.0), None)]);
    let timeline = [leader(-9.0, "etcd-3"), slow.clone(), leader(24.0, "etcd-2")];
    assert_eq!(times("slow-disk", &timeline, &[]), NONE);
    // The fault lasts 90 s.
    let fails = |at| entry(at, "writes on clients", "journey.fails", &[]);
    let fault = [slow.clone(), fails(100.0)];
    assert_eq!(times("slow-disk", &fault, &[]), [(20.0, Some(100.0), None)]);
    assert_eq!(times("slow-disk", &[slow.clone(), fails(111.0)], &[]), NONE);
    // Power does not repair a disk.
    let scenario = with_power_on("slow-disk", "slow", &["+30s"], "+50s");
    let power = entry(30.0, "power-company", "step.power-on", &[("machines", "etcd-1")]);
    let found = found(&scenario, &[slow, power, fails(100.0)], &steps(&scenario, &[]));
    assert_eq!(times_of(&found), [(20.0, Some(100.0), None)]);
}

#[test]
fn crash_reveals_a_full_disk_of_the_same_machine_only() {
    let full = entry(20.0, "data", "step.full-disk", &[("machines", "etcd-2")]);
    let crash = |machine| entry(21.0, "world", "process.crashed", &[("on", machine)]);
    let found = times("disk-full", &[full.clone(), crash("etcd-2")], &[]);
    assert_eq!(found, [(20.0, Some(21.0), None)]);
    assert_eq!(times("disk-full", &[full, crash("etcd-3")], &[]), NONE);
}

#[test]
fn added_member_is_latent_until_it_serves() {
    let added = entry(2.0, "etcd on etcd-1", "etcd.member.added", &[]);
    let fails = entry(9.0, "writes on clients", "journey.fails", &[]);
    let ready = entry(4.0, "etcd on etcd-4", "etcd.ready", &[]);
    let found = times("growth", &[added.clone(), fails.clone()], &[]);
    assert_eq!(found, [(2.0, Some(9.0), None)]);
    assert_eq!(times("growth", &[added, ready, fails], &[]), NONE);
}

const ENDPOINTS_AT_1: [(&str, &str); 2] = [("client", "endpoints"), ("endpoint", "10.1.0.1:2379")];

#[test]
fn lost_quota_is_revealed_by_its_resource_and_ends_with_its_process() {
    let api = |zone: &str| format!("kube-apiserver on apiserver-{zone}");
    let lost = entry(-900.0, &api("a"), "etcd-client.quota.lost", &ENDPOINTS_AT_1);
    let fails = |kind| entry(31.0, "controllers on apiserver-b", kind, &[]);
    let endpoints_fail = fails("endpoints.update-failed");
    let starts = |zone: &str| entry(0.0, &api(zone), "apiserver.started", &[]);
    let alarm: [Seen; 1] = [(120.0, &[("alarm", "current-payment")])];
    let revealed = [(-900.0, Some(31.0), Some(120.0))];
    let found = |timeline: &[TimelineEntry]| times("monzo-2017", timeline, &alarm);
    assert_eq!(found(&[lost.clone(), endpoints_fail.clone()]), revealed);
    assert_eq!(found(&[lost.clone(), starts("b"), endpoints_fail.clone()]), revealed);
    assert_eq!(found(&[lost.clone(), starts("a"), endpoints_fail]), NONE);
    // A pod mounts Secrets and ConfigMaps.
    assert_eq!(found(&[lost, fails("pod.mount-failed")]), [(-900.0, None, None)]);
}

#[test]
fn quota_recovered_at_one_member_stays_lost_at_another() {
    let quota = |at, kind, fields: &[(&str, &str)]| entry(at, "kube-apiserver on a", kind, fields);
    let lost = quota(-900.0, "etcd-client.quota.lost", &ENDPOINTS_AT_1);
    let remaining = |client, endpoint| {
        let fields = [("client", client), ("endpoint", endpoint)];
        let recovered = quota(-800.0, "etcd-client.quota.recovered", &fields);
        times("monzo-2017", &[lost.clone(), recovered], &[]).len()
    };
    assert_eq!(remaining("endpoints", "10.1.0.1:2379"), 0);
    assert_eq!(remaining("endpoints", "10.1.0.2:2379"), 1);
    assert_eq!(remaining("configmaps", "10.1.0.1:2379"), 1);
}

#[test]
fn stale_discovery_is_noticed_by_a_report_and_ends_with_the_proxies() {
    let frozen = entry(-80_000.0, "linkerd on node-1", "mesh.namer.frozen", &[]);
    let mut report = entry(480.5, "on-call", "step.report.mesh-stale", &[]);
    report.because =
        vec!["the proxy of node-1 routes ledger to an address without a pod".to_owned()];
    let restarted = entry(400.0, "on-call", "mesh.restarted", &[]);
    let later: [Seen; 1] = [(960.0, &[("the proxy of node-1 knows ledger", "node-1")])];
    let found = |timeline: &[TimelineEntry]| times("monzo-2017", timeline, &later);
    let once = [(-80_000.0, Some(480.5), Some(480.5))];
    assert_eq!(found(&[frozen.clone(), report.clone()]), once);
    assert_eq!(found(&[frozen, restarted, report]), NONE);
}

#[test]
fn service_is_latent_after_scaling_to_zero_until_it_is_deleted() {
    let scenario = find("monzo-2017").expect("a built-in scenario");
    let act = scenario.act("empty-service").expect("an act");
    let taken = StepOutcome {
        act: act.name.clone(),
        index: 1,
        due: -80_000.0,
        actor: act.steps[1].actor.clone(),
        action: "scale".to_owned(),
        taken: true,
        ..StepOutcome::default()
    };
    let steps = [taken];
    let deleted = [("service", "savings-pots")];
    let timeline = [
        entry(-80_000.0, "accounts-team", "step.scale", &[]),
        entry(600.0, "linkerd on node-1", "mesh.namer.failed", &[]),
        entry(900.0, "on-call", "service.deleted", &deleted),
    ];
    let times = |scenario: &Scenario, timeline: &[TimelineEntry], steps: &[StepOutcome]| {
        times_of(&found(scenario, timeline, steps))
    };
    assert_eq!(times(&scenario, &timeline, &steps), [(-80_000.0, Some(600.0), None)]);
    assert_eq!(times(&scenario, &timeline, &[]), NONE);
    let deleted_first = [timeline[0].clone(), timeline[2].clone(), timeline[1].clone()];
    assert_eq!(times(&scenario, &deleted_first, &steps), NONE);
    let mut source = harness_scenario::source("monzo-2017").expect("a built-in scenario");
    source.text = source.text.replacen("replicas = 0", "replicas = 1", 1);
    let with_one_pod = source.parse().expect("a valid scenario");
    assert_eq!(times(&with_one_pod, &timeline, &steps), NONE);
}

/// Returns the latent conditions of `zone-loss-9`, with the same run without each step, if any.
fn latent(
    timeline: &[TimelineEntry],
    without: Option<(&[TimelineEntry], Role)>,
) -> Vec<LatentCondition> {
    let scenario = find("zone-loss-9").expect("a built-in scenario");
    let mut steps = steps(&scenario, &[]);
    let timeline = assigned(timeline, &mut steps);
    let removal = |_| without.map(|(timeline, role)| Removal { timeline: timeline.to_vec(), role });
    let removals: Vec<_> = steps.iter().map(removal).collect();
    let (scenario, timeline, steps, removals) = (&scenario, &timeline, &steps, &removals);
    let failures = Failures { reached: vec![90.0], began: Some(90.0) };
    let records =
        Records { acts: &[], steps, timeline, states: None, outages: &[], has_violation: false };
    let run = Run { scenario, timeline, steps, until: 300.0, removals };
    run.latent(&Graph::default(), records, &failures)
}

#[test]
fn only_a_condition_with_a_long_time_without_symptoms_is_latent() {
    let starts = |timeline: &[TimelineEntry]| -> Vec<f64> {
        latent(timeline, None).iter().map(|one| one.since).collect()
    };
    let mut timeline = power_losses();
    assert_eq!(starts(&timeline), [30.0, 60.0]);
    timeline.insert(2, entry(32.0, "writes on clients", JOURNEY_FAILS, &[]));
    assert_eq!(starts(&timeline), [60.0]);
    // Only the requests show this outage.
    timeline.retain(|entry| !is_symptom(entry));
    assert_eq!(starts(&timeline), [30.0, 60.0]);
    assert_eq!(latent(&timeline, None)[0].latent_until(), Some(90.0));
}

#[test]
fn refuted_step_is_not_latent_and_an_effect_needs_a_run_that_lacks_it() {
    let timeline = power_losses();
    let first =
        |without| latent(&timeline, without).first().map(|one| (one.relation(), one.caveat()));
    assert_eq!(first(None), Some(("followed by", " (untested)")));
    assert_eq!(first(Some((&timeline[..4], Role::Cause))), Some(("effect", "")));
    assert_eq!(first(Some((&timeline[..], Role::RedundantCause))), Some(("followed by", "")));
    assert_eq!(first(Some((&timeline[..4], Role::Unchanged))), None);
}

#[test]
fn graph_adds_a_linked_step_and_removes_a_refuted_defect() {
    let scenario = &find("monzo-2017").expect("a built-in scenario");
    let mut steps = steps(scenario, &[]);
    let deploy = steps.iter().position(|it| it.action == "deploy").expect("a deploy");
    let at = steps[deploy].due;
    let entries = [
        entry(at, &steps[deploy].actor, "step.deploy", &[]),
        entry(at + 1.0, "linkerd on node-1", "mesh.namer.frozen", &[]),
    ];
    let timeline = &assigned(&entries, &mut steps);
    let mut stale = State::new(StateKind::StaleEndpoints, "ledger", at, None);
    stale.references.push(Reference::Step(deploy));
    let states = [stale, State::new(StateKind::ProxyFrozen, "mesh", at + 1.0, None)];
    let (steps, states) = (&steps, Some(&states[..]));
    let records =
        Records { acts: &[], steps, timeline, states, outages: &[], has_violation: false };
    let run = Run { scenario, timeline, steps, until: at + 900.0, removals: &[] };
    let failures = Failures { reached: Vec::new(), began: Some(at + 600.0) };
    let starts = |graph: &Graph| {
        Vec::from_iter(run.latent(graph, records, &failures).iter().map(|it| it.since - at))
    };

    let mut graph = Graph::default();
    assert_eq!(starts(&graph), [1.0]);
    graph.add(NodeKind::Step, records.link(0));
    let frozen =
        graph.add(NodeKind::State, Link { at: at + 1.0, state: Some(1), ..Link::default() });
    assert_eq!(starts(&graph), [0.0, 1.0]);
    graph.refute(frozen);
    assert_eq!(starts(&graph), [0.0]);
}

/// Returns whether a step is latent if its only state ends long before the outage.
fn is_latent_after_its_state(action: &str, role: Role) -> bool {
    let scenario = &find("monzo-2017").expect("a built-in scenario");
    let mut steps = steps(scenario, &[]);
    let step = steps.iter().position(|it| it.action == action).expect("a step");
    let at = steps[step].due;
    let entries = [entry(at, &steps[step].actor, &format!("step.{action}"), &[])];
    let timeline = &assigned(&entries, &mut steps);
    assert_eq!(timeline[0].step, Some(step));
    let mut starting = State::new(StateKind::Starting, "ledger", at, Some(at + 5.0));
    starting.references.push(Reference::Step(step));
    let removals = &Vec::from_iter(steps.iter().map(|_| Some(Removal { timeline: vec![], role })));
    let (steps, states) = (&steps, Some(&[starting][..]));
    let records =
        Records { acts: &[], steps, timeline, states, outages: &[], has_violation: false };
    let mut graph = Graph::default();
    graph.add(NodeKind::Step, records.link(0));
    let run = Run { scenario, timeline, steps, until: at + 900.0, removals };
    let failures = Failures { reached: Vec::new(), began: Some(at + 600.0) };
    !run.latent(&graph, records, &failures).is_empty()
}

#[test]
fn only_a_tested_configuration_change_outlasts_its_states() {
    assert!(is_latent_after_its_state("deploy", Role::Cause));
    assert!(is_latent_after_its_state("rollback", Role::RedundantCause));
    assert!(!is_latent_after_its_state("deploy", Role::Undecided));
    assert!(!is_latent_after_its_state(Action::RestartApiservers.name(), Role::Cause));
}
