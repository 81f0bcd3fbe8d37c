//! Runs due steps: waits for the symptom, then executes or skips the step.
//!
//! The system decides what operators can observe and do ([`Operator`]). An unconditional step runs
//! on schedule. An operator that waits for a symptom can start late (the number `reaction`), and
//! checks again at intervals of `recheck-interval` until the act ends. Analyses read the recorded
//! outcomes.

use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_sim::{Exit, World};
use tokio::time::{Instant, sleep, sleep_until};

use harness_scenario::Request;
use harness_scenario::outcome::{Evidence, StepOutcome};
use harness_scenario::{
    Act, Action, Calendar, End, Repeat, RolloutMode, Step, StepTrigger, Symptom,
};

/// The standard deviation of the logarithm of reaction times: two thirds of them are between half
/// and twice the median. EPRI's HCR/ORE model of control room crews uses lognormal times; the
/// deviation is an assumption.
const REACTION_SIGMA: f64 = std::f64::consts::LN_2;

/// An operator.
pub trait Operator: Send + Sync {
    /// Returns the evidence of a symptom; empty if there is none.
    fn observe(&self, symptom: Symptom) -> impl Future<Output = Vec<Evidence>> + Send;

    /// Returns the machines that an action would affect now.
    fn affected(&self, action: &Action) -> Vec<String>;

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
    /// The simulated world, which runs the operators.
    pub world: World,
    /// The machine of the operators.
    pub machine: String,
    /// The scenario's calendar.
    pub calendar: Calendar,
    /// The outcomes of the steps that became due.
    pub log: StepLog,
}

impl StepRunner {
    /// Steps of operators on `machine`.
    pub fn new(world: World, machine: &str, calendar: Calendar) -> Self {
        StepRunner { world, machine: machine.to_owned(), calendar, log: StepLog::default() }
    }

    fn now(&self) -> f64 {
        self.calendar.offset_of(self.world.wall())
    }

    /// Runs a step, if its level and its symptom allow it. Returns when the step has ended.
    pub async fn run<D: Operator>(
        &self,
        due: ScheduledStep,
        operator: impl FnOnce(Env, &str) -> D + Send + 'static,
    ) {
        let (at, actor, action) = (self.now(), due.step.actor.clone(), due.step.action.name());
        if due.step.symptom.is_none() && due.decision == StepTrigger::Never {
            self.log.add(due.outcome(at, 0.0, Vec::new()));
            return;
        }
        let number = Arc::new(Lock::new(None));
        let (runner, logged) = (self.clone(), number.clone());
        let process_id = Arc::new(OnceLock::new());
        let own_id = process_id.clone();
        let act_ends = Instant::now() + due.left;
        let worker = self.world.start(&self.machine, &actor, move |env| async move {
            let operator = operator(env, &due.step.actor);
            let due = ScheduledStep { process_id: own_id.get().copied(), ..due };
            let Some(because) = runner.await_symptom(&due, at, &operator, &logged).await else {
                return Ok(());
            };
            let repeat = due.step.repeat.unwrap_or(Repeat { every: Duration::ZERO, times: 1 });
            // A step that waited for its symptom has less time than the file allows for.
            let began = Instant::now();
            let starts = (0..repeat.times).map(|n| began + repeat.every * n);
            let starts: Vec<Instant> = starts.take_while(|at| *at <= act_ends).collect();
            if let (Some(_), Some(number)) = (due.step.repeat, *logged.lock()) {
                runner.log.record_times(number, starts.len() as u32);
            }
            for at in starts {
                sleep_until(at).await;
                operator.execute(&due.step, due.rollout_mode, &because).await?;
            }
            Ok(())
        });
        // The process starts only when this task waits.
        process_id.get_or_init(|| worker.id);
        let mut error = None;
        if let Exit::Returned(Err(why)) = worker.exited().await {
            tracing::info!(kind = "step.failed", "{action} by {actor} failed: {why}");
            error = Some(why);
        }
        if let Some(number) = number.lock().take() {
            self.log.record_end(number, self.now(), error);
        }
    }

    /// Waits for the symptom of a step that was due at `at`. Returns the reason to execute the
    /// step, or `None` to skip it, and records the decision.
    async fn await_symptom<D: Operator>(
        &self,
        due: &ScheduledStep,
        at: f64,
        operator: &D,
        logged: &Lock<Option<usize>>,
    ) -> Option<String> {
        let record = |waited: f64, seen: Vec<Evidence>| {
            let machines = operator.affected(&due.step.action);
            let outcome = StepOutcome { machines, ..due.outcome(at, waited, seen) };
            let mut logged = logged.lock();
            match *logged {
                Some(number) => self.log.replace(number, outcome.clone()),
                None => *logged = Some(self.log.add(outcome.clone())),
            }
            outcome
        };
        let mut waited = due.reaction;
        if !waited.is_zero() {
            // The outcome if the act ends before the operator reacts.
            record(waited.as_secs_f64(), Vec::new());
            if waited > due.left {
                return None;
            }
            sleep(waited).await;
        }
        let mut is_logged = false;
        loop {
            let seen = match due.step.symptom {
                Some(symptom) => operator.observe(symptom).await,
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
            waited = Duration::from_secs_f64(self.now() - at) + due.recheck_interval;
            if !is_unseen || due.recheck_interval.is_zero() || waited > due.left {
                return None;
            }
            sleep(due.recheck_interval).await;
        }
    }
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
    act: String,
    index: usize,
    /// The step.
    pub step: Step,
    /// Whether it is executed.
    pub decision: StepTrigger,
    /// Whether a rollout starts with a canary.
    pub rollout_mode: RolloutMode,
    /// When it is due, from the start of the act.
    pub at: Duration,
    /// How late the operator starts.
    reaction: Duration,
    /// The pause before the next check for the symptom; zero for a single check.
    recheck_interval: Duration,
    /// The maximum time from the step to the end of the act.
    left: Duration,
    /// The process of the operator, once it runs.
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
            let mut rng = world.rng(&format!("reaction to {} of {}", index, act.name));
            reaction = rng.lognormal(reaction, REACTION_SIGMA);
        }
        let rollout_mode = step.rollout_mode(settings);
        let act = act.name.clone();
        ScheduledStep {
            act,
            index,
            step,
            decision,
            rollout_mode,
            at,
            reaction,
            recheck_interval,
            left,
            process_id: None,
        }
    }

    /// The outcome of the step. It was due `at` seconds from the scenario's zero, and `seen` is the
    /// evidence after `waited` seconds.
    pub fn outcome(&self, at: f64, waited: f64, seen: Vec<Evidence>) -> StepOutcome {
        let (seen, subjects): (Vec<String>, _) =
            seen.into_iter().map(|one| (one.text, one.subjects)).unzip();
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
            taken: self.decision.is_met(&seen),
            seen,
            subjects,
            process_id: self.process_id,
            ..StepOutcome::default()
        }
    }
}

/// The outcomes of steps. Clones share them. No simulated program reads them.
#[derive(Clone, Default)]
pub struct StepLog(Arc<Lock<Vec<StepOutcome>>>);

impl StepLog {
    /// Adds an outcome and returns its number.
    pub fn add(&self, outcome: StepOutcome) -> usize {
        let mut all = self.lock();
        all.push(outcome);
        all.len() - 1
    }

    /// Replaces an outcome.
    pub fn replace(&self, number: usize, outcome: StepOutcome) {
        self.lock()[number] = outcome;
    }

    /// Records how often a step injects its fault.
    pub fn record_times(&self, number: usize, times: u32) {
        self.lock()[number].times = Some(times);
    }

    /// Records when a step ended, in seconds from the scenario's zero, and its error.
    pub fn record_end(&self, number: usize, at: f64, error: Option<String>) {
        let step = &mut self.lock()[number];
        (step.ended, step.error) = (Some(at), error);
    }

    /// All outcomes, in the order in which they were added.
    pub fn all(&self) -> Vec<StepOutcome> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<StepOutcome>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use harness_sim::{Config, MachineSpec, run};

    use super::*;
    use harness_scenario::{self as scenario, Scenario};

    /// An operator that sees a symptom from a given time on, and does nothing.
    struct Watcher {
        world: World,
        from: Duration,
    }

    impl Operator for Watcher {
        async fn observe(&self, _: Symptom) -> Vec<Evidence> {
            let seen = self.world.now() >= self.from;
            seen.then(|| Evidence::new("evidence".to_owned(), &[])).into_iter().collect()
        }

        fn affected(&self, _: &Action) -> Vec<String> {
            Vec::new()
        }

        async fn execute(&self, _: &Step, _: RolloutMode, _: &str) -> Result<(), String> {
            Ok(())
        }
    }

    /// The outcome of the step `mesh-restart` if its symptom appears so long after it is due.
    fn restart_outcome(given: &[&str], seed: u64, shows: Duration) -> StepOutcome {
        let scenario = scenario::find("monzo-2017").expect("a built-in scenario");
        let is_restart = |step: &Step| step.factor.as_deref() == Some("mesh-restart");
        let index = scenario.main_act().steps.iter().position(is_restart);
        step_outcome(scenario, index.expect("a step of the scenario"), given, seed, shows)
    }

    /// The outcome of a step of the main act.
    fn step_outcome(
        scenario: Scenario,
        index: usize,
        given: &[&str],
        seed: u64,
        shows: Duration,
    ) -> StepOutcome {
        let scenario = Arc::new(scenario);
        let mut settings = scenario.defaults();
        given.iter().for_each(|given| settings.set(&scenario, given).expect("a setting"));
        let request = Request::new(scenario.clone(), settings, seed);
        let outcome = Arc::new(Lock::new(None));
        let result = outcome.clone();
        run(Config::new(seed).machine(MachineSpec::new("office")), move |world| async move {
            let act = scenario.main_act();
            world.jump_wall(act.starts);
            let due = ScheduledStep::of(world, &request, act, index);
            sleep(due.at).await;
            let from = world.now() + shows;
            let runner = StepRunner::new(world, "office", scenario.calendar);
            runner.run(due, move |_, _| Watcher { world, from }).await;
            *result.lock() = runner.log.all().pop();
        });
        outcome.lock().take().expect("the step was due")
    }

    #[test]
    fn step_on_a_symptom_starts_late_and_a_forced_step_on_time() {
        let late = restart_outcome(&["reaction=60"], 1, Duration::ZERO);
        assert!(late.taken && late.waited > 5.0 && late.waited != 60.0, "{late:?}");
        let off = late.ended.expect("it is done") - late.due - late.waited;
        assert!(off.abs() < 0.002, "a timer's millisecond: {off}");
        let forced = restart_outcome(&["reaction=60", "mesh-restart=forced"], 1, Duration::ZERO);
        assert_eq!((forced.taken, forced.waited, forced.due), (true, 0.0, late.due));
        assert_eq!(restart_outcome(&[], 1, Duration::ZERO).waited, 0.0);
    }

    #[test]
    fn reaction_time_depends_on_the_seed_and_not_on_the_decision() {
        let waited = |given: &[&str], seed| restart_outcome(given, seed, Duration::ZERO).waited;
        let one = waited(&["reaction=60"], 1);
        assert_eq!(one, waited(&["reaction=60", "mesh-restart=off"], 1));
        assert!((one * 2.0 - waited(&["reaction=120"], 1)).abs() < 1e-6);
        assert_ne!(one, waited(&["reaction=60"], 2));
    }

    #[test]
    fn operator_checks_again_until_the_symptom_appears() {
        let shows = Duration::from_secs(150);
        assert!(!restart_outcome(&[], 1, shows).taken);
        let again = restart_outcome(&["look-again=60"], 1, shows);
        assert_eq!((again.taken, again.waited), (true, 180.0));
        let withheld = restart_outcome(&["look-again=60", "mesh-restart=off"], 1, shows);
        assert_eq!((withheld.taken, withheld.waited, withheld.seen.len()), (false, 180.0, 1));
    }

    #[test]
    fn repetitions_end_with_the_act_if_the_symptom_appears_late() {
        let source = scenario::source("ordinary-day").expect("the built-in text");
        let text = source.text
            + "[[number]]\nname = \"recheck-interval\"\ndefault = 60\nmin = 0\nmax = 60\n\
               [[step]]\nact = \"afternoon\"\nat = \"+30m\"\nactor = \"chance\"\naction = \"kill\"\n\
               on = \"node-1\"\nevery = \"2m\"\ntimes = 5\nsymptom = \"nodes-lost\"\n";
        let scenario = Scenario::parse("repeated", "repeated.toml", &text).expect("it is valid");
        let times = |minutes: u64| {
            let shows = Duration::from_secs(60 * minutes);
            let outcome = step_outcome(scenario.clone(), 0, &[], 1, shows);
            // The act ends 10 minutes after the step is due.
            assert!(outcome.ended.expect("it ended") <= outcome.due + 600.1, "{outcome:?}");
            outcome.times
        };
        assert_eq!([0, 5].map(times), [Some(5), Some(3)]);
    }

    #[test]
    fn operator_stops_checking_when_the_act_ends() {
        let never = Duration::from_secs(100_000);
        // From 14:26 to 15:35 there are 69 minutes.
        let outcome = restart_outcome(&["look-again=60"], 1, never);
        assert_eq!((outcome.taken, outcome.waited), (false, 69.0 * 60.0));
        let late = restart_outcome(
            &["reaction=3600", "mesh-restart=reactive@15:34:59"],
            1,
            Duration::ZERO,
        );
        assert!(!late.taken && late.seen.is_empty(), "{late:?}");
    }
}
