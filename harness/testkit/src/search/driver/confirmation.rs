//! Replays a schedule on our apiserver and on the real control plane, and compares the results.
//!
//! The two generate other names. So a moment whose object has a generated name is counted among all objects with the
//! same pattern: the third event of any pod `web-*`.

use std::sync::Arc;

use serde::Serialize;

use super::builder::OperatorTest;
use crate::search::record::history::Entry;
use crate::search::record::injection::{Injection, Moment, Schedule};
use crate::search::record::result::RunResult;
use crate::search::record::violation::HOST;
use crate::search::report::failure::Failure;
use crate::search::report::findings::Findings;
use crate::search::report::timeline;
use crate::text::without_random;

/// The result of a replay on the real control plane.
#[derive(Clone, Debug, Serialize)]
pub struct Confirmation {
    /// The verdict.
    pub result: ConfirmationResult,
    /// The verdict and its reason, in one line.
    pub text: String,
}

/// Whether the real control plane has the finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfirmationResult {
    /// Both control planes have it.
    Confirmed,
    /// The faults were injected, and the control planes have no finding in common.
    NotConfirmed,
    /// The real control plane did not get the faults, which refutes nothing.
    NotInjected,
}

impl OperatorTest {
    /// Replays a schedule in `model`, and then in this test, which has the real control plane. The findings are those
    /// of this test. There is no confirmation if either cannot run.
    ///
    /// # Errors
    /// `schedule` is not valid.
    #[doc(hidden)]
    pub fn confirm(
        &self,
        model: &OperatorTest,
        schedule: &str,
    ) -> Result<(Findings, Option<Confirmation>), String> {
        let schedule: Schedule = schedule.parse()?;
        let cannot_run =
            |run: &RunResult| run.violation.as_ref().is_some_and(|it| it.check == HOST);
        let (known, _) = model.execute(&schedule);
        if cannot_run(&known) {
            return Ok((Failure::without_faults(&known, 1).into(), None));
        }
        let portable =
            Schedule(schedule.0.iter().map(|it| generalize(it, &known.history)).collect());
        let (run, doubts) = self.execute(&portable);
        let has_begun = doubts.is_some() || schedule.0.is_empty();
        let confirmation = (!cannot_run(&run)).then(|| judge(&known, &run, has_begun));
        let warnings = doubts.unwrap_or_default();
        let findings = match &run.violation {
            Some(_) if has_begun => {
                Findings { warnings, ..Failure::new(&run, &schedule, 2, None).into() }
            }
            Some(_) => Failure::without_faults(&run, 1).into(),
            None => {
                let timeline = Some(timeline::describe(&run));
                Findings { timeline, state: run.state, warnings, ..Findings::default() }
            }
        };
        Ok((findings, confirmation))
    }

    /// Returns the run of a schedule and the warnings about those without faults, or else the one of those that fails.
    fn execute(&self, schedule: &Schedule) -> (RunResult, Option<Vec<String>>) {
        match self.case.learn(&self.settings).map(Arc::new) {
            Ok(expected) => (
                self.case.run(&self.settings, schedule, &expected),
                Some(self.case.doubts(&expected)),
            ),
            Err(run) => (*run, None),
        }
    }
}

/// Names the moment of an injection by the pattern of its object.
fn generalize(injection: &Injection, history: &[Entry]) -> Injection {
    let moment = &injection.moment;
    let pattern = Moment { object: without_random(&moment.object), ..moment.clone() };
    match history.iter().filter(|it| it.fits(&pattern)).position(|it| it.is_at(moment)) {
        Some(index) => {
            Injection { fault: injection.fault, moment: Moment { number: index + 1, ..pattern } }
        }
        None => injection.clone(),
    }
}

fn judge(known: &RunResult, real: &RunResult, has_begun: bool) -> Confirmation {
    use ConfirmationResult::{Confirmed, NotConfirmed, NotInjected};
    let obstacle = match (real.missed.first(), real.idle_faults().next()) {
        _ if !has_begun => Some("the test fails there without any fault".to_owned()),
        (Some(missed), _) => Some(format!("the moment of `{missed}` was never reached there")),
        (None, idle) => idle.map(|it| format!("`{it}` had no effect there")),
    };
    let (result, text) = match (&known.violation, &real.violation, obstacle) {
        (Some(known), Some(real), _)
            if has_begun && !known.symptoms.is_disjoint(&real.symptoms) =>
        {
            (Confirmed, "confirmed: the real control plane has the same finding".to_owned())
        }
        (_, _, Some(why)) => {
            (NotInjected, format!("the fault cannot be injected on the real control plane: {why}"))
        }
        (known, real, None) => {
            let why = match (known, real) {
                (Some(known), Some(_)) => {
                    format!(
                        "the real control plane has a different finding from this one: {}",
                        known.title
                    )
                }
                (Some(known), None) => {
                    format!("only the simulated control plane has this finding: {}", known.title)
                }
                (None, Some(_)) => "only the real control plane has a finding".to_owned(),
                (None, None) => "the schedule passes on both control planes".to_owned(),
            };
            (NotConfirmed, format!("not confirmed: {why}"))
        }
    };
    Confirmation { result, text }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::search::record::history::{History, Kind, Request, Sender};
    use crate::search::record::violation::Violation;

    fn run(schedule: &Schedule, objects: &[&str], check: Option<&str>) -> RunResult {
        let mut history = History::new(schedule);
        for object in objects {
            let (index, _) = history.add(
                Duration::ZERO,
                Sender::default(),
                "PUT",
                object,
                Kind::Request(Request::default()),
            );
            history.entries[index].has_effect = true;
        }
        let violation = check.map(|it| Violation::new(it, "title", Vec::new()));
        RunResult {
            missed: history.pending().to_vec(),
            history: history.entries,
            violation,
            ..RunResult::default()
        }
    }

    #[test]
    fn moment_with_a_generated_name_occurs_under_other_names() {
        let schedule: Schedule = "kill@PUT pods/d/web-bbbbb#2".parse().expect("a schedule");
        let ours = run(
            &schedule,
            &["pods/d/web-bbbbb", "pods/d/web-ccccc", "pods/d/db", "pods/d/web-bbbbb"],
            None,
        );
        let portable = Schedule(vec![generalize(&schedule.0[0], &ours.history)]);
        assert_eq!(portable.to_string(), "kill@PUT pods/d/web-*#3");
        let real = run(
            &portable,
            &["pods/d/web-xxxxx", "pods/d/db", "pods/d/web-zzzzz", "pods/d/web-xxxxx"],
            None,
        );
        assert_eq!(real.history.iter().position(|it| it.fault.is_some()), Some(3));
    }

    #[test]
    fn only_a_common_symptom_confirms_and_a_missed_moment_refutes_nothing() {
        let schedule: Schedule = "kill@PUT a".parse().expect("a schedule");
        let known = run(&schedule, &["a"], Some("one"));
        for (object, check, has_begun, expected) in [
            ("a", Some("one"), true, ConfirmationResult::Confirmed),
            ("a", Some("two"), true, ConfirmationResult::NotConfirmed),
            ("a", None, true, ConfirmationResult::NotConfirmed),
            ("b", None, true, ConfirmationResult::NotInjected),
            ("b", Some("one"), false, ConfirmationResult::NotInjected),
        ] {
            assert_eq!(
                judge(&known, &run(&schedule, &[object], check), has_begun).result,
                expected
            );
        }
    }
}
