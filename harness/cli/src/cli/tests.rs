//! Commands with a fake runner, whose outcomes depend only on the seed.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use clap::Parser;

use super::commands::Cli;
use super::*;
use harness_scenario::outcome::{Event, digest_trace, fixtures};
use harness_scenario::{Outcome, Request};

type FakeRun = fn(&Request) -> Result<Outcome, String>;

/// A runner without a simulation: three events whose text contains the seed.
fn stand_in(request: &Request) -> Result<Outcome, String> {
    let mut outcome = fixtures::outcome(request);
    outcome.digest = format!("{:032x}", u128::from(request.seed) + (1 << 100));
    outcome.digest_trace = vec![1, 2 + request.seed as u16, 3 + request.seed as u16];
    let event = |index: usize| Event {
        index,
        at: index as f64 + 0.25,
        machine: "node-a1".to_owned(),
        process: "etcd".to_owned(),
        kind: "test.event".to_owned(),
        text: format!("this is seed {}", request.seed),
        ..Event::default()
    };
    if let Some(sink) = &request.on_event {
        (0..3).for_each(|index| sink(&event(index)));
    }
    outcome.diverged = request
        .against
        .as_ref()
        .and_then(|other| digest_trace::first_difference(&outcome.digest_trace, other).map(event));
    Ok(outcome)
}

fn stand_in_engine(_: &WorkerArgs, _: CannotRun) -> Engine {
    Engine::new(Box::new(stand_in))
}

/// Creates a folder for one test.
fn folder(name: &str) -> PathBuf {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    let name = format!("anatomy-cli-{}-{number}-{name}", std::process::id());
    let folder = std::env::temp_dir().join(name);
    std::fs::create_dir_all(&folder).expect("a folder");
    folder
}

fn anatomy(arguments: &[&str]) -> Result<u8, CliError> {
    let all: Vec<OsString> =
        std::iter::once("anatomy").chain(arguments.iter().copied()).map(OsString::from).collect();
    dispatch(all, Runner::Fake(stand_in), stand_in_engine)
}

#[test]
fn wrong_usage_is_an_error_with_its_place_and_the_allowed_values() {
    let cases: [(&[&str], &str); 31] = [
        (&["run", "monzo-2018"], "did you mean `monzo-2017`?"),
        (&["run", "nowhere/else.toml"], "cannot read the scenario file nowhere/else.toml"),
        (&["run", "--set", "likerd=1.0.0"], "did you mean `linkerd`?"),
        (
            &["run", "--set", "services=2000"],
            "2007 pods need 19 workers at 108 per worker, but there are 6",
        ),
        (&["run", "--set", "linkerd=2"], "allowed: 0.9.1, 1.0.0"),
        (&["run", "--set", "linkerd"], "--set linkerd"),
        (&["run", "--seed", "seven"], "expected an integer seed from 0"),
        (&["run", "--until", "mornin"], "did you mean `morning`?"),
        (&["runn"], "run"),
        (&["sweep", "monzo-2017", "--seeds", "9..3", "--out", "x"], "9..3 is an empty range"),
        (&["sweep", "monzo-2017", "--seeds", "3..", "--out", "x"], "expected a seed range A..B"),
        (
            &["sweep", "monzo-2017", "--seeds", "0..3", "--jobs", "0", "--out", "x"],
            "from 1 to 1024",
        ),
        (&["replay", "monzo-2017", "--seed", "1", "--digest", "xyz"], "32 hexadecimal digits"),
        (&["run", "--set", "mesh-restart=forced@noon"], "`noon` is not a time in the act outage"),
        (&["explain", "--target", "ok"], "allowed: degraded, partial, total, data-loss"),
        (&["explain", "--set", "likerd=1.0.0"], "did you mean `linkerd`?"),
        (&["cutsets", "--factors", "linkerd,likerd"], "--factors likerd"),
        (&["cutsets", "--force-steps", "ledger-deploy"], "the factor has no level `forced`"),
        (&["compare", "--policies", "nowhere"], "--policies nowhere"),
        (&["compare", "--seeds", "9..3"], "9..3 is an empty range"),
        (&["cover", "-t", "4"], "4 is not in 2..=3"),
        (&["cover", "--forbid", "likerd=1.0.0,standin=on"], "did you mean `linkerd`?"),
        (&["cover", "--forbid", "linkerd=1.0.0,standin=of"], "allowed: on, off"),
        (&["cover", "--forbid", "linkerd"], "--forbid linkerd: expected FACTOR=LEVEL,OTHER=LEVEL"),
        (
            &["cover", "--forbid", "standin=on", "--forbid", "standin=off"],
            "--forbid: the constraints together forbid every row",
        ),
        (&["fuzz", "--target", "awful"], "allowed: degraded, partial, total, data-loss"),
        (&["fuzz", "ordinary-dy"], "did you mean `ordinary-day`?"),
        (&["report", "--run", "monzo", "-o", "x"], "allowed: monzo-2017"),
        (&["report", "-o", "x", "--cutsets", "nowhere"], "--cutsets nowhere: "),
        (
            &["export", "trace", "-o", "x.txt"],
            "--out x.txt: the name must end in .pftrace or .json",
        ),
        (&["export", "ctk", "-o", "x.pftrace"], "--out x.pftrace: the name must end in .json"),
    ];
    for (arguments, expected) in cases {
        let error = anatomy(arguments).expect_err(expected);
        assert_eq!(error.code(), 2, "{arguments:?}");
        assert!(error.text().contains(expected), "{arguments:?}: {}", error.text());
    }
}

#[test]
fn outcome_and_events_are_written_as_json() {
    let folder = folder("json");
    let (json, events) = (folder.join("outcome.json"), folder.join("events.jsonl"));
    let (json_arg, events_arg) = (json.to_string_lossy(), events.to_string_lossy());
    let arguments = ["run", "-q", "--seed", "3", "--json", &json_arg, "--events", &events_arg];
    assert_eq!(anatomy(&arguments).expect("a run"), 0);
    let text = std::fs::read_to_string(&json).expect("the outcome");
    let value: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(value["seed"], 3);
    assert_eq!(value["severity"], "total");
    assert_eq!(value["settings"]["services"], 25);
    for key in ["scenario", "digest", "sim_seconds", "wall_seconds", "faults", "violations"] {
        assert!(!value[key].is_null(), "{key}");
    }
    for key in ["name", "requests", "success_ratio", "worst_bucket"] {
        assert!(!value["journeys"][0][key].is_null(), "{key}");
    }
    for key in ["name", "start", "end"] {
        assert!(!value["phases"][0][key].is_null(), "{key}");
    }
    for key in ["at", "actor", "kind", "text", "because"] {
        assert!(!value["timeline"][0][key].is_null(), "{key}");
    }
    let lines = std::fs::read_to_string(&events).expect("the events");
    assert_eq!(lines.lines().count(), 3);
    let first = r#"{"generated_by":"anatomy","time":"2017-10-27T14:10:00.250+01:00","index":0,"#;
    assert!(lines.starts_with(first), "{lines}");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn exit_status_is_1_after_a_violation() {
    let violated: FakeRun = |request| {
        let mut outcome = fixtures::outcome(request);
        outcome.violations.push(harness_scenario::outcome::Violation::default());
        Ok(outcome)
    };
    let arguments = ["anatomy", "run", "--quiet"].map(OsString::from).to_vec();
    assert_eq!(dispatch(arguments, Runner::Fake(violated), stand_in_engine).expect("a run"), 1);
}

#[test]
fn exit_status_is_1_if_the_system_cannot_be_built() {
    let broken: FakeRun = |_| Err("no room, so it cannot run a real program".to_owned());
    let arguments = ["anatomy", "run"].map(OsString::from).to_vec();
    assert_eq!(
        dispatch(arguments, Runner::Fake(broken), stand_in_engine).expect_err("no run").code(),
        1
    );
}

#[test]
fn report_checks_all_its_files_before_the_run() {
    let folder = folder("files");
    let page = folder.join("report.html").to_string_lossy().into_owned();
    let missing = folder.join("missing/file").to_string_lossy().into_owned();
    let never: FakeRun = |_| panic!("the run started");
    for option in ["--picture", "--markdown"] {
        let arguments = ["anatomy", "report", "-o", &page, option, &missing].map(OsString::from);
        let result = dispatch(arguments.to_vec(), Runner::Fake(never), stand_in_engine);
        let error = result.expect_err("the folder does not exist");
        assert!(error.text().contains(option), "{}", error.text());
    }
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn replay_succeeds_only_with_the_digest_of_the_run() {
    let digest = |seed: u64| format!("{:032x}", u128::from(seed) + (1 << 100));
    let replay = |seed: &str, digest: &str| {
        anatomy(&["replay", "monzo-2017", "--seed", seed, "--digest", digest]).expect("a replay")
    };
    assert_eq!(replay("3", &digest(3)), 0);
    assert_eq!(replay("3", &digest(4)), 1);
    assert_eq!(anatomy(&["run", "-q", "--seed", "4"]).expect("a run"), 0);
    assert_eq!(replay("3", &digest(4)), 1);
}

#[test]
fn sweep_executes_only_missing_seeds() {
    let folder = folder("sweep");
    let out = folder.join("out.jsonl").to_string_lossy().into_owned();
    let sweep = |seeds: &str, more: &[&str]| {
        let all = [&["sweep", "monzo-2017", "--seeds", seeds, "--out", &out], more].concat();
        assert_eq!(anatomy(&all).expect("a sweep"), 0);
        std::fs::read_to_string(&out).expect("lines").lines().count()
    };
    assert_eq!(sweep("0..4", &["--jobs", "3"]), 4);
    assert_eq!(sweep("2..6", &[]), 6);
    assert_eq!(sweep("0..6", &[]), 6);
    assert_eq!(sweep("0..2", &["--set", "linkerd=1.0.0"]), 8);
    std::fs::remove_dir_all(&folder).expect("the folder");
}

/// Returns the files in a folder whose names start with `prefix`, sorted.
fn files(folder: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("a folder");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("a file").path()).collect();
    paths.retain(|path| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix))
    });
    paths.sort();
    paths
}

fn json(path: &Path) -> serde_json::Value {
    let text = std::fs::read_to_string(path).expect("a file");
    serde_json::from_str(&text).expect("JSON")
}

/// Executes an analysis. Returns its result from the file whose name starts with `prefix`.
fn analysis_result(arguments: &[&str], prefix: &str) -> serde_json::Value {
    let folder = folder("analysis");
    let cache = folder.to_string_lossy().into_owned();
    let all = [arguments, &["--cache", &cache, "--jobs", "3"]].concat();
    assert_eq!(anatomy(&all).expect("an analysis"), 0, "{arguments:?}");
    let result = json(files(&folder, prefix).first().expect(prefix));
    std::fs::remove_dir_all(&folder).expect("the folder");
    result
}

#[test]
fn cutsets_saves_its_result_in_the_cache() {
    let found = analysis_result(&["cutsets", "--factors", "linkerd,standin"], "lattice-total-");
    assert_eq!((&found["target"], &found["scenario"]), (&"total".into(), &"monzo-2017".into()));
    // The fake runner returns a total outage for all settings.
    let family = &found["families"][0];
    assert_eq!(family["cuts"][0]["conditions"], serde_json::json!([]));
    assert_eq!(family["factors"][0]["absent"], "1.0.0");
}

#[test]
fn report_contains_the_cut_sets_of_every_search_in_the_cache() {
    let folder = folder("lattices");
    let path = |name: &str| folder.join(name).to_string_lossy().into_owned();
    let (cache, page) = (path("cache"), path("report.html"));
    let searches: [&[&str]; 3] = [
        &["--target", "total", "--factors", "linkerd,standin"],
        &["--target", "total", "--factors", "linkerd,kubernetes"],
        &["--target", "partial", "--factors", "linkerd,standin"],
    ];
    for search in searches {
        let all = [&["cutsets", "--cache", &cache], search].concat();
        assert_eq!(anatomy(&all).expect("a result"), 0, "{search:?}");
        assert_eq!(anatomy(&all).expect("a repeated search"), 0, "{search:?}");
    }
    let found = files(Path::new(&cache), "lattice-");
    assert_eq!(found.len(), 3, "{found:?}");
    let report = ["report", "--cutsets", &cache, "-o", &page];
    assert_eq!(anatomy(&report).expect("a report"), 0);
    let text = std::fs::read_to_string(&page).expect("a page");
    assert_eq!(text.matches("<h3 id=\"cuts-").count(), 3);
    for factors in ["linkerd, standin", "kubernetes, linkerd"] {
        let heading = format!(">total: the staff react to symptoms, varying {factors}</h3>");
        assert_eq!(text.matches(&heading).count(), 2, "cut sets and fixes: {heading}");
    }
    assert_eq!(text.matches(">partial: the staff react to symptoms</h3>").count(), 2);
    assert!(!text.contains("program build"));

    let change = |key: &str, to: &str| {
        let mut result = json(&found[0]);
        result[key] = to.into();
        std::fs::write(&found[0], result.to_string()).expect("a file");
    };
    change("build", "0123456789abcdef");
    assert_eq!(anatomy(&report).expect("a report with a warning"), 0);
    let text = std::fs::read_to_string(&page).expect("a page");
    assert!(text.contains("program build 0123456789abcdef, not "));
    change("scenario", "zone-loss-9");
    let error = anatomy(&report).expect_err("another scenario");
    assert_eq!(error.code(), 2);
    let text = error.text();
    assert!(text.contains("the scenario is zone-loss-9, not monzo-2017"), "{text}");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn compare_saves_its_result_in_the_cache() {
    let found = analysis_result(&["compare", "--seeds", "0..3", "--variants", "1"], "league.json");
    assert_eq!(found["against"], "hands off");
    assert_eq!(found["standings"].as_array().map(Vec::len), Some(7));
    assert_eq!(found["seeds"], serde_json::json!([0, 1, 2]));
    assert!(found["variants"].is_array());
}

#[test]
fn explain_succeeds_with_json_and_with_necessity_seeds() {
    let folder = folder("explain");
    let cache = folder.to_string_lossy().into_owned();
    for more in [&["--json"][..], &["--necessity-seeds", "2"]] {
        let all = [&["explain", "--seed", "3", "--cache", &cache], more].concat();
        assert_eq!(anatomy(&all).expect("an explanation"), 0);
    }
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn cover_runs_and_writes_rows_with_every_pair_of_levels() {
    let folder = folder("cover");
    let path = |name: &str| folder.join(name).to_string_lossy().into_owned();
    let (cache, rows) = (path("cache"), path("rows.jsonl"));
    let arguments = ["cover", "-t", "2", "--cache", &cache, "--out", &rows];
    assert_eq!(anatomy(&arguments).expect("an array"), 0);
    let text = std::fs::read_to_string(&rows).expect("rows");
    let lines: Vec<serde_json::Value> =
        text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert!((20..60).contains(&lines.len()), "{}", lines.len());
    let levels = |line: &serde_json::Value, a: &str, b: &str| {
        (line["levels"][a].to_string(), line["levels"][b].to_string())
    };
    let mut pairs: Vec<_> = lines.iter().map(|l| levels(l, "kubernetes", "mesh-restart")).collect();
    pairs.sort();
    pairs.dedup();
    assert_eq!(pairs.len(), 16, "every pair of four levels each");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

/// Writes the built-in scenario with an additional constraint to a file. Returns its path.
fn constrained(folder: &Path) -> String {
    let text = harness_scenario::source("monzo-2017").expect("the built-in scenario").text;
    let constraint =
        "forbid = { linkerd = \"1.0.0\", mesh-restart = \"forced\" }\ndoc = \"no mesh\"";
    let path = folder.join("constrained.toml");
    std::fs::write(&path, format!("{text}\n[[constraint]]\n{constraint}\n")).expect("a file");
    path.to_string_lossy().into_owned()
}

#[test]
fn every_command_rejects_settings_that_the_scenario_forbids() {
    let folder = folder("forbidden");
    let (scenario, policies) = (constrained(&folder), folder.join("policies"));
    let path = |name: &str| folder.join(name).to_string_lossy().into_owned();
    let (out, json) = (path("out"), path("journal.json"));
    let set = ["--set", "linkerd=1.0.0", "--set", "mesh-restart=forced@14:40"];
    let runs: [&[&str]; 4] = [
        &["run", &scenario],
        &["explain", &scenario, "--cache", &out],
        &["sweep", &scenario, "--seeds", "0..1", "--out", &out],
        &["export", "ctk", &scenario, "-o", &json],
    ];
    let expected = "forbids linkerd=1.0.0 and mesh-restart=forced together (no mesh)";
    for run in runs {
        let error = anatomy(&[run, &set].concat()).expect_err("forbidden");
        assert_eq!(error.code(), 2, "{run:?}");
        let text = error.text();
        assert!(text.starts_with("--set: ") && text.contains(expected), "{text}");
    }
    assert_eq!(
        anatomy(&["run", "-q", &scenario, set[0], set[1]]).expect("one of the levels is allowed"),
        0
    );
    std::fs::create_dir_all(&policies).expect("a folder");
    let policy = "[[policy]]\nname = \"blunt\"\nset = { mesh-restart = \"forced\" }\n";
    std::fs::write(policies.join("blunt.toml"), policy).expect("a file");
    let policies = policies.to_string_lossy();
    let compare = ["compare", &scenario, "--policies", &policies, "--set", "linkerd=1.0.0"];
    let error = anatomy(&[&compare[..], &["--cache", &out]].concat()).expect_err("forbidden");
    let text = error.text();
    assert!(text.starts_with("policy `blunt`: ") && text.contains(expected), "{text}");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn covering_array_contains_no_forbidden_combination() {
    let folder = folder("forbid");
    let path = |name: &str| folder.join(name).to_string_lossy().into_owned();
    let (scenario, cache, rows) = (constrained(&folder), path("cache"), path("rows.jsonl"));
    let forbid = ["--forbid", "kubernetes=1.5,standin=off", "--forbid", "linkerd=0.9.1,standin=on"];
    let cover = ["cover", &scenario, "--cache", &cache, "--out", &rows];
    assert_eq!(anatomy(&[&cover[..], &forbid].concat()).expect("an array"), 0);
    let text = std::fs::read_to_string(&rows).expect("rows");
    let lines: Vec<serde_json::Value> =
        text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let both = |one: (&str, &str), other: (&str, &str)| {
        let is = |line: &&serde_json::Value, (factor, level): (&str, &str)| {
            line["levels"][factor] == level
        };
        lines.iter().filter(|line| is(line, one) && is(line, other)).count()
    };
    assert_eq!(both(("linkerd", "1.0.0"), ("mesh-restart", "forced")), 0);
    assert_eq!(both(("kubernetes", "1.5"), ("standin", "off")), 0);
    assert_eq!(both(("linkerd", "0.9.1"), ("standin", "on")), 0);
    // Both constraints together exclude this pair: linkerd 0.9.1 requires standin=off.
    assert_eq!(both(("linkerd", "0.9.1"), ("kubernetes", "1.5")), 0);
    assert!(both(("linkerd", "0.9.1"), ("mesh-restart", "forced")) > 0);
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn verify_succeeds_if_both_processes_give_the_same_run() {
    let pairs =
        verify::compare(&fixtures::request(), vec![0, 1], 2, Runner::Fake(stand_in), &stand_in);
    assert!(pairs.len() == 2 && pairs.iter().all(|pair| pair.equal), "{pairs:?}");
}

#[test]
fn verify_prints_the_first_event_that_differs_between_the_processes() {
    let apart = |request: &Request| {
        let other = Request { seed: request.seed + 1, ..request.clone() };
        stand_in(&other)
    };
    let verify::Pair { text: page, equal: same, .. } =
        verify::compare(&fixtures::request(), vec![4], 2, Runner::Fake(stand_in), &apart).remove(0);
    assert!(!same);
    assert!(page.contains("first different event: number 1"), "{page}");
    assert!(
        page.contains("this process: event 1 at Fri 27 Oct 2017 14:10:01.250 on node-a1/etcd"),
        "{page}"
    );
    assert!(page.contains("this is seed 4") && page.contains("this is seed 5"), "{page}");
}

#[test]
fn verify_prints_the_error_of_a_failed_process() {
    let apart = |_: &Request| Err("no second process".to_owned());
    let verify::Pair { text: page, equal: same, .. } =
        verify::compare(&fixtures::request(), vec![4], 2, Runner::Fake(stand_in), &apart).remove(0);
    assert!(!same);
    assert_eq!(page, "seed 4: no second process\n");
}

#[test]
fn list_contains_factors_constraints_and_numbers() {
    let mut page = String::new();
    list::describe(&mut page, &fixtures::request().scenario);
    assert!(!page.contains("levels that exclude each other"), "{page}");
    let folder = folder("list");
    let source = harness_scenario::source(&constrained(&folder)).expect("a file");
    list::describe(&mut page, &source.parse().expect("a valid scenario"));
    std::fs::remove_dir_all(&folder).expect("the folder");
    assert!(page.contains("linkerd=1.0.0 and mesh-restart=forced"), "{page}");
    let page = anstream::adapter::strip_str(&page).to_string();
    assert!(page.contains("configmaps | endpoints  [environment, assumption]"), "{page}");
    assert!(page.contains("0.05 (0 to 1)"), "{page}");
}

#[test]
fn every_command_with_a_result_writes_it_as_json_to_a_file() {
    let folder = folder("json-files");
    let path = |name: &str| folder.join(name).to_string_lossy().into_owned();
    let digest = format!("{:032x}", 3u128 + (1 << 100));
    for (line, pointer, expected) in [
        ("list quiet-etcd", "/scenarios/0/name", r#""quiet-etcd""#),
        ("check monzo-2017 --set services=30", "/settings/services", "30"),
        ("run -q --seed 3", "/seed", "3"),
        ("replay monzo-2017 --seed 3 --digest DIGEST", "/same", "true"),
        ("sweep monzo-2017 --seeds 1 -o ./rows", "/seed", "0"),
        ("merge ./rows -o ./merged", "/runs", "1"),
        ("verify --seeds 2 --worker-timeout 1m", "/seeds/1/equal", "true"),
        ("explain --seed 3 --cache ./cache", "/format", "1"),
        ("cutsets --factors linkerd --cache ./cache --worker-timeout 1m", "/target", r#""total""#),
        ("compare --seeds 2 --cache ./cache", "/seeds", "[0,1]"),
        ("cover --seed 5 --cache ./cache", "/seed", "5"),
        ("report quiet-etcd -o ./page.html", "/scenario", r#""quiet-etcd""#),
        ("export ctk --seed 4 -o ./journal.json", "/seed", "4"),
    ] {
        let word =
            |word: &str| word.strip_prefix("./").map_or(word.replace("DIGEST", &digest), path);
        let run = |file: &str| {
            let words = line.split(' ').map(word).chain([format!("--json={}", path(file))]);
            anatomy(&Vec::from_iter(Vec::from_iter(words).iter().map(String::as_str)))
        };
        let error = run("missing/result").expect_err(line);
        assert!(error.code() == 2 && error.text().starts_with("--json"), "{line}: {error:?}");
        // A sweep can resume from its result, so the next command may not replace that.
        let file = if line.starts_with("sweep") { "swept" } else { "result" };
        assert_eq!(run(file).expect(line), 0);
        let text = std::fs::read_to_string(path(file)).expect(line);
        let first =
            serde_json::Deserializer::from_str(&text).into_iter::<serde_json::Value>().next();
        let first = first.expect(line).expect("JSON");
        assert_eq!(first.pointer(pointer).expect(line).to_string(), expected, "{line}");
    }
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn bare_json_keeps_its_meaning_in_each_command() {
    let parse = |line: &str| Cli::try_parse_from(line.split(' ')).map(|cli| cli.command);
    let Ok(Some(Command::Fuzz(args))) = parse("anatomy fuzz --json quiet-etcd --seeds 3") else {
        panic!("it takes no file")
    };
    assert!(
        args.analysis.json.is_printed() && args.scenario == "quiet-etcd" && args.seeds() == (0..3)
    );
    let Ok(Some(Command::Run(args))) = parse("anatomy run --json quiet-etcd") else {
        panic!("it takes a file")
    };
    assert_eq!(args.json, Some("quiet-etcd".into()));
    assert!(
        parse("anatomy run --json").is_err() && parse("anatomy report a --run b -o c").is_err()
    );
}
