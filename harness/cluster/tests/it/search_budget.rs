//! How a search spends its runs, and when it stops.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::time::sleep;

use crate::lines::{call, call_without_timeout, echo, retry, serve};
use crate::secs;

#[test]
fn leftover_budget_reaches_a_repeated_call() {
    let search = sim().budget(150).try_search(async |sim| {
        sim.host("server", async |_| {
            let last = Cell::new(String::new());
            serve(async move |id| (last.replace(id.clone()) == id).to_string()).await
        });
        sim.chaos("server", &[Chaos::LostReply]);
        for id in 10..40 {
            let is_repeated = retry("server", &id.to_string()).await == "true";
            assert!(!(is_repeated && id == 32), "a rare duplicate");
        }
        Ok(())
    });
    assert!(search.unwrap_err().to_string().contains("23rd"));
}

#[test]
fn third_fault_follows_calls_that_only_a_pair_has_caused() {
    let search = sim().budget(100).try_search(async |sim| {
        sim.host("server", echo);
        sim.chaos("server", &[Chaos::LostReply]);
        for request in ["commit", "ask", "repair"] {
            if call("server", request).await.is_ok() {
                return Ok(());
            }
            sleep(secs(60)).await;
        }
        Err("all three failed")?
    });
    let schedule = search.unwrap_err().schedule().to_string();
    // Only random schedules have a seed of their own.
    assert!(schedule.contains("containing repair") && !schedule.contains("seed"), "{schedule}");
}

/// Each host fails with its own message after a restart.
async fn two_bugs(sim: Sim) -> Result {
    for (name, bug) in [("a", "no index"), ("b", "stale lock")] {
        let starts = Rc::new(Cell::new(0));
        sim.host(name, async move |env| {
            assert!(starts.replace(1) == 0, "{bug} at {:?}", sim.elapsed());
            echo(env).await
        });
    }
    sim.chaos(["a", "b"], &[Chaos::Kill]);
    for host in ["a", "b"] {
        _ = call(host, "ping").await;
    }
    sleep(secs(60)).await;
    Ok(())
}

#[test]
fn keep_going_reports_each_failure_once() {
    assert!(sim().budget(30).try_search(two_bugs).unwrap_err().others().is_empty());
    let first = sim().budget(30).keep_going().try_search(two_bugs).unwrap_err();
    let [second] = first.others() else { panic!("{first}") };
    let report = first.to_string();
    assert!(report.contains("no index") && report.contains("stale lock"), "{report}");
    for failure in [&first, second] {
        assert_eq!(failure.schedule().fault_count(), 1, "{report}");
        let replay = sim().schedule(&failure.schedule().to_string()).try_run(two_bugs);
        assert_eq!(replay.unwrap_err().message, failure.message);
    }
}

#[test]
fn real_time_limit_stops_the_search_and_says_so() {
    let test = async |sim: Sim| {
        sim.host("a", echo);
        sim.chaos("a", &[Chaos::Kill]);
        _ = call("a", "ping").await;
        Ok(())
    };
    let failure = sim().real_time_limit(Duration::ZERO).try_search(test).unwrap_err();
    assert!(failure.message.contains("stopped early by `real_time_limit`"), "{failure}");
    let search = sim().budget(6).real_time_limit(Duration::MAX).search(test);
    assert!(search.runs == 6 && !search.to_string().contains("stopped"), "{search}");
}

#[test]
fn report_of_a_crash_has_its_timeline() {
    let search = sim().try_search(async |sim| {
        sim.host("server", echo);
        sim.chaos("server", &[Chaos::LostReply]);
        if call("server", "charge 5").await.is_err() {
            std::process::abort();
        }
        Ok(())
    });
    let report = search.unwrap_err().to_string();
    for part in ["SIGABRT", "up to the crash", "test -> server: charge 5", "one-way partition"] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn report_shows_the_messages_around_the_fault() {
    let search = sim().try_search(async |sim| {
        sim.host("bank", async |_| {
            let total = Cell::new(0);
            serve(async move |_| format!("paid {}", total.replace(total.get() + 1) + 1)).await
        });
        sim.chaos("bank", &[Chaos::LostReply]);
        match retry("bank", "charge tea").await.as_str() {
            "paid 1" => Ok(()),
            reply => Err(reply)?,
        }
    });
    let report = search.unwrap_err().to_string();
    let timeline = report.split("\n\n").find(|part| part.starts_with("faults and notes"));
    insta::assert_snapshot!(timeline.expect(&report), @r#"
    faults and notes (the date is 2027-01-01):
        0.000s chaos on bank
        0.002s   test -> bank: charge tea
        0.003s bank: 1st read from test containing charge tea
        0.003s one-way partition from bank to test
        0.003s   bank -> test: paid 1 (never read)
        0.503s reset the connections between test and bank
        0.503s end of one-way partition from bank to test
        1.505s   test -> bank: charge tea
        1.506s   bank -> test: paid 2
        1.507s end of the run
    "#);
}

#[test]
fn each_kind_gets_a_run_or_is_marked_as_not_tried() {
    let summary = |budget| {
        let search = sim().budget(budget).search(async |sim| {
            sim.host("a", echo);
            sim.chaos("a", &[Chaos::Kill, Chaos::Latency, Chaos::SlowDisk]);
            for request in ["get", "put", "list", "watch", "delete", "patch"] {
                _ = call("a", request).await;
            }
            Ok(())
        });
        search.to_string().lines().find(|line| line.contains("never had")).unwrap().to_owned()
    };
    assert_eq!(summary(2), "  never had an effect on a: Latency (not tried), SlowDisk");
    assert_eq!(summary(20), "  never had an effect on a: SlowDisk");
}

#[test]
fn many_queries_do_not_hide_the_request_that_caused_them() {
    let failure = sim().schedule("kill db after its 1st read from api, for 500ms").try_run(
        async |sim| -> Result {
            sim.host("db", echo);
            sim.host("api", async |_| {
                serve(async |request| {
                    for _ in 0..40 {
                        retry("db", "select").await;
                    }
                    request
                })
                .await
            });
            sim.chaos("db", &[Chaos::Kill]);
            for request in ["first", "second", "third"] {
                call_without_timeout("api", request).await?;
            }
            Err("the end")?
        },
    );
    let report = failure.unwrap_err().to_string();
    assert!(report.contains("test -> api: second") && report.lines().count() < 50, "{report}");
}
