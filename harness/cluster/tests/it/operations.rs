//! Operations that a search places, names and addresses that move, and dates.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::lines::{call, echo, read_line, retry, serve};
use crate::secs;

const DAY: u64 = 86_400;

/// Starts a host that answers with its name.
fn start_named(sim: Sim, name: &'static str) {
    sim.host(name, async move |_| serve(async move |_| name.to_owned()).await);
}

#[test]
fn alias_moves_new_connections_and_leaves_open_ones() {
    sim().run(async |sim| {
        start_named(sim, "blue");
        start_named(sim, "green");
        sim.alias("api", "blue");
        assert_eq!(retry("api", "who").await, "blue");
        let mut open = TcpStream::connect("api:80").await?;
        sim.alias("api", "green");
        assert_eq!(call("api", "who").await?, "green");
        open.write_all(b"who\n").await?;
        assert_eq!(read_line(&mut open).await?, "blue");
        sim.alias("blue", "green");
        sim.kill("blue");
        assert_eq!(call("blue", "who").await?, "green");
        Ok(())
    });
}

#[test]
fn operation_runs_once_whatever_starts_it() {
    for starter in ["heal", "handle", "end"] {
        let run = sim().schedule("no faults").run(async |sim| {
            let operation = sim.meanwhile("upgrade", async move || {
                sleep(secs(5)).await;
                sim.note("upgraded", ());
                Ok(())
            });
            match starter {
                "heal" => sim.heal(),
                "handle" => operation.await,
                _ => {}
            }
            sleep(secs(1)).await;
            Ok(())
        });
        assert_eq!(run.to_string().matches("upgraded").count(), 1, "{starter}: {run}");
    }
}

#[test]
fn operation_that_another_adds_runs_too() {
    let run = sim().schedule("no faults").try_run(async |sim| {
        sim.meanwhile("outer", async move || {
            sim.meanwhile("inner", async || Err("it has run".into()));
            Ok(())
        });
        Ok(())
    });
    assert!(run.unwrap_err().message.contains("it has run"));
}

#[test]
fn operation_does_not_excuse_chaos_without_an_effect() {
    let search = sim().budget(10).try_search(async |sim| {
        sim.host("api", echo);
        sim.chaos("api", &[Chaos::FullDisk]);
        sim.meanwhile("upgrade", async || Ok(()));
        retry("api", "ping").await;
        Ok(())
    });
    assert!(search.unwrap_err().message.contains("no fault that had an effect"));
}

#[test]
fn error_of_an_operation_fails_the_test() {
    let run = sim().try_run(async |sim| {
        sim.meanwhile("upgrade", async || Err("no such version".into()));
        Ok(())
    });
    let message = run.unwrap_err().message;
    assert!(message.contains("upgrade") && message.contains("no such version"), "{message}");
}

/// A client asks twice, and expects the same server both times.
async fn switch_between_two_calls(sim: Sim) -> Result {
    start_named(sim, "blue");
    start_named(sim, "green");
    sim.alias("api", "blue");
    sleep(secs(1)).await;
    sim.meanwhile("switch", async move || {
        sim.alias("api", "green");
        Ok(())
    });
    assert!(call("api", "begin").await? == call("api", "commit").await?, "the session has moved");
    Ok(())
}

#[test]
fn search_places_an_operation_and_pins_its_moment() {
    let failure = sim().budget(20).try_search(switch_between_two_calls).unwrap_err();
    let pin = failure.schedule().to_string();
    assert!(pin.contains("meet switch"), "{failure}");
    let again = sim().schedule(&pin).try_run(switch_between_two_calls).unwrap_err();
    assert!(again.message.contains("the session has moved"), "{again}");
}

#[test]
fn operations_are_tried_in_each_order() {
    let search = sim().budget(40).try_search(async |sim| {
        sim.host("api", echo);
        let done = Rc::new(RefCell::new(String::new()));
        let operations = ["a", "b", "c"].map(|name| {
            let done = done.clone();
            sim.meanwhile(name, async move || {
                *done.borrow_mut() += name;
                Ok(())
            })
        });
        retry("api", "ping").await;
        for operation in operations {
            operation.await;
        }
        assert!(done.borrow().len() == 3 && *done.borrow() != "cba", "in the order {done:?}");
        Ok(())
    });
    assert!(search.unwrap_err().message.contains("cba"));
}

#[test]
fn fault_meets_an_operation() {
    let search = sim().budget(60).try_search(async |sim| {
        let steps = Rc::new(Cell::new(0));
        let shared = steps.clone();
        sim.host("db", async move |_| {
            let steps = shared.clone();
            serve(async move |request| {
                steps.set(steps.get() + u32::from(request == "migrate"));
                request
            })
            .await
        });
        sim.chaos("db", &[Chaos::LostReply]);
        let migration = sim.meanwhile("migration", async || {
            retry("db", "migrate").await;
            Ok(())
        });
        retry("db", "select").await;
        migration.await;
        assert!(steps.get() == 1, "migrated twice");
        Ok(())
    });
    assert!(search.unwrap_err().message.contains("migrated twice"));
}

#[test]
fn host_comes_back_with_another_address() {
    let pin = "give a new address to api after its 1st read from test, for 2s";
    sim().schedule(pin).run(async |sim| {
        sim.host("api", echo);
        sleep(secs(1)).await;
        let old = sim.ip("api");
        sim.chaos("api", &[Chaos::NewAddress]);
        retry("api", "ping").await;
        assert_ne!(sim.ip("api"), old);
        assert!(call(&old.to_string(), "ping").await.is_err());
        Ok(())
    });
}

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_secs()
}

/// Calls a server twice, and gives `is_right` the times of the calls.
async fn two_calls(sim: Sim, is_right: fn(u64, u64) -> bool) -> Result {
    sim.host("api", async |_| serve(async |_| unix_seconds().to_string()).await);
    sim.chaos("api", &[Chaos::LostReply]);
    let first = retry("api", "now").await.parse()?;
    sleep(secs(10)).await;
    assert!(is_right(first, retry("api", "now").await.parse()?), "the wrong time");
    Ok(())
}

#[test]
fn search_crosses_midnight_unless_the_test_has_a_date() {
    let test = async |sim| two_calls(sim, |first, second| first % DAY <= second % DAY).await;
    let pin = sim().budget(60).try_search(test).unwrap_err().schedule().to_string();
    assert!(pin.starts_with("reach 2028-01-01T00:00:00Z after "), "{pin}");
    assert!(sim().schedule(&pin).try_run(test).is_err());
    let search = sim().start_date("2027-06-01").budget(60).search(test);
    assert!(!search.to_string().contains("midnight"), "{search}");
}

#[test]
fn search_reaches_the_leap_day() {
    const LEAP_DAY: u64 = 1_835_395_200 / DAY;
    let test = async |sim| two_calls(sim, |_, second| second / DAY != LEAP_DAY).await;
    let failure = sim().budget(100).try_search(test).unwrap_err();
    assert!(failure.schedule().to_string().contains("2028-02-29"), "{failure}");
}

#[test]
fn date_is_not_blamed_for_what_has_expired() {
    const EXPIRY: u64 = 1_820_000_000;
    let test = async |sim| two_calls(sim, |_, second| second < EXPIRY).await;
    let search = sim().budget(60).search(test);
    assert!(search.to_string().contains("also fails at noon"), "{search}");
}
