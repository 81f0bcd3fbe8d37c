//! The controllers that create pods, and those that list them behind services, as in Kubernetes 1.35.
//!
//! Each controller compares the wanted state of an object with what its informers show, and sends
//! requests until both are equal. [`pods`] and the `plan` functions decide what to do without I/O.

mod context;
mod cron_job;
mod daemon_set;
mod deployment;
mod endpoints;
mod ephemeral;
mod events;
mod index;
mod job;
mod nodes;
mod pod_garbage;
mod pods;
mod replica_set;
mod revisions;
mod stateful_set;
pub(crate) mod template;

use std::convert::Infallible;
use std::sync::Arc;

use harness_env::Env;
use mini_apiserver_common::rest_client::Client;

use super::selection::{Controller, Controllers};
use context::Context;

/// The number of clients of kube-controller-manager whose rate limits the one of [`run`] combines.
pub const CONTROLLERS: u32 = 8;

type Start = fn(&Arc<Context>);

/// The functions that start the controllers. One of them can serve several names.
const STARTS: [(&[Controller], Start); 11] = [
    (&[Controller::Deployment], deployment::start),
    (&[Controller::ReplicaSet], replica_set::start),
    (&[Controller::ReplicationController], replica_set::start_replication_controllers),
    (&[Controller::StatefulSet], stateful_set::start),
    (&[Controller::DaemonSet], daemon_set::start),
    (&[Controller::Job], job::start),
    (&[Controller::CronJob], cron_job::start),
    (
        &[Controller::Endpoints, Controller::EndpointSlice, Controller::EndpointSliceMirroring],
        endpoints::start,
    ),
    (&[Controller::NodeLifecycle], nodes::start),
    (&[Controller::EphemeralVolume], ephemeral::start),
    (&[Controller::PodGarbageCollector], pod_garbage::start),
];

/// Runs the controllers forever.
pub async fn run(env: Env, client: Client) -> Infallible {
    run_selected(env, client, Controllers::ALL).await
}

/// Runs those of the controllers that are in `selected`, forever.
pub async fn run_selected(env: Env, client: Client, selected: Controllers) -> Infallible {
    let starts = STARTS.iter().filter(|(names, _)| selected.has_any(names));
    let starts: Vec<Start> = starts.map(|(_, start)| *start).collect();
    if starts.is_empty() {
        std::future::pending::<Infallible>().await;
    }
    let context = Context::start(&env, &client, selected).await;
    starts.iter().for_each(|start| start(&context));
    std::future::pending().await
}
