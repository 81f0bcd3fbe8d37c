//! The waits of runtimes end at their virtual time.

use std::time::Duration;

use harness_vtime::{Clock, Event, Exit, Launch};

use crate::driver::*;

#[test]
fn subprocesses_of_a_shell_share_its_clock() {
    if !can_trace() {
        return;
    }
    let script =
        "(sleep 7200; echo late) & sleep 60 | cat; date -u +%FT%R; wait; echo $(sleep 5; echo end)";
    for isolation in [harness_vtime::probe().unwrap(), without_namespaces()] {
        let lines = run(Launch::new(["sh", "-c", script], &isolation).unwrap()).unwrap();
        assert_eq!(lines, ["60 2017-07-14T02:41", "7200 late", "7205 end"]);
    }
}

#[test]
#[ignore = "slow"]
fn shell_that_wakes_from_many_subprocesses_is_never_taken_for_idle() {
    if !can_trace() {
        return;
    }
    let script = "for n in $(seq 500); do last=$(echo $n | cat); done; echo $last";
    assert_eq!(run(launch(&["sh", "-c", script])).unwrap(), ["0 500"]);
}

#[test]
fn each_wait_of_python_takes_its_virtual_time() {
    if !has_python() {
        return;
    }
    let waits =
        ["sleep", "lock", "select", "poll", "epoll", "asyncio", "join", "subprocess", "semaphore"];
    let expected: Vec<_> =
        (1..).zip(waits).map(|(n, wait)| format!("{} {wait}", n * 100)).collect();
    assert_eq!(run(python("waits")).unwrap(), expected);
}

#[test]
fn ready_descriptor_ends_a_wait_before_its_limit() {
    if !has_python() {
        return;
    }
    assert_eq!(run(python("ready")).unwrap(), ["10 select 1", "20 poll 1", "30 epoll 1"]);
}

#[test]
fn thread_that_yields_in_a_loop_lets_the_clock_advance() {
    if !has_python() {
        return;
    }
    assert_eq!(run(python("yields")).unwrap(), ["2 done"]);
}

#[test]
fn order_of_threads_and_random_numbers_depend_only_on_the_seed() {
    if !has_python() {
        return;
    }
    let with_seed = |seed| {
        let mut launch = python("race");
        launch.seed(seed);
        run(launch).unwrap()
    };
    let first = with_seed(1);
    assert_eq!(first.len(), 40);
    assert_eq!(with_seed(1), first);
    assert_ne!(with_seed(2), first);
}

#[test]
fn bytes_of_the_random_devices_depend_only_on_the_seed() {
    if !can_trace() {
        return;
    }
    let with_seed = |seed| {
        let script = "head -c 300000 /dev/urandom | cksum; od -An -N8 -tx8 /dev/random; od -An -N8 -tx8 /dev/random";
        let mut launch = launch(&["sh", "-c", script]);
        launch.seed(seed);
        run(launch).unwrap()
    };
    let first = with_seed(1);
    assert!(first[0].ends_with(" 300000") && first[1] != first[2], "{first:?}");
    assert_eq!(with_seed(1), first);
    assert_ne!(with_seed(2), first);
}

#[test]
fn counter_of_go_follows_the_seed_and_virtual_time() {
    let Some(program) = go() else { return };
    let with_seed = |seed| {
        let mut launch = launch(&[program, "ticks"]);
        launch.seed(seed);
        run(launch).unwrap()
    };
    let first = with_seed(1);
    assert_eq!(first[1], "1 1000000000");
    assert_eq!(with_seed(1), first);
    assert_ne!(with_seed(2), first);
}

#[test]
fn end_of_a_child_fails_no_call_of_python_or_the_shell() {
    if !has_python() {
        return;
    }
    assert_eq!(run(python("children")).unwrap(), ["0 done"]);
    let script = r#"mkfifo "$TMPDIR/p"; for n in $(seq 30); do (sleep 1; echo $n) > "$TMPDIR/p" &
        read -r line < "$TMPDIR/p"; /bin/true; done; echo $line"#;
    assert_eq!(run(launch(&["sh", "-c", script])).unwrap(), ["30 30"]);
}

#[test]
fn jump_of_the_wall_clock_moves_only_deadlines_that_are_dates() {
    if !has_python() {
        return;
    }
    let mut child = python("until_a_date").spawn().unwrap();
    // 1 March 2026.
    let mut advance = |elapsed, wall: u64| {
        let [elapsed, wall] = [elapsed, 1_772_323_200 + wall].map(Duration::from_secs);
        let rest = child.advance(Clock { elapsed, wall }).unwrap();
        (rest.deadline.map(|it| it.as_secs()), rest.events)
    };
    let line = |text: &str| vec![Event::Line(text.to_owned())];
    assert_eq!(advance(0, 0), (Some(100), vec![]));
    assert_eq!(advance(10, 980), (Some(30), vec![]));
    assert_eq!(advance(30, 1000), (Some(100), line("2026-03-01 00:16:40")));
    assert_eq!(advance(100, 1070), (None, line("duration")));
}

#[test]
fn sigterm_runs_the_handler_of_a_parked_thread() {
    if !has_python() {
        return;
    }
    let mut child = python("graceful").spawn().unwrap();
    let now = Duration::from_secs(10);
    for now in [Duration::ZERO, now] {
        assert_eq!(child.advance(at(now)).unwrap().deadline, Some(Duration::from_secs(1000)));
    }
    child.terminate();
    let expected = (vec!["15 stopped".to_owned()], Some(Exit::Status(3)));
    assert_eq!(finish(&mut child, now).unwrap(), expected);
}

#[test]
fn output_beyond_the_capacity_of_a_pipe_is_complete() {
    if !can_trace() {
        return;
    }
    let lines = run(launch(&["sh", "-c", "seq -f %0100.0f 5000; printf 'no end'"])).unwrap();
    assert_eq!((lines.len(), lines[5000].as_str()), (5001, "0 no end"));
}

#[test]
fn timers_workers_and_subprocesses_of_node_take_virtual_time() {
    if !can_trace() {
        return;
    }
    let launch = launch(&["node", &source("timers.js")]);
    if test_support::requires("node") {
        let expected = ["100 subprocess", "200 worker", "3600 2017-07-14T03:40"];
        assert_eq!(run(launch).unwrap(), expected);
    }
}

#[test]
fn collector_of_node_that_polls_for_its_threads_is_no_spin() {
    if !can_trace() {
        return;
    }
    let launch = launch(&["node", &source("heap.js")]);
    if test_support::requires("node") {
        assert_eq!(run(launch).unwrap(), ["0 2000000"]);
    }
}

#[test]
fn sleeps_monitors_executors_and_selectors_of_java_take_virtual_time() {
    if !can_trace() {
        return;
    }
    let mut launch = launch(&["java", "-XX:TieredStopAtLevel=1", &source("Waits.java")]);
    launch.env_remove("JAVA_TOOL_OPTIONS");
    if test_support::requires("java") {
        let expected = ["10 sleep", "20 monitor", "30 executor", "40 selector"];
        assert_eq!(run(launch).unwrap(), expected);
    }
}

#[test]
fn counted_readings_of_the_wall_clock_all_differ() {
    let Some(program) = crate::driver::go() else { return };
    let [usual, mut counted] = [(); 2].map(|()| crate::driver::launch(&[program, "readings"]));
    counted.count_readings();
    assert!(run(usual).unwrap()[0].ends_with(" 5998 stale"));
    assert!(run(counted).unwrap()[0].ends_with(" 0 stale"));
}

#[test]
fn reraised_stop_signal_is_the_intended_exit_of_process_1() {
    if !has_namespaces() {
        return;
    }
    let stop = |command: &[&str], signal| {
        let mut child = launch(command).spawn().unwrap();
        child.advance(at(Duration::ZERO)).unwrap();
        child.signal(signal);
        let exit = finish(&mut child, Duration::ZERO).unwrap().1.unwrap();
        [exit, child.intended_exit(exit)]
    };
    let failed = Exit::Status(2);
    for (handler, intended) in [
        ("trap - TERM; kill $$", Exit::Signal(libc::SIGTERM)),
        ("trap - TERM; kill $$; sleep 1", failed),
        ("trap - TERM; (kill $$)", failed),
        ("kill -HUP $$", failed),
        ("true", failed),
    ] {
        let script = format!("trap '{handler}; exit 2' TERM; sleep 9 & wait");
        assert_eq!(stop(&["sh", "-c", &script], libc::SIGTERM), [failed, intended], "{handler}");
    }
    let Some(program) = go() else { return };
    for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGTERM] {
        assert_eq!(stop(&[program, "sleep"], signal)[1], Exit::Signal(signal));
    }
    assert_eq!(stop(&[program, "sleep"], libc::SIGQUIT), [failed; 2]);
}
