//! Moves the clock of a program from one deadline to the next.

use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use harness_vtime::{Child, Clock, Error, Event, Exit, Isolation, Launch};

/// The wall time at the start: 14 July 2017, 02:40 UTC.
const EPOCH: Duration = Duration::from_secs(1_500_000_000);

pub fn at(elapsed: Duration) -> Clock {
    Clock { elapsed, wall: EPOCH + elapsed }
}

pub fn launch(command: &[&str]) -> Launch {
    Launch::new(command, &harness_vtime::probe().unwrap()).unwrap()
}

pub fn without_namespaces() -> Isolation {
    Isolation::None { reason: "the test".to_owned() }
}

/// Prepares a function of `programs.py`.
pub fn python(function: &str) -> Launch {
    launch(&["python3", "-u", &source("programs.py"), function])
}

/// Returns the path of the compiled `programs.go`, if Go is installed and the program can run.
pub fn go() -> Option<&'static str> {
    static PROGRAM: LazyLock<&str> = LazyLock::new(|| {
        let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/programs-go");
        let mut build = Command::new("go");
        build.args(["build", "-o", path, &source("programs.go")]).env("CGO_ENABLED", "0");
        assert!(build.status().unwrap().success());
        path
    });
    (test_support::requires("go") && can_trace()).then(|| *PROGRAM)
}

pub fn source(name: &str) -> String {
    format!("{}/tests/programs/{name}", env!("CARGO_MANIFEST_DIR"))
}

pub fn kernel_release() -> Vec<u32> {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    release.split(['.', '-']).map_while(|it| it.parse().ok()).collect()
}

/// Whether programs can run in virtual time here, with or without namespaces.
pub fn can_trace() -> bool {
    test_support::is_available("process tracing", &harness_vtime::probe())
}

pub fn has_python() -> bool {
    test_support::requires("python3") && can_trace()
}

pub fn has_namespaces() -> bool {
    can_trace()
        && test_support::is_met(
            harness_vtime::probe().unwrap() == Isolation::Namespaces,
            "user namespaces",
        )
}

/// Runs a program until it ends. Returns its lines, each after the whole seconds at which it was written.
pub fn run(launch: Launch) -> Result<Vec<String>, Error> {
    let (lines, exit) = finish(&mut launch.spawn()?, Duration::ZERO)?;
    assert_eq!(exit, Some(Exit::Status(0)), "{lines:#?}");
    Ok(lines)
}

/// Runs a program until it ends or waits forever.
pub fn finish(child: &mut Child, mut now: Duration) -> Result<(Vec<String>, Option<Exit>), Error> {
    let mut lines = Vec::new();
    loop {
        let rest = child.advance(at(now))?;
        for event in rest.events {
            if let Event::Line(line) = event {
                lines.push(format!("{} {line}", now.as_secs()));
            }
        }
        match (rest.exit, rest.deadline) {
            (None, Some(deadline)) => now = deadline,
            _ => return Ok((lines, rest.exit)),
        }
    }
}
