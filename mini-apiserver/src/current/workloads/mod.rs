//! The controllers that create pods, and those that list them behind services, as in Kubernetes 1.35.
//!
//! Each controller compares the wanted state of an object with what its informers show, and sends
//! requests until both are equal. [`pods`] and the `plan` functions decide what to do without I/O.

mod context;
mod cron_job;
mod daemon_set;
mod deployment;
mod endpoints;
mod events;
mod job;
mod nodes;
mod pods;
mod replica_set;
mod revisions;
mod stateful_set;
pub(crate) mod template;

use std::convert::Infallible;

use harness_env::Env;

use crate::common::rest_client::Client;
use context::Context;

/// The number of controllers that [`run`] starts.
pub(crate) const CONTROLLERS: u32 = 8;

/// Runs the controllers forever.
pub async fn run(env: Env, client: Client) -> Infallible {
    let context = Context::start(&env, &client).await;
    deployment::start(&context);
    replica_set::start(&context);
    stateful_set::start(&context);
    daemon_set::start(&context);
    job::start(&context);
    cron_job::start(&context);
    endpoints::start(&context);
    nodes::start(&context);
    std::future::pending().await
}
