use anatomy_cluster::{Etcd, sim};

#[test]
fn etcd_survives_the_loss_of_its_leader() {
    let run = sim().etcd(Etcd::members(3)).run(async |sim| {
        sim.etcd().put("colour", "green").await?;
        sim.power_off(sim.etcd().leader().await?);
        sim.note("colour", sim.etcd().get("colour").await?);
        Ok(())
    });
    insta::assert_snapshot!(run, @r#"
    power off the etcd leader
    colour: Some("green")
    "#);
}
