//! Where a search puts its faults, and what it says about the rest.

use std::cell::RefCell;
use std::rc::Rc;

use anatomy_cluster::{Chaos, Result, Sim, sim};
use proptest::collection::vec;
use proptest::sample::select;
use tokio::time::sleep;

use crate::lines::{call, echo, retry, serve};
use crate::secs;

const REQUESTS: [&str; 6] = ["open", "list", "reserve", "charge", "ship", "close"];

/// Starts the host `shop`. Returns the requests that it has served.
fn start_shop(sim: Sim) -> Rc<RefCell<Vec<String>>> {
    let log = Rc::new(RefCell::new(Vec::new()));
    let shared = log.clone();
    sim.host("shop", async move |_| {
        let log = shared.clone();
        serve(async move |request| log.borrow_mut().push_mut(request).clone()).await
    });
    log
}

#[test]
fn summary_names_the_requests_that_lack_their_faults() {
    let summary = |budget| {
        let search = sim().budget(budget).search(async |sim| {
            start_shop(sim);
            sim.chaos("shop", Chaos::ANY);
            for request in REQUESTS {
                retry("shop", request).await;
            }
            Ok(())
        });
        search.to_string()
    };
    let (short, long) = (summary(8), summary(80));
    assert!(short.contains("not tried") && short.contains("\n    shop: "), "{short}");
    assert!(long.contains("requests: 6 of 6") && !long.contains("not tried"), "{long}");
}

#[test]
fn narrowed_chaos_leaves_other_requests_alone() {
    let search = |pattern| {
        sim().budget(40).try_search(async |sim| {
            let log = start_shop(sim);
            sleep(secs(1)).await;
            sim.chaos("shop", &[Chaos::LostReply]).only_at(pattern);
            for request in REQUESTS {
                retry("shop", request).await;
            }
            assert!(log.borrow().iter().filter(|it| *it == "charge").count() == 1, "paid twice");
            Ok(())
        })
    };
    assert!(search("CH*GE").unwrap_err().message.contains("paid twice"));
    assert!(search("ship").unwrap().to_string().contains("requests: 1 of 1"));
    let message = search("refund").unwrap_err().message;
    assert!(
        message.contains("no run met a statement, request or file that matches \"refund\""),
        "{message}"
    );
}

#[test]
fn compensation_gets_a_second_fault_early() {
    let search = sim().budget(40).try_search(async |sim| {
        let log = start_shop(sim);
        sleep(secs(1)).await;
        sim.chaos("shop", Chaos::ANY);
        for request in REQUESTS {
            if call("shop", request).await.is_err() && request == "charge" {
                retry("shop", "refund").await;
            }
        }
        assert!(log.borrow().iter().filter(|it| *it == "refund").count() < 2, "refunded twice");
        Ok(())
    });
    assert_eq!(search.unwrap_err().schedule().fault_count(), 2);
}

#[test]
fn repeat_of_one_call_after_another_needs_an_input_and_a_fault() {
    let test = async |sim: Sim| -> Result {
        let log = start_shop(sim);
        sim.chaos("shop", Chaos::ANY);
        let calls =
            sim.input("calls", vec(select(&["pay", "ship", "refund", "cancel"][..]), 1..12));
        for request in &calls {
            retry("shop", request).await;
        }
        let is_wrong = |text: String| text.contains("ship refund refund");
        let is_new = is_wrong(log.borrow().join(" ")) && !is_wrong(calls.join(" "));
        assert!(!is_new, "wrong after {} calls", calls.len());
        Ok(())
    };
    let failure = sim().try_search(test).unwrap_err();
    assert!(failure.message.contains("after 2 calls"), "{failure}");
    let again = sim().schedule(&failure.schedule().to_string()).try_search(test).unwrap_err();
    assert_eq!(again.message, failure.message);
}

#[test]
fn workload_keeps_operations_for_the_restarted_server() {
    sim().schedule("kill shop after its 1st read from test, for 45s").search(async |sim| {
        let log = start_shop(sim);
        sleep(secs(1)).await;
        sim.chaos("shop", Chaos::ANY);
        _ = sim.workload(3, 0..12, async |id| Ok(call("shop", &id.to_string()).await?)).await;
        let mut served = log.take();
        let count = served.len();
        served.sort();
        served.dedup();
        assert!(count >= 4 && served.len() == count && sim.elapsed() > secs(45), "{served:?}");
        Ok(())
    });
}

#[test]
fn nobody_waits_for_a_fault_without_a_scheduled_end() {
    sim().budget(4).search(async |sim| {
        start_shop(sim);
        sim.host("other", echo);
        sim.chaos("other", &[Chaos::Latency]);
        retry("other", "ping").await;
        let perform = async |id: &u8| {
            if *id == 1 {
                sim.kill("shop");
            }
            Ok(retry("other", "ping").await + &call("shop", "write").await?)
        };
        _ = sim.workload(1, 0..6, perform).await;
        assert!(sim.elapsed() < secs(120));
        Ok(())
    });
}

#[test]
fn final_read_backs_off() {
    sim().run(async |sim| {
        let log = start_shop(sim);
        let perform = async |request: &&str| match retry("shop", request).await.as_str() {
            "write" => Ok(()),
            _ => Err("it is broken".into()),
        };
        let history = sim.workload(1, ["write"], perform).await;
        assert!(history.read("read").await.is_err());
        assert!(log.borrow().len() < 100, "{} calls", log.borrow().len());
        Ok(())
    });
}

#[test]
fn report_names_the_time_that_a_fault_has_lasted() {
    let pin = "pause shop after its 1st read from test, for 45s";
    let search = sim().schedule(pin).try_search(async |sim| -> Result {
        start_shop(sim);
        sleep(secs(1)).await;
        sim.chaos("shop", Chaos::ANY);
        let reply = call("shop", "write").await;
        sim.heal();
        reply?;
        Ok(())
    });
    let failure = search.unwrap_err();
    assert!(failure.schedule().to_string().ends_with("for at most 45s"), "{failure}");
}

#[test]
fn timeline_shows_zero_bytes_and_folds_retries() {
    let search = sim().try_search(async |sim| -> Result {
        sim.host("shop", async |_| {
            serve(async |it| format!("job 7 {}", it.replace('x', "\0"))).await
        });
        sleep(secs(1)).await;
        sim.chaos("shop", Chaos::ANY);
        for _ in 0..50 {
            call("shop", "xxxxxxxx").await?;
            sleep(secs(1)).await;
        }
        Err("show the timeline".into())
    });
    let report = search.unwrap_err().to_string();
    assert!((1..4).contains(&report.matches(r"job 7 \0×8").count()), "{report}");
}
