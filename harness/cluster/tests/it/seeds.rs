//! Sweeps, replay and logs.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anatomy_cluster::{Result, Sim, sim};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::{ping, secs, server};

#[test]
fn sweep_returns_the_runs_in_order_and_each_repeats() {
    let test = async |sim: Sim| {
        sim.host("web", server);
        sim.packet_loss("web", "test", 0.3);
        _ = ping(&sim.env(), "web").await;
        Ok(sim.seed())
    };
    let runs = sim().sweep(3..13, test);
    assert!(runs.iter().map(|run| run.value).eq(3..13));
    assert!(runs.iter().any(|run| run.digest != runs[0].digest));
    assert_eq!(sim().seed(7).run(test).digest, runs[4].digest);
}

#[test]
fn sweep_detects_state_that_outlives_a_run() {
    let runs = AtomicU64::new(0);
    let next = || runs.fetch_add(1, Ordering::Relaxed);
    let notes = sim().try_sweep(0..3, async |sim| {
        sim.note("run", next());
        Ok(())
    });
    assert!(notes.unwrap_err().message.contains("different notes"));
    let traffic = sim().try_sweep(0..3, async |sim| {
        sim.host("web", server);
        sleep(secs(next())).await;
        ping(&sim.env(), "web").await
    });
    assert!(traffic.unwrap_err().message.contains("different network traffic"));
}

async fn fails_from_seed_5(sim: Sim) -> Result {
    sim.host("web", async |_| {
        tracing::debug!("starting");
        sleep(secs(1)).await;
        tracing::warn!(lease = 7, "lease lost");
        Ok(())
    });
    sleep(secs(2)).await;
    sim.kill("web");
    if sim.seed() >= 5 { Err("too late")? } else { Ok(()) }
}

#[test]
fn report_of_the_first_failing_seed() {
    let failure = sim().try_sweep(0.., fails_from_seed_5).unwrap_err();
    println!("{failure}");
    let report =
        failure.to_string().replace(&failure.message, "REASON").replace(" --include-ignored", "");
    let expected = "\
REASON

faults and notes (the date is 2027-01-01):
    1.000s web returned, which stops its tasks
    2.000s kill web (no effect)
    2.000s end of the run

last log lines (set RUST_LOG for more):
    1.000s WARN  web: lease lost lease=7

replay with: ANATOMY_SEED=5 cargo test -p anatomy-cluster -- --exact seeds::report_of_the_first_failing_seed";
    assert_eq!(report, expected);
}

#[test]
fn run_uses_the_configured_seed() {
    let run = sim().seed(2).run(fails_from_seed_5);
    assert_eq!(run.seed, 2);
}

/// Runs another test of this file with an environment variable.
fn output_of(test: &str, variable: &str, value: &str) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--nocapture", test]).env_remove("RUST_LOG").env("RUST_BACKTRACE", "0");
    let output = command.env(variable, value).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn environment_selects_the_seed_the_jobs_and_the_logs() {
    let (sweep, run) = ("report_of_the_first_failing_seed", "run_uses_the_configured_seed");
    assert!(output_of(sweep, "ANATOMY_SEED", "9").contains("replay with: ANATOMY_SEED=9 "));
    assert!(output_of(sweep, "ANATOMY_JOBS", "7").contains("1 passed"));
    assert!(output_of(sweep, "ANATOMY_JOBS", "0").contains("invalid ANATOMY_JOBS=0"));
    assert!(output_of(run, "ANATOMY_SEED", "x").contains("invalid ANATOMY_SEED=x"));
    assert!(output_of(run, "RUST_LOG", "debug").contains("    0.000s DEBUG web: starting\n"));
    assert!(!output_of(run, "RUST_LOG", "error").contains("lease lost"));
    // The run passes, and the assertion after it fails.
    let output = output_of(run, "ANATOMY_SEED", "3");
    assert!(output.contains("lease lost") && output.contains("ANATOMY_SEED=3 "), "{output}");
}

#[test]
fn seed_varies_the_order_of_ready_tasks() {
    let orders = |shuffles| {
        let runs = sim().shuffle_tasks(shuffles).sweep(0..100, async |sim| {
            let race = async |_| {
                let order = Arc::new(Mutex::new(Vec::new()));
                for task in 0..3 {
                    let order = order.clone();
                    tokio::spawn(async move {
                        sleep(secs(1)).await;
                        order.lock().await.push(task)
                    });
                }
                sleep(secs(2)).await;
                Ok(order.lock().await.clone())
            };
            sim.client("a", race).await
        });
        BTreeSet::from_iter(runs.into_iter().map(|run| run.value)).len()
    };
    assert_eq!((orders(true), orders(false)), (6, 1));
}
