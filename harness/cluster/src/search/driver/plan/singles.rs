//! Plans the runs with one fault.

use harness_env::Rng;

use super::candidate::{Candidate, Plan, action_cost, candidates, sort_by_cost};
use crate::model::kinds::Action;
use crate::model::schedule::{Moment, Schedule};
use crate::search::shared::counter::Counter;
use crate::search::shared::durations::Durations;
use crate::search::shared::trace::Trace;

/// The cost of the first fault at a repeat. Each further one there costs one more.
const REPEAT_COST: u32 = 2;
/// These make a client repeat its request, which is what a rare request most often gets wrong.
const FIRST_AT_A_REPEAT: [Action; 2] = [Action::LoseReply, Action::Kill];

/// The single faults that no stage has taken yet.
pub(crate) struct Singles<'a> {
    remaining: Vec<Candidate<'a>>,
    /// Those that hold or replace a message have stages of their own.
    messages: Vec<Candidate<'a>>,
    durations: Durations,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Place<'a> {
    victim: &'a str,
    moment: &'a Moment,
}

impl<'a> Singles<'a> {
    pub fn new(base: &'a Schedule, baseline: &'a Trace, durations: Durations) -> Self {
        let all = candidates(base, baseline, durations).into_iter();
        let (messages, remaining) =
            all.partition(|single| single.choice.action.traits().needs_message);
        Singles { remaining, messages, durations }
    }

    /// Takes the faults of each distinct message.
    pub fn first_messages(&mut self, budget: usize) -> Plan {
        let distinct = self.messages.iter().filter(|single| single.cost == 0).count();
        self.later_messages(budget.min(distinct))
    }

    pub fn later_messages(&mut self, budget: usize) -> Plan {
        let ranked = self.messages.iter().filter(|single| !single.point.rank.is_repeat).count();
        sort_by_cost(&mut self.messages);
        self.messages.sort_by_key(|single| single.point.rank.is_repeat);
        Plan::first(&mut self.messages, budget.min(ranked), self.durations)
    }

    /// Takes faults at the points that are not repeats.
    pub fn first(&mut self, budget: usize) -> Plan {
        let (repeats, mut first) =
            self.remaining.drain(..).partition::<Vec<_>, _>(|single| single.point.rank.is_repeat);
        sort_by_cost(&mut first);
        include_each_action(&mut first, budget);
        let plan = Plan::first(&mut first, budget, self.durations);
        self.remaining = [first, repeats].concat();
        plan
    }

    /// Takes from all remaining faults. Every call gets one fault before any gets a second.
    pub fn further(&mut self, budget: usize) -> Plan {
        self.remaining.append(&mut self.messages);
        Rng::from_key(0).shuffle(&mut self.remaining);
        self.remaining.sort_by_key(|Candidate { point, choice, .. }| {
            let priority = FIRST_AT_A_REPEAT.iter().position(|action| *action == choice.action);
            (
                action_cost(choice.action, &point.moment),
                choice.duration > self.durations.short,
                priority.unwrap_or(FIRST_AT_A_REPEAT.len()),
            )
        });
        let mut faults_at = Counter::default();
        for single in self.remaining.iter_mut().filter(|single| single.point.rank.is_repeat) {
            let place = Place { victim: &single.point.victim, moment: &single.point.moment };
            let is_first_choice = single.choice.action == FIRST_AT_A_REPEAT[0];
            single.cost = REPEAT_COST + faults_at.next(place) + u32::from(!is_first_choice);
        }
        Plan::cheapest(&mut self.remaining, budget, self.durations)
    }
}

/// Gives up to a third of the budget, at its end, to the actions that would not get a run.
fn include_each_action(sorted: &mut [Candidate<'_>], budget: usize) {
    let mut earlier = Counter::default();
    let mut end = budget;
    for index in 0..sorted.len() {
        let is_first = earlier.next(sorted[index].choice.action) == 0;
        if is_first && index >= budget && end > budget - budget / 3 {
            // The run that makes room must not be the only one of its own action.
            let is_spare = |at: &usize| {
                sorted[..*at].iter().any(|other| other.choice.action == sorted[*at].choice.action)
            };
            let Some(spare) = (0..end).rfind(is_spare) else { return };
            sorted.swap(spare, index);
            end = spare;
        }
    }
}
