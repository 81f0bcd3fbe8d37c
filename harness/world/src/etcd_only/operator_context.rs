//! The state that operators, random faults and final checks share.

use std::sync::Arc;

use harness_sim::World;

use super::client_history::ClientHistory;
use super::machines::Machines;
use crate::etcd::Etcd;
use crate::faults::FaultInjector;

/// Shared state of all operators.
#[derive(Clone)]
pub struct OperatorContext {
    /// The simulated world.
    pub world: World,
    /// All machines and addresses.
    pub machines: Arc<Machines>,
    /// The etcd cluster.
    pub etcd: Arc<Etcd>,
    /// Injects the faults of the scenario.
    pub faults: FaultInjector,
    /// The history of the clients.
    pub history: ClientHistory,
    /// Held by an operator that removes unresponsive members.
    pub changing: Arc<tokio::sync::Mutex<()>>,
    /// Each running action other than a fault has a read lock, so that the final checks can wait for them.
    pub acting: Arc<tokio::sync::RwLock<()>>,
}
