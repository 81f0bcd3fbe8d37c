//! The programs in `programs/linux` print the same on Linux and in virtual time, as root and as an ordinary user.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::cluster::{A, simulate};
use crate::driver::*;

/// The unit of the programs' times in milliseconds. A wait of one virtual unit in real time would not go unnoticed.
const REAL_UNIT: &str = "10";
const VIRTUAL_UNIT: &str = "100000";
const NOBODY: u32 = 65_534;
/// The compiled program, in the run of a test as [`NOBODY`].
const COMPILED: &str = "PROGRAM_OF_TABLE";

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [text, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success(), "{command:?}\n{text}{errors}");
    text.into_owned()
}

fn assert_same(linux: &str, lines: Vec<(u64, String)>) {
    let mut case = "";
    let mut differences = String::new();
    for (expected, (_, line)) in linux.lines().zip(&lines) {
        case = expected.strip_prefix("# ").unwrap_or(case);
        if expected != line {
            differences += &format!("{case}\n    Linux: {expected}\n    ours:  {line}\n");
        }
    }
    assert!(differences.is_empty(), "{differences}");
    assert_eq!(lines.len(), linux.lines().count());
}

fn compare(program: &str) {
    let linux = output(Command::new(program).arg(REAL_UNIT));
    let launch = launch(&[program, VIRTUAL_UNIT]);
    assert_same(&linux, simulate(|cluster| async move { cluster.run(A, launch).await }));
}

fn compare_as_each_user(name: &str) {
    if let Ok(program) = std::env::var(COMPILED) {
        return compare(&program);
    }
    if !can_trace() || !test_support::requires("cc") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join(name);
    let source = source(&format!("linux/{name}.c"));
    output(
        Command::new("cc")
            .args(["-std=gnu23", "-Wall", "-Wextra", "-pthread", &source, "-o"])
            .arg(&program),
    );
    compare(program.to_str().unwrap());
    if test_support::is_met(rustix::process::geteuid().is_root(), "root to run as a second user") {
        for path in [folder.path(), &program] {
            std::fs::set_permissions(path, PermissionsExt::from_mode(0o755)).unwrap();
        }
        let mut again = Command::new("/proc/self/exe");
        again
            .args(["--include-ignored", "--exact", &format!("linux::{name}_are_as_on_linux")])
            .env(COMPILED, &program);
        again
            .uid(NOBODY)
            .gid(NOBODY)
            .current_dir("/")
            .env("PATH", "/usr/bin:/bin")
            .env_remove("TMPDIR");
        assert!(output(&mut again).contains("1 passed"));
    }
}

#[test]
fn waits_are_as_on_linux() {
    compare_as_each_user("waits");
}

#[test]
fn signals_are_as_on_linux() {
    if test_support::is_met(kernel_release() >= vec![5, 19], "Linux 5.19") {
        compare_as_each_user("signals");
    }
}

#[test]
fn timers_are_as_on_linux() {
    compare_as_each_user("timers");
}

#[test]
fn sockets_are_as_on_linux() {
    compare_as_each_user("sockets");
}

#[test]
fn aio_calls_are_as_on_linux() {
    compare_as_each_user("aio_calls");
}
