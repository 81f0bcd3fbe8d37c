//! Checks the calls of concurrent clients against a sequential model, which is any type with a step function.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use crate::search::{SearchOutcome, Specification, search};
use crate::states::States;
use crate::timeline::{Moment, OperationRef, Timeline, twins};

/// The usual budget in steps. An unoptimised build takes a few seconds for it.
pub const BUDGET: u64 = 1_000_000;
/// The first search, and the [hasty](Specification::is_hasty) one after it, get the budget divided by these.
const FIRST_SHARE: u64 = 50;
const HASTY_SHARE: u64 = 5;
/// A counterexample has at most this many calls.
const SHOWN_MAX: usize = 8;
/// See [`Specification::guess_cost`]. An order is usually refuted by the next few reads.
const GUESS_COST: usize = 8;

/// One call of one client.
#[derive(Clone, Debug)]
pub struct Call<Op, R> {
    /// The number of the client.
    pub client: usize,
    /// What it asked for.
    pub operation: Op,
    /// When it began.
    pub called: Moment,
    /// How it ended.
    pub outcome: Outcome<R>,
}

/// How a call ended.
#[derive(Clone, Debug)]
pub enum Outcome<R> {
    /// It got a reply.
    Reply(R, Moment),
    /// It certainly had no effect, for this reason.
    NoEffect(String, Moment),
    /// It can take effect at any time after it began, or never. The text is its error.
    Unknown(String),
}

impl<Op, R> Call<Op, R> {
    /// Returns its reply, if it has one.
    pub fn reply(&self) -> Option<&R> {
        if let Outcome::Reply(reply, _) = &self.outcome { Some(reply) } else { None }
    }

    /// Returns its end, unless it may still take effect.
    pub fn returned(&self) -> Option<Moment> {
        match self.outcome {
            Outcome::Reply(_, end) | Outcome::NoEffect(_, end) => Some(end),
            Outcome::Unknown(_) => None,
        }
    }
}

/// The result of a check.
#[derive(Debug)]
pub enum Verdict<R> {
    /// An order explains every reply.
    Linearizable,
    /// No order does.
    NotLinearizable(Counterexample<R>),
    /// The search has used up its budget.
    Unknown,
}

/// The calls that no order explains, as indices into the history.
#[derive(Debug)]
pub struct Counterexample<R> {
    /// The call at whose reply every order has ended.
    pub culprit: usize,
    /// Other replies that the model has given to it.
    pub alternatives: Vec<R>,
    /// The culprit and the latest calls that may matter for it, in the order of the history.
    pub shown: Vec<usize>,
    /// The number of earlier calls that may matter too.
    pub earlier: usize,
}

/// Checks that one order of the calls, with each between its start and its reply, makes `step` give the same replies.
pub fn check<M: Clone + Ord, Op: PartialEq, R: PartialEq>(
    calls: &[Call<Op, R>],
    model: &M,
    step: &dyn Fn(&mut M, &Op) -> R,
    budget: u64,
) -> Verdict<R> {
    check_part(calls, (0..calls.len()).collect(), model, step, budget)
}

/// Like [`check`], for the calls with these indices.
pub fn check_part<M: Clone + Ord, Op: PartialEq, R: PartialEq>(
    calls: &[Call<Op, R>],
    mut kept: BTreeSet<usize>,
    model: &M,
    step: &dyn Fn(&mut M, &Op) -> R,
    mut budget: u64,
) -> Verdict<R> {
    let checker = Checker { calls, model, step, is_hasty: false };
    // Most histories need few steps. Of the others, most are correct, and only have many calls that commute.
    let result = match checker.refute(&kept, &mut (budget / FIRST_SHARE)) {
        Err(Verdict::Unknown) => match (Checker { is_hasty: true, ..checker })
            .refute(&kept, &mut (budget / HASTY_SHARE))
        {
            Err(Verdict::Linearizable) => return Verdict::Linearizable,
            _ => checker.refute(&kept, &mut budget),
        },
        decided => decided,
    };
    let Refutation { culprit, alternatives, writes } = match result {
        Ok(refutation) => refutation,
        Err(verdict) => return verdict,
    };
    let end = calls[culprit].returned().expect("it has a reply");
    kept.retain(|index| calls[*index].called < end);
    let mut latest = Vec::from_iter(kept.iter().copied().filter(|index| *index != culprit));
    latest.sort_by_key(|index| calls[*index].returned().unwrap_or(calls[*index].called));
    let mut shown = vec![culprit];
    while shown.len() < SHOWN_MAX
        && let Some(index) = latest.pop()
    {
        // Without a write, any later read would be wrong. Leaving out a read only allows more orders.
        let is_needless = !writes.contains(&index)
            && !matches!(calls[index].outcome, Outcome::NoEffect(..))
            && kept.remove(&index)
            && checker.refute(&kept, &mut budget).is_ok_and(|it| it.culprit == culprit);
        if !is_needless {
            kept.insert(index);
            shown.push(index);
        }
    }
    shown.sort_unstable();
    Verdict::NotLinearizable(Counterexample { culprit, alternatives, shown, earlier: latest.len() })
}

struct Checker<'a, M, Op, R> {
    calls: &'a [Call<Op, R>],
    model: &'a M,
    step: &'a dyn Fn(&mut M, &Op) -> R,
    is_hasty: bool,
}

struct Refutation<R> {
    culprit: usize,
    alternatives: Vec<R>,
    /// The calls that have changed the model in some order.
    writes: BTreeSet<usize>,
}

impl<M: Clone + Ord, Op: PartialEq, R: PartialEq> Checker<'_, M, Op, R> {
    /// Searches for an order of some of the calls. The error is any other verdict.
    fn refute(
        &self,
        kept: &BTreeSet<usize>,
        budget: &mut u64,
    ) -> Result<Refutation<R>, Verdict<R>> {
        let calls = self.calls;
        let may_count = |index: &usize| !matches!(calls[*index].outcome, Outcome::NoEffect(..));
        let span = |index: &usize| (calls[*index].called, calls[*index].returned());
        let timeline = &Timeline::new(kept.iter().copied().filter(may_count), span);
        let requests = Vec::from_iter(timeline.unknown.iter().map(|it| &calls[*it].operation));
        let mut replay = Replay {
            checker: self,
            timeline,
            states: States::new(self.model.clone()),
            twins: twins(&requests),
            writes: BTreeSet::new(),
            alternatives: BTreeMap::new(),
        };
        match search(&timeline.levels, &mut replay, budget) {
            SearchOutcome::Order => Err(Verdict::Linearizable),
            SearchOutcome::OutOfBudget => Err(Verdict::Unknown),
            SearchOutcome::NoOrder { level } => {
                let culprit = timeline.known[level];
                let alternatives = replay.alternatives.remove(&culprit).unwrap_or_default();
                Ok(Refutation { culprit, alternatives, writes: replay.writes })
            }
        }
    }
}

/// Applies calls to the model, and remembers what a counterexample needs.
struct Replay<'a, M, Op, R> {
    checker: &'a Checker<'a, M, Op, R>,
    timeline: &'a Timeline<usize>,
    states: States<M>,
    twins: Vec<Option<u32>>,
    writes: BTreeSet<usize>,
    alternatives: BTreeMap<usize, Vec<R>>,
}

impl<M: Clone + Ord, Op, R: PartialEq> Specification for Replay<'_, M, Op, R> {
    fn after(&mut self, state: u32, operation: OperationRef) -> Option<u32> {
        const ALTERNATIVES_MAX: usize = 3;
        let index = *self.timeline.get(operation);
        let call = &self.checker.calls[index];
        self.states.after(state, operation, |before| {
            let mut after = before.clone();
            let reply = (self.checker.step)(&mut after, &call.operation);
            if call.reply().is_some_and(|given| *given != reply) {
                let others = self.alternatives.entry(index).or_default();
                if others.len() < ALTERNATIVES_MAX && !others.contains(&reply) {
                    others.push(reply);
                }
                return None;
            }
            if after == *before {
                return Some(Cow::Borrowed(before));
            }
            self.writes.insert(index);
            Some(Cow::Owned(after))
        })
    }

    fn twin(&self, unknown: u32) -> Option<u32> {
        self.twins[unknown as usize]
    }

    fn is_hasty(&self) -> bool {
        self.checker.is_hasty
    }

    fn guess_cost(&self) -> usize {
        GUESS_COST
    }
}
