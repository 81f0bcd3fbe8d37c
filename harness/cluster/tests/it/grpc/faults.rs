//! What tonic's client and server see of each fault.

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::time::{sleep, timeout};

use super::{Books, Empty, Entry, Position, Reply, SECOND, client, entry};

const KINDS: &[Chaos] = &[Chaos::HttpError, Chaos::StreamReset, Chaos::GoAway, Chaos::HeldMessage];

fn code<T>(reply: Reply<T>) -> String {
    format!("{:?}", reply.map_or_else(|status| status.code(), |_| tonic::Code::Ok))
}

/// It needs several windows.
fn large(id: usize) -> Entry {
    entry(format!("{id}{}", "x".repeat(1_500_000)))
}

/// Returns the status of a debit, the entries after it, and the number of connections that have brought the server a call.
async fn debit(sim: Sim) -> Result<String> {
    let books = Books::default();
    books.start(sim);
    sim.chaos("ledger", KINDS);
    let mut ledger = client(false);
    let status = code(ledger.debit(entry("a")).await);
    sleep(SECOND).await;
    let total = ledger.read(Empty {}).await?.into_inner().amount;
    Ok(format!("{status}, {total} debited, {} connections", books.peers.lock().unwrap().len()))
}

#[test]
fn each_fault_leaves_the_next_call_intact() {
    let (request, reply) = ("to ledger from test", "from ledger to test");
    let outcome = |(action, message): (&str, &str)| {
        let pin = format!("{action} the 1st message {message} in bank.Ledger/Debit");
        let noun = if message == request { "request" } else { "reply" };
        format!("{action} the {noun}: {}\n", sim().schedule(&pin).run(debit).value)
    };
    let outcomes = [
        ("answer 503 to", request),
        ("send 503 in place of", reply),
        ("reset the stream at", request),
        ("reset the stream at", reply),
        ("reset the stream within", reply),
        ("send GOAWAY before", request),
        ("send GOAWAY after", request),
        ("send GOAWAY after", reply),
    ];
    insta::assert_snapshot!(outcomes.map(outcome).concat(), @r"
    answer 503 to the request: Unavailable, 0 debited, 1 connections
    send 503 in place of the reply: Unavailable, 1 debited, 1 connections
    reset the stream at the request: Unavailable, 0 debited, 1 connections
    reset the stream at the reply: Internal, 1 debited, 1 connections
    reset the stream within the reply: Internal, 1 debited, 1 connections
    send GOAWAY before the request: Internal, 0 debited, 1 connections
    send GOAWAY after the request: Ok, 1 debited, 2 connections
    send GOAWAY after the reply: Ok, 1 debited, 2 connections
    ");
}

/// grpc-go, grpcio and grpc-java repeat such a call by themselves, but only once.
#[test]
fn goaway_never_excludes_the_repeat_of_an_excluded_call() {
    let exclude = |nth| {
        format!("send GOAWAY before the {nth} message to ledger from test in bank.Ledger/Debit")
    };
    let result = sim().schedule(&["1st", "2nd"].map(exclude).join(";")).try_run(async |sim| {
        Books::default().start(sim);
        sim.chaos("ledger", KINDS);
        client(false).debit(entry("a")).await.unwrap_err();
        Ok(client(false).debit(entry("a")).await.map(drop)?)
    });
    let message = result.unwrap_err().message;
    assert!(message.contains("2nd message") && message.contains("did not occur"), "{message}");
}

/// Without credit for the dropped data, the connection's window would close for good.
#[test]
fn refused_uploads_leave_the_window_open() {
    let refuse =
        |nth| format!("answer 503 to the {nth} message to ledger from test in bank.Ledger/Debit");
    sim().schedule(&["1st", "2nd", "3rd"].map(refuse).join(";")).run(async |sim| {
        let books = Books::default();
        books.start(sim);
        let mut ledger = client(false);
        ledger.read(Empty {}).await?;
        sim.chaos("ledger", KINDS);
        for id in 0..3 {
            assert_eq!(code(ledger.debit(large(id)).await), "Unavailable");
        }
        timeout(SECOND, ledger.debit(large(3))).await??;
        assert_eq!((books.total(), books.peers.lock().unwrap().len()), (1, 1));
        Ok(())
    });
}

#[test]
fn held_window_updates_stop_an_upload_until_they_arrive() {
    let pin = "withhold the window updates from the 1st message from ledger to test in bank.Ledger/Import, for 5s";
    sim().schedule(pin).run(async |sim| {
        Books::default().start(sim);
        sim.chaos("ledger", &[Chaos::HeldMessage]);
        client(false).import(vec![large(0), large(1)]).await?;
        assert_eq!(sim.elapsed().as_secs(), 5);
        Ok(())
    });
}

/// The first call of a connection takes two writes, and a later one only one.
#[test]
fn pin_counts_messages_however_writes_divide_them() {
    let pin =
        "stall the stream at the 2nd message to ledger from test in bank.Ledger/Debit, for 5s";
    for reads in 0..2 {
        sim().schedule(pin).run(async |sim| {
            Books::default().start(sim);
            sim.chaos("ledger", KINDS);
            let mut ledger = client(false);
            for _ in 0..reads {
                ledger.read(Empty {}).await?;
            }
            for expected in [0, 5, 5] {
                ledger.debit(entry("a")).await?;
                assert_eq!(sim.elapsed().as_secs(), expected);
            }
            Ok(())
        });
    }
}

/// Any faults in any traffic: no side sees a broken protocol, and each confirmed call has had its effect.
#[test]
fn random_faults_never_break_the_protocol() {
    let builder = sim().fault_durations(SECOND / 100..=SECOND);
    builder.sweep(0..8, async |sim| {
        let books = Books::idempotent();
        books.start(sim);
        (0..8).for_each(|_| _ = sim.chaos("ledger", KINDS));
        let ledger = client(true);
        let check = |reply: Result<(), tonic::Status>| {
            let text = format!("{reply:?}");
            let errors = ["PROTOCOL_ERROR", "FLOW_CONTROL", "COMPRESSION", "FRAME_SIZE", "Library"];
            assert!(!errors.iter().any(|error| text.contains(error)), "{text}");
            reply.is_ok()
        };
        for round in 0..30 {
            let big = entry(format!("{round}{}", "x".repeat(70_000)));
            let debit = async { check(ledger.clone().debit(big.clone()).await.map(drop)) };
            let follow = async {
                let mut entries = ledger.clone().follow(Position { index: round / 2 }).await?;
                timeout(SECOND, entries.get_mut().message()).await.unwrap_or(Ok(None)).map(drop)
            };
            let (is_confirmed, followed) = tokio::join!(debit, follow);
            check(followed);
            assert!(
                !is_confirmed || books.entries.lock().unwrap().iter().any(|it| it.id == big.id)
            );
        }
        sim.heal();
        sim.eventually(5 * SECOND, async || Ok(ledger.clone().debit(large(0)).await.map(drop)?))
            .await
    });
}
