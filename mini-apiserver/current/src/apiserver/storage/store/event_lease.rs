//! The leases with which etcd deletes an Event an hour after its last write.
//!
//! Follows `storage/etcd3/lease_manager.go` in k8s.io/apiserver: the writes of a minute share a lease,
//! which lasts that much longer.

use std::time::Duration;

use harness_env::Lock;
use mini_apiserver_common::storage::etcd::{Etcd, EtcdError};
use tokio::time::Instant;

const PREFIX: &str = "/registry/events/";
/// `--event-ttl`.
const LIFETIME: Duration = Duration::from_hours(1);
/// `--lease-reuse-duration-seconds`.
const REUSE: Duration = Duration::from_secs(60);

/// The newest lease, and when it was requested.
#[derive(Default)]
pub struct EventLease(Lock<Option<(i64, Instant)>>);

impl EventLease {
    /// Returns the lease for a write of a key; 0 if it does not expire.
    pub async fn of(&self, etcd: &dyn Etcd, key: &str) -> Result<i64, EtcdError> {
        if !key.starts_with(PREFIX) {
            return Ok(0);
        }
        // No lock is held during the call, which can hang.
        let (newest, now) = (*self.0.lock(), Instant::now());
        if let Some((lease, _)) = newest.filter(|(_, since)| now < *since + REUSE) {
            return Ok(lease);
        }
        let lease = etcd.grant_lease(LIFETIME + REUSE).await?;
        *self.0.lock() = Some((lease, now));
        Ok(lease)
    }
}
