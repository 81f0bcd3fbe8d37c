//! States and links from constructed records, without a simulation.

use std::time::Duration;

use harness_scenario::Request;
use harness_scenario::outcome::{
    ActSpan, ComponentState, ControlPlanePart, Downtime, DowntimeKind, DowntimeReason, Failure,
    FailurePlace, FailureReason, FaultRecord, RunRecord, State, StateChange, StateKind as Kind,
    StepOutcome, StepResult,
};
use serde_json::{Value, json};

use super::*;
use crate::record::telemetry::{Hop, Input, ProgramWrite};

const FRAME: &str = r#"title = "A shop"
time-zero = 2026-01-05T12:00:00Z
manifests = """
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
"""
cluster = { zones = ["a"], namespace = "shop", etcd-members = 3, apiservers = 1 }
number = [{ name = "workers", default = 2, min = 2, max = 2 }]
act = [{ name = "day", starts = "12:00", ends = "+300s" }]
workload.patience = "3s"
workload.journey = [{ name = "visits", entry = "app", path = ["web"], rate = 2, objective = 0.99, critical = true }]
"#;
const DELETE: &str = "action = 'delete'\nobject = 'pods'\nselector = 'app=web'";
const PATCH: &str = "action = 'patch'\nobject = 'nodes'\npatch = 'spec: {unschedulable: true}'";
const WARM_UP: f64 = -100.0;

/// A run in which web has one ready pod, `web-a` on node-1.
struct Case {
    scenario: Scenario,
    outcome: Outcome,
    objects: Objects,
    events: Vec<(f64, Event)>,
    writes: Vec<Write>,
    notes: Vec<Note>,
    misses: Vec<Miss>,
    real: RealServices,
    triggers: Vec<Trigger>,
    commits: BTreeMap<i64, f64>,
}

impl Case {
    /// Step `n` runs at 10 × (`n` + 1) seconds. A text that begins with `when` is a rule.
    fn with(steps: &[&str]) -> Case {
        let table = |it: &&str| match it.starts_with("when") {
            true => format!("[[rule]]\nname = 'bot'\n{it}\n"),
            false => format!("[[step]]\nact = 'day'\nat = '+0s'\nactor = 'ops'\n{it}\n"),
        };
        let text = FRAME.to_owned() + &String::from_iter(steps.iter().map(table));
        let scenario = Scenario::parse("shop", "shop.toml", &text).expect("a scenario");
        let request = Request::new(scenario.clone().into(), scenario.defaults(), 0);
        let acts = vec![ActSpan { name: "day".to_owned(), start: 0.0, end: 300.0 }];
        let outcome = Outcome::of(&request, RunRecord { acts, ..RunRecord::default() });
        let (objects, events, writes, notes, misses, real, triggers, commits) = Default::default();
        let mut case = Case {
            scenario,
            outcome,
            objects,
            events,
            writes,
            notes,
            misses,
            real,
            triggers,
            commits,
        };
        let mut planned = Vec::from_iter(request.scenario.steps().enumerate());
        planned.sort_by_key(|it| it.1.number);
        for (n, (index, step)) in planned.into_iter().enumerate() {
            let (due, action) = (10.0 * (n + 1) as f64, step.action.name().to_owned());
            case.event(due, &format!("step.{action}"), &[]).process_id = Some(n);
            case.outcome.steps.push(StepOutcome {
                act: "day".to_owned(),
                index,
                due,
                action,
                machines: ["node-1", "master-1", "etcd-1", "etcd-2"].map(str::to_owned).into(),
                ended: Some(due + 1.0),
                result: StepResult::Effect,
                process_id: Some(n),
                ..StepOutcome::default()
            });
        }
        case.put(WARM_UP, "deployments", "shop/web", json!({ "spec": { "replicas": 1 } }));
        case.put(WARM_UP, "pods", "shop/web-a", pod("node-1", "Ready", "True", ""));
        case
    }

    fn event(&mut self, at: f64, kind: &str, fields: &[(&str, &str)]) -> &mut Event {
        let n = self.events.len();
        let event = Event {
            id: n as u64,
            parent: None,
            at: Duration::ZERO,
            wall: 0,
            machine: String::new(),
            process: String::new(),
            level: "INFO",
            kind: kind.to_owned(),
            message: String::new(),
            fields: fields.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect(),
            process_id: None,
        };
        self.events.push((at, event));
        &mut self.events[n].1
    }

    fn put(&mut self, at: f64, resource: &'static str, key: &str, object: Value) {
        self.objects.add(at, (resource, key.to_owned()), object, &self.scenario);
    }

    fn write(&mut self, step: usize, resource: &'static str, key: &str, object: Value) {
        let (own, is_deletion) = (&self.outcome.steps[step], object.is_null());
        let (at, step) = (own.due, own.planned_in(&self.scenario).expect("a step").number);
        self.writes.push(Write {
            at,
            step,
            resource: resource.to_owned(),
            key: key.to_owned(),
            is_deletion,
        });
        self.put(at + 0.25, resource, key, object);
    }

    fn change(&mut self, at: f64, machine: &str, process: &str, state: ComponentState) {
        let (machine, process) = (machine.to_owned(), process.to_owned());
        self.outcome.state_changes.push(StateChange { at, machine, process, state });
    }

    fn fault(&mut self, step: usize, kind: &str, path: [&str; 2]) {
        self.outcome.faults.push(FaultRecord {
            kind: kind.to_owned(),
            start: self.outcome.steps[step].due,
            targets: path.map(str::to_owned).into(),
            step_index: Some(step),
            effects: 1,
            ..FaultRecord::default()
        });
    }

    /// Adds a request from node-2 that fails on its way to web.
    fn miss(&mut self, at: f64, reason: FailureReason) -> &mut Miss {
        let target = (reason != FailureReason::NoRoute).then_some([10, 0, 0, 1].into());
        let [caller, machine, callee] = ["", "node-2", "web"].map(str::to_owned);
        self.misses.push(Miss {
            journey: "visits".into(),
            began: at,
            ended: at + 3.0,
            failure: Failure { place: FailurePlace::Proxy, ..Failure::at("web", reason, "") },
            kind: FailureKind::Other,
            machine: "node-1".to_owned(),
            hop: Some(Hop { at, caller, machine, callee, target }),
        });
        self.misses.last_mut().expect("a request")
    }

    fn facts(&self) -> Facts {
        self.read(|records| records.derive())
    }

    /// Returns the states in the chain of the failed requests.
    fn chain(&self) -> Vec<String> {
        let links = self.read(|records| accounts::whole_chain(records, &records.derive())).links;
        links.into_iter().filter(|it| it.step.is_none()).map(|it| it.text).collect()
    }

    fn read<T>(&self, read: impl FnOnce(Records) -> T) -> T {
        let Case {
            scenario, outcome, objects, writes, notes, misses, real, triggers, commits, ..
        } = self;
        let mut events = Events::new();
        for (at, event) in &self.events {
            events.entry(&event.kind).or_default().push((*at, event));
        }
        read(Records {
            scenario,
            outcome,
            objects,
            events: &events,
            writes,
            notes,
            real,
            misses,
            triggers,
            commits,
        })
    }

    fn states(&self, kind: Kind) -> Vec<State> {
        self.facts().merge(0.0).into_iter().filter(|it| it.kind == kind).collect()
    }

    fn periods(&self, kind: Kind) -> Vec<(f64, Option<f64>)> {
        self.states(kind).iter().map(|it| (it.start, it.end)).collect()
    }

    /// Records the input that made the last step, a rule, act.
    fn trigger(&mut self, input: Option<Input>) {
        let rule = self.outcome.steps.last().expect("a rule");
        let step = rule.planned_in(&self.scenario).expect("a step").number;
        self.triggers = vec![Trigger { at: rule.due, step, input }];
    }

    /// Returns the direct causes of the last fact of a kind.
    fn causes(&self, kind: Kind) -> Vec<Kind> {
        let facts = self.facts();
        let last = facts.all.iter().rfind(|it| it.kind == kind).expect("a fact of that kind");
        last.causes.iter().map(|id| facts[*id].kind).collect()
    }

    /// Returns the steps that the last fact of a kind is linked to.
    fn steps_behind(&self, kind: Kind) -> Vec<usize> {
        let facts = self.facts();
        let last = facts.all.iter().rposition(|it| it.kind == kind).expect("a fact of that kind");
        facts.ancestry(last, 300.0).into_iter().filter_map(|id| facts[id].step).collect()
    }
}

fn pod(node: &str, condition: &str, status: &str, message: &str) -> Value {
    let reason = if message.is_empty() { "" } else { "Unschedulable" };
    let condition =
        json!({ "type": condition, "status": status, "reason": reason, "message": message });
    json!({
        "metadata": { "name": "web", "namespace": "shop", "labels": { "app": "web" } },
        "spec": { "nodeName": node },
        "status": { "podIP": "10.0.0.1", "conditions": [condition] },
    })
}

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
fn trigger_refers_only_to_what_its_condition_reads() {
    for (when, steps) in [("services.web.pods == 0", &[0][..]), ("etcd.idle > 5.0", &[])] {
        let mut case = Case::with(&[DELETE, &format!("when = '{when}'\nfor = '5s'\n{PATCH}")]);
        case.write(0, "pods", "shop/web-a", Value::Null);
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
