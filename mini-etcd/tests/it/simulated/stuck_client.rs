//! Tests clients whose member vanishes, loses its peers or is not ready.

use std::time::Duration;

use anatomy_proto::etcdserverpb::{PutRequest, WatchCreateRequest};
use harness_env::Env;
use harness_sim::{Side, World};
use mini_etcd::client::{Client, Config, Generation, Options, Pings};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{client, client_addr, config, machine, put_somewhere, start};

const HOUR: Duration = Duration::from_hours(1);

/// Runs `test` with a client of three members, once they serve.
fn with_client<T, F>(
    generation: Generation,
    options: Options,
    test: impl FnOnce(World, Env, Client) -> F + Send + 'static,
) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let report = harness_sim::run(config(5, 3), move |world| async move {
        (0..3).for_each(|i| drop(start(&world, i, 3)));
        sleep(Duration::from_secs(5)).await;
        let endpoints = (0..3).map(|i| client_addr(&world, i)).collect();
        client(&world, move |env| async move {
            let etcd =
                Client::with_options(&env, "test", Config { endpoints, generation }, options);
            sleep(Duration::from_secs(1)).await;
            test(world, env, etcd).await
        })
        .await
    });
    report.result
}

/// Returns the member that gets the next call.
fn pinned(etcd: &Client) -> usize {
    etcd.pools().iter().position(|pool| pool.pinned).expect("an endpoint is up")
}

fn put() -> PutRequest {
    PutRequest { key: "k".into(), ..PutRequest::default() }
}

fn watch() -> WatchCreateRequest {
    WatchCreateRequest { key: "k".into(), start_revision: 1, ..WatchCreateRequest::default() }
}

fn keepalive() -> Options {
    let mut options = Options::default();
    options.pings =
        Some(Pings { interval: Duration::from_secs(30), timeout: Duration::from_secs(10) });
    options
}

/// Writes the key through another member than `lost`.
async fn put_elsewhere(world: World, env: &Env, lost: usize) {
    let other = [client_addr(&world, (lost + 1) % 3)];
    put_somewhere(env, &other, "k", HOUR).await.expect("two members have a quorum");
}

#[test]
fn idle_lease_stream_follows_the_pin_to_another_member() {
    let mut options = keepalive();
    options.idle_lease_stream = true;
    with_client(Generation::Grpc105, options, |world, _, etcd| async move {
        let first = pinned(&etcd);
        assert_eq!(etcd.pools()[first].active, 1);
        world.power_off(&machine(first));
        sleep(Duration::from_secs(60)).await;
        assert_ne!(pinned(&etcd), first);
        assert_eq!(etcd.pools()[pinned(&etcd)].active, 1);
    });
}

#[test]
fn write_to_a_vanished_member_waits_for_tcp_unless_the_client_pings() {
    let seconds = |options| {
        with_client(Generation::Grpc105, options, |world, _, etcd| async move {
            world.power_off(&machine(pinned(&etcd)));
            let began = Instant::now();
            while etcd.put(put()).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
            began.elapsed().as_secs()
        })
    };
    assert_eq!(seconds(Options::default()), 924);
    assert!((30..=40).contains(&seconds(keepalive())));
}

#[test]
fn idle_watch_on_a_vanished_member_stays_silent_unless_the_client_pings() {
    let gets_event = |options, within| {
        with_client(Generation::Grpc105, options, move |world, env, etcd| async move {
            let (mut events, lost) = (etcd.watch(watch()).await.unwrap(), pinned(&etcd));
            sleep(Duration::from_secs(1)).await;
            world.power_off(&machine(lost));
            put_elsewhere(world, &env, lost).await;
            matches!(timeout(within, events.next()).await, Ok(Some(Ok(_))))
        })
    };
    assert!(!gets_event(Options::default(), HOUR / 2));
    assert!(gets_event(keepalive(), Duration::from_secs(40)));
}

/// Cuts a member from the two others.
fn isolate(world: World, member: usize) {
    for other in (0..3).filter(|other| *other != member) {
        world.partition(Side::Machine(machine(member)), Side::Machine(machine(other)));
    }
}

#[test]
fn client_stays_pinned_to_a_partitioned_member_despite_its_pings() {
    with_client(Generation::Grpc175, keepalive(), |world, env, etcd| async move {
        let (mut events, lost) = (etcd.watch(watch()).await.unwrap(), pinned(&etcd));
        isolate(world, lost);
        put_elsewhere(world, &env, lost).await;
        assert!(timeout(Duration::from_mins(2), events.next()).await.is_err());
        let error = etcd.put(put()).await.unwrap_err().to_string();
        assert!(error.contains("request timed out"), "{error}");
        assert_eq!(pinned(&etcd), lost);
    });
}

#[test]
fn watch_that_requires_a_leader_leaves_a_partitioned_member_by_round_robin() {
    let mut options = keepalive();
    options.watches_require_leader = true;
    with_client(Generation::Grpc127, options, |world, env, etcd| async move {
        let lost = pinned(&etcd);
        let mut events = etcd.watch(watch()).await.unwrap();
        isolate(world, lost);
        put_elsewhere(world, &env, lost).await;
        let end = timeout(Duration::from_secs(6), events.next()).await.expect("the watch ends");
        assert!(end.unwrap().unwrap_err().to_string().contains("no leader"));
        let mut events = etcd.watch(watch()).await.expect("the next member has a leader");
        assert_eq!(events.next().await.unwrap().unwrap().events.len(), 1);
        // The member stays in the rotation.
        let mut failures = 0;
        for _ in 0..6 {
            failures += u32::from(etcd.put(put()).await.is_err());
        }
        assert_eq!(failures, 2);
    });
}

#[test]
fn round_robin_leaves_out_a_member_that_is_not_ready() {
    with_client(Generation::Grpc127, keepalive(), |world, _, etcd| async move {
        isolate(world, 0);
        world.power_off(&machine(0));
        world.power_on(&machine(0));
        start(&world, 0, 3);
        // The first call to the member ends its old connection.
        for _ in 0..3 {
            drop(etcd.put(put()).await);
        }
        sleep(Duration::from_secs(10)).await;
        for _ in 0..6 {
            etcd.put(put()).await.expect("a member that serves");
        }
    });
}
