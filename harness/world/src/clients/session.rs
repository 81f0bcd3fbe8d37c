//! A connection to etcd that replaces its client after a failure.
//!
//! Clients of 2017 use a connection to a silent machine for two minutes before they dial again
//! (grpc-go 1.0 without keep-alive). Programs of that time created a new client after a failed
//! call. A [`Policy`] can keep the client instead.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_scenario::Request;
use mini_etcd::client::{Client, Config, Error, Generation, Pings};
use tokio::time::timeout;
use tonic::Code;

use crate::cluster::etcd_clients;

/// Why a call has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// etcd rejected the request: it had no effect.
    Refused(String),
    /// The request may have had an effect.
    Unknown(String),
}

impl Failure {
    /// The error text.
    pub fn text(&self) -> &str {
        match self {
            Failure::Refused(text) | Failure::Unknown(text) => text,
        }
    }

    fn of(error: &Error) -> Self {
        use Code::{FailedPrecondition, InvalidArgument, NotFound, OutOfRange, ResourceExhausted};
        match error {
            Error::Status(code, text) => {
                let refusals =
                    [FailedPrecondition, InvalidArgument, NotFound, OutOfRange, ResourceExhausted];
                let refused = refusals.contains(code) && text.starts_with("etcdserver: ");
                let text = text.clone();
                if refused { Failure::Refused(text) } else { Failure::Unknown(text) }
            }
            other => Failure::Unknown(other.to_string()),
        }
    }
}

/// How a session gets off a connection that does not answer.
#[derive(Clone, Copy, Default)]
pub(crate) struct Policy {
    /// Whether the client stays after a failed call.
    keeps_client: bool,
    pings: Option<Pings>,
}

impl Policy {
    /// Returns the policy of the journeys of a request.
    pub fn of(request: &Request) -> Self {
        let has_keepalive = etcd_clients::is_on(request, "etcd-keepalive") == Some(true);
        Policy {
            keeps_client: request.settings.level("failed-client") == "kept",
            pings: has_keepalive.then(|| etcd_clients::pings(request)),
        }
    }
}

/// A connection to etcd. Clones share its client.
#[derive(Clone)]
pub struct Session {
    env: Env,
    name: Arc<str>,
    endpoints: Arc<[SocketAddr]>,
    request_timeout: Duration,
    policy: Policy,
    client: Arc<Lock<(u64, Client)>>,
}

impl Session {
    /// A session with the members at `endpoints`. `name` keys its random streams.
    pub fn new(env: &Env, name: &str, endpoints: &[SocketAddr], request_timeout: Duration) -> Self {
        Session::with_policy(env, name, endpoints, request_timeout, Policy::default())
    }

    /// As [`Session::new`], with another policy.
    pub(crate) fn with_policy(
        env: &Env,
        name: &str,
        endpoints: &[SocketAddr],
        request_timeout: Duration,
        policy: Policy,
    ) -> Self {
        let client = Arc::new(Lock::new((0, client(env, name, 0, endpoints, policy))));
        let (name, endpoints) = (name.into(), endpoints.into());
        Session { env: env.clone(), name, endpoints, request_timeout, policy, client }
    }

    /// The current client with its number.
    pub fn client(&self) -> (u64, Client) {
        self.client.lock().clone()
    }

    /// Whether only TCP can get the session off a connection that does not answer.
    pub(crate) fn relies_on_tcp(&self) -> bool {
        self.policy.keeps_client && self.policy.pings.is_none()
    }

    /// Returns the index of the endpoint whose connection carries the calls.
    pub(crate) fn connected_endpoint(&self) -> Option<usize> {
        let pools = self.client().1.pools();
        let pool = pools.iter().find(|pool| pool.pinned && pool.connected)?;
        self.endpoints.iter().position(|endpoint| *endpoint == pool.endpoint)
    }

    /// Replaces the client `number`, unless it has been replaced already.
    pub fn replace_client(&self, number: u64) {
        let mut client = self.client.lock();
        if client.0 == number {
            let new = self::client(&self.env, &self.name, number + 1, &self.endpoints, self.policy);
            *client = (number + 1, new);
        }
    }

    /// Makes a call with the timeout of the session.
    ///
    /// # Errors
    /// See [`Failure`].
    pub async fn call<T, F>(&self, call: impl FnOnce(Client) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (number, client) = self.client();
        let failure = match timeout(self.request_timeout, call(client)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => Failure::of(&error),
            Err(_) => Failure::Unknown("no answer".to_owned()),
        };
        if matches!(failure, Failure::Unknown(_)) && !self.policy.keeps_client {
            self.replace_client(number);
        }
        Err(failure)
    }
}

fn client(env: &Env, name: &str, number: u64, endpoints: &[SocketAddr], policy: Policy) -> Client {
    let endpoints = endpoints.to_vec();
    let config = Config { endpoints, generation: Generation::Grpc105 };
    Client::with_pings(env, &format!("{name} {number}"), config, policy.pings)
}
