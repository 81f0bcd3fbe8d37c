//! Power losses of the bank's machines: components that run again afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;

use harness_env::Lock;
use harness_explore::sweep::pool;
use harness_scenario as scenario;
use harness_scenario::outcome::Event;
use harness_scenario::{Outcome, Scenario};

use crate::short_incident;

/// Times of the power loss, in seconds from the start of the act. The node is marked lost, but its
/// pods are not deleted yet.
const POWER_OFF: f64 = 60.0;
const POWER_ON: f64 = 180.0;

/// Runs the first minutes of `ordinary-day` on three workers with a power loss of `target`. Returns
/// the outcome and all events.
fn power_loss(target: &str) -> (Outcome, Vec<Event>) {
    let source = scenario::source("ordinary-day").expect("the built-in text");
    let ends = "ends = 2017-10-12T14:40:00";
    assert_eq!(source.text.matches(ends).count(), 1);
    let mut text = source.text.replace(ends, "ends = 2017-10-12T14:12:00");
    for (at, action) in [(POWER_OFF, "power-off"), (POWER_ON, "power-on")] {
        text += &format!(
            "\n[[step]]\nact = \"afternoon\"\nat = \"+{at}s\"\nactor = \"chance\"\n\
             do = \"{action}\"\non = \"{target}\"\n"
        );
    }
    let scenario = Scenario::parse("ordinary-day", "power-loss.toml", &text);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    let mut request = short_incident::request(scenario, &["workers=3"], 0);
    let events = Arc::new(Lock::new(Vec::new()));
    let sink = events.clone();
    request.on_event = Some(Arc::new(move |event: &Event| {
        sink.lock().push(event.clone());
    }));
    let outcome = pool::execute(harness_world::run, request).expect("the cluster can be built");
    let events = events.lock().clone();
    assert_eq!(outcome.violations, []);
    let off = outcome.faults.iter().filter(|fault| fault.kind == "power off");
    let effects: Vec<u64> = off.map(|fault| fault.effects).collect();
    assert!(!effects.is_empty() && !effects.contains(&0), "{effects:?}");
    (outcome, events)
}

/// Returns the pods that started on a node, with their addresses: before and after the power loss.
fn started_pods<'e>(events: &'e [Event], node: &str) -> [Vec<(&'e str, &'e str)>; 2] {
    let field = |event: &'e Event, name: &str| event.fields.get(name).map(String::as_str);
    let (mut before, mut after) = (Vec::new(), Vec::new());
    for event in events.iter().filter(|event| event.kind == "pod.started") {
        let fields = (field(event, "node"), field(event, "pod"), field(event, "ip"));
        let (Some(host), Some(pod), Some(ip)) = fields else { continue };
        if host == node {
            let pods = if event.at < POWER_ON { &mut before } else { &mut after };
            pods.push((pod, ip));
        }
    }
    [before, after]
}

#[test]
#[ignore = "slow"]
fn worker_is_marked_lost_and_restarts_its_pods_after_a_power_loss() {
    let (outcome, events) = power_loss("node-1");
    let lost = outcome.timeline.iter().find(|entry| entry.kind == "node.lost");
    let lost = lost.expect("the node is marked lost");
    assert!(
        lost.text.contains("node-1") && (POWER_OFF + 30.0..POWER_ON).contains(&lost.at),
        "{lost:?}"
    );
    let [before, after] = started_pods(&events, "node-1");
    let names = |pods: &[(&str, &str)]| -> BTreeSet<String> {
        pods.iter().map(|(pod, _)| (*pod).to_owned()).collect()
    };
    assert!(
        names(&before).len() > 1 && names(&before) == names(&after),
        "{before:?} and {after:?}"
    );
    // Pods on the host network keep the node's address; all others get a new one.
    let others = after.iter().filter(|(_, ip)| ip.starts_with("100."));
    let is_new: Vec<_> = others.map(|(_, ip)| before.iter().all(|(_, old)| old != ip)).collect();
    assert!(!is_new.is_empty() && !is_new.contains(&false), "{before:?} and {after:?}");
    let last = outcome.phases.last().expect("a phase");
    assert!(["healthy", "recovered"].contains(&last.name.as_str()), "{:?}", outcome.phases);
}

#[test]
#[ignore = "slow"]
fn zone_restarts_its_member_apiserver_and_pods_after_a_power_loss() {
    let (_, events) = power_loss("zone a");
    let has_restarted = |kind: &str, machine: &str| {
        events.iter().any(|e| e.kind == kind && e.machine == machine && e.at > POWER_ON)
    };
    assert!(has_restarted("etcd.ready", "etcd-1"));
    assert!(has_restarted("apiserver.started", "master-1"));
    let [_, after] = started_pods(&events, "node-1");
    assert!(!after.is_empty());
}
