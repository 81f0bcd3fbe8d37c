//! Automatic compaction (etcd 3.4 etcdserver/api/v3compactor). Every member tracks revisions over
//! time; only the leader compacts.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use tokio::time::{Instant, sleep};

use super::config::AutoCompaction;
use super::rpc_error::RpcError;
use super::shared::Shared;

/// The maximum interval of periodic compaction, and the interval of compaction by revisions.
const HOUR: Duration = Duration::from_hours(1);
const BETWEEN_REVISIONS: Duration = Duration::from_mins(5);
/// Recorded revisions per interval.
const NOTES: u32 = 10;

/// Runs automatic compaction, if it is enabled.
pub(crate) async fn run(shared: Arc<Shared>) {
    match shared.config.auto_compaction {
        None => {}
        Some(AutoCompaction::Periodic(period)) => periodic(&shared, period).await,
        Some(AutoCompaction::Revisions(kept)) => revisions(&shared, kept).await,
    }
}

/// Compacts history older than `period`: first after `period`, then at least every hour.
async fn periodic(shared: &Shared, period: Duration) {
    let between = period.min(HOUR);
    let pause = between / NOTES;
    let kept = (period.as_nanos() / pause.as_nanos().max(1)) as usize + 1;
    let mut noted: VecDeque<i64> = VecDeque::new();
    let (mut last, mut wait) = (Instant::now(), period);
    loop {
        noted.push_back(shared.state().store.revision());
        if noted.len() > kept {
            noted.pop_front();
        }
        sleep(pause).await;
        if !shared.is_leader() || last.elapsed() < wait {
            continue;
        }
        wait = between;
        if compact(shared, noted[0]).await {
            last = Instant::now();
        }
    }
}

/// Compacts all but the last `kept` revisions, every five minutes.
async fn revisions(shared: &Shared, kept: i64) {
    let mut last = 0;
    loop {
        sleep(BETWEEN_REVISIONS).await;
        let at = shared.state().store.revision() - kept;
        if shared.is_leader() && at > 0 && at != last && compact(shared, at).await {
            last = at;
        }
    }
}

/// Compacts up to a revision. Returns whether that history is compacted.
async fn compact(shared: &Shared, revision: i64) -> bool {
    let compaction = Some(CompactionRequest { revision, physical: false });
    let request = InternalRaftRequest { compaction, ..InternalRaftRequest::default() };
    let outcome = shared.propose(request).await;
    tracing::debug!(kind = "etcd.compaction.auto", revision, ok = outcome.is_ok(), "compacted");
    matches!(outcome, Ok(_) | Err(RpcError::Compacted))
}
