//! `anatomy fuzz` on real programs: single faults first, equal failures, and faults that wait for their role.

use serde_json::Value;

use super::program::anatomy;
use super::real_programs::{can_run, file, run};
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
