//! Finds stale writes and lapsed leases in a run's etcd calls. They annotate the timeline and never fail a test.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::call::Calls;
use super::etcd_messages::Lease;
use crate::search::Entry;

/// A put of a key that another process has written since this process last saw it. The numbers identify calls.
pub(super) struct StaleWrite {
    pub key: Bytes,
    pub seen: usize,
    pub overwritten: usize,
    pub write: usize,
}

/// A process that has never read a key makes no assumption about it, so its writes are not stale.
pub(super) fn stale_writes(history: &[Entry], calls: &Calls) -> Vec<StaleWrite> {
    let mut responses = Vec::new();
    for (index, call) in calls {
        let Some(request) = call.requests.first() else { continue };
        responses.extend(call.responses.iter().map(|it| (*index, &request.content, &it.content)));
    }
    // Revisions give etcd's order. The write that creates a revision precedes the reads at it.
    responses
        .sort_by_key(|(_, request, it)| (it.revision, request.puts.is_empty() || it.is_rejected));
    let (mut views, mut writes, mut stale) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    for (index, request, response) in responses {
        let (process, now) = (history[index].sender.process(), (response.revision, index));
        views.extend(request.reads.iter().chain(&response.reads).map(|key| ((process, key), now)));
        for key in request.puts.iter().filter(|_| !response.is_rejected) {
            let previous = writes.insert(key, now);
            let Some(view) = views.get_mut(&(process, key)) else { continue };
            if let Some((_, overwritten)) = previous.filter(|it| it.0 > view.0) {
                stale.push(StaleWrite {
                    key: key.clone(),
                    seen: view.1,
                    overwritten,
                    write: index,
                });
            }
            *view = now;
        }
    }
    stale
}

/// A lease that went without a renewal for its whole TTL. etcd revokes it later if its leader changes.
pub(super) struct Lapse {
    pub id: i64,
    pub ttl: Duration,
    pub at: Duration,
    /// The call that granted it.
    pub grant: usize,
}

pub(super) fn lapses(calls: &Calls, end: Duration) -> Vec<Lapse> {
    let mut changes = Vec::new();
    for (index, call) in calls {
        let messages = call.requests.iter().chain(&call.responses);
        changes.extend(messages.filter_map(|it| Some((it.at, *index, it.content.lease?))));
    }
    changes.sort_by_key(|it| it.0);
    let (mut live, mut lapsed) = (Vec::<Lapse>::new(), Vec::new());
    for (at, grant, change) in changes {
        lapsed.extend(live.extract_if(.., |it| it.at < at));
        match change {
            Lease::Granted { id, ttl } => {
                let ttl = Duration::from_secs(ttl);
                live.push(Lapse { id, ttl, at: at + ttl, grant });
            }
            Lease::Renewed(id) => {
                live.iter_mut().filter(|it| it.id == id).for_each(|it| it.at = at + it.ttl);
            }
            Lease::Revoked(id) => live.retain(|it| it.id != id),
        }
    }
    lapsed.into_iter().chain(live).filter(|it| it.at <= end).collect()
}
