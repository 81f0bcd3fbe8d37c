//! The test of an operator as the search sees it: its runs without faults, and those with them.

use std::sync::Arc;

use super::changes;
use super::controls;
use super::expected::Expected;
use super::single_run::{self, Chooser};
use crate::operator::checks::doubts::{self, Doubt};
use crate::operator::checks::evidence::{
    Baseline, BaselineRun, Evidence, Finished, Purpose, Timing,
};
use crate::operator::checks::{permissions, races, relations};
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::compare::variation;
use crate::operator::inject::faults;
use crate::operator::setup::case::{Operator, Step};
use crate::operator::setup::definitions::Definitions;
use crate::operator::setup::workloads;
use crate::operator::state::fields::Rewritten;
use crate::search::{
    ChangeCoverage, Coverage, Entry, Failure, Fault, HOST, Injection, RunResult, Schedule,
    Settings, Violation,
};

/// Finishes a run that has installed its manifests, and returns the result of a schedule.
pub(crate) type Completion<'a> = Box<dyn FnOnce(&Settings, &Schedule) -> RunResult + 'a>;

impl Operator {
    /// Says in the violation of [`Operator::before_deletion`] where its workload ends.
    fn name_end_of(&self, violation: &mut Violation) {
        if !std::mem::replace(&mut violation.is_shortened, true) {
            let step = self.workload.len() + 1;
            violation
                .details
                .push(format!("in this run, the workload ends before the deletion in step {step}"));
        }
    }

    fn name_end(&self, mut run: RunResult) -> RunResult {
        // A result without any request is not that of a run.
        if !run.history.is_empty() {
            run.violation.iter_mut().for_each(|it| self.name_end_of(it));
        }
        run
    }

    /// Adds to the violation of a longer run what its deletion has hidden. An accepted finding would hide that too.
    fn add_earlier(&self, own: Violation, mut earlier: Violation) -> Violation {
        if earlier.symptoms.is_subset(&own.symptoms) {
            return own;
        }
        earlier.details.retain(|line| own.details.iter().all(|it| it.trim() != line.trim()));
        let step = self.workload.len() + 1;
        earlier.title = format!("without the deletion in step {step}, {}", earlier.title);
        own.and(earlier)
    }

    /// Returns whether a longer run has had the end of this test before its deletion, which saves a run.
    fn has_passed_within(&self, run: &RunResult, evidence: &Evidence, expected: &Expected) -> bool {
        // Only a judgement reads the state of a stand-in.
        let is_whole = self.outside.is_empty() && self.last_deletion().is_none();
        let Some(state) = evidence.before_deletion.as_ref().filter(|_| is_whole) else {
            return false;
        };
        let until = evidence.steps[self.workload.len()];
        let history = &run.history[..run.history.partition_point(|it| it.at < until)];
        let changes = &evidence.changes[..evidence.changes.partition_point(|it| it.at < until)];
        let part = Finished {
            case: self,
            purpose: Purpose::Test,
            tolerance: &expected.tolerance,
            result: run,
            evidence,
            until,
            history,
            changes,
            comparable_end: Some(state),
            values_of_process: &Rewritten::new,
        };
        expected.nearest(state).1.is_empty()
            && !expected.checks.is_pending(self, history)
            && expected.checks.find(self, None, |it| it.after_run(&part)).is_none()
    }

    /// Adds to a judged run what the test without its last deletion shows.
    fn complete(
        &self,
        settings: &Settings,
        schedule: &Schedule,
        expected: &Arc<Expected>,
        (mut run, evidence): (RunResult, Evidence),
    ) -> RunResult {
        run.used_permissions = permissions::used(&expected.permissions, &run.history);
        let deletion = self.last_deletion().and_then(|step| evidence.steps.get(step));
        let is_early = |entry: &Entry| entry.fault.is_some() && Some(&entry.at) < deletion;
        if run.violation.as_ref().is_none_or(|it| it.check != HOST)
            && run.history.iter().any(is_early)
            && let Some((shorter, expected)) =
                self.before_deletion().zip(expected.before_deletion.as_ref())
            && !shorter.has_passed_within(&run, &evidence, expected)
            && (run.violation.is_some() || settings.deadline.allows_run())
        {
            // A run that has failed is a finding, whatever the shorter one shows.
            let settings =
                &if run.violation.is_some() { settings.within(None) } else { settings.clone() };
            let other = shorter.run(settings, schedule, expected);
            match (run.violation.take(), &other.violation) {
                (Some(own), Some(earlier)) if earlier.check != HOST => {
                    run.violation = Some(shorter.add_earlier(own, earlier.clone()));
                }
                (_, Some(_)) => return shorter.name_end(other),
                (own, None) => run.violation = own,
            }
            run.simulated += other.simulated;
            run.tolerated = run.tolerated.or(other.tolerated);
            run.used_permissions.extend(other.used_permissions);
        }
        run
    }

    fn run_without_faults(
        &self,
        settings: &Settings,
        expected: &Expected,
        purpose: Purpose,
    ) -> (RunResult, Evidence) {
        single_run::run(self, settings, &Schedule::default(), &Arc::new(expected.clone()), purpose)
    }

    /// Executes a variation of the first baseline run, and learns to tolerate what differs in it.
    fn run_variation(
        &self,
        settings: &Settings,
        expected: &mut Expected,
        timing: Timing,
    ) -> BaselineRun {
        let purpose = Purpose::Variation(timing);
        let (result, evidence) = self.run_without_faults(settings, expected, purpose);
        let (mut differences, mut is_typical) = (Vec::new(), false);
        if let (Some(end), None) = (&evidence.end, &result.violation) {
            let nearest = expected.nearest(end).0.clone();
            if timing == Timing::Usual {
                variation::learn_random(&mut expected.tolerance, &nearest, end);
            }
            differences = expected.nearest(end).1;
            // A late start is a fault, whose harm the search finds.
            if timing != Timing::Late || !self.has(races::NAME) {
                let racy = differences
                    .iter()
                    .filter_map(|it| Some((it.group.clone(), races::racy_place(it)?.to_owned())));
                expected.tolerance.racy.extend(racy);
            }
            if timing != Timing::Usual || !expected.tolerance.racy.is_empty() {
                if differences.iter().any(|it| it.place().is_some()) {
                    expected.tolerance.inputs = controls::inputs(self, settings, expected);
                }
                variation::learn_timing(&mut expected.tolerance, &nearest, end);
            }
            // A slow program is the one that acts on an old cache, so its deletions can be the bug.
            is_typical = timing != Timing::Slow && expected.nearest(end).1.is_empty();
        }
        BaselineRun { purpose, seed: settings.seed, result, evidence, differences, is_typical }
    }

    fn learn_with(
        &self,
        settings: &Settings,
        definitions: Definitions,
    ) -> Result<Expected, Box<RunResult>> {
        let tolerance = Tolerance {
            ignored: self.ignored.clone(),
            date: settings.cluster.date.map(|date| date.0),
            skips_relations: !self.has(relations::NAME),
            ..Tolerance::default()
        };
        let mut expected = Expected { tolerance, definitions, ..Expected::default() };
        let (mut run, mut first) = self.run_without_faults(settings, &expected, Purpose::First);
        if run.violation.as_ref().is_some_and(|it| it.is_unsupported) {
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
        expected.tolerance.given = std::mem::take(&mut first.given);
        let account = self.account().ok().flatten();
        expected.permissions =
            account.map_or_default(|it| permissions::granted(&self.installed.objects, &it));
        expected.doubts = doubts::find_doubts(self, &run, &first);
        let mut runs = vec![BaselineRun {
            purpose: Purpose::First,
            seed: settings.seed,
            result: run,
            evidence: first,
            differences: Vec::new(),
            is_typical: true,
        }];
        for (number, timing) in (1..).zip([Timing::Usual, Timing::Slow, Timing::Late]) {
            settings.check_time()?;
            let settings =
                Settings { seed: settings.seed.wrapping_add(number), ..settings.clone() };
            runs.push(self.run_variation(&settings, &mut expected, timing));
        }
        expected.revised = controls::revised_later(&runs[0].result, &runs[0].evidence, &expected);
        let baseline = Baseline { case: self, tolerance: &expected.tolerance, runs: &runs };
        expected.checks.learn(&baseline);
        if let Some((index, violation)) = expected.checks.find_in_baseline(&baseline) {
            let run = &mut runs[index].result;
            run.violation = Some(violation);
            expected.flaws.push(*Failure::without_faults(run, 2).0);
        }
        if let Some(shorter) = self.before_deletion() {
            settings.check_time()?;
            let learned = shorter
                .learn_with(settings, expected.definitions.clone())
                .map_err(|run| shorter.name_end(*run))?;
            // The deletion has removed the objects with their conditions.
            let is_new = |it: &&Doubt| expected.doubts.iter().all(|own| own.kind != it.kind);
            let doubts: Vec<_> = learned.doubts.iter().filter(is_new).cloned().collect();
            expected.doubts.extend(doubts);
            if expected.flaws.is_empty() {
                expected.flaws.clone_from(&learned.flaws);
                expected.flaws.iter_mut().for_each(|it| shorter.name_end_of(&mut it.violation));
            }
            expected.before_deletion = Some(Arc::new(learned));
        }
        Ok(expected)
    }
}

/// What the search calls.
impl Operator {
    /// Executes the baseline runs, against which other runs are judged. Fails with one that violates a check.
    pub(crate) fn learn(&self, settings: &Settings) -> Result<Expected, Box<RunResult>> {
        self.check_upgrade().map_err(changes::error)?;
        self.learn_with(settings, Definitions::default())
    }

    /// Executes and judges a schedule.
    pub(crate) fn run(
        &self,
        settings: &Settings,
        schedule: &Schedule,
        expected: &Arc<Expected>,
    ) -> RunResult {
        if schedule.change().is_some() {
            return changes::run(self, settings, schedule, expected);
        }
        let judged = single_run::run(self, settings, schedule, expected, Purpose::Test);
        self.complete(settings, schedule, expected, judged)
    }

    /// Begins a run, and calls the chooser where the process can fork. `then` is called on the thread of the run. A
    /// test that cannot fork calls neither.
    pub(crate) fn install(
        &self,
        settings: &Settings,
        expected: &Arc<Expected>,
        choose: Chooser,
        then: &(dyn Fn(Completion<'_>) + Sync),
    ) {
        // A copy would share the real programs of the cluster, or the descriptors of tokio's driver.
        if settings.cluster.real.has_programs() || expected.waits_for_signals || !self.has_faults()
        {
            return;
        }
        single_run::play(self, settings, choose, expected, Purpose::Test, |played| {
            then(Box::new(|settings, schedule| {
                let judged =
                    single_run::judge(self, settings, schedule, expected, Purpose::Test, played);
                self.complete(settings, schedule, expected, judged)
            }));
        });
    }

    /// Returns whether a fault is possible.
    pub(crate) fn allows(&self, fault: Fault) -> bool {
        match fault {
            Fault::SecondReplica if self.hosting.is_deployed() => self
                .installed
                .objects
                .iter()
                .any(|it| it["kind"] == "Deployment" && workloads::surges(it)),
            Fault::SecondReplica => self.replicas == 1,
            Fault::Terminate => self.hosting.is_real(),
            Fault::Upgrade => self.old.is_some(),
            _ if fault.is_change() => self.mutates,
            _ => true,
        }
    }

    /// Returns the faults that fit each entry of a history.
    pub(crate) fn faults(&self, settings: &Settings, history: &[Entry]) -> Vec<Vec<Fault>> {
        let (nodes, has_webhooks, is_chosen) =
            (self.nodes, self.has_webhooks(), settings.has_chosen_faults);
        // The old version is not under test.
        let start = history.iter().position(Entry::is_upgrade).map_or(0, |it| it + 1);
        let start = if self.has_faults() { start } else { history.len() };
        let mut offers =
            faults::offer(history, &faults::Setting { nodes, has_webhooks, is_chosen });
        offers[..start].iter_mut().for_each(Vec::clear);
        offers
    }

    /// Returns the spec changes and the upgrade that run before any fault, and their coverage so far.
    pub(crate) fn changes(
        &self,
        expected: &Expected,
    ) -> Result<(Vec<Injection>, ChangeCoverage), String> {
        changes::list(self, expected)
    }

    /// Adds what is not compared, and what else the baseline runs have shown.
    pub(crate) fn describe(&self, expected: &Expected, coverage: &mut Coverage) {
        coverage.summary.random = expected.tolerance.describe_random();
        coverage.unused_permissions =
            expected.permissions.iter().map(|it| it.name.clone()).collect();
        coverage.varying = expected.tolerance.describe_varying();
        let earlier = std::iter::successors(Some(expected), |it| it.before_deletion.as_deref());
        coverage.values = earlier.flat_map(|it| it.tolerance.values.clone()).collect();
    }

    /// Returns the signs that the operator does not do its work even without faults.
    pub(crate) fn doubts(&self, expected: &Expected) -> Vec<String> {
        let doubts = expected.doubts.iter().map(|doubt| doubt.text.clone());
        super::hook_needs::find_unmet(self).into_iter().chain(doubts).collect()
    }

    /// Returns what tells this test from another one of the same operator, for the cache.
    pub(crate) fn identity(&self) -> String {
        let steps = self.workload.iter().map(|step| match step {
            Step::Upgrade => ("upgrade", self.first_manifests()),
            Step::Function(_) => ("function", &[][..]),
            Step::Apply(manifests) => ("apply", &manifests.objects[..]),
            Step::Delete(manifests) => ("delete", &manifests.objects[..]),
        });
        let checks = self.checks.iter().map(|it| &it.0).chain(self.always.iter().map(|it| &it.0));
        let names = checks.chain(self.outside.iter().map(|it| &it.name));
        let Operator { replicas, nodes, account, ignored, skipped, installed, client, .. } = self;
        let parts = (Vec::from_iter(steps), Vec::from_iter(names), &installed.objects);
        serde_json::json!([
            parts,
            self.fields,
            self.upgrade_hooks(),
            installed.install_only,
            replicas,
            nodes,
            account,
            ignored,
            skipped,
            self.max_unavailable,
            format!("{client:?}")
        ])
        .to_string()
    }

    /// Returns whether two runs of a schedule must have the same packets.
    pub(crate) fn has_exact_digest(&self) -> bool {
        !self.hosting.is_real()
    }

    /// Returns whether a run can see the files that an earlier one has written.
    pub(crate) fn keeps_files(&self) -> bool {
        self.hosting.keeps_files()
    }
}
