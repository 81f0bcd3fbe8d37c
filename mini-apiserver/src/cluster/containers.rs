//! A container runtime without containers: every program starts at once and runs until it is stopped.
//! Those of Jobs end by themselves.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_env::host::BoxFuture;
use tokio::time::Instant;

use crate::common::kubelet::{Runtime, Sandbox};

/// How long the program of a Job runs.
const TASK_TIME: Duration = Duration::from_secs(1);

/// The running pods, by uid, and when their programs end.
#[derive(Clone, Default)]
pub struct Containers(Arc<Lock<BTreeMap<String, Option<Instant>>>>);

impl Runtime for Containers {
    fn start(&self, sandbox: Sandbox) -> BoxFuture<'static, Result<(), String>> {
        let end = sandbox.is_task.then(|| Instant::now() + TASK_TIME);
        self.0.lock().insert(sandbox.uid, end);
        Box::pin(std::future::ready(Ok(())))
    }

    fn stop(&self, uid: &str, _: Duration) -> BoxFuture<'static, ()> {
        self.0.lock().remove(uid);
        Box::pin(std::future::ready(()))
    }

    fn running(&self) -> Vec<String> {
        let mut running = self.0.lock();
        running.retain(|_, end| end.is_none_or(|end| end > Instant::now()));
        running.keys().cloned().collect()
    }
}
