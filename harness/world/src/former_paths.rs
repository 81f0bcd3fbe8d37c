//! The paths and names that modules had up to release 0.2.0. Only other programs use them.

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
    pub use crate::run::director::DirectorState;
    pub use crate::run::kubernetes::run_scenario;
}

/// Runs a scenario without Kubernetes.
pub mod etcd_only {
    pub use crate::base::standalone as machines;
    pub use crate::clients::{
        client_calls, client_context, client_history, journeys, kv, lock, observers, reader,
        run_checkers, session, transfer, watcher,
    };
    pub use crate::run::standalone::run_scenario;
    pub use crate::steps::etcd_staff::{chaos, final_checks};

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
