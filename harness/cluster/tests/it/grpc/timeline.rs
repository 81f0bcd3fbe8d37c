//! The lines of gRPC in a report.

use anatomy_cluster::{Chaos, Etcd, Result, Sim, sim};
use tokio::time::sleep;

use super::{Books, Empty, Position, SECOND, client, entry};

/// Returns the messages of a failure's timeline, without their times.
fn messages(builder: anatomy_cluster::Builder, test: impl AsyncFn(Sim) -> Result + Sync) -> String {
    let failure = builder.try_run(async |sim| test(sim).await.and(Err::<(), _>("stop".into())));
    let report = failure.unwrap_err().to_string();
    let lines = report.lines().filter(|line| line.contains(" -> "));
    lines.map(|line| line.split_once("s   ").expect(line).1.to_owned() + "\n").collect()
}

#[test]
fn calls_show_their_messages_and_their_ends() {
    let text = messages(sim(), async |sim| {
        Books::default().start(sim);
        let mut ledger = client(true);
        ledger.debit(entry("ann")).await?;
        // Several pings pass meanwhile.
        sleep(30 * SECOND).await;
        ledger.import(vec![entry("b"), entry("c")]).await?;
        drop(ledger.follow(Position { index: 2 }).await?.get_mut().message().await?);
        sleep(SECOND).await;
        Ok(())
    });
    insta::assert_snapshot!(text, @r#"
    test -> ledger: bank.Ledger/Debit {1: "ann", 2: 1}
    ledger -> test: Debit: OK {1: 1}
    test -> ledger: bank.Ledger/Import {1: "b", 2: 1} {1: "c", 2: 1} (end)
    ledger -> test: Import: OK {1: 3}
    test -> ledger: bank.Ledger/Follow {1: 2}
    ledger -> test: Follow: {1: "c", 2: 1, 3: 2}
    test -> ledger: bank.Ledger/Follow RST_STREAM CANCEL
    "#);
}

#[test]
fn ping_shows_only_if_it_does_not_arrive() {
    let text = messages(sim(), async |sim| {
        Books::default().start(sim);
        let mut ledger = client(true);
        ledger.read(Empty {}).await?;
        sleep(15 * SECOND).await;
        sim.isolate("ledger");
        sleep(15 * SECOND).await;
        Ok(())
    });
    insta::assert_snapshot!(text, @r"
    test -> ledger: bank.Ledger/Read {}
    ledger -> test: Read: OK {}
    test -> ledger: PING (never read)
    ");
}

#[test]
fn etcd_shows_its_keys_and_errors() {
    use anatomy_cluster::etcd::proto::kv_client::KvClient;
    use anatomy_cluster::etcd::proto::{PutRequest, RangeRequest};
    let text = messages(sim().etcd(Etcd::members(1)), async |sim| {
        let mut kv = KvClient::new(anatomy_cluster::channel(&sim.env(), "etcd-1:2379"));
        let put = PutRequest { key: "balance".into(), value: "10".into(), ..Default::default() };
        kv.put(put.clone()).await?;
        kv.range(RangeRequest { key: "balance".into(), ..Default::default() }).await?;
        kv.put(PutRequest { lease: 7, ..put }).await.unwrap_err();
        Ok(())
    });
    insta::assert_snapshot!(text, @r"
    test -> etcd on etcd-1: etcdserverpb.Maintenance/Status {}
    etcd on etcd-1 -> test: Status: OK
    test -> etcd on etcd-1: etcdserverpb.KV/Put balance
    etcd on etcd-1 -> test: Put: OK
    test -> etcd on etcd-1: etcdserverpb.KV/Range balance
    etcd on etcd-1 -> test: Range: OK balance
    test -> etcd on etcd-1: etcdserverpb.KV/Put balance
    etcd on etcd-1 -> test: Put: NOT_FOUND: etcdserver: requested lease not found
    ");
}

/// The apiserver has connected long before the search looks at that connection.
#[test]
fn calls_between_the_mini_servers_are_places() {
    let search = sim().nodes(1).budget(3).search(async |sim| {
        sim.chaos("etcd", &[Chaos::GoAway]).only_at("etcdserverpb.KV/Txn");
        sleep(30 * SECOND).await;
        Ok(())
    });
    assert!(!search.to_string().contains("never had an effect"), "{search}");
}
