//! Bugs that need a partial partition, a reset, a failed name lookup or a datagram fault.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::rc::Rc;

use anatomy_cluster::{Env, Result, Sim};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::Version::{self, Faulty, Fixed};
use super::process_faults::{minute_of_any_chaos, wait_until};
use super::{Shared, count, store};
use crate::lines::{call, read_line, retry, serve};
use crate::{millis, secs};

async fn bind() -> io::Result<UdpSocket> {
    UdpSocket::bind("0.0.0.0:9").await
}

/// Takes an address, so that a DNS failure does not act like a partition.
async fn send(socket: &UdpSocket, to: IpAddr, message: &str) {
    _ = socket.send_to(message.as_bytes(), (to, 9)).await;
}

async fn receive(socket: &UdpSocket) -> String {
    let mut buffer = [0; 64];
    loop {
        if let Ok((size, _)) = socket.recv_from(&mut buffer).await {
            return String::from_utf8_lossy(&buffer[..size]).into_owned();
        }
    }
}

/// Grants or extends a lease of 10 s for the node that the request names.
async fn witness(_: Env) -> Result {
    let holder = RefCell::new(String::new());
    let expiry = Cell::new(Instant::now());
    serve(async move |node| {
        let is_granted = *holder.borrow() == node || Instant::now() >= expiry.get();
        if is_granted {
            holder.replace(node);
            expiry.set(Instant::now() + secs(10));
        }
        is_granted.to_string()
    })
    .await
}

async fn may_lead(node: &str, version: Version) -> bool {
    version == Faulty || is_confirmed("witness", node).await
}

async fn is_confirmed(host: &str, request: &str) -> bool {
    call(host, request).await.is_ok_and(|response| response == "true")
}

/// The standby takes over when the primary's heartbeats stop. Only the fixed nodes ask a witness.
pub async fn failover_without_a_witness(sim: Sim, version: Version) -> Result {
    sim.host("witness", witness);
    sim.host("standby", async move |_| {
        let socket = bind().await?;
        let last_heartbeat = Rc::new(Cell::new(Instant::now()));
        let shared = last_heartbeat.clone();
        spawn_local(async move {
            loop {
                receive(&socket).await;
                shared.set(Instant::now());
            }
        });
        serve(async move |_| {
            let is_alone = last_heartbeat.get().elapsed() > secs(5);
            (is_alone && may_lead("standby", version).await).to_string()
        })
        .await
    });
    let standby = sim.ip("standby");
    sim.host("primary", async move |_| {
        let socket = bind().await?;
        spawn_local(async move {
            loop {
                send(&socket, standby, "heartbeat").await;
                sleep(secs(1)).await;
            }
        });
        serve(async move |_| may_lead("primary", version).await.to_string()).await
    });
    sim.host("client", async |_| {
        // One overlap is tolerated, because the standby only steps down at the next heartbeat.
        let mut overlaps = 0;
        loop {
            sleep(secs(3)).await;
            let primary_leads = is_confirmed("primary", "leader?").await;
            let standby_leads = is_confirmed("standby", "leader?").await;
            overlaps = if primary_leads && standby_leads { overlaps + 1 } else { 0 };
            assert!(overlaps < 2, "split brain: both nodes lead");
        }
    });
    minute_of_any_chaos(sim, ["primary", "standby"]).await;
    Ok(())
}

/// Sends its name as a heartbeat every second, and echoes each job to acknowledge it.
async fn work(name: &str, dispatcher: IpAddr) -> Result {
    let socket = bind().await?;
    loop {
        send(&socket, dispatcher, name).await;
        let next_heartbeat = Instant::now() + secs(1);
        while let Ok(job) = timeout_at(next_heartbeat, receive(&socket)).await {
            send(&socket, dispatcher, &job).await;
        }
    }
}

/// The faulty dispatcher uses the spare only when the worker's heartbeats stop, so it keeps
/// choosing a worker that can send but not receive.
pub async fn heartbeats_hide_an_unreachable_worker(sim: Sim, version: Version) -> Result {
    let dispatcher = sim.client("dispatcher", async move |_| {
        let socket = bind().await?;
        let mut last_heartbeat = Instant::now();
        for number in 0..15 {
            sleep(secs(3)).await;
            let job = format!("job {number}");
            let started = Instant::now();
            let mut is_done = false;
            while !is_done {
                assert!(started.elapsed() < secs(20), "{job} is stuck although the spare is idle");
                let is_silent = last_heartbeat.elapsed() > secs(8);
                let is_overdue = version == Fixed && started.elapsed() > secs(8);
                let host = if is_silent || is_overdue { "spare" } else { "worker" };
                send(&socket, sim.ip(host), &job).await;
                let next_attempt = Instant::now() + secs(1);
                while let Ok(message) = timeout_at(next_attempt, receive(&socket)).await {
                    is_done |= message == job;
                    if message == "worker" {
                        last_heartbeat = Instant::now();
                    }
                }
            }
        }
        Ok(())
    });
    let address = sim.ip("dispatcher");
    for name in ["worker", "spare"] {
        sim.host(name, async move |_| work(name, address).await);
    }
    minute_of_any_chaos(sim, "worker").await;
    dispatcher.await
}

/// Serves one connection, which starts in the database `default`. Each response is the boot ID.
async fn session(mut stream: TcpStream, boot: u64, rows: Shared<BTreeSet<String>>) -> Result {
    let mut database = "default".to_owned();
    loop {
        let request = read_line(&mut stream).await?;
        match request.split_once(' ') {
            Some(("select", name)) => database = name.to_owned(),
            Some(("insert", row)) => _ = rows.borrow_mut().insert(format!("{database} {row}")),
            _ => {}
        }
        stream.write_all(format!("{boot}\n").as_bytes()).await?;
    }
}

/// The timeout outlasts TCP's retransmissions, so that a partition does not end the connection.
async fn exchange(stream: &mut TcpStream, request: &str) -> io::Result<String> {
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    timeout(secs(150), read_line(stream)).await?
}

#[derive(Default)]
struct Importer {
    next_row: u32,
    configured_boot: Option<String>,
}

impl Importer {
    async fn connect_and_import(&mut self, version: Version) -> io::Result<()> {
        let mut stream = timeout(secs(2), TcpStream::connect("db:80")).await??;
        let boot = Some(exchange(&mut stream, "hello").await?);
        if version == Fixed || self.configured_boot != boot {
            exchange(&mut stream, "select orders").await?;
            self.configured_boot = boot;
        }
        while self.next_row < 15 {
            exchange(&mut stream, &format!("insert {}", self.next_row)).await?;
            self.next_row += 1;
            sleep(secs(3)).await;
        }
        Ok(())
    }
}

/// After a reconnect, the faulty client selects its database only if the server has restarted.
pub async fn reconnect_loses_the_session_state(sim: Sim, version: Version) -> Result {
    let rows = Shared::<BTreeSet<String>>::default();
    let shared = rows.clone();
    sim.host("db", async move |env| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (stream, _) = listener.accept().await?;
            spawn_local(session(stream, env.identity().incarnation, shared.clone()));
        }
    });
    let app = sim.client("app", async move |_| {
        let mut importer = Importer::default();
        while importer.connect_and_import(version).await.is_err() {
            sleep(secs(1)).await;
        }
        Ok(())
    });
    minute_of_any_chaos(sim, "db").await;
    app.await?;
    assert_eq!(count(&rows, "default"), 0, "rows were written to the wrong database");
    Ok(())
}

/// The faulty mailer retries network errors, but takes a failed lookup for an unknown domain.
pub async fn failed_lookup_treated_as_permanent(sim: Sim, version: Version) -> Result {
    const MAILS: usize = 12;
    let delivered = store(sim, "relay");
    let outbox = Rc::new(Cell::new(MAILS));
    let shared = outbox.clone();
    sim.host("mailer", async move |_| {
        while shared.get() > 0 {
            sleep(secs(4)).await;
            match lookup_host("relay:80").await.ok().and_then(|mut addresses| addresses.next()) {
                Some(relay) => {
                    retry(&relay.ip().to_string(), &format!("mail {}", shared.get())).await;
                }
                None if version == Fixed => continue,
                None => {}
            }
            shared.set(shared.get() - 1);
        }
        pending().await
    });
    minute_of_any_chaos(sim, "mailer").await;
    wait_until(sim, || outbox.get() == 0).await?;
    assert_eq!(count(&delivered, "mail"), MAILS, "a mail to a valid domain bounced");
    Ok(())
}

/// A meter sends each numbered reading once. Returns those that the collector has stored.
async fn collect_readings(sim: Sim, accepts: fn(&[u32], u32) -> bool) -> Vec<u32> {
    let readings = Shared::<Vec<u32>>::default();
    let shared = readings.clone();
    sim.host("collector", async move |_| {
        let socket = bind().await?;
        loop {
            let reading: u32 = receive(&socket).await.parse()?;
            if accepts(&shared.borrow(), reading) {
                shared.borrow_mut().push(reading);
            }
        }
    });
    let collector = sim.ip("collector");
    // The counter is outside the host, so that it survives restarts.
    let next = Cell::new(0_u32);
    sim.host("meter", async move |_| {
        let socket = bind().await?;
        loop {
            sleep(secs(3)).await;
            for _ in 0..3 {
                send(&socket, collector, &next.replace(next.get() + 1).to_string()).await;
                sleep(millis(200)).await;
            }
        }
    });
    minute_of_any_chaos(sim, ["meter", "collector"]).await;
    readings.take()
}

/// The faulty collector bills every datagram, because the meter never retransmits.
pub async fn duplicate_datagram_billed_twice(sim: Sim, version: Version) -> Result {
    let billed = match version {
        Faulty => collect_readings(sim, |_, _| true).await,
        Fixed => collect_readings(sim, |stored, reading| !stored.contains(&reading)).await,
    };
    assert_eq!(billed.len(), BTreeSet::from_iter(&billed).len(), "a reading was billed twice");
    Ok(())
}

/// The faulty collector drops duplicates, but takes any other datagram for the latest reading.
pub async fn late_datagram_replaces_a_newer_one(sim: Sim, version: Version) -> Result {
    let shown = match version {
        Faulty => collect_readings(sim, |stored, reading| !stored.contains(&reading)).await,
        Fixed => collect_readings(sim, |stored, reading| stored.last() < Some(&reading)).await,
    };
    assert!(shown.is_sorted(), "an old reading replaced a newer one");
    Ok(())
}
