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
use crate::base::wording::info_with_detail;
use crate::record::samples::Samples;
use crate::record::telemetry::{self, Located};
use harness_checkers::durability::StoredValue;
use harness_checkers::linearizability::kv::Keys;
use harness_scenario::outcome::{self, FailureReason};
use harness_scenario::{EntryPoint, Journey};

/// One of so many values is larger than a sector, because a power loss tears only larger writes.
const LARGE_EVERY: u64 = 3;
const LARGE: usize = 1500;
/// The key that reads ask for.
const READ_KEY: &str = "lookup";

/// Sends requests until dropped.
///
/// # Errors
/// Never.
pub(crate) async fn run(
    env: Env,
    journey: Journey,
    endpoints: Vec<SocketAddr>,
    request_timeout: Duration,
    history: ClientHistory,
    policy: Policy,
) -> Result<(), String> {
    let session = Session::with_policy(&env, &journey.name, &endpoints, request_timeout, policy);
    let (name, samples): (Arc<str>, _) = (journey.name.as_str().into(), history.samples.clone());
    let entry = journey.entry;
    let request = |n| {
        let (session, history, name) = (session.clone(), history.clone(), name.clone());
        async move {
            let began = Instant::now();
            let result = timeout(request_timeout, send(&session, &history, &name, entry, n)).await;
            if session.relies_on_tcp() {
                let waited = began.elapsed();
                let silent = session.connected_endpoint().filter(|_| waited >= request_timeout);
                let member = silent.map(|index| format!("etcd-{}", index + 1));
                telemetry::silent_member(&name, member, waited.as_secs_f64());
            }
            let failure =
                result.unwrap_or_else(|_| Err(Failure::Unknown("no answer".to_owned()))).err()?;
            let (why, detail) = match &failure {
                _ if began.elapsed() >= request_timeout => (FailureReason::TimedOut, ""),
                Failure::Refused(text) => (FailureReason::Refused, text.as_str()),
                // Other texts have addresses, and would each be a failure of their own.
                Failure::Unknown(text) if text.starts_with("etcdserver: ") => {
                    (FailureReason::Error, text.as_str())
                }
                Failure::Unknown(_) => (FailureReason::Error, "the connection fails"),
            };
            Some((
                (outcome::Failure::at("etcd", why, detail), String::new()),
                failure.text().to_owned(),
            ))
        }
    };
    send_at_rate(&env, &journey, samples, request).await
}

/// Begins the numbered requests of a journey until dropped, and logs each time that it starts to fail or recovers.
/// A request returns its failure with a text for that log.
pub(super) async fn send_at_rate<F>(
    env: &Env,
    journey: &Journey,
    samples: Samples,
    request: impl Fn(u64) -> F,
) -> Result<(), String>
where
    F: Future<Output = Option<(Located, String)>> + Send + 'static,
{
    let (mut gaps, requests) = (env.rng("arrivals"), env.tasks());
    let name: Arc<str> = journey.name.as_str().into();
    // The state that was logged last, and the time before which requests say nothing new.
    let logged = Arc::new(Lock::new((true, Instant::now())));
    for n in 0..u64::MAX {
        sleep(gaps.exponential(Duration::from_secs_f64(1.0 / journey.rate))).await;
        let (env, samples, name) = (env.clone(), samples.clone(), name.clone());
        let (request, logged) = (request(n), logged.clone());
        requests.spawn(async move {
            let (began, wall) = (Instant::now(), env.wall());
            let (failure, text) = request.await.unzip();
            samples.record(&name, wall, env.wall(), failure);
            let ((was_well, since), after) = (&mut *logged.lock(), began.elapsed().as_secs_f64());
            if text.is_none() == *was_well || began < *since {
                return;
            }
            (*was_well, *since) = (text.is_none(), if *was_well { began } else { Instant::now() });
            match text {
                Some(text) => {
                    let detail = format!("{text} after {after:.0} s");
                    info_with_detail!(name, detail, kind = "journey.fails");
                }
                None => info_with_detail!(name, "succeeds again", kind = "journey.well"),
            }
        });
    }
    Ok(())
}

async fn send(
    session: &Session,
    history: &ClientHistory,
    name: &Arc<str>,
    entry: EntryPoint,
    n: u64,
) -> Result<(), Failure> {
    if entry == EntryPoint::Write {
        let called = history.moment();
        let filler = if n.is_multiple_of(LARGE_EVERY) { LARGE } else { 0 };
        let (key, value) = (format!("{name}/{n}"), format!("{n}{}", ".".repeat(filler)));
        let request = client_calls::put(&Bytes::from(key.clone()), &Bytes::from(value.clone()));
        let answer = session.call(|client| async move { client.put(request).await }).await?;
        let revision = answer.header.map_or(0, |header| header.revision);
        history.record_revision(format!("put {key}"), called, revision, true);
        history.data().acknowledged.push((key, StoredValue { value, revision }));
        return Ok(());
    }
    read(session, history, format!("get {READ_KEY}"), entry == EntryPoint::SerializableRead).await
}

/// Reads a key, and records the revision of a linearizable answer under the name `what`.
pub(super) async fn read(
    session: &Session,
    history: &ClientHistory,
    what: String,
    serializable: bool,
) -> Result<(), Failure> {
    let called = history.moment();
    let mut request = client_calls::range(&Keys::One(READ_KEY.into()));
    request.serializable = serializable;
    let answer = session.call(|client| async move { client.range(request).await }).await?;
    if !serializable {
        let revision = answer.header.map_or(0, |header| header.revision);
        history.record_revision(what, called, revision, false);
    }
    Ok(())
}
