//! The law of stories: a scenario gets one harmful step among harmless ones, and its story has to name that one.
//!
//! Only a false statement breaks the law. A story that leaves out the step, the reason or the end is incomplete.

use std::path::Path;

use harness_scenario::outcome::{Link, OutagePeriod};
use harness_scenario::{Outcome, Request};

use super::plant::harm;
use super::{Case, Checker, request};
use crate::counterfactual::removal::planned;
use crate::counterfactual::{Plan, explain};
use crate::runs::summary::is_gone;
use crate::runs::{NoProgress, RunCache, Runs};
use crate::story;

/// One case in so many is also explained, which takes about twenty runs.
const EXPLAINED: u64 = 7;

/// Returns the requests of the journeys of an outage that failed in its period.
fn failed_in(outcome: &Outcome, outage: &OutagePeriod) -> u64 {
    let buckets = outcome.journeys.iter().flat_map(|journey| &journey.buckets);
    buckets.filter(|it| (outage.start..outage.end).contains(&it.start)).map(|it| it.failed()).sum()
}

impl Checker<'_> {
    /// Checks the story of the planted case with a number. Returns what it lacks; none if the step did no harm.
    ///
    /// # Errors
    /// A statement of the story is false, or a run fails.
    pub(super) fn story(
        &self,
        number: u64,
        path: &Path,
    ) -> Result<Option<Vec<&'static str>>, String> {
        let request = request(&Case::plant(number), path)?;
        let (scenario, outcome) = (&request.scenario, (self.execute)(&request)?);
        let run = story::summarize(scenario, &outcome);
        let Some(outage) = run.outages.first().or(run.degradation.as_ref()) else {
            return Ok(None);
        };
        let text = String::from_iter(
            story::story(scenario, &run, None).into_iter().map(|it| it.text + " "),
        );
        let failed_without = |switches: &[String]| {
            let mut settings = request.settings.clone();
            for switch in switches {
                settings.set(scenario, &format!("{switch}=off")).map_err(|why| why.to_string())?;
            }
            (self.execute)(&Request { settings, ..request.clone() })
                .map(|other| failed_in(&other, outage))
        };
        let account = outage.account.clone().unwrap_or_default();
        let chain = Vec::from_iter(account.chains.iter().flat_map(|chain| &chain.links));
        let actor = |link: &Link| link.step.map(|n| &*run.steps[n].actor);
        for link in
            chain.iter().copied().chain(&account.end).filter(|it| actor(it) == Some("bystander"))
        {
            let switch =
                link.step.and_then(|n| planned(scenario, &run.steps[n])).map(|step| step.switch());
            if failed_without(switch.as_slice())?.abs_diff(outage.failed) * 10 <= outage.failed {
                return Err(format!(
                    "the story names {}, which is harmless: {text}",
                    switch.unwrap_or_default()
                ));
            }
        }
        if chain.iter().any(|it| actor(it) == Some("repairer"))
            && !chain.iter().any(|it| actor(it) == Some("culprit"))
        {
            return Err(format!("the story takes the repair for the cause: {text}"));
        }
        if number % EXPLAINED == EXPLAINED - 1 {
            let folder = path.with_extension("runs");
            let cache = RunCache::open(&folder, scenario, "laws").map_err(|why| why.to_string())?;
            let plan = Plan {
                settings: request.settings.clone(),
                seed: request.seed,
                target: None,
                pairs: 0,
                timing: false,
            };
            let found = explain(&Runs::new(cache, self.execute, 1, &NoProgress), &plan);
            let _ = std::fs::remove_dir_all(folder);
            let found = found?;
            let causes = match run.outages.len() {
                ..2 => story::preventing_causes(scenario, &run, &found, outage),
                _ => Vec::new(),
            };
            for cause in causes {
                let mut switches = cause.conditions;
                switches
                    .retain(|name| found.changes().any(|it| it.factor == *name && it.to == "off"));
                if !switches.is_empty() && !is_gone(failed_without(&switches)?, outage) {
                    return Err(format!(
                        "requests of that period still fail without {}: {}",
                        switches.join(" and "),
                        found.story.last().map_or("", |it| &it.text)
                    ));
                }
            }
        }
        let (.., repair, reasons) = harm(number);
        let ender = if repair.is_empty() { "culprit" } else { "repairer" };
        let has_end = account.end.iter().any(|it| actor(it).is_none_or(|actor| actor == ender));
        let parts = [
            ("the step", chain.iter().any(|it| actor(it) == Some("culprit"))),
            // The wording itself is under test here. A mismatch does not break the law.
            ("the reason", reasons.iter().any(|it| text.contains(it))),
            ("the end", has_end || !outage.has_ended),
        ];
        Ok(Some(parts.into_iter().filter(|it| !it.1).map(|it| it.0).collect()))
    }
}
