//! A sweep finds a race between two etcd clients.

use std::{cell::RefCell, collections::BTreeSet, rc::Rc, time::Duration};

use anatomy_cluster::etcd::proto::{PutRequest, RangeRequest};
use anatomy_cluster::{Chaos, Etcd, Result, etcd, sim};
use tokio::time::sleep;

async fn next_ticket(client: &etcd::Client) -> Result<u8> {
    let read = client.range(RangeRequest { key: "last".into(), ..Default::default() }).await?;
    let ticket = read.kvs.first().map_or(0, |pair| pair.value[0]) + 1;
    sleep(Duration::from_millis(200)).await; // Simulates printing the ticket.
    let value = vec![ticket].into();
    client.put(PutRequest { key: "last".into(), value, ..Default::default() }).await?;
    Ok(ticket)
}

#[test]
#[should_panic = "issued twice"]
fn tickets_are_unique() {
    sim().etcd(Etcd::members(3)).sweep(0..50, async |sim| {
        let issued = Rc::new(RefCell::new(BTreeSet::new()));
        for name in ["alpha", "beta"] {
            let issued = issued.clone();
            sim.host(name, async move |env| {
                let client = etcd::client(&env);
                loop {
                    let ticket = next_ticket(&client).await?;
                    tracing::info!(ticket, "issued");
                    assert!(issued.borrow_mut().insert(ticket), "{ticket} was issued twice");
                    sleep(Duration::from_secs(4)).await;
                }
            });
            sleep(Duration::from_secs(2)).await;
        }
        sim.chaos(["alpha", "beta"], &[Chaos::Pause]);
        sleep(Duration::from_secs(60)).await;
        Ok(())
    });
}
