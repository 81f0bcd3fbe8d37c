//! Loss of a zone in etcd clusters of three, four and nine members.

use std::net::SocketAddr;
use std::time::Duration;

use anatomy::sim::{Sim, etcd};
use anatomy::{Etcd, sim, zone};
use mini_etcd::server::InitialState;
use tokio::time::{Instant, sleep};

use crate::etcd_cluster::{Member, Session, config, run_member};

/// The client waits up to two minutes between its attempts to connect (grpc-go 1.0).
const RECONNECT: Duration = Duration::from_mins(3);

/// Runs `test` on a cluster in three zones. `sweep` also checks that the run is deterministic.
fn run(size: usize, test: impl AsyncFn(Sim, Session, Vec<Member>) + Sync) {
    sim().etcd(Etcd::members(size).zones(3).version("3.2.9")).sweep(7..8, async |sim| {
        let list = etcd::client(&sim.env()).member_list().await?;
        let mut members = Vec::new();
        for member in list.members {
            let peer: SocketAddr = member.peer_ur_ls[0].trim_start_matches("http://").parse()?;
            members.push(Member { name: member.name, zone: String::new(), ip: peer.ip() });
        }
        test(sim, Session::new(&sim.env(), &members), members).await;
        Ok(())
    });
}

async fn keys(session: &Session, member: &str, is_serializable: bool) -> String {
    match session.pairs(member, is_serializable).await {
        Ok(pairs) => Vec::from_iter(pairs.into_iter().map(|(key, ..)| key)).join(" "),
        Err(error) => error,
    }
}

async fn assert_write_times_out(session: &Session, member: &str) {
    // The leader needs time to notice the lost quorum.
    sleep(Duration::from_secs(5)).await;
    let start = Instant::now();
    let error = session.put(member, "x").await.unwrap_err();
    assert_eq!(error.to_string(), "etcdserver: request timed out (Unavailable)");
    assert_eq!(start.elapsed().as_secs(), 7);
}

#[test]
fn nine_members_accept_writes_with_five_left_but_not_with_three() {
    run(9, async |sim, mut session, _| {
        assert_eq!(session.create("first", "").await, 2);
        sim.power_off(zone("a"));
        assert_eq!(session.create("second", "").await, 3);
        sim.power_off("etcd-2");
        assert_eq!(session.create("third", "").await, 4);

        sim.power_off(zone("b"));
        assert_write_times_out(&session, "etcd-3").await;
        assert_eq!(keys(&session, "etcd-3", false).await, "no answer");
        assert_eq!(keys(&session, "etcd-3", true).await, "first second third");

        sim.power_on([zone("a"), zone("b")]);
        assert_eq!(session.create("fourth", "").await, 5);
        sleep(RECONNECT).await;
        for member in ["etcd-1", "etcd-2", "etcd-3"] {
            assert_eq!(keys(&session, member, false).await, "first fourth second third");
        }
    });
}

#[test]
fn four_members_lose_quorum_with_the_zone_of_two() {
    run(3, async |sim, mut session, members| {
        assert_eq!(session.create("first", "").await, 2);
        // etcd refuses a new member until all members have been connected for 5 s.
        sleep(Duration::from_secs(10)).await;
        sim.host_in("a", "fourth", async move |env| {
            let mut all = members.clone();
            all.push(Member { name: "fourth".into(), zone: "a".into(), ip: env.ip() });
            if env.identity().incarnation == 0 {
                let url = format!("http://{}", all[3].peer_addr());
                assert_eq!(etcd::client(&env).member_add(vec![url]).await?.members.len(), 4);
            }
            let mut config = config(&all[3], &all);
            config.initial_state = InitialState::Existing;
            Ok(run_member(env, config).await?)
        });
        sleep(Duration::from_secs(10)).await;
        assert_eq!(session.create("second", "").await, 3);

        sim.power_off(zone("a"));
        assert_write_times_out(&session, "etcd-2").await;

        sim.power_on(zone("a"));
        assert_eq!(session.create("third", "").await, 4);
        assert_eq!(keys(&session, "etcd-2", false).await, "first second third");
    });
}

#[test]
fn three_members_in_three_zones_accept_writes_without_one_zone() {
    run(3, async |sim, mut session, _| {
        assert_eq!(session.create("first", "").await, 2);
        sim.power_off(zone("a"));
        assert_eq!(session.create("second", "").await, 3);

        sim.power_off(zone("b"));
        assert_write_times_out(&session, "etcd-3").await;

        sim.power_on([zone("a"), zone("b")]);
        assert_eq!(session.create("third", "").await, 4);
        sleep(RECONNECT).await;
        assert_eq!(keys(&session, "etcd-1", false).await, "first second third");
    });
}
