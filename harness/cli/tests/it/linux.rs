//! How signals, asynchronous I/O and resource limits of real programs show in a run's outcome.

use serde_json::{Value, json};

use super::real_programs::{can_run, can_run_python, file, run, texts};
use super::small::{Folder, parse};
use super::test_command::shell;

fn scenario(folder: &Folder, command: &str, check: &str, steps: &[&str]) -> String {
    let [command, check] = [command, check].map(Value::from);
    let text = format!(
        "world = 'machines'
        machine = [{{ name = 'm', command = {command} }}]
        check = [{{ name = 'result', on = 'm', command = {check} }}]"
    );
    file(folder, &text, steps)
}

fn run_after(ulimit: &str, scenario: &str) -> Value {
    let ended = shell(&format!("{ulimit} && anatomy run --json - '{scenario}'"));
    ended.assert(0, &[]);
    parse(&ended.output)
}

#[test]
fn reraised_sigterm_is_not_a_crash_but_a_failing_handler_is() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("linux-sigterm");
    let step = "at = '+1s', action = 'command', on = 'm', command = 'kill -TERM 1'";
    for (handler, status, end) in
        [("trap - TERM; kill 1", 0, "signal 15 (SIGTERM)"), ("true", 1, "exit status 2")]
    {
        let command = format!("trap '{handler}; exit 2' TERM; sleep 1000 & wait");
        let (actual, outcome) = run(&[&scenario(&folder, &command, "true", &[step])]);
        assert_eq!(actual, status, "{}", outcome["violations"]);
        assert!(texts(&outcome, "process.crashed")[0].ends_with(end));
    }
}

#[test]
fn disk_faults_reach_the_events_of_aio() {
    if !can_run_python() {
        return;
    }
    // Each line has the whole seconds until `io_submit` returns, the event's result, and the seconds until that event.
    let command = concat!(
        "cat > /tmp/writer.py <<'END'\n",
        include_str!("../../../vtime/tests/programs/aio.py"),
        "
import os, time
fd, seen = os.open('log', os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_DSYNC), set()
for _ in range(45):
    began = time.time()
    submit(PWRITE, fd, b'abc')
    seen.add((int(time.time() - began), result(), int(time.time() - began)))
    time.sleep(0.5)
print(*sorted(seen), file=open('seen', 'w'))
END
/usr/bin/python3 /tmp/writer.py"
    );
    let steps = [
        "at = '+0s', action = 'disk-error', on = 'm', duration = '1s'",
        "at = '+2s', action = 'disk-full', on = 'm', duration = '1s'",
        "at = '+4s', action = 'slow-disk', on = 'm', amount = '1500ms', duration = '1s'",
    ];
    let check = "cat seen; grep -qx '(0, -28, 0) (0, -5, 0) (0, 3, 0) (0, 3, 1)' seen";
    let folder = Folder::new("linux-aio");
    let (status, outcome) = run(&[&scenario(&folder, command, check, &steps)]);
    assert_eq!((status, &outcome["violations"]), (0, &json!([])));
}

#[test]
fn resource_limits_of_the_caller_change_no_digest() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("linux-limits");
    let command = "ulimit -Sa; ulimit -Ha; ulimit -n 5000; cat /proc/self/stat; grep libc /proc/self/maps | cut -c-12; sleep 1000";
    let step = "at = '+1s', action = 'command', on = 'm', command = 'grep 5000 /proc/1/limits'";
    let scenario = scenario(&folder, command, "true", &[step]);
    let expected = run_after("true", &scenario);
    assert_eq!(expected["steps"][0]["result"], "effect");
    for ulimit in [
        "ulimit -n 256",
        "ulimit -Ss $(ulimit -Hs) && ulimit -Sc $(ulimit -Hc)",
        "ulimit -s 4096 && ulimit -l 32 && ulimit -t 600 && ulimit -f 900000 && ulimit -m 900000",
    ] {
        assert_eq!(run_after(ulimit, &scenario)["digest"], expected["digest"], "{ulimit}");
    }
}

#[test]
fn run_that_reaches_a_hard_limit_of_the_caller_is_not_exact() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("linux-hard-limits");
    for (ulimit, command, hint) in [
        ("ulimit -n 256", "bash -c 'for n in {1..300}; do exec {fd}</dev/null; done'", "-Hn"),
        ("ulimit -f 900000", "truncate -s 2G /tmp/sparse", "-Hf"),
    ] {
        let scenario = scenario(&folder, &format!("{command}; sleep 1000"), "true", &[]);
        let reason = |ulimit| run_after(ulimit, &scenario)["real_programs"]["not_exact"].take();
        assert_eq!(reason("true"), Value::Null);
        assert!(reason(ulimit).to_string().contains(hint), "{ulimit}");
    }
}

#[test]
fn replay_names_the_executed_file_that_differs() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("linux-executed-files");
    let scenario = scenario(&folder, "greet; sleep 1000", "true", &[]);
    let replay_after = |change: &str| {
        let script = format!(
            r#"cd $OUT; mkdir first second; export ANATOMY_STATE=$OUT/state PATH=$OUT/first:$OUT/second:$PATH
            write() {{ printf '#!/bin/sh\n%s\n' "$2" > $1/greet; chmod +x $1/greet; }}
            echo one > second/text; write second "cat $OUT/second/text"
            digest=$(anatomy run -q '{scenario}' | sed -n 's/^ *digest *//p')
            {change}
            anatomy replay -q '{scenario}' --seed 0 --digest $digest | sed "s,$OUT,OUT,""#
        );
        shell(&script).output
    };
    for (change, expected) in [
        ("write second 'echo two'", "\nOUT/second/greet has changed: its hash is "),
        ("write first 'echo two'", "\nonly this run executed OUT/first/greet\n"),
        ("write first 'echo two'", "\nonly the original run executed OUT/second/greet\n"),
        ("echo two > second/text", "the executed files are the same; libraries and other files"),
    ] {
        let page = replay_after(change);
        assert!(page.contains(expected) && !page.contains("bin/sleep"), "{change}: {page}");
    }
}
