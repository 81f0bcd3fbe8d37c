//! The timeout filter.
//!
//! Like the filter of 1.7, it answers the client but does not cancel the work: nothing in that
//! release cancels a call to etcd. Work that exceeds the limit moves to the executor and continues
//! there.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use harness_env::tasks::Executor as TaskExecutor;
use hyper::rt::Executor;

/// Runs work with a time limit.
#[derive(Clone)]
pub struct TimeoutRunner {
    executor: TaskExecutor,
    abandoned: Arc<AtomicUsize>,
}

impl TimeoutRunner {
    /// Creates a runner that continues abandoned work on `executor`.
    pub fn new(executor: TaskExecutor) -> Self {
        TimeoutRunner { executor, abandoned: Arc::default() }
    }

    /// Returns the number of abandoned tasks that have not finished.
    pub fn abandoned(&self) -> usize {
        self.abandoned.load(Ordering::Relaxed)
    }

    /// Returns the result of `work`, or `None` if it takes longer than `limit`.
    pub async fn run<T: Send + 'static>(
        &self,
        limit: Duration,
        work: Pin<Box<dyn Future<Output = T> + Send>>,
    ) -> Option<T> {
        let mut work = work;
        if let Ok(result) = tokio::time::timeout(limit, &mut work).await {
            return Some(result);
        }
        self.abandoned.fetch_add(1, Ordering::Relaxed);
        let abandoned = self.abandoned.clone();
        self.executor.execute(async move {
            work.await;
            abandoned.fetch_sub(1, Ordering::Relaxed);
        });
        None
    }
}
