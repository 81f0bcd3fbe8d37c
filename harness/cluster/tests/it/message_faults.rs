//! The faults that affect one message, and what `heal` does to delayed ones.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::lines::{call_without_timeout, serve};
use crate::{millis, secs};

/// Starts `db`, and returns the requests that it has read.
fn recorder(sim: Sim) -> Rc<RefCell<Vec<String>>> {
    let requests = Rc::<RefCell<Vec<String>>>::default();
    let shared = requests.clone();
    sim.host("db", async move |_| {
        let requests = shared.clone();
        serve(async move |request| {
            requests.borrow_mut().push(request);
            "ok".to_owned()
        })
        .await
    });
    requests
}

/// Fails if the second request is answered first, which it sends this much later.
async fn two_requests(sim: Sim, target: &str, gap: u64) -> Result {
    recorder(sim);
    sim.chaos(target, &[Chaos::HeldMessage]);
    let timed = async |delay, request| {
        sleep(millis(delay)).await;
        call_without_timeout("db", request).await.map(|_| sim.elapsed())
    };
    let (first, second) = tokio::try_join!(timed(0, "first"), timed(gap, "second"))?;
    assert!(first < second, "overtaken");
    Ok(())
}

#[test]
fn request_or_reply_is_overtaken_whichever_side_is_the_target() {
    for (target, message) in [
        ("test", "from test to db"),
        ("test", "to test from db"),
        ("db", "from db to test"),
        ("db", "to db from test"),
    ] {
        let pinned = sim().schedule(&format!("hold the 1st message {message}, for 1s"));
        let failure = pinned.try_run(async |sim| two_requests(sim, target, 100).await).unwrap_err();
        assert!(failure.to_string().contains("(arrives now, overtaken by test (B))"), "{failure}");
    }
    let sweep = sim().try_sweep(0..20, async |sim| two_requests(sim, "db", 100).await);
    assert!(sweep.unwrap_err().message.contains("overtaken"));
}

#[test]
fn duration_shrinks_to_the_shortest_round_one() {
    let failure = sim().try_search(async |sim| two_requests(sim, "db", 7000).await).unwrap_err();
    assert!(failure.schedule().to_string().ends_with(", for 10s"), "{failure}");
}

#[test]
fn search_ends_a_fault_between_two_timeouts() {
    let search = sim().budget(30).try_search(async |sim| {
        recorder(sim);
        sim.host("log", crate::lines::echo);
        sim.chaos("db", &[Chaos::Pause]);
        let mut reply = std::pin::pin!(call_without_timeout("db", "put"));
        if timeout(secs(4), &mut reply).await.is_err() {
            call_without_timeout("log", "slow").await?;
            assert!(timeout(secs(4), reply).await.is_err(), "a late reply");
            call_without_timeout("log", "failed").await?;
        }
        Ok(())
    });
    let failure = search.unwrap_err();
    let is_planned = !failure.to_string().contains("seed");
    assert!(failure.schedule().to_string().ends_with(", for 5s") && is_planned, "{failure}");
}

#[test]
fn heal_delivers_a_stale_request_before_the_next_one() {
    let faults: [fn(Sim); 4] = [
        |sim| _ = sim.isolate("db"),
        |sim| _ = sim.latency("test", "db", secs(100)),
        |sim| _ = sim.packet_loss("test", "db", 1.0),
        |sim| _ = sim.partition_one_way("test", "db"),
    ];
    for fault in faults {
        sim().run(async |sim| {
            let requests = recorder(sim);
            sleep(secs(1)).await;
            let mut stream = TcpStream::connect("db:80").await?;
            fault(sim);
            stream.write_all(b"stale\n").await?;
            sleep(secs(30)).await;
            sim.heal();
            call_without_timeout("db", "check").await?;
            assert_eq!(*requests.borrow(), ["stale", "check"]);
            Ok(())
        });
    }
}

/// Returns the status line that the client reads, and the number of requests that the server has handled.
async fn http_exchange(sim: Sim) -> Result<(String, u32)> {
    const REQUEST: &[u8] = b"POST /charge HTTP/1.1\r\n\r\n";
    let handled = Rc::new(Cell::new(0));
    let shared = handled.clone();
    sim.host("web", async move |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            if stream.read_exact(&mut [0; REQUEST.len()]).await.is_ok() {
                shared.set(shared.get() + 1);
                _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await;
            }
        }
    });
    sim.chaos("web", &[Chaos::HttpError]);
    let (mut stream, mut response) = (TcpStream::connect("web:80").await?, String::new());
    stream.write_all(REQUEST).await?;
    stream.read_to_string(&mut response).await?;
    sleep(secs(1)).await;
    Ok((response[..12].to_owned(), handled.get()))
}

#[test]
fn request_gets_a_503_before_or_after_its_effect() {
    for (pin, status, handled) in [
        ("no faults", 200, 1),
        ("answer 503 to the 1st message to web from test containing POST charge", 503, 0),
        ("send 503 in place of the 1st message from web to test", 503, 1),
    ] {
        let run = sim().schedule(pin).run(http_exchange);
        assert_eq!(run.value, (format!("HTTP/1.1 {status}"), handled), "{pin}");
    }
    let search = sim().try_search(async |sim| match http_exchange(sim).await? {
        (status, 1) if status.ends_with("503") => Err("charged, but refused".into()),
        _ => Ok(()),
    });
    assert!(search.unwrap_err().schedule().to_string().starts_with("send 503"));
    assert!(!Chaos::ANY.contains(&Chaos::HttpError) && Chaos::ANY.contains(&Chaos::DatabaseError));
}

#[test]
fn keep_going_tells_failures_with_one_message_apart_by_their_faults() {
    let search = sim().budget(30).keep_going().try_search(async |sim| {
        recorder(sim);
        sim.chaos("db", &[Chaos::HeldMessage, Chaos::Pause]);
        Ok(timeout(secs(2), call_without_timeout("db", "put")).await??)
    });
    let first = search.unwrap_err();
    let [second] = first.others() else { panic!("{first}") };
    assert_eq!(first.message, second.message);
}
