//! Real programs as members and as machines. `.ci/programs` has the long cases.

use serde_json::Value;

use super::program::{anatomy, assert_rejected};
use super::shop::Shop;
use super::small::{Folder, parse};

const HEAD: &str = r#"
title = "A test"
time-zero = 2026-01-01T12:00:00Z
act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+10s" }]
"#;

/// A machine that appends a line every second, and tells another machine about each.
const WRITER: &str = r#"
world = "machines"
workload = { patience = "1s", journey = [{ name = "names", command = "getent hosts store", rate = 0.5, objective = 0.5 }] }
factor = [{ name = "after", kind = "environment", levels = ["sync", "true"] }]

[[machine]]
name = "store"
command = "./write"

[[file]]
path = "write"
text = '''#!/bin/sh
while sleep 1; do echo line >> lines && $FACTOR_AFTER lines && echo line >> acknowledged && sync acknowledged || exit 3; done
'''

[[check]]
name = "lines"
on = "store"
data-loss = true
command = "echo $(wc -l < lines) of $(wc -l < acknowledged); [ $(wc -l < lines) -ge $(wc -l < acknowledged) ]"
"#;

pub fn file(folder: &Folder, text: &str, steps: &[&str]) -> String {
    let steps = steps.iter().map(|step| format!("{{ act = 'day', actor = 'test', {step} }}"));
    let path = folder.path("test.toml");
    let text = format!("{HEAD}step = [{}]\n{text}", Vec::from_iter(steps).join(", "));
    std::fs::write(&path, text).expect("a file");
    path
}

/// Returns the exit status and the outcome of a run.
pub fn run(arguments: &[&str]) -> (i32, Value) {
    let output = anatomy(&[&["run", "--json", "-"], arguments].concat());
    assert!(!output.stdout.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code().expect("a status"), parse(&String::from_utf8_lossy(&output.stdout)))
}

pub fn texts<'o>(outcome: &'o Value, kind: &str) -> Vec<&'o str> {
    let entries = outcome["timeline"].as_array().expect("a list").iter();
    entries.filter(|it| it["kind"] == kind).filter_map(|it| it["text"].as_str()).collect()
}

/// Whether real programs can run here, each in its own namespaces.
pub fn can_run() -> bool {
    let probe = harness_vtime::probe();
    test_support::is_available("process tracing", &probe)
        && test_support::is_met(
            probe.ok() == Some(harness_vtime::Isolation::Namespaces),
            "user namespaces",
        )
}

pub fn can_run_python() -> bool {
    test_support::requires("python3") && can_run()
}

#[test]
#[ignore = "slow"]
fn real_members_elect_a_leader_meet_a_trap_and_repeat() {
    if !can_run() || !test_support::requires("etcd") {
        return;
    }
    let text = r#"
        world = "etcd"
        cluster = { zones = ["a"], etcd-members = 3 }
        workload = { patience = "1s", journey = [{ name = "writes", entry = "write", rate = 3, objective = 0.1 }] }
    "#;
    let steps = [
        "at = '+1s', action = 'power-off', on = 'the leader'",
        "at = '+4s', action = 'heal'",
        "at = '+7s', action = 'trap', on = 'a follower', function = 'mvcc.(*storeTxnWrite).put'",
    ];
    let folder = Folder::new("real-members");
    let arguments = [&file(&folder, text, &steps), "--program", "etcd=etcd"];
    let (status, outcome) = run(&arguments);
    assert_eq!((status, &outcome["violations"]), (0, &Value::Array(Vec::new())));
    assert!(texts(&outcome, "etcd.leader").len() >= 2, "{}", outcome["timeline"]);
    assert!(texts(&outcome, "step.trap")[0].contains("/mvcc.(*storeTxnWrite).put"));
    assert!(outcome["journeys"][0]["success_ratio"].as_f64() > Some(0.3));
    // Only a very slow machine can make a run inexact.
    let again = run(&arguments).1;
    if [&outcome, &again].iter().all(|it| it["real_programs"]["not_exact"].is_null()) {
        assert_eq!(outcome["digest"], again["digest"]);
    }
}

#[test]
fn machine_changes_only_a_copy_of_the_kernel_settings() {
    if !can_run() {
        return;
    }
    // The command writes nothing unless the file is a copy.
    let check = r#"
        [[check]]
        name = "settings"
        on = "store"
        command = "cd /proc/sys/vm && [ $(stat -f -c %T .) = overlayfs ] && echo 7 > max_map_count && grep -x 7 max_map_count"
    "#;
    let folder = Folder::new("real-settings");
    let (status, outcome) = run(&[&file(&folder, &format!("{WRITER}{check}"), &[])]);
    assert_eq!((status, &outcome["violations"]), (0, &Value::Array(Vec::new())));
}

#[test]
fn power_loss_takes_the_lines_that_were_not_synced() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-writer");
    let step = |at: u32, action| format!("at = '+{at}500ms', action = '{action}', on = 'store'");
    let steps = [2, 5, 8].map(|at| [step(at, "power-off"), step(at, "power-on")]).concat();
    let file = file(&folder, WRITER, &Vec::from_iter(steps.iter().map(String::as_str)));
    let (status, outcome) = run(&[&file]);
    assert_eq!(
        (status, outcome["severity"].as_str()),
        (0, Some("ok")),
        "{}",
        outcome["violations"]
    );
    let (status, outcome) = run(&[&file, "--set", "after=true"]);
    assert_eq!((status, outcome["severity"].as_str()), (1, Some("data-loss")));
    assert!(texts(&outcome, "disk.writes-lost")[0].contains("unsynced writes to lines"));
}

#[test]
fn crash_is_a_finding_unless_a_fault_of_its_disk_caused_it() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-crash");
    for action in ["disk-full", "disk-error"] {
        let step = format!("at = '+1s', action = '{action}', on = 'store', duration = '3s'");
        let (status, outcome) = run(&[&file(&folder, WRITER, &[&step])]);
        assert_eq!((status, outcome["steps"][0]["result"].as_str()), (0, Some("effect")));
        assert!(
            texts(&outcome, "process.crashed")[0]
                .starts_with("write on store ends with exit status 3")
        );
    }
    let crashing = WRITER.replace("\"./write\"", "\"sleep 20; echo Goodbye; exit 2\"");
    let output = anatomy(&[
        "run",
        &file(&folder, &crashing.replace("$(wc -l < lines) -ge $(wc -l < acknowledged)", "1"), &[]),
    ]);
    let page = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        page.contains("crash: at 12:00:05")
            && page.contains("12:00:05.0")
            && page.contains("  Goodbye\n"),
        "{page}"
    );
}

#[test]
fn printed_operations_are_checked_and_none_are_no_success() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-operations");
    let page = |command: &str| {
        let client = format!("[[client]]\ncommand = '''{command}'''");
        let output =
            anatomy(&["run", "--verbose", &file(&folder, &(WRITER.to_owned() + &client), &[])]);
        String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let stale = page(
        r#"op() { echo "{\"type\": \"$1\", \"f\": \"$2\", \"value\": $3}"; sleep 1; }
           op invoke write 1; op ok write 1; op invoke read null; op ok read null"#,
    );
    for expected in [
        "─ violation failed checks",
        "12:00:02.0",
        "client-1: read → null",
        "2 ok, 0 failed",
        "anatomy explain",
        "for linearizability: 2",
    ] {
        assert!(stale.contains(expected), "{stale}");
    }
    // The scenario has a check instead.
    assert!(!page("sleep 1000").contains("is not checked"));
}

#[test]
fn set_without_a_last_read_is_named_by_the_verdict_the_report_and_the_search() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-unchecked");
    let text = r#"
        title = "Never read"
        world = "machines"
        time-zero = 2026-01-01T12:00:00Z
        act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+5s" }]
        machine = [{ name = "m", command = "exec sleep 1000" }]
        client = [{ command = """echo '{"type": "invoke", "f": "add", "value": 1}'; exec sleep 1000""" }]
    "#;
    let [scenario, cache, html] = ["a.toml", "cache", "a.html"].map(|name| folder.path(name));
    std::fs::write(&scenario, text).expect("a file");
    let page = |arguments: &[&str]| {
        let output = anatomy(arguments).stdout;
        Vec::from_iter(String::from_utf8_lossy(&output).split_whitespace()).join(" ")
    };
    assert!(page(&["run", &scenario, "--verbose"]).contains("─ inconclusive no read of the set"));
    let search = page(&["fuzz", &scenario, "--seeds", "1", "--cache", &cache]);
    assert!(search.contains("seed 0: no read of the set has succeeded"), "{search}");
    assert!(search.contains("schedules: unknown inconclusive schedules: 1 of 1"), "{search}");
    let sweep = anatomy(&["sweep", &scenario, "--seeds", "0..1", "--out", &folder.path("rows")]);
    assert!(String::from_utf8_lossy(&sweep.stderr).contains("seed 0 is inconclusive"), "{sweep:?}");
    page(&["report", &scenario, "-o", &html]);
    let html = std::fs::read_to_string(html).expect("a report");
    assert!(
        html.contains(">inconclusive</span>")
            && html.contains("no journeys. Inconclusive: no read")
            && !html.contains("Time to detect")
    );
}

#[test]
fn program_that_cannot_run_is_wrong_use() {
    let folder = Folder::new("real-missing");
    assert_rejected(
        &["run", "quiet-etcd", "--program", "etcd=/none/etcd"],
        &["--program etcd=/none/etcd", "no such file"],
    );
    assert_rejected(
        &["fuzz", "quiet-etcd", "--program", "redis=sh"],
        &["starts no program `redis`"],
    );
    let missing = file(&folder, &WRITER.replace("\"./write\"", "\"none --such\""), &[]);
    assert!(anatomy(&["check", &missing]).status.success());
    if !can_run() {
        return;
    }
    assert_rejected(&["run", &missing], &["none on store", "not found", "--program NAME=PATH"]);
    assert_rejected(
        &["run", &missing, "--program", "none=false"],
        &["exit status 1 at every start"],
    );
    let foreign = folder.path("foreign");
    let mut bytes = std::fs::read("/bin/true").expect("a program");
    // `e_machine` of AArch64.
    bytes[18] = 183;
    std::fs::copy("/bin/true", &foreign)
        .and_then(|_| std::fs::write(&foreign, bytes))
        .expect("a file");
    assert_rejected(&["run", "quiet-etcd", "--program", &format!("etcd={foreign}")], &["x86-64"]);
}

#[test]
fn program_that_cannot_run_is_wrong_use_in_every_command_and_as_an_image() {
    if !can_run() || !test_support::requires("python3") {
        return;
    }
    // `clock_nanosleep` on the CPU time of the process would wait in real time.
    let script =
        "import ctypes\nctypes.CDLL(None).clock_nanosleep(2, 0, (ctypes.c_long * 2)(1), None)";
    let shop = Shop::with("real-image", "image = [{ name = 'web', command = 'python3 wait.py' }]");
    shop.write("wait.py", script);
    let folder = Folder::new("real-commands");
    let machine = format!("[[file]]\npath = 'wait.py'\ntext = {script:?}\n");
    let machine = file(&folder, &(WRITER.replace("./write", "python3 wait.py") + &machine), &[]);
    let (cache, rows) = (folder.path("cache"), folder.path("rows"));
    let expected = ["cannot run a real program", "clock_nanosleep"];
    for file in [&machine, &shop.file] {
        assert_rejected(&["run", file], &expected);
        assert_rejected(&["explain", file, "--cache", &cache], &expected);
    }
    assert_rejected(&["fuzz", &machine, "--seeds", "0..1", "--cache", &cache], &expected);
    for command in [&["sweep", "--out", &rows][..], &["verify"]] {
        let output = anatomy(&[command, &[&machine, "--seeds", "0..1"]].concat());
        assert_eq!(output.status.code(), Some(2), "{output:?}");
    }
}

/// A set in a file, without a journey. Its reads are longer than the line of an event. With `reads=lossy`, they lack
/// the first element once the store has lost its power.
const SET: &str = r#"
world = "machines"
factor = [{ name = "reads", kind = "environment", levels = ["whole", "lossy"] }]
machine = [{ name = "store", command = "echo >> boots; sync; exec sleep 1000" }]
check = [{ name = "history", command = 'grep -q "\"f\":\"add\"" $HISTORY' }]

[[client]]
on = "store"
command = '''
op() { echo "{\"type\": \"$1\", \"f\": \"$2\", \"value\": $3}"; }
while sleep 2; do
    n=\"$(date +%s)$(printf %0900d 0)\"
    op invoke add $n; echo $n >> set; sync; op ok add $n
    [ $FACTOR_READS = lossy ] && first=$(wc -l < boots) || first=1
    op invoke read null; op ok read "[$(tail -n +$first set | paste -sd,)]"
done
'''
"#;

#[test]
#[ignore = "slow"]
fn set_is_checked_and_exported_without_a_journey() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-set");
    let steps = ["at = '+5s', action = 'kill', on = 'store'"];
    let (file, history) = (file(&folder, SET, &steps), folder.path("history.json"));
    let (status, outcome) = run(&[&file, "--history", &history]);
    assert_eq!((status, outcome["severity"].as_str()), (0, Some("ok")), "{outcome}");
    assert!(outcome["real_programs"]["notes"].to_string().contains("checked in the set"));
    let history = std::fs::read_to_string(history).expect("a file");
    assert!(harness_scenario::mark::is_in(history.as_bytes()), "the next run could not replace it");
    let history = parse(&history);
    let last = history
        .as_array()
        .expect("a list")
        .iter()
        .rfind(|it| it["type"] == "ok" && it["f"] == "read");
    assert!(last.expect("a read")["value"].to_string().len() > 4096);

    let (status, outcome) = run(&[&file, "--set", "reads=lossy"]);
    assert_eq!((status, outcome["severity"].as_str()), (1, Some("data-loss")));
    assert!(outcome["violations"][0]["text"].to_string().contains("the set has lost 1 of"));
    let page = folder.path("page.html");
    anatomy(&["report", "--run", &file, "--set", "reads=lossy", "-o", &page]);
    let html = std::fs::read_to_string(&page).expect("a page");
    let section =
        html.split("<section").find(|it| it.starts_with(" id=\"operations\"")).expect("a section");
    for part in [">kill</text>", "<path class=\"ok\"", "<path class=\"culprit\"", "<td>12:00:02.0"]
    {
        assert!(section.contains(part), "{part} is not in {section}");
    }
    let explained = anatomy(&[
        "explain",
        &file,
        "--set",
        "reads=lossy",
        "--necessity-seeds",
        "1",
        "--cache",
        &folder.path("cache"),
    ]);
    let early = String::from_utf8_lossy(&explained.stderr);
    assert!(early.contains("seed 0: data-loss\n  with reads=whole: ok\n"), "{explained:?}");
    assert_rejected(&["run", "quiet-etcd", "--history", &page], &["--history", "[[client]]"]);
}

#[test]
fn finding_has_the_message_of_its_check_and_fails_as_it_is_saved() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-finding");
    let (file, cache) = (file(&folder, SET, &[]), folder.path("cache"));
    let output = anatomy(&[
        "fuzz",
        &file,
        "--set",
        "reads=lossy",
        "--seeds",
        "0..2",
        "--budget",
        "0",
        "--cache",
        &cache,
    ]);
    let page = String::from_utf8_lossy(&output.stdout);
    assert!(
        page.contains("data-loss: set") && page.contains("set: the set has lost"),
        "{output:?}"
    );
    assert!(page.contains("may not be minimal") && !page.contains("minimal schedule"), "{page}");
    let finds = parse(&std::fs::read_to_string(format!("{cache}/test.json")).expect("a file"));
    let find =
        finds.as_array().expect("a list").iter().find(|it| it["file"].is_string()).expect("a find");
    let saved = find["file"].as_str().expect("a path");
    assert_eq!(run(&[saved, "--seed", &find["seed"].to_string()]).1["severity"], "data-loss");
}
