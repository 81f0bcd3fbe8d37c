//! A program in a crash loop starts less often during a fault, and soon after it.

use anatomy_cluster::{Chaos, sim};
use tokio::time::sleep;

use crate::{secs, shell};

/// Returns the seconds at which a program that always fails has started.
fn starts(schedule: &str) -> Vec<u64> {
    let run = sim().schedule(schedule).run(async |sim| {
        sim.program("db", shell("sleep 999"));
        sim.program("app", shell("echo started; exit 1"));
        sim.restart_on_error("app");
        sim.chaos("db", Chaos::ANY);
        sleep(secs(33)).await;
        let starts = sim.events().into_iter().filter(|event| event.message == "started");
        Ok(Vec::from_iter(starts.map(|event| event.at.as_secs())))
    });
    run.value
}

#[test]
fn crash_loop_backs_off_only_while_a_fault_lasts() {
    require!();
    assert_eq!(starts("seed 1"), Vec::from_iter(0..33));
    for fault in ["kill", "pause", "power off"] {
        let schedule = format!("{fault} db after 500ms of chaos, for 30s");
        assert_eq!(starts(&schedule), [0, 1, 5, 21, 31, 32], "{fault}");
    }
}

#[test]
fn end_of_one_of_two_faults_ends_the_back_off() {
    require!();
    let schedule = "pause db after 500ms of chaos, for 30s; advance the clock of db after 1500ms of chaos, for 6s";
    assert_eq!(starts(schedule), [0, 1, 5, 8, 9, 13, 29, 31, 32]);
}
