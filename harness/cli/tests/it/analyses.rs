//! The commands `fuzz`, `cover`, `report` and `export` of the program, on a scenario with one etcd
//! member and a few requests a second. The modules test the other analyses, and stored data.

use prost::Message;
use serde_json::{Value, json};

use crate::program::{anatomy, assert_rejected};
use crate::small::{Folder, SMALL, parse, succeed};

#[test]
#[ignore = "slow"]
fn fuzz_finds_a_replayable_failure_and_reuses_cached_runs() {
    let folder = Folder::new("fuzz");
    let (small, cache) = (folder.path("small.toml"), folder.path("cache"));
    // Both seeds generate a power loss of the member.
    let mut fuzz = vec!["fuzz", &small, "--seeds", "1..3", "--target", "degraded", "--json"];
    fuzz.extend(["--budget", "5", "--cache", &cache]);
    let (first, _) = succeed(&fuzz);
    let results = parse(&first);
    let results = results.as_array().expect("a result for each seed");
    assert_eq!(results.len(), 2);
    let found = results.iter().find(|result| !result["found"].is_null()).expect("a failure");
    assert!(found["found"]["troubles"].as_array().is_some_and(|some| !some.is_empty()), "{found}");

    // The saved scenario fails without further injections, and its run can be replayed.
    let (file, seed) = (found["file"].as_str().expect("a file"), found["seed"].to_string());
    let run = anatomy(&["run", file, "--seed", &seed, "--json", "-"]);
    let outcome = parse(&String::from_utf8(run.stdout).expect("text"));
    let violated = outcome["violations"].as_array().is_some_and(|some| !some.is_empty());
    assert!(outcome["severity"] != "ok" || violated, "{outcome}");
    let digest = outcome["digest"].as_str().expect("a digest");
    let replay = anatomy(&["replay", file, "--seed", &seed, "--digest", digest]);
    let result = String::from_utf8_lossy(&replay.stdout);
    assert!(result.starts_with("the same run"), "{result}");

    let (repeated, messages) = succeed(&fuzz);
    assert!(repeated == first && messages.contains(", 0 new runs"), "{messages}");
    // Only the seed without cached runs is repeated.
    let removed = folder.0.path().join("cache").join("degraded").join("2");
    std::fs::remove_dir_all(removed).expect("the cached runs of a seed");
    let (repeated, messages) = succeed(&fuzz);
    assert!(repeated == first && !messages.contains(", 0 new runs"), "{messages}");
}

#[test]
fn cover_prints_the_covered_and_the_excluded_pairs() {
    let folder = Folder::new("cover");
    let (small, cache, rows) =
        (folder.path("small.toml"), folder.path("cache"), folder.path("rows.jsonl"));
    let cover = ["cover", &small, "--forbid", "members=3,power-loss=on", "--cache", &cache];
    let (page, _) = succeed(&[&cover[..], &["--out", &rows]].concat());
    // Three factors with two levels each have twelve pairs of levels.
    assert!(page.contains("rows cover all 10 allowed pairs of levels (100 %)"), "{page}");
    assert!(page.contains("constraints exclude 2 pairs:"), "{page}");
    assert!(page.contains("  members=3 etcd=3.4\n"), "{page}");
    assert!(page.contains("  power-loss=on members=3\n"), "{page}");
    // A factor is absent at `off`, or else at its second level.
    assert!(page.contains("are not tested:\n  every factor absent\n"), "{page}");
    let lines = std::fs::read_to_string(&rows).expect("rows");
    let lines: Vec<Value> = lines.lines().map(parse).collect();
    assert!((4..8).contains(&lines.len()), "{lines:?}");
    let has_three_members = |line: &&Value| line["levels"]["members"] == "3";
    assert!(lines.iter().any(|line| has_three_members(&line)));
    for line in lines.iter().filter(has_three_members) {
        assert_eq!(
            (&line["levels"]["etcd"], &line["levels"]["power-loss"]),
            (&"3.2.9".into(), &"off".into())
        );
    }
    let (result, messages) = succeed(&[&cover[..], &["--json"]].concat());
    assert_eq!(result.lines().map(parse).collect::<Vec<_>>(), lines);
    assert!(messages.contains(", 0 new runs") && messages.contains("(100 %)"), "{messages}");
}

#[test]
fn report_writes_its_files_and_prints_a_summary() {
    let folder = Folder::new("report");
    let (small, page, markdown) =
        (folder.path("small.toml"), folder.path("report.html"), folder.path("report.md"));
    let picture = folder.path("picture.svg");
    let others = ["--picture", &picture, "--markdown", &markdown, "--json"];
    let report = [&["report", "--run", &small, "-o", &page][..], &others].concat();
    let (result, messages) = succeed(&report);
    let summary = parse(&result);
    assert_eq!((&summary["scenario"], &summary["severity"]), (&"small".into(), &"ok".into()));
    assert_eq!(summary["seed"], 3);
    assert_eq!(summary["files"], json!([page, picture, markdown]));
    assert!(messages.contains(&format!("wrote {page}")), "{messages}");
    let text = std::fs::read_to_string(&page).expect("a page");
    let digest = summary["digest"].as_str().expect("a digest");
    assert!(text.starts_with("<!doctype html>") && text.contains(digest));
    assert!(text.contains("One etcd member without faults"));
    let text = std::fs::read_to_string(&markdown).expect("a page");
    assert!(text.contains("severity **ok**") && text.contains(digest), "{text}");
    let text = std::fs::read_to_string(&picture).expect("a picture");
    assert!(text.starts_with("<svg xmlns=") && text.contains("etcd-1"), "{text}");
}

#[cfg(target_os = "linux")]
#[test]
#[expect(clippy::disallowed_methods, reason = "the browser is another process")]
fn report_is_opened_with_the_program_of_the_desktop() {
    use std::os::unix::fs::PermissionsExt;

    let folder = Folder::new("open");
    let (small, browser, opened) =
        (folder.path("small.toml"), folder.path("xdg-open"), folder.path("opened"));
    let script =
        format!("#!/bin/sh\nprintf %s \"$1\" > '{opened}.new'\nmv '{opened}.new' '{opened}'\n");
    std::fs::write(&browser, script).expect("a file");
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&browser, executable).expect("an executable file");
    let path = format!("{}:{}", folder.path(""), std::env::var("PATH").unwrap_or_default());
    let status = std::process::Command::new(env!("CARGO_BIN_EXE_anatomy"))
        .args(["report", "--run", &small, "--open"])
        .env("PATH", path)
        .status()
        .expect("the program starts");
    assert!(status.success(), "{status}");
    // The browser runs on its own.
    let page = (0..100).find_map(|_| {
        std::thread::sleep(std::time::Duration::from_millis(100));
        std::fs::read_to_string(&opened).ok()
    });
    let page = page.expect("the browser was started");
    let text = std::fs::read_to_string(&page).expect("the report exists");
    assert!(text.contains("One etcd member without faults"));
    std::fs::remove_file(page).expect("the report can be removed");
}

/// `perfetto.protos.Trace`. The test does not decode the packets.
#[derive(Clone, PartialEq, Message)]
struct Trace {
    #[prost(bytes = "vec", repeated, tag = "1")]
    packet: Vec<Vec<u8>>,
}

#[test]
fn run_is_exported_for_perfetto_chrome_and_chaos_toolkit() {
    let folder = Folder::new("export");
    let small = folder.path("small.toml");
    let export = |format: &str, name: &str| {
        let path = folder.path(name);
        let arguments = ["export", format, &small, "--set", "power-loss=on", "-o", &path, "--json"];
        let summary = parse(&succeed(&arguments).0);
        assert_eq!(summary["seed"], 3);
        assert_eq!(summary["files"], json!([path]));
        assert_eq!(summary["severity"], "total", "no write succeeds without power");
        std::fs::read(&path).expect("a file")
    };
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");

    let chrome = parse(&text(export("trace", "trace.json")));
    let events = chrome["traceEvents"].as_array().expect("a list");
    assert!(events.iter().any(|event| event["ph"] == "i"), "no event");
    assert!(events.iter().all(|event| event["name"].is_string() && event["pid"].is_u64()));
    let perfetto = Trace::decode(&*export("trace", "trace.pftrace")).expect("a trace");
    assert!(perfetto.packet.len() > events.len() / 2 && !perfetto.packet[0].is_empty());

    let journal = parse(&text(export("ctk", "journal.json")));
    for key in ["chaoslib-version", "platform", "status", "start", "end"] {
        assert!(journal[key].is_string(), "{key}: {journal}");
    }
    assert_eq!((&journal["status"], &journal["deviated"]), (&"completed".into(), &true.into()));
    assert!(journal["duration"].as_f64().is_some_and(|seconds| seconds > 299.0));
    for list in ["run", "rollbacks"] {
        assert!(journal[list].is_array(), "{list}: {journal}");
    }
    let experiment = &journal["experiment"];
    for key in ["version", "title", "description"] {
        assert!(experiment[key].is_string(), "{key}: {experiment}");
    }
    let hypothesis = &experiment["steady-state-hypothesis"];
    assert_eq!(hypothesis["probes"][0]["tolerance"]["type"], "range");
    let method = experiment["method"].as_array().expect("a list");
    let run = journal["run"].as_array().expect("a list");
    assert_eq!(method.len(), run.len());
    assert_eq!((&method[0]["type"], &run[0]["activity"]), (&"action".into(), &method[0]));
    let is_power_loss = |activity: &Value| activity["output"]["text"] == "etcd-1 is without power";
    assert!(run.iter().any(is_power_loss), "{run:?}");
    for (side, met) in [("before", true), ("after", false)] {
        let state = &journal["steady_states"][side];
        assert_eq!(state["steady_state_met"], met, "{side}: {state}");
        assert_eq!(state["probes"][0]["activity"]["name"], "writes");
    }
}

#[test]
fn wrong_usage_is_rejected_with_its_place_and_the_allowed_values() {
    let folder = Folder::new("refused");
    let small = folder.path("small.toml");
    let page = folder.path("report.html");
    let severities = "allowed: degraded, partial, total, data-loss";
    assert_rejected(&["fuzz", "quiet-etc"], &["quiet-etc", "did you mean `quiet-etcd`?"]);
    assert_rejected(&["fuzz", &small, "--target", "awful"], &["--target", severities]);
    assert_rejected(&["fuzz", &small, "--seeds", "3.."], &["--seeds", "A..B"]);
    assert_rejected(&["fuzz", &small, "--set", "power-loss=no"], &["--set", "allowed: off, on"]);
    // The cache must be a folder.
    assert_rejected(&["fuzz", &small, "--cache", &small], &["--cache", &small]);

    assert_rejected(&["report"], &["--out <FILE.html>"]);
    assert_rejected(
        &["report", "--run", "small", "-o", &page],
        &["`small`", "allowed: monzo-2017"],
    );
    assert_rejected(
        &["report", "--run", &small, "-o", "/nowhere/at/all"],
        &["--out /nowhere/at/all"],
    );
    let empty = ["report", "--run", &small, "-o", &page, "--cutsets"];
    let root = folder.path("");
    let in_folder = [&empty[..], &[root.as_str()]].concat();
    assert_rejected(&in_folder, &["--cutsets", "no lattice-*.json file", "`anatomy cutsets`"]);
    let league = ["report", "--run", &small, "-o", &page, "--comparison", "/nowhere"];
    assert_rejected(&league, &["--comparison /nowhere/league.json", "`anatomy compare`"]);
    assert!(!folder.0.path().join("report.html").exists(), "the report is not created");

    let trace = folder.path("trace.txt");
    assert_rejected(&["export", "trace", &small, "-o", &trace], &[&trace, ".pftrace or .json"]);
    assert_rejected(&["export", "ctk", &small, "-o", &trace], &[&trace, "end in .json"]);
    assert_rejected(&["export", "csv", &small, "-o", &trace], &["csv"]);

    assert_rejected(&["cover", &small, "-t", "5"], &["--strength", "2..=3"]);
    assert_rejected(
        &["cover", &small, "--forbid", "member=3"],
        &["--forbid", "did you mean `members`?"],
    );
    let forbidden = ["--set", "members=3", "--set", "etcd=3.4"];
    let expected = ["--set", "etcd=3.4 and members=3", "unsupported combination"];
    assert_rejected(&[&["run", &small][..], &forbidden].concat(), &expected);

    let invalid = folder.path("invalid.toml");
    std::fs::write(&invalid, SMALL.replace("members = \"3\"", "member = \"3\"")).expect("a file");
    let line = SMALL.lines().position(|line| line.starts_with("forbid")).expect("a constraint") + 1;
    let place = format!("line {line}:");
    assert_rejected(
        &["cover", &invalid],
        &[&place, "did you mean `members`?", "allowed: power-loss"],
    );
}
