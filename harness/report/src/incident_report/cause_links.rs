//! Builds the cause graph from the story lines.
//!
//! Steps and states keep the story's links, including feedback loops. A node leads to an outage if
//! the run traced failed requests to it, or if an experiment found it to be a cause. Any other step
//! that was in force gets only an untested edge.

use super::{Report, cause_text};
use crate::storyline::{self, UNTESTED_MAX, leads};
use crate::terminal::duration;
use harness_explore::counterfactual::removal::planned;
use harness_explore::counterfactual::{self, Explanation};
use harness_explore::runs::RunSummary;
use harness_explore::story::{Basis, Line, LineKind, step_line, summarize};
use harness_scenario::lists::distinct;
use harness_scenario::outcome::{Link, OutagePeriod, Severity, StateClass, failure_totals};

/// The number of outages in the graph, the largest first. The story has lines for these.
const OUTAGES_MAX: usize = 2;

/// A node without a place.
pub(super) struct Cause {
    pub class: &'static str,
    pub time: String,
    pub text: String,
    line: Option<Line>,
}

/// A graph under construction.
struct Graph<'a> {
    report: &'a Report<'a>,
    run: &'a RunSummary,
    nodes: Vec<Cause>,
    edges: Vec<(usize, usize)>,
}

/// Returns the nodes, and the edges between their indexes.
pub(super) fn graph(report: &Report) -> (Vec<Cause>, Vec<(usize, usize)>) {
    let (run, found) =
        (&summarize(report.scenario, report.outcome), cause_text::explanation(report));
    let mut graph = Graph { report, run, nodes: Vec::new(), edges: Vec::new() };
    graph.add_story(&storyline::lines(report.scenario, run, found), found);
    let mut outages = Vec::from_iter(run.outages.iter().take(OUTAGES_MAX).chain(&run.degradation));
    outages.sort_by_key(|outage| outage.start);
    outages.into_iter().for_each(|outage| graph.add_outage(outage, found));
    graph.add_other_results(found);
    (graph.nodes, without_shortcuts(distinct(graph.edges)))
}

/// Removes each edge that a longer path already implies.
fn without_shortcuts(mut edges: Vec<(usize, usize)>) -> Vec<(usize, usize)> {
    for n in (0..edges.len()).rev() {
        let (from, to) = edges.remove(n);
        if !leads(&edges, from, to) {
            edges.insert(n, (from, to));
        }
    }
    edges
}

/// Returns the established causes. A step stands for the factor that supplies its argument.
fn established(causes: &[counterfactual::Cause]) -> Vec<String> {
    let all = || causes.iter().filter(|it| it.is_established());
    let is_distinct = |name: &&String| all().all(|it| it.same_as.as_ref() != Some(*name));
    all().flat_map(|it| &it.conditions).filter(is_distinct).cloned().collect()
}

impl Graph<'_> {
    fn add_story(&mut self, lines: &[Line], found: Option<&Explanation>) {
        // An earlier release's explanation has tested the steps that the run alone lists as untested.
        let are_tested = found.is_some_and(|it| it.attribution().is_none());
        // The edges of many untested steps would bury the recorded chains.
        let count = |kind: LineKind| lines.iter().filter(|it| it.kind == kind).count();
        let is_crowded = count(LineKind::InForce) > UNTESTED_MAX && count(LineKind::Step) > 0;
        let mut links = storyline::links(lines);
        // Of the ends, only repairs and their effects are drawn.
        let is_end = |n: usize| lines[n].kind == LineKind::End;
        links.retain(|(from, to)| is_end(*from) == is_end(*to));
        let mut room = if are_tested { 0 } else { UNTESTED_MAX };
        let mut nodes = Vec::new();
        for (n, line) in lines.iter().enumerate() {
            let is_drawn = match line.kind {
                LineKind::Step | LineKind::State => true,
                LineKind::InForce => room > 0 && (!is_crowded || self.begins_assumption(line)),
                LineKind::End => links.iter().any(|(from, to)| *from == n || *to == n),
                LineKind::Violation | LineKind::Note => false,
            };
            room -= usize::from(is_drawn && line.kind == LineKind::InForce);
            nodes.push(if is_drawn { Some(self.add_line(line.clone())) } else { None });
        }
        let links = links.into_iter().filter_map(|(from, to)| nodes[from].zip(nodes[to]));
        self.edges.extend(links.filter(|(from, to)| from != to));
    }

    /// Whether a line is the first step of a factor that the author had to assume.
    fn begins_assumption(&self, line: &Line) -> bool {
        let mut assumed = self.report.scenario.factors.iter().filter(|factor| factor.assumption);
        assumed.any(|factor| {
            let mut steps = self.run.steps.iter();
            let first = steps.position(|step| step.factor.as_ref() == Some(&factor.name));
            first.is_some() && first == line.step
        })
    }

    fn add_line(&mut self, line: Line) -> usize {
        let scenario = self.report.scenario;
        let (class, remark) = match line.kind {
            LineKind::InForce => ("untested", ", untested"),
            LineKind::Step => ("act", ""),
            LineKind::End if line.is_input() => ("act", ", repair"),
            LineKind::End => ("good", ""),
            _ if line.in_loop => ("loop", ", feedback loop"),
            _ => ("bad", ""),
        };
        let time =
            line.at.map_or("condition".to_owned(), |at| storyline::time(scenario, self.run, at));
        self.add(Cause { class, time: time + remark, text: line.text.clone(), line: Some(line) })
    }

    fn add(&mut self, node: Cause) -> usize {
        let known =
            self.nodes.iter().position(|it| (&it.time, &it.text) == (&node.time, &node.text));
        known.unwrap_or_else(|| {
            self.nodes.push(node);
            self.nodes.len() - 1
        })
    }

    fn find(&self, is_wanted: impl Fn(&Line) -> bool) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|n| self.nodes[*n].line.as_ref().is_some_and(&is_wanted))
            .collect()
    }

    /// Returns the nodes of these steps and factors, and adds the missing ones.
    fn conditions(&mut self, found: &Explanation, names: &[String]) -> Vec<usize> {
        let (scenario, run, mut all) = (self.report.scenario, self.run, Vec::new());
        for name in names {
            let is_own = |n: &usize| {
                let step = planned(scenario, &run.steps[*n]).filter(|_| run.steps[*n].taken);
                step.is_some_and(|it| it.is_switched_by(name))
            };
            let steps = Vec::from_iter((0..run.steps.len()).filter(is_own));
            let drawn = self.find(|it| {
                it.kind == LineKind::Step && it.step.is_some_and(|n| steps.contains(&n))
            });
            if !drawn.is_empty() {
                all.extend(drawn);
            } else if let [only] = steps[..]
                && let Some(line) = step_line(scenario, run, only, Basis::Tested)
            {
                all.push(self.add_line(line));
            } else {
                let text = found.describe_condition(name);
                all.push(self.add(Cause {
                    class: "note",
                    time: "condition".to_owned(),
                    text,
                    line: None,
                }));
            }
        }
        all
    }

    /// Adds a result, with edges from those `sources` that do not already lead to another one.
    fn add_result(&mut self, class: &'static str, time: &str, text: String, sources: &[usize]) {
        let result = self.add(Cause { class, time: time.to_owned(), text, line: None });
        let precedes = |one, other| {
            leads(&self.edges, one, other) && (one < other || !leads(&self.edges, other, one))
        };
        let last =
            sources.iter().filter(|one| !sources.iter().any(|other| precedes(**one, *other)));
        let edges = Vec::from_iter(last.map(|one| (*one, result)));
        self.edges.extend(edges);
    }

    /// Returns whether the run traced an outage's failed requests to a line.
    fn is_traced(&self, line: &Line, outage: &OutagePeriod) -> bool {
        let state = line.state.and_then(|n| self.run.states.as_ref()?.get(n));
        if let Some(symptom) = state.filter(|it| it.kind.class() == StateClass::Symptom) {
            let all = self.report.outcome.failures.iter();
            let own =
                all.filter(|it| outage.journeys.iter().any(|journey| journey.name == it.journey));
            return symptom.overlaps(outage.start as f64, outage.end as f64)
                && failure_totals(own, &(outage.start..outage.end))
                    .iter()
                    .any(|it| it.failure.service == symptom.subject);
        }
        let is_same = |link: &Link| match line.kind {
            LineKind::Step => link.step.is_some() && link.step == line.step,
            _ => link.state == line.state && (state.is_some() || line.at == Some(link.at)),
        };
        outage.account.iter().flat_map(|it| &it.chains).flat_map(|it| &it.links).any(is_same)
    }

    fn add_outage(&mut self, outage: &OutagePeriod, found: Option<&Explanation>) {
        // Each missed objective of a degradation can have its own cause.
        let latest = match self.run.outages.is_empty() {
            true => outage.end as f64,
            false => outage.decided_at(self.report.scenario),
        };
        let mut sources = self.find(|line| match line.kind {
            LineKind::InForce => line.at.is_none_or(|at| at < latest),
            LineKind::End => false,
            _ => self.is_traced(line, outage),
        });
        let mut worse = Vec::new();
        if let Some(found) = found {
            let is_same = |it: &OutagePeriod| it.journeys == outage.journeys;
            if let Some(own) = found.outages.iter().find(|it| is_same(&it.outage)) {
                sources.extend(self.conditions(found, &established(&own.causes)));
                worse = self.conditions(found, &own.worsened_by);
            } else if self.run.outages.is_empty() && found.target == Severity::Degraded {
                sources.extend(self.conditions(found, &established(&found.causes)));
            }
        }
        let times = outage.times();
        let time = [times.start, times.end]
            .map(|at| self.report.scenario.calendar.time(at as f64))
            .join("–");
        let (length, journeys) =
            (duration((times.end - times.start) as f64), outage.describe_journeys());
        if self.run.outages.is_empty() {
            self.add_result("degraded", &time, "Objectives missed".to_owned(), &sources);
        } else {
            self.add_result(
                "outage",
                &time,
                format!("Outage of {length} for {journeys}"),
                &sources,
            );
        }
        if !worse.is_empty() {
            self.add_result(
                "degraded",
                &time,
                format!("Longer or worse outage for {journeys}"),
                &worse,
            );
        }
    }

    /// Adds the violations, and the severity if it has causes that no outage has.
    fn add_other_results(&mut self, found: Option<&Explanation>) {
        let fails = |checker: &str| format!("The check “{checker}” fails");
        let Some(found) = found else {
            if let Some(worst) = self.run.violations.iter().min_by_key(|it| !it.data_loss) {
                let untested = self.find(|it| it.kind == LineKind::InForce);
                self.add_result("outage", "result", fails(&worst.checker), &untested);
            }
            return;
        };
        let mut names = established(&found.causes);
        if found.reaches && found.target == Severity::DataLoss {
            let sources = self.conditions(found, &names);
            self.add_result("outage", "result", "Data is lost".to_owned(), &sources);
        } else if !self.run.outages.is_empty() || found.target != Severity::Degraded {
            names.retain(|name| !found.outages.iter().any(|it| it.has_cause(name)));
            let sources = self.conditions(found, &names);
            if !sources.is_empty() {
                self.add_result(
                    "outage",
                    "result",
                    format!("The run has {}", found.target.noun()),
                    &sources,
                );
            }
        }
        for one in &found.violations {
            let sources = self.conditions(found, &established(&one.causes));
            self.add_result("outage", "result", fails(&one.first.checker), &sources);
        }
    }
}
