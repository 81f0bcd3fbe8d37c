//! Executes the runs that a spec change or an upgrade needs, and shares the fresh installations among them.
//!
//! Until its first change, a run is identical to a fresh installation of its input. So it does not matter which run
//! has stored a state, and results do not depend on the order of the changes.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use apimachinery::patch;
use harness_env::Lock;
use serde_json::Value;

use super::course::{Course, Goal};
use super::expected::Expected;
use super::{single_run, writes};
use crate::operator::change::input::{self, Sample};
use crate::operator::change::installation::Installation;
use crate::operator::change::known::MISSING_IMAGE;
use crate::operator::change::mutations::Mutations;
use crate::operator::change::oracle::Oracle;
use crate::operator::checks::evidence::{Evidence, Purpose};
use crate::operator::checks::{doubts, exits, rejected_writes};
use crate::operator::compare::end_state::{Difference, EndState};
use crate::operator::compare::variation;
use crate::operator::setup::api::Api;
use crate::operator::setup::case::{Operator, Step};
use crate::operator::setup::connections::program;
use crate::operator::setup::installer::{self, is_same_object};
use crate::search::{HOST, QUIET_TIME, RunResult, Schedule, Settings, Violation};

/// The number of fresh installations that a test keeps.
const STORED_MAX: usize = 128;
/// The time after the cluster's last change in which an error can still be part of that work.
const AFTERMATH: Duration = Duration::from_secs(5);

/// What the changes of a test have in common.
#[derive(Default)]
pub(crate) struct Shared {
    samples: OnceLock<Vec<Sample>>,
    mutations: OnceLock<Result<Mutations, String>>,
    /// The most recently used comes first.
    installations: Lock<VecDeque<(Key, Installed)>>,
}

/// A fresh installation, or the message with which its input was rejected.
type Installed = Result<Installation, String>;

/// The custom resources of a fresh installation, how it ran, and whether it has the fixtures of mutations.
type Key = (Vec<Value>, Variant, bool);

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Variant {
    Usual,
    OtherSeed,
    UntilTimeout,
}

/// Why a run has no state to compare.
pub(crate) enum Stop {
    /// The apiserver or a webhook has rejected the user's input, with this message.
    Rejected(String),
    Failed(Box<RunResult>),
    OutOfTime,
}

/// A run that has made its changes.
pub(crate) struct Trial {
    pub run: RunResult,
    pub before: Installation,
    pub after: Installation,
}

impl Shared {
    pub fn samples(&self, case: &Operator, expected: &Expected) -> &[Sample] {
        let cluster = &before_cleanup(case, expected).states[0].objects;
        self.samples.get_or_init(|| {
            let mut steps = input::final_input(&case.workload);
            input::samples(input::applied(&mut steps).map(|it| &*it), cluster)
        })
    }

    pub fn mutations(&self, case: &Operator, expected: &Expected) -> Result<&Mutations, String> {
        let derive = || Mutations::derive(self.samples(case, expected), &case.fields);
        self.mutations.get_or_init(derive).as_ref().map_err(String::clone)
    }

    fn store(&self, key: Key, installation: Installed) {
        let mut all = self.installations.lock();
        all.retain(|it| it.0 != key);
        all.push_front((key, installation));
        all.truncate(STORED_MAX);
    }
}

/// Returns the baseline without the workload's final deletions.
fn before_cleanup<'a>(case: &Operator, expected: &'a Expected) -> &'a Expected {
    let has_cleanup = matches!(case.workload.last(), Some(Step::Delete(_)));
    expected.before_deletion.as_deref().filter(|_| has_cleanup).unwrap_or(expected)
}

/// The runs for one change.
pub(crate) struct Trials<'a> {
    pub case: &'a Operator,
    pub samples: &'a [Sample],
    settings: &'a Settings,
    pub expected: &'a Expected,
    rejection: Arc<Lock<Option<String>>>,
}

impl<'a> Trials<'a> {
    pub fn new(case: &'a Operator, settings: &'a Settings, expected: &'a Expected) -> Self {
        let samples = expected.trials.samples(case, expected);
        Trials { case, samples, settings, expected, rejection: Arc::default() }
    }

    /// Returns the custom resources of the final input.
    pub fn resources(&self) -> Vec<Value> {
        self.samples.iter().map(|it| it.object.clone()).collect()
    }

    /// Returns a step of the user whose error ends the run as [`Stop::Rejected`].
    fn step<F>(&self, send: impl Fn(Api) -> F + Send + Sync + 'static) -> Step
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let rejection = self.rejection.clone();
        Step::Function(program(move |connections| {
            let (sent, rejection) = (send(Api(connections.apiserver())), rejection.clone());
            async move { sent.await.inspect_err(|why| *rejection.lock() = Some(why.clone())) }
        }))
    }

    /// Returns the step that updates a custom resource.
    pub fn update(&self, sample: &Sample, from: &Value, to: &Value) -> Step {
        let request =
            (format!("{}?fieldValidation=Strict", sample.path), input::merge_patch(from, to));
        self.step(move |api| {
            let (path, patch) = request.clone();
            async move { api.patch(&path, &patch).await.map(drop).map_err(|it| it.message) }
        })
    }

    /// Returns the final input with these custom resources, each after the objects that its changes refer to.
    fn workload(&self, resources: &[Value]) -> Vec<Step> {
        let mutations =
            self.case.mutates.then(|| self.expected.trials.mutations(self.case, self.expected));
        let fixtures = mutations.and_then(Result::ok).map_or(&[][..], |it| &it.fixtures);
        let replace = |step| {
            let Step::Apply(manifests) = step else { return step };
            let mut objects = Vec::new();
            for object in manifests.objects {
                let index = resources.iter().position(|it| is_same_object(it, &object));
                objects
                    .extend(index.and_then(|it| fixtures.get(it)).into_iter().flatten().cloned());
                objects.push(index.map_or(object, |it| resources[it].clone()));
            }
            self.step(move |api| {
                let objects = objects.clone();
                async move { installer::change(&api, &objects, false).await }
            })
        };
        input::final_input(&self.case.workload).into_iter().map(replace).collect()
    }

    /// Executes `workload` and then the changes. `input` names the fresh installation that the workload is.
    pub fn play(
        &self,
        workload: Vec<Step>,
        changes: Vec<Step>,
        goal: Goal,
        input: Option<Key>,
    ) -> Result<Trial, Stop> {
        let (baseline, mut settings) =
            (before_cleanup(self.case, self.expected), self.settings.clone());
        if !settings.deadline.allows_run() {
            return Err(Stop::OutOfTime);
        }
        settings.seed =
            settings.seed.wrapping_add(matches!(input, Some((_, Variant::OtherSeed, _))).into());
        let rule = format!("image={MISSING_IMAGE} pull-error");
        settings.cluster.container_rules.push(rule.parse().expect("a valid rule"));
        let old = self.case.old.clone().filter(|_| input.is_none());
        let (first_change, case) =
            (workload.len(), Operator { workload, old, ..self.case.clone() });
        let course =
            Arc::new(Course { changes, goal, span: baseline.span, states: Lock::default() });
        let expected = Arc::new(Expected {
            tolerance: baseline.tolerance.clone(),
            definitions: self.expected.definitions.clone(),
            waits_for_signals: baseline.waits_for_signals,
            course: Some(course.clone()),
            ..Expected::default()
        });
        let (mut run, evidence) = single_run::play(
            &case,
            &settings,
            Box::new(Schedule::default),
            &expected,
            Purpose::Test,
            |it| it,
        );
        run.state = settings.shows_state.then(|| writes::show(&evidence.last));
        let rejection = self.rejection.lock().take();
        if let Some(exit) = run.exits.first().filter(|_| {
            case.has(exits::NAME) && run.violation.as_ref().is_none_or(|it| it.check != HOST)
        }) {
            let details = vec![format!("{:.3} s: {}", exit.at.as_secs_f64(), exit.text)];
            run.violation = Some(
                Violation::new(exits::NAME, "the operator exits or panics", details)
                    .skippable(true),
            );
        } else if let Some(why) = rejection {
            if let Some(key) = input.filter(|_| course.states.lock().is_empty()) {
                self.expected.trials.store(key, Err(why.clone()));
            }
            return Err(Stop::Rejected(why));
        }
        if run.violation.is_some() {
            return Err(Stop::Failed(Box::new(run)));
        }
        let at = |state: &EndState, time| self.installation(&run, &evidence, state, time);
        let after = at(&evidence.last, run.simulated);
        let before = course
            .states
            .lock()
            .first()
            .map_or_else(|| after.clone(), |it| at(it, evidence.steps[first_change]));
        input.into_iter().for_each(|key| self.expected.trials.store(key, Ok(before.clone())));
        Ok(Trial { run, before, after })
    }

    /// Describes the steady state that a run had at `time`.
    fn installation(
        &self,
        run: &RunResult,
        evidence: &Evidence,
        state: &EndState,
        time: Duration,
    ) -> Installation {
        let history = &run.history[..run.history.partition_point(|it| it.at <= time)];
        let last_change = evidence.changes.iter().map(|it| it.at).rfind(|at| *at < time);
        // Heartbeats continue in a steady state.
        let steady_since = last_change.unwrap_or_default().min(time.saturating_sub(QUIET_TIME));
        let tolerance = &before_cleanup(self.case, self.expected).tolerance;
        Installation {
            state: state.clone(),
            invalid_writes: rejected_writes::find(history, time, tolerance),
            has_failed_write: rejected_writes::has_unresolved(history),
            errors: doubts::errors(run, Duration::ZERO..=time, steady_since + AFTERMATH),
        }
    }

    /// Installs these custom resources, and then makes the changes.
    pub fn change(
        &self,
        resources: &[Value],
        changes: Vec<Step>,
        oracle: &Oracle,
    ) -> Result<Trial, Stop> {
        let (goal, key) = (
            Goal::Fresh(Arc::new(oracle.clone())),
            (resources.to_vec(), Variant::Usual, self.case.mutates),
        );
        self.play(self.workload(resources), changes, goal, Some(key))
    }

    /// Returns a fresh installation with these custom resources.
    pub fn fresh(&self, resources: &[Value], variant: Variant) -> Result<Installation, Stop> {
        let (shared, key) =
            (&self.expected.trials, (resources.to_vec(), variant, self.case.mutates));
        let stored =
            shared.installations.lock().iter().find(|it| it.0 == key).map(|it| it.1.clone());
        if let Some(installation) = stored {
            shared.store(key, installation.clone());
            return installation.map_err(Stop::Rejected);
        }
        let goal = if variant == Variant::UntilTimeout { Goal::Timeout } else { Goal::Ready };
        self.play(self.workload(resources), Vec::new(), goal, Some(key)).map(|it| it.after)
    }

    pub fn oracle(&self, resources: &[Value], fresh: EndState) -> Oracle {
        let mut tolerance = before_cleanup(self.case, self.expected).tolerance.clone();
        resources.iter().for_each(|it| tolerance.given.add("", it));
        Oracle::new(fresh, tolerance, self.samples)
    }

    /// Returns the differences of a trial that two control runs do not explain. One finds the random values of this
    /// input. The other gets as much time as the trial, and the defaults that the operator has written into the spec.
    pub fn confirmed_differences(
        &self,
        mut oracle: Oracle,
        resources: &[Value],
        trial: &Trial,
    ) -> Result<Vec<Difference>, Stop> {
        let (before, after) = (&trial.before.state, &trial.after.state);
        if oracle.differences(before, after).is_empty() {
            return Ok(Vec::new());
        }
        let other = self.fresh(resources, Variant::OtherSeed)?;
        variation::learn_random(&mut oracle.tolerance, &oracle.fresh, &other.state);
        let differences = oracle.differences(before, after);
        if differences.is_empty() {
            return Ok(differences);
        }
        let mut defaulted = resources.to_vec();
        for (resource, Sample { key, .. }) in defaulted.iter_mut().zip(self.samples) {
            let [own, fresh] = [after, &oracle.fresh].map(|it| it.objects.get(key)?.get("spec"));
            if let Some(own) = own.filter(|_| own != fresh) {
                let given = std::mem::replace(resource, serde_json::json!({ "spec": own }));
                patch::merge(resource, &given);
            }
        }
        oracle.fresh = match self.fresh(&defaulted, Variant::UntilTimeout) {
            // The stored spec can belong to another API version.
            Err(Stop::Rejected(_)) => self.fresh(resources, Variant::UntilTimeout)?.state,
            control => control?.state,
        };
        Ok(std::cmp::min_by_key(differences, oracle.differences(before, after), Vec::len))
    }
}
