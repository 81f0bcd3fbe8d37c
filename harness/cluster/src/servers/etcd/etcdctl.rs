//! The test's own etcd client.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::cluster::members;
use super::members::{CLIENT_PORT, Member, STATUS_TIMEOUT, connect};
use super::proto::{PutRequest, RangeRequest};
use super::{Client, Code};
use crate::hosts::target::Target;
use crate::hosts::user_code::user_code;
use crate::model::error::{Error, Result};
use crate::state::world;

/// Longer than a member's own timeout of 7 s, so that the member's error is reported.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// No attempt starts after this time.
const RETRY_PERIOD: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const STATUS_TIMEOUT_MAX: Duration = Duration::from_secs(5);

/// A simple etcd client for checking that the cluster works. See [`Sim::etcd`](crate::Sim::etcd).
///
/// It finds a responsive member and retries for 15 s, so a leader election does not cause an error. It
/// retries for longer if the [election timeout](super::Etcd::election_timeout) is raised.
#[derive(Debug)]
pub struct Etcdctl(());

impl Etcdctl {
    #[track_caller]
    pub(crate) fn new() -> Self {
        _ = members();
        Etcdctl(())
    }

    /// Returns the members' client URLs, such as `http://etcd-1:2379`, for your own etcd client.
    pub fn urls(&self) -> Vec<String> {
        let hosts = members().hosts();
        hosts.iter().map(|(host, _)| format!("http://{host}:{CLIENT_PORT}")).collect()
    }

    /// Writes a key.
    ///
    /// # Errors
    /// The last attempt's error. As in etcd, a write that timed out can still take effect.
    pub async fn put(&self, key: &str, value: &str) -> Result {
        let (key, value) = (key.to_owned().into(), value.to_owned().into());
        let request = &PutRequest { key, value, ..Default::default() };
        self.retry(|member| async move {
            self.connect(&member).put(request.clone()).await.map(drop).map_err(failed)
        })
        .await
    }

    /// Reads a key, linearizably.
    ///
    /// # Errors
    /// The last attempt's error, or the value is not UTF-8.
    pub async fn get(&self, key: &str) -> Result<Option<String>> {
        let request = &RangeRequest { key: key.to_owned().into(), ..Default::default() };
        let response = self
            .retry(|member| async move {
                self.connect(&member).range(request.clone()).await.map_err(failed)
            })
            .await?;
        Ok(response.kvs.first().map(|pair| String::from_utf8(pair.value.to_vec())).transpose()?)
    }

    /// Returns the current leader's host as a fault target.
    ///
    /// The log calls it `the etcd leader`, so that snapshots do not depend on who won the election.
    /// [`Sim::hosts`](crate::Sim::hosts) returns its name.
    ///
    /// # Errors
    /// No leader responds.
    pub async fn leader(&self) -> Result<Target> {
        let host = self.retry(|member| async move {
            if member.is_leader {
                Ok(member.host)
            } else {
                Err(unavailable("etcd has no reachable leader"))
            }
        });
        Ok(Target::from(host.await?).labelled("the etcd leader"))
    }

    pub(super) fn connect(&self, member: &Member) -> Client {
        connect(&user_code().env(), vec![(world().ip(&member.host), CLIENT_PORT).into()])
    }

    pub(super) async fn retry<T, F: Future<Output = Result<T>>>(
        &self,
        attempt: impl Fn(Member) -> F,
    ) -> Result<T> {
        // An election takes up to two timeouts, and can be repeated. Our own limits are for one of 1 s.
        let extra = 4 * members().election_timeout.saturating_sub(Duration::from_secs(1));
        let (env, deadline) = (user_code().env(), Instant::now() + RETRY_PERIOD + extra);
        let mut limit = STATUS_TIMEOUT;
        loop {
            let etcd = members();
            let result = match etcd.responsive(&env, world(), limit).await.into_iter().next() {
                Some(member) => timeout(REQUEST_TIMEOUT + extra, attempt(member)).await.ok(),
                None => None,
            };
            let result = result.unwrap_or_else(|| Err(unavailable("no response from etcd")));
            if result.is_ok() || Instant::now() >= deadline {
                return result;
            }
            limit = STATUS_TIMEOUT_MAX.min(limit * 2);
            sleep(RETRY_INTERVAL).await;
        }
    }
}

pub(super) fn failed(error: mini_etcd::client::Error) -> Error {
    Error::from(&error).with_grpc_code(error.code().unwrap_or(Code::Unavailable))
}

pub(super) fn unavailable(message: &str) -> Error {
    Error::from(message).with_grpc_code(Code::Unavailable)
}
