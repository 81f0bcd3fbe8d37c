//! Tells what has ended an outage: the end of the state behind its last failures, or a step that runs have tested.

use super::part::Part;
use super::{chain, words};
use crate::wording::Basis;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{ActSpan, Link};

impl Part<'_> {
    /// Returns the clauses about its end; none if the run does not show why it ended.
    pub(super) fn end(&self) -> Option<(Basis, Vec<String>)> {
        let end = self.outage.end as f64;
        if !self.outage.has_ended {
            return Some((Basis::Observed, vec!["lasts until the run ends".to_owned()]));
        }
        let is_at_gap = |two: &[ActSpan]| {
            two[0].end < two[1].start && end > two[0].end - WIDTH as f64 && end <= two[1].start
        };
        if self.run.acts.windows(2).any(is_at_gap) {
            let text = "lasts until its act ends, and is over when the next begins";
            return Some((Basis::Observed, vec![text.to_owned()]));
        }
        let (basis, links) = self.last_links();
        // Requests count when they begin, so those before a repair can succeed.
        let relation =
            if links.first()?.at < end + 1.0 { "after" } else { "at about the time when" };
        let describe = |link: &Link| {
            format!("{} at {}", words::link(self.scenario, self.run, link), self.time(link.at))
        };
        let mut clauses = Vec::from_iter(links.iter().map(describe));
        clauses[0] = format!("ends {relation} {}", clauses[0]);
        Some((basis, clauses))
    }

    /// Returns the change that has ended it, and the end of the state that follows.
    fn last_links(&self) -> (Basis, Vec<Link>) {
        let (run, mut recorded) =
            (self.run, self.account().map(|it| it.end.clone()).unwrap_or_default());
        let is_inferred =
            self.account().is_some_and(|it| it.chains.iter().any(|chain| chain.is_inferred))
                || recorded.iter().any(|link| link.kind == Link::AVOIDED);
        if is_inferred && self.causes.is_some() {
            // If the runs have taken a guessed fault out of the chains, its end is not told either.
            let chains = self.chains(&[]);
            let is_told = |n| chains.iter().flat_map(|it| &it.1).any(|link| link.step == Some(n));
            recorded.retain(|link| link.is_action() || link.step.is_none_or(is_told));
        }
        let Some(own) = self.own else {
            let has_rivals = recorded.iter().filter(|link| link.is_action()).count() > 1;
            return (
                if is_inferred || has_rivals { Basis::Untested } else { Basis::Observed },
                recorded,
            );
        };
        let ends = |n: usize| self.is_named(&run.steps[n], own.ended_by.iter());
        if recorded.iter().any(|link| link.is_action() && link.step.is_some_and(ends)) {
            recorded.retain(|link| !link.is_action() || link.step.is_some_and(ends));
            return (Basis::Tested, recorded);
        }
        let latest =
            (self.outage.end + WIDTH) as f64 + self.scenario.workload.patience.as_secs_f64();
        let tested =
            (0..run.steps.len()).filter(|n| ends(*n)).flat_map(|n| chain::announcements(run, n));
        let tested = tested
            .filter(|n| (self.outage.start as f64..latest).contains(&run.timeline[*n].at))
            .max();
        if let Some(entry) = tested {
            // The step is needed, but can have waited long for the end of a fault or for a pod.
            let step = chain::link_of(run, entry);
            recorded.retain(|link| !is_inferred && !link.is_action() && link.at > step.at);
            recorded.insert(0, step);
            return (Basis::Tested, recorded);
        }
        // Without such a step the outage has ended just as well.
        recorded.retain(|link| !link.is_action());
        (if is_inferred { Basis::Untested } else { Basis::Observed }, recorded)
    }
}
