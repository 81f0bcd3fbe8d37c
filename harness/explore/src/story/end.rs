//! Finds what may have ended an outage: something shortly before its end that concerns its journeys.

use super::{Basis, Part, chain, words};
use crate::counterfactual::removal::{is_repair, planned};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{ActSpan, TimelineEntry, event_kind as kinds};
use harness_scenario::{Action, ChangeAction, FaultAction};

/// The seconds before the end of an outage in which a step must have acted, unless runs have tested it.
const RECOVERY_MAX: f64 = 60.0;
/// The longest time in seconds that the kubelet waits before it pulls an image again.
const PULL_BACKOFF_MAX: f64 = 300.0;
/// The seconds within which the end of a rule counts as the answer to a step.
const ANSWER_MAX: f64 = 10.0;

/// Something that may have ended an outage.
pub(super) struct Moment {
    at: f64,
    text: String,
    /// The step, if this is its action.
    pub action_of: Option<usize>,
    is_tested: bool,
}

impl Part<'_> {
    /// Returns the predicate of a clause about its end.
    pub(super) fn end(&self) -> (Basis, String) {
        let end = self.outage.end as f64;
        if !self.outage.has_ended {
            return (Basis::Observed, "lasts until the run ends".to_owned());
        }
        let is_at_gap = |two: &[ActSpan]| {
            two[0].end < two[1].start && end > two[0].end - WIDTH as f64 && end <= two[1].start
        };
        if self.run.acts.windows(2).any(is_at_gap) {
            let text = "lasts until its act ends, and is over when the next begins";
            return (Basis::Observed, text.to_owned());
        }
        let moments = self.last_moments();
        let Some(first) = moments.first() else {
            return (Basis::Untested, "ends for a reason that the run does not show".to_owned());
        };
        // Requests count when they begin, so those before a repair can succeed.
        let relation = if first.at < end + 1.0 { "after" } else { "at about the time when" };
        let texts = moments.iter().map(|it| format!("{} at {}", it.text, self.time(it.at)));
        let basis = if first.is_tested { Basis::Tested } else { Basis::Untested };
        (basis, format!("ends {relation} {}", Vec::from_iter(texts).join(", and ")))
    }

    /// Returns the step that has most likely ended it, and the end of a rule that follows.
    pub(super) fn last_moments(&self) -> Vec<Moment> {
        if !self.outage.has_ended {
            return Vec::new();
        }
        let steps = (0..self.run.steps.len()).filter(|n| self.run.steps[*n].result.may_matter());
        let step = steps.flat_map(|n| [self.expiry(n), self.action(n)]).flatten();
        let step = step.max_by(|a, b| a.is_tested.cmp(&b.is_tested).then(a.at.total_cmp(&b.at)));
        let rule =
            self.nearest_entry(|it| [kinds::RULE_ENDED, kinds::RULE_STOPPED].contains(&&*it.kind));
        match (step, rule) {
            (Some(step), Some(rule)) if (step.at..step.at + ANSWER_MAX).contains(&rule.at) => {
                vec![step, rule]
            }
            (Some(step), Some(rule)) if !step.is_tested && rule.at > step.at => vec![rule],
            (Some(one), _) | (_, Some(one)) => vec![one],
            (None, None) => Vec::from_iter(self.nearest_entry(|it| {
                let is_write = chain::is_relevant_write(self.scenario, self.calls, it, self.outage);
                [kinds::POD_STARTED, kinds::NODE_ADDED].contains(&&*it.kind)
                    || (is_write && it.at >= self.earliest())
            })),
        }
    }

    /// Returns the start of the failures that last until its end.
    fn since(&self) -> f64 {
        self.outage.resumed.unwrap_or(self.outage.start) as f64
    }

    /// Returns the time before which a change can be the cause of these failures.
    fn earliest(&self) -> f64 {
        let began = self.since() + WIDTH as f64 + self.scenario.workload.patience.as_secs_f64();
        began.max(self.outage.decided_at(self.scenario)).min(self.outage.end as f64)
    }

    /// Returns the time from which a repair comes too late. Half of the next bucket can fail after an outage.
    fn latest(&self) -> f64 {
        let rest = if self.run.outages.is_empty() { 0 } else { WIDTH / 2 };
        (self.outage.end + rest) as f64 + self.scenario.workload.patience.as_secs_f64()
    }

    fn is_near(&self, at: f64) -> bool {
        self.is_within(at, RECOVERY_MAX)
    }

    /// Whether a time lies in its last seconds.
    fn is_within(&self, at: f64, seconds: f64) -> bool {
        at > self.since().max(self.outage.end as f64 - seconds) && at < self.latest()
    }

    /// Returns the wanted entry that is nearest to its end.
    fn nearest_entry(&self, is_wanted: impl Fn(&TimelineEntry) -> bool) -> Option<Moment> {
        let distance = |it: &TimelineEntry| (it.at - self.outage.end as f64).abs();
        let entries = self.run.timeline.iter().rev();
        let entry = entries
            .filter(|it| is_wanted(it) && self.is_near(it.at) && self.concerns(it))
            .min_by(|a, b| distance(a).total_cmp(&distance(b)))?;
        let text = words::step(self.scenario, self.run, entry);
        Some(Moment { at: entry.at, text, action_of: None, is_tested: false })
    }

    /// Returns the end of the step `n`, if it has a duration.
    fn expiry(&self, n: usize) -> Option<Moment> {
        let (step, entry) = (&self.run.steps[n], chain::announcement(self.run, n)?);
        let action = step.action_in(self.scenario)?;
        let recovery = match action {
            Action::Fault(FaultAction::PullError(..)) => RECOVERY_MAX + PULL_BACKOFF_MAX,
            _ => RECOVERY_MAX,
        };
        let at = step.ended.filter(|at| self.is_within(*at, recovery) && step.error.is_none())?;
        let is_timed = action.to_table().contains_key("duration");
        let text = format!("the {} is over", step.keyword().replace('-', " "));
        (is_timed && self.concerns(&self.run.timeline[entry])).then_some(Moment {
            at,
            text,
            action_of: None,
            is_tested: false,
        })
    }

    /// Returns the last action of the step `n`, if that can have ended it.
    fn action(&self, n: usize) -> Option<Moment> {
        let (step, timeline) = (&self.run.steps[n], &self.run.timeline);
        let all = Vec::from_iter(chain::announcements(self.run, n).map(|n| &timeline[n]));
        let last =
            all.iter().rfind(|it| it.at > self.outage.start as f64 && it.at < self.latest())?;
        let planned = planned(self.scenario, step)?;
        let can_repair = match planned.action {
            _ if is_repair(planned) => last.at > self.since(),
            Action::Fault(_) | Action::Change(ChangeAction::Surge { .. }) => false,
            _ => all[0].at >= self.earliest(),
        };
        // A rollout acts until it ends.
        let acts_until =
            step.ended.map_or(last.at, |at| at.min(self.outage.end as f64).max(last.at));
        let is_tested = self.own.is_some_and(|own| self.is_named(step, own.ended_by.iter()));
        let is_likely =
            self.own.is_none() && can_repair && self.is_near(acts_until) && self.concerns(last);
        let text = words::step(self.scenario, self.run, last);
        (is_tested || is_likely).then_some(Moment {
            at: last.at,
            text,
            action_of: Some(n),
            is_tested,
        })
    }
}
