//! The settings, results and schedules of `anatomy test`, which 1ebddd0d was the first to store.

use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::{RELEASES, assert_same_keys, read, stored};
use crate::real_programs::{can_run, can_run_python};
use crate::small::parse;

const EXECUTABLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/executables");

fn result(release: &str, verdict: &str) -> String {
    read(stored(&format!("{release}/test-{verdict}.json")))
}

/// Returns a folder with the programs, and with these stored files.
fn prepare(release: &str, files: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name);
    for name in ["python", "manifests"] {
        std::os::unix::fs::symlink(format!("{EXECUTABLES}/{name}"), path(name)).expect("a link");
    }
    for name in ["anatomy.toml", "roles.yaml"].iter().chain(files) {
        std::fs::copy(stored(release).join(name), path(name)).expect("a copy");
    }
    folder
}

fn repeat(release: &str, verdict: &str, options: &[&str]) -> Value {
    repeat_in(&prepare(release, &[]), &result(release, verdict), options)
}

/// Runs `anatomy test` with the stored settings. Returns what it writes over the stored result.
fn repeat_in(folder: &TempDir, result: &str, options: &[&str]) -> Value {
    let path = |name: &str| folder.path().join(name);
    std::fs::write(path("result.json"), result).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    command.args(["test", "--json", "result.json"]).args(options).current_dir(folder);
    for name in ["ANATOMY_SEED", "ANATOMY_JOBS", "ANATOMY_SCHEDULES"] {
        command.env_remove(name);
    }
    // A result that is not replaced must not pass for a new one.
    let modified = || path("result.json").metadata().and_then(|it| it.modified()).expect("a time");
    let file = std::fs::File::options().write(true).open(path("result.json"));
    file.and_then(|file| file.set_modified(std::time::UNIX_EPOCH)).expect("a time");
    let output = command.output().expect("the program starts");
    assert_ne!(modified(), std::time::UNIX_EPOCH, "{output:?}");
    parse(&read(path("result.json")))
}

#[test]
#[ignore = "slow"]
fn stored_settings_give_the_stored_verdicts_with_all_their_keys() {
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
            let (old, new) = (parse(&result(release, verdict)), repeat(release, verdict, options));
            assert_eq!(
                (&old["verdict"], &new["verdict"]),
                (&verdict.into(), &verdict.into()),
                "{new}"
            );
            assert_same_keys(&old, &new, verdict);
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
        let new = &repeat(release, "failed", &["--replay", schedule])["failure"];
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
        let new = repeat(release, "failed", &["--replay", &all, "--", "false"]);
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
        let (folder, old) =
            (prepare(release, &["anatomy.accepted.toml"]), result(release, "accepted"));
        let new = repeat_in(
            &folder,
            &old,
            &["--faults", "lost-answer", "--without-faults", "server-error", "--schedules", "5"],
        );
        assert_eq!(new["verdict"], "passed", "{new}");
        assert_eq!(new["accepted"][0]["differences"], parse(&old)["accepted"][0]["differences"]);
    }
}

#[test]
#[ignore = "slow"]
fn stored_settings_of_an_image_pass_and_leave_the_stored_cache_unchanged() {
    if !can_run() || !test_support::requires("curl") {
        return;
    }
    for release in &RELEASES[3..] {
        let (folder, old) =
            (prepare(release, &["image.toml", "image.yaml"]), result(release, "image"));
        // The name of a test's folder is a hash that covers the build.
        let cache = folder.path().join("cache/0123456789abcdef");
        std::fs::create_dir_all(&cache).expect("a folder");
        let files =
            [("without-faults.json", "without-faults.json"), ("passed.rows", "passed.jsonl")]
                .map(|(from, to)| (read(stored(release).join("cache").join(from)), cache.join(to)));
        files.iter().for_each(|(text, path)| std::fs::write(path, text).expect("a file"));
        let new = repeat_in(&folder, &old, &["--config", "image.toml"]);
        assert_eq!(new["verdict"], "passed", "{new}");
        assert_same_keys(&parse(&old), &new, "image");
        files.iter().for_each(|(text, path)| assert_eq!(&read(path), text));
    }
}

#[test]
#[ignore = "slow"]
fn stored_findings_in_format_2_are_still_accepted() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[5..] {
        let folder = prepare(release, &["changes.toml", "changes.accepted.toml", "colors.py"]);
        let accepted = read(stored(release).join("changes.accepted.toml"));
        assert!(accepted.contains("format = 2") && accepted.contains("[[finding.variant]]"));
        let old = result(release, "changes");
        let new = repeat_in(&folder, &old, &["--config", "changes.toml"]);
        assert_eq!(new["verdict"], "passed", "{new}");
        assert_eq!(new["accepted"][0]["differences"], parse(&old)["accepted"][0]["differences"]);
        assert_same_keys(&parse(&old), &new, "changes");
    }
}

#[test]
#[ignore = "slow"]
fn stored_upgrade_settings_pass_with_all_their_keys() {
    if !can_run_python() {
        return;
    }
    for release in &RELEASES[5..] {
        let folder = prepare(release, &["upgrade.toml", "colors.py"]);
        let old = result(release, "upgrade");
        let new = repeat_in(&folder, &old, &["--config", "upgrade.toml"]);
        assert_eq!(new["verdict"], "passed", "{new}");
        assert_same_keys(&parse(&old), &new, "upgrade");
    }
}
