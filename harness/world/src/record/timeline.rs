//! Selects the events of a run that belong on its timeline.
//!
//! Repetitions are left out: a kind of event of the same actor and subject appears again only after
//! the pause in its row of [`EventKind`].

mod summaries;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_sim::Event;

use harness_scenario::outcome::event_kind::{self as kinds, EventKind, Repetition};
use harness_scenario::outcome::{StepOutcome, StepResult, TimelineEntry, meta};
use harness_scenario::{Calendar, FaultAction};

use crate::base::wording::{describe_no_effect, join_names};

/// Returns the entries of the timeline.
pub fn timeline(
    events: &[Event],
    steps: &[StepOutcome],
    calendar: &Calendar,
) -> Vec<TimelineEntry> {
    let mut timeline = Timeline { keeps_series: true, ..Timeline::default() };
    let entries = events.iter().filter_map(|event| timeline.entry(event, steps, calendar));
    summaries::summarize(entries.map(|entry| with_result(entry, steps)).collect(), calendar)
}

/// Replaces the announcement of a fault that turned out to have no effect.
fn with_result(mut entry: TimelineEntry, steps: &[StepOutcome]) -> TimelineEntry {
    if let Some(step) = entry.step.map(|step| &steps[step])
        && step.result == StepResult::NoEffect
        && FaultAction::is_injected_by(&entry.kind)
    {
        entry.kind = kinds::STEP_NO_EFFECT.to_owned();
        entry.text = describe_no_effect(step.keyword(), &step.why);
        entry.fields.insert("why".to_owned(), step.why.clone());
    }
    entry
}

/// An evicted pod. The timeline has one entry for each node instead.
const POD_EVICTED: &str = "pod.evicted";

/// Selects the events that belong on the timeline, in the order in which they happen.
#[derive(Default)]
pub struct Timeline {
    /// When an actor last had an entry of a kind about a subject.
    last: BTreeMap<(String, String, String), Duration>,
    /// The processes of steps that inject a fault repeatedly, with the kinds of their entries.
    repeated: BTreeSet<(Option<usize>, String)>,
    /// Whether the scenario has ended. Later events are reactions to the final checks.
    is_over: bool,
    /// Whether all events of a series pass, to be summarized later.
    keeps_series: bool,
    /// The number of evicted pods without a replacement, by owner.
    evicted: BTreeMap<String, usize>,
    /// The name and the node of each pod that has replaced an evicted one since the last entry.
    replacements: Vec<(String, String)>,
}

impl Timeline {
    /// Counts a started pod. Returns all replacements and their nodes if this one replaces the last
    /// evicted pod.
    fn replaced_pods(&mut self, event: &Event) -> Option<Vec<(String, String)>> {
        let owner = subject(event);
        let count = self.evicted.get_mut(&owner)?;
        *count -= 1;
        if *count == 0 {
            self.evicted.remove(&owner);
        }
        let pod = event.fields.get("pod").cloned().unwrap_or_default();
        self.replacements.push((pod, event.machine.clone()));
        self.evicted.is_empty().then(|| std::mem::take(&mut self.replacements))
    }

    /// Returns the entry for an event, if the event belongs on the timeline. `steps` are those that
    /// are known so far.
    pub fn entry(
        &mut self,
        event: &Event,
        steps: &[StepOutcome],
        calendar: &Calendar,
    ) -> Option<TimelineEntry> {
        // A real server can fail to start when the end of the scenario restores its power.
        let is_exit = [kinds::PROGRAM_EXITED, kinds::PROCESS_CRASHED].contains(&&*event.kind);
        if self.is_over && !(is_exit && event.fields.contains_key("server")) {
            return None;
        }
        if event.kind == kinds::SCENARIO_ENDED {
            self.is_over = true;
            event.fields.get("repairs").filter(|repairs| *repairs == "true")?;
        }
        if event.kind == POD_EVICTED {
            *self.evicted.entry(subject(event)).or_default() += 1;
        }
        let repetition = EventKind::find(&event.kind)?.repetition;
        let pause = match repetition {
            Repetition::Always | Repetition::Series => Duration::ZERO,
            Repetition::HalfHourly => Duration::from_mins(30),
            Repetition::Once => Duration::MAX,
        };
        let mut entry = entry(event, steps, calendar);
        if event.kind == kinds::POD_STARTED {
            let (pods, nodes): (Vec<_>, _) = self.replaced_pods(event)?.into_iter().unzip();
            entry.text = describe_replaced(nodes);
            entry.fields.insert("replacements".to_owned(), pods.join(" "));
        }
        if let Some(times) = entry.step.and_then(|step| steps[step].times) {
            // A repeated fault has one entry.
            if !self.repeated.insert((event.process_id, event.kind.clone())) {
                return None;
            }
            if times > 1 && FaultAction::is_injected_by(&event.kind) {
                entry.text += &format!(", {times} times");
            }
        }
        if repetition == Repetition::Series && !self.keeps_series {
            let key = (String::new(), event.kind.clone(), summaries::topic(&entry).to_owned());
            let last = self.last.insert(key, event.at);
            return last
                .is_none_or(|at| (event.at - at).as_secs_f64() > summaries::SERIES_PAUSE)
                .then_some(entry);
        }
        let key = (entry.actor.clone(), event.kind.clone(), subject(event));
        if !pause.is_zero() && self.last.get(&key).is_some_and(|at| event.at - *at < pause) {
            return None;
        }
        self.last.insert(key, event.at);
        Some(entry)
    }
}

/// Longer lists of nodes are replaced by their number.
const NODES_MAX: usize = 3;

/// Describes replaced pods by the node of each.
fn describe_replaced(mut nodes: Vec<String>) -> String {
    let pods = nodes.len();
    nodes.sort();
    nodes.dedup();
    let on = match nodes.len() {
        ..=NODES_MAX => join_names(&nodes),
        count => format!("{count} nodes"),
    };
    match pods {
        1 => format!("the deleted pod is replaced on {on}"),
        _ => format!("all {pods} deleted pods are replaced on {on}"),
    }
}

/// Converts an event. `steps` are the known steps, from which it takes the engineer and the evidence.
pub(super) fn entry(event: &Event, steps: &[StepOutcome], calendar: &Calendar) -> TimelineEntry {
    let is_own =
        |step: &StepOutcome| event.process_id.is_some_and(|id| step.process_id == Some(id));
    let step = steps.iter().position(is_own);
    let mut fields = event.fields.clone();
    let because = match (fields.remove("because"), step.map(|step| &steps[step])) {
        // The event has the whole evidence in one text.
        (Some(text), Some(step)) if text == step.because() => step.seen.clone(),
        // A fault has no evidence.
        (text, _) => text.into_iter().filter(|text| !text.is_empty()).collect(),
    };
    let actor = plain_actor(event, step.is_some()).unwrap_or_else(|| {
        fields.insert(meta::PROGRAM.to_owned(), event.process.clone());
        format!("{} on {}", event.process, event.machine)
    });
    if event.kind == kinds::NAMER_FROZEN
        && let Some(namespace) = event.fields.get("namespace")
    {
        // The mini-mesh binary prints all fields of its events, so it logs no `meta.summary`.
        let summary = format!(
            "the mesh's cache of namespace {namespace} is stale from now on \
             (linkerd logs nothing)"
        );
        fields.insert(meta::SUMMARY.to_owned(), summary);
    }
    TimelineEntry {
        at: calendar.offset_of(harness_env::WallTime(event.wall)),
        actor,
        kind: event.kind.clone(),
        text: event.message.clone(),
        because,
        machine: event.machine.clone(),
        fields,
        step,
        ..TimelineEntry::default()
    }
}

/// The owner of the pod that an event is about: all pods of a rollout fail alike. Kubernetes names
/// a pod after its owner and appends a random suffix.
fn subject(event: &Event) -> String {
    let pod = event.fields.get("pod").map_or_default(String::as_str);
    pod.rsplit_once('-').map_or(pod, |(owner, _)| owner).to_owned()
}

/// Returns the actor, unless its name needs the machine too.
fn plain_actor(event: &Event, is_operator: bool) -> Option<String> {
    Some(match event.process.as_str() {
        "" => "world".to_owned(),
        // These are logged on a machine that only the simulation has.
        _ if event.kind == kinds::PROGRAM_WROTE => event.fields["program"].clone(),
        name if event.kind == kinds::POD_AUTOSCALED => name.to_owned(),
        name if is_operator || name == event.machine => name.to_owned(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(second: u64, kind: &str, pod: &str) -> Event {
        Event {
            id: second,
            parent: None,
            at: Duration::from_secs(second),
            wall: 0,
            machine: "node-1".to_owned(),
            process: "kubelet".to_owned(),
            level: "INFO",
            kind: kind.to_owned(),
            message: format!("{kind} {pod}"),
            fields: BTreeMap::from([("pod".to_owned(), pod.to_owned())]),
            process_id: Some(7),
        }
    }

    fn texts(events: &[Event], steps: &[StepOutcome]) -> Vec<String> {
        let calendar = harness_scenario::find("quiet-etcd").expect("it is valid").calendar;
        timeline(events, steps, &calendar).into_iter().map(|entry| entry.text).collect()
    }

    #[test]
    fn replaced_pods_have_one_entry_and_other_started_pods_none() {
        let pods = ["bank/edge-1-a", "bank/feed-1-a", "bank/feed-1-b"];
        let mut events = Vec::from(pods.map(|pod| event(1, "pod.started", pod)));
        events.extend(pods.map(|pod| event(2, "pod.evicted", pod)));
        events.extend(["bank/feed-1-c", "bank/edge-1-c"].map(|pod| event(3, "pod.started", pod)));
        assert_eq!(texts(&events, &[]), [""; 0]);
        events.push(event(4, "pod.started", "bank/feed-1-d"));
        assert_eq!(texts(&events, &[]), ["all 3 deleted pods are replaced on node-1"]);
    }

    #[test]
    fn repeated_fault_has_one_entry() {
        let events = [1, 2, 3].map(|second| event(second, "step.kill", ""));
        let step = StepOutcome { process_id: Some(7), ..StepOutcome::default() };
        assert_eq!(texts(&events, std::slice::from_ref(&step)).len(), 3);
        let repeated = StepOutcome { times: Some(3), ..step };
        assert_eq!(texts(&events, &[repeated]), ["step.kill , 3 times"]);
    }
}
