//! Nine etcd members in three zones survive the loss of a zone and one more member, but no more.

use anatomy_cluster::{Etcd, sim, zone};

#[test]
fn five_of_nine_members_serve_and_four_do_not() {
    let run = sim().etcd(Etcd::members(9).zones(3)).run(async |sim| {
        sim.power_off(zone("a"));
        sim.power_off("etcd-2");
        sim.note("five left", sim.etcd().put("balance", "100").await);
        sim.power_off(sim.etcd().leader().await?);
        sim.note("four left", sim.etcd().put("payment", "5").await);
        sim.power_on(zone("a"));
        sim.note("seven left", sim.etcd().get("balance").await);
        Ok(())
    });
    insta::assert_snapshot!(run, @r#"
    power off zone a
    power off etcd-2
    five left: Ok(())
    power off the etcd leader
    four left: Err(etcdserver: request timed out (Unavailable))
    power on zone a
    seven left: Ok(Some("100"))
    "#);
}

#[test]
fn acknowledged_write_survives_the_loss_of_any_zone() {
    sim().etcd(Etcd::members(9).zones(3)).sweep(0..3, async |sim| {
        for name in ["a", "b", "c"] {
            sim.etcd().put("next to fail", name).await?;
            sim.power_off(zone(name));
            assert_eq!(sim.etcd().get("next to fail").await?.as_deref(), Some(name));
            sim.power_on(zone(name));
        }
        Ok(())
    });
}
