//! Applies the results of experiments to the cause graph, and keeps their remarks beside it.
//!
//! A state belongs to a step if it vanishes or shrinks in the run without that step.

use std::collections::BTreeMap;

use super::Experiments;
use super::failure::{Failure, TestedStep, shrinks_in};
use crate::causes::amount::Amount;
use crate::runs::RunSummary;
use crate::story::{Line, LineKind, timeline};
use crate::wording::Basis;
use harness_scenario::causes::{Evidence, Graph, NodeId, StateId, StepId, recorded};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{Link, State, StateClass, StateKind};

/// The number of unlinked states that are added for one failure.
const ADDED_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Findings {
    pub graph: Graph,
    /// What follows the text of a node.
    remarks: BTreeMap<NodeId, String>,
    notes: Vec<String>,
    tails: Vec<String>,
}

impl Findings {
    /// Starts from the recorded graph, without the refuted steps and the states that belong to them.
    pub fn new(on: &Experiments) -> Result<Self, String> {
        let mut graph = on.base.graph(&on.scenario);
        for node in graph.ids() {
            let kind = graph[node].kind;
            let Some(step) = graph[node].link.step else { continue };
            let Some(removal) = on.planned(step).and_then(|it| on.found.removal_of(it)) else {
                continue;
            };
            if on.refuted.contains(&step) {
                for state in effects(on, &graph, node, &*on.run_with(&[removal])?) {
                    graph.refute(state);
                }
                graph.refute(node);
            } else if kind == LineKind::InForce {
                // If the step matters, an experiment adds it as a cause or as an end.
                graph.refute(node);
            }
        }
        Ok(Findings { graph, ..Findings::default() })
    }

    /// Returns the states that have a node.
    pub fn states(&self) -> impl Iterator<Item = usize> {
        self.graph.of_kind(LineKind::State).filter_map(|n| self.graph[n].link.state)
    }

    /// Returns those that overlap a failure.
    fn states_during(&self, on: &Experiments, failure: &Failure) -> Vec<usize> {
        self.states()
            .filter(|n| on.states()[*n].overlaps(failure.window.start, failure.window.end))
            .collect()
    }

    /// Returns a period of the same state that already has a node within `failure`, or else `state`.
    fn known_period(&self, on: &Experiments, failure: &Failure, state: usize) -> usize {
        let mut known = self.states_during(on, failure).into_iter();
        known.find(|n| on.states()[*n].key() == on.states()[state].key()).unwrap_or(state)
    }

    /// Confirms the edge between two nodes, unless a longer path already joins them.
    fn link(&mut self, from: NodeId, to: NodeId) {
        let graph = &mut self.graph;
        if graph.causes(to).any(|it| it == from)
            || !(graph.leads(from, to) || graph.leads(to, from))
        {
            graph.connect(from, to, Evidence::Confirmed);
        }
    }

    fn confirm_step(&mut self, on: &Experiments, step: usize) -> Option<NodeId> {
        let run = on.base.records();
        let link = run.link(run.announcement(step)?);
        let node = self
            .graph
            .node_of_step(StepId(step))
            .unwrap_or_else(|| self.graph.add(LineKind::Step, link));
        self.graph[node].evidence = Evidence::Confirmed;
        Some(node)
    }

    pub fn add_note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    /// Notes what a failure does after its trigger has ended. Outages that overlap can share that tail,
    /// and only the first one gets the note.
    pub fn add_tail(&mut self, failure: &str, tail: String) {
        if !self.tails.contains(&tail) {
            self.add_note(format!("in this run, {failure} {tail}"));
            self.tails.push(tail);
        }
    }

    /// Adds an end. A tested one replaces an earlier end of the same step.
    pub fn add_end(&mut self, at: f64, step: Option<usize>, text: String, basis: Basis) {
        let graph = &mut self.graph;
        let known =
            graph.of_kind(LineKind::End).find(|n| step.is_some() && graph[*n].link.step == step);
        if known.is_some() && basis != Basis::Tested {
            return;
        }
        let node = known.unwrap_or_else(|| graph.add(LineKind::End, Link::default()));
        let evidence =
            if basis == Basis::Tested { Evidence::Confirmed } else { Evidence::Recorded };
        graph[node].link = Link { at, step, ..Link::default() };
        graph[node].evidence = evidence;
        if let Some(start) =
            step.and_then(|it| graph.node_of_step(StepId(it))).filter(|n| graph[*n].link.at < at)
        {
            graph.connect(start, node, evidence);
        }
        self.remarks.insert(node, text);
    }

    /// Whether a state ends within one bucket of `at`.
    pub fn has_end_near(&self, at: f64) -> bool {
        let mut ends = self.graph.of_kind(LineKind::End).map(|n| &self.graph[n].link);
        ends.any(|it| it.step.is_none() && (it.at - at).abs() <= WIDTH as f64)
    }

    /// Confirms the tested steps of a failure.
    pub fn add_steps(&mut self, on: &Experiments, failure: &Failure) {
        for (n, step) in failure.steps.iter().enumerate() {
            let Some(node) = self.confirm_step(on, step.index) else { continue };
            let remarks = match step.cause {
                Some(cause) => {
                    let redundant = (cause.conditions.len() > 1).then(|| "redundant cause".into());
                    Vec::from_iter(redundant.into_iter().chain(cause.describe_exceptions()))
                }
                None => vec![format!("worsens {} in this run", failure.name)],
            };
            if !remarks.is_empty() {
                *self.remarks.entry(node).or_default() += &format!(" ({})", remarks.join("; "));
            }
            for earlier in
                self.nodes_of(failure.steps[..n].iter().filter(|it| it.provokes(on, step)))
            {
                self.link(earlier, node);
            }
        }
    }

    /// Returns the nodes of steps, the latest first.
    fn nodes_of<'s>(
        &self,
        steps: impl DoubleEndedIterator<Item = &'s TestedStep<'s>>,
    ) -> Vec<NodeId> {
        steps.rev().filter_map(|it| self.graph.node_of_step(StepId(it.index))).collect()
    }

    /// Attributes the states of a failure to its steps. The states in `needed` always get a node.
    pub fn add_states(&mut self, on: &Experiments, failure: &Failure, needed: &[usize]) {
        let mut added = 0;
        let states = on.states().iter().take_while(|it| it.start <= failure.window.end);
        for (index, state) in states.enumerate() {
            let owners = self.owners(on, failure, state);
            let is_news =
                added < ADDED_MAX && !owners.is_empty() && self.is_news(on, failure, state);
            let is_needed =
                needed.contains(&index) && self.known_period(on, failure, index) == index;
            let node = match self.graph.node_of_state(StateId(index)) {
                Some(node) => node,
                None if is_news || is_needed => {
                    added += 1;
                    recorded::add_state(&mut self.graph, on.states(), index)
                }
                None => continue,
            };
            for owner in owners {
                self.link(owner, node);
                if self.graph.leads(owner, node) {
                    self.graph[node].evidence = Evidence::Confirmed;
                }
            }
        }
    }

    /// Returns the nodes of the steps that a state belongs to.
    fn owners(&self, on: &Experiments, failure: &Failure, state: &State) -> Vec<NodeId> {
        // A state that only comes later in the other run has not vanished.
        let window = state.start - WIDTH as f64..failure.window.end;
        // Sampled states and failed requests can be dated shortly before their step.
        let earlier = failure.steps.iter().filter(|it| it.at <= state.start + WIDTH as f64);
        self.nodes_of(earlier.filter(|it| it.owns(on, state, &window)))
    }

    /// Adds a reaction of the cluster between the steps that it belongs to and the later states that
    /// shrink `without` it.
    pub fn add_reaction(
        &mut self,
        on: &Experiments,
        failure: &Failure,
        index: usize,
        text: String,
        without: &RunSummary,
    ) {
        let reaction = &on.states()[index];
        let window = reaction.start - WIDTH as f64..failure.window.end;
        let mut effects = Vec::from_iter(self.states().filter(|n| {
            let state = &on.states()[*n];
            window.contains(&state.start) && shrinks_in(on, without, state, &window)
        }));
        // States are in order of time, and an earlier effect can already lead to a later one.
        effects.sort_unstable();
        let node = recorded::add_state(&mut self.graph, on.states(), index);
        self.graph[node].link.text = text;
        self.graph[node].evidence = Evidence::Confirmed;
        for owner in self.owners(on, failure, reaction) {
            self.link(owner, node);
        }
        for effect in effects {
            let effect = self.graph.node_of_state(StateId(effect)).expect("the state has a node");
            if !self.graph.leads(node, effect) && !self.graph.leads(effect, node) {
                self.graph.interpose(node, effect, Evidence::Confirmed);
            }
        }
    }

    fn is_news(&self, on: &Experiments, failure: &Failure, state: &State) -> bool {
        state.kind.class() == StateClass::Harm
            && Amount::of(state, std::slice::from_ref(state), &failure.window).is_notable()
            // These only restate that pods are down.
            && !matches!(state.kind, StateKind::NotReady | StateKind::Starting)
            && failure.depends_on(on, state)
            && self.states_during(on, failure).iter().all(|n| on.states()[*n].kind != state.kind)
    }

    /// Adds the edges of a feedback loop, given as indexes of states that have nodes.
    pub fn add_loop(&mut self, on: &Experiments, failure: &Failure, edges: &[(usize, usize)]) {
        for (from, to) in edges {
            let node =
                |state| self.graph.node_of_state(StateId(self.known_period(on, failure, state)));
            if let Some((from, to)) = node(*from).zip(node(*to)) {
                self.graph[to].in_loop = true;
                self.graph.connect(from, to, Evidence::Confirmed);
            }
        }
    }

    /// Confirms the recorded steps whose removal helps with a directed race, and their states.
    pub fn add_retests(&mut self, on: &Experiments) {
        for retest in on.retests.helpful.iter().filter(|it| it.change.to == "off") {
            for step in 0..on.base.steps.len() {
                if on.planned(step).is_some_and(|it| it.is_switched_by(&retest.change.factor))
                    && let Some(node) = self.graph.node_of_step(StepId(step))
                {
                    for node in
                        effects(on, &self.graph, node, &retest.run).into_iter().chain([node])
                    {
                        self.graph[node].evidence = Evidence::Confirmed;
                    }
                }
            }
        }
    }

    /// Returns the timeline, followed by the notes.
    pub fn lines(&self, on: &Experiments) -> Vec<Line> {
        let mut lines = timeline::of_graph(&on.scenario, on.base, &self.graph, |node, text| {
            text.extend(self.remarks.get(&node).map(String::as_str));
        });
        let notes = self.notes.iter().cloned();
        lines.extend(notes.map(|text| Line::new(LineKind::Note, None, 0, text, Basis::Tested)));
        lines
    }
}

/// Returns the states that follow from a step's node, and that vanish or shrink in the run without it.
fn effects(on: &Experiments, graph: &Graph, step: NodeId, without: &RunSummary) -> Vec<NodeId> {
    let mut nodes =
        Vec::from_iter(graph.of_kind(LineKind::State).filter(|n| graph.leads(step, *n)));
    nodes.retain(|n| {
        let state = graph[*n].link.state.and_then(|it| on.states().get(it));
        state.is_some_and(|it| {
            shrinks_in(on, without, it, &(it.start - WIDTH as f64..on.base.ended()))
        })
    });
    nodes
}
