//! Real programs under faults. Each of our own is found when it is faulty, and passes when it is fixed.

mod controller_manager;
mod programs;

use anatomy::{Executable, Failure, OperatorTest};

use programs::*;

/// Whether real programs can run here, each in its own namespaces.
fn can_run() -> bool {
    test_support::is_available("user namespaces", &Executable::new(["true"]).check())
}

/// Returns the failure of a test, which has to be found with one fault and to repeat.
fn found(test: OperatorTest) -> Failure {
    let failure = test.run().expect_err("the program is faulty");
    assert!(failure.faults().len() == 1 && failure.is_repeatable(), "{failure}");
    failure
}

/// Runs a test that has to pass. Two runs without faults that differ would be a warning.
fn passes(test: OperatorTest) {
    let coverage = test.coverage().unwrap();
    assert!(coverage.warnings.iter().all(|it| !it.contains("differ")), "{coverage}");
    // A small budget goes to kills, downtimes, stale caches and errors.
    assert!(coverage.faults.len() >= 4, "{coverage}");
}

#[test]
#[ignore = "slow"]
fn go_operator_that_writes_its_status_first_is_found_with_its_log() {
    if test_support::requires("widgets-go") && can_run() {
        let failure = found(go(&["--faulty"]));
        assert_eq!(failure.check(), "colors", "{failure}");
        assert!(failure.to_string().contains("\"writing the status\""), "{failure}");
        go(&[]).replay(&failure.schedule());
    }
}

#[test]
#[ignore = "slow"]
fn fixed_go_operator_passes_with_two_replicas() {
    if test_support::requires("widgets-go") && can_run() {
        passes(go(&[]).replicas(2).schedules(30));
    }
}

#[test]
#[ignore = "slow"]
fn webhook_of_go_operator_sets_the_default_under_faults() {
    if test_support::requires("widgets-go") && can_run() {
        let test = go(&["--webhook"]).install_manifests(manifests("webhook"));
        let is_grey = "objects.widgets.map(widget, widget.spec.color) == ['grey']";
        let test = test.apply(manifests("colorless")).check_expression("grey", is_grey).unwrap();
        test.faults(["kill", "webhook-outage"]).schedules(6).run().unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn kopf_handler_that_cannot_run_twice_is_found_with_its_log() {
    if test_support::requires("kopf") && can_run() {
        let failure = found(kopf("faulty.py").faults(["lost-answer"]));
        assert!(failure.timeline(false).contains("already exists"), "{failure}");
        assert!(failure.schedule().contains("POST configmaps/default/sky"), "{failure}");
    }
}

#[test]
#[ignore = "slow"]
fn fixed_kopf_operator_passes() {
    if test_support::requires("kopf") && can_run() {
        // kopf itself fails under these two.
        let test = kopf("fixed.py").without_faults(["broken-group", "resource-outage"]);
        passes(test.schedules(12));
    }
}

#[test]
#[ignore = "slow"]
fn kopf_does_not_start_while_an_api_group_fails() {
    if test_support::requires("kopf") && can_run() {
        let failure = found(kopf("fixed.py").faults(["broken-group"]).schedules(1));
        assert_eq!(failure.check(), "colors", "{failure}");
        assert!(failure.timeline(false).contains("exit status 1"), "{failure}");
    }
}

#[test]
#[ignore = "slow"]
fn rust_operator_that_does_not_retry_is_found() {
    if !can_run() {
        return;
    }
    let failure = found(rust(&["--faulty"]));
    assert_eq!(failure.check(), "colors", "{failure}");
    rust(&[]).replay(&failure.schedule());
}

#[test]
#[ignore = "slow"]
fn fixed_rust_operator_passes() {
    if !can_run() {
        return;
    }
    passes(rust(&[]).schedules(40));
}

#[test]
fn replay_that_injects_no_fault_fails() {
    if !can_run() {
        return;
    }
    let failure = rust(&[]).try_replay("kill@PATCH configmaps/default/sea").unwrap().unwrap_err();
    assert_eq!(failure.check(), "effects", "{failure}");
}

#[test]
fn rust_operator_handles_sigterm_and_starts_again() {
    if !can_run() {
        return;
    }
    let timeline =
        rust(&[]).try_replay("terminate@PATCH configmaps/default/sky#1").unwrap().unwrap();
    let (_, later) = timeline.split_once("| stopped by a signal").expect(&timeline);
    assert!(later.contains("| reconciled sky"), "{timeline}");
}
