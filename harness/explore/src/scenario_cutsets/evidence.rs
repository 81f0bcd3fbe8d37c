//! States what the runs of a search show, in the same words for every kind of output.

use super::condition::{self, Condition};
use super::search::{CutSet, CutSetSearchReport, SafeSetReport, WithdrawnCutSet};
use harness_analysis::cutsets::{CutSetSearchResult, Replication, SearchEnd};
use harness_analysis::stats::{Interval, wilson};

/// The number of withdrawn cut sets, and that of undecided cells, in a description.
const LISTED_MAX: usize = 5;

impl CutSet {
    /// Describes its conditions.
    pub fn describe_conditions(&self) -> String {
        match self.conditions.is_empty() {
            true => "none of the searched factors is needed".to_owned(),
            false => condition::all(&self.conditions),
        }
    }

    /// Describes what its new seeds show.
    pub fn describe_replication(&self) -> &'static str {
        match self.replication {
            Replication::Confirmed if self.fresh.hits < self.fresh.runs => {
                "confirmed as a risk, but not sufficient: the outcome also depends on the seed"
            }
            Replication::Undecided => "neither confirmed nor refuted",
            other => other.name(),
        }
    }

    /// Describes how often it fails.
    pub fn describe_evidence(&self) -> String {
        let (seen, fresh, held) = (self.seen, self.fresh, self.describe_replication());
        format!("fails for {seen} in the search, and {fresh} of new seeds: {held}")
    }
}

impl SafeSetReport {
    /// Describes the seeds that were tried in vain for the rare event. Later seeds can still have it.
    pub fn describe_missing_event(&self) -> Option<String> {
        let (seeds, share) = self.seeds_without_event.map(|seeds| (seeds, wilson(0, seeds)))?;
        Some(format!(
            "none of the first {seeds} seeds has the rare event, so its estimated probability is {share}"
        ))
    }
}

impl CutSetSearchReport {
    /// Describes conditions: `sale + cpu=300m + no backup`.
    pub fn describe_conditions(&self, conditions: &[Condition]) -> String {
        match conditions.is_empty() {
            true => "none of the searched factors is needed".to_owned(),
            false => condition::all_of(&self.factors, conditions),
        }
    }

    /// Describes the changes that break conditions: `without sale, with cpu=2`.
    pub fn describe_changes(&self, conditions: &[Condition]) -> String {
        condition::changes_of(&self.factors, conditions)
    }

    /// Returns the share of failures of the maximal safe set with the highest upper bound.
    pub fn weakest_safe_share(&self) -> Option<Interval> {
        self.safe.iter().filter_map(|safe| safe.seen).max_by(|a, b| a.high.total_cmp(&b.high))
    }

    /// Describes the cells: how many have which verdict, and what the verdicts mean.
    pub fn describe_cells(&self) -> String {
        let CutSetSearchResult { verdicts, open, ended, .. } = &self.result;
        let evaluated = verdicts.fail + verdicts.safe + verdicts.undetermined;
        let open = match open {
            Some(0) => "all others inferred".to_owned(),
            Some(1) => "1 remains open".to_owned(),
            Some(open) => format!("{open} remain open"),
            None => "an unknown number remains open".to_owned(),
        };
        let budget =
            if *ended == SearchEnd::OutOfBudget { ", because the budget ran out" } else { "" };
        let mut text = format!(
            "Cells: {evaluated} evaluated, {} fail, {} safe, {} undecided; {open}{budget}.",
            verdicts.fail, verdicts.safe, verdicts.undetermined
        );
        if let Some(share) = self.weakest_safe_share() {
            text += &format!(
                " A safe cell can still fail: the least certain maximal safe set fails for \
                 {share} of the seeds."
            );
        }
        if self.varies {
            text += " The outcome varies between seeds, so the search used more seeds.";
        }
        if let Some(test) = self.test {
            text += &format!(" {}.", test.bounds());
        }
        let barriers = self.result.protective.iter().filter_map(|n| self.factors.get(n));
        let barriers: Vec<&str> = barriers.map(|factor| factor.name.as_str()).collect();
        if !barriers.is_empty() {
            text += &format!(" Treated as barriers: {}.", barriers.join(", "));
        }
        text + " Ranges are 95 % confidence intervals. Inferred cells assume that adding a \
                harmful factor never prevents the failure."
    }

    /// Describes what the cut sets leave out: withdrawn ones, undecided cells and fixed steps.
    pub fn describe_limits(&self) -> Vec<String> {
        let withdrawn = self.withdrawn.iter().take(LISTED_MAX).map(|WithdrawnCutSet { conditions, seen, fresh }| {
            let all = condition::all_of(&self.factors, conditions);
            format!("withdrawn: {all}, which failed for {seen} in the search and {fresh} of new seeds")
        });
        let mut cells: Vec<_> =
            self.result.pending.iter().filter(|one| one.finding.runs > 0).collect();
        cells.sort_by_key(|one| (one.cell ^ self.result.protective).len());
        let more = cells.len().saturating_sub(LISTED_MAX);
        let undecided = cells.into_iter().take(LISTED_MAX).map(|one| {
            let names = one.cell.iter().filter_map(|n| self.factors.get(n));
            let names: Vec<&str> = names.map(|factor| factor.name.as_str()).collect();
            let names = if names.is_empty() { "no factor".to_owned() } else { names.join(" + ") };
            format!("undecided: {names} fails for {} of the seeds", one.finding.share())
        });
        let mut lines: Vec<String> = withdrawn.chain(undecided).collect();
        if more > 0 {
            lines.push(format!("undecided: {more} larger combinations"));
        }
        if !self.fixed_steps.is_empty() {
            lines.push(format!(
                "not varied, so present in every cell: {}; to vary them, list them in --factors",
                self.fixed_steps.join(", ")
            ));
        }
        lines
    }

    /// Withdraws the cut sets that their new seeds refute, and all that was derived from them. Files
    /// of earlier releases have such cut sets.
    pub fn withdraw_refuted(&mut self) {
        let is_refuted = |cut: &CutSet| cut.replication == Replication::Refuted;
        if !self.cuts.iter().any(is_refuted) {
            return;
        }
        let mut refuted = self.cuts.iter().map(is_refuted);
        self.result.cuts.retain(|_| refuted.next() != Some(true));
        for CutSet { conditions, seen, fresh, .. } in
            self.cuts.extract_if(.., |cut| is_refuted(cut))
        {
            self.withdrawn.push(WithdrawnCutSet { conditions, seen, fresh });
        }
        (self.fixes, self.dividends, self.shapley) = (Vec::new(), Vec::new(), Vec::new());
        self.result.open = None;
    }
}
