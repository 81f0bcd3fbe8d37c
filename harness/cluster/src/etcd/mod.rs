//! The simulated etcd cluster and its clients.
//!
//! The members speak etcd's gRPC API on port 2379, so any etcd client works. Give it
//! [`Etcdctl::urls`]. The name `etcd-1` resolves to the first member, and `etcd` to all of them.

mod etcdctl;
mod members;
mod membership;

/// The requests and responses of etcd's API.
pub use anatomy_proto::etcdserverpb as proto;
pub use etcdctl::Etcdctl;
pub use members::Etcd;
pub use mini_etcd::client::{Client, Code};

use crate::{Env, Result, Sim};

/// Returns a model of etcd's Go client, with the behaviour and the bugs of the
/// [configured release](Etcd::client). It knows all members.
///
/// # Panics
/// If called outside a simulation that has etcd.
#[track_caller]
pub fn client(env: &Env) -> Client {
    let sim = Sim::current().expect("etcd::client can only be used inside sim()");
    let etcd = sim.etcd_config();
    let config = mini_etcd::client::Config {
        endpoints: etcd.endpoints(sim.world),
        generation: etcd.generation,
    };
    Client::new(env, &env.identity().process, config)
}

impl Sim {
    /// Returns a simple etcd client.
    ///
    /// # Panics
    /// If the simulation has no etcd.
    #[track_caller]
    pub fn etcd(self) -> Etcdctl {
        _ = self.etcd_config();
        Etcdctl { sim: self }
    }

    #[track_caller]
    pub(crate) fn etcd_config(self) -> Etcd {
        self.state()
            .etcd
            .borrow()
            .clone()
            .expect("this simulation has no etcd; add `.etcd(Etcd::members(3))`")
    }

    pub(crate) async fn start_etcd(self) -> Result {
        let Some(etcd) = self.state().config.etcd.clone() else { return Ok(()) };
        for (index, (host, _)) in etcd.hosts().into_iter().enumerate() {
            let etcd = etcd.clone();
            self.start_unit(&host, "etcd", move || etcd.start_member(self.world, index));
        }
        self.publish("etcd");
        self.etcd().leader().await.map(drop)
    }
}
