//! Selects the nodes and arrows of the graph of causes.
//!
//! Each outage is a node, and its arrows come only from what precedes it. With an explanation these are its causes and
//! the events that their removal prevents, and without one the chain of the story. What made an outage longer, what
//! decides only the severity, and the causes of a violation lead to nodes of their own.

use std::collections::BTreeSet;

use super::cause_graph::when;
use super::{Report, cause_text, impact, timeline_arrows};
use crate::terminal::duration;
use harness_explore::counterfactual::Explanation;
use harness_explore::counterfactual::but_for::ButFor;
use harness_explore::counterfactual::removal::planned;
use harness_explore::runs::RunSummary;
use harness_explore::story::{
    clause, concerns, ending_steps, likely_chain, short_clause, summarize, trace_back,
};
use harness_scenario::internal::Calls;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::event_kind::{API_REQUEST_FAILED, Tone};
use harness_scenario::outcome::{EventKind, Outage, OutagePeriod, Severity, StepOutcome};

/// The number of outages in the graph, the largest first.
const OUTAGES_MAX: usize = 4;
/// The seconds before its action in which an event can have made the condition of a rule true.
const TRIGGER_MAX: f64 = 30.0;

/// A node without a place.
pub(super) struct Cause {
    pub class: &'static str,
    pub time: String,
    pub text: String,
    /// A shorter text for the box.
    pub label: Option<String>,
}

/// A node that has effects. Arrows lead from smaller to larger ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// A factor without a single time.
    Condition(String),
    /// An index of the timeline.
    Entry(usize),
}

type Arrows = BTreeSet<(Source, Source)>;
/// An outage or another result, with everything that leads to it.
type End = (Cause, BTreeSet<Source>);

struct Links<'a> {
    report: &'a Report<'a>,
    calls: Calls,
    run: RunSummary,
    /// The pairs of entries of which the first has led to the second.
    recorded: Vec<(usize, usize)>,
    /// The entries of the causal chain that are steps, and those that are events.
    steps: Vec<usize>,
    events: Vec<usize>,
}

/// Returns the nodes, and the arrows between their indexes.
pub(super) fn graph(report: &Report) -> (Vec<Cause>, Vec<(usize, usize)>) {
    let links = Links::of(report);
    let (ends, mut arrows) = match cause_text::explanation(report) {
        Some(found) => links.tested(found),
        None => links.untested(),
    };
    for (from, to) in arrows.clone() {
        let is_detour =
            |(start, next): &(Source, Source)| *start == from && leads(&arrows, next, &to);
        if arrows.iter().any(is_detour) {
            arrows.remove(&(from, to));
        }
    }
    let ends_of_arrows = arrows.iter().flat_map(|(from, to)| [from, to]);
    let sources = BTreeSet::from_iter(ends.iter().flat_map(|(_, all)| all).chain(ends_of_arrows));
    let sources = Vec::from_iter(sources);
    let number = |source: &Source| sources.binary_search(&source).expect("it is a node");
    let mut edges = Vec::from_iter(arrows.iter().map(|(from, to)| (number(from), number(to))));
    for (n, (_, all)) in ends.iter().enumerate() {
        let last = all.iter().filter(|one| !all.iter().any(|other| leads(&arrows, one, other)));
        edges.extend(last.map(|one| (number(one), sources.len() + n)));
    }
    let nodes = Vec::from_iter(sources.iter().map(|source| links.describe(source)));
    (nodes.into_iter().chain(ends.into_iter().map(|(end, _)| end)).collect(), edges)
}

/// Whether one or more arrows lead from a node to another.
fn leads(arrows: &Arrows, from: &Source, to: &Source) -> bool {
    let mut reached = BTreeSet::from([from]);
    // The arrows are in the order of their starts, so one pass follows every way.
    for (start, end) in arrows {
        if reached.contains(start) {
            reached.insert(end);
        }
    }
    from != to && reached.contains(to)
}

impl<'a> Links<'a> {
    fn of(report: &'a Report<'a>) -> Self {
        let Report { scenario, outcome, .. } = report;
        let recorded =
            timeline_arrows::causal_links(report).into_iter().filter(|it| !it.is_evidence);
        // That a client of the API fails too is a side effect, unless it serves requests.
        let is_aside = |n: &usize| {
            let entry = &outcome.timeline[*n];
            let serves = |name: &str| outcome.services.iter().any(|service| service.name == name);
            entry.kind == API_REQUEST_FAILED && !entry.service().is_some_and(serves)
        };
        let chain = timeline_arrows::chain_entries(outcome).into_iter().filter(|n| !is_aside(n));
        let (steps, events) = chain.partition(|n| outcome.timeline[*n].kind.starts_with("step."));
        Links {
            report,
            calls: Calls::of(scenario, &outcome.settings),
            run: summarize(scenario, outcome),
            recorded: recorded.map(|link| (link.from, link.to)).collect(),
            steps,
            events,
        }
    }

    fn describe(&self, source: &Source) -> Cause {
        let entry = match source {
            Source::Entry(n) => &self.run.timeline[*n],
            Source::Condition(text) => {
                return Cause {
                    class: "note",
                    time: "condition".to_owned(),
                    text: text.clone(),
                    label: None,
                };
            }
        };
        let step = entry.step.and_then(|n| planned(self.report.scenario, self.run.steps.get(n)?));
        let mark = if step.is_some_and(|it| it.rule.is_some()) { ", assumed rule" } else { "" };
        let class = match EventKind::find(&entry.kind).map(|kind| kind.tone) {
            Some(Tone::Action) => "act",
            Some(Tone::Bad) => "bad",
            _ => "note",
        };
        Cause {
            class,
            time: when(self.report, entry.at) + mark,
            text: clause(entry),
            label: Some(short_clause(entry)),
        }
    }

    fn period(&self, class: &'static str, (from, to): (f64, f64), text: String) -> Cause {
        let mut times = [from, to].map(|at| self.report.scenario.calendar.minute(at)).to_vec();
        times.dedup();
        Cause { class, time: times.join("–"), text, label: None }
    }

    fn describe_outage(&self, outage: &OutagePeriod) -> Cause {
        let times = (outage.start as f64, outage.end as f64);
        if self.run.outages.is_empty() {
            return self.period("degraded", times, "Objectives missed".to_owned());
        }
        let text =
            format!("Outage of {} for {}", duration(times.1 - times.0), outage.describe_journeys());
        self.period("outage", times, text)
    }

    /// Whether an entry comes early enough for an outage, and concerns it.
    fn precedes(&self, n: usize, outage: &OutagePeriod) -> bool {
        let (scenario, entry) = (self.report.scenario, &self.run.timeline[n]);
        // Missed objectives can each have their own cause.
        let latest = if self.run.outages.is_empty() {
            outage.end as f64
        } else {
            outage.decided_at(scenario)
        };
        entry.at < latest && concerns(scenario, &self.calls, &self.run.steps, entry, outage)
    }

    /// Leaves out the events that follow the first failures of an outage, and so have not begun it.
    fn without_later_events(
        &self,
        all: &BTreeSet<Source>,
        outage: &OutagePeriod,
    ) -> BTreeSet<Source> {
        let began =
            if self.run.outages.is_empty() { outage.end } else { outage.last_start() + WIDTH };
        let is_later = |source: &Source| match source {
            Source::Entry(n) => {
                self.run.timeline[*n].step.is_none() && self.run.timeline[*n].at >= began as f64
            }
            Source::Condition(_) => false,
        };
        all.iter().filter(|source| !is_later(source)).cloned().collect()
    }

    fn untested(&self) -> (Vec<End>, Arrows) {
        let (scenario, calls, run) = (self.report.scenario, &self.calls, &self.run);
        let repairs = ending_steps(run);
        let mut outages =
            Vec::from_iter(run.outages.iter().take(OUTAGES_MAX).chain(&run.degradation));
        outages.sort_by_key(|outage| outage.start);
        let end = |outage: &OutagePeriod| {
            let mut all = BTreeSet::from_iter(likely_chain(scenario, calls, run, outage));
            if run.outages.is_empty() {
                let is_other =
                    |n: &usize| run.timeline[*n].step.is_none_or(|it| !repairs.contains(&it));
                all.extend(
                    self.steps.iter().copied().filter(|n| is_other(n) && self.precedes(*n, outage)),
                );
            }
            let all = all.into_iter().map(Source::Entry).collect();
            (self.describe_outage(outage), self.without_later_events(&all, outage))
        };
        let ends: Vec<End> = outages.into_iter().map(end).collect();
        let mut nodes = BTreeSet::from_iter(ends.iter().flat_map(|(_, all)| all.iter().cloned()));
        let mut arrows = Arrows::new();
        // They are in the order of their ends, so each chain is followed back to its start.
        for (from, to) in self.recorded.iter().rev() {
            if nodes.contains(&Source::Entry(*to)) {
                nodes.insert(Source::Entry(*from));
                arrows.insert((Source::Entry(*from), Source::Entry(*to)));
            }
        }
        (ends, arrows)
    }

    fn tested(&self, found: &Explanation) -> (Vec<End>, Arrows) {
        let mut outages = Vec::from_iter(found.outages.iter().take(OUTAGES_MAX));
        outages.sort_by_key(|one| one.outage.start);
        let (mut ends, mut nodes) = (Vec::<End>::new(), BTreeSet::new());
        for one in outages {
            let outage = &one.outage;
            let mut events = trace_back(outage);
            events.extend(self.events.iter().filter(|n| self.precedes(**n, outage)));
            let causes = self.sources(found, |it| one.has_cause(&it.factor), &events);
            ends.push((self.describe_outage(outage), self.without_later_events(&causes, outage)));
            nodes.extend(causes);
            let worse = self.sources(found, |it| one.worsened_by.contains(&it.factor), &[]);
            if !worse.is_empty() {
                let text = format!("Longer or worse outage for {}", outage.describe_journeys());
                ends.push((
                    Cause { class: "degraded", text, ..self.describe_outage(outage) },
                    worse,
                ));
            }
        }
        let is_drawn =
            |change: &ButFor| ends.iter().any(|(_, all)| all.contains(&self.source(found, change)));
        let events = if ends.is_empty() && found.target != Severity::DataLoss {
            &self.events[..]
        } else {
            &[]
        };
        let others = self.sources(found, |it| it.role.is_cause() && !is_drawn(it), events);
        if ends.is_empty() || !others.is_empty() {
            ends.extend(self.describe_target(found).map(|target| (target, others)));
        }
        for one in &found.violations {
            let causes = one.causes.iter().filter(|cause| cause.is_established());
            let names = Vec::from_iter(causes.flat_map(|cause| &cause.conditions));
            let text = format!("The check “{}” fails", one.first.checker);
            let end = Cause { class: "outage", time: "result".to_owned(), text, label: None };
            ends.push((end, self.sources(found, |it| names.contains(&&it.factor), &[])));
        }
        nodes.extend(ends.iter().flat_map(|(_, all)| all.iter().cloned()));
        let recorded =
            self.recorded.iter().map(|(from, to)| (Source::Entry(*from), Source::Entry(*to)));
        let effects = found.changes().flat_map(|change| self.effects(found, change, &nodes));
        let is_drawn =
            |(from, to): &(Source, Source)| from < to && nodes.contains(from) && nodes.contains(to);
        let arrows = recorded.chain(effects).filter(is_drawn).collect();
        (ends, arrows)
    }

    /// Describes the severity that an explanation is about; none if the run does not reach it.
    fn describe_target(&self, found: &Explanation) -> Option<Cause> {
        let result =
            |text: String| Cause { class: "outage", time: "result".to_owned(), text, label: None };
        match (Outage::spanning(self.run.outage, &self.run.outages), &self.run.degradation) {
            _ if !found.reaches => None,
            _ if found.target == Severity::DataLoss => Some(result("Data is lost".to_owned())),
            _ if !found.outages.is_empty() => {
                Some(result(format!("The run is {}", found.target.name())))
            }
            (Some(span), _) => {
                let text =
                    format!("Outage of {}", duration(impact::impact(self.report).in_outages));
                Some(self.period(
                    "outage",
                    (span.began as f64, span.began as f64 + span.seconds()),
                    text,
                ))
            }
            (None, missed) => missed.as_ref().map(|missed| self.describe_outage(missed)),
        }
    }

    /// Returns the nodes of some changes, and those of `events` that they prevent.
    fn sources(
        &self,
        found: &Explanation,
        is_wanted: impl Fn(&ButFor) -> bool,
        events: &[usize],
    ) -> BTreeSet<Source> {
        let mut all = BTreeSet::new();
        for change in found.changes().filter(|it| is_wanted(it)) {
            let prevented =
                events.iter().filter(|n| change.gone.contains(&self.run.timeline[**n].kind));
            all.extend(prevented.map(|n| Source::Entry(*n)).chain([self.source(found, change)]));
        }
        all
    }

    /// Returns the entry of the step that a change leaves out, or a condition unless that is exactly one.
    fn source(&self, found: &Explanation, change: &ButFor) -> Source {
        let is_removed = |step: &StepOutcome| {
            let removal =
                planned(self.report.scenario, step).and_then(|step| found.removal_of(step));
            step.taken && removal.is_some_and(|one| one.factor == change.factor)
        };
        let steps = self.run.steps.iter().enumerate().filter(|(_, step)| is_removed(step));
        let entry = match Vec::from_iter(steps)[..] {
            [(n, _)] => timeline_arrows::announcement(self.report.outcome, n),
            _ => None,
        };
        entry.map_or_else(
            || Source::Condition(found.describe_condition(&change.factor)),
            Source::Entry,
        )
    }

    /// Returns the arrows that the run with a change shows: to the first event and to the steps that it lacks.
    fn effects(
        &self,
        found: &Explanation,
        change: &ButFor,
        nodes: &BTreeSet<Source>,
    ) -> Vec<(Source, Source)> {
        let (from, timeline) = (self.source(found, change), &self.run.timeline);
        let later = nodes.iter().filter(|it| **it > from).filter_map(|it| match it {
            Source::Entry(n) => Some(*n),
            Source::Condition(_) => None,
        });
        let is_omitted = |n: &usize| {
            let step =
                timeline[*n].step.and_then(|it| planned(self.report.scenario, &self.run.steps[it]));
            step.is_some_and(|step| change.omitted.contains(&step.switch()))
        };
        let is_gone =
            |n: &usize| timeline[*n].step.is_none() && change.gone.contains(&timeline[*n].kind);
        let gone = Vec::from_iter(later.clone().filter(is_gone));
        let mut arrows = Vec::from_iter(gone.first().map(|n| (from.clone(), Source::Entry(*n))));
        for step in later.filter(is_omitted) {
            let items = timeline[step]
                .step
                .into_iter()
                .flat_map(|it| self.run.steps[it].subjects.iter().flatten());
            let services = Vec::from_iter(items.filter_map(|item| self.calls.service_of_pod(item)));
            // A failure in the service of the pod on which a rule acts.
            let is_trigger = |n: &&usize| {
                (0.0..TRIGGER_MAX).contains(&(timeline[step].at - timeline[**n].at))
                    && self
                        .calls
                        .service_of_event(&timeline[**n])
                        .is_some_and(|it| services.contains(&it))
            };
            arrows.extend(
                gone.iter().rfind(is_trigger).map(|n| (Source::Entry(*n), Source::Entry(step))),
            );
            arrows.push((from.clone(), Source::Entry(step)));
        }
        arrows
    }
}
