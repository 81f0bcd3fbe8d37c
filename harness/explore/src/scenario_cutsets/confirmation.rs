//! Checks the result of a search with new seeds, and searches again until they agree.
//!
//! Every verdict of a search follows from its cut sets and its maximal safe sets, so only these get
//! new seeds. If the seeds contradict one, there are two remedies:
//!
//! * The outcome varies between seeds, which the quick test cannot describe. The search starts again
//!   with [`Sprt::default`], for which a cell fails if one seed in five does. It does so as well at
//!   the first undetermined cell. Seeds with a rare event cost too many runs for this.
//! * Otherwise the cell gets the verdict of all its seeds, and the search continues with it. A
//!   refuted cut set is withdrawn.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::condition::Condition;
use super::factors::FactorSpace;
use super::plan::Plan;
use super::run_evaluator::RunEvaluator;
use crate::runs::Runs;
use harness_analysis::cutsets::{Cut, CutSetSearchResult, Options, Replication, SearchEnd, Set};
use harness_analysis::stats::{Finding, Interval, Sprt, Verdict};

/// A cut set of the search that new seeds have refuted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WithdrawnCutSet {
    /// Its conditions.
    pub conditions: Vec<Condition>,
    /// The share of failures in the search.
    pub seen: Interval,
    /// The share of failures with new seeds.
    pub fresh: Interval,
}

/// The new seeds of a maximal safe set. With two of the search, no failure means at most 33 %.
const SAFE_SEEDS: usize = 6;
/// The same if no cell fails. Without a failure, at most 10 % fail.
const ALL_SAFE_SEEDS: usize = 33;
/// The new seeds of a cell whose outcome varies.
const VARYING_SEEDS: usize = 20;

/// A result that new seeds do not contradict.
pub(super) struct Confirmed<'r, 'm> {
    pub evaluator: RunEvaluator<'r, 'm>,
    /// The findings of the safe sets include their new seeds.
    pub result: CutSetSearchResult,
    pub withdrawn: Vec<WithdrawnCutSet>,
    /// Whether the search started again with the stricter test.
    pub varies: bool,
}

/// Returns the number of new seeds for a maximal safe set or a fix.
pub(super) fn safe_seeds(plan: &Plan, conditioned: bool, has_cuts: bool) -> usize {
    match (has_cuts, conditioned) {
        (true, true) => plan.fresh,
        (true, false) | (false, true) => plan.fresh.max(SAFE_SEEDS),
        (false, false) => plan.fresh.max(ALL_SAFE_SEEDS),
    }
}

/// Returns the number of new seeds for a cut set.
pub(super) fn cut_seeds(plan: &Plan, varies: bool) -> usize {
    if varies { plan.fresh.max(VARYING_SEEDS) } else { plan.fresh }
}

/// Returns the cell in which exactly the literals of a cut set are harmful.
pub(super) fn cell_of(cut: &Cut, barriers: Set) -> Set {
    let literals = cut.literals;
    let alone = literals.present() | (barriers - literals.absent());
    cut.support.first().map_or(alone, |one| one.cell)
}

/// Searches until new seeds contradict no cut set and no maximal safe set.
pub(super) fn search_and_confirm<'r, 'm>(
    runs: &'r Runs<'m>,
    plan: &Plan,
    space: &'r FactorSpace,
    conditioned: bool,
    options: &Options,
    runs_after: &dyn Fn(&CutSetSearchResult) -> usize,
) -> Result<Confirmed<'r, 'm>, String> {
    let strict = Sprt::default();
    let with_test = |test| RunEvaluator::new(runs, space, plan.target, test, conditioned);
    let can_start_again = runs.scenario().rare_event.is_none() && plan.test.p1 > strict.p1;
    let mut check = Check {
        plan,
        space,
        conditioned,
        varies: false,
        withdrawn: Vec::new(),
        refuted: BTreeSet::new(),
    };
    let mut evaluator = with_test(plan.test);
    if can_start_again {
        evaluator = evaluator.stop_if_undetermined();
    }
    loop {
        let mut result = evaluator.search(options, runs_after)?;
        let is_first_try = can_start_again && !check.varies;
        if result.ended != SearchEnd::Interrupted
            && check.cut_sets(&mut evaluator, &result, is_first_try)?
            && check.safe_sets(&mut evaluator, &mut result, is_first_try)?
        {
            let Check { mut withdrawn, varies, .. } = check;
            let cuts: Vec<_> =
                result.cuts.iter().map(|cut| space.conditions(cut.literals)).collect();
            withdrawn.retain(|one| !cuts.contains(&one.conditions));
            return Ok(Confirmed { evaluator, result, withdrawn, varies });
        }
        if is_first_try {
            (evaluator, check.varies) = (with_test(strict), true);
        }
    }
}

struct Check<'a> {
    plan: &'a Plan,
    space: &'a FactorSpace,
    conditioned: bool,
    varies: bool,
    withdrawn: Vec<WithdrawnCutSet>,
    /// The cells of withdrawn cut sets that have been revised.
    refuted: BTreeSet<Set>,
}

impl Check<'_> {
    /// Returns whether new seeds keep every cut set. On the first try they must confirm it.
    fn cut_sets(
        &mut self,
        evaluator: &mut RunEvaluator,
        result: &CutSetSearchResult,
        is_first_try: bool,
    ) -> Result<bool, String> {
        for cut in &result.cuts {
            let (cell, test) = (cell_of(cut, result.protective), evaluator.test());
            let fresh = evaluator.confirm(cell, cut_seeds(self.plan, self.varies))?;
            let seen = cut.support.first().map_or(NO_RUNS, |one| one.finding);
            match Replication::of(&fresh, Verdict::Fail, &test) {
                Replication::Undecided if is_first_try && fresh.runs > 0 => return Ok(false),
                Replication::Refuted if is_first_try || self.refuted.insert(cell) => {
                    let conditions = self.space.conditions(cut.literals);
                    self.withdrawn.retain(|one| one.conditions != conditions);
                    let (seen_share, fresh) = (seen.share(), fresh.share());
                    self.withdrawn.push(WithdrawnCutSet { conditions, seen: seen_share, fresh });
                    if !is_first_try {
                        let mut all = pooled(&test, seen, evaluator.confirm(cell, VARYING_SEEDS)?);
                        if all.verdict == Verdict::Fail {
                            all.verdict = Verdict::Undetermined;
                        }
                        evaluator.revise(cell, all);
                    }
                    return Ok(false);
                }
                _ => {}
            }
        }
        Ok(true)
    }

    /// Returns whether every maximal safe set stays safe, and adds the new seeds to its finding. On
    /// the first try none of them may fail.
    fn safe_sets(
        &self,
        evaluator: &mut RunEvaluator,
        result: &mut CutSetSearchResult,
        is_first_try: bool,
    ) -> Result<bool, String> {
        let count = safe_seeds(self.plan, self.conditioned, !result.cuts.is_empty());
        for safe in &mut result.safe {
            if evaluator.is_revised(safe.cell) {
                continue;
            }
            let (seen, test) = (safe.finding.unwrap_or(NO_RUNS), evaluator.test());
            let fresh = evaluator.confirm(safe.cell, count)?;
            if fresh.hits == 0 {
                let runs = seen.runs + fresh.runs;
                safe.finding = (runs > 0).then_some(Finding { runs, ..seen });
                continue;
            }
            if !is_first_try {
                let fresh = evaluator.confirm(safe.cell, count.max(VARYING_SEEDS))?;
                evaluator.revise(safe.cell, pooled(&test, seen, fresh));
            }
            return Ok(false);
        }
        Ok(true)
    }
}

const NO_RUNS: Finding = Finding { verdict: Verdict::Safe, hits: 0, runs: 0 };

/// Returns the verdict of the runs of the search together with the new ones.
fn pooled(test: &Sprt, seen: Finding, fresh: Finding) -> Finding {
    let (hits, runs) = (seen.hits + fresh.hits, seen.runs + fresh.runs);
    Finding { verdict: test.verdict(hits, runs).unwrap_or(Verdict::Undetermined), hits, runs }
}
