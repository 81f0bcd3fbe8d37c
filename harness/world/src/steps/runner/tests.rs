//! Tests of reaction times, repeated checks and repetitions.

use harness_sim::{Config, MachineSpec, run};

use super::*;
use harness_scenario::{self as scenario, Scenario};

/// An engineer that sees a symptom from a given time on, and does nothing.
struct Watcher {
    world: World,
    from: Duration,
}

impl Staff for Watcher {
    async fn observe(&self, _: Symptom) -> Vec<Evidence> {
        let seen = self.world.now() >= self.from;
        seen.then(|| Evidence::new("evidence".to_owned(), &[])).into_iter().collect()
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
        sleep(scenario.step_time(act, &due.step, &request.settings)).await;
        let from = world.now() + shows;
        let runner = StepRunner::new(world, "office", scenario.calendar);
        runner.run(due, move |_, _| Watcher { world, from }).await;
        *result.lock() = runner.log.close().pop();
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
    let late =
        restart_outcome(&["reaction=3600", "mesh-restart=reactive@15:34:59"], 1, Duration::ZERO);
    assert!(!late.taken && late.seen.is_empty(), "{late:?}");
}
