//! The part of a scenario's outcome that tests assert on and take snapshots of.

use std::fmt;
use std::sync::Arc;

use harness_scenario::outcome::event_kind::STEP_NO_EFFECT;
use harness_scenario::outcome::{EventKind, Severity, StepResult, TimelineEntry};
use harness_scenario::{Outcome, Scenario, suggest};

/// The result of [`ScenarioTest::run`](super::ScenarioTest::run).
///
/// It prints as a short log for snapshots: the steps, any lasting damage such as a crash, and the
/// verdict. The log has no digest, seed, Raft terms or request counts.
#[derive(Clone)]
#[non_exhaustive]
pub struct ScenarioOutcome {
    scenario: Arc<Scenario>,
    run: Outcome,
}

impl ScenarioOutcome {
    pub(super) fn new(scenario: Arc<Scenario>, run: Outcome) -> Self {
        ScenarioOutcome { scenario, run }
    }

    /// Returns the worst severity that the run reached.
    pub fn severity(&self) -> Severity {
        self.run.severity
    }

    /// Returns whether there was a partial or total outage, and it ended before the run did.
    pub fn has_recovered(&self) -> bool {
        self.run.outage().is_some_and(|outage| outage.ended.is_some())
    }

    /// Returns the share of a journey's requests that succeeded, from 0 to 1.
    ///
    /// # Panics
    /// Panics if the journey is unknown or sent no requests.
    #[track_caller]
    pub fn success_ratio(&self, journey: &str) -> f64 {
        let journeys = &self.run.journeys;
        let Some(found) = journeys.iter().find(|it| it.name.eq_ignore_ascii_case(journey)) else {
            let help = suggest::allowed(journey, journeys.iter().map(|it| it.name.as_str()));
            panic!("unknown journey `{journey}`; {help}");
        };
        assert!(found.requests > 0, "journey `{journey}` sent no requests; raise its `rate`");
        found.success_ratio
    }

    /// Describes each violation that the checkers found. See
    /// [`allow_violations`](super::ScenarioTest::allow_violations).
    pub fn violations(&self) -> Vec<String> {
        self.run.violations.iter().map(|it| format!("{}: {}", it.checker, it.text)).collect()
    }

    pub(super) fn is_inconclusive(&self) -> bool {
        self.run.violations.is_empty() && !self.run.inconclusive.is_empty()
    }

    /// Returns the logged entries, each with the number of later ones that repeat it.
    fn log(&self) -> Vec<(&TimelineEntry, usize)> {
        let step = |entry: &TimelineEntry| Some(self.run.steps.get(entry.step?)?.id());
        let mut log: Vec<(&TimelineEntry, usize)> = Vec::new();
        for entry in self.run.timeline.iter().filter(|entry| is_logged(&entry.kind)) {
            // An apiserver has one etcd client per resource, and it matters which of them fail.
            let key = (&entry.kind, step(entry), entry.field("client"));
            match log.iter_mut().find(|(it, _)| (&it.kind, step(it), it.field("client")) == key) {
                Some((_, repeats)) => *repeats += 1,
                None => log.push((entry, 0)),
            }
        }
        log
    }

    fn write_verdict(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (run, calendar) = (&self.run, &self.scenario.calendar);
        write!(f, "severity: {}", run.severity.name())?;
        let mut list = |label: &str, lines: Vec<String>| {
            lines.iter().try_for_each(|line| write!(f, "\n{label}: {line}"))
        };
        list("outage", run.outages().iter().map(|it| it.describe(calendar)).collect())?;
        list("control plane", run.downtimes.iter().map(|it| it.describe(calendar)).collect())?;
        list("no effect", run.without_effect(calendar))?;
        let unfinished = run.steps_with(StepResult::Unfinished);
        list("unfinished", unfinished.map(|it| it.describe(calendar)).collect())?;
        list("stopped", run.stopped_rules(calendar))?;
        list("inconclusive", run.inconclusive.clone())?;
        if run.inconclusive.is_empty() {
            list(
                "unchecked",
                run.real_programs.iter().filter_map(|it| it.unchecked.clone()).collect(),
            )?;
        }
        list(
            "no recovery",
            Vec::from_iter(run.operations().and_then(|it| it.stalled_writes.clone())),
        )?;
        list("not exact", Vec::from_iter(run.not_exact().map(str::to_owned)))?;
        list("violation", self.violations())
    }
}

fn is_logged(kind: &str) -> bool {
    match kind {
        // A withheld step was switched off by a setting. The verdict lists steps without effect.
        "step.withheld" | STEP_NO_EFFECT => false,
        _ => kind.starts_with("step.") || EventKind::find(kind).is_some_and(|it| it.is_lasting),
    }
}

impl fmt::Display for ScenarioOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.scenario.name)?;
        for (name, value) in self.run.settings.non_defaults(&self.scenario) {
            write!(f, " {name}={value}")?;
        }
        writeln!(f)?;
        for (entry, repeats) in self.log() {
            let time = self.scenario.calendar.time_and_day(entry.at);
            write!(f, "  {time} {}: {}", entry.actor, entry.text)?;
            if repeats > 0 {
                write!(f, " (and {repeats} more)")?;
            }
            writeln!(f)?;
        }
        self.write_verdict(f)
    }
}

/// The same as `Display`, because the full record of a run has over 100,000 lines.
impl fmt::Debug for ScenarioOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
