//! No output replaces a user's file, and none is lost silently.

use std::fs::{self, File};

use crate::small::{Folder, SMALL, parse};

/// Each output option, up to its path.
const OPTIONS: [&str; 27] = [
    "list --json",
    "check small.toml --json",
    "run --json",
    "run --events",
    "run --history",
    "replay small.toml --seed 1 --digest 12345678 --json",
    "sweep small.toml --seeds 1 --out",
    "sweep small.toml --seeds 1 -o new --json",
    "verify --seeds 1 --json",
    "explain --json",
    "cutsets --json",
    "compare --json",
    "cover --json",
    "cover --out",
    "fuzz --json",
    "interactions small.toml --json",
    "interactions small.toml --html",
    "report --out",
    "report -o new --picture",
    "report -o new --markdown",
    "report -o new --json",
    "export trace --out",
    "export ctk -o new.json --json",
    "merge rows --out",
    "test --json",
    "test --junit",
    "test --html",
];

fn assert_refused(folder: &Folder, line: &str, file: &str) {
    let before = folder.read(file);
    let message = folder.output(line, 2);
    assert!(message.contains("refusing to overwrite"), "{line}: {message}");
    assert_eq!(folder.read(file), before, "{line}");
}

#[test]
fn no_output_option_replaces_source_code_or_configuration() {
    let folder = Folder::new("guard");
    folder.write("small.json", r#"{"apiVersion": "v1", "kind": "Pod"}"#);
    folder.write("package.json", r#"{"name": "app"}"#);
    folder.write("main.go", "package main");
    for option in OPTIONS {
        for file in ["small.toml", "small.json", "package.json", "main.go"] {
            assert_refused(&folder, &format!("{option}={file}"), file);
        }
    }
    assert_refused(&folder, "run --json small.toml", "small.toml");
    assert_refused(&folder, "fuzz small.toml --cache .", "small.json");
    assert_eq!(fs::read_dir(&folder.0).expect("a directory").count(), 4, "work has begun");
}

#[test]
fn input_is_protected_under_any_name() {
    let folder = Folder::new("guard-inputs");
    folder.write("data", "print(1)\n");
    folder.write(
        "own.toml",
        &format!("{SMALL}[[file]]\npath = 'data'\n[[check]]\nname = 'c'\ncommand = 'cat data'"),
    );
    fs::hard_link(folder.path("data"), folder.path("explanation.json")).expect("a link");
    std::os::unix::fs::symlink("data", folder.path("link")).expect("a link");
    for line in [
        "check own.toml --json=link",
        "run small.toml --program etcd=data --events ./data",
        "report --sweep data -o link",
        "report --explanation . -o data",
        "merge data -o new --json=link",
        "sweep small.toml --seeds 1 -o data --json=./data",
        "test --junit link -- python3 data",
        "test --apply data --html link -- true",
    ] {
        assert_refused(&folder, line, "data");
    }
    fs::create_dir(folder.path("disks")).expect("a directory");
    folder.write(".anatomy-artifacts", "");
    folder.write("disks/copy.toml", SMALL);
    assert_refused(&folder, "run disks/copy.toml --artifacts .", "disks/copy.toml");
}

#[test]
fn earlier_results_are_replaced() {
    let folder = Folder::new("guard-results");
    for seed in 1..=2 {
        let run = format!("small.toml --until +20s --seed {seed}");
        folder.output(&format!("run {run} --json out.yaml --events events.x"), 0);
        assert_eq!(parse(&folder.read("out.yaml"))["seed"], seed);
        folder.output(&format!("report {run} -o page.x --markdown text.x --picture image.x"), 0);
        for kind in ["trace", "ctk", "ctk-experiment"] {
            folder.output(&format!("export {kind} {run} -o {kind}.json"), 0);
        }
        folder.output(&format!("export trace {run} -o trace.pftrace"), 0);
        folder.output(&format!("sweep small.toml --until +20s --seeds {seed} -o rows"), 0);
        folder.output("merge rows rows -o rows", 0);
        assert_eq!(folder.read("rows").lines().count(), seed);
    }
}

#[test]
fn no_command_discards_the_rows_of_a_sweep() {
    let folder = Folder::new("guard-sweep");
    for _ in 0..2 {
        folder.output("sweep small.toml --until +5s --seeds 1 -o swept --json=copy", 0);
        folder.output("merge swept -o merged", 0);
    }
    folder.write("rows", "");
    for option in OPTIONS.iter().filter(|option| !option.starts_with("sweep")) {
        assert_refused(&folder, &format!("{option}=swept"), "swept");
    }
    assert_refused(
        &folder,
        "sweep small.toml --until +5s --seeds 1..2 -o more --json=swept",
        "swept",
    );
}

#[test]
fn edited_pair_stays_and_the_result_names_a_new_file() {
    let folder = Folder::new("edited-pair");
    folder.write("small.toml", &SMALL.replace("12:05:00", "12:01:30"));
    let search = "interactions small.toml --set members=3 --only kill,pause --targets 1 --budget 1 --gap 1s --window 10s --json=result --html page.html --junit junit.xml";
    let saved = || parse(&folder.read("result"))["cells"][0]["file"].as_str().map(String::from);
    folder.output(search, 0);
    let file = saved().expect("a pair");
    let generated = folder.read(&file);
    folder.write(&file, &format!("{generated}# my fix\n"));
    assert!(folder.output(search, 0).contains(&format!("kept the edited {file}")));
    assert!(folder.read(&file).ends_with("# my fix\n"));
    assert_eq!(folder.read(&saved().expect("a pair")), generated);
}

#[test]
fn failed_write_to_standard_output_is_an_error_unless_the_pipe_is_closed() {
    let folder = Folder::new("stdout");
    for line in ["run small.toml --until +5s --json -", "list --json=list", "schema", "--help"] {
        let full = File::options().write(true).open("/dev/full").expect("a device");
        let output = folder.command(line).stdout(full).output().expect("the program starts");
        assert_eq!(output.status.code(), Some(2), "{line}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("standard output: No space left"));
        assert!(!line.starts_with("list") || folder.read("list").contains("monzo-2017"));

        let (_, closed) = std::io::pipe().expect("a pipe");
        let output = folder.command(line).stdout(closed).output().expect("the program starts");
        assert!(output.status.success(), "{line}: {output:?}");
    }
}

#[test]
fn two_outputs_cannot_share_a_file() {
    let folder = Folder::new("guard-shared");
    std::os::unix::fs::symlink("x", folder.path("link")).expect("a link");
    for line in [
        "run small.toml --json x --events x",
        "run small.toml --history ./x --events link",
        "run small.toml --artifacts out --events out/timeline.log",
        "run small.toml --artifacts link --json x/../x/history.json",
        "replay small.toml --seed 1 --artifacts ./x --json=link/logs/a",
        "test --accept --json=anatomy.accepted.toml -- true",
        "report small.toml -o x --markdown x",
        "sweep small.toml --seeds 1 -o x --json=x",
    ] {
        assert!(folder.output(line, 2).contains("overwrite the output of --"), "{line}");
    }
    folder.output("run small.toml --json /dev/null --events /dev/null", 0);
    folder.output("run small.toml --until +5s --artifacts out --events out/events.jsonl", 0);
}

#[test]
fn unwritable_output_hides_neither_the_result_nor_the_other_outputs() {
    let folder = Folder::new("full-disk");
    for (line, printed) in [
        ("run small.toml --until +5s --events /dev/full --json kept", "digest"),
        ("report small.toml --until +5s -o /dev/full --markdown kept", "wrote kept"),
        ("report small.toml --until +5s -o page --picture /dev/full --json=kept", "wrote page"),
        ("sweep small.toml --until +5s --seeds 1 -o kept --json=/dev/full", "1 run"),
        ("sweep small.toml --until +5s --seeds 1 -o /dev/full --json=kept", "1 run"),
    ] {
        let text = folder.output(line, 2);
        assert!(text.contains("/dev/full: No space left") && text.contains(printed), "{text}");
        assert!(folder.read("kept").contains("small"), "{line}");
        fs::remove_file(folder.path("kept")).expect("a file");
    }
}

#[test]
fn only_an_empty_or_marked_file_is_replaced() {
    let folder = Folder::new("guard-unmarked");
    for (name, text) in [
        ("app.log", "12:00:01 started\n"),
        ("app.jsonl", "{\"msg\": \"a\"}\n{\"msg\": \"b\"}\n"),
        ("prices.csv", "a,1\n"),
        ("torn.json", "{\"a\": 1,"),
        ("mine.json", r#"{"format": 1, "scenario": "mine", "seed": 1}"#),
        ("junit.xml", "<?xml version='1.0'?>\n<testsuites><testsuite/></testsuites>"),
        ("notes.md", "# Notes\n\n<!-- generated by anatomy -->\n"),
    ] {
        folder.write(name, text);
        for option in
            ["run small.toml --events", "sweep small.toml --seeds 1 --out", "merge rows --out"]
        {
            assert_refused(&folder, &format!("{option} {name}"), name);
        }
    }
    for text in ["", "[]\n", "[\n]\n"] {
        folder.write("empty", text);
        folder.output("check small.toml --json=empty", 0);
    }
}

#[test]
fn rows_of_every_release_are_continued_and_replaced_by_no_other_output() {
    let folder = Folder::new("guard-releases");
    let releases = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored"));
    let releases = releases.expect("a directory").flatten().map(|entry| entry.path());
    let releases = Vec::from_iter(releases.filter(|path| path.is_dir()));
    assert!(releases.len() >= 10, "{releases:?}");
    for release in releases {
        for name in ["sweep.rows", "cover.rows"] {
            fs::copy(release.join(name), folder.path(name)).expect(name);
            // `cover` resumes from no rows, so those with a mark are an output like any other.
            if name == "sweep.rows" || !harness_scenario::mark::is_in(folder.read(name).as_bytes())
            {
                assert_refused(&folder, &format!("check small.toml --json={name}"), name);
            }
            folder.output(&format!("merge {name} -o {name}"), 0);
        }
        let old = folder.read("sweep.rows");
        folder.output("sweep small.toml --until +5s --seeds 1 -o sweep.rows", 0);
        assert_eq!(
            folder.read("sweep.rows").strip_prefix(&old).map(|new| new.lines().count()),
            Some(1)
        );
    }
}

#[test]
fn commands_that_keep_their_runs_in_memory_limit_their_seeds() {
    let folder = Folder::new("seed-limit");
    for line in [
        "sweep small.toml -o rows --seeds 1000001",
        "sweep small.toml -o rows --seeds 5..18446744073709551615",
        "sweep small.toml -o rows --seeds 2000001 --shard 0/2",
        "verify small.toml --seeds 1000001",
        "compare --seeds 1000001",
        "fuzz small.toml --odds --seeds 1000001",
    ] {
        let message = folder.output(line, 2);
        assert!(message.contains("exceeds the limit of 1000000 runs"), "{line}: {message}");
    }
}
