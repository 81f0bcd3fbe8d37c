//! `anatomy fuzz` on real programs: single faults first, equal failures, and faults that wait for their role.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::program::anatomy;
use super::real_programs::{can_run, file, run, texts};
use super::small::{Folder, parse};

/// Servers that crash once after a restart, with their name and the time in the message. They send no packets.
const FRAIL: &str = r#"
world = "machines"
role = [{ name = "leader", command = "[ $NUMBER = 2 ]" }]
check = [{ name = "c", command = "true" }]

[[machine]]
name = "db"
count = 2
command = "[ -e lock ] && rm lock && date \"+%T $MACHINE: stale lock\" && exit 3; : > lock; sync; exec sleep 1000"
"#;

/// Returns the exit status, the page with single spaces, and the JSON of a search.
fn fuzz(text: &str, options: &[&str]) -> (Option<i32>, String, Vec<Value>) {
    let folder = Folder::new("real-search");
    let (file, cache) = (file(&folder, text, &[]), folder.path("cache"));
    let output = anatomy(&[&["fuzz", &file, "--cache", &cache], options].concat());
    let page = Vec::from_iter(String::from_utf8_lossy(&output.stdout).split_whitespace()).join(" ");
    assert!(!page.is_empty(), "{output:?}");
    let results = parse(&std::fs::read_to_string(format!("{cache}/test.json")).expect("a file"));
    (output.status.code(), page, results.as_array().expect("a list").clone())
}

#[test]
#[ignore = "slow"]
fn search_begins_with_single_faults_and_can_stop_at_the_first_failure() {
    if !can_run() {
        return;
    }
    for jobs in ["1", "3"] {
        let (status, page, results) = fuzz(FRAIL, &["--fail-fast", "--jobs", jobs]);
        assert_eq!((status, results.len()), (Some(1), 4), "{page}");
        for part in [
            "test-kill-on-leader.toml --seed 0",
            "--until 12:00:0",
            "isolation 1 0 0 leader freeze 1 1 0 leader kill 1 1 1 leader",
            "isolation: it affected no packet",
        ] {
            assert!(page.replace(" \\", "").contains(part), "{part} is not in {page}");
        }
    }
}

#[test]
fn explicit_seeds_have_one_schedule_each_and_an_inconclusive_one_can_fail_the_search() {
    if !can_run() {
        return;
    }
    let healthy = "world = 'machines'\nmachine = [{ name = 'db', command = 'exec sleep 1000' }]\n\
                   client = [{ command = '''true''' }]";
    let unread = healthy.replace("true", r#"echo '{"type": "invoke", "f": "add", "value": 1}'"#);
    for (text, flag, expected) in [
        (healthy, "--fail-fast", (Some(0), 2)),
        (&unread, "--fail-fast", (Some(1), 1)),
        (&unread, "--budget=0", (Some(0), 2)),
    ] {
        let (status, page, results) = fuzz(text, &["--seeds", "2", flag]);
        assert_eq!((status, results.len()), expected, "{page}");
        assert!(results.iter().all(|it| it["simple"].is_null()) && page.contains("Faults tried"));
    }
}

#[test]
#[ignore = "slow"]
fn equal_crashes_are_one_finding_and_idle_kinds_are_not_drawn() {
    if !can_run() {
        return;
    }
    let (status, page, results) = fuzz(FRAIL, &["--budget", "0"]);
    assert_eq!((status, page.matches("violation: crash").count()), (Some(0), 1), "{page}");
    assert!(page.contains("The same failure with power loss on leader"), "{page}");
    let random = Vec::from_iter(results.iter().filter(|it| it["simple"].is_null()));
    assert_eq!(random.len(), 50);
    for kind in ["packet loss", "split"] {
        assert!(random.iter().all(|it| !it["tried"].to_string().contains(kind)), "{kind}");
    }
}

#[test]
fn fault_waits_for_its_role_and_a_power_loss_keeps_its_length() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-late-role");
    let text = FRAIL.replace("= 2 ]", "= 2 ] && [ $(date +%S) -ge 4 ]");
    let steps = [
        "at = '+1s', action = 'power-off', on = 'leader'",
        "at = '+3s', action = 'power-on', on = 'leader'",
    ];
    let (_, outcome) = run(&[&file(&folder, &text, &steps)]);
    let times = [0, 1].map(|n| outcome["steps"][n]["ended"].as_f64().map(f64::floor));
    assert_eq!(times, [Some(4.0), Some(6.0)], "{}", outcome["steps"]);
    assert_eq!([0, 1].map(|n| outcome["steps"][n]["result"].as_str()), [Some("effect"); 2]);
}

#[test]
fn disk_error_has_no_effect_on_unsynced_overwrites_and_says_why() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-overwrite");
    let text = "world = 'machines'\ncheck = [{ name = 'c', command = 'true' }]\n\
                machine = [{ name = 'db', command = 'while sleep 2; do echo x 1<> f; done' }]";
    let step = "at = '+1s', action = 'disk-error', on = 'db', duration = '5s'";
    let (_, outcome) = run(&[&file(&folder, text, &[step])]);
    assert_eq!(outcome["steps"][0]["why"], "no program synced or needed more space");
}

/// Servers that cannot start a second time but exit with status 0, and a setup script that finishes.
const SILENT: &str = r#"
world = "machines"
check = [{ name = "c", command = "true" }]
machine = [
    { name = "db", count = 2, command = "[ -e f ] && echo cannot boot && exit 0; : > f; sync; exec sleep 1000" },
    { name = "setup", command = "echo done" },
]
"#;
const POWER_OFF: &str = "at = '+1s', action = 'power-off', on = 'db-2'";
const KILL: &str = "at = '+1s', action = 'kill', on = 'db-2'";

#[test]
fn server_that_exits_with_status_0_is_in_the_timeline_and_the_verdict() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("silent-exit");
    // Without a `power-on`, the server fails to start only after the last act.
    for steps in
        [&[POWER_OFF, "at = '+2s', action = 'power-on', on = 'db-2'"][..], &[POWER_OFF], &[KILL]]
    {
        file(&folder, SILENT, steps);
        let page = folder.output("run test.toml --artifacts out", 0);
        for part in ["but a server is down", "sleep on db-2 is down"] {
            assert!(page.contains(part) && !page.contains("db-1 is down"), "{page}");
        }
        assert!(!page.contains("setup is down"), "{page}");
        let timeline = folder.read("out/timeline.log");
        let exit = "db-2 ends with exit status 0 and stays stopped: cannot boot";
        assert!(timeline.contains(exit) && timeline.contains("setup ends"), "{timeline}");
    }
    folder.output("report test.toml -o page.html", 0);
    assert!(folder.read("page.html").contains("db-2 is down"));
}

#[test]
fn setup_script_is_down_only_if_it_ends_late_or_keeps_failing() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("setup-script");
    let again = KILL.replace("db-2", "setup");
    for (script, steps, is_down) in [
        ("echo done", &[][..], false),
        ("echo done", &[again.as_str()], false),
        ("[ -e f ] || { : > f; exit 3; }", &[], false),
        ("[ -e f ] && exit 3; : > f", &[again.as_str()], true),
        ("sleep 17", &[], true),
    ] {
        let (_, outcome) = run(&[&file(&folder, &SILENT.replace("echo done", script), steps)]);
        assert_eq!(!outcome["real_programs"]["down"].is_null(), is_down, "{script} {steps:?}");
    }
}

#[test]
fn server_is_down_in_a_crash_loop_but_not_after_a_restart() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("down-servers");
    for (ending, is_down) in
        [("exit 3", true), ("sleep 3 && exit 3", true), ("rm f && exit 0", false)]
    {
        let steps = [KILL, &KILL.replace("+1s", "+5s")];
        let (_, outcome) = run(&[&file(&folder, &SILENT.replace("exit 0", ending), &steps)]);
        assert_eq!(
            outcome["real_programs"]["down"].to_string().contains("db-2"),
            is_down,
            "{ending}"
        );
    }
    let early = SILENT.replace("echo done", "[ -e f ] || { : > f; exit 3; }; sleep 1000");
    let (status, outcome) = run(&[&file(&folder, &early, &[])]);
    assert_eq!(texts(&outcome, "program.exited"), ["sleep on setup ends with exit status 3"]);
    assert!(status == 0 && outcome["real_programs"]["down"].is_null());
}

#[test]
fn silent_exit_is_a_finding_only_if_the_server_stays_up_in_the_baseline() {
    if !can_run() {
        return;
    }
    let (status, page, results) = fuzz(SILENT, &["--fail-fast", "--jobs=1"]);
    assert!(status == Some(1) && results.len() > 1, "{page}");
    assert!(
        page.contains("server-down: sleep on db-1 is down") && page.contains("kill on db-1"),
        "{page}"
    );
}

#[test]
fn interrupted_search_reports_its_finished_schedules() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("fuzz-interrupted");
    file(&folder, FRAIL, &[]);
    for (signal, status) in [("INT", 130), ("TERM", 143)] {
        let mut command =
            folder.command("fuzz test.toml --seeds 100000 --budget 0 --jobs 1 --json=out");
        let mut search =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a search");
        let mut messages = BufReader::new(search.stderr.take().expect("a pipe")).lines();
        assert!(messages.any(|it| it.expect("text").contains(" fails: ")));
        let kill = format!("kill -s {signal} {}", search.id());
        Command::new("sh").args(["-c", &kill]).status().expect("a shell");
        let output = search.wait_with_output().expect("a child");
        let page = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(status));
        for part in [&*format!("stopped by SIG{signal}"), "violation: crash", "Faults tried"] {
            assert!(page.contains(part), "{page}");
        }
        assert!(folder.read("out").contains("stale lock"));
    }
}

#[test]
fn search_without_time_runs_one_schedule_and_does_not_shrink_it() {
    if !can_run() {
        return;
    }
    let (status, page, _) = fuzz(FRAIL, &["--max-time=1ms"]);
    assert!(status == Some(0) && page.starts_with("stopped by --max-time after 1 of"), "{page}");
    let (_, _, whole) = fuzz(FRAIL, &["--seeds=50", "--fail-fast", "--budget=0", "--jobs=1"]);
    let seeds = format!("--seeds={}..50", whole.len() - 1);
    let (_, _, results) = fuzz(FRAIL, &[&seeds, "--max-time=1ms"]);
    assert_eq!(results.len(), 1);
    assert_eq!(results[0]["found"], whole[whole.len() - 1]["found"]);
    assert_eq!(results[0]["runs"], 2);
}

#[test]
fn inconclusive_schedule_is_saved_with_a_command_that_repeats_it() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("fuzz-inconclusive");
    let text = r#"
        world = "machines"
        machine = [{ name = "db", command = "exec sleep 1000" }]
        client = [{ command = """echo '{"type": "invoke", "f": "add", "value": 1}'""" }]
    "#;
    file(&folder, text, &[]);
    let page = folder.output("fuzz test.toml --seeds 1 --cache c", 0);
    let replay = "run c/inconclusive/test-0.toml --seed 0 --artifacts artifacts";
    assert!(page.contains(replay), "{page}");
    assert!(folder.read("c/inconclusive/test-0.toml").contains("action"));
    assert!(folder.output(replay, 1).contains("no read of the set"));
}
