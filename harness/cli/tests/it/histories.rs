//! Verdicts on the operations and assertions of real programs, and the files that record a run.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::program::anatomy;
use super::real_programs::{can_run, can_run_python, file, run};
use super::small::{Folder, SMALL, parse};
use super::test_command::shell;

const ASSERTION: &str = r#"{"antithesis_assert": {"assert_type": "always", "display_type": "Always", "message": "m", "condition": false, "hit": true, "must_hit": true}}"#;

/// Returns a scenario whose client can call `op F RESULT VALUE`.
fn client(command: &str) -> String {
    let op = r#"op() { for type in invoke $2; do echo "{\"type\": \"$type\", \"f\": \"$1\", \"value\": $3}"; done; }"#;
    let machine = "machine = [{ name = 'm', count = 2, command = 'exec sleep 1000' }]";
    format!("world = 'machines'\n{machine}\nclient = [{{ command = '''{op}; {command} ''' }}]\n")
}

#[test]
#[ignore = "slow"]
fn unchecked_run_is_inconclusive_unless_something_else_checks_it() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inconclusive");
    let export = ["--history", &folder.path("history.json")];
    let check = |command| format!("check = [{{ name = 'own', command = '{command}' }}]");
    let (unknown, unreadable) = ("op txn ok 1", "op write OK 1");
    for (command, keys, flags, why) in [
        (unknown, "", &[][..], "`txn`"),
        (unknown, "", &export, ""),
        (unknown, "allow-inconclusive = true", &[], ""),
        (unknown, &check("true # $HISTORY"), &[], "`txn`"),
        (unknown, &check("test -s $HISTORY"), &[], ""),
        (unknown, &check("grep -q txn $(printenv HISTORY)"), &[], ""),
        ("op add ok 1", "", &export, "no read"),
        (unreadable, &check("cat $HISTORY"), &export, "not read"),
        ("echo nonsense > $ANTITHESIS_SDK_LOCAL_OUTPUT", "", &[], "cannot be read"),
        ("printf { > $ANTITHESIS_SDK_LOCAL_OUTPUT; exec sleep 1000", "", &[], "incomplete"),
    ] {
        let file = file(&folder, &(client(command) + keys), &[]);
        let (status, outcome) = run(&[&[&*file], flags].concat());
        let found = outcome["inconclusive"][0].as_str().unwrap_or_default();
        assert_eq!(status, i32::from(!why.is_empty()), "{command}, {keys}: {found}");
        assert!(found.contains(why) && outcome["severity"] == "ok", "{command}, {keys}: {found}");
    }
    let (status, silent) = run(&[&file(&folder, &client("true"), &[])]);
    assert!(status == 0 && silent["real_programs"].to_string().contains("no client printed"));
}

#[test]
fn assertion_is_found_without_a_flush_or_a_newline() {
    if !can_run_python() {
        return;
    }
    let stdio = "import ctypes, os, sys, time; c = ctypes.CDLL(None); c.fopen.restype = ctypes.c_void_p; \
                 file = ctypes.c_void_p(c.fopen(os.environb[b'ANTITHESIS_SDK_LOCAL_OUTPUT'], b'w')); \
                 c.fputs(sys.argv[1].encode() + bytes([10]), file); time.sleep(1000)";
    let folder = Folder::new("buffered-assertion");
    for command in [
        format!("exec python3 -c \"{stdio}\" '{ASSERTION}'"),
        format!("printf %s '{ASSERTION}' > $ANTITHESIS_SDK_LOCAL_OUTPUT"),
    ] {
        let (_, outcome) = run(&[&file(&folder, &client(&command), &[])]);
        assert_eq!(outcome["violations"][0]["oracle"], "assertion", "{command}");
    }
}

#[test]
fn report_shows_a_violation_stalled_writes_and_fault_lengths() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("history-report");
    let text =
        client(r"op write ok 1; sleep 10; op write fail 2; printf '\033[2mbye\033[0m'; exit 3");
    let steps = [
        "at = '+1s', action = 'pause', on = 'm-1', duration = '2s'",
        "at = '+1s', action = 'partition', from = 'm-1', to = 'm-2', duration = '1s'",
        "at = '+1s', action = 'partition', from = 'm-1', to = 'm-2', duration = '4s'",
    ];
    let page = folder.path("page.html");
    anatomy(&["report", "--run", &file(&folder, &text, &steps), "-o", &page]);
    let html = std::fs::read_to_string(page).expect("a report");
    for part in
        [">violation</span>", "status 3: bye", "1 ok, 1 failed", "last fault ended at 12:00:05"]
    {
        assert!(html.contains(part), "{part}");
    }
    assert!(!html.contains("all objectives met") && !html.contains('␛'));
    let widths = html
        .split("<rect class=\"shade\"")
        .skip(1)
        .filter_map(|rect| rect.split_once("width=\"")?.1.split_once('"')?.0.parse::<f64>().ok());
    let widths = Vec::from_iter(widths);
    assert_eq!(Vec::from_iter(widths.iter().map(|it| (it / widths[0]).round())), [1.0, 4.0, 2.0]);
}

#[test]
fn verdict_follows_the_events_in_redirected_output() {
    let folder = Folder::new("events-stdout");
    let [small, out] = ["small.toml", "out"].map(|name| folder.path(name));
    shell(&format!("anatomy run '{small}' -q --events /dev/stdout > '{out}'")).assert(0, &[]);
    let text = std::fs::read_to_string(out).expect("a file");
    let (events, _) = text.split_once("── ").expect("a verdict");
    assert!(
        events.starts_with('{') && events.trim().lines().all(|it| parse(it)["time"].is_string())
    );
}

#[test]
fn sigterm_saves_the_events_so_far() {
    let folder = Folder::new("events-sigterm");
    let endless = SMALL.replace("T12:05:00Z", "T23:59:00Z").replace("rate = 1.0", "rate = 400");
    let [scenario, events] = ["small.toml", "events"].map(|name| folder.path(name));
    std::fs::write(&scenario, endless).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    command.args(["run", &scenario, "--events", &events]).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    // The cost of a long run is announced after the signal handlers are installed.
    let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    let has_begun = lines.any(|it| it.expect("text").contains("this run takes"));
    shell(&format!("kill -TERM {}", child.id()));
    assert_eq!((has_begun, child.wait().expect("it ends").code()), (true, Some(143)));
    let text = std::fs::read_to_string(events).expect("a file");
    assert!(text.lines().all(|it| parse(it)["time"].is_string()));
}
