//! Runs the experiments on both versions, with as many seeds as each verdict needs.

use harness_scenario::Operation;
use harness_scenario::outcome::event_kind::POLICY_ASSUMED;

use super::bench::{Bench, Failure, Run, Task};
use super::deployment::Deployment;
use super::growth::{self, Growth, SEEDS_MAX};
use super::layout::Layout;
use super::operation;
use super::result::{ComparedWorkload, Contrast, Measurement, Verdict};
use super::versions::{Version, Versions};
use crate::interactions::diagnosis;
use crate::interactions::runner::{Open, Runner};
use crate::interactions::search::{Options, SearchError, background_loss, healthy_run};
use crate::runs::Estimate;

/// The operations that need a layout in which one pod of the workload can be hit.
const ON_ONE_POD: [Operation; 3] = [Operation::Kill, Operation::Drain, Operation::PowerOff];

/// A workload that gets the experiments.
pub(super) struct Subject {
    pub name: String,
    pub earlier_name: String,
    pub is_changed: bool,
}

/// Both versions, after their health checks.
pub(super) struct Laboratory<'l, 'r> {
    versions: &'l Versions,
    /// The versions can differ in their background loss.
    before: Runner<'l, 'r>,
    after: Runner<'l, 'r>,
    /// What the current version's healthy run has assumed about its NetworkPolicies.
    pub assumptions: Vec<String>,
}

/// A task's runs so far.
#[derive(Default)]
struct Series {
    before: Vec<Run>,
    after: Vec<Run>,
}

/// Returns the runs of a comparison in which nothing looks worse, and the most that it can need.
pub(super) fn estimate(subjects: &[Subject], confirm: usize) -> Estimate {
    let confirmed = 1 + confirm;
    let seeds = subjects.iter().map(|subject| if subject.is_changed { confirmed } else { 1 });
    let usual = confirmed + Operation::OF_WORKLOAD.len() * seeds.sum::<usize>();
    // The operations on one pod can start over in a second layout.
    let on_one_pod: usize = ON_ONE_POD.map(Task::executions_max).iter().sum();
    let per_subject = Task::executions_max(Operation::Rollout) + 2 * on_one_pod;
    let per_seed = Task::executions_max(Operation::Deploy) + subjects.len() * per_subject;
    // Each version also has a health check.
    Estimate { usual: 2 * (1 + usual), most: 2 * (1 + SEEDS_MAX.max(confirmed) * per_seed) }
}

impl<'l, 'r> Laboratory<'l, 'r> {
    pub fn new(
        versions: &'l Versions,
        estimate: Estimate,
        options: &'l Options,
        open: Open<'l, 'r>,
    ) -> Result<Self, Failure> {
        open(&versions.before.scenario).map_err(Failure::Invalid)?.expect_bounded_runs(estimate);
        let check = |version| {
            healthy_run(versions.stage(version), open).map_err(|it| Failure::of(version, it))
        };
        let before = check(Version::Earlier)?;
        let after = check(Version::Current)?;
        let assumed = after.timeline.iter().filter(|event| event.kind == POLICY_ASSUMED);
        Ok(Laboratory {
            versions,
            before: Runner { open, options, background: background_loss(&before) },
            after: Runner { open, options, background: background_loss(&after) },
            assumptions: assumed.map(|event| event.text.clone()).collect(),
        })
    }

    /// Compares the deploy with a rollout of the same workloads. Both start from the earlier version.
    pub fn deploy(&self, deployment: Deployment, can_differ: bool) -> Result<Contrast, Failure> {
        let Deployment { stage, rollout, change, unmeasured } = deployment;
        let counts_loss = unmeasured.is_none();
        let task = Task {
            operation: Operation::Deploy,
            is_changed: counts_loss && can_differ,
            counts_loss,
        };
        let before = Bench::new(&self.before, Version::Earlier, stage.clone(), vec![rollout]);
        let after = Bench::new(&self.before, Version::Current, stage, vec![change]);
        let contrast =
            self.contrast(&before, &after, &[task])?.expect("a deploy needs no pod").remove(0);
        Ok(Contrast { unmeasured, ..contrast })
    }

    /// Runs the experiments of the subjects, and notes the results in their `workloads`.
    pub fn examine(
        &self,
        subjects: &[Subject],
        workloads: &mut [ComparedWorkload],
    ) -> Result<(), Failure> {
        if subjects.is_empty() {
            return Ok(());
        }
        let rollouts = Vec::from_iter(subjects.iter().map(|subject| (subject, Operation::Rollout)));
        let rollouts = self.in_layout(Layout::Usual, &rollouts)?.expect("a rollout needs no pod");
        for (subject, rollout) in subjects.iter().zip(rollouts) {
            let workload = workloads.iter_mut().find(|workload| workload.name == subject.name);
            let workload = workload.expect("a subject is a workload");
            let others = self.on_one_pod(subject, workload)?;
            let has_pod = others.is_some();
            if has_pod || rollout.is_worse {
                workload.experiments =
                    [rollout].into_iter().chain(others.into_iter().flatten()).collect();
            }
            if has_pod && workload.verdict != Verdict::Unreached {
                workload.verdict = Verdict::Ok;
            }
        }
        Ok(())
    }

    /// Prefers a worker of the pod's own, and notes in `workload` why it has none.
    fn on_one_pod(
        &self,
        subject: &Subject,
        workload: &mut ComparedWorkload,
    ) -> Result<Option<Vec<Contrast>>, Failure> {
        let experiments = ON_ONE_POD.map(|operation| (subject, operation));
        let obstacle = match self.in_layout(Layout::Alone, &experiments) {
            Ok(Some(contrasts)) => return Ok(Some(contrasts)),
            Ok(None) => "the scheduler puts none of its pods on the extra worker".to_owned(),
            // Both versions are healthy without the layout, so it contradicts some pod's scheduling rules.
            Err(Failure::Run(version, why)) => {
                format!("with an extra worker, the {} version fails: {why}", version.name())
            }
            Err(invalid @ Failure::Invalid(_)) => return Err(invalid),
        };
        let contrasts = self.in_layout(Layout::Apart, &experiments)?;
        workload.shares_node = contrasts.is_some();
        workload.shares_node_because = contrasts.as_ref().map(|_| obstacle);
        Ok(contrasts)
    }

    fn in_layout(
        &self,
        layout: Layout,
        experiments: &[(&Subject, Operation)],
    ) -> Result<Option<Vec<Contrast>>, Failure> {
        let before = self.bench(Version::Earlier, layout, experiments)?;
        let after = self.bench(Version::Current, layout, experiments)?;
        let tasks = experiments.iter().map(|&(subject, operation)| Task {
            operation,
            is_changed: subject.is_changed,
            counts_loss: true,
        });
        self.contrast(&before, &after, &Vec::from_iter(tasks))
    }

    fn bench(
        &self,
        version: Version,
        layout: Layout,
        experiments: &[(&Subject, Operation)],
    ) -> Result<Bench<'_, 'r>, Failure> {
        let stage = self.versions.stage(version);
        let mut candidates = Vec::new();
        for (subject, operation) in experiments {
            let service = subject.name_in(version);
            candidates.push(operation::candidate(*operation, service, layout.node(stage, service)));
        }
        let arranged =
            layout.arrange(stage, experiments[0].0.name_in(version)).map_err(Failure::Invalid)?;
        let runner = if version == Version::Earlier { &self.before } else { &self.after };
        Ok(Bench::new(runner, version, arranged, candidates))
    }

    /// Runs tasks until each is decided. Returns `None` if the worker of a layout has no pod to kill.
    fn contrast(
        &self,
        before: &Bench<'_, '_>,
        after: &Bench<'_, '_>,
        tasks: &[Task],
    ) -> Result<Option<Vec<Contrast>>, Failure> {
        let mut all = Vec::from_iter(tasks.iter().map(|_| Series::default()));
        let mut open = Vec::from_iter(0..tasks.len());
        let mut seeds = 0..1;
        while !open.is_empty() {
            for (n, run) in after.run(tasks, &open, seeds.clone())? {
                all[n].after.push(run);
            }
            for (n, run) in before.run(tasks, &open, seeds.clone())? {
                all[n].before.push(run);
            }
            let mut kills =
                tasks.iter().zip(&all).filter(|(task, _)| task.operation == Operation::Kill);
            if kills.any(|(_, series)| !series.has_effect()) {
                return Ok(None);
            }
            open.retain(|n| all[*n].growth(tasks[*n]) == Growth::Undecided);
            // One seed, then those of `--confirm`, and then twice as many in each round.
            let confirmed = 1 + self.after.options.confirm as u64;
            seeds = seeds.end..(2 * seeds.end).min(SEEDS_MAX as u64).max(confirmed);
        }
        let contrasts =
            all.iter().enumerate().map(|(n, series)| series.conclude(after, n, tasks[n]));
        Ok(Some(contrasts.collect::<Result<_, _>>()?))
    }
}

impl Failure {
    pub(super) fn of(version: Version, error: SearchError) -> Self {
        match error {
            SearchError::Unhealthy(why) | SearchError::Failed(why) => Failure::Run(version, why),
            SearchError::Invalid(why) => Failure::Invalid(why),
        }
    }
}

impl Subject {
    fn name_in(&self, version: Version) -> &str {
        match version {
            Version::Earlier => &self.earlier_name,
            Version::Current => &self.name,
        }
    }
}

impl Series {
    fn has_effect(&self) -> bool {
        self.before.iter().chain(&self.after).all(|run| run.step.result.may_matter())
    }

    fn growth(&self, task: Task) -> Growth {
        // A new rejection is no matter of luck, and counts even if the rollout was stuck before.
        let known = Measurement::of(&self.before).rejected;
        if Measurement::of(&self.after).rejected.iter().any(|object| !known.contains(object)) {
            return Growth::Clear;
        }
        let [before, after] = [&self.before, &self.after].map(|runs| {
            Vec::from_iter(runs.iter().map(|run| (!run.is_broken()).then_some(run.loss)))
        });
        growth::judge(&before, &after, task.is_changed)
    }

    /// Returns the result of the task with the index `n`. `bench` is that of the current version.
    fn conclude(&self, bench: &Bench<'_, '_>, n: usize, task: Task) -> Result<Contrast, Failure> {
        let before = Measurement::of(&self.before);
        let mut contrast = Contrast {
            operation: task.operation,
            margin: growth::margin(before.loss),
            before,
            after: Measurement::of(&self.after),
            is_worse: self.growth(task) == Growth::Clear,
            accepted: None,
            unmeasured: None,
            why: Vec::new(),
            replay: None,
            worst_run: None,
        };
        if contrast.is_worse {
            let worst = self
                .after
                .iter()
                .max_by(|a, b| a.is_broken().cmp(&b.is_broken()).then(a.loss.total_cmp(&b.loss)));
            let worst = worst.expect("a run");
            contrast.why = diagnosis::describe(&worst.summary);
            contrast.worst_run = Some(bench.replay(n, task.operation, worst)?);
        }
        Ok(contrast)
    }
}
