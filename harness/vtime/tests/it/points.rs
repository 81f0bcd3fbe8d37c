//! Pauses and traps at the entries of the functions of a Go program.

use std::time::Duration;

use harness_vtime::{Launch, Points, Trap};

use crate::driver::{at, finish, go, launch, run};

fn with_points(program: &str, function: &str, chance: f64, seed: u64) -> Launch {
    let mut launch = launch(&[program, function]);
    launch.env("GOMAXPROCS", "2").env("GODEBUG", "asyncpreemptoff=1").seed(seed).shuffle_threads();
    launch.points(Points::new(vec!["main".to_owned()], chance));
    launch
}

#[test]
fn pauses_show_a_race_without_any_call_and_repeat_with_their_seed() {
    let Some(program) = go() else { return };
    let count = |chance, seed| run(with_points(program, "race", chance, seed)).unwrap();
    assert_eq!(count(0.0, 1), ["0 counted 100"]);
    let counts = [1, 2, 3].map(|seed| count(0.2, seed));
    assert!(counts.iter().all(|it| *it != ["0 counted 100"]), "{counts:?}");
    assert!(counts.iter().any(|it| *it != counts[0]), "{counts:?}");
    assert_eq!(counts, [1, 2, 3].map(|seed| count(0.2, seed)));
}

#[test]
fn points_keep_arguments_and_let_stacks_grow_and_the_collector_run() {
    let Some(program) = go() else { return };
    let expected = run(launch(&[program, "frames"])).unwrap();
    let mut child = with_points(program, "frames", 0.01, 1).spawn().unwrap();
    let mut now = Duration::ZERO;
    let last = loop {
        let rest = child.advance(at(now)).unwrap();
        assert_eq!(rest.doubt, None);
        match rest.deadline.filter(|_| rest.exit.is_none()) {
            Some(deadline) => now = deadline,
            None => break rest.events,
        }
    };
    assert!(now > Duration::from_millis(50), "{now:?}");
    assert_eq!(last, [harness_vtime::Event::Line(expected[0].replacen("0 ", "", 1))]);
}

#[test]
fn trap_stops_one_thread_and_names_its_function() {
    let Some(program) = go() else { return };
    let trap =
        |function: Option<&str>, entry| Trap { function: function.map(str::to_owned), entry };
    let mut child = with_points(program, "ticker", 0.0, 1).spawn().unwrap();
    child.advance(at(Duration::ZERO)).unwrap();
    assert_eq!([child.count_points(Some("main.tick")), child.count_points(Some("fmt"))], [1, 0]);
    child.set_trap(Some(trap(Some("main.tick"), 3)));
    let mut now = Duration::ZERO;
    let sprung = loop {
        let rest = child.advance(at(now)).unwrap();
        match rest.sprung {
            Some(sprung) => break sprung,
            None => now = rest.deadline.unwrap(),
        }
    };
    assert_eq!((sprung, now.as_secs()), (trap(Some("main.tick"), 3), 3));
    assert_eq!(finish(&mut child, now).unwrap().0, ["4 ticked 2 times"]);
}
