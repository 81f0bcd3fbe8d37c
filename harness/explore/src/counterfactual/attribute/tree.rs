//! Adds tested links to the lines that a run has recorded, and puts the lines in print order.
//!
//! A state belongs to a step if it vanishes or shrinks in the run without that step. It is printed
//! under its recorded cause if it has one, and otherwise under the last step that it belongs to.

use super::Experiments;
use super::failure::{Failure, TestedStep};
use crate::counterfactual::amount::Amount;
use crate::story::{Line, LineKind};
use crate::wording::Basis;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{State, StateClass, StateKind};

/// The number of unlinked states that are added for one failure.
const ADDED_MAX: usize = 3;

pub(super) struct Tree {
    lines: Vec<Line>,
    /// For each line, the line under which it is printed.
    parents: Vec<Option<usize>>,
}

impl Tree {
    pub fn new(lines: Vec<Line>) -> Self {
        let parent = |n: usize| (0..n).rfind(|above| lines[*above].depth < lines[n].depth);
        Tree { parents: (0..lines.len()).map(parent).collect(), lines }
    }

    fn push(&mut self, line: Line) -> usize {
        self.lines.push(line);
        self.parents.push(None);
        self.lines.len() - 1
    }

    fn line_of_step(&self, step: usize) -> Option<usize> {
        self.lines.iter().position(|it| it.kind == LineKind::Step && it.step == Some(step))
    }

    fn line_of_state(&self, state: usize) -> Option<usize> {
        self.lines.iter().position(|it| it.kind == LineKind::State && it.state == Some(state))
    }

    /// Returns a period of the same state that already has a line within `failure`, or else `state`.
    fn told_period(&self, on: &Experiments, failure: &Failure, state: usize) -> usize {
        let is_same = |n: &usize| {
            let told = &on.states()[*n];
            told.key() == on.states()[state].key()
                && told.overlaps(failure.window.start, failure.window.end)
        };
        let told = self.lines.iter().filter(|it| it.kind == LineKind::State);
        told.filter_map(|it| it.state).find(is_same).unwrap_or(state)
    }

    /// Whether a chain of links leads from one line to another.
    fn leads_to(&self, from: usize, to: usize) -> bool {
        let (mut seen, mut open) = (vec![false; self.lines.len()], vec![to]);
        while let Some(n) = open.pop() {
            if !std::mem::replace(&mut seen[n], true) {
                open.extend(self.lines[n].causes.iter().chain(&self.parents[n]));
            }
        }
        seen[from]
    }

    /// Adds a link unless the two lines are already connected. Returns whether it did.
    fn link(&mut self, from: usize, to: usize) -> bool {
        let is_new = !self.leads_to(from, to) && !self.leads_to(to, from);
        self.lines[to].causes.extend(is_new.then_some(from));
        is_new
    }

    pub fn add_note(&mut self, text: String) {
        if self.lines.iter().all(|it| it.text != text) {
            self.push(Line::new(LineKind::Note, None, 0, text, Basis::Tested));
        }
    }

    /// Adds an end. It replaces an earlier line about the end of the same step.
    pub fn add_end(&mut self, at: f64, step: Option<usize>, text: String, basis: Basis) {
        let mut line = Line { step, ..Line::new(LineKind::End, Some(at), 0, text, basis) };
        let start = step.and_then(|step| self.line_of_step(step));
        line.causes.extend(start.filter(|start| self.lines[*start].at < Some(at)));
        let is_same =
            |it: &&mut Line| it.kind == LineKind::End && step.is_some() && it.step == step;
        match self.lines.iter_mut().find(is_same) {
            Some(known) if basis == Basis::Tested => *known = line,
            Some(_) => {}
            None => _ = self.push(line),
        }
    }

    /// Whether an end is reported within one bucket of `at`.
    pub fn has_end_near(&self, at: f64) -> bool {
        let ends = self.lines.iter().filter(|it| it.kind == LineKind::End && it.step.is_none());
        ends.filter_map(|it| it.at).any(|end| (end - at).abs() <= WIDTH as f64)
    }

    /// Adds the tested steps of a failure, or marks their recorded lines as tested.
    pub fn add_steps(&mut self, on: &Experiments, failure: &Failure) {
        let mut placed: Vec<(&TestedStep, usize)> = Vec::new();
        for step in &failure.steps {
            let n = self.line_of_step(step.index).unwrap_or_else(|| self.push(step.line.clone()));
            let remarks = match step.cause {
                Some(cause) => {
                    let redundant = (cause.conditions.len() > 1).then(|| "redundant cause".into());
                    Vec::from_iter(redundant.into_iter().chain(cause.describe_exceptions()))
                }
                None => vec![format!("worsens {} in this run", failure.name)],
            };
            let line = &mut self.lines[n];
            line.basis = Basis::Tested;
            if !remarks.is_empty() {
                line.text += &format!(" ({})", remarks.join("; "));
            }
            for (_, earlier) in placed.iter().rev().filter(|it| it.0.provokes(on, step)) {
                self.link(*earlier, n);
            }
            placed.push((step, n));
        }
    }

    /// Attributes the states of a failure to its steps. The states in `needed` always get a line.
    pub fn add_states(&mut self, on: &Experiments, failure: &Failure, needed: &[usize]) {
        let mut added = 0;
        let during = |state: &State| state.overlaps(failure.window.start, failure.window.end);
        let mut attached = Vec::new();
        for (index, state) in on.states().iter().enumerate() {
            if state.start > failure.window.end {
                break;
            }
            // A state that only comes later in the other run has not vanished.
            let window = state.start - WIDTH as f64..failure.window.end;
            // Sampled states and failed requests can be dated shortly before their step.
            let earlier = failure.steps.iter().filter(|it| it.at <= state.start + WIDTH as f64);
            let owners = Vec::from_iter(earlier.filter(|it| it.owns(on, state, &window)));
            let told = self.lines.iter().filter(|it| it.kind == LineKind::State);
            let mut told = told.filter_map(|it| on.states().get(it.state?));
            let is_news = added < ADDED_MAX
                && !owners.is_empty()
                && state.kind.class() == StateClass::Harm
                && Amount::of(state, std::slice::from_ref(state), &failure.window).is_notable()
                // These only restate that pods are down.
                && !matches!(state.kind, StateKind::NotReady | StateKind::Starting)
                && failure.depends_on(on, state)
                && !told.any(|it| it.kind == state.kind && during(it));
            let is_needed =
                needed.contains(&index) && self.told_period(on, failure, index) == index;
            let n = match self.line_of_state(index) {
                Some(n) => n,
                None if is_news || is_needed => {
                    added += 1;
                    let (at, text) = (Some(state.start), state.describe());
                    let line = Line::new(LineKind::State, at, 0, text, Basis::Observed);
                    self.push(Line { state: Some(index), ..line })
                }
                None => continue,
            };
            let owners = Vec::from_iter(owners.iter().filter_map(|it| self.line_of_step(it.index)));
            self.attach(n, &owners);
            attached.push((n, owners));
        }
        for (n, owners) in attached {
            let mut above = std::iter::successors(self.parents[n], |it| self.parents[*it]);
            let step = above.find(|it| self.lines[*it].kind == LineKind::Step);
            if step.is_some_and(|step| owners.contains(&step)) {
                self.lines[n].basis = Basis::Tested;
            }
        }
    }

    /// Links line `n` to the lines of the steps that its state belongs to.
    fn attach(&mut self, n: usize, owners: &[usize]) {
        for &owner in owners.iter().rev() {
            let at = self.lines[owner].at;
            // Under an earlier step, the state would be printed before one of its causes.
            let is_later = self.parents[n].map(|it| &self.lines[it]).is_none_or(|parent| {
                let start = self.lines[n].at.map(|start| start + 1.0);
                parent.kind == LineKind::Step && parent.at < at && at <= start
            });
            if self.link(owner, n) && is_later {
                self.parents[n] = Some(owner);
                // Only the part of a state after the step can belong to it.
                if self.lines[n].at < at {
                    self.lines[n].at = at;
                }
            }
        }
    }

    /// Adds the edges of a feedback loop, given as indexes of states that have lines.
    pub fn add_loop(&mut self, on: &Experiments, failure: &Failure, edges: &[(usize, usize)]) {
        for (from, to) in edges {
            let line = |state| self.line_of_state(self.told_period(on, failure, state));
            if let Some((from, to)) = line(*from).zip(line(*to)) {
                let line = &mut self.lines[to];
                line.in_loop = true;
                line.causes.retain(|it| *it != from);
                line.causes.push(from);
            }
        }
    }

    /// Returns the lines in print order. A step that `is_tested` is no longer listed as in force.
    pub fn into_lines(self, is_tested: impl Fn(usize) -> bool) -> Vec<Line> {
        let rank = |n: &usize| {
            let section = match self.lines[*n].kind {
                LineKind::Violation => 0,
                LineKind::Step | LineKind::State => 1,
                LineKind::End => 2,
                LineKind::InForce => 3,
                LineKind::Note => 4,
            };
            (section, self.lines[*n].at.map(|at| (at * 1e3) as i64))
        };
        let is_stale = |it: &Line| it.kind == LineKind::InForce && it.step.is_some_and(&is_tested);
        let children = |parent: Option<usize>, depth: usize| {
            let is_child = |n: &usize| self.parents[*n] == parent && !is_stale(&self.lines[*n]);
            let mut all = Vec::from_iter((0..self.lines.len()).filter(is_child));
            all.sort_by_key(rank);
            all.into_iter().rev().map(move |n| (n, depth))
        };
        let (mut order, mut open) = (Vec::new(), Vec::from_iter(children(None, 0)));
        while let Some((n, depth)) = open.pop() {
            order.push((n, depth));
            open.extend(children(Some(n), depth + 1));
        }
        let moved = |old: &usize| order.iter().position(|(n, _)| n == old);
        let line = |&(n, depth): &(usize, usize)| {
            let causes = self.lines[n].causes.iter().filter_map(moved).collect();
            Line { depth, causes, ..self.lines[n].clone() }
        };
        order.iter().map(line).collect()
    }
}
