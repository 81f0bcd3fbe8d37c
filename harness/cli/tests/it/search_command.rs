//! `anatomy search`, with the services of `tests/programs/shop`.

mod designs;
mod gateway;
mod grpc;
mod secrets;
mod verdicts;

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::real_programs::can_run_python;

const SHOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/programs/shop");
/// The start of each suite. `put` prints the status.
const PRELUDE: &str = r#"set -e; key=$(od -An -N4 -tx4 /dev/urandom | tr -d ' ')
    call() { curl -fsS --max-time 2 "$@"; }
    put() { call -X PUT -d "$2" -w '%{http_code}' "localhost:8000/$1"; }
    get() { curl -sS --max-time 2 "localhost:8000/$1"; }
    expect() { [ "$1" = "$2" ] || { echo "FAIL: expected $2"; exit 1; }; }
"#;
const WRITE_AND_READ: &str = "put $key tea >/dev/null; expect \"$(get $key)\" tea";
const KILL_AT_THE_READ: &str = "kill api after its 1st read from suite containing GET, for 500ms";
const KILL_AT_THE_WRITE: &str = "kill api after its 1st sync, for 500ms";
const LONG_PAUSE: &str = "pause api after its 1st read from suite containing GET, for 45s";
const IMITATED: &str = "the same delays, errors and repeats have this result";

/// A directory with the services and a suite.
struct Project(TempDir);

impl Project {
    fn new(suite: &str) -> Option<Self> {
        if !can_run_python() || !test_support::requires("curl") {
            return None;
        }
        let directory = tempfile::tempdir().expect("a directory");
        for file in
            Path::new(SHOP).read_dir().expect("the shop").flatten().filter(|it| it.path().is_file())
        {
            fs::copy(file.path(), directory.path().join(file.file_name())).expect("a copy");
        }
        fs::write(directory.path().join("suite.sh"), format!("{PRELUDE}{suite}\n"))
            .expect("a file");
        Some(Project(directory))
    }

    fn command(&self, line: &str) -> Command {
        let mut command = crate::program::command();
        let words = shlex::split(line).expect("a command line");
        command.args(&words[1..]).current_dir(&self.0);
        command
    }

    /// Returns all that it has printed.
    #[track_caller]
    fn run(&self, line: &str, status: i32, expected: &[&str]) -> String {
        let output = self.command(line).output().expect("the program starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(status), "{line}\n{text}");
        expected
            .iter()
            .for_each(|part| assert!(text.contains(part), "{line} should print {part}:\n{text}"));
        text
    }

    /// Tests the store with these traits.
    #[track_caller]
    fn search(&self, traits: &str, options: &str, status: i32, expected: &[&str]) -> String {
        let line = format!(
            "anatomy search --program 'api=python3 store.py {traits}' {options} -- sh suite.sh"
        );
        self.run(&line, status, expected)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).expect(name);
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).expect(name)
    }
}

fn after<'a>(text: &'a str, label: &str) -> &'a str {
    text.lines().find_map(|line| Some(line.split_once(label)?.1)).expect(text)
}

#[test]
fn wrong_use_has_status_2_and_names_its_cause() {
    let directory = Project(tempfile::tempdir().expect("a directory"));
    for (options, expected) in [
        ("-- true", "there is no stack"),
        ("--program api=true", "name the suite after `--`"),
        ("--program api -- true", "<NAME=COMMAND>': expected a name, `=` and its value"),
        ("--program API=true -- true", "invalid name"),
        ("--program a=true --redis a -- true", "used twice"),
        ("--program suite=true -- true", "reserved"),
        ("--program a=true --publish 80=b:80 -- true", "there is no service \"b\""),
        ("--program a=true --publish 80=a -- true", "8080=api:80"),
        ("--program a=true --in b -- true", "there is no service \"b\""),
        ("--program a=true --ready b=up -- true", "there is no --program \"b\""),
        ("--program a=true --faults kil -- true", "power-loss"),
        ("--program a=true --clients 0 -- true", "expected 1 to"),
        ("--program a=true --date soon -- true", "YYYY-MM-DD"),
        ("--program a=true --replay 'kill it' -- true", "kill it"),
        ("--program a=true --json - --junit - -- true", "both write"),
        ("--postgres db=none.sql -- true", "none.sql"),
        ("--redis a --prepare a=true -- true", "there is no --postgres"),
        ("--compose none.yaml -- true", "none.yaml"),
        ("--compose none.yaml --images none -- true", "none is not a directory"),
        ("--alone --redis a -- true", "cannot have `redis`"),
        ("--alone --faults kill -- true", "only the fault `stall`"),
        ("--program a=true -- ''", "name the suite after `--`"),
    ] {
        directory.run(&format!("anatomy search {options}"), 2, &[expected]);
    }
}

#[test]
#[ignore = "slow"]
fn finding_can_be_replayed_kept_and_accepted() {
    let Some(project) = Project::new(WRITE_AND_READ) else { return };
    let options = "--faults kill --schedules 12 --json result.json --junit result.xml";
    let report = project.search(
        "forgets",
        options,
        1,
        &["wrong answer: FAIL: expected tea", "1 finding in"],
    );
    let result: Value = serde_json::from_str(&project.read("result.json")).expect("JSON");
    assert_eq!(
        (&result["verdict"], &result["findings"][0]["faults"][0]),
        (&"failed".into(), &"kill".into())
    );
    assert!(project.read("result.xml").contains("failures=\"1\""));
    let replay = after(&report, "replay with: ");
    project.run(replay, 1, &["wrong answer"]);
    project.run(&replay.replace("forgets", ""), 0, &["no finding"]);

    let pin = after(&report, "anatomy.toml: ");
    let settings = format!("[search]\ncommand = 'sh suite.sh'\nschedules = 0\n{pin}\n");
    fs::write(project.0.path().join("kept.toml"), settings).expect("a file");
    project.run(
        "anatomy search --config kept.toml --program 'api=python3 store.py forgets'",
        1,
        &["wrong answer"],
    );
    project.run(
        "anatomy search --config kept.toml --program 'api=python3 store.py'",
        0,
        &["1 pin passed"],
    );

    project.search(
        "forgets",
        &format!("{options} --accept"),
        0,
        &["1 finding added to anatomy.accepted.toml"],
    );
    project.search("forgets", options, 0, &["no new finding in 12 runs; 1 accepted"]);
    project.search("forgets", "--faults power-loss --schedules 12", 1, &["wrong answer"]);
    project.search("breaks", options, 1, &["no recovery"]);
    // After a usage error, an old result file must not look like this run's result.
    project.search("", "--junit result.xml --faults none", 2, &[]);
    assert!(project.read("result.xml").contains("unknown fault"));
}

#[test]
#[ignore = "slow"]
fn fault_uses_up_no_timeout_but_the_wall_clock_goes_on() {
    let suite = "put $key tea; before=$(date +%s); expect \"$(get $key)\" tea; echo took $(($(date +%s) - before))";
    let Some(project) = Project::new(suite) else { return };
    project.search("", &format!("--replay '{LONG_PAUSE}' --artifacts saved"), 0, &["excused: 0"]);
    assert!(project.read("saved/run.1/logs/suite.log").contains("took 45"));
    project.search(
        "",
        &format!("--replay '{LONG_PAUSE}' --plain"),
        1,
        &["the suite fails", "timed out"],
    );
}

#[test]
#[ignore = "slow"]
fn correct_service_is_not_blamed_for_what_any_would_do() {
    let deadline = "put $key tea; end=$(($(date +%s) + 5)); get $key; [ $(date +%s) -lt $end ]";
    let is_recent = "set -- $(put $key tea); [ $1 -lt $(($(date +%s) + 5)) ]";
    let is_not_early = "before=$(date +%s); set -- $(put $key tea); [ $1 -ge $before ]";
    let skew = |action| format!("{action} the clock of api at the start of chaos, for 500ms");
    for (traits, suite, schedule, excuse) in [
        ("", "expect $(put $key tea) 201", KILL_AT_THE_WRITE, IMITATED),
        ("counts", "expect $(put $key tea) 1201", KILL_AT_THE_WRITE, IMITATED),
        ("", "call -X POST localhost:8000/$key", KILL_AT_THE_WRITE, "POST /* has failed"),
        ("expires", WRITE_AND_READ, LONG_PAUSE, IMITATED),
        ("", deadline, LONG_PAUSE, IMITATED),
        ("stamps", is_recent, &skew("advance"), "compares its own clock"),
        ("stamps", is_not_early, &skew("set back"), "compares its own clock"),
        // Its fixture stays behind after the error.
        (
            "",
            "expect $(call -X POST localhost:8000/name) yours",
            KILL_AT_THE_WRITE,
            "POST /name has failed",
        ),
    ] {
        let Some(project) = Project::new(suite) else { return };
        project.search(traits, &format!("--replay '{schedule}'"), 1, &["inconclusive", excuse]);
    }
}

#[test]
#[ignore = "slow"]
fn errors_are_seen_at_the_address_of_a_service_and_in_a_crash_of_the_suite() {
    let by_name = "call -X POST api:8000/$key || sh -c 'kill -SEGV $$'";
    let Some(project) = Project::new(by_name) else { return };
    project.search(
        "",
        &format!("--replay '{KILL_AT_THE_WRITE}'"),
        1,
        &["excused: POST /* has failed"],
    );
    project.search(
        "",
        &format!("--replay '{KILL_AT_THE_WRITE}' --repeat POST --in api"),
        0,
        &["repeated request: 1"],
    );
}

#[test]
#[ignore = "slow"]
fn search_with_mostly_excused_runs_is_inconclusive_without_a_check() {
    let Some(project) =
        Project::new("for n in 1 2 3 4 5 6; do call -X POST localhost:8000/$key-$n; done")
    else {
        return;
    };
    let options = "--faults kill --schedules 20";
    project.search("", options, 1, &["inconclusive", "POST /* has failed", "--repeat", "--check"]);
    project.search("", &format!("{options} --repeat 'POST /*'"), 0, &["excused: 0"]);
    let check = "--check 'curl -f localhost:8000/started'";
    project.search("", &format!("{options} {check}"), 0, &["no finding in 20 runs"]);
}

#[test]
#[ignore = "slow"]
fn further_passes_of_the_suite_do_not_hide_damage() {
    let Some(project) = Project::new("put $key tea; call localhost:8000/$key") else { return };
    project.search("pages", &format!("--replay '{KILL_AT_THE_WRITE}'"), 1, &["no recovery"]);
}

#[test]
#[ignore = "slow"]
fn faults_can_be_narrowed_to_a_request() {
    let Some(project) = Project::new(WRITE_AND_READ) else { return };
    project.search("", "--only-at 'put /' --schedules 10", 0, &["requests: 1 of 1"]);
}

#[test]
#[ignore = "slow"]
fn failed_check_is_a_finding() {
    let Some(project) = Project::new("put done yes; get done") else { return };
    let options = format!("--check 'curl -fsS localhost:8000/done' --replay '{KILL_AT_THE_READ}'");
    project.search("forgets", &options, 1, &["a check fails", "404"]);
    project.search("", &options, 0, &[]);
}

#[test]
#[ignore = "slow"]
fn problem_without_a_fault_is_explained() {
    let Some(project) = Project::new("expect $(put shared tea) 201") else { return };
    project.search(
        "",
        "--clients 2",
        1,
        &["without any fault, the suite fails", "they share fixtures"],
    );
    for (options, status, expected) in [
        ("--program 'api=echo no such table; exit 3' -- true", 1, "no such table"),
        (
            "--program 'api=python3 -m http.server -b 127.0.0.1' -- true",
            1,
            "Make it listen on 0.0.0.0",
        ),
        ("--program 'api=sleep 999' --ready api=up -- true", 1, "has not printed its ready line"),
        ("--program 'api=python3 store.py' -- curl localhost:81", 1, "localhost:8000 is api:8000"),
        ("--program 'api=python3 store.py' -- true", 1, "passes without a connection"),
        (
            "--program 'api=python3 store.py' -- no-such-runner",
            2,
            "no-such-runner is not on the PATH",
        ),
    ] {
        project.run(&format!("anatomy search {options}"), status, &[expected]);
    }
}

/// Sends SIGINT once the search has printed `cue`. Returns its output and its JSON.
fn interrupt(project: &Project, traits: &str, cue: &str) -> (String, Value) {
    let temporary = tempfile::tempdir().expect("a directory");
    let line = format!(
        "anatomy search --program 'api=python3 store.py {traits}' --schedules 1000000 --json r.json -- sh suite.sh"
    );
    let mut command = project.command(&line);
    let mut child = command
        .env("TMPDIR", temporary.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut messages = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    messages.find(|line| line.as_ref().expect("a line").contains(cue)).expect(cue).expect("a line");
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&child),
        rustix::process::Signal::INT,
    )
    .expect("it runs");
    let mut summary = String::new();
    child.stdout.take().expect("a pipe").read_to_string(&mut summary).expect("text");
    assert_eq!(child.wait().expect("it ends").code(), Some(130));
    assert_eq!(temporary.path().read_dir().expect("a directory").count(), 0);
    (summary, serde_json::from_str(&project.read("r.json")).expect("JSON"))
}

#[test]
#[ignore = "slow"]
fn interrupted_search_says_what_it_has_tried_and_leaves_no_files() {
    let Some(project) = Project::new(WRITE_AND_READ) else { return };
    let (summary, json) = interrupt(&project, "", " of 1000000");
    assert!(
        summary.starts_with("interrupted by SIGINT: no finding in ")
            && summary.contains("single faults"),
        "{summary}"
    );
    assert_eq!(json["verdict"], "interrupted");
}

#[test]
#[ignore = "slow"]
fn interruption_during_shrinking_keeps_the_finding() {
    let Some(project) = Project::new(WRITE_AND_READ) else { return };
    let (summary, json) = interrupt(&project, "forgets", "shrinking it");
    assert!(summary.contains("interrupted by SIGINT: 1 finding in "), "{summary}");
    assert_eq!(json["verdict"], "failed");
}

#[test]
#[ignore = "slow"]
fn three_bugs_of_the_shop_are_found_with_its_unchanged_test() {
    let Some(project) = Project::new("").filter(|_| test_support::requires("psql")) else { return };
    let stack =
        "--postgres db=schema.sql --program 'api=/usr/bin/python3 shop.py' --publish 8080=api:80";
    for (bug, expected) in [
        ("two-transactions", "[[10]] != [[9]]"),
        ("swallowed-error", "wrong answer"),
        ("no-reconnect", "no recovery"),
    ] {
        project.run(
            &format!(
                "anatomy search {stack} --env BUG={bug} --schedules 100 -- python3 -m unittest"
            ),
            1,
            &[expected],
        );
    }
}

#[test]
fn race_in_a_command_alone_is_found_and_replayed() {
    let Some(project) = Project::new("") else { return };
    let line = format!("anatomy search --alone -- python3 {SHOP}/../it/threads/wallet.py");
    let text = project.run(&line, 1, &["violation", "stall a thread of command at its"]);
    project.run(after(&text, "replay with: "), 1, &["violation"]);
    project.run("anatomy search --alone -- true", 1, &["no thread could be stalled"]);
    let fixed = line.replace("--alone", "--alone --env FIXED=1 --schedules 10");
    project.run(&fixed, 0, &["no finding in 10 runs", "calls and loops of Python"]);
}
