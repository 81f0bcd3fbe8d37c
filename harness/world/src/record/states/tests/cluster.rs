//! States of pods, nodes, the control plane and rules, and their links.

use super::*;
use crate::record::telemetry::Metric;

#[test]
fn rejected_creation_refers_to_the_quota_in_its_message() {
    let mut case = Case::with(&[PATCH, PATCH]);
    case.write(0, "resourcequotas", "shop/team", json!({}));
    case.write(1, "resourcequotas", "shop/tea", json!({}));
    let message = "pods \"web-x\" is forbidden: exceeded quota: team";
    let failure = json!({ "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message });
    for (at, conditions) in [(30.0, json!([failure])), (90.0, json!([]))] {
        case.put(at, "deployments", "shop/web", json!({ "status": { "conditions": conditions } }));
    }
    assert_eq!(case.periods(Kind::CreationRejected), [(30.0, Some(90.0))]);
    assert_eq!(case.states(Kind::CreationRejected)[0].detail, "exceeded quota: team");
    assert_eq!(case.steps_behind(Kind::CreationRejected), [0]);
}

#[test]
fn rejection_of_a_stateful_set_lasts_from_its_event_to_its_next_pod() {
    let mut case = Case::with(&[]);
    case.put(WARM_UP, "statefulsets", "shop/web", json!({}));
    let about = json!({ "kind": "StatefulSet", "namespace": "shop", "name": "web" });
    case.put(5.0, "events", "shop/a", json!({ "reason": "FailedCreate", "involvedObject": about }));
    case.put(50.0, "pods", "shop/web-b", pod("", "", "", ""));
    assert_eq!(case.periods(Kind::CreationRejected), [(5.0, Some(50.0))]);
}

#[test]
fn pod_without_a_node_waits_for_a_paused_scheduler_unless_another_runs() {
    let mut case = Case::with(&["action = 'pause'\non = 'schedulers'\nduration = '200s'"]);
    case.change(10.0, "master-1", "kube-scheduler", ComponentState::Paused);
    case.put(21.0, "pods", "shop/web-b", pod("", "", "", ""));
    assert_eq!(case.steps_behind(Kind::Unscheduled), [0]);
    assert!(case.states(Kind::Starting).is_empty());
    case.change(11.0, "master-2", "kube-scheduler", ComponentState::Running);
    assert!(case.steps_behind(Kind::Unscheduled).is_empty());
}

#[test]
fn lost_node_needs_no_event_and_no_probe_is_invented() {
    for (programs, steps) in [("kubelets", &[0][..]), ("pods", &[])] {
        let cut =
            format!("action = 'partition'\nfrom = '{programs} on node-1'\nto = 'load-balancer'");
        let mut case = Case::with(&[&cut]);
        case.fault(0, "partition", ["node-1", "elb-api"]);
        let conditions = json!([{ "type": "Ready", "status": "Unknown" }]);
        case.put(60.0, "nodes", "node-1", json!({ "status": { "conditions": conditions } }));
        case.put(60.5, "pods", "shop/web-a", pod("node-1", "Ready", "False", ""));
        assert_eq!(case.steps_behind(Kind::NoReadyPod), steps);
        assert_eq!(case.states(Kind::NotReady)[0].describe(), "web pods are not ready");
        let entries = reports::unreported(&case.states(Kind::NodeLost), &Events::new());
        assert_eq!(entries[0].text, "node-1 is marked lost");
    }
}

#[test]
fn lost_quorum_refers_to_stopped_members_only_if_no_majority_is_left() {
    for (stopped, steps) in [(2, &[0][..]), (1, &[])] {
        let mut case = Case::with(&["action = 'power-off'\non = 'etcd-1, etcd-2'"]);
        for (n, member) in ["etcd-1", "etcd-2", "etcd-3"].into_iter().enumerate() {
            case.change(WARM_UP, member, "etcd", ComponentState::Running);
            if n < stopped {
                case.change(10.0, member, "", ComponentState::PoweredOff);
            }
        }
        let (part, why) = (ControlPlanePart::Etcd, String::new());
        case.outcome.downtimes.push(Downtime { part, start: 11.0, end: None, why });
        let kind = DowntimeKind { reason: DowntimeReason::NoQuorum, has_breaks: false };
        case.outcome.classification.get_or_insert_default().downtimes.push(kind);
        assert_eq!(case.steps_behind(Kind::NoQuorum), steps);
    }
}

#[test]
fn trigger_refers_only_to_what_its_condition_needs() {
    for (when, is_needed, steps) in [
        ("services.web.pods == 0", true, &[0][..]),
        ("true || services.web.pods > 50", false, &[]),
        ("etcd.idle > 5.0", false, &[]),
    ] {
        let mut case = Case::with(&[DELETE, &format!("when = '{when}'\nfor = '5s'\n{PATCH}")]);
        case.write(0, "pods", "shop/web-a", Value::Null);
        case.trigger(None);
        let pods = Metric { variable: "services", name: "web".to_owned(), field: "pods" };
        case.triggers[0].metrics.extend(is_needed.then_some(pods));
        assert_eq!(case.periods(Kind::RuleTriggered), [(15.0, Some(20.0))]);
        assert_eq!(case.steps_behind(Kind::RuleTriggered), steps);
    }
}

#[test]
fn eviction_and_replacement_are_recoveries_of_the_service() {
    let mut case = Case::with(&[PATCH]);
    let mut evicted = pod("node-1", "DisruptionTarget", "True", "");
    evicted["status"]["conditions"][0]["reason"] = "DeletionByTaintManager".into();
    case.put(10.0, "pods", "shop/web-a", evicted);
    case.put(10.5, "pods", "shop/web-a", Value::Null);
    case.put(12.0, "pods", "shop/web-b", pod("node-2", "Ready", "True", ""));
    case.put(13.0, "pods", "shop/web-c", pod("node-2", "Ready", "True", ""));
    assert!(case.steps_behind(Kind::Evicted).is_empty());
    let [replaced] = &case.states(Kind::Replaced)[..] else { panic!("one state") };
    assert_eq!((&*replaced.subject, replaced.end, replaced.count), ("web", Some(12.0), 2));
}

#[test]
fn crash_is_a_probe_kill_only_if_the_kubelet_reports_one() {
    let mut case = Case::with(&[]);
    case.event(19.0, "pod.unhealthy", &[("pod", "shop/web-a"), ("probe", "liveness")]);
    for at in [20.0, 40.0] {
        case.change(at, "node-1", "web-a", ComponentState::Failed);
        case.change(at + 5.0, "node-1", "web-a", ComponentState::Running);
    }
    assert_eq!(case.periods(Kind::ProbeKills), [(20.0, Some(25.0))]);
    assert_eq!(case.periods(Kind::Crashing), [(40.0, Some(45.0))]);
}

#[test]
fn webhook_without_a_pod_fails_until_it_is_removed() {
    let mut case = Case::with(&[DELETE, DELETE]);
    case.write(0, "pods", "shop/web-a", Value::Null);
    case.event(12.0, "apiserver.webhook-failing", &[]).message =
        "failed calling webhook \"web\": no endpoints".to_owned();
    assert_eq!(case.periods(Kind::WebhookFailing), [(12.0, None)]);
    case.write(1, "validatingwebhookconfigurations", "web", Value::Null);
    assert_eq!(case.periods(Kind::WebhookFailing), [(12.0, Some(20.0))]);
    assert_eq!(case.steps_behind(Kind::WebhookFailing), [0]);
}

#[test]
fn trigger_refers_to_the_version_that_it_read_however_late() {
    let rule = format!("when = 'size(objects.nodes) > 1'\nfor = '9s'\n{PATCH}");
    let mut case = Case::with(&[PATCH, PATCH, &rule]);
    case.write(0, "nodes", "node-1", json!({}));
    case.write(1, "nodes", "node-2", json!({}));
    let conditions = json!([{ "type": "Ready", "status": "Unknown" }]);
    case.put(20.5, "nodes", "node-1", json!({ "status": { "conditions": conditions } }));
    case.commits = [(1, WARM_UP), (2, 10.25), (3, 20.5)].into();
    let version = |to: i64| {
        let [resource, key] = ["nodes", "node-1"].map(str::to_owned);
        Some(Input::Object { resource, key, from: Some(to - 1), to: Some(to) })
    };
    for (input, steps) in [(version(2), &[0][..]), (None, &[]), (version(3), &[])] {
        case.trigger(input);
        assert_eq!(case.steps_behind(Kind::RuleTriggered), steps);
    }
    assert_eq!(case.causes(Kind::RuleTriggered), [Kind::NodeLost]);
}

#[test]
fn trigger_refers_only_to_the_machine_that_decided_it() {
    let rule = format!("when = 'machines.exists(m, !m.power)'\nfor = '9s'\n{PATCH}");
    let mut case = Case::with(&["action = 'power-off'\non = 'node-1'", &rule]);
    case.change(10.0, "node-1", "", ComponentState::PoweredOff);
    for (machine, steps) in [("node-1", &[0][..]), ("node-2", &[])] {
        case.trigger(Some(Input::Machine(machine.to_owned())));
        assert_eq!(case.steps_behind(Kind::RuleTriggered), steps);
    }
}

#[test]
fn program_wrote_a_version_only_if_its_request_for_that_object_was_in_flight() {
    for (key, in_flight, causes) in [
        ("shop/web", (5.0, 15.0), &[Kind::ProgramWrite][..]),
        ("shop/web", (10.1, 10.2), &[]),
        ("other/web", (9.9, 10.1), &[]),
    ] {
        let mut case = Case::with(&[]);
        let [program, resource, key, description] =
            ["bot", "deployments", key, ""].map(str::to_owned);
        case.real.writes.push(ProgramWrite { program, resource, key, in_flight, description });
        case.put(10.0, "deployments", "shop/web", Value::Null);
        assert_eq!(case.causes(Kind::ScaledToZero), causes);
    }
}

#[test]
fn autoscaler_wrote_only_the_change_that_its_status_reports() {
    for (at, [from, to], causes) in [(15.0, [3, 2], &[Kind::Autoscaled][..]), (10.1, [1, 3], &[])] {
        let mut case = Case::with(&[]);
        let mut scaler =
            json!({ "spec": { "scaleTargetRef": { "kind": "Deployment", "name": "web" } } });
        case.put(WARM_UP, objects::AUTOSCALERS, "shop/cpu", scaler.clone());
        case.put(9.9, "deployments", "shop/web", json!({ "spec": { "replicas": 3 } }));
        case.put(10.0, "deployments", "shop/web", json!({ "spec": { "replicas": 2 } }));
        scaler["status"] =
            json!({ "currentReplicas": from, "desiredReplicas": to, "lastScaleTime": "now" });
        case.put(at, objects::AUTOSCALERS, "shop/cpu", scaler);
        case.put(16.0, "pods", "shop/web-a", Value::Null);
        assert_eq!(case.causes(Kind::PodsDeleted), causes);
    }
}

#[test]
fn waiting_pod_refers_to_the_rollout_that_replaced_the_last_ready_one() {
    let mut case = Case::with(&[PATCH, PATCH]);
    let spec = |replicas: u32| json!({ "spec": { "replicas": replicas, "template": {} } });
    case.write(0, "deployments", "shop/web", spec(1));
    case.put(10.5, "pods", "shop/web-a", Value::Null);
    let mut new = pod("node-1", "", "", "");
    new["metadata"]["ownerReferences"] = json!([{ "controller": true, "name": "web", "uid": "2" }]);
    case.put(11.0, "pods", "shop/web-b", new.clone());
    assert_eq!(case.steps_behind(Kind::Starting), [0]);
    case.write(1, "deployments", "shop/web", spec(2));
    case.put(21.0, "pods", "shop/web-c", new);
    assert!(case.steps_behind(Kind::Starting).is_empty());
}

#[test]
fn pull_back_off_follows_its_fault_unless_another_pull_fails() {
    for (reason, periods) in
        [("ImagePullBackOff", &[(40.0, Some(90.0))][..]), ("ErrImagePull", &[])]
    {
        let mut case = Case::with(&["action = 'pull-error'\nduration = '30s'"]);
        for (at, reason) in [(20.0, "ErrImagePull"), (50.0, reason), (90.0, "")] {
            let mut new = pod("node-1", "", "", "");
            new["status"]["containerStatuses"] =
                json!([{ "image": "web:1", "state": { "waiting": { "reason": reason } } }]);
            case.put(at, "pods", "shop/web-b", new);
        }
        assert_eq!(case.periods(Kind::PullBackOff), periods);
        let end = periods.first().map_or(90.0, |it| it.0);
        assert_eq!(case.periods(Kind::PullFailing), [(20.0, Some(end))]);
    }
}

#[test]
fn rejection_that_is_reported_late_ends_with_a_complete_status() {
    for (resource, kind) in [("daemonsets", "DaemonSet"), ("statefulsets", "StatefulSet")] {
        let mut case = Case::with(&[]);
        let about = json!({ "kind": kind, "namespace": "shop", "name": "web" });
        case.put(
            5.0,
            "events",
            "shop/a",
            json!({ "reason": "FailedCreate", "involvedObject": about }),
        );
        for (at, pods) in [(6.0, 1), (7.0, 2)] {
            let workload = match kind {
                "DaemonSet" => {
                    json!({ "status": { "desiredNumberScheduled": 2, "currentNumberScheduled": pods } })
                }
                _ => json!({ "spec": { "replicas": 2 }, "status": { "replicas": pods } }),
            };
            case.put(at, resource, "shop/web", workload);
        }
        assert_eq!(case.periods(Kind::CreationRejected), [(5.0, Some(7.0))]);
    }
}

#[test]
fn frozen_proxy_refers_to_an_apiserver_restart_only_if_that_closed_its_watch() {
    for (unwatched, steps) in [(Some("2.9"), &[0][..]), (Some("0.1"), &[]), (None, &[])] {
        let mut case = Case::with(&["action = 'restart-apiservers'"]);
        case.change(10.0, "master-1", "kube-apiserver", ComponentState::Stopped);
        case.change(12.95, "master-1", "kube-apiserver", ComponentState::Running);
        let mut fields = vec![("meta.null", "subsets")];
        fields.extend(unwatched.map(|seconds| ("meta.unwatched", seconds)));
        case.event(13.0, "mesh.namer.frozen", &fields);
        assert_eq!(case.steps_behind(Kind::ProxyFrozen), steps, "{unwatched:?}");
    }
}
