//! Injects faults by hand: etcd survives the loss of its leader, but not of a second member.
//!
//! ```sh
//! cargo run -p anatomy-cluster --example leader_loss
//! ```

use anatomy_cluster::{Etcd, sim};

fn main() {
    let run = sim().etcd(Etcd::members(3)).run(async |sim| {
        sim.etcd().put("colour", "green").await?;

        sim.power_off(sim.etcd().leader().await?);
        sim.note("two members left", sim.etcd().put("colour", "blue").await);

        sim.power_off(sim.etcd().leader().await?);
        sim.note("one member left", sim.etcd().put("size", "large").await);

        sim.heal();
        sim.note("all members back", sim.etcd().get("colour").await);
        Ok(())
    });
    print!("{run}");
}
