//! The simulated etcd cluster and its clients.
//!
//! The members speak etcd's gRPC API on port 2379, so any etcd client works. Give it
//! [`Etcdctl::urls`]. The name `etcd-1` resolves to the first member, and `etcd` to all of them.

mod backup;
pub(crate) mod cluster;
mod etcdctl;
mod members;
mod membership;

/// The requests and responses of etcd's API.
pub use anatomy_proto::etcdserverpb as proto;
pub use backup::Backup;
pub use etcdctl::Etcdctl;
pub use members::Etcd;
pub use mini_etcd::client::{Client, Code};

use crate::state::{self, world};
use harness_env::Env;

/// Returns a model of etcd's Go client, with the behaviour and the bugs of the
/// [configured release](Etcd::client). It knows all members.
///
/// # Panics
/// If called outside a simulation that has etcd.
#[track_caller]
pub fn client(env: &Env) -> Client {
    assert!(state::is_active(), "etcd::client can only be used inside sim()");
    let etcd = cluster::members();
    let config = mini_etcd::client::Config {
        endpoints: etcd.endpoints(world()),
        generation: etcd.generation,
    };
    Client::new(env, &env.identity().process, config)
}
