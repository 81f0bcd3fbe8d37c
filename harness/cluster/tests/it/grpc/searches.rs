//! What a search finds in a tonic service, and how it names that.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::time::{sleep, timeout};

use super::{Books, Empty, Position, Reply, SECOND, client, entry};

/// The retry policy: a deadline of 2 s, and another attempt after 1 s.
async fn retry<T>(mut call: impl AsyncFnMut() -> Reply<T>) -> T {
    loop {
        match timeout(2 * SECOND, call()).await {
            Ok(Ok(response)) => return response.into_inner(),
            Ok(Err(status)) => tracing::warn!(code = ?status.code(), "retrying"),
            Err(_) => tracing::warn!("deadline; retrying"),
        }
        sleep(SECOND).await;
    }
}

/// One debit that is not idempotent, between harmless reads.
async fn one_debit(sim: Sim, reads: [usize; 2], kinds: &[Chaos], place: Option<&str>) -> Result {
    let books = Books::default();
    books.start(sim);
    let chaos = sim.chaos("ledger", kinds);
    if let Some(place) = place {
        chaos.only_at(place);
    }
    sim.client("shop", async move |_| {
        let ledger = client(true);
        for number in 0..=reads[0] + reads[1] {
            if number == reads[0] {
                retry(async || ledger.clone().debit(entry("order-1")).await).await;
            } else {
                retry(async || ledger.clone().read(Empty {}).await).await;
            }
        }
        Ok(())
    })
    .await?;
    assert!(books.total() == 1, "debited twice");
    Ok(())
}

#[test]
fn search_finds_one_debit_among_200_reads() {
    let test = async |sim| one_debit(sim, [100, 100], Chaos::ANY, None).await;
    assert!(sim().budget(40).try_search(test).unwrap_err().message.contains("debited twice"));
}

#[test]
fn report_names_the_methods() {
    let result = sim().try_search(async |sim| one_debit(sim, [1, 1], Chaos::ANY, None).await);
    let failure = result.unwrap_err();
    let text = failure.to_string();
    assert!(text.contains("Ledger/Debit") && text.contains("Ledger/Read"), "{text}");
    assert!(failure.schedule().to_string().contains(" in bank.Ledger/Debit"), "{text}");
}

#[test]
fn only_at_selects_a_method() {
    let test = async |sim| one_debit(sim, [1, 1], Chaos::ANY, Some("Debit")).await;
    assert!(sim().budget(30).try_search(test).unwrap_err().message.contains("debited twice"));
}

/// A proxy answers UNAVAILABLE after the server has committed.
#[test]
fn call_can_be_unavailable_after_its_commit() {
    let test = async |sim| one_debit(sim, [1, 1], &[Chaos::HttpError], None).await;
    assert!(sim().budget(30).try_search(test).unwrap_err().message.contains("debited twice"));
}

/// The bug is still there, so its regression test must not pass after an unrelated read is added.
#[test]
fn pin_survives_an_added_read() {
    let found = sim().try_search(async |sim| one_debit(sim, [0, 1], Chaos::ANY, None).await);
    let pin = found.unwrap_err().schedule().to_string().replace('\n', "; ");
    let again = async |sim| one_debit(sim, [2, 1], Chaos::ANY, None).await;
    let result = sim().schedule(&pin).try_search(again);
    assert!(result.unwrap_err().message.contains("debited twice"), "{pin}");
}

/// A follower of a server stream, beside a debit, an import and a read.
async fn follower(sim: Sim, has_keepalive: bool) -> Result {
    let books = Books::idempotent();
    books.start(sim);
    let seen = Arc::new(Mutex::new(0));
    let next = seen.clone();
    sim.host("follower", async move |_| {
        let ledger = client(has_keepalive);
        loop {
            let index = *next.lock().unwrap();
            let mut entries = retry(async || ledger.clone().follow(Position { index }).await).await;
            while let Ok(Some(entry)) = entries.message().await {
                *next.lock().unwrap() = entry.index + 1;
            }
        }
    });
    sim.chaos("ledger", Chaos::ANY);
    sim.client("shop", async |_| {
        let ledger = client(true);
        retry(async || ledger.clone().debit(entry("a")).await).await;
        sleep(SECOND).await;
        retry(async || ledger.clone().import(vec![entry("b"), entry("c")]).await).await;
        retry(async || ledger.clone().read(Empty {}).await).await;
        Ok(())
    })
    .await?;
    sim.heal();
    let has_all = async || {
        if *seen.lock().unwrap() == 3 { Ok(()) } else { Err("the follower is stuck".into()) }
    };
    sim.eventually(120 * SECOND, has_all).await
}

#[test]
fn search_finds_the_stream_without_keepalive() {
    let result = sim().budget(100).try_search(async |sim| follower(sim, false).await);
    assert!(result.unwrap_err().message.contains("the follower is stuck"));
}

#[test]
fn summary_counts_the_four_methods() {
    let result = sim().budget(60).try_search(async |sim| follower(sim, true).await);
    let text = result.unwrap().to_string();
    assert!(text.lines().any(|line| line.contains("covered") && line.ends_with(" of 4")), "{text}");
    assert!(!text.contains("could not read"), "{text}");
}

/// Proxies and servers reset single streams every day.
#[test]
fn one_call_can_fail_while_its_connection_lives() {
    sim().budget(40).search(async |sim| {
        let books = Books::idempotent();
        books.start(sim);
        books.add(entry("first"));
        let ledger = client(true);
        let mut entries = retry(async || ledger.clone().follow(Position { index: 0 }).await).await;
        let is_open = Arc::new(AtomicBool::new(true));
        let flag = is_open.clone();
        tokio::spawn(async move {
            while let Ok(Some(_)) = entries.message().await {}
            flag.store(false, Relaxed);
        });
        sim.chaos("ledger", &[Chaos::ANY, &[Chaos::StreamReset]].concat());
        let has_failed =
            matches!(timeout(100 * SECOND, ledger.clone().debit(entry("a"))).await, Ok(Err(_)));
        sim.heal();
        sleep(60 * SECOND).await;
        sim.sometimes("only the call fails", has_failed && is_open.load(Relaxed));
        Ok(())
    });
}

/// Both calls are in one write, and the fault has to take the second.
#[test]
fn only_at_selects_one_of_the_calls_in_a_write() {
    let failure = sim().budget(10).try_search(async |sim| {
        Books::default().start(sim);
        let [mut reader, mut writer] = std::array::repeat(client(true));
        reader.read(Empty {}).await?;
        sim.chaos("ledger", &[Chaos::HttpError]).only_at("Debit");
        let (read, debit) = tokio::join!(reader.read(Empty {}), writer.debit(entry("a")));
        assert!(read.is_ok(), "the read has failed");
        Ok(debit.map(drop)?)
    });
    let pin = failure.unwrap_err().schedule().to_string();
    assert_eq!(pin, "answer 503 to the 1st message to ledger from test in bank.Ledger/Debit");
}

/// A hold of the whole connection would keep their order.
#[test]
fn search_reorders_two_calls_on_one_connection() {
    let failure = sim().budget(20).try_search(async |sim| {
        let books = Books::default();
        books.start(sim);
        sim.chaos("ledger", &[Chaos::HeldMessage]);
        let ledger = client(true);
        let debit = async |id, delay| {
            sleep(delay).await;
            ledger.clone().debit(entry(id)).await
        };
        tokio::try_join!(debit("first", SECOND), debit("second", SECOND + SECOND / 10))?;
        assert!(books.entries.lock().unwrap()[0].id == "first", "overtaken");
        Ok(())
    });
    let report = failure.unwrap_err().to_string();
    assert!(report.contains("stall the stream at the 1st message to ledger"), "{report}");
    assert!(report.contains("(arrives now, overtaken by test)"), "{report}");
}

#[test]
fn summary_names_the_connections_that_it_cannot_read() {
    let search = sim().budget(5).search(async |sim| {
        sim.host("log", crate::lines::echo);
        sim.host("vault", crate::lines::echo);
        sim.chaos(["log", "vault"], &[Chaos::Pause]);
        crate::lines::call_without_timeout("log", "hello").await?;
        crate::lines::call_without_timeout("vault", "\x16\x03\x01").await?;
        Ok(())
    });
    let expected = "could not read: test -> log (an unknown protocol), test -> vault (TLS)";
    assert!(search.to_string().contains(expected), "{search}");
}
