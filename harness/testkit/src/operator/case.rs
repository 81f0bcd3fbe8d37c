//! The test of an operator as the search sees it: what it consists of, and what its runs without faults teach.

use std::sync::Arc;
use std::time::Duration;

use super::connections::{Program, program};
use super::deletions::{self, Deletions};
use super::director::Timing;
use super::end_state::{Difference, EndState};
use super::host::Hosting;
use super::installer::{self, Account};
use super::manifests::Manifests;
use super::mirror::ObjectCheck;
use super::outside::Outside;
use super::pattern::Pattern;
use super::permissions::{self, Permission};
use super::rewrites::{self, Rewritten};
use super::single_run::{self, Findings, Purpose};
use super::stage::Stage;
use super::tolerance::Tolerance;
use super::{faults, variation, webhooks};
use crate::search::{Coverage, Entry, Fault, HOST, RunResult, Schedule, Settings, Subject};
use crate::service::ClientSettings;

/// An operator with its workload, its checks and the size of its cluster.
#[derive(Clone)]
pub struct Operator {
    pub(crate) hosting: Arc<dyn Hosting>,
    /// The number of replicas that always run.
    pub(crate) replicas: u8,
    pub(crate) nodes: u8,
    pub(crate) client: ClientSettings,
    pub(crate) installed: Manifests,
    pub(crate) account: Option<Account>,
    pub(crate) webhooks: Option<webhooks::Handler>,
    pub(crate) outside: Vec<Outside>,
    pub(crate) workload: Vec<Step>,
    pub(crate) checks: Vec<(String, Check)>,
    pub(crate) always: Vec<(String, ObjectCheck)>,
    pub(crate) ignored: Vec<Pattern>,
    /// The general checks that are switched off.
    pub(crate) skipped: Vec<&'static str>,
}

/// A step of the workload.
#[derive(Clone)]
pub(crate) enum Step {
    Function(Program),
    Apply(Manifests),
    Delete(Manifests),
}

/// A check of the end state.
#[derive(Clone)]
pub(crate) enum Check {
    Function(Program),
    Objects(ObjectCheck),
}

impl Check {
    /// Returns the program that executes the check now.
    pub fn program(&self, stage: &Stage) -> Program {
        match self.clone() {
            Check::Function(program) => program,
            Check::Objects(check) => {
                let objects = stage.mirror.lock().objects.clone();
                program(move |_| std::future::ready(check(&objects)))
            }
        }
    }
}

/// What the runs without faults have shown.
#[derive(Clone, Default)]
pub struct Expected {
    /// The states in which a run may end.
    states: Vec<EndState>,
    /// The time at which the first run has reached one of them. Until then, moments of faults can occur.
    pub(crate) at: Duration,
    /// The time that the program needs after the workload.
    pub(crate) span: Duration,
    pub(crate) tolerance: Tolerance,
    pub(crate) deletions: Deletions,
    pub(crate) rewritten: Rewritten,
    permissions: Vec<Permission>,
    /// Whether the runs need tokio's driver of signals, which makes them slower.
    pub(crate) waits_for_signals: bool,
}

impl Expected {
    /// Returns the expected state that is most like `state`, and the differences.
    pub(crate) fn nearest(&self, state: &EndState) -> (&EndState, Vec<Difference>) {
        let compared = self.states.iter().map(|it| (it, state.differences(it, &self.tolerance)));
        compared
            .min_by_key(|(_, differences)| differences.len())
            .expect("the first run has a state")
    }

    /// Accepts the deletions and the repeated writes of a run without faults.
    fn add_history(&mut self, run: &RunResult, findings: &Findings) {
        let Some(end) = &findings.end else { return };
        for (group, count) in
            deletions::count(&findings.changes, &run.history, end, &self.tolerance)
        {
            let allowed = self.deletions.entry(group).or_default();
            *allowed = count.max(*allowed);
        }
        self.rewritten.extend(rewrites::collect(&findings.changes, end, &self.tolerance));
    }
}

impl Operator {
    pub(crate) fn new(hosting: Arc<dyn Hosting>) -> Self {
        Operator {
            hosting,
            replicas: 1,
            nodes: 0,
            client: ClientSettings::kube(5),
            installed: Manifests::default(),
            account: None,
            webhooks: None,
            outside: Vec::new(),
            workload: Vec::new(),
            checks: Vec::new(),
            always: Vec::new(),
            ignored: Vec::new(),
            skipped: Vec::new(),
        }
    }

    /// Returns whether a general check is on.
    pub(crate) fn has(&self, check: &str) -> bool {
        !self.skipped.contains(&check)
    }

    /// Returns the service account of the operator; `None` if it may do everything.
    pub(crate) fn account(&self) -> Result<Option<Account>, String> {
        self.account
            .clone()
            .map_or_else(|| installer::find_account(&self.installed.objects), |it| Ok(Some(it)))
    }

    /// Returns whether the manifests have webhooks that the operator serves.
    pub(crate) fn has_webhooks(&self) -> bool {
        (self.webhooks.is_some() || self.hosting.serves_webhooks())
            && self.installed.objects.iter().any(webhooks::is_configuration)
    }

    fn run_without_faults(
        &self,
        settings: &Settings,
        expected: &Expected,
        purpose: Purpose,
    ) -> (RunResult, Findings) {
        single_run::run(self, settings, &Schedule::default(), &Arc::new(expected.clone()), purpose)
    }
}

impl Subject for Operator {
    type Expected = Expected;

    fn learn(&self, settings: &Settings) -> Result<Expected, Box<RunResult>> {
        let tolerance = Tolerance { ignored: self.ignored.clone(), ..Tolerance::default() };
        let mut expected = Expected { tolerance, ..Expected::default() };
        let (mut run, mut first) = self.run_without_faults(settings, &expected, Purpose::First);
        if run
            .violation
            .as_ref()
            .is_some_and(|it| it.check == HOST && it.title.contains("in the simulator"))
        {
            // Only a backtrace can tell the wait for a signal from other refused calls, and it may lack names.
            expected.waits_for_signals = true;
            (run, first) = self.run_without_faults(settings, &expected, Purpose::First);
        }
        let Some(observed) = first.observed.take().filter(|_| run.violation.is_none()) else {
            return Err(Box::new(run));
        };
        (expected.states, expected.at, expected.span) =
            (observed.states, observed.at, observed.span);
        expected.tolerance.periodic = first.periodic.clone();
        let account = self.account().ok().flatten();
        expected.permissions = account
            .map(|it| permissions::granted(&self.installed.objects, &it))
            .unwrap_or_default();
        let mut runs = vec![(run, first)];
        for (number, timing) in (1..).zip([Timing::Usual, Timing::Slow, Timing::Late]) {
            let settings =
                Settings { seed: settings.seed.wrapping_add(number), ..settings.clone() };
            let (run, findings) =
                self.run_without_faults(&settings, &expected, Purpose::Variation(timing));
            let Some(end) = findings.end.as_ref().filter(|_| run.violation.is_none()) else {
                continue;
            };
            let nearest = expected.nearest(end).0.clone();
            match timing {
                Timing::Usual => variation::learn_random(&mut expected.tolerance, &nearest, end),
                _ => {
                    variation::learn_timing(&mut expected.tolerance, &nearest, end, &findings.given)
                }
            }
            // A slow program is the one that acts on an old cache, so its deletions can be the bug.
            if timing != Timing::Slow && expected.nearest(end).1.is_empty() {
                runs.push((run, findings));
            }
        }
        runs.iter().for_each(|(run, findings)| expected.add_history(run, findings));
        Ok(expected)
    }

    fn run(&self, settings: &Settings, schedule: &Schedule, expected: &Arc<Expected>) -> RunResult {
        let run = single_run::run(self, settings, schedule, expected, Purpose::Test).0;
        RunResult {
            used_permissions: permissions::used(&expected.permissions, &run.history),
            ..run
        }
    }

    fn allows(&self, fault: Fault) -> bool {
        match fault {
            Fault::SecondReplica => self.replicas == 1,
            Fault::Terminate => self.hosting.has_signals(),
            _ => true,
        }
    }

    fn faults(&self, settings: &Settings, history: &[Entry]) -> Vec<Vec<Fault>> {
        let (nodes, has_webhooks, is_chosen) =
            (self.nodes, self.has_webhooks(), settings.has_chosen_faults);
        faults::offer(history, &faults::Setting { nodes, has_webhooks, is_chosen })
    }

    fn describe(&self, expected: &Expected, coverage: &mut Coverage) {
        coverage.summary.random = expected.tolerance.describe_random();
        coverage.unused_permissions =
            expected.permissions.iter().map(|it| it.name.clone()).collect();
        coverage.varying = expected.tolerance.describe_varying();
    }

    fn has_exact_digest(&self) -> bool {
        self.hosting.has_exact_digest()
    }

    fn can_skip_checks(&self) -> bool {
        true
    }

    fn has_check(&self, name: &str) -> bool {
        self.has(name)
    }
}
