//! Words the cause graph as lines, in the graph's order.

use harness_scenario::causes::{Evidence, Graph, Node, NodeId};
use harness_scenario::outcome::{StateKind, StepOutcome};
use harness_scenario::{Action, Scenario};

use super::{Line, LineKind, violation, words};
use crate::runs::RunSummary;
use crate::wording::Basis;

/// A rollback has had its chance after this long.
const ROLLOUT_SECONDS: f64 = 60.0;

/// Returns the worst violation, and then one line per node. `annotate` can extend a node's text.
pub(crate) fn of_graph(
    scenario: &Scenario,
    run: &RunSummary,
    graph: &Graph,
    annotate: impl Fn(NodeId, &mut String),
) -> Vec<Line> {
    let worst = violation::worst(run);
    let mut lines = Vec::from_iter(
        worst.map(|(_, text)| Line::new(LineKind::Violation, None, 0, text, Basis::Observed)),
    );
    let first = lines.len();
    let places = graph.timeline();
    let line_of = |node| Some(first + places.iter().position(|it| it.node == node)?);
    // The last line and the lines that it is indented under, by depth.
    let mut parents = Vec::new();
    for place in &places {
        let node = &graph[place.node];
        let causes = Vec::from_iter(graph.causes(place.node).filter_map(line_of));
        // An end names the step that it ends, so only a repair is shown as its cause.
        let is_shown = |n: usize| node.kind != LineKind::End || lines[n].kind == LineKind::End;
        let parent = parents.iter().rposition(|n| causes.contains(n) && is_shown(*n));
        let depth = parent.map_or(0, |it| it + 1);
        parents.truncate(depth);
        parents.push(lines.len());
        let mut text = describe(scenario, run, node);
        annotate(place.node, &mut text);
        let basis = match node.evidence {
            Evidence::Confirmed => Basis::Tested,
            _ if node.kind == LineKind::InForce => Basis::Untested,
            _ => Basis::Observed,
        };
        let line = Line::new(node.kind, Some(place.at), depth, text, basis);
        lines.push(Line {
            step: node.link.step,
            state: node.link.state,
            causes,
            in_loop: node.in_loop,
            ..line
        });
    }
    lines
}

fn describe(scenario: &Scenario, run: &RunSummary, node: &Node) -> String {
    let step = node.link.step.and_then(|n| run.steps.get(n));
    match step.filter(|it| it.keyword() == "report") {
        Some(step) if !step.seen.is_empty() => format!("{} sees: {}", step.actor, step.seen[0]),
        _ if step.is_some_and(|step| is_futile_rollback(scenario, run, step, node.link.at)) => {
            words::link(scenario, run, &node.link) + ", but its Endpoints still list deleted pods"
        }
        _ => words::link(scenario, run, &node.link),
    }
}

/// A rollback replaces pods, which cannot help while nobody publishes their addresses.
fn is_futile_rollback(scenario: &Scenario, run: &RunSummary, step: &StepOutcome, at: f64) -> bool {
    let Some(Action::Rollback { service }) = step.action_in(scenario) else { return false };
    let mut stale = run.states.iter().flatten().filter(|it| it.kind == StateKind::StaleEndpoints);
    stale.any(|it| {
        it.subject == *service
            && it.start < at
            && it.end.is_none_or(|end| end > at + ROLLOUT_SECONDS)
    })
}

#[cfg(test)]
mod tests {
    use super::super::{largest_loss, lines, summarize};
    use super::*;
    use crate::fixtures::steps::{outcome, scenario};
    use harness_scenario::Request;
    use harness_scenario::outcome::{Account, TimelineEntry, Violation};
    use harness_scenario::outcome::{Chain, Link, Reference, State};

    /// Returns an outage that is linked to step 0. Step 1 is in force, and step 2 is long over.
    fn run() -> RunSummary {
        let request = Request::new(scenario().into(), scenario().defaults(), 0);
        let mut run = summarize(&scenario(), &outcome(&request, |_| 100).expect("an outcome"));
        let entry = |n: usize| TimelineEntry {
            kind: format!("step.{}", run.steps[n].action),
            step: Some(n),
            at: 5.0 * n as f64,
            ..TimelineEntry::default()
        };
        run.timeline = (0..3).map(entry).collect();
        let in_force = |(n, end)| {
            let mut state = State::new(StateKind::InForce, "pause", -900.0, end);
            state.references.push(Reference::Step(n));
            state
        };
        run.states = Some([(1, None), (2, Some(-800.0))].map(in_force).into());
        let state = |kind: &str| Link {
            at: f64::from(kind.as_bytes()[0]) / 1e3,
            kind: kind.to_owned(),
            text: kind.to_owned(),
            ..Link::default()
        };
        let links = vec![run.records().link(0), state("a"), state("b"), state("c")];
        let chains = vec![Chain {
            links,
            arrows: vec![(0, 1), (1, 3), (2, 3)],
            share: 1.0,
            is_inferred: false,
        }];
        run.outages[0].account =
            Some(Account { chains, end: vec![state("ready")], ..Account::default() });
        run
    }

    fn untested_steps(run: &RunSummary) -> Vec<usize> {
        let all = lines(&scenario(), run).into_iter();
        all.filter(|it| it.basis == Basis::Untested).filter_map(|it| it.step).collect()
    }

    #[test]
    fn line_is_indented_only_under_its_cause() {
        let all = lines(&scenario(), &run());
        assert_eq!(Vec::from_iter(all.iter().map(|it| it.depth)), [0, 1, 0, 1, 0, 0]);
        assert_eq!((&all[3].causes[..], all[4].kind), (&[1, 2][..], LineKind::End));
    }

    #[test]
    fn two_causes_of_one_state_are_listed_in_order_of_time() {
        let mut run = run();
        let account = run.outages[0].account.as_mut().expect("an account");
        account.chains[0].arrows = vec![(0, 2), (1, 2), (1, 3), (2, 3)];
        let all = lines(&scenario(), &run);
        let told = Vec::from_iter(all[1..4].iter().map(|it| (&*it.text, it.depth)));
        assert_eq!(told, [("a", 0), ("b", 1), ("c", 2)]);
    }

    #[test]
    fn step_that_is_over_is_listed_only_without_a_chain_or_without_states() {
        assert_eq!(untested_steps(&run()), [1]);
        assert_eq!(untested_steps(&RunSummary { states: None, ..run() }), [1, 2]);
        let mut old = run();
        old.outages[0].account.as_mut().expect("an account").chains[0].is_inferred = true;
        assert_eq!(untested_steps(&old), [0, 1, 2]);
    }

    #[test]
    fn trigger_of_an_unlinked_rule_is_listed_after_its_cause() {
        let mut run = run();
        let mut trigger = State::new(StateKind::RuleTriggered, "bot", 2.0, Some(2.0));
        trigger.references.push(Reference::State(0));
        run.states = Some(vec![State::new(StateKind::NoQuorum, "etcd", 1.0, Some(3.0)), trigger]);
        let all = lines(&scenario(), &run);
        let told = Vec::from_iter(all[5..7].iter().map(|it| (&*it.text, it.depth)));
        assert_eq!(told, [("etcd has no quorum", 0), ("rule bot triggers", 1)]);
    }

    #[test]
    fn other_state_follows_the_step_behind_its_power_loss() {
        let mut off = State::new(StateKind::PoweredOff, "node-1", 1.0, None);
        off.references.push(Reference::Step(0));
        let mut frozen = State::new(StateKind::RoutesFrozen, "web", 2.0, None);
        frozen.references.push(Reference::State(0));
        let all = lines(&scenario(), &RunSummary { states: Some(vec![off, frozen]), ..run() });
        assert_eq!((all[5].state, &all[5].causes[..]), (Some(1), &[0][..]));
    }

    #[test]
    fn story_of_a_violation_is_not_about_the_outage() {
        let run = RunSummary { violations: vec![Violation::default()], ..run() };
        let all = lines(&scenario(), &run);
        assert_eq!((all[0].kind, all.len()), (LineKind::Violation, 4));
        assert_eq!(untested_steps(&run), [0, 1, 2]);
    }

    #[test]
    fn loss_says_nothing_about_what_decides_its_duration() {
        let loss = largest_loss(&scenario(), &run()).expect("an outage");
        assert!(loss.ends_with(" failed."), "{loss}");
    }
}
