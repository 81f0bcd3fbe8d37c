//! The paths and names that modules had up to release 0.2.0. Only other programs use them.

use harness_scenario::Request;
use harness_sim::World;

pub use crate::base::{retry, topology, unit};
pub use crate::cluster::{balancer, control_plane, etcd, nodes};
#[doc(hidden)]
pub use crate::record::telemetry;
pub use crate::record::{
    causal_chain, injected_faults, leaders, quota_pools, samples, stop_condition, timeline,
};
pub use crate::services::{
    external_systems, generated_objects as manifests, simulated_images as images,
};
pub use crate::steps::faults;

/// The simulated services and their users.
pub mod bank {
    pub use crate::base::http;
    pub use crate::services::payments::{card_network, data_centre, database, journal, payment};
    pub use crate::services::{
        Entries, client_history, customers, health_check, journeys_from, metrics, monitor, service,
    };
}

/// Runs a scenario with Kubernetes.
pub mod director {
    use super::*;
    pub use crate::run::director::DirectorState;

    /// Runs the scenario of a request, whose members of etcd are simulated.
    ///
    /// # Errors
    /// The cluster cannot be built.
    pub async fn run_scenario(
        world: World,
        request: &Request,
        topology: std::sync::Arc<topology::Topology>,
        external: external_systems::ExternalSystems,
    ) -> Result<DirectorState, String> {
        let images = crate::programs::pods::find(&request.scenario)?;
        let stop = crate::run::stop::Stop::new(request, None);
        let run = crate::run::kubernetes::run(
            world,
            (request, &stop),
            (topology, external),
            images,
            None,
        );
        run.await.map_err(|error| error.to_string())
    }
}

/// Runs a scenario without Kubernetes.
pub mod etcd_only {
    pub use crate::base::standalone as machines;
    pub use crate::clients::{
        client_calls, client_context, client_history, journeys, kv, lock, observers, reader,
        run_checkers, session, transfer, watcher,
    };
    pub use crate::steps::etcd_staff::{chaos, final_checks};

    /// Runs the scenario of a request, without real programs.
    ///
    /// # Errors
    /// The version of etcd is unknown.
    pub async fn run_scenario(
        world: super::World,
        request: &super::Request,
        machines: machines::Machines,
    ) -> Result<crate::SimulatedRun, String> {
        let stop = crate::run::stop::Stop::new(request, None);
        crate::run::standalone::run(world, (request, &stop), machines, None).await
    }

    /// The state that the staff of etcd share.
    pub mod operator_context {
        pub use crate::steps::etcd_staff::StaffContext as OperatorContext;
    }

    /// The staff of etcd.
    pub mod operators {
        pub use crate::steps::etcd_staff::EtcdStaff as EtcdOperator;
    }
}

/// The staff of a cluster with Kubernetes.
pub mod operators {
    pub use crate::steps::staff::{
        ClusterStaff as BankOperator, Machines, StaffContext as OperatorContext,
    };
}

/// Runs due steps.
pub mod step_runner {
    pub use crate::steps::runner::{ScheduledStep, Staff as Operator, StepLog, StepRunner};
}
