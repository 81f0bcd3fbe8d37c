//! The watch workload: clients that watch all keys and record every response.

use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use bytes::Bytes;
use tokio::time::{sleep, timeout};

use super::client_context::ClientContext;
use harness_checkers::watch::Watch;

/// A watch without a response for this long is created again: its connection may be dead.
const RECREATE_AFTER: Duration = Duration::from_secs(15);

/// Watches until dropped.
///
/// # Errors
/// Never.
pub async fn run(context: ClientContext) -> Result<(), String> {
    let session = context.session("watch");
    let ClientContext { number, pause, request_timeout, history, .. } = context;
    // etcd gives revision 2 to the first write.
    let mut next = 2;
    for nth in 0..u64::MAX {
        // All watchers but the first ask for previous values.
        let request = pb::WatchCreateRequest {
            key: Bytes::from_static(b"\0"),
            range_end: Bytes::from_static(b"\0"),
            start_revision: next,
            prev_kv: number > 1,
            ..pb::WatchCreateRequest::default()
        };
        let watch = Watch {
            name: format!("watch {number}.{nth}"),
            request: request.clone(),
            responses: Vec::new(),
            complete_until: None,
        };
        let (client_number, client) = session.client();
        if let Ok(Ok(mut stream)) = timeout(request_timeout, client.watch(request)).await {
            let index = {
                let mut data = history.data();
                data.watches.push(watch);
                let index = data.watches.len() - 1;
                data.last_watches.insert(number, index);
                index
            };
            while let Ok(Some(Ok(response))) = timeout(RECREATE_AFTER, stream.next()).await {
                let revision = |event: &anatomy_proto::mvccpb::Event| {
                    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
                };
                let last = response.events.last().map(revision);
                next = last.map_or(next, |last| last + 1).max(response.compact_revision);
                history.data().watches[index].responses.push(response);
                history.data().response_times.entry(index).or_default().push(history.elapsed());
            }
        }
        session.replace_client(client_number);
        sleep(pause).await;
    }
    Ok(())
}
