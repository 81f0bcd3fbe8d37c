//! Leader election of controller-managers and schedulers.
//!
//! Follows client-go `tools/leaderelection` as vendored by Kubernetes 1.7: the lock is an
//! annotation of an Endpoints object or ConfigMap in `kube-system`. The leader renews it every 2 s;
//! another candidate takes it after 15 s without a change, measured by the candidate's own clock.
//!
//! Requests have no timeout, and the leader checks its renew deadline of 10 s only between
//! attempts. A leader with a hanging request therefore keeps leading until the request returns
//! (fixed in client-go in 2018). Kubernetes 1.35 uses Lease objects, and its leader renews them
//! without reading them first and stops at the deadline.

mod lease;
mod record;

use std::time::Duration;

use harness_env::{Env, Rng};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

pub use record::Record;

use crate::rest_client::throttle::Throttle;
use crate::rest_client::{Client, Error, accessors};

/// `LeaseDuration`, `RenewDeadline` and `RetryPeriod` (defaults of
/// `pkg/client/leaderelection/leaderelection.go`, 1.7).
pub(crate) const LEASE_DURATION: Duration = Duration::from_secs(15);
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
const RETRY_PERIOD: Duration = Duration::from_secs(2);
/// A candidate waits between the retry period and this many times more (`JitterFactor`).
const JITTER: f64 = 1.2;
/// The annotation that contains the record.
const ANNOTATION: &str = "control-plane.alpha.kubernetes.io/leader";

/// The kind of object that holds the lock (`--leader-elect-resource-lock`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaderLock {
    /// A ConfigMap.
    ConfigMaps,
    /// An Endpoints object: the default of 1.7.
    #[default]
    Endpoints,
    /// A Lease: the default since 1.20.
    Leases,
}

impl LeaderLock {
    fn path(self) -> &'static str {
        match self {
            LeaderLock::Leases => "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases",
            LeaderLock::ConfigMaps => "/api/v1/namespaces/kube-system/configmaps",
            LeaderLock::Endpoints => "/api/v1/namespaces/kube-system/endpoints",
        }
    }

    fn kind(self) -> &'static str {
        match self {
            LeaderLock::Leases => "Lease",
            LeaderLock::ConfigMaps => "ConfigMap",
            LeaderLock::Endpoints => "Endpoints",
        }
    }

    fn read(self, object: &Value) -> Record {
        if self == LeaderLock::Leases {
            return lease::read(object);
        }
        let annotation =
            object.pointer("/metadata/annotations").and_then(|all| all.get(ANNOTATION));
        Record::from_text(annotation.and_then(Value::as_str).unwrap_or_default())
    }

    fn write(self, object: &mut Value, record: &Record) {
        if self == LeaderLock::Leases {
            return lease::write(object, record);
        }
        if !object["metadata"]["annotations"].is_object() {
            object["metadata"]["annotations"] = json!({});
        }
        object["metadata"]["annotations"][ANNOTATION] = record.to_text().into();
    }
}

/// Whether an object is a leader lock.
pub fn is_lock(object: &Value) -> bool {
    object.pointer("/metadata/annotations").is_some_and(|all| all.get(ANNOTATION).is_some())
}

/// The lease was lost. The real programs exit on this error and are restarted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{identity} lost the lease {lock}")]
pub struct LeaseLost {
    /// The former leader.
    pub identity: String,
    /// The name of the lock.
    pub lock: String,
}

/// A candidate.
pub struct Elector {
    env: Env,
    client: Client,
    kind: LeaderLock,
    name: String,
    identity: String,
    rng: Rng,
    observed: Option<(Record, Instant)>,
    /// The Lease after the last renewal.
    renewed: Option<Value>,
    throttle: Throttle,
}

impl Elector {
    /// Creates the candidate `identity` for the lock `name`.
    pub fn new(env: &Env, client: Client, kind: LeaderLock, name: &str, identity: &str) -> Self {
        Elector {
            env: env.clone(),
            client: match kind {
                // `NewFromKubeconfig` in `resourcelock`.
                LeaderLock::Leases => client.with_timeout(RENEW_DEADLINE / 2),
                _ => client,
            },
            kind,
            name: name.to_string(),
            identity: identity.to_string(),
            rng: env.rng(&format!("election {name}")),
            observed: None,
            renewed: None,
            throttle: Throttle::default(),
        }
    }

    /// Waits for the lease, then runs `work` until the lease is lost.
    ///
    /// # Errors
    /// [`LeaseLost`] when the lease is lost.
    pub async fn lead(mut self, work: impl Future<Output = ()> + Send) -> Result<(), LeaseLost> {
        let (name, identity) = (self.name.clone(), self.identity.clone());
        self.acquire().await;
        tracing::info!(
            kind = "leader.acquired", lock = %name, identity = %identity,
            "{identity} leads {name}"
        );
        tokio::select! {
            biased;
            () = self.renew() => {}
            () = work => {}
        }
        tracing::warn!(
            kind = "leader.lost", lock = %name, identity = %identity,
            "{identity} could not renew its lease and no longer leads {name}"
        );
        Err(LeaseLost { identity, lock: name })
    }

    async fn acquire(&mut self) {
        while !self.attempt().await {
            let jitter = RETRY_PERIOD.mul_f64(JITTER * self.rng.unit());
            tokio::time::sleep(RETRY_PERIOD + jitter).await;
        }
    }

    /// Returns when the lease could not be renewed within the renew deadline. Like Go's
    /// `wait.Poll`, it makes a last attempt at the deadline.
    async fn renew(&mut self) {
        loop {
            let deadline = Instant::now() + RENEW_DEADLINE;
            let mut tick = Instant::now();
            loop {
                // Skip ticks that passed during an attempt, like a Go ticker without a receiver.
                while tick <= Instant::now() {
                    tick += RETRY_PERIOD;
                }
                let last = tick >= deadline;
                tokio::time::sleep_until(tick.min(deadline)).await;
                let is_renewed = match self.kind {
                    LeaderLock::Leases => timeout_at(deadline, self.attempt()).await == Ok(true),
                    _ => self.attempt().await,
                };
                if is_renewed {
                    break;
                }
                if last {
                    return;
                }
            }
        }
    }

    async fn attempt(&mut self) -> bool {
        match self.try_acquire_or_renew().await {
            Ok(leads) => leads,
            Err(error) => {
                if let Some(times) = self.throttle.admit("election") {
                    tracing::info!(
                        kind = "leader.try-failed", lock = %self.name, identity = %self.identity, times,
                        %error, "{} cannot reach the lock {}: {error}", self.identity, self.name
                    );
                }
                false
            }
        }
    }

    async fn try_acquire_or_renew(&mut self) -> Result<bool, Error> {
        let (now, wall) = (Instant::now(), self.env.wall());
        let path = format!("{}/{}", self.kind.path(), self.name);
        if let (Some(mut object), Some((old, _))) = (self.renewed.take(), &self.observed)
            && let Some(record) = old.claim(&self.identity, wall, true)
        {
            self.kind.write(&mut object, &record);
            if let Ok(object) = self.client.update(&path, &object).await {
                self.observed = Some((record, now));
                self.renewed = Some(object);
                return Ok(true);
            }
        }
        let mut object = match self.client.get(&path).await {
            Ok(object) => object,
            Err(error) if error.is_not_found() => {
                let record = Record::first(&self.identity, wall);
                let mut object = json!({
                    "apiVersion": "v1",
                    "kind": self.kind.kind(),
                    "metadata": { "namespace": "kube-system", "name": self.name },
                });
                if self.kind == LeaderLock::Leases {
                    object["apiVersion"] = "coordination.k8s.io/v1".into();
                }
                self.kind.write(&mut object, &record);
                let created = self.client.create(self.kind.path(), &object).await?;
                self.observed = Some((record, now));
                self.renewed = (self.kind == LeaderLock::Leases).then_some(created);
                return Ok(true);
            }
            Err(error) => return Err(error),
        };
        let old = self.kind.read(&object);
        let seen_at = match &self.observed {
            Some((seen, at)) if *seen == old => *at,
            _ => {
                self.observed = Some((old.clone(), Instant::now()));
                Instant::now()
            }
        };
        let Some(record) = old.claim(&self.identity, wall, seen_at + LEASE_DURATION > now) else {
            return Ok(false);
        };
        self.kind.write(&mut object, &record);
        assert!(!accessors::resource_version(&object).is_empty(), "updates must be conditional");
        let updated = self.client.update(&path, &object).await?;
        self.observed = Some((record, now));
        self.renewed = (self.kind == LeaderLock::Leases).then_some(updated);
        Ok(true)
    }
}

/// Formats a time as the API does: RFC 3339, whole seconds, UTC.
pub fn format_time(wall: harness_env::WallTime) -> String {
    let time = jiff::Timestamp::from_second(wall.unix()).unwrap_or(jiff::Timestamp::UNIX_EPOCH);
    time.to_string()
}
