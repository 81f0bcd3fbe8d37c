//! A pinned schedule keeps testing its bug while the code changes, or fails.

use std::cell::Cell;
use std::fs;
use std::future::pending;
use std::rc::Rc;

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::advice::assert_contains;
use crate::lines::{call, echo, read_line, retry, serve};
use crate::{millis, secs};

const CHARGE: &str = "POST charge order-17";

/// The bank charges for each request with "charge", unless it has seen its key.
async fn payment(sim: Sim, requests: &'static [&'static str]) -> Result {
    let charges = Rc::new(Cell::new(0));
    let shared = charges.clone();
    sim.host("bank", async move |_| {
        let charges = shared.clone();
        serve(async move |request| {
            let is_repeat = request.contains("key=") && charges.get() > 0;
            charges.set(charges.get() + u32::from(request.contains("charge") && !is_repeat));
            request
        })
        .await
    });
    sleep(millis(10)).await;
    sim.chaos("bank", &[Chaos::LostReply]);
    let shop = async move |_| {
        for request in requests {
            retry("bank", request).await;
        }
        Ok(())
    };
    sim.client("shop", shop).await?;
    assert!(charges.get() <= 1, "charged twice");
    Ok(())
}

fn find_pin() -> String {
    let failure = sim().try_search(async |sim| payment(sim, &[CHARGE]).await).unwrap_err();
    assert_contains(&failure.message, "charged twice");
    failure.schedule().to_string()
}

/// Returns the failure's message.
fn replay(pin: &str, requests: &'static [&'static str]) -> Option<String> {
    let search = sim().schedule(pin).try_search(async |sim| payment(sim, requests).await);
    search.err().map(|failure| failure.message)
}

#[test]
fn pin_follows_its_request_past_other_requests_and_ids() {
    let pin = find_pin();
    assert_contains(&pin, " containing POST charge, for ");
    let edits: [&[&str]; 3] = [
        &["GET health", CHARGE],
        &["POST login", "POST cart", CHARGE],
        &["POST charge order-123456 currency=EUR"],
    ];
    for requests in edits {
        assert_contains(replay(&pin, requests).expect("the bug remains"), "charged twice");
    }
}

#[test]
fn pin_passes_after_a_fix_that_adds_a_field() {
    assert_eq!(replay(&find_pin(), &["POST key=4f2a charge order-17"]), None);
}

#[test]
fn pin_fails_once_its_request_is_gone() {
    let pin = find_pin();
    assert_contains(replay(&pin, &["POST refund order-17"]).unwrap(), "did not occur");
    let run = sim().schedule(&pin).try_run(async |sim| payment(sim, &["GET health"]).await);
    assert_contains(run.unwrap_err().message, "did not occur");
}

#[test]
fn pin_without_words_still_counts_all_calls() {
    let pin = find_pin().replace(" containing POST charge", "");
    assert_contains(replay(&pin, &[CHARGE]).unwrap(), "charged twice");
    assert_eq!(replay(&pin, &["GET health", CHARGE]), None);
}

#[test]
fn pin_without_an_effect_fails_until_it_has_a_duration() {
    let test = async |sim: Sim| {
        sim.host("bank", echo);
        sleep(millis(10)).await;
        sim.chaos("bank", &[Chaos::Partition, Chaos::Pause]);
        sleep(millis(100)).await;
        Ok(call("bank", "charge").await?)
    };
    for fault in ["isolate", "pause"] {
        let pin = format!("{fault} bank at the start of chaos");
        let searched = sim().schedule(&pin).try_search(test).unwrap_err();
        let run = sim().schedule(&pin).try_run(test).unwrap_err();
        for failure in [searched, run] {
            assert_contains(failure.message, "had no effect; add its duration");
        }
        sim().schedule(&format!("{pin}, for 500ms")).search(test);
    }
}

/// Returns whether the server's write after its first read has succeeded.
async fn store(sim: Sim) -> Result<Option<bool>> {
    let is_written = Rc::new(Cell::new(None));
    let shared = is_written.clone();
    sim.host("db", async move |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let (mut stream, _) = listener.accept().await?;
        let line = read_line(&mut stream).await?;
        shared.set(Some(fs::write(sim.dir("db").join("log"), line).is_ok()));
        _ = stream.write_all(b"stored\n").await;
        pending().await
    });
    sleep(millis(10)).await;
    sim.chaos("db", &[Chaos::Kill]);
    _ = call("db", "put").await;
    sleep(secs(1)).await;
    Ok(is_written.get())
}

#[test]
fn kill_before_a_file_change_in_async_code_does_not_occur() {
    let pin = "kill db before its 1st file change, for 500ms";
    assert_contains(sim().schedule(pin).try_run(store).unwrap_err().message, "did not occur");
}

#[test]
fn kill_waits_for_the_next_await() {
    for pin in [
        "kill db after its 1st read from test, for 500ms",
        "kill db after its 1st read from test, for 500ms; stop at the next await",
        "kill db after its 1st read from test containing put, for 500ms",
        "kill db after its 1st file change, for 500ms",
    ] {
        let run = sim().schedule(pin).run(store);
        assert_eq!(run.value, Some(true), "{pin}");
        assert_eq!(run.warnings(), [""; 0]);
    }
}

/// The server appends before it responds, so a kill in between makes the retry append again.
#[test]
fn reported_kill_replays_without_an_io_error() {
    let test = async |sim: Sim| {
        sim.host("db", async move |_| {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            loop {
                let (mut stream, _) = listener.accept().await?;
                let line = read_line(&mut stream).await?;
                let path = sim.dir("db").join("log");
                fs::write(&path, fs::read_to_string(&path).unwrap_or_default() + &line)?;
                sleep(millis(1)).await;
                stream.write_all(b"stored\n").await?;
            }
        });
        sleep(millis(10)).await;
        sim.chaos("db", &[Chaos::Kill]);
        retry("db", "1").await;
        Ok(fs::read_to_string(sim.dir("db").join("log"))?)
    };
    let search = sim().budget(40).try_search(async |sim| {
        assert!(test(sim).await? == "1", "appended twice");
        Ok(())
    });
    let failure = search.unwrap_err();
    assert_contains(&failure.message, "appended twice");
    let run = sim().schedule(&failure.schedule().to_string()).run(test);
    assert_eq!(run.value, "11");
    assert_eq!(run.warnings(), [""; 0]);
}

#[test]
fn pin_leaves_out_a_word_that_the_seed_chooses() {
    let test = async |sim: Sim| {
        sim.host("bank", echo);
        sleep(millis(10)).await;
        sim.chaos("bank", &[Chaos::LostReply]);
        let customer = ["alice", "bob"][sim.seed() as usize % 2];
        Ok(call("bank", &format!("charge {customer}")).await?)
    };
    let pin = sim().try_search(test).unwrap_err().schedule().to_string();
    assert_contains(pin, " containing charge, for ");
}
