//! Tells how an outage ends. Only an experiment shows that a step ended it.

use super::part::Part;
use super::words;
use crate::wording::{Basis, Sentence, sentence};
use harness_scenario::outcome::ActSpan;
use harness_scenario::outcome::buckets::WIDTH;

impl Part<'_> {
    pub(super) fn end(&self) -> Option<Sentence> {
        let end = self.outage.end as f64;
        let is_at_gap = |two: &[ActSpan]| {
            two[0].end < two[1].start && end > two[0].end - WIDTH as f64 && end <= two[1].start
        };
        let (basis, text) = if !self.outage.has_ended {
            (Basis::Observed, "lasts until the run ends".to_owned())
        } else if self.run.acts.windows(2).any(is_at_gap) {
            (
                Basis::Observed,
                "lasts until its act ends, and is over when the next begins".to_owned(),
            )
        } else {
            let own = self.own?;
            let over = (self.outage.times().end + 1) as f64;
            let steps = self.named_steps(|| own.ended_by.iter());
            let step = steps.into_iter().rfind(|step| step.at < over)?;
            let what = words::link(self.scenario, self.run, &step);
            (Basis::Tested, format!("ends after {what} at {}", self.time(step.at)))
        };
        Some(sentence(basis, format!("{} {text}", self.subject)))
    }
}
