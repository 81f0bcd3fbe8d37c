//! `--cache` reuses a result only while the files that its runs have read are the same.

use super::shell;
use crate::real_programs::can_run_python;

/// It needs `on_error` only after a fault, so no baseline run reads that file.
const PROGRAM: &str = r#"
import os, time, helper
from api import MAPS, call
os.listdir("templates"), os.path.exists("optional"), open("data").read()
while not (call("POST", MAPS, {"metadata": {"name": "a"}}) or call("GET", MAPS + "/a")):
    time.sleep(1)
time.sleep(1e6)
"#;
const RETRY: &str = r#"s/ or call/ or __import__("on_error") and call/"#;
const TEST: &str = "anatomy test --timeout 10s --jobs 1 --faults server-error --cache ../kept";

/// Runs a test with one schedule, and then again after each step. Returns which of those have reused the schedule.
fn reuses(options: &str, steps: &[&str]) -> Vec<bool> {
    let test = format!("{TEST} --schedules 1 --json {options} | grep -c 'and 1 passed schedule'");
    let later = String::from_iter(steps.iter().map(|step| format!("{step}\n{test}\n")));
    let ended = shell(&format!(
        r#"mkdir "$OUT/project" && cp python/api.py pods/administrator.yaml "$OUT/project" && cd "$OUT/project"
        mkdir templates one two && touch data on_error.py one/helper.py two/helper.py
        echo '{PROGRAM}' | sed '{RETRY}' >operator.py; mv operator.py main.py
        export PYTHONPATH=$PWD/one
        {test}
        {later}"#
    ));
    let counts = Vec::from_iter(ended.output.lines());
    assert_eq!((counts.len(), counts[0]), (steps.len() + 1, "0"), "{}", ended.messages);
    counts[1..].iter().map(|count| *count == "1").collect()
}

#[test]
#[ignore = "slow"]
fn change_of_any_file_that_a_run_has_used_empties_the_cache() {
    if !can_run_python() {
        return;
    }
    let steps = [
        ("touch main.py one/helper.py .swap; python3 -m compileall -q one", true),
        ("echo 'x = 1' >one/helper.py", false),
        ("echo 'x = 1' >on_error.py", false),
        ("echo changed >data", false),
        ("touch templates/new", false),
        ("echo 'x = 2' >two/helper.py", true),
        ("export PYTHONPATH=$PWD/two", false),
        ("cp -r . ../copy && cd ../copy", false),
    ];
    assert_eq!(reuses("-- python3 main.py", &steps.map(|it| it.0)), steps.map(|it| it.1));
}

#[test]
#[ignore = "slow"]
fn files_count_in_workers_in_containers_and_without_namespaces() {
    if !can_run_python() {
        return;
    }
    for options in [
        "--through env -- python3 main.py",
        "--install administrator.yaml --env PYTHONPATH=one --image 'python3 main.py'",
        "--without-namespaces -- python3 -B main.py",
    ] {
        assert_eq!(
            reuses(options, &[":", "echo 'x = 1' >on_error.py"]),
            [true, false],
            "{options}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn change_of_a_shared_library_empties_the_cache() {
    if !can_run_python() || !test_support::requires("cc") {
        return;
    }
    let build = |value| format!("echo 'int value = {value};' | cc -shared -x c -o ../library.so -");
    let steps = [&*build(1), ":", &*build(2)];
    let options = "--env LD_PRELOAD=$OUT/library.so -- python3 main.py";
    assert_eq!(reuses(options, &steps), [false, true, false]);
}

#[test]
#[ignore = "slow"]
fn change_of_an_inherited_variable_empties_the_cache() {
    if can_run_python() {
        let steps =
            ["export GITHUB_RUN_ID=2", "export RETRY=no", "export RETRY=yes", "unset RETRY"];
        assert_eq!(reuses("-- python3 -B main.py", &steps), [true, false, false, true]);
    }
}
