//! Bugs that need at most one fault.

use std::cell::Cell;
use std::future::pending;
use std::rc::Rc;

use anatomy_cluster::etcd::proto::{PutRequest, RequestOp, TxnRequest, request_op};
use anatomy_cluster::{Env, Open, Result, Sim, etcd};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use super::Version::{self, Faulty, Fixed};
use super::{Shared, count, minute_of_chaos, store};
use crate::lines::{call, call_without_timeout, retry, serve};
use crate::{millis, secs};

pub async fn transfers(env: Env, version: Version) -> Result {
    let client = etcd::client(&env);
    for number in 0..10 {
        let id = format!("{}-{number}", env.identity().incarnation);
        let puts = ["debit", "credit"].map(|kind| {
            let put = PutRequest { key: format!("{kind}/{id}").into(), ..Default::default() };
            RequestOp { request: Some(request_op::Request::RequestPut(put)) }
        });
        for batch in puts.chunks(if version == Fixed { 2 } else { 1 }) {
            let request = TxnRequest { success: batch.to_vec(), ..Default::default() };
            while client.txn(request.clone()).await.is_err() {
                sleep(secs(1)).await;
            }
        }
        sleep(secs(5)).await;
    }
    pending().await
}

pub async fn transfer_without_transaction(sim: Sim, version: Version) -> Result {
    sim.host("bank", async move |env| transfers(env, version).await);
    minute_of_chaos(sim, "bank").await;
    // Lets TCP's retransmissions and the last transfers finish.
    sleep(secs(150)).await;
    let all =
        etcd::proto::RangeRequest { key: "a".into(), range_end: "z".into(), ..Default::default() };
    let keys = etcd::client(&sim.env()).range(all).await?.kvs;
    assert_eq!(2 * keys.iter().filter(|it| it.key.starts_with(b"debit")).count(), keys.len());
    Ok(())
}

pub async fn retry_without_idempotency_key(sim: Sim, version: Version) -> Result {
    let charges = store(sim, "payments");
    sim.host("shop", async move |_| {
        for order in 0..10 {
            let mut key = 0;
            while call("payments", &format!("charge {order} {key}")).await.is_err() {
                key += u32::from(version == Faulty);
                sleep(secs(1)).await;
            }
            sleep(secs(5)).await;
        }
        pending().await
    });
    minute_of_chaos(sim, "payments").await;
    assert!((0..10).all(|order| count(&charges, &format!("charge {order}")) <= 1));
    Ok(())
}

pub async fn acknowledgement_before_sync(sim: Sim, version: Version) -> Result {
    let acknowledged = Rc::new(Cell::new(0));
    let promised = acknowledged.clone();
    sim.host("db", async move |env| {
        env.disk().create_dir_all("data".as_ref()).await?;
        let log = env.disk().open("data/log".as_ref(), Open::OrCreate).await?;
        env.disk().sync_dir("data".as_ref()).await?;
        let expected = promised.get();
        assert!(log.len().await? >= expected, "an acknowledged write is lost");
        serve(async move |_| {
            // The disk may be failing or full.
            let size = loop {
                match log.len().await {
                    Ok(size) => break size,
                    Err(_) => sleep(secs(1)).await,
                }
            };
            while log.write_at(size, b"x").await.is_err() {
                sleep(secs(1)).await;
            }
            let log = log.clone();
            let group_commit = tokio::spawn(async move {
                sleep(millis(10)).await;
                while log.sync().await.is_err() {
                    sleep(secs(1)).await;
                }
            });
            if version == Fixed {
                _ = group_commit.await;
            }
            (size + 1).to_string()
        })
        .await
    });
    sim.host("app", async move |_| {
        loop {
            sleep(secs(5)).await;
            acknowledged.set(retry("db", "append").await.parse()?);
        }
    });
    minute_of_chaos(sim, "db").await;
    Ok(())
}

pub async fn lease_without_fencing(sim: Sim, version: Version) -> Result {
    sim.host("locks", async |_| {
        let token = Cell::new(0);
        let expiry = Cell::new(Instant::now());
        serve(async move |_| match Instant::now() >= expiry.get() {
            true => {
                expiry.set(Instant::now() + secs(10));
                token.replace(token.get() + 1).to_string()
            }
            false => "busy".to_owned(),
        })
        .await
    });
    let writes = Shared::<Vec<u32>>::default();
    let shared = writes.clone();
    sim.host("storage", async move |_| {
        let writes = shared.clone();
        serve(async move |request| {
            let token = request.parse().unwrap();
            if version == Faulty || writes.borrow().last() <= Some(&token) {
                writes.borrow_mut().push(token);
            }
            request
        })
        .await
    });
    for name in ["a", "b"] {
        sim.host(name, async |_| {
            loop {
                if let Some(token) = call("locks", "acquire").await.ok().filter(|it| it != "busy") {
                    _ = call("storage", &token).await;
                }
                sleep(secs(2)).await;
            }
        });
    }
    minute_of_chaos(sim, ["a", "b"]).await;
    assert!(writes.borrow().is_sorted());
    Ok(())
}

pub async fn request_without_timeout(sim: Sim, version: Version) -> Result {
    sim.host("config", crate::lines::echo);
    let refreshed = Rc::new(Cell::new(secs(0)));
    let shared = refreshed.clone();
    sim.host("app", async move |_| {
        let limit = secs(if version == Fixed { 2 } else { u32::MAX.into() });
        loop {
            if let Ok(Ok(_)) = timeout(limit, call_without_timeout("config", "get")).await {
                shared.set(sim.elapsed());
            }
            sleep(secs(5)).await;
        }
    });
    minute_of_chaos(sim, "config").await;
    sleep(secs(120)).await;
    assert!(refreshed.get() > secs(60), "the app no longer refreshes");
    Ok(())
}

/// The heartbeats outnumber the interesting requests.
pub async fn offset_committed_before_processing(sim: Sim, version: Version) -> Result {
    let facts = store(sim, "broker");
    sim.host("consumer", async move |_| {
        tokio::spawn(async {
            loop {
                _ = call("broker", "heartbeat").await;
                sleep(millis(500)).await;
            }
        });
        loop {
            sleep(secs(20)).await;
            let next = retry("broker", "commit?").await;
            let steps = if version == Fixed { ["result", "commit"] } else { ["commit", "result"] };
            for step in steps {
                retry("broker", &format!("{step} {next}")).await;
            }
        }
    });
    minute_of_chaos(sim, "consumer").await;
    sim.eventually(secs(1), async || {
        Ok((count(&facts, "result") >= count(&facts, "commit")).ok_or("a message was skipped")?)
    })
    .await
}

pub async fn one_read_per_message(sim: Sim, version: Version) -> Result {
    const SIZE: usize = 8000;
    sim.host("server", async |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            _ = listener.accept().await?.0.write_all(&[1; SIZE]).await;
        }
    });
    sim.host("app", async move |_| {
        loop {
            sleep(secs(5)).await;
            let Ok(mut stream) = TcpStream::connect("server:80").await else { continue };
            let message = &mut [0; SIZE];
            let read = if version == Fixed {
                stream.read_exact(message).await
            } else {
                stream.read(message).await
            };
            std::assert_matches!(read, Ok(0 | SIZE) | Err(_), "incomplete message");
        }
    });
    minute_of_chaos(sim, "server").await;
    Ok(())
}
