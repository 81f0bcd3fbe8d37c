//! Each run of a search has its own process.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::time::sleep;

use crate::search::bank;
use crate::{is_child, rerun, secs};

/// Calls `f` in a host that has been restarted.
async fn after_restart(sim: Sim, f: fn()) -> Result {
    sim.host("app", async move |env| {
        if env.identity().incarnation > 0 {
            f();
        }
        std::future::pending().await
    });
    sim.chaos("app", &[Chaos::Kill]);
    sleep(secs(2)).await;
    Ok(())
}

#[test]
fn statics_do_not_leak_between_runs() {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    let test = async |sim: Sim| {
        sim.note("earlier runs", RUNS.fetch_add(1, SeqCst));
        after_restart(sim, || ()).await
    };
    sim().budget(10).search(test);
    assert_eq!(RUNS.load(SeqCst), 0);
    let message = sim().try_sweep(0..1, test).unwrap_err().message;
    assert!(message.contains("lazy static") && message.contains("aws-lc"), "{message}");
}

#[test]
fn exit_and_abort_fail_one_run() {
    let cases: [(fn(), &str); 2] = [
        (|| std::process::exit(0), "app called `process::exit(0)`"),
        (|| std::process::abort(), "SIGABRT"),
    ];
    for (f, expected) in cases {
        let failure = sim().try_search(async |sim| after_restart(sim, f).await).unwrap_err();
        assert!(failure.message.contains(expected), "{failure}");
        assert_eq!(failure.schedule().fault_count(), 1);
    }
}

#[test]
#[ignore = "slow"]
#[should_panic = "app did not yield within the `cpu_limit` of 1s"]
fn endless_loop_fails_one_run() {
    fn spin() {
        loop {
            std::hint::spin_loop();
        }
    }
    sim().budget(9).cpu_limit(secs(1)).search(async |sim| after_restart(sim, spin).await);
}

#[test]
fn search_falls_back_to_threads_after_the_test_has_started_one() {
    let forked = sim().budget(60).try_search(bank).unwrap_err();
    let (_sender, receiver) = std::sync::mpsc::channel::<()>();
    std::thread::spawn(move || receiver.recv());
    let runs = AtomicU32::new(0);
    let threaded = sim().budget(60).try_search(async |sim| {
        runs.fetch_add(1, SeqCst);
        bank(sim).await
    });
    assert_eq!(threaded.unwrap_err().schedule(), forked.schedule());
    assert!(runs.into_inner() > 0);
}

#[test]
fn variables_select_the_jobs_the_budget_and_a_replay() {
    if is_child() {
        sim().budget(5).search(async |sim| after_restart(sim, || ()).await);
        sim().budget(60).search(bank);
        return;
    }
    let temporary = tempfile::tempdir().unwrap();
    let output = |variables: &[(&str, &str)]| {
        let mut command =
            rerun("search_processes::variables_select_the_jobs_the_budget_and_a_replay");
        let output =
            command.envs(variables.to_vec()).env("TMPDIR", temporary.path()).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let between = |text: &str, start, end| {
        text.split(start).nth(1).expect(text).split(end).next().unwrap().to_owned()
    };
    let serial = output(&[("ANATOMY_JOBS", "1")]);
    let parallel = output(&[("ANATOMY_JOBS", "5")]);
    assert_eq!(
        between(&serial, "money is lost", "cargo"),
        between(&parallel, "money is lost", "cargo")
    );

    let schedule = between(&serial, "replay with: ANATOMY_SEARCH=2 ANATOMY_SCHEDULE='", "'");
    let replay = output(&[
        ("ANATOMY_SEARCH", "2"),
        ("ANATOMY_SCHEDULE", &schedule),
        ("ANATOMY_SCHEDULES", "7"),
    ]);
    assert!(replay.contains("no failure in 7 runs") && replay.contains("transferring"), "{replay}");
    assert_eq!(
        between(&replay, "faults and notes", "\n\n"),
        between(&serial, "faults and notes", "\n\n")
    );
    assert_eq!(temporary.path().read_dir().unwrap().count(), 0);
}
