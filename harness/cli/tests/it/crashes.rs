//! A real program's crash has one verdict, however the program was started.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use anatomy::sim::Program;
use serde_json::Value;

use super::real_programs::{can_run, file, run};
use super::shop::Shop;
use super::small::{Folder, parse};

/// An action of `programs/ends.rs`, and a part of the message if it is a crash.
const ACTIONS: [(&str, Option<&str>); 6] = [
    ("nothing", None),
    ("quote", None),
    ("segfault", Some("SIGSEGV")),
    ("abort", Some("SIGABRT")),
    ("subprocess", Some("a subprocess of")),
    ("thread-panic", Some("panicked: the ledger does not balance (")),
];
const OF_WORKERS: [&str; 2] = ["subprocess", "thread-panic"];

#[derive(Clone, Copy, PartialEq)]
enum Workers {
    MustNotCrash,
    MayCrash,
}

/// Runs the program with an action, and returns the message of the failure.
type Entrance = fn(&str, Workers) -> Option<String>;

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join("ends");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/ends.rs");
    let status =
        Command::new("rustc").args(["--edition=2024", source, "-o"]).arg(&program).status();
    assert!(status.expect("rustc").success());
    program
});

/// `judges_exits` says whether an error exit without any fault fails.
fn assert_verdicts(entrance: Entrance, judges_exits: bool) {
    if !can_run() {
        return;
    }
    for (action, expected) in ACTIONS {
        let failure = entrance(action, Workers::MustNotCrash);
        let is_right = match (&failure, expected) {
            (Some(failure), Some(part)) => failure.contains(part),
            (failure, expected) => failure.is_none() && expected.is_none(),
        };
        assert!(is_right, "{action}: expected {expected:?}, found {failure:?}");
        if expected.is_some() {
            let failure = entrance(action, Workers::MayCrash);
            assert_eq!(failure.is_none(), OF_WORKERS.contains(&action), "{action}: {failure:?}");
        }
    }
    for action in ["exit", "main-panic"] {
        let failure = entrance(action, Workers::MayCrash);
        assert_eq!(failure.is_some(), judges_exits, "{action}: {failure:?}");
    }
}

fn host_of_sim(action: &str, workers: Workers) -> Option<String> {
    let program = Program::new(&*PROGRAM).arg(action);
    let result = anatomy::sim().try_run(async |sim| {
        if workers == Workers::MayCrash {
            sim.allow_worker_crashes("app");
        }
        sim.program("app", &program);
        tokio::time::sleep(Duration::from_secs(30)).await;
        Ok(())
    });
    result.err().map(|failure| failure.message)
}

/// Returns the text of a scenario's `crash` violation.
fn crash_in(scenario: &str, options: &[&str]) -> Option<String> {
    let (status, outcome) = run(&[&[scenario], options].concat());
    let violations = outcome["violations"].as_array().expect("a list");
    assert_eq!(status, i32::from(!violations.is_empty()), "{violations:?}");
    assert!(violations.iter().all(|violation| violation["oracle"] == "crash"), "{violations:?}");
    violations.first().map(|violation| violation["text"].to_string())
}

fn table(name: &str, program: &str, action: &str, workers: Workers) -> String {
    let is_allowed = workers == Workers::MayCrash;
    format!("name = '{name}', command = '{program} {action}', allow-worker-crashes = {is_allowed}")
}

fn machines(machine: &str, steps: &[&str], options: &[&str]) -> Option<String> {
    let text = format!(
        "world = 'machines'\nmachine = [{{ {machine} }}]\ncheck = [{{ name = 'c', command = 'true' }}]"
    );
    crash_in(&file(&Folder::new("crashes"), &text, steps), options)
}

fn machine_of_a_scenario(action: &str, workers: Workers) -> Option<String> {
    // A machine has its own /tmp, so the program's path would not work in a checkout below it.
    let program = format!("--program=ends={}", PROGRAM.display());
    machines(&table("app", "exec ends", action, workers), &[], &[&program])
}

fn pod_of_a_scenario(action: &str, workers: Workers) -> Option<String> {
    let image =
        format!("image = [{{ {} }}]", table("cart", &PROGRAM.to_string_lossy(), action, workers));
    crash_in(&Shop::with("crashes", &image).file, &[])
}

/// Returns the failure of `anatomy test`.
fn operator_test(folder: &Folder, options: &str, arguments: &[&str]) -> Option<Value> {
    folder.write("wish.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: wish}}");
    let line = format!("test --apply wish.yaml --timeout 2m --json {options}");
    let output = folder.command(&line).args(arguments).output().expect("the program starts");
    assert!(matches!(output.status.code(), Some(0 | 1)), "{output:?}");
    let result = parse(&String::from_utf8_lossy(&output.stdout));
    Some(result["failure"].clone()).filter(|failure| !failure.is_null())
}

fn idle_operator(workers: Workers) -> String {
    let allowance = if workers == Workers::MayCrash { ",worker-crashes" } else { "" };
    format!("--schedules 0 --skip-check requests,effects,reaction{allowance}")
}

fn command_of_an_operator_test(action: &str, workers: Workers) -> Option<String> {
    let arguments = ["--", PROGRAM.to_str().expect("text"), action];
    let failure = operator_test(&Folder::new("crashes"), &idle_operator(workers), &arguments);
    failure.map(|failure| failure.to_string())
}

fn pod_of_an_operator_test(action: &str, workers: Workers) -> Option<String> {
    let folder = Folder::new("crashes");
    let pod = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: app}, spec: {selector: {matchLabels: {a: b}},
        template: {metadata: {labels: {a: b}}, spec: {containers: [{name: app, image: app}]}}}}";
    folder.write("app.yaml", pod);
    let image = format!("app={} {action}", PROGRAM.display());
    let arguments = ["--install", "app.yaml", "--image", &image];
    operator_test(&folder, &idle_operator(workers), &arguments).map(|failure| failure.to_string())
}

#[test]
fn crash_fails_a_test_in_sim() {
    assert_verdicts(host_of_sim, true);
}

#[test]
fn crash_fails_a_scenario_with_machines() {
    assert_verdicts(machine_of_a_scenario, true);
}

/// The kubelet restarts a pod that exits, and the journeys show what that costs.
#[test]
#[ignore = "slow"]
fn crash_fails_a_scenario_with_pods() {
    assert_verdicts(pod_of_a_scenario, false);
}

#[test]
#[ignore = "slow"]
fn crash_fails_the_test_of_an_operator_command() {
    assert_verdicts(command_of_an_operator_test, true);
}

#[test]
#[ignore = "slow"]
fn crash_fails_the_test_of_a_deployed_operator() {
    assert_verdicts(pod_of_an_operator_test, true);
}

#[test]
fn crash_that_a_scenario_provokes_is_excused() {
    if !can_run() {
        return;
    }
    let server = |worker: &str| {
        format!("name = 'app', command = 'echo a > log; while :; do sh -c \"{worker}\"; done'")
    };
    let waits = server(r"echo \$\$ > pid; exec sleep 99");
    let shot = "at = '+1s', action = 'command', on = 'app', command = 'kill -SEGV $(cat pid)'";
    assert_eq!(machines(&waits, &[shot], &[]), None);

    let writes = server(r"sleep 1; echo a >> log && sync log || kill -BUS \$\$");
    let broken = "at = '+1s', action = 'disk-error', on = 'app', duration = '3s'";
    assert_eq!(machines(&writes, &[broken], &[]), None);

    // A command that does not send the signal itself has only met a bug.
    let obeys = server(r"sleep 1; ! rm order 2>/dev/null || kill -SEGV \$\$");
    let order = "at = '+1s', action = 'command', on = 'app', command = 'touch order'";
    assert!(machines(&obeys, &[order], &[]).is_some_and(|text| text.contains("a subprocess of")));
}

#[test]
fn crash_in_a_client_or_a_check_is_a_violation() {
    if !can_run() {
        return;
    }
    let command = r#"command = '''sh -c 'kill -SEGV $$'; true'''"#;
    for (table, name) in [("client", ""), ("check", "name = 'a',")] {
        let text = format!(
            "world = 'machines'\nmachine = [{{ name = 'm' }}]\n{table} = [{{ {name} {command} }}]"
        );
        let crash = crash_in(&file(&Folder::new("crashes"), &text, &[]), &[]);
        assert!(crash.is_some_and(|text| text.contains("SIGSEGV")), "{table}");
    }
}

#[test]
#[ignore = "slow"]
fn operator_may_exit_after_a_fault_but_not_crash() {
    if !can_run() || !test_support::requires("curl") {
        return;
    }
    let folder = Folder::new("crashes");
    let check = |on_error: &str| {
        let script = format!(
            r#"api() {{ curl -s -o /dev/null -w '%{{http_code}}' "127.0.0.1:16443/api/v1/namespaces/default/configmaps$@"; }}
            until [ "$(api /wish)" = 200 ]; do sleep 1; done
            case $(api '' --json '{{"metadata": {{"name": "child"}}}}') in 201 | 409) exec sleep 9999 ;; esac
            {on_error}"#
        );
        let options = "--faults server-error --schedules 5";
        operator_test(&folder, options, &["--", "sh", "-c", &script]).map(|it| it["check"].clone())
    };
    let ends = |action| format!("exec {} {action}", PROGRAM.display());
    assert_eq!(check(&ends("exit")), None);
    assert_eq!(check(&ends("main-panic")), None);
    assert_eq!(check(&ends("segfault")), Some("crashes".into()));
    assert_eq!(check("sh -c 'kill -SEGV $$'; exit 1"), Some("worker-crashes".into()));
}
