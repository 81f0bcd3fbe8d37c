//! A program never hangs its test, and never outlives it.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use harness_vtime::{Child, Isolation, Launch};

use crate::driver::*;

fn error(launch: Launch) -> String {
    run(launch).unwrap_err().to_string()
}

#[test]
fn spin_on_the_clock_ends_at_its_time() {
    if !has_python() {
        return;
    }
    assert_eq!(run(python("spin")).unwrap(), ["1 done"]);
}

#[test]
fn endless_computation_ends_at_the_limit() {
    if !can_trace() {
        return;
    }
    let mut launch = launch(&["sh", "-c", "while :; do :; done"]);
    launch.busy_limit(Duration::from_secs(1));
    assert!(error(launch).starts_with("`sh` has been busy for 1 s"));
}

#[test]
fn endless_goroutine_ends_at_the_limit_although_time_passes() {
    let Some(program) = go() else { return };
    let mut launch = launch(&[program, "endless"]);
    launch.busy_limit(Duration::from_secs(1));
    assert!(error(launch).starts_with("`programs-go` has been busy for 1 s"));
}

#[test]
fn time_limits_that_would_be_real_are_refused_by_name() {
    if !has_python() {
        return;
    }
    for call in ["semtimedop", "recvmmsg", "clock_nanosleep"] {
        let mut launch = python("real_time");
        launch.env("CALL", call);
        let error = error(launch);
        assert!(error.starts_with(&format!("`python3` calls {call}")), "{error}");
    }
}

#[test]
fn command_that_cannot_start_has_its_cause() {
    if !can_trace() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    // Another process writes the file: one that a thread here starts could inherit it while it is open.
    let write = r#"cd "$0"; echo '#!/no/such/shell' > wrapper; printf '\357\273\277#!/bin/sh' > marked; chmod +x *"#;
    assert!(Command::new("sh").args(["-c", write]).arg(folder.path()).status().unwrap().success());
    for (program, cause) in [
        ("no-such-program", "it is not on the PATH"),
        ("wrapper", "it is not on the PATH; write ./wrapper"),
        (
            "./wrapper",
            "its interpreter or loader does not exist; check the line `#!` of a script, which must not end with CR",
        ),
        (
            "./marked",
            "it is neither a program for Linux on x86-64 nor a script whose first bytes are `#!`",
        ),
        ("./missing", "there is no such file; build it, or name a program of this machine"),
        ("./", "is a directory"),
        ("/etc/passwd", "it is not executable; run `chmod +x`, or begin with its interpreter"),
    ] {
        let mut launch = launch(&[program]);
        launch.directory(folder.path());
        assert_eq!(error(launch), format!("cannot start `{program}`: {cause}"));
    }
}

/// Starts a program with a daemon, which keeps the named pipe open for as long as it lives.
fn start_daemon(pipe: &str, isolation: &Isolation) -> Child {
    let script = "(setsid sleep 1000 &); exec sleep 1000 > /dev/null";
    let open = |path| std::fs::File::options().write(true).open(path).unwrap().into();
    let mut launch = Launch::new(["sh", "-c", script], isolation).unwrap();
    launch.streams(["/dev/null", pipe, "/dev/null"].map(open));
    let mut child = launch.spawn().unwrap();
    child.advance(at(Duration::ZERO)).unwrap();
    child
}

/// Calls `start` with a named pipe, and `end` with its result. Returns when no process has the pipe open.
fn assert_daemon_ends<T>(start: impl FnOnce(&str) -> T, end: impl FnOnce(T)) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    let mut options = std::fs::File::options();
    let mut pipe = options.read(true).custom_flags(libc::O_NONBLOCK).open(&path).unwrap();
    let started = start(path.to_str().unwrap());
    assert_eq!(pipe.read(&mut [0]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    end(started);
    rustix::io::ioctl_fionbio(&pipe, false).unwrap();
    assert_eq!(pipe.read(&mut [0]).unwrap(), 0);
}

#[test]
fn end_of_the_first_process_is_seen_while_it_kills_the_threads_of_others() {
    let Some(program) = go() else { return };
    for _ in 0..20 {
        assert_eq!(
            run(launch(&["sh", "-c", r#""$0" ticks & sleep 0.5"#, program])).unwrap(),
            [""; 0]
        );
    }
}

#[test]
fn dropped_child_leaves_no_process() {
    if !can_trace() {
        return;
    }
    for isolation in [harness_vtime::probe().unwrap(), without_namespaces()] {
        assert_daemon_ends(|pipe| start_daemon(pipe, &isolation), drop);
    }
}

#[test]
fn killed_parent_leaves_no_process() {
    if !can_trace() {
        return;
    }
    if let Ok(pipe) = std::env::var("PIPE_OF_DAEMON") {
        let is_shared = std::env::var("IS_SHARED").unwrap() == "true";
        let isolation =
            if is_shared { without_namespaces() } else { harness_vtime::probe().unwrap() };
        let _child = start_daemon(&pipe, &isolation);
        println!("\nstarted");
        let _ = std::io::stdin().read(&mut [0]);
        return;
    }
    for is_shared in [false, true] {
        let start = |pipe: &str| {
            let mut command = Command::new(std::env::current_exe().unwrap());
            command.args([
                "--include-ignored",
                "--exact",
                "limits::killed_parent_leaves_no_process",
                "--nocapture",
            ]);
            command.env("PIPE_OF_DAEMON", pipe).env("IS_SHARED", is_shared.to_string());
            let mut parent = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            let mut lines = BufReader::new(parent.stdout.take().unwrap()).lines();
            assert!(lines.any(|line| line.unwrap() == "started"));
            parent
        };
        assert_daemon_ends(start, |mut parent| {
            parent.kill().unwrap();
            parent.wait().unwrap();
        });
    }
}

#[test]
fn resource_limits_are_fixed_inherited_and_enforced() {
    if !can_trace() {
        return;
    }
    let script = "exec 2>/dev/null; ulimit -Sn; ulimit -Hn; ulimit -s
        ulimit -n 20; ulimit -n 21 || echo refused
        bash -c 'ulimit -n; ulimit -n 15'; echo $(grep 'open files' /proc/$$/limits)
        (exec 19</dev/null) && ! (exec 20</dev/null) && echo enforced";
    let expected =
        ["65536", "1048576", "8192", "refused", "20", "Max open files 20 20 files", "enforced"];
    assert_eq!(run(launch(&["bash", "-c", script])).unwrap(), expected.map(|it| format!("0 {it}")));
}
