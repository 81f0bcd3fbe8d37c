//! The read workload: detects stale reads from a deposed leader.
//!
//! A deposed leader can serve stale reads for a second or less. So every member has a client that
//! reads all the time and does not wait for the previous response.

use tokio::time::sleep;

use super::client_context::ClientContext;
use super::journeys;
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
    let reads = env.tasks();
    loop {
        sleep(rng.exponential(pause)).await;
        let (session, history, what) = (session.clone(), history.clone(), format!("read {number}"));
        reads.spawn(async move { drop(journeys::read(&session, &history, what, false).await) });
    }
}
