//! The etcd cluster and the test's client.

use std::time::Duration;

use anatomy_cluster::{Etcd, Sim, Target, sim, zone};

#[test]
fn members_are_spread_over_the_zones() {
    sim().etcd(Etcd::members(5).zones(3).version("3.2.9")).run(async |sim| {
        assert_eq!(sim.hosts(zone("a")), ["etcd-1", "etcd-4"]);
        assert_eq!(sim.hosts(zone("c")), ["etcd-3"]);
        sim.power_off([zone("a"), zone("b")]);
        assert!(sim.get("http://etcd:2379/version").await?.body().contains("3.2.9"));
        assert_eq!(sim.etcd().get("key").await.ok(), None);
        assert_eq!(
            sim.etcd().leader().await.unwrap_err().message(),
            "etcd has no reachable leader"
        );
        Ok(())
    });
}

#[test]
fn another_member_takes_over_from_a_lost_leader() {
    let faults: [fn(Sim, Target); 4] =
        [Sim::kill, Sim::pause, Sim::power_off, |sim, leader| _ = sim.isolate(leader)];
    for fault in faults {
        sim().etcd(Etcd::members(3)).sweep(0..3, async |sim| {
            let leader = sim.etcd().leader().await?;
            fault(sim, leader.clone());
            sim.etcd().put("key", "value").await?;
            assert_ne!(sim.etcd().leader().await?, leader);
            Ok(())
        });
    }
}

#[test]
fn client_works_over_a_slow_link_and_through_a_follower() {
    sim().etcd(Etcd::members(3)).run(async |sim| {
        sim.latency("test", "etcd", Duration::from_millis(400));
        sim.partition("test", sim.etcd().leader().await?);
        sim.etcd().put("key", "value").await?;
        assert_eq!(sim.etcd().get("key").await?.as_deref(), Some("value"));
        Ok(())
    });
}

/// Returns whether a write succeeds after `lost` have lost power.
fn survives(members: usize, lost: impl Into<Target>) -> bool {
    let lost = lost.into();
    let run = sim().etcd(Etcd::members(members).zones(3)).run(async |sim| {
        sim.etcd().put("before", "").await?;
        sim.power_off(&lost);
        Ok(sim.etcd().put("after", "").await.is_ok())
    });
    run.value
}

#[test]
fn nine_members_survive_the_loss_of_a_zone_and_one_member() {
    assert!(survives(9, zone("a")));
    assert!(survives(9, [zone("a"), "etcd-2".into()]));
}

#[test]
fn four_members_do_not_survive_the_loss_of_two() {
    assert!(!survives(4, zone("a")));
    assert!(survives(4, zone("b")));
}

#[test]
fn requests_without_a_quorum_time_out_after_seven_seconds() {
    use anatomy_cluster::etcd::proto::{PutRequest, kv_client::KvClient};

    sim().etcd(Etcd::members(9).zones(3)).run(async |sim| {
        sim.etcd().put("before", "").await?;
        sim.power_off([zone("a"), "etcd-2".into(), "etcd-3".into()]);
        assert!(sim.etcd().put("after", "").await.is_err());
        let (mut member, start) =
            (KvClient::new(anatomy_cluster::channel(&sim.env(), "etcd-5:2379")), sim.elapsed());
        let error =
            member.put(PutRequest { key: "x".into(), ..Default::default() }).await.unwrap_err();
        assert!(error.message().starts_with("etcdserver: request timed out"), "{error}");
        assert!((7.0..7.1).contains(&(sim.elapsed() - start).as_secs_f64()));
        Ok(())
    });
}

#[test]
fn cluster_grows_from_three_members_to_nine_and_loses_the_first_three() {
    sim().etcd(Etcd::members(3).zones(3)).sweep(0..2, async |sim| {
        sim.etcd().put("colour", "green").await?;
        for number in 4..=9 {
            assert_eq!(sim.etcd().add_member().await?, format!("etcd-{number}"));
        }
        assert_eq!(sim.hosts(anatomy_cluster::zone("a")), ["etcd-1", "etcd-4", "etcd-7"]);
        sim.etcd().remove_member(["etcd-1", "etcd-2", "etcd-3"]).await?;
        assert!(sim.etcd().remove_member("etcd-1").await.is_err());
        sim.restart("etcd");
        sim.kill(["etcd-4", "etcd-5"]);
        assert_eq!(sim.etcd().get("colour").await?.as_deref(), Some("green"));
        assert_eq!(sim.etcd().urls()[0], "http://etcd-4:2379");
        Ok(())
    });
}

#[test]
fn errors_have_a_grpc_code() {
    use anatomy_cluster::etcd::Code;
    sim().etcd(Etcd::members(3)).run(async |sim| {
        assert_eq!(
            sim.etcd().put("", "v").await.unwrap_err().grpc_code(),
            Some(Code::InvalidArgument)
        );
        sim.kill("etcd-1");
        assert_eq!(sim.etcd().add_member().await.unwrap_err().grpc_code(), Some(Code::Unavailable));
        sim.heal();
        assert_eq!(sim.etcd().add_member().await?, "etcd-4");
        sim.kill("etcd");
        assert_eq!(sim.etcd().get("k").await.unwrap_err().grpc_code(), Some(Code::Unavailable));
        Ok(())
    });
}
