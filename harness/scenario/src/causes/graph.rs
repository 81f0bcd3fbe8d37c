//! Steps and states, joined by edges that a run recorded or an experiment confirmed or refuted.
//!
//! The graph words nothing: a node only holds the run's record. Views get their nodes from
//! [`Graph::timeline`] and their edges from [`Graph::causes`], and neither returns a refuted one.

use std::ops::{Index, IndexMut};

use serde::{Deserialize, Serialize};

use super::Records;
use crate::outcome::Link;
use crate::outcome::buckets::WIDTH;

/// What a node, or a line of a story, is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeKind {
    /// A failed check.
    Violation,
    /// A step that a record or an experiment links to the failure.
    Step,
    /// A recorded state.
    State,
    /// The end of a state or of the outage.
    End,
    /// A step that was in force, and that nothing links to the failure.
    InForce,
    /// Any other remark.
    Note,
}

/// A node's position in its graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeId(usize);

/// A position in a run's steps.
#[derive(Clone, Copy)]
pub struct StepId(pub usize);

/// A position in a run's states.
#[derive(Clone, Copy)]
pub struct StateId(pub usize);

/// What is known about a node's or an edge's part in the failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The run has recorded it, and no experiment has decided it.
    Recorded,
    /// An experiment confirms it.
    Confirmed,
    /// An experiment contradicts it.
    Refuted,
}

/// A step, a state or a remark in the cause graph.
#[derive(Clone)]
pub struct Node {
    /// Its role in the story.
    pub kind: NodeKind,
    /// Its text, and the step or state that it stands for.
    pub link: Link,
    /// What is known about its part in the failure.
    pub evidence: Evidence,
    /// Whether it is one of several states that sustain each other.
    pub in_loop: bool,
}

impl Node {
    fn entry(&self, run: Records) -> Option<usize> {
        match self.kind {
            NodeKind::Step => run.announcement(self.link.step?),
            NodeKind::State => run.report_of(self.link.state?),
            _ => None,
        }
    }
}

#[derive(Clone, Copy)]
struct Edge {
    from: NodeId,
    to: NodeId,
    evidence: Evidence,
}

/// A node's place on the timeline. The fields are in sort order.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub struct Place {
    /// Seconds from the scenario's zero.
    pub at: f64,
    /// The length of the longest chain of causes at the same time.
    rank: usize,
    /// The node.
    pub node: NodeId,
}

/// A timeline entry that reports a linked step or state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkedEntry {
    /// Its position in the timeline.
    pub entry: usize,
    /// Of two entries at the same time, the cause has the lower rank.
    pub rank: usize,
    /// The step that it announces, or `None` if it reports a state.
    pub step: Option<usize>,
}

/// The causes of a failure. An edge leads from a cause to its effect.
#[derive(Default)]
pub struct Graph {
    nodes: Vec<Node>,
    edges: Vec<Edge>,
}

impl Index<NodeId> for Graph {
    type Output = Node;

    fn index(&self, node: NodeId) -> &Node {
        &self.nodes[node.0]
    }
}

impl IndexMut<NodeId> for Graph {
    fn index_mut(&mut self, node: NodeId) -> &mut Node {
        &mut self.nodes[node.0]
    }
}

impl Graph {
    /// Returns the nodes so far, including refuted ones.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.nodes.len()).map(NodeId)
    }

    /// Adds a node without edges.
    pub fn add(&mut self, kind: NodeKind, link: Link) -> NodeId {
        self.nodes.push(Node { kind, link, evidence: Evidence::Recorded, in_loop: false });
        NodeId(self.nodes.len() - 1)
    }

    /// Adds an edge, or replaces its evidence.
    pub fn connect(&mut self, from: NodeId, to: NodeId, evidence: Evidence) {
        self.disconnect(from, to);
        self.edges.extend((from != to).then_some(Edge { from, to, evidence }));
    }

    /// Adds an edge that takes the place of those from the causes of `from` to `to`.
    pub fn interpose(&mut self, from: NodeId, to: NodeId, evidence: Evidence) {
        for cause in Vec::from_iter(self.causes(from)) {
            self.disconnect(cause, to);
        }
        self.connect(from, to, evidence);
    }

    fn disconnect(&mut self, from: NodeId, to: NodeId) {
        self.edges.retain(|it| it.from != from || it.to != to);
    }

    /// Refutes a node and all its edges.
    pub fn refute(&mut self, node: NodeId) {
        self[node].evidence = Evidence::Refuted;
        for edge in self.edges.iter_mut().filter(|it| it.from == node || it.to == node) {
            edge.evidence = Evidence::Refuted;
        }
    }

    /// Returns the nodes of a kind that are not refuted.
    pub fn of_kind(&self, kind: NodeKind) -> impl Iterator<Item = NodeId> {
        self.standing().filter(move |n| self[*n].kind == kind)
    }

    /// Returns the node of a step, if it has one.
    pub fn node_of_step(&self, StepId(step): StepId) -> Option<NodeId> {
        self.of_kind(NodeKind::Step).find(|n| self[*n].link.step == Some(step))
    }

    /// Returns the node of a state, if it has one.
    pub fn node_of_state(&self, StateId(state): StateId) -> Option<NodeId> {
        self.of_kind(NodeKind::State).find(|n| self[*n].link.state == Some(state))
    }

    /// Returns the direct causes of a node.
    pub fn causes(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let own = self.edges.iter().filter(move |it| it.to == node);
        own.filter(|it| it.evidence != Evidence::Refuted).map(|it| it.from)
    }

    /// Whether the nodes are the same, or a path leads from one to the other.
    pub fn leads(&self, from: NodeId, to: NodeId) -> bool {
        let mut seen = vec![false; self.nodes.len()];
        let mut open = vec![to];
        while let Some(node) = open.pop() {
            if !std::mem::replace(&mut seen[node.0], true) {
                open.extend(self.causes(node));
            }
        }
        seen[from.0]
    }

    /// Returns the nodes in order of time, and a cause before its simultaneous effect.
    ///
    /// A request that starts at 9 s can fail because of a fault at 10 s, so a state up to one bucket
    /// before its cause gets the cause's time. An older state keeps its time: the cause prolongs it.
    pub fn timeline(&self) -> Vec<Place> {
        let mut places =
            Vec::from_iter(self.ids().map(|node| Place { at: self[node].link.at, rank: 0, node }));
        let edges = self.acyclic_edges();
        for _ in &self.nodes {
            for edge in &edges {
                let cause = places[edge.from.0];
                let effect = &self[edge.to];
                let slack = if effect.kind == NodeKind::State { WIDTH as f64 } else { 1.0 };
                let after = Place { rank: cause.rank + 1, node: edge.to, ..cause };
                if after > places[edge.to.0] && cause.at - effect.link.at <= slack {
                    places[edge.to.0] = after;
                }
            }
        }
        let mut places = Vec::from_iter(self.standing().map(|n| places[n.0]));
        places.sort_by(|one, other| one.at.total_cmp(&other.at).then(one.rank.cmp(&other.rank)));
        places
    }

    /// Returns the timeline entries of the linked steps and states, in the order of [`Graph::timeline`].
    pub fn entries(&self, run: Records) -> Vec<LinkedEntry> {
        let mut all: Vec<LinkedEntry> = Vec::new();
        for Place { rank, node, .. } in self.timeline() {
            let node = &self[node];
            let Some(entry) = node.entry(run) else { continue };
            if all.iter().all(|it| it.entry != entry) {
                let step = node.link.step.filter(|_| node.kind == NodeKind::Step);
                all.push(LinkedEntry { entry, rank, step });
            }
        }
        all
    }

    /// Returns the timeline entries whose only nodes are refuted steps or states.
    pub fn refuted_entries(&self, run: Records) -> Vec<usize> {
        let standing = self.entries(run);
        let all = self.nodes.iter().filter_map(|it| it.entry(run));
        all.filter(|entry| standing.iter().all(|it| it.entry != *entry)).collect()
    }

    fn standing(&self) -> impl Iterator<Item = NodeId> {
        self.ids().filter(|n| self[*n].evidence != Evidence::Refuted)
    }

    /// Opens each loop at the edge that goes furthest back in time.
    fn acyclic_edges(&self) -> Vec<Edge> {
        let delay = |it: &Edge| self[it.to].link.at - self[it.from].link.at;
        let mut edges = self.edges.clone();
        edges.sort_by(|one, other| delay(other).total_cmp(&delay(one)));
        let mut acyclic = Graph { nodes: self.nodes.clone(), edges: Vec::new() };
        for edge in edges {
            if edge.evidence != Evidence::Refuted && !acyclic.leads(edge.to, edge.from) {
                acyclic.edges.push(edge);
            }
        }
        acyclic.edges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(times: &[f64], edges: &[[usize; 2]]) -> Graph {
        let mut graph = Graph::default();
        for &at in times {
            graph.add(NodeKind::State, Link { at, ..Link::default() });
        }
        for &[from, to] in edges {
            graph.connect(NodeId(from), NodeId(to), Evidence::Recorded);
        }
        graph
    }

    fn order(graph: &Graph) -> Vec<usize> {
        graph.timeline().iter().map(|place| place.node.0).collect()
    }

    #[test]
    fn effect_follows_its_cause_unless_it_is_much_older() {
        assert_eq!(order(&graph(&[5.0, 5.0, 5.0], &[[1, 0], [2, 1]])), [2, 1, 0]);
        assert_eq!(order(&graph(&[9.0, 10.0], &[[1, 0]])), [1, 0]);
        assert_eq!(order(&graph(&[9.0, 300.0], &[[1, 0]])), [0, 1]);
        assert_eq!(order(&graph(&[2.0, 1.0], &[[0, 1], [1, 0]])), [1, 0], "a loop");
    }

    #[test]
    fn refuted_node_is_neither_shown_nor_linked() {
        let mut graph = graph(&[1.0, 2.0, 3.0], &[[0, 1], [1, 2]]);
        graph.refute(NodeId(1));
        assert_eq!(order(&graph), [0, 2]);
        assert!(!graph.leads(NodeId(0), NodeId(2)) && graph.causes(NodeId(2)).next().is_none());
    }
}
