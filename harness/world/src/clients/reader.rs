//! The read workload: detects stale reads from a deposed leader.
//!
//! A deposed leader can serve stale reads for a second or less. So every member has a client that
//! reads all the time and does not wait for the previous response.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::sleep;

use super::client_calls;
use super::client_context::ClientContext;
use harness_checkers::linearizability::kv::Keys;

/// Reads until dropped.
///
/// # Errors
/// Never.
pub async fn run(mut context: ClientContext) -> Result<(), String> {
    let member = (context.number as usize - 1) % context.endpoints.len();
    context.endpoints = vec![context.endpoints[member]];
    let session = context.session("read");
    let ClientContext { env, number, pause, history, .. } = context;
    let mut rng = env.rng("reads");
    let (reads, what): (_, Arc<str>) = (env.tasks(), format!("read {number}").into());
    loop {
        sleep(rng.exponential(pause)).await;
        let (session, history, what) = (session.clone(), history.clone(), what.clone());
        reads.spawn(async move {
            let called = history.moment();
            let read = client_calls::range(&Keys::One(Bytes::from_static(b"lookup")));
            let answer = session.call(|client| async move { client.range(read).await }).await;
            if let Ok(answer) = answer {
                let revision = answer.header.map_or(0, |header| header.revision);
                history.record_revision(what.to_string(), called, revision, false);
            }
        });
    }
}
