//! Runs due steps: waits for the symptom, then executes or skips the step.
//!
//! The system decides what the staff can observe and do ([`Staff`]). An unconditional step runs
//! on schedule. An engineer that waits for a symptom can start late (the number `reaction`), and
//! checks again at intervals of `recheck-interval` until the act ends. Analyses read the recorded
//! outcomes. A step with conditions is a `rule`.

mod input_changes;
mod log;
mod metric_inputs;
mod observations;
mod reaction;
mod results;
mod rule;

use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_sim::{Exit, World};
use mini_apiserver::rest_client::Client;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use super::faults::FaultInjector;

use crate::base::wording::info_with_detail;
use harness_scenario::outcome::{Evidence, StepOutcome, StepResult};
use harness_scenario::{
    Act, Action, Calendar, End, FaultAction, Repeat, Request, RolloutMode, Scenario, Step,
    StepTrigger, Symptom,
};

pub use log::StepLog;
pub(crate) use results::correct_results;

/// The standard deviation of the logarithm of reaction times: two thirds of them are between half
/// and twice the median. EPRI's HCR/ORE model of control room crews uses lognormal times; the
/// deviation is an assumption.
const REACTION_SIGMA: f64 = std::f64::consts::LN_2;

/// A member of the staff.
pub trait Staff: Send + Sync {
    /// Returns the evidence of a symptom; empty if there is none.
    fn observe(&self, symptom: Symptom) -> impl Future<Output = Vec<Evidence>> + Send;

    /// Returns the machines that an action would affect now.
    fn affected(&self, action: &Action) -> Vec<String> {
        self.faults().map_or_default(|faults| faults.affected(action))
    }

    /// Returns the injector whose `heal` ends the repetitions of a step.
    fn faults(&self) -> Option<&FaultInjector> {
        None
    }

    /// Returns the client through which a rule reads objects.
    fn api(&self) -> Option<&Client> {
        None
    }

    /// Executes a step. `because` is the reason for it.
    ///
    /// # Errors
    /// Why the step failed.
    fn execute(
        &self,
        step: &Step,
        rollout_mode: RolloutMode,
        because: &str,
    ) -> impl Future<Output = Result<(), String>> + Send;
}

/// Runs the steps of a scenario.
#[derive(Clone)]
pub struct StepRunner {
    /// The simulated world, which runs the staff.
    pub world: World,
    /// The machine of the staff.
    pub machine: String,
    /// The scenario's calendar.
    pub calendar: Calendar,
    /// The outcomes of the steps that became due.
    pub log: StepLog,
}

impl StepRunner {
    /// Steps of the staff on `machine`.
    pub fn new(world: World, machine: &str, calendar: Calendar) -> Self {
        StepRunner { world, machine: machine.to_owned(), calendar, log: StepLog::default() }
    }

    fn now(&self) -> f64 {
        self.calendar.offset_of(self.world.wall())
    }

    /// Runs a step, if its level and its symptom allow it. Returns when the step has ended.
    pub async fn run<D: Staff>(
        &self,
        due: ScheduledStep,
        staff: impl FnOnce(Env, &str) -> D + Send + 'static,
    ) {
        if due.step.rule.is_some() {
            return self.run_rule(due, staff).await;
        }
        let at = self.now();
        if due.step.symptom.is_none() && due.decision == StepTrigger::Never {
            self.log.add(due.outcome(at, 0.0, Vec::new()));
            return;
        }
        self.log.expect(due.undecided(at, 0.0));
        let number = Arc::new(Lock::new(None));
        let (runner, logged) = (self.clone(), number.clone());
        let act_ends = Instant::now() + due.left;
        let is_plain_fault = due.step.symptom.is_none()
            && matches!(&due.step.action, Action::Fault(one) if !matches!(one, FaultAction::Chaos(_)));
        let program = move |env, due: ScheduledStep| async move {
            let staff = staff(env, &due.step.actor);
            match runner.await_symptom(&due, at, &staff, &logged).await {
                Some(because) if !runner.log.is_closed() => {
                    let number = logged.lock().expect("the decision is recorded");
                    runner.execute(&due, number, &staff, &because, act_ends).await
                }
                _ => Ok(()),
            }
        };
        // A plain fault draws no random numbers, so it must not move those of the actor's later steps.
        let error = self.perform(due, is_plain_fault, program).await;
        if let Some(number) = number.lock().take() {
            self.log.record_end(number, self.now(), error);
        }
    }

    /// Runs a rule. Returns only if it is off or stopped.
    async fn run_rule<D: Staff>(
        &self,
        due: ScheduledStep,
        staff: impl FnOnce(Env, &str) -> D + Send + 'static,
    ) {
        let (runner, number) =
            (self.clone(), self.log.add(due.outcome(self.now(), 0.0, Vec::new())));
        let program = move |env: Env, due: ScheduledStep| async move {
            runner.follow_rule(&env, &due, &staff(env.clone(), &due.step.actor), number).await;
            Ok(())
        };
        if let Some(why) = self.perform(due, false, program).await {
            self.log.record_end(number, self.now(), Some(why));
        }
    }

    /// Runs the process of a step's actor, and returns why it has failed.
    async fn perform<F: Future<Output = Result<(), String>> + Send + 'static>(
        &self,
        due: ScheduledStep,
        is_aside: bool,
        program: impl FnOnce(Env, ScheduledStep) -> F + Send + 'static,
    ) -> Option<String> {
        let (actor, action) = (due.step.actor.clone(), due.step.action.keyword());
        let (sender, mut id) = oneshot::channel();
        let program = move |env| async move {
            program(env, ScheduledStep { process_id: id.try_recv().ok(), ..due }).await
        };
        let worker = match is_aside {
            true => self.world.start_aside(&self.machine, &actor, program),
            false => self.world.start(&self.machine, &actor, program),
        };
        // The process starts only when this task waits.
        let _ = sender.send(worker.id.0);
        let why = match worker.exited().await {
            Exit::Returned(result) => result.err()?,
            Exit::Crashed(why) | Exit::Unsupported(why) => format!("its tool crashed: {why}"),
            Exit::Killed | Exit::PowerLost => "its tool was stopped".to_owned(),
        };
        log_failure(action, &actor, &why);
        Some(why)
    }

    /// Executes a step, and repeats it until the end of its act or the next `heal`.
    async fn execute<D: Staff>(
        &self,
        due: &ScheduledStep,
        number: usize,
        staff: &D,
        because: &str,
        act_ends: Instant,
    ) -> Result<(), String> {
        let once = || staff.execute(&due.step, due.rollout_mode, because);
        let Some(Repeat { every, times }) = due.step.repeat else {
            // A step begins at a tick of the timers, as its repetitions do.
            sleep_until(Instant::now()).await;
            return once().await;
        };
        let (began, plan) = (Instant::now(), staff.faults().map(FaultInjector::plan));
        for n in 0..times {
            let at = began + every * n;
            // A step that waited for its symptom has less time than the file allows for.
            if n > 0 && at > act_ends {
                break;
            }
            match &plan {
                Some(plan) if !plan.holds_until(at).await => break,
                Some(_) => {}
                None => sleep_until(at).await,
            }
            self.log.record_times(number, n + 1);
            once().await?;
        }
        Ok(())
    }

    /// Waits for the symptom of a step that was due at `at`. Returns the reason to execute the
    /// step, or `None` to skip it, and records the decision.
    async fn await_symptom<D: Staff>(
        &self,
        due: &ScheduledStep,
        at: f64,
        staff: &D,
        logged: &Lock<Option<usize>>,
    ) -> Option<String> {
        let store = |outcome: StepOutcome| {
            let outcome = StepOutcome { machines: staff.affected(&due.step.action), ..outcome };
            let mut logged = logged.lock();
            match *logged {
                Some(number) => self.log.replace(number, outcome.clone()),
                None => *logged = Some(self.log.add(outcome.clone())),
            }
            outcome
        };
        let record = |waited: f64, seen: Vec<Evidence>| store(due.outcome(at, waited, seen));
        let mut waited = due.reaction;
        if !waited.is_zero() {
            store(due.undecided(at, waited.as_secs_f64()));
            if waited > due.left {
                return None;
            }
            sleep(waited).await;
        }
        let mut is_logged = false;
        loop {
            let seen = match due.step.symptom {
                Some(symptom) => staff.observe(symptom).await,
                None => Vec::new(),
            };
            let outcome = record(waited.as_secs_f64(), seen);
            let is_unseen = outcome.seen.is_empty();
            if outcome.taken {
                return Some(if is_unseen { due.step.doc.clone() } else { outcome.because() });
            }
            if !is_logged || !is_unseen {
                log_not_taken(&due.step, &outcome);
                is_logged = true;
            }
            waited = Duration::from_secs_f64((self.now() - at).max(0.0)) + due.recheck_interval;
            if !is_unseen || due.recheck_interval.is_zero() || waited > due.left {
                return None;
            }
            sleep(due.recheck_interval).await;
        }
    }
}

fn log_failure(action: &str, actor: &str, why: &str) {
    info_with_detail!(format!("{action} by {actor} failed"), why, kind = "step.failed");
}

/// Logs that a step is not executed: without its symptom, or in spite of it.
fn log_not_taken(step: &Step, outcome: &StepOutcome) {
    let (action, symptom) = (step.action.name(), step.symptom.map_or("", Symptom::name));
    if outcome.seen.is_empty() {
        let because = format!("no evidence of {symptom}");
        tracing::info!(
            kind = "step.skipped",
            action,
            because,
            "skips {action}: its symptom is absent"
        );
    } else {
        let because = outcome.because();
        tracing::info!(
            kind = "step.withheld",
            action,
            because,
            "skips {action} despite its symptom"
        );
    }
}

/// A step with the settings that apply to it.
#[derive(Clone)]
pub struct ScheduledStep {
    scenario: Arc<Scenario>,
    act: String,
    index: usize,
    /// The step.
    pub step: Step,
    /// Whether it is executed.
    pub decision: StepTrigger,
    /// Whether a rollout starts with a canary.
    pub rollout_mode: RolloutMode,
    /// How late the engineer starts.
    reaction: Duration,
    /// The pause before the next check for the symptom; zero for a single check.
    recheck_interval: Duration,
    /// The maximum time from the step to the end of the act.
    left: Duration,
    /// The process of the engineer, once it runs.
    process_id: Option<usize>,
}

impl ScheduledStep {
    /// The step `index` of an act.
    pub fn of(world: World, request: &Request, act: &Act, index: usize) -> Self {
        let (step, settings) = (act.steps[index].clone(), &request.settings);
        let decision = step.trigger(settings);
        let at = request.scenario.step_time(act, &step, settings);
        let seconds = |name: &str| Duration::from_secs_f64(settings.number(name));
        let (mut reaction, mut recheck_interval) =
            (seconds("reaction"), seconds("recheck-interval"));
        if let End::Settled { .. } = act.end {
            // Repeated checks would keep the act from settling.
            recheck_interval = Duration::ZERO;
        }
        let left = act.lasts_at_most().saturating_sub(at);
        if decision == StepTrigger::Always || step.symptom.is_none() {
            (reaction, recheck_interval) = (Duration::ZERO, Duration::ZERO);
        }
        if !reaction.is_zero() {
            // Not keyed by the index, which changes if an earlier step is added or removed.
            let (actor, action) = (&step.actor, step.action.keyword());
            let key = format!("reaction of {actor} to {action} at {:?} of {}", step.at, act.name);
            let mut rng = world.rng(&key);
            reaction = rng.lognormal(reaction, REACTION_SIGMA);
        }
        let rollout_mode = step.rollout_mode(settings);
        let act = act.name.clone();
        ScheduledStep {
            scenario: request.scenario.clone(),
            act,
            index,
            step,
            decision,
            rollout_mode,
            reaction,
            recheck_interval,
            left,
            process_id: None,
        }
    }

    /// The same step without a condition, at another time from the start of its act.
    pub(crate) fn forced_at(self, act: &Act, at: Duration) -> Self {
        ScheduledStep {
            decision: StepTrigger::Always,
            rollout_mode: RolloutMode::AllAtOnce,
            reaction: Duration::ZERO,
            recheck_interval: Duration::ZERO,
            left: act.lasts_at_most().saturating_sub(at),
            ..self
        }
    }

    /// The outcome of the step if its act ends before the engineer has decided.
    fn undecided(&self, at: f64, waited: f64) -> StepOutcome {
        let why = "the act ended before the staff had decided".to_owned();
        let outcome = self.outcome(at, waited, Vec::new());
        StepOutcome { taken: false, result: StepResult::Skipped, why, ..outcome }
    }

    /// The outcome of the step. It was due `at` seconds from the scenario's zero, and `seen` is the
    /// evidence after `waited` seconds.
    pub fn outcome(&self, at: f64, waited: f64, seen: Vec<Evidence>) -> StepOutcome {
        let (seen, subjects): (Vec<String>, _) =
            seen.into_iter().map(|one| (one.text, one.subjects)).unzip();
        let is_waiting_rule = self.step.rule.is_some() && seen.is_empty();
        let taken = self.decision.is_met(&seen) && !is_waiting_rule;
        let (result, why) = match self.step.symptom {
            _ if taken => (StepResult::Unknown, String::new()),
            _ if is_waiting_rule => (StepResult::Skipped, "its condition never held".to_owned()),
            Some(symptom) if self.decision == StepTrigger::OnSymptom => {
                (StepResult::Skipped, format!("no evidence of {}", symptom.name()))
            }
            _ => (StepResult::Skipped, "the settings turn it off".to_owned()),
        };
        StepOutcome {
            act: self.act.clone(),
            index: self.index,
            due: at,
            waited,
            actor: self.step.actor.clone(),
            action: self.step.action.name().to_owned(),
            factor: self.step.factor.clone(),
            symptom: self.step.symptom.map(|symptom| symptom.name().to_owned()),
            times: self.step.repeat.map(|repeat| repeat.times),
            taken,
            result,
            why,
            seen,
            subjects,
            process_id: self.process_id,
            ..StepOutcome::default()
        }
    }
}

#[cfg(test)]
mod tests;
