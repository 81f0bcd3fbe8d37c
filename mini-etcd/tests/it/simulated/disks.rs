//! Full and failing disks: the member stops with an error that names the file, and restarts with
//! its data.

use std::time::Duration;

use harness_sim::Fault;

use super::cluster::{client, client_addr, config, launch, machine, of, put_somewhere, start};

const MEMBERS: usize = 3;

/// Runs a cluster in which the disk of member 0 has a fault. Returns the member's exit, and how
/// many of the pairs from before, during and after the fault it has after a restart.
fn broken(seed: u64, fault: impl Fn(String) -> Fault + Send + 'static) -> (String, usize) {
    let report = harness_sim::run(config(seed, MEMBERS), move |world| async move {
        let members: Vec<_> = (0..MEMBERS).map(|i| start(&world, i, MEMBERS)).collect();
        let addrs: Vec<_> = (0..MEMBERS).map(|i| client_addr(&world, i)).collect();
        let limit = Duration::from_secs(60);
        let puts = |keys: [&'static str; 2]| {
            let addrs = addrs.clone();
            client(&world, move |env| async move {
                for key in keys {
                    put_somewhere(&env, &addrs, key, limit).await.expect("two of three go on");
                }
            })
        };
        puts(["a", "b"]).await;
        let fault = world.begin(fault(machine(0)));
        puts(["c", "d"]).await;
        members[0].exited().await;
        let exit = format!("{:?}", members[0].exit());
        world.end(fault);
        start(&world, 0, MEMBERS);
        puts(["e", "f"]).await;
        let own = addrs[0];
        let kept = client(&world, move |env| async move {
            loop {
                if let Some(connection) = super::cluster::Connection::open(&env, own).await
                    && let Ok(response) = connection.all().await
                {
                    return response.kvs.len();
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
        (exit, kept.await)
    });
    report.result
}

#[test]
fn member_stops_on_a_full_disk_and_recovers() {
    let (exit, kept) = broken(1, |machine| Fault::FullDisk { machine });
    assert!(exit.contains(".wal") && exit.contains("no storage space"), "{exit}");
    assert_eq!(kept, 6);
}

#[test]
fn member_stops_on_a_failing_disk_and_recovers() {
    let (exit, kept) = broken(2, |machine| Fault::FailingDisk { machine });
    assert!(exit.contains(".wal"), "{exit}");
    assert_eq!(kept, 6);
}

#[test]
fn member_without_syncs_does_not_wait_for_a_slow_disk() {
    let by = Duration::from_millis(500);
    let put_takes = |unsafe_no_fsync| {
        let report = harness_sim::run(config(1, 1), move |world| async move {
            launch(&world, 0, mini_etcd::server::Config { unsafe_no_fsync, ..of(&world, 0, 1) });
            let (addrs, limit) = ([client_addr(&world, 0)], Duration::from_secs(60));
            let put = || {
                client(&world, move |env| async move {
                    put_somewhere(&env, &addrs, "a", limit).await.expect("it serves");
                })
            };
            put().await;
            world.begin(Fault::SlowDisk { machine: machine(0), by });
            let start = world.now();
            put().await;
            world.now() - start
        });
        report.result
    };
    assert!(put_takes(true) < by && put_takes(false) >= by);
}
