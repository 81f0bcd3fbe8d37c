//! Checks laws that hold for every scenario, on scenario files that are drawn from the whole grammar.
//!
//! The built-in scenarios show that the simulation is right about a few incidents. The laws need no known answer,
//! so they also reach combinations of steps that no test has. A broken law is a defect of anatomy, and not a
//! finding about etcd or Kubernetes. Its case is shrunk by single edits until each of them mends the law.

mod case;
mod draw;
mod draw_clients;
mod draw_platform;
mod draw_rules;
mod draw_steps;
mod figures;
mod plant;
mod plant_pairs;
mod reasons;
mod recovery;
mod severity;
mod steps;
mod stories;
#[cfg(test)]
mod tests;
pub mod views;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use harness_scenario::{Outcome, Request, Source};

pub use case::Case;

use crate::runs::Execute;

/// The largest number of cases that the shrinking of one case checks.
const SHRINK_CHECKS_MAX: usize = 80;

/// A statement about every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Law {
    /// The run ends without a panic.
    Ends,
    /// The checkers of histories find no violation.
    NoViolation,
    /// The severity follows from the journeys in the JSON.
    Severity,
    /// Each step has an effect, or is listed with the reason why it has none.
    StepsAccounted,
    /// Minutes after the last fault, the kernels hold no leftover sockets.
    NoLeftoverSockets,
    /// Minutes after the last fault, every journey succeeds and the control plane serves.
    Recovers,
    /// A step without effect changes neither the severity nor the candidates for causes.
    IdleStep,
    /// A second run in another process has the same digest.
    OneDigest,
    /// The printed replay command, given to `sh`, reproduces the digest.
    Replays,
    /// Every failed request has a reason and a place.
    Reasons,
    /// No apiserver runs while the verdict says so.
    Downtimes,
    /// The story of a planted step names no harmless one, and its tested sentences agree with their runs.
    TrueStory,
    /// That story has the step, the reason and the end. This one is only counted, and never broken.
    CompleteStory,
    /// As `TrueStory`, for two planted steps that are harmful only together.
    TruePair,
    /// `explain` names both steps. This is only counted.
    BothCauses,
    /// It also has their mechanism and the end. This is only counted.
    CompletePair,
    /// The screen, `--verbose`, Markdown and HTML show the same times, durations and counts.
    ViewsAgree,
    /// No outage ends before the step that is said to end it.
    EndsAfterFix,
    /// An outage starts in its first failing interval, and has recovered only after a minute within the objectives.
    OutageEdges,
}

impl Law {
    /// The laws of every run, in the order in which they are checked.
    pub const ALL: [Law; 14] = [
        Law::Ends,
        Law::NoViolation,
        Law::Severity,
        Law::StepsAccounted,
        Law::NoLeftoverSockets,
        Law::Recovers,
        Law::IdleStep,
        Law::OneDigest,
        Law::Replays,
        Law::Reasons,
        Law::Downtimes,
        Law::ViewsAgree,
        Law::EndsAfterFix,
        Law::OutageEdges,
    ];

    /// The laws of stories. They have a case of their own for each number.
    pub const OF_STORIES: [Law; 2] = [Law::TrueStory, Law::CompleteStory];

    /// The laws of planted pairs, each stricter than the one before.
    pub const OF_PAIRS: [Law; 3] = [Law::TruePair, Law::BothCauses, Law::CompletePair];

    /// Returns the law as a sentence.
    pub fn describe(self) -> &'static str {
        match self {
            Law::Ends => "the run ends without a panic",
            Law::NoViolation => "the checkers find no violation",
            Law::Severity => "the severity follows from the journeys",
            Law::StepsAccounted => "each step has an effect or is listed as having none",
            Law::NoLeftoverSockets => "no socket outlives the faults",
            Law::Recovers => "every journey succeeds again after the faults",
            Law::IdleStep => "a step without effect changes neither severity nor candidates",
            Law::OneDigest => "a second run has the same digest",
            Law::Replays => "the replay command reproduces the digest",
            Law::Reasons => "every failed request has a reason and a place",
            Law::Downtimes => "no apiserver runs while the verdict says so",
            Law::ViewsAgree => "all views show the same times, durations and counts",
            Law::EndsAfterFix => "no outage ends before the step that is said to end it",
            Law::OutageEdges => {
                "an outage starts with its failures, and recovers with its objectives"
            }
            Law::TrueStory => "the story of a planted step says nothing false",
            Law::TruePair => "the explanation of a planted pair says nothing false",
            Law::BothCauses => "that explanation names both causes (only counted)",
            Law::CompletePair => "it also gives their mechanism and the end (only counted)",
            Law::CompleteStory => {
                "that story names the step, the reason and the end (only counted)"
            }
        }
    }
}

/// A law that a case breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The law.
    pub law: Law,
    /// The observation that contradicts it.
    pub evidence: String,
}

/// The result of one law for one run: whether it applies, or the observation that contradicts it.
type Finding = Result<bool, String>;

/// Gives a command to `sh`, in which `anatomy` is this program, and returns all its output.
pub type Shell<'a> = dyn Fn(&str) -> String + Sync + 'a;

/// Checks cases.
#[derive(Clone, Copy)]
pub struct Checker<'a> {
    /// Executes a run.
    pub execute: &'a Execute<'a>,
    /// Executes a replay command.
    pub shell: &'a Shell<'a>,
}

impl Checker<'_> {
    /// Checks the laws up to `last`, and returns those that apply to the case. The file `path` must be free: it
    /// holds the scenario for the replay command meanwhile.
    ///
    /// # Errors
    /// The first broken law.
    pub fn check(
        &self,
        case: &Case,
        path: &Path,
        last: Law,
        render: views::Render,
    ) -> Result<BTreeSet<Law>, Broken> {
        let ends = |evidence| Broken { law: Law::Ends, evidence };
        let request = request(case, path).map_err(ends)?;
        let outcome = (self.execute)(&request).map_err(ends)?;
        let mut replayed = None;
        let mut replay =
            || replayed.get_or_insert_with(|| self.replay(case, path, &request, &outcome)).clone();
        let mut applied = BTreeSet::new();
        for law in Law::ALL.into_iter().filter(|law| *law <= last) {
            let finding = match law {
                Law::Ends => Ok(true),
                Law::NoViolation => no_violation(&outcome),
                Law::Severity => severity::check(&request.scenario, &outcome),
                Law::StepsAccounted => steps::are_accounted(&request.scenario, &outcome),
                Law::NoLeftoverSockets => {
                    recovery::no_leftover_sockets(&request.scenario, &outcome)
                }
                Law::Recovers => recovery::recovers(&request.scenario, &outcome),
                Law::IdleStep => match case.with_extra() {
                    None => Ok(false),
                    Some((case, act, number)) => self::request(&case, path).and_then(|other| {
                        let index = steps::index_among_rules(&other.scenario, &act, number);
                        steps::idle_step(&outcome, &(self.execute)(&other)?, &act, index)
                    }),
                },
                // The replay is the second run. A third one tells which of the two laws its failure breaks.
                Law::OneDigest => replay().or_else(|_| self.same_digest(&request, &outcome)),
                Law::Replays => replay(),
                Law::Reasons => reasons::are_complete(&outcome),
                Law::Downtimes => reasons::none_runs_while_down(&outcome),
                Law::ViewsAgree => {
                    let pages = render(&request.scenario, &outcome, None);
                    figures::views_agree(&request.scenario, &outcome, &pages)
                }
                Law::EndsAfterFix => figures::ends_after_its_fix(&request.scenario, &outcome, &[]),
                Law::OutageEdges => figures::edges_are_true(&request.scenario, &outcome),
                Law::TrueStory
                | Law::CompleteStory
                | Law::TruePair
                | Law::BothCauses
                | Law::CompletePair => Ok(false),
            };
            if finding.map_err(|evidence| Broken { law, evidence })? {
                applied.insert(law);
            }
        }
        Ok(applied)
    }

    /// Checks the laws of stories on the planted case with a number. Returns those that hold, and what the story lacks.
    ///
    /// # Errors
    /// The story says something false.
    pub fn check_story(
        &self,
        number: u64,
        path: &Path,
        render: views::Render,
    ) -> Result<(&'static [Law], Vec<&'static str>), Broken> {
        self.story(number, path, render)
            .map_err(|evidence| Broken { law: Law::TrueStory, evidence })
    }

    /// As [`Checker::check_story`], for the planted pair with a number.
    ///
    /// # Errors
    /// The story or the explanation says something false.
    pub fn check_pair(
        &self,
        number: u64,
        path: &Path,
        render: views::Render,
    ) -> Result<(&'static [Law], Vec<&'static str>), Broken> {
        self.pair(number, path, render).map_err(|evidence| Broken { law: Law::TruePair, evidence })
    }

    /// Returns a case that breaks the same law and has no step, factor or journey to spare.
    pub fn shrink(
        &self,
        mut case: Case,
        mut broken: Broken,
        path: &Path,
        render: views::Render,
    ) -> (Case, Broken) {
        let (mut checks, mut passing) = (0, Vec::new());
        'smaller: loop {
            for simpler in case.simpler() {
                if checks == SHRINK_CHECKS_MAX
                    || passing.contains(&simpler)
                    || request(&simpler, path).is_err()
                {
                    continue;
                }
                checks += 1;
                match self.check(&simpler, path, broken.law, render) {
                    Err(again) if again.law == broken.law => {
                        (case, broken) = (simpler, again);
                        continue 'smaller;
                    }
                    _ => passing.push(simpler),
                }
            }
            let whole = case.with_extra().filter(|_| broken.law == Law::IdleStep);
            return (whole.map_or(case, |(case, ..)| case), broken);
        }
    }

    fn same_digest(&self, request: &Request, outcome: &Outcome) -> Finding {
        let again = (self.execute)(request)?.digest;
        (again == outcome.digest).then_some(true).ok_or(format!("{}, then {again}", outcome.digest))
    }

    fn replay(&self, case: &Case, path: &Path, request: &Request, outcome: &Outcome) -> Finding {
        std::fs::write(path, case.text())
            .map_err(|error| format!("{}: {error}", path.display()))?;
        let command = outcome.replay(&request.scenario) + " --json=-";
        let output = (self.shell)(&command);
        let _ = std::fs::remove_file(path);
        // Warnings can precede or follow the JSON.
        let is_same = output.match_indices('{').any(|(start, _)| {
            let mut values = serde_json::Deserializer::from_str(&output[start..]).into_iter();
            let result: Option<serde_json::Value> = values.next().and_then(Result::ok);
            result.is_some_and(|it| it["same"] == true && it["digest"] == outcome.digest)
        });
        is_same.then_some(true).ok_or(format!("`{command}` prints: {}", output.trim()))
    }
}

/// Returns the request for the run of a case whose file is `path`.
fn request(case: &Case, path: &Path) -> Result<Request, String> {
    let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let file = path.display().to_string();
    let source = Source { name, found_by: file.clone(), file, text: case.text() };
    let scenario = Arc::new(source.parse().map_err(|error| error.to_string())?);
    let mut settings = scenario.defaults();
    for given in case.settings() {
        settings.set(&scenario, given).map_err(|error| error.to_string())?;
    }
    let seed = scenario.seed;
    Ok(Request::new(scenario, settings, seed))
}

fn no_violation(outcome: &Outcome) -> Finding {
    match outcome.violations.first() {
        // These reads are stale by design.
        _ if outcome.settings.level("reads") == "serializable" => Ok(false),
        Some(violation) => Err(format!("{}: {}", violation.checker, violation.text)),
        None => Ok(true),
    }
}
