//! Builds the graph from what a run recorded: the linked steps and states, their ends, what
//! responders saw, and the steps that nothing links to the failure.

use std::collections::BTreeSet;

use super::{Evidence, Graph, NodeId, NodeKind, Records, StateId, StepId};
use crate::Calls;
use crate::outcome::buckets::WIDTH;
use crate::outcome::event_kind::MESH_RESTARTED;
use crate::outcome::{
    Account, Chain, EventKind, Link, OutagePeriod, Reference, State, StateClass, StateKind,
    StepOutcome, StepResult, TimelineEntry,
};
use crate::{Scenario, Settings, Symptom};

/// The number of unlinked states that are listed for one outage.
const OTHERS_MAX: usize = 3;
/// An unlinked state is listed if it recurs or lasts this many seconds.
const NOTABLE: f64 = 5.0;

/// One outage of a run, or its degradation.
#[derive(Clone, Copy)]
struct Recorded<'a> {
    scenario: &'a Scenario,
    calls: &'a Calls,
    run: Records<'a>,
    outage: &'a OutagePeriod,
}

/// Returns the graph of a run. It has only steps if nothing failed or a check did.
pub fn graph(scenario: &Scenario, settings: &Settings, run: Records) -> Graph {
    let calls = &Calls::of(scenario, settings);
    let outages = run.told_outages().into_iter();
    let parts = Vec::from_iter(outages.map(|outage| Recorded { scenario, calls, run, outage }));
    let mut graph = Graph::default();
    if parts.is_empty() || run.has_violation {
        for entry in run.steps_before(f64::MAX) {
            graph.add(NodeKind::InForce, run.link(entry));
        }
        return graph;
    }
    let states = run.states.unwrap_or_default();
    for chain in parts.iter().flat_map(Recorded::chains) {
        add_chain(&mut graph, chain);
    }
    if let [only] = &parts[..] {
        for state in only.other_states().iter().filter_map(|it| it.state) {
            add_state(&mut graph, states, state);
        }
    }
    for step in run.steps.iter().filter(|it| it.taken) {
        add_symptom(&mut graph, states, step);
    }
    add_hidden_changes(&mut graph, states);
    for link in parts.iter().flat_map(Recorded::recorded_ends) {
        add_end(&mut graph, link);
    }
    for link in untested(&parts) {
        graph.add(NodeKind::InForce, link);
    }
    for (n, entry) in run.timeline.iter().enumerate() {
        let is_during =
            |it: &Recorded| (it.outage.start..it.outage.end).contains(&(entry.at as i64));
        if is_observation(run, entry) && parts.iter().any(is_during) {
            graph.add(NodeKind::Note, run.link(n));
        }
    }
    graph
}

/// Whether an entry is what a responder saw: a report, a probe's result or a finished restart.
fn is_observation(run: Records, entry: &TimelineEntry) -> bool {
    let step = entry.step.and_then(|n| run.steps.get(n));
    entry.kind == MESH_RESTARTED || step.is_some_and(|it| it.result == StepResult::Observed)
}

fn add_chain(graph: &mut Graph, chain: &Chain) {
    let mut nodes = Vec::new();
    for (n, link) in chain.links.iter().enumerate() {
        let kind = if link.is_action() { NodeKind::Step } else { NodeKind::State };
        let known = graph.of_kind(kind).find(|node| covers(graph, *node, chain, n));
        let node = known.unwrap_or_else(|| graph.add(kind, link.clone()));
        // Each chain dates a state by the first pod that its own requests went to.
        if kind == NodeKind::State && has_causes_of(graph, node, chain, n) {
            graph[node].link.at = graph[node].link.at.min(link.at);
        }
        nodes.push(node);
    }
    for (from, to) in &chain.arrows {
        if let Some((from, to)) = nodes.get(*from).zip(nodes.get(*to)) {
            graph.connect(*from, *to, Evidence::Recorded);
        }
    }
}

/// Adds an end once, with an edge from its repair. Ends are added in order of time.
fn add_end(graph: &mut Graph, link: &Link) {
    if graph.ids().any(|node| graph[node].link.is_like(link)) {
        return;
    }
    let is_repair = |node: &NodeId| link.repair.is_some() && graph[*node].link.step == link.repair;
    let repair = graph.of_kind(NodeKind::End).find(is_repair);
    let node = graph.add(NodeKind::End, link.clone());
    if let Some(repair) = repair {
        graph.connect(repair, node, Evidence::Recorded);
    }
}

/// Whether a node stands for link `n`. A state gets another node only for a later, new cause.
fn covers(graph: &Graph, node: NodeId, chain: &Chain, n: usize) -> bool {
    let known = &graph[node].link;
    let link = &chain.links[n];
    let is_known = |cause: &Link| graph.causes(node).any(|it| graph[it].link.is_like(cause));
    known.is_like(link)
        && (link.is_action()
            || (known.at - link.at).abs() < 1.0
            || causes_in(chain, n).all(is_known)
            || (link.at < known.at && has_causes_of(graph, node, chain, n)))
}

/// Whether link `n` has all causes of a node.
fn has_causes_of(graph: &Graph, node: NodeId, chain: &Chain, n: usize) -> bool {
    graph.causes(node).all(|cause| causes_in(chain, n).any(|link| link.is_like(&graph[cause].link)))
}

fn causes_in(chain: &Chain, n: usize) -> impl Iterator<Item = &Link> {
    let arrows = chain.arrows.iter().filter(move |(_, to)| *to == n);
    arrows.filter_map(|(from, _)| chain.links.get(*from))
}

/// Adds a state, with edges from the earlier nodes that it refers to.
pub fn add_state(graph: &mut Graph, states: &[State], state: usize) -> NodeId {
    if let Some(known) = graph.node_of_state(StateId(state)) {
        return known;
    }
    let node = graph.add(NodeKind::State, state_link(states, state));
    for reference in references(states, state) {
        let cause = match reference {
            Reference::Step(n) => graph.node_of_step(StepId(n)),
            Reference::State(n) => graph.node_of_state(StateId(n)),
        };
        if let Some(cause) = cause.filter(|it| graph[*it].link.at <= states[state].start) {
            graph.connect(cause, node, Evidence::Recorded);
        }
    }
    node
}

/// Adds the latest state that shows the symptom to which a step reacts, and that state's causes.
fn add_symptom(graph: &mut Graph, states: &[State], step: &StepOutcome) {
    let Some(symptom) = step.symptom.as_deref() else { return };
    let seen = states.iter().rposition(|it| {
        let shown = EventKind::find(it.kind.name()).and_then(|kind| kind.symptom);
        shown.map(Symptom::name) == Some(symptom)
            && it.overlaps(step.decided_at(), step.decided_at())
    });
    let is_new =
        |n: &usize| graph.ids().all(|node| graph[node].link.kind != states[*n].kind.name());
    let Some(seen) = seen.filter(is_new) else { return };
    for cause in referenced_states(states, seen) {
        if states[cause].kind.class() == StateClass::Harm {
            add_state(graph, states, cause);
        }
    }
    add_state(graph, states, seen);
}

/// Chains omit a step's direct changes, which usually restate it. This restores those that do not.
fn add_hidden_changes(graph: &mut Graph, states: &[State]) {
    for node in graph.ids() {
        let Some(state) = graph[node].link.state else { continue };
        for change in referenced_states(states, state) {
            if states[change].kind == StateKind::StreamLimit {
                let change = add_state(graph, states, change);
                graph.interpose(change, node, Evidence::Recorded);
            }
        }
    }
}

fn referenced_states(states: &[State], state: usize) -> impl Iterator<Item = usize> {
    states.get(state).into_iter().flat_map(|it| &it.references).filter_map(|it| match it {
        Reference::State(n) if *n < states.len() => Some(*n),
        _ => None,
    })
}

fn state_link(states: &[State], n: usize) -> Link {
    let state = &states[n];
    let kind = state.kind.name().to_owned();
    Link { at: state.start, kind, text: state.describe(), state: Some(n), ..Link::default() }
}

/// Returns what a state refers to, also through the states that only restate a step.
fn references(states: &[State], state: usize) -> BTreeSet<Reference> {
    let mut all = BTreeSet::new();
    let mut open = states[state].references.clone();
    while let Some(reference) = open.pop() {
        if all.insert(reference)
            && let Reference::State(n) = reference
            && let Some(change) = states.get(n).filter(|it| it.kind.class() == StateClass::Change)
        {
            open.extend(&change.references);
        }
    }
    all
}

/// Returns the steps that were in force during an outage, and that no chain or end names.
fn untested(parts: &[Recorded]) -> Vec<Link> {
    let links = parts.iter().flat_map(|it| it.links().chain(it.recorded_ends()));
    let named = BTreeSet::from_iter(links.filter_map(|it| it.step));
    let entries = BTreeSet::from_iter(parts.iter().flat_map(Recorded::steps_in_force));
    let links = entries.into_iter().map(|n| parts[0].run.link(n));
    links.filter(|it| it.step.is_none_or(|n| !named.contains(&n))).collect()
}

impl<'a> Recorded<'a> {
    /// Returns the states that the run recorded behind this outage.
    fn account(&self) -> Option<&'a Account> {
        self.outage.account.as_ref()
    }

    /// Returns its chains, without those that an earlier release has only inferred.
    fn chains(&self) -> impl Iterator<Item = &'a Chain> + use<'a> {
        self.account().into_iter().flat_map(|it| &it.chains).filter(|it| !it.is_inferred)
    }

    /// Returns the links of all its chains.
    fn links(&self) -> impl Iterator<Item = &'a Link> + use<'a> {
        self.chains().flat_map(|it| &it.links)
    }

    /// Returns what ended the outage, as the run recorded it.
    fn recorded_ends(&self) -> &'a [Link] {
        self.account().map_or(&[], |it| &it.end)
    }

    /// Returns the harmful states of its services that no chain has, one of each kind.
    fn other_states(&self) -> Vec<Link> {
        let (from, to) = (self.outage.start as f64, self.outage.end as f64);
        let start = self.run.acts.first().map_or(f64::MIN, |it| it.start);
        let states = self.run.states.unwrap_or_default();
        let triggers = Vec::from_iter(
            states.iter().filter(|it| it.kind == StateKind::RuleTriggered && it.start < to),
        );
        let is_notable = |n: usize, it: &State| {
            let same = states.iter().filter(|other| other.key() == it.key());
            let mut journeys = self.outage.journeys.iter();
            (it.start >= start || self.links().all(|it| it.step.is_none()))
                && it.overlaps(from, to)
                && (it.seconds_within(from, to) >= NOTABLE || same.map(|it| it.count).sum::<u64>() > 1)
                && journeys.any(|journey| self.calls.can_reach(&[&it.subject], &journey.name))
                // A rule's action is listed, so what triggered it is too.
                || triggers.iter().any(|rule| *rule == it || rule.references.contains(&Reference::State(n)))
        };
        let mut kinds = BTreeSet::from_iter(self.links().map(|it| &*it.kind));
        // These only restate why a pod is down.
        kinds.extend([StateKind::NotReady, StateKind::Starting].map(StateKind::name));
        let all = states.iter().enumerate().filter(|it| it.1.kind.class() == StateClass::Harm);
        all.filter(|(n, it)| is_notable(*n, it) && kinds.insert(it.kind.name()))
            .take(OTHERS_MAX)
            .map(|(n, _)| state_link(states, n))
            .collect()
    }

    /// Returns the timeline entries of the steps that were in force. If the chains do not lead most
    /// failures back to a step, the faults that were already over count too.
    fn steps_in_force(&self) -> Vec<usize> {
        let patience = self.scenario.workload.patience.as_secs_f64();
        let (from, to) = ((self.outage.start - WIDTH) as f64, self.outage.end as f64 + patience);
        let linked = self.chains().filter(|it| it.links.iter().any(Link::is_action));
        let is_explained = linked.map(|it| it.share).sum::<f64>() >= 0.5;
        let states = self.run.states.filter(|_| is_explained);
        let mut entries = self.run.steps_before(to);
        entries.retain(|entry| {
            states.zip(self.run.timeline[*entry].step).is_none_or(|(all, n)| {
                all.iter()
                    .any(|it| it.overlaps(from, to) && it.references.contains(&Reference::Step(n)))
            })
        });
        entries
    }
}
