//! Runs in worker processes, started by a launcher, and in parts.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::program::{anatomy, assert_rejected};
use crate::small::{Folder, parse, succeed};

/// Parses results without the durations of the runs, sorted.
fn rows(text: &str) -> Vec<String> {
    let without_duration = |line| {
        let mut row = parse(line);
        let duration = row.as_object_mut().expect("an object").remove("wall_seconds");
        assert!(duration.is_some_and(|seconds| seconds.is_f64()));
        row.to_string()
    };
    let mut rows: Vec<String> = text.lines().map(without_duration).collect();
    rows.sort();
    rows
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).expect("a file")
}

/// Runs a worker without environment variables. Returns its exit status, row and message.
fn answer(question: &str) -> (Option<i32>, String, String) {
    let mut worker = Command::new("env")
        .args(["-i", env!("CARGO_BIN_EXE_anatomy"), "answer"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the worker starts");
    let mut stdin = worker.stdin.take().expect("a pipe");
    stdin.write_all(question.as_bytes()).expect("the worker reads");
    drop(stdin);
    let output = worker.wait_with_output().expect("the worker ends");
    let [row, message] =
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).expect("text"));
    (output.status.code(), row, message)
}

#[test]
fn worker_without_environment_returns_the_outcome_of_the_same_run_in_this_process() {
    let folder = Folder::new("answer");
    let small = folder.path("small.toml");
    let set = "members=3";
    let run = ["run", &small, "--seed", "5", "--set", set, "--json", "-"];
    let outcome = parse(&succeed(&run).0).to_string();
    let question = json!({ "scenario": small, "seed": 5, "set": [set] }).to_string();
    let (status, row, message) = answer(&question);
    assert_eq!(status, Some(0), "{message}");
    assert_eq!((row.lines().count(), rows(&row)), (1, rows(&outcome)));
}

#[test]
fn wrong_question_is_rejected_with_its_mistake() {
    let cases = [
        (json!({ "scenario": "quiet-etc" }), "did you mean `quiet-etcd`?"),
        (json!({ "scenario": "quiet-etcd", "sed": 4 }), "unknown field `sed`"),
        (json!({ "scenario": "quiet-etcd", "set": ["x=1"] }), "`quiet-etcd` has no factor `x`"),
        (json!({ "scenario": "quiet-etcd", "build": "0" }), "expected 0"),
        (json!({ "scenario": "mine", "text": "title = 5" }), "mine.toml"),
        (json!({ "format": 2, "run": {} }), "this question has format 2, which is newer"),
        (Value::Null, "expected the run's settings as one line of JSON"),
    ];
    for (question, expected) in cases {
        let (status, row, message) = answer(&question.to_string());
        assert_eq!((status, row.as_str()), (Some(2), ""), "{question}: {message}");
        assert!(message.contains(expected), "{question}: {message}");
    }
}

#[test]
#[ignore = "slow"]
fn search_through_a_launcher_that_kills_every_third_worker_has_the_same_result() {
    let folder = Folder::new("killed");
    let (small, launcher, started) =
        (folder.path("small.toml"), folder.path("launch"), folder.path("started"));
    let script = format!(
        "echo >>'{started}'\n[ $(($(wc -l <'{started}') % 3)) != 0 ] || kill -9 $$\nexec \"$@\"\n"
    );
    std::fs::write(&launcher, script).expect("a file");
    let search = |cache: &str, through: &[&str]| {
        let cache = folder.path(cache);
        let cutsets = ["cutsets", &small, "--factors", "power-loss,members", "--json"];
        let (result, _) = succeed(&[&cutsets[..], &["--cache", &cache], through].concat());
        let mut result = parse(&result);
        let cost = result.as_object_mut().expect("an object").remove("tally").expect("the cost");
        (result, cost["played"].as_u64().expect("a number"))
    };
    let through = format!("sh '{launcher}'");
    // With one job, a run is never killed twice in a row.
    let (result, runs) = search("through", &["--through", &through, "--jobs", "1"]);
    let workers = read(&started).lines().count() as u64;
    assert_eq!(workers, runs + (runs - 1) / 2, "every third worker is replaced");
    assert_eq!(result, search("direct", &[]).0);
    let cuts = &result["families"][0]["cuts"];
    assert_eq!(cuts.as_array().map(Vec::len), Some(1), "{cuts}");
}

#[test]
#[ignore = "slow"]
fn merged_shards_equal_one_sweep() {
    let folder = Folder::new("shards");
    let small = folder.path("small.toml");
    let sweep = |out: &str, more: &[&str]| {
        let out = folder.path(out);
        succeed(&[&["sweep", &small, "--seeds", "2..7", "--out", &out], more].concat());
        out
    };
    let whole = sweep("whole", &[]);
    let parts = ["0/3", "1/3", "2/3"]
        .map(|shard| sweep(&shard.replace('/', "-"), &["--shard", shard, "--through", "env -i"]));
    assert_eq!(parts.each_ref().map(|part| read(part).lines().count()), [2, 2, 1]);
    let merged = folder.path("merged");
    let merge = ["merge", &parts[0], &parts[1], &parts[2], &whole, "--out", &merged];
    let (_, message) = succeed(&merge);
    assert!(message.starts_with("5 runs; dropped 5 repeated"), "{message}");
    assert_eq!(rows(&read(&merged)), rows(&read(&whole)));

    let digest = parse(read(&whole).lines().next().expect("a row"))["digest"].to_string();
    let forged = read(&whole).replacen(&digest, "\"0\"", 1);
    std::fs::write(&whole, forged).expect("a file");
    let output = anatomy(&merge);
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(message.contains("two digests") && message.contains("whole, line 1"), "{message}");
}

#[test]
#[ignore = "slow"]
fn merged_shards_equal_one_covering_array() {
    let folder = Folder::new("cover");
    let small = folder.path("small.toml");
    let cover = |name: &str, more: &[&str]| {
        let (out, cache) = (folder.path(name), folder.path(&format!("{name}-cache")));
        succeed(&[&["cover", &small, "--out", &out, "--cache", &cache], more].concat());
        out
    };
    let (one, other) = (cover("0", &["--shard", "0/2"]), cover("1", &["--shard", "1/2"]));
    let merged = folder.path("merged");
    succeed(&["merge", &one, &other, "--out", &merged]);
    let levels = |path: &str| {
        let row = |line| parse(line)["levels"].to_string();
        let mut rows: Vec<String> = read(path).lines().map(row).collect();
        rows.sort();
        rows
    };
    assert_eq!(levels(&merged), levels(&cover("whole", &[])));
}

#[test]
fn worker_that_hangs_is_named_with_its_seed() {
    let folder = Folder::new("hangs");
    let (small, out) = (folder.path("small.toml"), folder.path("out"));
    let sweep = ["sweep", &small, "--seeds", "4..5", "--out", &out];
    let output =
        anatomy(&[&sweep[..], &["--through", "sleep 1000 #", "--worker-timeout", "50ms"]].concat());
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(message.contains("seed 4: 3 workers returned no result"), "{message}");
    assert!(message.contains("`sleep 1000 # ") && message.contains("within 50ms"), "{message}");
    assert_rejected(
        &[&sweep[..], &["--worker-timeout", "0s"]].concat(),
        &["--worker-timeout", "90s or 1h30m"],
    );
    assert_rejected(&[&sweep[..], &["--shard", "3/3"]].concat(), &["--shard", "for example 0/10"]);
}
