//! Acts, their steps, and the condition under which a step runs.

use std::time::Duration;

use harness_env::WallTime;

use super::{Action, Rule, Settings, SystemKind};

/// The beginning of the name of a step's switch.
pub(super) const SWITCH_PREFIX: &str = "step.";

/// A time window that is simulated without a gap. The wall clock jumps between two acts.
#[derive(Clone, Debug, PartialEq)]
pub struct Act {
    /// Its name, as `--until` takes it.
    pub name: String,
    /// A description.
    pub doc: String,
    /// Its beginning on the wall clock.
    pub starts: WallTime,
    /// Its end.
    pub end: End,
    /// Whether no source documents it.
    pub assumption: bool,
    /// The steps, in order of time.
    pub steps: Vec<Step>,
}

impl Act {
    /// Returns the maximum duration of the act.
    pub fn lasts_at_most(&self) -> Duration {
        match self.end {
            End::At(end) => end.since(self.starts),
            End::Settled { limit, .. } => limit,
        }
    }
}

/// The end of an act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// A time on the wall clock.
    At(WallTime),
    /// The act ends when every step is done and no event has occurred for `quiet`, or after
    /// `limit`.
    Settled {
        /// The time without events.
        quiet: Duration,
        /// The maximum duration of the act.
        limit: Duration,
    },
}

/// An action of the staff, or a fault, at a time.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// Its place among the steps of the file, from 1.
    pub number: usize,
    /// Its time, from the beginning of the act.
    pub at: Duration,
    /// The operator: a team, or a free label such as `chance`.
    pub actor: String,
    /// The action.
    pub action: Action,
    /// How often a fault is injected again.
    pub repeat: Option<Repeat>,
    /// The factor that decides whether the step runs.
    pub factor: Option<String>,
    /// The symptom that a reactive step requires.
    pub symptom: Option<Symptom>,
    /// A description. Events contain it as the reason of an unconditional step.
    pub doc: String,
    /// The conditions, if it is a rule. A rule watches them from its time until the end of the scenario.
    pub rule: Option<Rule>,
}

/// The repetition of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeat {
    /// The time from the beginning of one fault to that of the next.
    pub every: Duration,
    /// The number of faults, including the first.
    pub times: u32,
}

impl Step {
    /// Returns the name of the setting that leaves it out: `step.3`.
    pub fn switch(&self) -> String {
        format!("{SWITCH_PREFIX}{}", self.number)
    }

    /// Returns the condition under which the step runs with `settings`.
    pub fn trigger(&self, settings: &Settings) -> StepTrigger {
        match self.level(settings) {
            _ if settings.level(&self.switch()) == "off" => StepTrigger::Never,
            Some("off") => StepTrigger::Never,
            Some("forced") => StepTrigger::Always,
            _ if self.rule.is_some() => StepTrigger::OnSymptom,
            Some("reactive" | "canary") | None if self.symptom.is_some() => StepTrigger::OnSymptom,
            _ => StepTrigger::Always,
        }
    }

    /// Returns how the step is rolled out with `settings`.
    pub fn rollout_mode(&self, settings: &Settings) -> RolloutMode {
        match self.level(settings) {
            Some("canary") => RolloutMode::Canary,
            _ => RolloutMode::AllAtOnce,
        }
    }

    fn level<'a>(&self, settings: &'a Settings) -> Option<&'a str> {
        self.factor.as_deref().map(|factor| settings.level(factor))
    }
}

/// The condition under which a step runs.
///
/// The operator always checks for the symptom; the trigger only decides whether the step runs.
/// Otherwise the check itself would change the run, and runs could not be reused for other levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepTrigger {
    /// The step runs.
    Always,
    /// The step runs if the operator observes its symptom, or if it is a rule whose condition holds.
    OnSymptom,
    /// The step does not run.
    Never,
}

impl StepTrigger {
    /// Whether the step runs, given the evidence of its symptom.
    pub fn is_met(self, evidence: &[String]) -> bool {
        match self {
            StepTrigger::Always => true,
            StepTrigger::OnSymptom => !evidence.is_empty(),
            StepTrigger::Never => false,
        }
    }
}

/// How a step is rolled out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutMode {
    /// To all instances.
    AllAtOnce,
    /// To one instance first, and to the others only if that one works.
    Canary,
}

/// An observation that calls for an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The alert of a journey fires.
    JourneysFailing,
    /// Proxies send requests to addresses without a pod.
    MeshStale,
    /// The monitor reports a success ratio below a journey's objective.
    ObjectivesMissed,
    /// Pods have been pending for minutes.
    PodsNotStarting,
    /// The apiservers report a node that is not ready.
    NodesLost,
    /// An apiserver does not answer.
    ApiserversSilent,
    /// Proxies log that they cannot read the service discovery.
    DiscoveryFailing,
    /// etcd members do not answer a status request.
    MembersSilent,
}

impl Symptom {
    /// Returns the symptoms that operators of a system can observe.
    pub fn of(system: SystemKind) -> &'static [Symptom] {
        match system {
            SystemKind::Kubernetes => &[
                Symptom::JourneysFailing,
                Symptom::ObjectivesMissed,
                Symptom::MeshStale,
                Symptom::PodsNotStarting,
                Symptom::NodesLost,
                Symptom::ApiserversSilent,
                Symptom::DiscoveryFailing,
            ],
            SystemKind::Standalone => &[Symptom::MembersSilent],
        }
    }

    /// Returns its name in scenario files.
    pub fn name(self) -> &'static str {
        match self {
            Symptom::JourneysFailing => "journeys-failing",
            Symptom::MeshStale => "mesh-stale",
            Symptom::ObjectivesMissed => "objectives-missed",
            Symptom::PodsNotStarting => "pods-not-starting",
            Symptom::NodesLost => "nodes-lost",
            Symptom::ApiserversSilent => "apiservers-silent",
            Symptom::DiscoveryFailing => "discovery-failing",
            Symptom::MembersSilent => "members-silent",
        }
    }
}
