//! Where two runs part, and the schedule of a failure under random chaos.

use std::sync::atomic::{AtomicUsize, Ordering};

use anatomy_cluster::{Chaos, Etcd, Result, Sim, sim};
use tokio::time::sleep;

use crate::{ping, secs, server};

#[test]
fn diff_names_the_first_event_that_differs_also_in_a_failure() {
    let run = |kills: bool| {
        sim().try_run(async |sim| {
            sim.host("db", server);
            ping(&sim.env(), "db").await?;
            sleep(secs(3)).await;
            if kills {
                sim.kill("db");
            }
            ping(&sim.env(), "db").await
        })
    };
    let (good, bad) = (run(false).unwrap(), run(true).unwrap_err());
    assert!(good.diff(&run(false).unwrap()).is_empty());
    let diff = good.diff(&bad);
    assert_eq!((diff.at().unwrap().as_secs(), diff.host()), (3, Some("test")));
    let lines = [
        "-    3.007s   db -> test: (8 bytes)\n+    3.004s kill db\n+",
        "failure: the test returned an error",
    ];
    assert!(lines.iter().all(|it| diff.to_string().contains(it)), "{diff}");
}

/// Its third write has a value that timelines do not show.
async fn writes(sim: Sim, odd_value: &str) -> Result {
    for number in 0..6 {
        sim.etcd().put("key", if number == 2 { odd_value } else { "0" }).await?;
        sleep(secs(1)).await;
    }
    Ok(())
}

#[test]
fn report_of_a_test_that_is_not_deterministic_says_when_and_where() {
    let (etcd, runs) = (sim().etcd(Etcd::members(1)), AtomicUsize::new(0));
    let by_static =
        async |sim| writes(sim, &runs.fetch_add(1, Ordering::Relaxed).to_string()).await;
    let by_process = async |sim| writes(sim, &format!("{:09}", std::process::id())).await;
    for failure in
        [etcd.try_sweep(0..1, by_static).unwrap_err(), etcd.try_search(by_process).unwrap_err()]
    {
        for expected in
            ["not deterministic", "on test, in the bytes of a message", "-> etcd on etcd-1"]
        {
            assert!(failure.message.contains(expected), "{failure}");
        }
    }
}

#[test]
fn failure_under_random_chaos_has_a_schedule_that_can_be_pinned_and_shrunk() {
    let test = async |sim: Sim| {
        ["a", "b"].iter().for_each(|host| sim.host(host, server));
        sim.chaos(["a", "b"], &[Chaos::Kill, Chaos::Latency, Chaos::ClockSkew]);
        sleep(secs(200)).await;
        sim.heal();
        sleep(secs(1)).await;
        if ping(&sim.env(), "b").await? > 0 { Err("b has restarted".into()) } else { Ok(()) }
    };
    let failure = sim().try_sweep(0..9, test).unwrap_err();
    let schedule = failure.schedule().to_string();
    assert!(
        failure.schedule().fault_count() > 1 && failure.to_string().contains("pin with"),
        "{failure}"
    );
    assert_eq!(sim().schedule(&schedule).try_run(test).unwrap_err().message, failure.message);
    let minimal = sim().shrink(&schedule, test);
    assert_eq!(minimal.schedule().kinds(), [Chaos::Kill], "{minimal}");
}

#[test]
fn schedule_of_random_chaos_strikes_the_same_calls_and_operations() {
    for kind in [
        Chaos::Kill,
        Chaos::PowerLoss,
        Chaos::LostReply,
        Chaos::HeldMessage,
        Chaos::HttpError,
        Chaos::GoAway,
    ] {
        let etcd = sim().etcd(Etcd::members(1));
        let test = async |sim: Sim| {
            sim.chaos("etcd", &[kind]);
            let began = sim.elapsed();
            sim.meanwhile("note", async move || {
                sim.note("operation", ());
                Ok(())
            });
            for _ in 0..5 {
                _ = sim.etcd().put("key", "value").await;
            }
            Result::<()>::Err(format!("done after {}s", (sim.elapsed() - began).as_secs()).into())
        };
        for seed in 0..3 {
            let failure = etcd.clone().seed(seed).try_run(test).unwrap_err();
            let again =
                etcd.clone().schedule(&failure.schedule().to_string()).try_run(test).unwrap_err();
            assert_eq!(again.message, failure.message, "{failure}\n{again}");
        }
    }
}
