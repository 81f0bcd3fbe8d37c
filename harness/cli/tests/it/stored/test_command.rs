//! The settings, results and schedules of `anatomy test`, which 1ebddd0d was the first to store.

use std::os::unix::fs::symlink;
use std::process::Command;

use serde_json::Value;

use super::{RELEASES, assert_keys, read, stored};
use crate::real_programs::{can_run, can_run_python};
use crate::small::{once_for, parse};

const EXECUTABLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/executables");

fn result(release: &str, verdict: &str) -> String {
    read(stored(&format!("{release}/test-{verdict}.json")))
}

/// Runs `anatomy test` beside the programs, the stored settings and these stored files. Returns its result.
fn repeat(release: &str, files: &[&str], options: &[&str]) -> Value {
    let names = [&["anatomy.toml", "roles.yaml"], files].concat();
    let texts = Vec::from_iter(names.iter().map(|name| read(stored(release).join(name))));
    let result = parse(&once_for([&texts[..], &[options.join(" ")]].concat(), || {
        let folder = tempfile::tempdir().expect("a folder");
        let path = |name: &str| folder.path().join(name);
        for name in ["python", "manifests"] {
            symlink(format!("{EXECUTABLES}/{name}"), path(name)).expect("a link");
        }
        for (name, text) in names.iter().zip(&texts) {
            std::fs::write(path(name), text).expect("a copy");
        }
        let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
        command.args(["test", "--json", "result.json"]).args(options).current_dir(&folder);
        for name in ["ANATOMY_SEED", "ANATOMY_JOBS", "ANATOMY_SCHEDULES"] {
            command.env_remove(name);
        }
        let output = command.output().expect("the program starts");
        assert!(path("result.json").exists(), "{output:?}");
        read(path("result.json"))
    }));
    assert_documented_keys(&result);
    result
}

fn assert_documented_keys(result: &Value) {
    assert_keys(result, "format verdict findings accepted gone warnings notes");
    match result["verdict"].as_str().expect("a verdict") {
        "passed" => assert_keys(result, "coverage"),
        "replayed" => assert_keys(result, "timeline"),
        _ => assert_keys(
            &result["failure"],
            "check title basis details differences schedule other_schedules other_differences faults \
             runs repeatable command remedies report",
        ),
    }
}

#[test]
#[ignore = "slow"]
fn stored_settings_give_the_stored_verdicts() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[2..] {
        for (verdict, options) in [
            ("failed", &[][..]),
            ("error", &["--check", "objects.widget.all(it, true)"]),
            (
                "passed",
                &[
                    "--schedules",
                    "1",
                    "--faults",
                    "server-error",
                    "--",
                    "python3",
                    "python/buckets.py",
                ],
            ),
            ("replayed", &["--replay", "server-error@POST cloud/buckets/sky"]),
        ] {
            let (old, new) = (parse(&result(release, verdict)), repeat(release, &[], options));
            assert_eq!(
                (&old["verdict"], &new["verdict"]),
                (&verdict.into(), &verdict.into()),
                "{new}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn stored_schedule_replays_its_failure() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[2..] {
        let old = &parse(&result(release, "failed"))["failure"];
        let schedule = old["schedule"].as_str().expect("a schedule");
        let new = &repeat(release, &[], &["--replay", schedule])["failure"];
        for key in ["check", "schedule", "faults"] {
            assert_eq!(old[key], new[key], "{new}");
        }
    }
}

#[test]
fn every_stored_schedule_is_accepted() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[2..] {
        let schedules = read(stored(&format!("{release}/schedules.txt")));
        let all = schedules.lines().collect::<Vec<_>>().join(", ");
        // An invalid schedule gives no result. A program that ends at once saves the run.
        let new = repeat(release, &[], &["--replay", &all, "--", "false"]);
        assert_eq!(new["failure"]["check"], "exits", "{new}");
    }
}

#[test]
#[ignore = "slow"]
fn stored_accepted_finding_is_still_accepted() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[3..] {
        let old = result(release, "accepted");
        let new = repeat(
            release,
            &["anatomy.accepted.toml"],
            &["--faults", "lost-answer", "--without-faults", "server-error", "--schedules", "5"],
        );
        assert_eq!(new["verdict"], "passed", "{new}");
        assert_eq!(new["accepted"][0]["differences"], parse(&old)["accepted"][0]["differences"]);
    }
}

#[test]
#[ignore = "slow"]
fn stored_settings_of_an_image_pass() {
    if !can_run() || !test_support::requires("curl") {
        return;
    }
    for release in &RELEASES[3..] {
        let files = ["image.toml", "image.yaml"];
        let new = repeat(release, &files, &["--config", "image.toml"]);
        assert_eq!(new["verdict"], "passed", "{new}");
    }
}

#[test]
#[ignore = "slow"]
fn stored_findings_in_format_2_are_still_accepted() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[5..] {
        let files = ["changes.toml", "changes.accepted.toml", "colors.py"];
        let accepted = read(stored(release).join("changes.accepted.toml"));
        assert!(accepted.contains("format = 2") && accepted.contains("[[finding.variant]]"));
        let old = result(release, "changes");
        let new = repeat(release, &files, &["--config", "changes.toml"]);
        assert_eq!(new["verdict"], "passed", "{new}");
        assert_eq!(new["accepted"][0]["differences"], parse(&old)["accepted"][0]["differences"]);
    }
}

#[test]
#[ignore = "slow"]
fn stored_upgrade_settings_pass() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[5..] {
        let files = ["upgrade.toml", "colors.py"];
        let new = repeat(release, &files, &["--config", "upgrade.toml"]);
        assert_eq!(new["verdict"], "passed", "{new}");
    }
}
