//! An excuse needs evidence, and a pass says what was judged.

use serde_json::{Value, json};

use super::{KILL_AT_THE_READ, KILL_AT_THE_WRITE, LONG_PAUSE, Project, WRITE_AND_READ};

const READ_THE_COPY: &str = "put $key tea >/dev/null; value=$(get $key-copy)";
const KILL_AFTER_THE_REPLY: &str = "kill api after its 2nd write to suite, for 500ms";

fn replay(schedule: &str) -> String {
    format!("--replay '{schedule}'")
}

#[test]
#[ignore = "slow"]
fn other_status_or_expected_error_hides_no_lost_write() {
    // The repeated write gets 200 in place of 201. The store answers with the status that a path has.
    for expected_errors in ["", "get 501; get 429; get 500"] {
        let suite = format!("{READ_THE_COPY}; {expected_errors}\nexpect \"$value\" tea");
        let Some(project) = Project::new(&suite) else { return };
        project.search("splits", &replay(KILL_AT_THE_WRITE), 1, &["wrong answer"]);
    }
}

#[test]
#[ignore = "slow"]
fn harmless_reply_of_redis_hides_no_lost_write() {
    let suite = "put $key tea >/dev/null; value=$(get $key)
        redis-cli -h cache client maint_notifications on; redis-cli -h cache echo -5
        expect \"$value\" tea";
    let Some(project) = Project::new(suite).filter(|_| test_support::requires("redis-cli")) else {
        return;
    };
    project.search(
        "forgets",
        &format!("--redis cache {}", replay(KILL_AT_THE_READ)),
        1,
        &["wrong answer"],
    );
}

#[test]
#[ignore = "slow"]
fn compressed_error_in_a_batch_is_repeated() {
    let suite = "put $key tea >/dev/null; expect \"$(call --compressed localhost:8000/$key)\" tea";
    let Some(project) = Project::new(suite) else { return };
    project.search(
        "compresses",
        &replay(KILL_AT_THE_READ),
        0,
        &["repeated request: 1; excused: 0"],
    );
}

#[test]
#[ignore = "slow"]
fn body_without_a_length_is_an_error_only_if_its_server_has_stopped() {
    let Some(project) = Project::new(WRITE_AND_READ) else { return };
    project.search("closes", &replay(LONG_PAUSE), 0, &["repeated request: 0; excused: 0"]);
    project.search(
        "closes",
        &replay(KILL_AFTER_THE_REPLY),
        0,
        &["repeated request: 1; excused: 0"],
    );
}

#[test]
#[ignore = "slow"]
fn check_has_to_hold_wherever_a_suite_that_is_the_application_stops() {
    let suite = "if [ \"$ATOMIC\" ]; then redis-cli -e -h cache mset a $key b $key
        else redis-cli -e -h cache set a $key; redis-cli -e -h cache set b $key; fi";
    let Some(project) = Project::new(suite).filter(|_| test_support::requires("redis-cli")) else {
        return;
    };
    let check = "[ \"$(redis-cli -h cache get a)\" = \"$(redis-cli -h cache get b)\" ]";
    let pin = "lose the replies of cache after its 1st read from suite, for 500ms";
    let line =
        format!("anatomy search --redis cache --check '{check}' --replay '{pin}' -- sh suite.sh");
    project.run(&line, 1, &["a check fails", &format!("the check is {check}")]);
    project.run(&line.replace("--check", "--env ATOMIC=1 --check"), 0, &["no finding"]);
}

#[test]
#[ignore = "slow"]
fn excused_check_is_named() {
    let Some(project) = Project::new("call -X POST localhost:8000/a; put b tea") else { return };
    let options = format!(
        "--check true --check 'curl -f localhost:8000/b' {} --json r.json",
        replay(KILL_AT_THE_WRITE)
    );
    project.search("", &options, 1, &["inconclusive"]);
    let result: Value = serde_json::from_str(&project.read("r.json")).expect("JSON");
    assert_eq!(result["excused_checks"], json!({"curl -f localhost:8000/b": 1}));
    assert!(
        result["coverage"].as_str().is_some_and(|it| it.contains("1  curl -f localhost:8000/b"))
    );
}

#[test]
#[ignore = "slow"]
fn service_has_to_recover_in_time() {
    let patient = format!("until get started; do sleep 20; done; {WRITE_AND_READ}");
    for (traits, suite, expected) in [
        ("dawdles", WRITE_AND_READ, "no recovery: "),
        ("warms", WRITE_AND_READ, "no recovery: "),
        ("dawdles", &patient, "no recovery: api:8000 is closed for too long"),
    ] {
        let Some(project) = Project::new(suite) else { return };
        project.search(traits, &replay(KILL_AT_THE_READ), 1, &[expected, "--recovery-time"]);
    }
    let Some(project) = Project::new(WRITE_AND_READ) else { return };
    project.search("dawdles", &format!("--recovery-time 80s {}", replay(KILL_AT_THE_READ)), 0, &[]);
}

#[test]
#[ignore = "slow"]
fn search_that_has_judged_no_write_is_inconclusive() {
    let suite =
        "call -X POST localhost:8000/$key; for n in 1 2 3 4; do call localhost:8000/started; done";
    let Some(project) = Project::new(suite) else { return };
    let options = "--faults kill,pause,latency --schedules 20 --json r.json";
    project.search("", options, 1, &["no write was judged", "not judged, because", "--repeat"]);
    let result: Value = serde_json::from_str(&project.read("r.json")).expect("JSON");
    let place = json!({"kind": "request", "name": "api: POST /*", "state": "not-judged"});
    assert!(result["places"].as_array().is_some_and(|it| it.contains(&place)), "{result}");
}

#[test]
#[ignore = "slow"]
fn suite_that_cannot_fail_is_inconclusive_unless_a_check_judges() {
    let Some(project) = Project::new("get started") else { return };
    let options = "--faults kill --schedules 3";
    project.search("", options, 1, &["the suite cannot fail"]);
    project.search("", "--plain --faults clock-skew --schedules 2", 1, &["the suite cannot fail"]);
    project.search("", &format!("{options} --check 'curl -f localhost:8000/started'"), 0, &[]);
    project.search("", &replay(KILL_AT_THE_READ), 0, &[]);
}

#[test]
#[ignore = "slow"]
fn pin_fails_if_it_is_excused_and_cannot_be_accepted() {
    let Some(project) = Project::new(WRITE_AND_READ) else { return };
    let options = format!("--pin '{KILL_AT_THE_READ}' --schedules 0 --accept");
    project.search("forgets", &options, 1, &["wrong answer"]);
    assert!(!project.0.path().join("anatomy.accepted.toml").exists());
    project.search(
        "",
        &format!("{options} --never-repeat GET"),
        1,
        &["inconclusive", "GET /* has failed"],
    );
}

#[test]
#[ignore = "slow"]
fn accepted_finding_has_the_names_of_all_its_tests() {
    let suite = "put $key tea >/dev/null; [ \"$(get $key)\" = tea ] ||
        { for name in $TESTS; do echo \"FAILED tests/e2e/$name - assert 9 == 10\"; done; exit 1; }";
    let Some(project) = Project::new(suite) else { return };
    let options = format!(
        "--env 'TESTS=a.py::test_hit b.py::test_pay' --accept {}",
        replay(KILL_AT_THE_READ)
    );
    project.search("forgets", &options, 0, &["1 finding added"]);
    let file = project.read("anatomy.accepted.toml");
    let title =
        "FAILED tests/e2e/a.py::test_hit - assert ==; FAILED tests/e2e/b.py::test_pay - assert ==";
    assert!(file.contains(title) && file.contains("test = \"sh suite.sh\""), "{file}");
}

#[test]
fn advice_about_migrations_names_the_option() {
    let Some(project) = Project::new("").filter(|_| test_support::requires("psql")) else { return };
    std::fs::create_dir(project.0.path().join("migrate")).expect("a directory");
    project.write("migrate/20240101000000_create.rb", "");
    project.run("anatomy search --postgres db=migrate -- true", 2, &["with --prepare instead"]);
}

/// Runs a command line where a small file system is mounted at `mounted`, after a script.
fn run_with_mount(project: &Project, script: &str, line: &str) -> (Option<i32>, String) {
    let inner = project.command(line);
    let script =
        format!("mkdir mounted && mount -t tmpfs -o size=64k t mounted && {script}; exec \"$@\"");
    let mut command = std::process::Command::new("unshare");
    command.args(["-rm", "sh", "-c", &script, "-"]).arg(inner.get_program()).args(inner.get_args());
    command.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let output = command.current_dir(&project.0).output().expect("unshare starts");
    (
        output.status.code(),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
    )
}

#[test]
fn file_beside_a_mount_can_be_written_and_stays_private() {
    let Some(project) = Project::new("expect $(get log) oldnew") else { return };
    project.write("log", "old");
    let line = "anatomy search --program 'api=printf new >>log && cp log /data && python3 store.py' \
                --replay 'no faults' -- sh suite.sh";
    let (status, text) = run_with_mount(&project, "true", line);
    assert_eq!((status, &*project.read("log")), (Some(0), "old"), "{text}");
}

#[test]
fn full_temporary_directory_is_named() {
    let Some(project) = Project::new("get started") else { return };
    let line = "anatomy search --program 'api=python3 store.py' -- sh suite.sh";
    let (status, text) =
        run_with_mount(&project, "cat /dev/zero >mounted/fill; export TMPDIR=$PWD/mounted", line);
    assert!(status == Some(2) && text.contains("is full, make room there"), "{text}");
}
