//! Lists what a run recorded about its failure: the linked steps and states, their ends, and the
//! steps that nothing links to it.

use std::collections::BTreeSet;

use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{Chain, Link, Reference, State, StateClass, StateKind};

use super::part::Part;
use super::{Line, LineKind, chain, words};
use crate::wording::Basis;

/// The number of unlinked states that are listed for one outage.
const OTHERS_MAX: usize = 3;
/// An unlinked state is listed if it recurs or lasts this many seconds.
const NOTABLE: f64 = 5.0;

pub(super) fn lines(parts: &[Part]) -> Vec<Line> {
    let mut list = List::default();
    for part in parts {
        for chain in part.chains() {
            let is_cause = |n: &usize| chain.arrows.iter().any(|it| it.0 == *n);
            let (causes, effects): (Vec<_>, Vec<_>) = (0..chain.links.len()).partition(is_cause);
            let mut seen = BTreeSet::new();
            // In a loop every link is a cause.
            for n in effects.into_iter().chain(causes.into_iter().rev()) {
                list.add_with_causes(part, chain, n, &mut seen);
            }
        }
    }
    if let [only] = parts {
        for link in only.other_states() {
            let references = references(only.run.states.as_deref().unwrap_or_default(), link.state);
            let is_cause = |n: &usize| {
                let known = &list.links[*n];
                let own = known.step.map(Reference::Step).or(known.state.map(Reference::State));
                known.at <= link.at && own.is_some_and(|it| references.contains(&it))
            };
            let causes = (0..list.links.len()).filter(is_cause).collect();
            list.add(only, &link, LineKind::State, causes);
        }
    }
    for part in parts {
        part.recorded_ends()
            .iter()
            .for_each(|link| list.add(part, link, LineKind::End, Vec::new()));
    }
    for link in untested(parts) {
        list.add(&parts[0], &link, LineKind::InForce, Vec::new());
    }
    list.lines
}

/// Returns what a state refers to, also through the states that only restate a step.
fn references(states: &[State], state: Option<usize>) -> Vec<Reference> {
    let direct = state.and_then(|n| states.get(n)).map_or(&[][..], |it| &it.references);
    let changes = direct.iter().filter_map(|it| match it {
        Reference::State(n) => states.get(*n).filter(|it| it.kind.class() == StateClass::Change),
        Reference::Step(_) => None,
    });
    changes.flat_map(|it| &it.references).chain(direct).copied().collect()
}

/// Returns the steps that were in force during an outage, and that no chain or end names.
pub(super) fn untested(parts: &[Part]) -> Vec<Link> {
    let links = parts.iter().flat_map(|it| it.links().chain(it.recorded_ends()));
    let named = BTreeSet::from_iter(links.filter_map(|it| it.step));
    let entries = BTreeSet::from_iter(parts.iter().flat_map(Part::steps_in_force));
    let links = entries.into_iter().map(|n| chain::link_of(parts[0].run, n));
    links.filter(|it| it.step.is_none_or(|n| !named.contains(&n))).collect()
}

#[derive(Default)]
struct List {
    lines: Vec<Line>,
    /// The link of each line.
    links: Vec<Link>,
    /// The last line and the lines that it is indented under, by depth.
    parents: Vec<usize>,
}

impl List {
    fn position(&self, link: &Link) -> Option<usize> {
        self.links.iter().position(|it| it.is_like(link))
    }

    /// Adds the link `n` after its causes, so that it directly follows the latest of them.
    fn add_with_causes(
        &mut self,
        part: &Part,
        chain: &Chain,
        n: usize,
        seen: &mut BTreeSet<usize>,
    ) {
        let Some(link) = chain.links.get(n).filter(|_| seen.insert(n)) else { return };
        let causes = || chain.arrows.iter().filter(|it| it.1 == n).map(|it| it.0);
        // A cause that also leads to another cause is listed with that one, in order of time.
        let mut order = Vec::from_iter(causes());
        order.sort_by_key(|one| causes().any(|other| chain.arrows.contains(&(*one, other))));
        for cause in order {
            self.add_with_causes(part, chain, cause, seen);
        }
        let causes = causes().filter_map(|it| self.position(chain.links.get(it)?)).collect();
        self.add(
            part,
            link,
            if link.is_action() { LineKind::Step } else { LineKind::State },
            causes,
        );
    }

    fn add(&mut self, part: &Part, link: &Link, kind: LineKind, causes: Vec<usize>) {
        if let Some(n) = self.position(link) {
            // A state is listed again only to show a new cause.
            if link.is_action() || causes.iter().all(|it| self.lines[n].causes.contains(it)) {
                return;
            }
        }
        let depth = self.parents.iter().rposition(|it| causes.contains(it)).map_or(0, |it| it + 1);
        self.parents.truncate(depth);
        self.parents.push(self.lines.len());
        let basis = if kind == LineKind::InForce { Basis::Untested } else { Basis::Observed };
        let line = Line::new(
            kind,
            Some(link.at),
            depth,
            words::link(part.scenario, part.run, link),
            basis,
        );
        self.lines.push(Line { step: link.step, state: link.state, causes, ..line });
        self.links.push(link.clone());
    }
}

impl<'a> Part<'a> {
    /// Returns its chains, without those that an earlier release has only inferred.
    pub fn chains(&self) -> impl Iterator<Item = &'a Chain> + use<'a> {
        self.account().into_iter().flat_map(|it| &it.chains).filter(|it| !it.is_inferred)
    }

    pub fn links(&self) -> impl Iterator<Item = &'a Link> + use<'a> {
        self.chains().flat_map(|it| &it.links)
    }

    pub fn recorded_ends(&self) -> &'a [Link] {
        self.account().map_or(&[], |it| &it.end)
    }

    /// Returns the harmful states of its services that no chain has, one of each kind.
    pub fn other_states(&self) -> Vec<Link> {
        let (from, to) = (self.outage.start as f64, self.outage.end as f64);
        let start = self.run.acts.first().map_or(f64::MIN, |it| it.start);
        let states = self.run.states.as_deref().unwrap_or_default();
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
        let link = |(n, it): (usize, &State)| Link {
            at: it.start,
            kind: it.kind.name().to_owned(),
            text: it.describe(),
            state: Some(n),
            ..Link::default()
        };
        all.filter(|(n, it)| is_notable(*n, it) && kinds.insert(it.kind.name()))
            .take(OTHERS_MAX)
            .map(link)
            .collect()
    }

    /// Returns the timeline entries of the steps that were in force. If the chains do not lead most
    /// failures back to a step, the faults that were already over count too.
    fn steps_in_force(&self) -> Vec<usize> {
        let patience = self.scenario.workload.patience.as_secs_f64();
        let (from, to) = ((self.outage.start - WIDTH) as f64, self.outage.end as f64 + patience);
        let linked = self.chains().filter(|it| it.links.iter().any(Link::is_action));
        let is_explained = linked.map(|it| it.share).sum::<f64>() >= 0.5;
        let states = self.run.states.as_ref().filter(|_| is_explained);
        let mut entries = chain::steps_before(self.run, to);
        entries.retain(|entry| {
            states.zip(self.run.timeline[*entry].step).is_none_or(|(all, n)| {
                all.iter()
                    .any(|it| it.overlaps(from, to) && it.references.contains(&Reference::Step(n)))
            })
        });
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::super::{largest_loss, lines, summarize};
    use super::*;
    use crate::fixtures::steps::{outcome, scenario};
    use crate::runs::RunSummary;
    use harness_scenario::Request;
    use harness_scenario::outcome::{Account, TimelineEntry, Violation};

    /// Returns an outage that is linked to step 0. Step 1 is in force, and step 2 is long over.
    fn run() -> RunSummary {
        let request = Request::new(scenario().into(), scenario().defaults(), 0);
        let mut run = summarize(&scenario(), &outcome(&request, |_| 100).expect("an outcome"));
        let entry = |n: usize| TimelineEntry {
            kind: format!("step.{}", run.steps[n].action),
            step: Some(n),
            ..TimelineEntry::default()
        };
        run.timeline = (0..3).map(entry).collect();
        let in_force = |(n, end)| {
            let mut state = State::new(StateKind::InForce, "pause", -900.0, end);
            state.references.push(Reference::Step(n));
            state
        };
        run.states = Some([(1, None), (2, Some(-800.0))].map(in_force).into());
        let state =
            |kind: &str| Link { kind: kind.to_owned(), text: kind.to_owned(), ..Link::default() };
        let links = vec![chain::link_of(&run, 0), state("a"), state("b"), state("c")];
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
        let told = Vec::from_iter(all[4..6].iter().map(|it| (&*it.text, it.depth)));
        assert_eq!(told, [("etcd has no quorum", 0), ("rule bot triggers", 1)]);
    }

    #[test]
    fn other_state_follows_the_step_behind_its_power_loss() {
        let mut off = State::new(StateKind::PoweredOff, "node-1", 1.0, None);
        off.references.push(Reference::Step(0));
        let mut frozen = State::new(StateKind::RoutesFrozen, "web", 2.0, None);
        frozen.references.push(Reference::State(0));
        let all = lines(&scenario(), &RunSummary { states: Some(vec![off, frozen]), ..run() });
        assert_eq!((all[4].state, &all[4].causes[..]), (Some(1), &[0][..]));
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
