//! Journeys of etcd's users: puts and reads with an open-loop load.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness_env::{Env, Lock};
use tokio::time::{Instant, sleep, timeout};

use super::client_calls;
use super::client_history::ClientHistory;
use super::session::{Failure, Policy, Session};
use harness_checkers::durability::StoredValue;
use harness_checkers::linearizability::kv::Keys;
use harness_scenario::outcome::{self, FailureReason};
use harness_scenario::{EntryPoint, Journey};

/// One of so many values is larger than a sector, because a power loss tears only larger writes.
const LARGE_EVERY: u64 = 3;
const LARGE: usize = 1500;
/// The key that reads ask for.
const READ_KEY: &[u8] = b"lookup";

/// Sends requests until dropped.
///
/// # Errors
/// Never.
pub async fn run(
    env: Env,
    journey: Journey,
    endpoints: Vec<SocketAddr>,
    request_timeout: Duration,
    history: ClientHistory,
) -> Result<(), String> {
    run_with(env, journey, endpoints, request_timeout, history, Policy::default()).await
}

/// As [`run`], with another policy of its session.
pub(crate) async fn run_with(
    env: Env,
    journey: Journey,
    endpoints: Vec<SocketAddr>,
    request_timeout: Duration,
    history: ClientHistory,
    policy: Policy,
) -> Result<(), String> {
    let session = Session::with_policy(&env, &journey.name, &endpoints, request_timeout, policy);
    let mut gaps = env.rng("arrivals");
    let mean = Duration::from_secs_f64(1.0 / journey.rate);
    let requests = env.tasks();
    let name: Arc<str> = journey.name.as_str().into();
    let logged = Health::new();
    for n in 0u64.. {
        sleep(gaps.exponential(mean)).await;
        let (env, session, history, name) =
            (env.clone(), session.clone(), history.clone(), name.clone());
        let (entry, logged) = (journey.entry, logged.clone());
        requests.spawn(async move {
            let (began, wall) = (Instant::now(), env.wall());
            let result = timeout(request_timeout, send(&session, &history, &name, entry, n)).await;
            let result = result.unwrap_or_else(|_| Err(Failure::Unknown("no answer".to_owned())));
            let failure = result.as_ref().err().map(|failure| match failure {
                _ if began.elapsed() >= request_timeout => (FailureReason::TimedOut, ""),
                Failure::Refused(text) => (FailureReason::Refused, text.as_str()),
                // Other texts have addresses, and would each be a failure of their own.
                Failure::Unknown(text) if text.starts_with("etcdserver: ") => {
                    (FailureReason::Error, text.as_str())
                }
                Failure::Unknown(_) => (FailureReason::Error, "the connection fails"),
            });
            let failure =
                failure.map(|(why, text)| (outcome::Failure::at("etcd", why, text), String::new()));
            history.samples.record_result(&name, wall, env.wall(), failure);
            log_health_change(&name, result.err(), began, &mut logged.lock());
        });
    }
    Ok(())
}

/// The state of a journey as it was logged last.
pub(super) struct Health {
    is_well: bool,
    /// Requests that began earlier say nothing new, although they can end later.
    since: Instant,
}

impl Health {
    pub(super) fn new() -> Arc<Lock<Self>> {
        Arc::new(Lock::new(Health { is_well: true, since: Instant::now() }))
    }
}

/// Logs each time that a journey starts to fail or recovers.
pub(super) fn log_health_change(
    name: &str,
    failure: Option<Failure>,
    began: Instant,
    logged: &mut Health,
) {
    let (is_well, now) = (failure.is_none(), Instant::now());
    if is_well == logged.is_well || began < logged.since {
        return;
    }
    *logged = Health { is_well, since: if is_well { now } else { began } };
    match failure {
        Some(failure) => {
            let (text, after) = (failure.text(), (now - began).as_secs_f64());
            tracing::info!(kind = "journey.fails", "{name}: {text} after {after:.0} s");
        }
        None => tracing::info!(kind = "journey.well", "{name}: succeeds again"),
    }
}

async fn send(
    session: &Session,
    history: &ClientHistory,
    name: &Arc<str>,
    entry: EntryPoint,
    n: u64,
) -> Result<(), Failure> {
    let called = history.moment();
    if entry == EntryPoint::Write {
        let filler = if n.is_multiple_of(LARGE_EVERY) { LARGE } else { 0 };
        let (key, value) = (format!("{name}/{n}"), format!("{n}{}", ".".repeat(filler)));
        let request = client_calls::put(&Bytes::from(key.clone()), &Bytes::from(value.clone()));
        let answer = session.call(|client| async move { client.put(request).await }).await?;
        let revision = answer.header.map_or(0, |header| header.revision);
        history.record_revision(format!("put {key}"), called, revision, true);
        history.data().acknowledged.push((key, StoredValue { value, revision }));
        return Ok(());
    }
    let serializable = entry == EntryPoint::SerializableRead;
    let mut request = client_calls::range(&Keys::One(Bytes::from_static(READ_KEY)));
    request.serializable = serializable;
    let answer = session.call(|client| async move { client.range(request).await }).await?;
    if !serializable {
        let revision = answer.header.map_or(0, |header| header.revision);
        history.record_revision(
            format!("get {}", String::from_utf8_lossy(READ_KEY)),
            called,
            revision,
            false,
        );
    }
    Ok(())
}
