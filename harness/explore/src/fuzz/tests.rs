//! Injections with known effects: the search must find the failing ones and nothing else.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use proptest::prelude::*;

use super::schedule::Schedule;
use super::*;
use crate::fixtures::Runner;
use crate::runs::{RunCache, RunCounter, Runs};
use harness_scenario::outcome::{Severity, Violation, fixtures};
use harness_scenario::{self as scenario, Action, Kind};
use harness_scenario::{ActionClass, ActionKind};
use harness_scenario::{Outcome, Request, Scenario};

/// The built-in scenarios without faults.
const HEALTHY: [&str; 2] = ["ordinary-day", "quiet-etcd"];

/// A plan for the bank.
fn plan() -> Plan {
    over("ordinary-day")
}

pub(super) fn over(name: &str) -> Plan {
    let source = scenario::source(name).expect("the built-in scenario");
    let scenario = Arc::new(source.parse().expect("a valid scenario"));
    let settings = Scenario::defaults(&scenario);
    Plan { source, scenario, settings, target: Severity::Partial, budget: 300 }
}

/// A simulated system with two failures. The outage is total after a mesh restart while a service
/// is scaled to 0 and its Service object exists; it is partial after an etcd upgrade, an etcd
/// restart and the deploy of an old service, in this order. Faults of machines have no effect.
fn stand_in(request: &Request) -> Result<Outcome, String> {
    let mut outcome = fixtures::outcome(request);
    let (mut empty, mut upgraded, mut restarted) = (false, false, false);
    outcome.severity = Severity::Ok;
    for step in &request.scenario.main_act().steps {
        match &step.action {
            Action::Scale { replicas: 0, .. } => empty = true,
            Action::DeleteEmptyServices => empty = false,
            Action::RestartMesh { .. } if empty => outcome.severity = Severity::Total,
            Action::EtcdUpgrade { .. } => upgraded = true,
            Action::EtcdRollingRestart => restarted |= upgraded,
            Action::Deploy { service, .. } if restarted && service != "trial" => {
                outcome.severity = outcome.severity.max(Severity::Partial);
            }
            _ => {}
        }
    }
    outcome.violations.clear();
    Ok(outcome)
}

/// A folder with run caches and a count of the executed runs.
pub(super) struct Caches {
    pub(super) folder: PathBuf,
    count: RunCounter,
}

impl Caches {
    pub(super) fn new() -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("anatomy-fuzz-{}-{number}", std::process::id());
        Caches { folder: std::env::temp_dir().join(name), count: RunCounter::default() }
    }

    pub(super) fn runs(&self, folder: &Path, scenario: &Arc<Scenario>, runner: Runner) -> Runs<'_> {
        let cache = RunCache::open(folder, scenario, "build").expect("a cache");
        Runs::new(cache, runner, 1, &self.count)
    }

    fn check_baseline(&self, plan: &Plan, seed: u64, runner: Runner) -> Result<(), String> {
        check_baseline(plan, seed, &self.runs(&self.folder, &plan.scenario, runner))
    }

    fn fuzz_seed(&self, plan: &Plan, seed: u64, runner: Runner) -> Result<Search, String> {
        fuzz_seed(
            plan,
            seed,
            &[],
            &|changed: &Arc<Scenario>, seed: u64| {
                Ok(self.runs(&self.folder.join(seed.to_string()), changed, runner))
            },
            &|| false,
        )
    }
}

impl Drop for Caches {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

#[test]
#[ignore = "slow"]
fn known_failures_are_found_and_shrunk_to_minimal_schedules() {
    let (plan, caches) = (plan(), Caches::new());
    assert_eq!(caches.check_baseline(&plan, 0, stand_in), Ok(()));
    let (mut two, mut three) = (0, 0);
    // Few schedules have three given kinds in one order.
    let is_rare = |seed: &u64| {
        let drawn = Schedule::draw(&plan.scenario, *seed).injections;
        let mut kinds = drawn.iter().map(|one| one.kind.as_str());
        kinds.clone().all(|kind| kind != "mesh restart")
            && ["etcd upgrade", "etcd restart", "deploy"]
                .iter()
                .all(|next| kinds.any(|it| it == *next))
    };
    for seed in (0..120).chain((120..10_000).find(is_rare)) {
        let search = caches.fuzz_seed(&plan, seed, stand_in).expect("a result");
        let Some(found) = search.found else { continue };
        assert!(found.minimal && search.runs <= 300, "{:?}", found.kinds());
        match found.kinds()[..] {
            ["mesh restart", "withdrawn service"] => {
                assert_eq!(found.severity, Severity::Total, "the target is only partial");
                two += 1;
            }
            ["deploy", "etcd restart", "etcd upgrade"] => three += 1,
            ref other => panic!("unexpected failure: {other:?}"),
        }
        // The saved scenario fails without further injections.
        let source = scenario::Source { text: found.text.clone(), ..plan.source.clone() };
        let scenario = Arc::new(source.parse().expect("a valid scenario"));
        let again = Plan { source, scenario, ..plan.clone() };
        assert!(caches.check_baseline(&again, seed, stand_in).is_err());
    }
    assert!(two >= 5 && three >= 1, "{two} and {three}");
}

#[test]
fn scenario_that_fails_without_injections_is_rejected() {
    fn failing(request: &Request) -> Result<Outcome, String> {
        Ok(fixtures::outcome(request))
    }
    let error =
        Caches::new().check_baseline(&plan(), 0, failing).expect_err("the sample is an outage");
    assert!(error.starts_with("its severity is "), "{error}");
}

/// Returns the first seed with a failure in [`stand_in`], and its result.
fn failing_seed(plan: &Plan, caches: &Caches) -> (u64, Search) {
    let search = |seed| (seed, caches.fuzz_seed(plan, seed, stand_in).expect("a result"));
    let found = (0..120).map(search).find(|(_, search)| search.found.is_some());
    found.expect("a failing seed")
}

#[test]
fn repeated_search_uses_only_cached_runs() {
    let (plan, caches) = (plan(), Caches::new());
    let (seed, search) = failing_seed(&plan, &caches);
    let played = caches.count.executed();
    assert!(played > 1 && search.runs > 1, "it was shrunk");
    let no_runner: Runner = |_| Err("no cached run".to_owned());
    assert_eq!(caches.fuzz_seed(&plan, seed, no_runner), Ok(search.clone()));
    // A smaller budget needs a subset of the runs.
    let less = Plan { budget: 3, ..plan };
    assert!(caches.fuzz_seed(&less, seed, no_runner).expect("cached runs").runs <= search.runs);
    assert_eq!(caches.count.executed(), played);
}

#[test]
fn interrupted_search_continues_in_the_middle_of_a_seed() {
    let (plan, caches) = (plan(), Caches::new());
    let (seed, search) = failing_seed(&plan, &caches);
    let whole = Caches::new();
    assert_eq!(whole.fuzz_seed(&plan, seed, stand_in), Ok(search.clone()));
    assert!(whole.count.executed() > 3, "enough runs to interrupt");
    let stopped = Caches::new();
    let some = fuzz_seed(
        &plan,
        seed,
        &[],
        &|changed: &Arc<Scenario>, seed: u64| {
            if stopped.count.executed() >= 3 {
                return Err("killed".to_owned());
            }
            Ok(stopped.runs(&stopped.folder.join(seed.to_string()), changed, stand_in))
        },
        &|| false,
    );
    assert_eq!((some, stopped.count.executed()), (Err("killed".to_owned()), 3));
    assert_eq!(stopped.fuzz_seed(&plan, seed, stand_in), Ok(search));
    assert_eq!(stopped.count.executed(), whole.count.executed(), "no run was repeated");
}

#[test]
fn failure_is_not_shrunk_without_a_budget() {
    let caches = Caches::new();
    let (seed, _) = failing_seed(&plan(), &caches);
    let search = caches.fuzz_seed(&Plan { budget: 0, ..plan() }, seed, stand_in).expect("a result");
    let found = search.found.expect("a failure");
    assert_eq!((found.injections.len(), found.minimal, search.runs), (search.drawn, false, 1));
}

#[test]
fn violation_is_found_at_any_severity() {
    let violated: Runner = |request| {
        let mut outcome = stand_in(request)?;
        outcome.severity = Severity::Ok;
        let restarts = |step: &scenario::Step| matches!(step.action, Action::RestartMesh { .. });
        if request.scenario.main_act().steps.iter().any(restarts) {
            let checker = "watch".to_owned();
            outcome.violations.push(Violation { checker, ..Violation::default() });
        }
        Ok(outcome)
    };
    let (plan, caches) = (plan(), Caches::new());
    let found =
        (0..20).find_map(|seed| caches.fuzz_seed(&plan, seed, violated).expect("a result").found);
    let found = found.expect("a schedule with a restart");
    assert_eq!(found.failure, Failure::Checkers(["watch".to_owned()].into()));
    assert_eq!(found.kinds(), ["mesh restart"]);
}

#[test]
fn schedule_depends_only_on_the_seed_and_kinds_differ_between_seeds() {
    for name in HEALTHY {
        let plan = over(name);
        let draw = |seed| Schedule::draw(&plan.scenario, seed);
        assert_eq!(draw(7), draw(7));
        let kinds = |seed| -> std::collections::BTreeSet<String> {
            draw(seed).injections.into_iter().map(|one| one.kind).collect()
        };
        let all: std::collections::BTreeSet<_> = (0..60).flat_map(kinds).collect();
        assert_eq!(
            all.len(),
            generators::of(&plan.scenario).len(),
            "every kind occurs with some seed"
        );
        assert!((0..60).any(|seed| kinds(seed).len() <= 3), "some seeds have few kinds");
    }
}

#[test]
fn every_fault_is_drawn_or_is_a_named_exception() {
    let missing = |name: &str, more: &str| {
        let mut source = scenario::source(name).expect("a built-in scenario");
        source.text += more;
        let scenario = source.parse().expect("a valid scenario");
        let injections = (0..60).flat_map(|seed| Schedule::draw(&scenario, seed).injections);
        let steps = injections.flat_map(|injection| injection.steps);
        let drawn: Vec<_> = steps.map(|(_, action)| action.keyword()).collect();
        let faults = ActionKind::of(scenario.world).filter(|it| it.class() == ActionClass::Fault);
        Vec::from_iter(faults.filter(|fault| !drawn.contains(&fault.keyword())))
    };
    // Connections are dropped only for etcd clients with a setting, and only in a bank: elsewhere
    // the machine of the clients is no target.
    let keepalive = "\n[[factor]]\nname = 'etcd-keepalive'\nkind = 'latent'\nlevels = ['off']\n";
    // Pulls fail only in a scenario with manifests.
    assert_eq!(missing("ordinary-day", keepalive), [ActionKind::PullError]);
    assert_eq!(missing("ordinary-day", ""), [ActionKind::DropConnections, ActionKind::PullError]);
    // `chaos` is a random schedule of its own, which cannot be shrunk.
    assert_eq!(missing("quiet-etcd", keepalive), [ActionKind::DropConnections, ActionKind::Chaos]);
}

#[test]
fn faults_target_every_machine_of_the_system() {
    type Names = std::collections::BTreeSet<String>;
    let targets = |name: &str| -> Names {
        let plan = over(name);
        let draw = |seed| Schedule::draw(&plan.scenario, seed).injections;
        let steps = (0..200).flat_map(draw).flat_map(|injection| injection.steps);
        let on =
            |(_, action): (f64, Action)| action.to_table().get("on")?.as_str().map(str::to_owned);
        steps.filter_map(on).collect()
    };
    let some =
        |kind: &str, count: u32| -> Names { (1..=count).map(|n| format!("{kind}{n}")).collect() };
    assert_eq!(targets("quiet-etcd"), some("member ", 5));
    // Disk faults apply only to members, which are written as `member N`.
    let all = [some("etcd-", 3), some("master-", 3), some("node-", 6), some("member ", 3)];
    assert_eq!(targets("ordinary-day"), all.into_iter().flatten().collect::<Names>());
}

#[test]
fn injections_leave_the_steps_of_operators_unchanged() {
    let source = scenario::source("monzo-2017").expect("the built-in text");
    let before = source.parse().expect("a valid scenario");
    let schedule = Schedule::draw(&before, 3);
    let (_, after) = schedule.apply_to(&source, &before).expect("a valid scenario");
    let human =
        |scenario: &Scenario| scenario.factors.iter().filter(|f| f.kind == Kind::Human).count();
    assert_eq!(human(&before), human(&after));
    let (was, is) = (before.main_act().steps.len(), after.main_act().steps.len());
    assert_eq!(is, was + schedule.injections.iter().map(|one| one.steps.len()).sum::<usize>());
    for act in 0..3 {
        assert_eq!(before.acts[act].steps, after.acts[act].steps);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn any_part_of_a_schedule_is_a_valid_scenario(
        seed in any::<u64>(), keep in any::<u16>(), which in 0..HEALTHY.len()
    ) {
        let plan = over(HEALTHY[which]);
        let schedule = Schedule::draw(&plan.scenario, seed);
        let some = schedule.only((0..schedule.injections.len()).filter(|n| keep >> (n % 16) & 1 == 1));
        let (source, scenario) = some.apply_to(&plan.source, &plan.scenario).expect("a valid scenario");
        let steps: usize = some.injections.iter().map(|one| one.steps.len()).sum();
        prop_assert_eq!(scenario.main_act().steps.len(), steps);
        prop_assert!(scenario.main_act().steps.is_sorted_by_key(|step| step.at));
        prop_assert_eq!(source.parse().expect("the same").hash, scenario.hash);
    }
}
