//! `anatomy::scenario`, which runs a scenario from a test.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;

use anatomy::{Severity, scenario};
use test_support::manual;

const RESTARTS: &str = "tests/it/scenario_api/restarts.toml";
const FAILING_CHECK: &str = "tests/it/scenario_api/failing-check.toml";

#[track_caller]
fn assert_panics<T: std::fmt::Debug>(expected: &str, call: impl FnOnce() -> T) {
    let panic = catch_unwind(AssertUnwindSafe(call)).expect_err(expected);
    let message = panic.downcast_ref::<String>().expect("a message");
    assert!(message.contains(expected), "{message}");
}

#[test]
#[ignore = "slow"]
fn example_of_the_manual_prints_what_it_shows() {
    let outcome = scenario("zone-loss-9").set("members=5").set("two-more=off").seed(9).run();
    assert_eq!(outcome.severity(), Severity::Total);
    assert!(outcome.has_recovered());
    let blocks = manual::blocks(include_str!("../../../docs/outages/scenarios.md"));
    let log = outcome.to_string();
    assert!(blocks.iter().any(|block| block.text.trim() == log), "{log}");
}

#[test]
fn file_runs_and_reports_a_step_without_effect() {
    let outcome = scenario(RESTARTS).run();
    assert!(!outcome.has_recovered());
    assert!((0.1..0.5).contains(&outcome.success_ratio("writes")));
    assert_panics("did you mean `writes`?", || outcome.success_ratio("write"));
    assert_panics("`rare` sent no requests", || outcome.success_ratio("rare"));
    assert_eq!(format!("{outcome:?}"), outcome.to_string());
    insta::assert_snapshot!(outcome);
}

#[test]
fn seed_selects_the_run_and_defaults_to_that_of_the_file() {
    let test = scenario(RESTARTS);
    let [default, same, other] = [test.clone(), test.clone().seed(4), test.seed(5)]
        .map(|test| test.run().success_ratio("writes"));
    assert_eq!(default, same);
    assert_ne!(default, other);
}

#[test]
fn run_without_an_outage_has_not_recovered() {
    let outcome = scenario(RESTARTS).set("power-loss=off").seed(1).run();
    assert!(outcome.severity() < Severity::Partial && !outcome.has_recovered(), "{outcome}");
}

#[test]
fn environment_overrides_the_seed() {
    for (value, expected) in [
        ("7", "with ANATOMY_SEED=7\n"),
        ("", "with ANATOMY_SEED=1\n"),
        ("seven", "invalid ANATOMY_SEED=seven"),
        ("-1", concat!("panicked at ", file!())),
    ] {
        let output = Command::new(std::env::current_exe().expect("the test binary"))
            .args(["--nocapture", "--include-ignored", "run_without_an_outage_has_not_recovered"])
            .env("ANATOMY_SEED", value)
            .output()
            .expect("the test binary starts");
        let messages = String::from_utf8_lossy(&output.stderr);
        assert!(messages.contains(expected), "{value}: {messages}");
    }
}

#[test]
fn violation_fails_the_test_unless_it_is_allowed() {
    let file = harness_scenario::find(FAILING_CHECK).expect("a valid scenario");
    let probe = harness_world::run(&crate::short_incident::request(file, &[], 0));
    if matches!(probe, Err(harness_scenario::RunError::CannotRun(_)))
        && !test_support::is_available("real binaries", &probe)
    {
        return;
    }
    let violations = scenario(FAILING_CHECK).allow_violations().run().violations();
    std::assert_matches!(&violations[..], [one] if one.contains("intact"), "{violations:?}");
    assert_panics(&violations[0], || scenario(FAILING_CHECK).run());
    let unread = || scenario("tests/it/scenario_api/unread-set.toml");
    assert_panics("inconclusive: no read of the set", || unread().run());
    assert_panics("allow-inconclusive", || unread().allow_violations().run());
}

#[test]
fn invalid_input_panics_with_its_cause() {
    let broken = Path::new(env!("CARGO_TARGET_TMPDIR")).join("misspelled-key.toml");
    std::fs::write(&broken, "seed = 1\ntilte = 'A typo'\n").expect("a writable directory");
    let zones = || scenario("zone-loss-9");
    for (test, expected) in [
        (scenario("zone-los-9"), "did you mean `zone-loss-9`?"),
        (scenario("missing.toml"), "cannot read the scenario file missing.toml"),
        (scenario(broken), "misspelled-key.toml, line 2"),
        (zones().set("member=5"), "did you mean `members`?"),
        (zones().set("members=4"), ".set(\"members=4\"): `members` has no level `4`"),
        (zones().set("members"), "expected NAME=VALUE"),
        (scenario(RESTARTS).set("restarts=off").set("power-loss=off"), "`restarts` forbids"),
        (scenario("grpc-quota").set("services=2000"), "cannot run grpc-quota: "),
    ] {
        assert_panics(expected, || test.run());
    }
}
