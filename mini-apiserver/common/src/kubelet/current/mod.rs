//! The lifecycle of one pod in 1.35.
//!
//! Each [`container`] is a future that waits for its turn, and writes what happens to it into its
//! [`record`]. One more future passes the changes of the object on to them, and reports the status. None has
//! a timer while the pod is healthy, unless it has a [`program`]. A new kubelet continues from the status that the last one wrote.

mod container;
mod effects;
mod probes;
mod program;
mod record;
mod references;
mod report;
mod shared;

use std::sync::Arc;

use futures_util::future::join_all;
use harness_env::Lock;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::Instant;

use super::addresses::Address;
use super::rules::{self, RULES_ANNOTATION};
use super::{Node, PodState, pod_spec};
use crate::controller::events::{Recorder, Subject};
use crate::election::format_time;
use crate::rest_client::accessors;
use container::{Container, sleep_if};
use probes::seconds;
use record::{LOST, Record, Role};
use report::{DEADLINE, Facts};
use shared::{Control, Shared};

/// Returns the future that runs a pod until it has stopped and its object can go.
///
/// A pod that has an address claims it at once, before a new pod can take it.
pub(super) fn run(
    node: Arc<Node>,
    events: Recorder,
    mut desired: watch::Receiver<PodState>,
) -> impl Future<Output = ()> + Send {
    let pod = desired.borrow().pod.clone();
    let shared = adopt(node, events, pod.clone());
    async move {
        let mut status = pod["status"].clone();
        if !accessors::is_finished(&pod) {
            accept(&shared, &desired.borrow_and_update(), true);
            let count = shared.facts.lock().records.len();
            let containers = (0..count).map(|index| Container::new(&shared, index).run());
            tokio::select! {
                biased;
                _ = join_all(containers) => {}
                () = follow(&shared, &mut desired, &mut status) => {}
                () = shared.follow_volumes() => {}
            }
            shared.node.runtime.engine().inspect(|engine| engine.remove_pod(accessors::uid(&pod)));
            shared.node.runtime.model().inspect(|model| model.remove_pod(accessors::uid(&pod)));
            shared.change(|facts| {
                facts.records.iter_mut().for_each(Record::give_up);
                facts.has_ended = true;
            });
            status = shared.facts.lock().status(&shared.pod(), &status, &shared.now());
        }
        let node = shared.node.clone();
        drop(shared);
        // A pod can be deleted before the apiserver knows that it has ended.
        loop {
            let state = desired.borrow_and_update().clone();
            if !state.gone {
                node.statuses.set(&state.pod, status.clone(), state.is_stopping());
            }
            if state.is_stopping() || desired.wait_for(PodState::is_stopping).await.is_err() {
                return;
            }
        }
    }
}

/// Returns the state of a pod, as far as its status shows an earlier one.
fn adopt(node: Arc<Node>, events: Recorder, pod: Arc<Value>) -> Shared {
    let (now, mut records) = (format_time(node.env.wall()), records(&pod));
    let init_count = accessors::items(&pod, "/spec/initContainers").len();
    let is_lost = records.get(init_count).is_some_and(Record::is_running)
        && !node.pleg.is_running(accessors::uid(&pod));
    for record in records.iter_mut().filter(|record| is_lost && record.is_running()) {
        // A program that is meant to end may have done so unseen, so it has not failed.
        match accessors::text(&pod, "/spec/restartPolicy") {
            "Never" | "OnFailure" => record.wait("ContainerCreating", ""),
            _ => record.end(LOST, "Unknown", &now),
        }
    }
    let ip = accessors::text(&pod, "/status/podIP").parse().ok().filter(|_| !is_lost);
    let address = match pod_spec::has_host_network(&pod) {
        true => ip.map(Address::of_the_node),
        false => ip.and_then(|ip| node.addresses.claim(ip)),
    };
    let has_begun = !is_lost && records.iter().skip(init_count).any(Record::has_run);
    let initialized = records.iter().take_while(|record| has_begun || record.is_initialized());
    let control = Control {
        rules: Vec::new(),
        initialized: initialized.count().min(init_count),
        starting: Default::default(),
        active: (0..records.len()).collect(),
        kill_at: None,
        has_program_ended: false,
        pod: pod.clone(),
    };
    let facts = Facts {
        records,
        host_ip: node.env.ip(),
        pod_ip: address.as_ref().map(Address::ip).or(ip),
        start_time: pod["status"]["startTime"].as_str().map_or(now, str::to_string),
        in_hook: Default::default(),
        is_overdue: false,
        has_ended: false,
    };
    Shared {
        node,
        events,
        control: watch::Sender::new(control),
        facts: Lock::new(facts),
        changed: Default::default(),
        address: Lock::new(address),
        sandbox: Default::default(),
        volumes: Default::default(),
    }
}

fn records(pod: &Value) -> Vec<Record> {
    let has_init = !accessors::items(pod, "/spec/initContainers").is_empty();
    let reason = if has_init { "PodInitializing" } else { "ContainerCreating" };
    let mut records = Vec::new();
    for (list, statuses) in [
        ("/spec/initContainers", "/status/initContainerStatuses"),
        ("/spec/containers", "/status/containerStatuses"),
    ] {
        let known = report::by_field(accessors::items(pod, statuses), "/name");
        records.extend(accessors::items(pod, list).iter().map(|container| {
            let role = match (list, accessors::text(container, "/restartPolicy")) {
                ("/spec/containers", _) => Role::Regular,
                (_, "Always") => Role::Sidecar,
                _ => Role::Init,
            };
            match known.get(accessors::text(container, "/name")).filter(|it| it.is_object()) {
                Some(status) => Record { role, status: (*status).clone() },
                None => Record::new(role, container, reason),
            }
        }));
    }
    records
}

/// Passes a state of the object on to the containers.
fn accept(shared: &Shared, state: &PodState, is_first: bool) {
    let pod = &state.pod;
    shared.control.send_modify(|control| {
        if is_first || rules::annotation(&control.pod) != rules::annotation(pod) {
            control.rules = rules::of_pod(pod).unwrap_or_else(|error| {
                let why = format!("The annotation {RULES_ANNOTATION} is ignored: {error}");
                shared.events.warn(&Subject::pod(pod), "InvalidRule", &why);
                Vec::new()
            });
            control.rules.extend(shared.node.rules.iter().cloned());
        }
        control.pod = pod.clone();
        if state.is_stopping() || accessors::is_finished(pod) {
            control.stop();
        }
    });
}

/// Follows the object and its deadline, and reports each change of the status. It never returns.
async fn follow(shared: &Shared, desired: &mut watch::Receiver<PodState>, last: &mut Value) {
    let start = shared.facts.lock().start_time.parse::<jiff::Timestamp>();
    let age = start.map_or(0, |start| shared.node.env.wall().unix() - start.as_second());
    let (begun, mut is_gone) = (Instant::now(), false);
    loop {
        let pod = shared.pod();
        let status = shared.facts.lock().status(&pod, last, &shared.now());
        if status != *last && !is_gone && shared.facts.lock().in_hook.is_empty() {
            shared.node.statuses.set(&pod, status.clone(), false);
            *last = status;
        }
        let deadline = accessors::number(&pod, "/spec/activeDeadlineSeconds")
            .filter(|_| shared.control.borrow().kill_at.is_none())
            .map(|deadline| begun + seconds(deadline.saturating_sub(age)));
        tokio::select! {
            biased;
            Ok(()) = desired.changed() => {
                let state = desired.borrow_and_update().clone();
                is_gone = state.gone;
                accept(shared, &state, false);
            }
            () = shared.changed.notified() => {}
            () = sleep_if(deadline) => {
                let [reason, message] = DEADLINE;
                shared.events.record(&Subject::pod(&pod), reason, message);
                shared.facts.lock().is_overdue = true;
                shared.control.send_modify(Control::stop);
            }
        }
    }
}
