//! Limits the number of requests in flight.
//!
//! Reads and writes have separate limits; watches are not limited (kubernetes 1.7.8
//! pkg/server/filters/maxinflight.go). At the limit, a request is rejected at once. A permit is
//! held until the client has its response: 400 reads that hang for 60 s block all other reads,
//! whatever their resource.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A limit and the number of requests that count against it.
#[derive(Clone, Debug)]
pub struct InFlightLimit {
    in_use: Arc<AtomicUsize>,
    limit: usize,
}

impl InFlightLimit {
    /// Creates a limit; 0 is unlimited.
    pub fn new(limit: usize) -> Self {
        InFlightLimit { in_use: Arc::default(), limit }
    }

    /// Returns a permit, or `None` at the limit.
    pub fn acquire(&self) -> Option<InFlightPermit> {
        if self.limit != 0 && self.count() >= self.limit {
            return None;
        }
        self.in_use.fetch_add(1, Ordering::Relaxed);
        Some(InFlightPermit(self.in_use.clone()))
    }

    /// Returns the number of requests in flight.
    pub fn count(&self) -> usize {
        self.in_use.load(Ordering::Relaxed)
    }
}

/// The right to process one request. Dropping it releases the right.
#[derive(Debug)]
pub struct InFlightPermit(Arc<AtomicUsize>);

impl Drop for InFlightPermit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
