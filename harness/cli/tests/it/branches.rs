//! Recipes, and workers that fork.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use harness_explore::sweep::pool;
use harness_explore::workers::Workers;
use harness_scenario::outcome::Severity;
use harness_scenario::{Outcome, Request};
use serde_json::Value;

use crate::program::assert_rejected;
use crate::small::{Folder, parse, succeed};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/branches.toml");
const PROGRAM: &str = env!("CARGO_BIN_EXE_anatomy");

/// Returns a request with settings that `&` separates.
fn request(scenario: &str, set: &str) -> Request {
    let scenario = Arc::new(harness_scenario::find(scenario).expect("a scenario"));
    let mut settings = scenario.defaults();
    for given in set.split('&').filter(|given| !given.is_empty()) {
        settings.set(&scenario, given).expect(given);
    }
    Request::new(scenario, settings, 3)
}

/// Executes a run in this process, without a fork.
fn from_start(request: &Request) -> Outcome {
    let outcome = pool::execute(harness_world::run, request.clone()).expect("an outcome");
    Outcome { wall_seconds: 0.0, ..outcome }
}

fn with(set: &str) -> Outcome {
    from_start(&request(SCENARIO, set))
}

/// Executes runs in one worker.
fn forked(requests: &[Request], launcher: Option<String>) -> BTreeMap<usize, Outcome> {
    let folder = Folder::new("build");
    folder.output("sweep small.toml --seeds 0..1 --out rows", 0);
    let build = parse(&folder.read("rows"))["build"].as_str().expect("a hash").to_owned();
    let timeout = Duration::from_hours(1);
    let mut outcomes = BTreeMap::new();
    Workers { program: PROGRAM.into(), build, launcher, timeout }.execute_family(
        requests,
        &mut |index, outcome| {
            assert!(outcomes.insert(index, Outcome { wall_seconds: 0.0, ..outcome }).is_none());
            ControlFlow::Continue(())
        },
    );
    outcomes
}

fn assert_forks_equal_runs_from_the_start(requests: &[Request]) -> BTreeSet<String> {
    let outcomes = forked(requests, None);
    assert_eq!(outcomes.len(), requests.len());
    for (index, outcome) in &outcomes {
        let expected = from_start(&requests[*index]);
        assert_eq!(outcome.digest, expected.digest, "{:?}", outcome.settings);
        assert!(outcome.digest_trace == expected.digest_trace);
        let json = |outcome| serde_json::to_value(outcome).expect("JSON").to_string();
        assert_eq!(parse(&json(outcome)), parse(&json(&expected)));
    }
    outcomes.into_values().map(|outcome| outcome.digest).collect()
}

#[test]
#[ignore = "slow"]
fn forked_branches_equal_their_runs_from_the_start() {
    let settings = [
        "",
        "second-loss=off",
        "second-loss=off&repair=off",
        "second-loss=on@+40s",
        "branch.recipe=before+5s=luck:1",
        "branch.recipe=+15s=luck:1",
        "branch.recipe=+15s=luck:1; +30s=luck:2@network",
        "branch.recipe=+15s=luck:1; +30s=luck:2@etcd-3; +1m=repair:off",
        "branch.recipe=+0s=repair:now",
        "branch.recipe=+45s=repair:now",
    ];
    let digests = assert_forks_equal_runs_from_the_start(&settings.map(|s| request(SCENARIO, s)));
    assert_eq!(digests.len(), settings.len());
}

#[test]
#[ignore = "slow"]
fn forked_branches_of_a_bank_equal_their_runs_from_the_start() {
    let until = Some("reconfiguration".to_owned());
    let requests = ["etcd-resize=off", "etcd-resize=off&branch.recipe=reconfiguration+70s=luck:1"]
        .map(|set| request("monzo-2017", &format!("services=12&workers=3&{set}")))
        .map(|request| Request { until: until.clone(), ..request });
    assert_eq!(assert_forks_equal_runs_from_the_start(&requests).len(), 2);
}

#[test]
fn runs_that_stop_before_their_branch_get_their_own_outcomes() {
    let requests = ["branch.recipe=+140s=luck:1", "branch.recipe=+140s=luck:2"]
        .map(|set| Request { goal: Some(Severity::Partial), ..request(SCENARIO, set) });
    assert_eq!(assert_forks_equal_runs_from_the_start(&requests).len(), 1);
}

#[test]
fn worker_leaves_out_a_branch_that_an_earlier_row_answers() {
    // No member is silent, so the operator does nothing at either level.
    let requests = ["reactive", "off"]
        .map(|level| request(SCENARIO, &format!("first-loss=off&second-loss=off&repair={level}")));
    assert_eq!(forked(&requests, None).len(), 1);
}

#[test]
fn run_with_other_luck_is_identical_until_its_instant() {
    let plain = with("");
    let against = Some(plain.digest_trace.into());
    let lucky = from_start(&Request { against, ..request(SCENARIO, "branch.recipe=+5s=luck:1") });
    let at = lucky.diverged.expect("a difference").at;
    assert!((5.0..6.0).contains(&at), "{at}");
}

#[test]
fn level_until_the_time_of_its_step_equals_the_setting() {
    let set = with("second-loss=off");
    assert_ne!(set.digest, with("").digest);
    for time in ["before+0s", "+20s"] {
        assert_eq!(with(&format!("branch.recipe={time}=second-loss:off")).digest, set.digest);
    }
}

#[test]
fn step_runs_now_and_not_at_its_time() {
    let outcome = with("branch.recipe=+30s=repair:now");
    let repairs = outcome.steps.iter().filter(|step| step.action == "power-on");
    let repairs: Vec<_> = repairs.map(|step| (step.due.round(), step.taken)).collect();
    assert_eq!(repairs, [(30.0, true)]);
    assert!(outcome.severity < Severity::Partial && with("").severity >= Severity::Partial);
}

#[test]
fn printed_command_replays_a_run_with_a_recipe() {
    let then = ["--then", "12:01=repair:off", "--then", "+15s=luck:3@clients"];
    let (page, _) = succeed(&[&["run", SCENARIO, "--verbose"], &then[..]].concat());
    assert!(page.contains("then      12:00:15=luck:3@clients, 12:01:00=repair:off"), "{page}");
    let command = page.rsplit_once("anatomy replay").expect("a command").1;
    let command = command.split("\n\n").next().expect("a command");
    let replay = std::process::Command::new("sh")
        .args(["-c", &format!("\"$0\" replay{command}"), PROGRAM])
        .output()
        .expect("a shell");
    let printed = String::from_utf8_lossy(&replay.stdout);
    assert!(printed.starts_with("the same run"), "{command}: {printed}");
}

#[test]
fn sweep_through_a_launcher_has_the_recipe_in_its_rows() {
    let folder = Folder::new("recipe-rows");
    let out = folder.path("rows.jsonl");
    let sweep = ["sweep", SCENARIO, "--seeds", "3..4", "--out", &out, "--through", "env -i"];
    succeed(&[&sweep[..], &["--then", "+15s=luck:1"]].concat());
    let row = parse(&std::fs::read_to_string(&out).expect("a row"));
    assert_eq!(row["settings"]["branch.recipe"], "12:00:15=luck:1");
    assert_eq!(row["digest"], with("branch.recipe=+15s=luck:1").digest);
}

#[test]
fn wrong_recipe_is_rejected_with_its_change() {
    for (then, expected) in [
        ("13:00=luck:1", "--then 13:00=luck:1: `13:00` is not a time in an act"),
        ("+5s=luck:1@netwrok", "has no machine or kind `netwrok`; did you mean `network`?"),
        ("+21s=second-loss:off", "is due earlier, at 12:00:20"),
    ] {
        assert_rejected(&["run", SCENARIO, "--then", then], &[expected]);
    }
    assert_rejected(&["run", SCENARIO, "--search-luck"], &["has no [rare-event]"]);
}

/// Returns the result of `cover` with a launcher whose script ends with `family` for a worker that would fork.
fn cover_with(folder: &Folder, name: &str, family: &str) -> (Vec<Value>, Vec<String>) {
    let (launcher, log) = (folder.path(name), folder.path(&format!("{name}.log")));
    let script = format!("echo $2 >>'{log}'\n[ $2 = answer-family ] || exec \"$@\"\n{family}\n");
    std::fs::write(&launcher, script).expect("a file");
    let (cache, out) = (folder.path(&format!("{name}.cache")), folder.path(&format!("{name}.out")));
    let through = format!("sh '{launcher}'");
    let cover = ["cover", SCENARIO, "--cache", &cache, "--out", &out];
    succeed(&[&cover[..], &["--jobs", "1", "--through", &through]].concat());
    let read = |path| std::fs::read_to_string(path).expect("a file");
    let result = |line| ["levels", "severity"].map(|key| parse(line)[key].clone()).to_vec().into();
    (read(&out).lines().map(result).collect(), read(&log).lines().map(str::to_owned).collect())
}

#[test]
#[ignore = "slow"]
fn family_that_fails_or_loses_a_child_changes_no_result() {
    let folder = Folder::new("families");
    let (expected, workers) = cover_with(&folder, "forks", "exec \"$@\"");
    assert_eq!(workers, ["answer-family"]);
    // The kernel kills the child that writes beyond the limit, in the middle of its row.
    let rows = folder.path("rows");
    let killed = format!("(ulimit -c 0; ulimit -f 40; \"$@\" >'{rows}'); cat '{rows}'");
    for (name, family) in [("fails", "exit 1"), ("killed", &killed)] {
        let (rows, workers) = cover_with(&folder, name, family);
        assert_eq!(rows, expected, "{name}");
        assert!(workers.iter().any(|worker| worker == "answer"), "{name}");
    }
}

#[test]
fn family_that_hangs_is_ended_after_the_timeout() {
    let launcher = Some("sleep 1000 #".to_owned());
    let timeout = Duration::from_millis(50);
    let workers = Workers { program: PROGRAM.into(), build: String::new(), launcher, timeout };
    let mut rows = 0;
    workers.execute_family(
        &[request(SCENARIO, ""), request(SCENARIO, "repair=off")],
        &mut |_, _| {
            rows += 1;
            ControlFlow::Continue(())
        },
    );
    assert_eq!(rows, 0);
}

#[test]
#[ignore = "slow"]
fn explanation_finds_the_last_moment_for_a_repair_and_the_report_draws_it() {
    let folder = Folder::new("sealed");
    let (cache, html) = (folder.path("cache"), folder.path("report.html"));
    let explain = ["explain", SCENARIO, "--target", "partial", "--sealed=2", "--cache", &cache];
    let (page, _) = succeed(&explain);
    assert!(page.contains("Sealed from the start: ≥ 34.2 % (2/2)"), "{page}");
    let found = parse(&succeed(&[&explain[..], &["--json"]].concat()).0);
    let action = &found["sealing"]["actions"][0];
    assert_eq!(action["action"], "repair:now");
    // The quorum is lost at 20 s, and a minute of failures is a partial outage.
    let [at, too_late] =
        ["at", "too_late"].map(|key| action["last"][key].as_f64().expect("a time"));
    assert!((60.0..85.0).contains(&at) && too_late == at + 1.0, "{action}");

    let report = ["report", "--run", SCENARIO, "--explanation", &cache, "-o", &html];
    let section = |more: &[&str]| {
        succeed(&[&report[..], more].concat());
        let page = std::fs::read_to_string(&html).expect("a report");
        let (_, rest) = page.split_once("<section id=\"sealing\">")?;
        Some(rest.split_once("<section id=\"timeline\">")?.0.to_owned())
    };
    let drawn = section(&[]).expect("a section above the timeline");
    assert!(drawn.contains("repair:now until 12:01:") && drawn.contains("≥ 34.2 %"), "{drawn}");
    assert!(drawn.contains(">sealed from 11:00:00<") && drawn.contains(">11:00<"), "{drawn}");
    assert_eq!(section(&["--then", "+1s=luck:1"]), None, "the explanation is about another run");
    assert_rejected(
        &["explain", SCENARIO, "--then", "+1s=repair:off"],
        &["supports only reseeding"],
    );
}

#[test]
fn verdict_proposes_explain_only_with_a_recipe_that_it_takes() {
    let verdict = |change| succeed(&["run", SCENARIO, "--quiet", "--then", change]).0;
    assert!(verdict("+1s=luck:1").contains("anatomy explain"));
    let page = verdict("+1s=repair:off");
    assert!(page.contains("untested") && !page.contains("anatomy explain"), "{page}");
}

#[test]
#[ignore = "slow"]
fn other_luck_replaces_the_random_faults_that_have_not_begun() {
    let faults = |recipe: &str| {
        let mut request = request("etcd-chaos", &format!("members=1&branch.recipe={recipe}"));
        let log = Arc::new(harness_env::Lock::new(Vec::new()));
        let events = log.clone();
        request.on_event = Some(Arc::new(move |event| {
            events.lock().extend((event.kind == "chaos").then(|| (event.at, event.text.clone())));
        }));
        from_start(&request);
        let faults = std::mem::take(&mut *log.lock());
        faults.into_iter().partition::<Vec<_>, _>(|(at, _)| *at < 30.0)
    };
    let ((before, after), (same, other)) = (faults(""), faults("+30s=luck:1@director"));
    assert!(!before.is_empty() && before == same);
    assert!(!other.is_empty() && other.iter().all(|one| one.0 < 61.0 && !after.contains(one)));
}

#[test]
#[ignore = "slow"]
fn odds_of_a_simulated_world_contain_its_exact_probability() {
    let folder = Folder::new("odds");
    let (scenario, cache) = (SCENARIO.replace("branches.toml", "odds.toml"), folder.path("cache"));
    let odds = ["fuzz", &scenario, "--odds", "--cache", &cache, "--set", "reaction=3", "--json"];
    let found = parse(&succeed(&[&odds[..], &["--seeds", "0..40"]].concat()).0);
    let [low, high] = [0, 1].map(|n| found["estimate"]["interval"][n].as_f64().expect("an end"));
    // At its median, each of the four steps runs with the probability 1/2.
    assert!(low < 0.0625 && 0.0625 < high && high < 0.5, "{found}");
    assert!(found["copies"].as_u64() > Some(0), "{found}");
    assert_rejected(&[&odds[..], &["--seeds", "0..19"]].concat(), &["at least 20"]);
}

#[test]
#[ignore = "slow"]
fn search_finds_the_first_seed_with_the_recorded_phases() {
    let folder = Folder::new("search-seed");
    let (file, cache) = (folder.path("phases.toml"), folder.path("cache"));
    // The seed decides on the leader, and so whether the two power losses hit different members.
    let text = crate::small::SMALL.replace("on = \"member 1\"", "on = \"the leader\"")
        + "[[step]]\nact = 'quiet'\nat = '+2m'\nactor = 'ops'\ndo = 'power-off'\non = 'member 1'\n";
    let write = |name, time| {
        let phase = format!("[[phase]]\nname = '{name}'\nstarts = '{time}'\nsource = 'a report'\n");
        std::fs::write(&file, format!("{text}{phase}")).expect("a file");
    };
    let run = ["run", &file, "--set", "members=3", "--set", "power-loss=on", "--json", "-"];
    write("total", "12:02:00");
    let is_total = |seed: &u64| {
        parse(&succeed(&[&run[..], &["--seed", &seed.to_string()]].concat()).0)["severity"]
            == "total"
    };
    let start = (0..20).find(|seed| !is_total(seed)).expect("a seed without an outage");
    let wanted = (start..start + 9).find(is_total).expect("a seed with one");
    let start = start.to_string();
    let search = [&run[..], &["--seed", &start, "--search-seed=9", "--cache", &cache]].concat();
    let (outcome, messages) = succeed(&search);
    assert_eq!(parse(&outcome)["seed"], wanted, "{messages}");
    for (name, time) in [("total", "12:04:00"), ("partial", "12:02:00")] {
        write(name, time);
        let failed = crate::program::anatomy(&search);
        assert_eq!(failed.status.code(), Some(1));
        assert!(String::from_utf8_lossy(&failed.stderr).contains("error: no seed from"));
    }
    assert_rejected(&["run", SCENARIO, "--search-seed"], &["has no [[phase]]"]);
}
