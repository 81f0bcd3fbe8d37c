//! A suite of gRPC gets the same verdicts as one of HTTP. Both of its sides run grpcio.

use super::Project;

const KILL_AT_THE_WRITE: &str = "kill api after its 1st read from suite in Store/Put, for 500ms";

#[track_caller]
fn replay(traits: &str, options: &str, schedule: &str, status: i32, expected: &[&str]) {
    // `.ci/executables` installs the wrapper.
    let Some(project) = Project::new("").filter(|_| test_support::requires("with-drivers")) else {
        return;
    };
    let program = "with-drivers python3 grpc_store.py";
    let line = format!(
        "anatomy search --program 'api={program} serve {traits}' {options} --replay '{schedule}' -- {program} test"
    );
    project.run(&line, status, expected);
}

#[test]
#[ignore = "slow"]
fn lost_write_is_a_wrong_answer() {
    let kill = "kill api after 500ms of chaos, for 100ms";
    replay("forgets", "", kill, 1, &["wrong answer", "suite -> api: Store/Get", "Get: NOT_FOUND"]);
    replay("", "", kill, 0, &["no finding"]);
}

#[test]
#[ignore = "slow"]
fn call_that_may_have_arrived_is_repeated_only_if_it_is_named() {
    replay("", "", KILL_AT_THE_WRITE, 1, &["inconclusive", "Store/Put has failed"]);
    replay("", "--repeat Store/Put", KILL_AT_THE_WRITE, 0, &["no finding"]);
}

#[test]
#[ignore = "slow"]
fn call_that_has_not_arrived_is_repeated() {
    for action in ["send GOAWAY before", "reset the stream at"] {
        let schedule = format!("{action} the 1st message to api from suite in Store/Put");
        replay("", "--with-faults stream-reset", &schedule, 0, &["no finding"]);
    }
}

#[test]
#[ignore = "slow"]
fn unavailable_is_an_error_unless_the_baseline_has_it() {
    // The suite also expects UNAVAILABLE from `Closed`, which has not excused the lost write.
    let schedule = "send 503 in place of the 1st message from api to suite in Store/Get";
    replay("", "--with-faults http-error", schedule, 1, &["inconclusive", "Store/Get has failed"]);
}
