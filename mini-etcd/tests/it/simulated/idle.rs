//! The cost and the determinism of an idle cluster.

use std::time::Duration;

use super::cluster::{client, client_addr, config, put_somewhere, start};

#[test]
fn idle_cluster_holds_no_election_and_is_deterministic() {
    let once = || {
        harness_sim::run(config(5, 9), |world| async move {
            for i in 0..9 {
                start(&world, i, 9);
            }
            let addr = client_addr(&world, 0);
            let put = client(&world, move |env| async move {
                put_somewhere(&env, &[addr], "a", Duration::from_secs(30)).await
            });
            assert!(put.await.is_some());
            tokio::time::sleep(Duration::from_mins(10)).await;
        })
    };
    let first = once();
    // 8 followers, 10 heartbeats per second, one response each, and TCP acknowledgements.
    assert!(first.steps < 600 * 450, "{} steps in ten minutes", first.steps);
    let leaders = first.events.iter().filter(|event| event.kind == "etcd.leader").count();
    assert_eq!(leaders, 1, "only the initial election");
    assert_eq!(first.digest, once().digest);
}
