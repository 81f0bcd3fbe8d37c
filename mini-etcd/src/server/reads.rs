//! Linearizable reads: one request to the leader for all waiting reads (etcd 3.2
//! etcdserver/v3_server.go `linearizableReadLoop`).
//!
//! Only one request is pending at a time, and up to 3.4 a lost request is not repeated: then all
//! reads of this member wait for its timeout.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::input::Input;
use super::rpc_error::RpcError;
use super::shared::Shared;
use crate::Profile;
use crate::raft::{NONE, ReadState};

/// Serves read requests in batches.
pub(crate) async fn run(
    shared: Arc<Shared>,
    mut requests: mpsc::Receiver<oneshot::Sender<Result<(), RpcError>>>,
    mut states: mpsc::UnboundedReceiver<ReadState>,
) {
    while let Some(first) = requests.recv().await {
        let mut batch = vec![first];
        while let Ok(next) = requests.try_recv() {
            batch.push(next);
        }
        let result = ask(&shared, &mut states).await;
        if let Ok(index) = result {
            shared.progress.wait(|progress| progress.applied >= index).await;
        }
        if result.is_err() {
            shared.metrics.reads_failed.add(1);
        }
        for waiting in batch {
            let _ = waiting.send(result.map(drop));
        }
    }
}

async fn ask(
    shared: &Shared,
    states: &mut mpsc::UnboundedReceiver<ReadState>,
) -> Result<u64, RpcError> {
    let context = Bytes::copy_from_slice(&shared.next_id().to_be_bytes());
    let elected = shared.leader.get().elected;
    if shared.inputs.send(Input::ReadIndex(context.clone())).await.is_err() {
        return Err(RpcError::Stopped);
    }
    let deadline = Instant::now() + shared.config.request_timeout();
    // From 3.4 on a leader change ends the wait: the old leader may have received the request.
    let watches_leader = shared.config.profile >= Profile::V3_4;
    loop {
        tokio::select! {
            biased;
            state = states.recv() => match state {
                None => return Err(RpcError::Stopped),
                Some(state) if state.ctx == context => return Ok(state.index),
                // The late response to an abandoned request.
                Some(_) => {}
            },
            _ = shared.leader.wait(|l| l.id != NONE && l.elected != elected), if watches_leader => {
                return Err(RpcError::LeaderChanged);
            }
            () = sleep_until(deadline) => return Err(RpcError::Timeout),
        }
    }
}
