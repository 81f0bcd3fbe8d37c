//! The KV workload: clients that put, read, delete and compare a few keys, one operation at a time.

use bytes::Bytes;
use harness_env::Rng;
use tokio::time::sleep;

use super::client_calls;
use super::client_context::ClientContext;
use super::client_history::ClientHistory;
use super::session::{Failure, Session};
use harness_checkers::linearizability::Outcome;
use harness_checkers::linearizability::kv::{Answer, Compare, Keys, Reply, Request, Step};

/// The number of keys: few, so that clients conflict.
const KEYS: u64 = 8;

/// Runs until dropped.
///
/// # Errors
/// Never.
pub async fn run(context: ClientContext) -> Result<(), String> {
    let session = context.session("kv");
    let ClientContext { env, number, pause, history, .. } = context;
    let mut rng = env.rng("operations");
    let mut seen: [Option<Bytes>; KEYS as usize] = Default::default();
    for n in 0..u64::MAX {
        sleep(rng.exponential(pause)).await;
        let key = rng.below(KEYS);
        let request = request(&mut rng, key, &seen, &format!("c{number}-{n}"));
        let answer = send(&session, &history, number, &request).await;
        if let Ok(Answer { replies, .. }) = answer
            && let Some(Reply::Got(pairs)) = replies.last()
        {
            seen[key as usize] = pairs.first().map(|(_, value)| value.clone());
        }
    }
    Ok(())
}

/// Sends a request and records its result.
///
/// # Errors
/// See [`Failure`].
pub async fn send(
    session: &Session,
    history: &ClientHistory,
    client: u32,
    request: &Request,
) -> Result<Answer, Failure> {
    let operation = history.begin_operation(client, request);
    let called = history.data().operations[operation].called;
    let result = session.call(|client| client_calls::call(client, request)).await;
    match result {
        Ok((answer, revision)) => {
            let writes = !request.had_no_effect(Some(&answer));
            history.record_revision(request.to_string(), called, revision, writes);
            history.end_operation(operation, Outcome::Ok(answer.clone(), history.moment()));
            Ok(answer)
        }
        Err(failure) => {
            if matches!(failure, Failure::Refused(_)) {
                history.end_operation(operation, Outcome::Failed);
            }
            Err(failure)
        }
    }
}

fn request(rng: &mut Rng, n: u64, seen: &[Option<Bytes>], value: &str) -> Request {
    let key = Bytes::from(format!("kv/{n}"));
    let value = Bytes::from(value.to_owned());
    let one = Keys::One(key.clone());
    match rng.below(20) {
        0..8 => Step::Get(one).into(),
        8..14 => Step::Put(key, value).into(),
        14 => Step::Delete(one).into(),
        _ => {
            let compare = match &seen[n as usize] {
                Some(value) => Compare::Value(key.clone(), value.clone()),
                None => Compare::Exists(key.clone(), false),
            };
            Request {
                compare: vec![compare],
                success: vec![Step::Put(key, value), Step::Get(one.clone())],
                failure: vec![Step::Get(one)],
            }
        }
    }
}
