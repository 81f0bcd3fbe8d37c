//! Real time decides nothing, and no real input reaches a program.

use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use harness_vtime::{Exit, Launch};

use crate::driver::*;

/// Compiles a C program and returns the binary's path.
fn compile(name: &str) -> String {
    let (text, path) =
        (source(&format!("{name}.c")), format!("{}/{name}", env!("CARGO_TARGET_TMPDIR")));
    let arguments = ["-std=gnu23", "-Wall", "-Wextra", "-Werror", "-pthread", &text, "-o", &path];
    assert!(Command::new("cc").args(arguments).status().unwrap().success());
    path
}

/// Prepares a function of `exact.c`.
fn program(function: &str) -> Launch {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| compile("exact"));
    launch(&[&PROGRAM, function])
}

/// Checks that a thread of `fairness.c` finishes within `passes` of a busy loop, and at the same pass in two runs.
fn assert_fair(busy_loop: &str, wait: &str, passes: u32) {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| compile("fairness"));
    let run = || with_seed(launch(&[&PROGRAM, busy_loop, wait, &passes.to_string()]), 1);
    assert_eq!(run(), (run().0, true));
}

/// Returns the lines of a program, and whether its run was exact.
fn with_seed(mut launch: Launch, seed: u64) -> (Vec<String>, bool) {
    launch.seed(seed).shuffle_threads();
    let mut child = launch.spawn().unwrap();
    let (lines, exit) = finish(&mut child, Duration::ZERO).unwrap();
    assert_eq!(exit, Some(Exit::Status(0)), "{lines:#?}");
    (lines, child.advance(at(Duration::from_secs(1000))).unwrap().doubt.is_none())
}

/// Returns the lines of a program, which have to be the same in three exact runs.
fn repeated(launch: impl Fn() -> Launch) -> Vec<String> {
    let first = with_seed(launch(), 1);
    assert!(first.1, "the run is not exact");
    (0..2).for_each(|_| assert_eq!(with_seed(launch(), 1), first));
    first.0
}

#[test]
#[ignore = "slow"]
fn seed_decides_the_order_of_threads_that_block_in_the_kernel() {
    if !can_trace() {
        return;
    }
    for function in ["reads", "writes", "accepts", "locks", "children"] {
        let lines = repeated(|| program(function));
        assert!(lines[1].ends_with(" 120"), "{function}: {lines:?}");
        assert_ne!(with_seed(program(function), 2).0, lines, "{function}");
    }
}

#[test]
#[ignore = "slow"]
fn each_kind_of_spin_ends_after_a_count() {
    if !can_trace() {
        return;
    }
    assert_eq!(repeated(|| program("spins")).len(), 10);
}

#[test]
#[ignore = "slow"]
fn busy_threads_cannot_starve_a_runnable_one() {
    if !can_trace() {
        return;
    }
    for busy_loop in ["self-pipe", "ping-pong", "signal", "wake", "reap"] {
        for wait in ["futex", "pipe", "yield", "timeout", "clock"] {
            assert_fair(busy_loop, wait, 6000);
        }
    }
    assert_fair("wake", "random", 50_000);
}

#[test]
fn busy_threads_cannot_starve_one_that_sleeps_because_it_spins() {
    if !can_trace() {
        return;
    }
    assert_fair("wake", "yields", 50_000);
    assert_fair("wake", "timeouts", 50_000);
    assert_fair("ping-pong", "yields", 50_000);
}

#[test]
#[ignore = "slow"]
fn terminal_delivers_data_and_signals_before_the_clock_advances() {
    if !has_python() {
        return;
    }
    // Each line starts with the virtual second at which it was printed. The last two end with a signal number.
    for (case, expected) in [
        ("line", r"2 b'a\n'"),
        ("raw", "2 3000"),
        ("output", "2 300"),
        ("backlog", "1 (10, b'aba', b'bababab')"),
        ("echo", r"2 b'a\r\n'"),
        ("closed", "2 EIO"),
        ("interrupt", "2 2"),
        ("hangup", "2 1"),
    ] {
        let program = launch(&["python3", "-Wignore", &source("terminals.py"), case]);
        assert_eq!(with_seed(program, 1), (vec![expected.to_owned()], true), "{case}");
    }
}

#[test]
fn spinning_goroutine_is_preempted_exactly() {
    let Some(program) = go() else { return };
    assert_eq!(repeated(|| launch(&[program, "spin"])).len(), 3);
}

#[test]
fn spin_that_counts_its_passes_ends_and_is_not_exact() {
    if !can_trace() {
        return;
    }
    let mut launch = program("counts");
    launch.busy_limit(Duration::from_secs(4));
    assert_eq!(with_seed(launch, 1), (vec![], false));
}

#[test]
fn computation_that_does_not_spin_takes_no_time() {
    if !can_trace() {
        return;
    }
    assert_eq!(with_seed(program("works"), 1), (vec!["0 0".to_owned()], true));
}

#[test]
fn usage_and_the_state_of_the_machine_follow_the_virtual_clock() {
    if has_namespaces() {
        let lines = repeated(|| program("inputs"));
        assert_eq!(lines.last().unwrap(), "100 CPU 1010 ms, up 100100 s, core 0 of 1");
    }
}

#[test]
fn random_device_of_cpp_follows_the_seed() {
    if !test_support::requires("c++") || !can_trace() {
        return;
    }
    let (text, path) = (source("random.cc"), concat!(env!("CARGO_TARGET_TMPDIR"), "/random"));
    let arguments = ["-std=c++23", "-Wall", "-Wextra", "-Werror", &text, "-o", path];
    assert!(Command::new("c++").args(arguments).status().unwrap().success());
    assert_ne!(repeated(|| launch(&[path])), with_seed(launch(&[path]), 2).0);
}

#[test]
fn file_has_the_virtual_time_of_its_last_change() {
    if !can_trace() {
        return;
    }
    let ages = [
        "folder 120 120 120",
        "folder/empty 120 120 120",
        "folder/written 110 110 110",
        "touched 100 100 100",
        "old 100000121 100 100000121",
    ];
    // Before, two changes within a few milliseconds of real time get the same time.
    if test_support::is_met(kernel_release() >= vec![6, 13], "Linux 6.13") {
        assert_eq!(repeated(|| program("dates")), ages.map(|it| format!("121 {it}")));
    }
}

#[test]
fn thread_can_outlive_or_replace_the_first_one() {
    if !can_trace() {
        return;
    }
    assert_eq!(run(program("replaces")).unwrap(), ["2 replaced"]);
    if test_support::is_met(kernel_release() >= vec![6, 9], "Linux 6.9") {
        assert_eq!(run(program("outlives")).unwrap(), ["1 1 1"]);
    }
}

#[test]
fn fault_ends_the_first_process_of_a_namespace() {
    if !can_trace() {
        return;
    }
    let (_, exit) = finish(&mut program("crashes").spawn().unwrap(), Duration::ZERO).unwrap();
    assert_eq!(exit, Some(Exit::Signal(libc::SIGSEGV)));
}

#[test]
fn traced_child_is_refused_by_name() {
    if !can_trace() {
        return;
    }
    let error = run(program("traces")).unwrap_err().to_string();
    assert_eq!(
        error,
        "`exact` traces a process with ptrace, which is not supported in virtual time"
    );
}

#[test]
fn posix_timer_follows_the_virtual_cpu_clock() {
    if !can_trace() {
        return;
    }
    let expected = [
        "100 500 ms were left",
        "200 500 ms were left",
        "499 2490 ms were left",
        "499 interrupted",
    ];
    assert_eq!(repeated(|| program("watchdogs")), expected);
    assert_eq!(with_seed(program("profiles"), 1), (vec![], false));
}
