//! Links from failed requests to their causes.

use super::*;

#[test]
fn cordon_is_linked_only_if_the_scheduler_names_it() {
    for (message, steps) in [("1 node(s) were unschedulable", &[0, 1][..]), ("Too many pods", &[1])]
    {
        let mut case = Case::with(&[PATCH, DELETE]);
        case.write(0, "nodes", "node-1", json!({ "spec": { "unschedulable": true } }));
        case.write(1, "pods", "shop/web-a", Value::Null);
        case.put(21.0, "pods", "shop/web-b", pod("", "PodScheduled", "False", message));
        case.miss(30.0, FailureReason::NoRoute);
        assert_eq!(case.steps_behind(Kind::RequestsUnrouted), steps);
        assert_eq!(case.periods(Kind::NoReadyPod), [(20.25, None)]);
    }
}

#[test]
fn policy_drops_begin_with_the_first_packet_and_blame_no_nearby_step() {
    let mut case = Case::with(&[PATCH]);
    let policy = json!({ "spec": { "podSelector": {}, "policyTypes": ["Ingress"] } });
    case.put(WARM_UP, "networkpolicies", "shop/old", policy.clone());
    case.write(0, "networkpolicies", "other/new", policy);
    for at in [11.0, 15.0, 100.0] {
        case.miss(at, FailureReason::TimedOut).kind = FailureKind::PolicyDrop;
    }
    assert_eq!(case.periods(Kind::PolicyDrops), [(11.0, Some(18.0)), (100.0, Some(103.0))]);
    assert!(case.steps_behind(Kind::PolicyDrops).is_empty());
}

#[test]
fn pause_ends_after_its_own_duration_although_another_one_follows() {
    let pause = |time| format!("action = 'pause'\non = 'service web'\nduration = '{time}s'");
    let mut case = Case::with(&[&pause(15), &pause(90)]);
    case.change(10.0, "node-1", "web-a", ComponentState::Paused);
    case.change(110.0, "node-1", "web-a", ComponentState::Running);
    assert_eq!(case.periods(Kind::InForce), [(10.0, Some(25.0)), (20.0, Some(110.0))]);
    assert_eq!(case.periods(Kind::Paused), [(10.0, Some(110.0))]);
    for (at, step) in [(12.0, 0), (60.0, 1)] {
        case.miss(at, FailureReason::TimedOut);
        assert_eq!(case.steps_behind(Kind::RequestsTimedOut), [step]);
    }
}

#[test]
fn delay_is_linked_only_on_the_path_and_if_it_covers_the_wait() {
    for (amount, to, steps) in
        [("2s", "node-1", &[0][..]), ("50ms", "node-1", &[]), ("2s", "master-1", &[])]
    {
        let slow =
            format!("action = 'slow-link'\nfrom = 'node-2'\nto = '{to}'\namount = '{amount}'");
        let mut case = Case::with(&[&slow]);
        case.fault(0, "degraded link", ["node-2", to]);
        case.miss(11.0, FailureReason::TimedOut);
        assert_eq!(case.steps_behind(Kind::RequestsTimedOut), steps);
    }
}

#[test]
fn overload_has_no_cause_and_a_burst_of_the_apiserver_is_none() {
    let mut case =
        Case::with(&["action = 'surge'\njourney = 'visits'\nrate = 9\nduration = '60s'"]);
    for (kind, start, end) in [
        (Kind::Overloaded, 10.5, 70.0),
        (Kind::ApiserverOverloaded, 5.0, 6.0),
        (Kind::ApiserverOverloaded, 20.0, 60.0),
    ] {
        let [subject, machine, process, detail] = ["web", "node-1", "web-a", ""].map(str::to_owned);
        case.notes.push(Note { kind, subject, machine, process, detail, start, end, count: 9 });
    }
    case.miss(11.0, FailureReason::TimedOut).failure.place = FailurePlace::Service;
    assert_eq!(case.states(Kind::RequestsTimedOut)[0].references.len(), 1);
    assert!(case.steps_behind(Kind::RequestsTimedOut).is_empty());
    assert_eq!(case.periods(Kind::ApiserverOverloaded), [(20.0, Some(60.0))]);
}

#[test]
fn restarted_pod_is_not_ready_while_it_waits_for_routes() {
    let mut case = Case::with(&[]);
    case.put(WARM_UP, "pods", "shop/web-b", pod("", "", "", ""));
    case.put(20.0, "pods", "shop/web-a", pod("node-1", "Ready", "False", ""));
    case.event(25.0, "routes.missing", &[("service", "web"), ("source", "pilot")]).process =
        "web-a".to_owned();
    case.miss(30.0, FailureReason::NoRoute);
    assert_eq!(case.causes(Kind::NotReady), [Kind::RoutesMissing]);
    let expected = "web waits for its first routes (1 of 2 pods; source: pilot)";
    assert!(case.chain().iter().any(|it| it == expected), "{:?}", case.chain());
}

#[test]
fn pod_that_ends_a_state_is_not_listed_as_its_cause() {
    let mut case = Case::with(&[DELETE]);
    case.write(0, "pods", "shop/web-a", Value::Null);
    case.event(30.0, "routes.dropped", &[("source", "web")]).machine = "node-2".to_owned();
    let mut new = pod("node-1", "", "", "");
    new["metadata"]["ownerReferences"] = json!([{ "controller": true, "name": "web", "uid": "2" }]);
    case.put(100.0, "pods", "shop/web-b", new);
    case.miss(101.0, FailureReason::TimedOut).kind = FailureKind::NodeWithoutRoutes;
    let expected = [
        "web has no ready pod",
        "node-2 drops its routes (source: web)",
        "requests to web time out",
    ];
    assert_eq!(case.chain(), expected);
}

#[test]
fn requests_that_reach_no_node_are_listed_apart_from_those_without_a_pod() {
    let mut case = Case::with(&[]);
    case.put(WARM_UP, "nodes", "node-1", json!({}));
    case.change(10.0, "node-1", "", ComponentState::PoweredOff);
    let early = case.miss(11.0, FailureReason::NoRoute);
    early.hop = None;
    (early.failure.service, early.failure.detail) = ("edge".to_owned(), "no node".to_owned());
    case.put(60.0, "pods", "shop/web-a", Value::Null);
    case.miss(70.0, FailureReason::NoRoute);
    let mut chain = case.chain();
    chain.retain(|it| it.starts_with("requests"));
    assert_eq!(
        chain,
        ["requests find no route to edge (no node)", "requests find no route to web"]
    );
}

#[test]
fn normal_start_is_in_the_chain_only_if_most_failures_waited_for_it() {
    for (created, is_listed) in [(15.0, true), (45.0, false)] {
        let mut case = Case::with(&[]);
        case.put(10.0, "pods", "shop/web-a", pod("node-1", "Ready", "False", ""));
        case.put(created, "pods", "shop/web-b", pod("node-1", "", "", ""));
        for at in [20.0, 30.0, 40.0, 50.0] {
            case.miss(at, FailureReason::NoRoute);
        }
        assert_eq!(case.chain().contains(&Kind::Starting.describe("web")), is_listed);
    }
}

#[test]
fn node_without_power_refuses_no_request() {
    let mut case = Case::with(&[]);
    case.miss(1.0, FailureReason::Refused);
    case.change(10.0, "node-1", "", ComponentState::PoweredOff);
    case.miss(11.0, FailureReason::Refused);
    assert_eq!(case.periods(Kind::RequestsRefused), [(1.0, Some(4.0))]);
    assert_eq!(case.causes(Kind::RequestsFailed), [Kind::PoweredOff]);
}

#[test]
fn stale_routes_refer_to_the_partition_between_their_source_and_the_api() {
    let mut case = Case::with(&["action = 'partition'\nfrom = 'node-1'\nto = 'load-balancer'"]);
    case.fault(0, "partition", ["node-1", "elb-api"]);
    let mut source = pod("node-1", "Ready", "True", "");
    source["metadata"]["name"] = "pilot".into();
    case.put(WARM_UP, "pods", "shop/pilot", source);
    case.put(20.0, "pods", "shop/web-a", Value::Null);
    case.change(21.0, "node-1", "web-a", ComponentState::Stopped);
    case.miss(30.0, FailureReason::TimedOut).hop.as_mut().expect("a call").caller = "edge".into();
    assert!(case.steps_behind(Kind::StaleRoutes).is_empty());
    let keys = [("routes-from".to_owned(), "pilot".to_owned())].into();
    case.scenario.platform.services.insert("edge".to_owned(), keys);
    assert_eq!(case.steps_behind(Kind::StaleRoutes), [0]);
}

#[test]
fn failures_that_precede_their_listed_cause_say_when_they_began() {
    let mut case = Case::with(&[]);
    case.miss(5.0, FailureReason::TimedOut);
    case.change(40.0, "node-1", "web-a", ComponentState::Paused);
    case.miss(41.0, FailureReason::TimedOut);
    assert_eq!(case.chain(), ["web is paused", "requests to web time out (since 12:00:05)"]);
}

#[test]
fn slow_pod_refers_to_the_rollout_that_made_it_too_slow() {
    use FailureReason::{Late, TimedOut};
    for (key, values, reason, steps) in [
        ("delay", ["5ms", "5s"], TimedOut, &[1][..]),
        ("delay", ["5s", "6s"], TimedOut, &[0]),
        ("delay", ["5s", "5ms"], TimedOut, &[]),
        ("delay", ["5ms", "2s"], TimedOut, &[]),
        ("delay", ["5ms", "2s"], Late, &[1]),
        ("delay", ["5ms", "50ms"], Late, &[]),
        ("delay", ["5ms", "not a time"], TimedOut, &[]),
        ("cpu-per-request", ["4s", "4s"], TimedOut, &[0]),
    ] {
        let mut case = Case::with(&[PATCH, PATCH]);
        case.scenario.workload.journeys[0].latency = Some(Duration::from_secs(1));
        for (step, value) in values.into_iter().enumerate() {
            let annotations = json!({ "settings": json!({ key: value }).to_string() });
            let template = json!({ "metadata": { "annotations": annotations } });
            case.write(
                step,
                "deployments",
                "shop/web",
                json!({ "spec": { "template": template } }),
            );
        }
        case.put(21.0, "pods", "shop/web-a", Value::Null);
        case.put(22.0, "pods", "shop/web-b", pod("node-1", "Ready", "True", ""));
        case.miss(60.0, reason).failure.place = FailurePlace::Service;
        let kind = if reason == Late { Kind::RequestsLate } else { Kind::RequestsTimedOut };
        assert_eq!(case.steps_behind(kind), steps, "{key} = {values:?}");
    }
}
