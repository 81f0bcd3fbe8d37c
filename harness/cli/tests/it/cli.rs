//! The program with wrong usage (exit status 2, and one message with the place and the allowed
//! values), with users' files, and with the files of earlier releases.

use std::path::PathBuf;
use std::process::Command;

use crate::program::{anatomy, assert_rejected};

#[test]
fn output_has_no_colours_without_a_terminal() {
    let output = anatomy(&["list"]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("monzo-2017") && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn outcome_of_a_newer_format_is_not_overwritten() {
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/newer.json");
    let text = r#"{"format": 2, "generated_by": "anatomy"}"#;
    std::fs::write(path, text).expect("a file");
    assert_rejected(&["run", "quiet-etcd", "--json", path], &["format 2, which is newer"]);
    assert_eq!(std::fs::read_to_string(path).expect("the file"), text);
}

/// A copy of a built-in scenario with `from` replaced by `to`.
struct File(PathBuf);

impl File {
    fn with(name: &str, from: &str, to: &str) -> Self {
        let text = include_str!("../../../scenario/builtin/monzo-2017.toml");
        assert!(text.contains(from));
        let path = std::env::temp_dir().join(format!("anatomy-{}-{name}.toml", std::process::id()));
        std::fs::write(&path, text.replacen(from, to, 1)).expect("a file");
        File(path)
    }

    fn assert_rejected(&self, expected: &[&str]) {
        assert_rejected(&["run", &self.0.to_string_lossy()], expected);
    }
}

impl Drop for File {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

#[test]
fn unknown_scenario_is_rejected() {
    assert_rejected(&["run", "monzo"], &["monzo", "allowed: monzo-2017"]);
    assert_rejected(&["run", "/nonexistent.toml"], &["/nonexistent.toml"]);
}

#[test]
fn unknown_factor_level_or_act_is_rejected() {
    assert_rejected(&["run", "--set", "etcd-clint=x"], &["did you mean `etcd-client`?", "standin"]);
    assert_rejected(
        &["run", "--set", "kubernetes=1.6"],
        &["--set kubernetes=1.6", "1.7, 1.5, 1.8, 1.10"],
    );
    assert_rejected(&["run", "--set", "services=many"], &["an integer from 12 to 2000"]);
    assert_rejected(
        &["run", "--until", "lunch"],
        &["reconfiguration, empty-service, morning, outage"],
    );
}

#[test]
fn invalid_seed_is_rejected() {
    assert_rejected(&["run", "--seed", "x"], &["--seed", "expected an integer seed"]);
    assert_rejected(&["verify", "--seeds", "x"], &["--seeds", "A..B"]);
    assert_rejected(
        &["sweep", "monzo-2017", "--seeds", "5..1", "--out", "o"],
        &["--seeds", "5..1 is an empty range"],
    );
    let output = Command::new(env!("CARGO_BIN_EXE_anatomy"))
        .env("ANATOMY_SEED", "seven")
        .output()
        .expect("the program starts");
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn unknown_command_or_option_is_rejected() {
    assert_rejected(&["reply"], &["replay"]);
    assert_rejected(&["run", "--sed", "1"], &["--se"]);
}

#[test]
fn invalid_scenario_file_is_rejected_with_its_line_and_the_allowed_values() {
    File::with("key", "title =", "titel =").assert_rejected(&[
        "line 10:",
        "titel",
        "did you mean `title`?",
    ]);
    File::with("toml", "seed = 76", "seed = = 76").assert_rejected(&["line 15:"]);
    File::with("level", "\"grpc-1.0.5\"]", "\"grpc-1.0.6\"]").assert_rejected(&[
        "line ",
        "grpc-1.0.6",
        "did you mean `grpc-1.0.0`?",
        "allowed: grpc-1.0.5, grpc-1.0.4",
    ]);
    File::with("action", "action = \"scale\"", "action = \"sclae\"")
        .assert_rejected(&["did you mean `scale`?"]);
}

#[test]
fn sweep_does_not_overwrite_a_file_of_another_format() {
    let path = std::env::temp_dir().join(format!("anatomy-{}-notes.log", std::process::id()));
    std::fs::write(&path, "notes\n").expect("a file");
    let out = path.to_string_lossy();
    assert_rejected(
        &["sweep", "monzo-2017", "--seeds", "0..1", "--out", &out],
        &["--out", "refusing to overwrite"],
    );
    assert_eq!(std::fs::read_to_string(&path).expect("the file"), "notes\n");
    std::fs::remove_file(&path).expect("the file");
}

#[test]
fn list_contains_factors_with_their_levels() {
    let output = anatomy(&["list"]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0));
    for expected in
        ["monzo-2017", "grpc-1.0.4 | grpc-1.0.5", "reactive | off | forced", "assumption"]
    {
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn help_lists_every_command() {
    let output = anatomy(&["--help"]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0));
    let names = [
        "list", "new", "run", "replay", "sweep", "verify", "explain", "cutsets", "compare", "cover",
    ];
    for name in names.into_iter().chain(["fuzz", "report", "export", "merge", "answer"]) {
        assert!(text.contains(name), "{text}");
    }
}
