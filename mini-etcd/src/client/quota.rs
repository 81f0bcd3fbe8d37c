//! The quota pool of a connection, with futures that wait for it.
//!
//! [`QuotaPool`] is the state machine; this module wakes blocked receivers, as Go's runtime does.
//! It also detects when the quota is *lost*: the channel is empty, the integer is not, and no open
//! stream will return its token by itself. Only a stream that never closes and takes the last token
//! causes this state. The detection only emits an event and changes nothing.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use super::Generation;
use super::pool::{Grant, QuotaPool, Ticket};

/// How long a stream stays open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamKind {
    /// Until its response has arrived.
    Unary,
    /// Until the client closes it.
    Watch,
    /// As long as the connection.
    Lease,
}

/// The client and endpoint of a pool, for events.
#[derive(Clone, Debug)]
pub(super) struct Label {
    pub client: Arc<str>,
    pub endpoint: SocketAddr,
}

pub(super) struct Quota {
    label: Label,
    inner: Mutex<Inner>,
}

struct Inner {
    pool: QuotaPool,
    next: Ticket,
    waiters: BTreeMap<Ticket, Waiter>,
    /// Tokens of streams that close by themselves.
    short: usize,
    /// Streams that have not returned the rest of the quota yet.
    window: usize,
    /// The stream that has taken a token last.
    latest: StreamKind,
    /// Whether the stream of the watches has a token.
    is_watched: bool,
    lost: bool,
    dead: bool,
}

struct Waiter {
    stream: StreamKind,
    waker: Waker,
    granted: Option<i64>,
}

enum Notice {
    Lost { stranded: i64, holder: StreamKind, is_watched: bool },
    Recovered,
}

impl Quota {
    /// Creates a pool of `quota` streams for a connection with `short` open unary streams.
    pub fn new(label: Label, generation: Generation, quota: i64, short: usize) -> Self {
        let pool = QuotaPool::new(generation, quota);
        let waiters = BTreeMap::new();
        let latest = StreamKind::Watch;
        let inner = Inner {
            pool,
            next: 0,
            waiters,
            short,
            window: 0,
            latest,
            is_watched: false,
            lost: false,
            dead: false,
        };
        Quota { label, inner: Mutex::new(inner) }
    }

    /// Notes whether the stream of the watches was open before the pool existed.
    pub fn set_watched(&self, is_watched: bool) {
        self.lock().is_watched = is_watched;
    }

    /// Takes the whole quota. Waits in a queue if it is taken.
    pub fn take(self: &Arc<Self>, stream: StreamKind) -> AcquireQuota {
        AcquireQuota { quota: self.clone(), stream, ticket: None }
    }

    /// Returns the token of a closed stream.
    pub fn stream_closed(&self, stream: StreamKind) {
        self.change("stream closed", |inner| {
            inner.short -= usize::from(stream == StreamKind::Unary);
            inner.is_watched &= stream != StreamKind::Watch;
            inner.pool.add(1)
        });
    }

    /// Counts a stream that was started before the pool existed and opened after that.
    pub fn stream_uncounted(&self, stream: StreamKind) {
        self.change("stream counted", |inner| {
            inner.short += usize::from(stream == StreamKind::Unary);
            inner.is_watched |= stream == StreamKind::Watch;
            inner.pool.reset(-1)
        });
    }

    /// Changes the limit of the server by `n`.
    pub fn limit_changed(&self, n: i64) {
        self.change("limit changed", |inner| inner.pool.reset(n));
    }

    /// Marks the connection as closed, which wakes all waiting streams.
    pub fn connection_closed(&self) {
        let lost = {
            let mut inner = self.lock();
            inner.dead = true;
            std::mem::take(&mut inner.lost)
        };
        if lost {
            self.log(Notice::Recovered, "transport closed");
        }
    }

    /// Returns the quota on the channel, the quota in the integer and the number of waiting
    /// streams.
    pub fn snapshot(&self) -> (Option<i64>, i64, usize) {
        let inner = self.lock();
        (inner.pool.chan(), inner.pool.field(), inner.pool.waiting())
    }

    fn change(&self, why: &'static str, f: impl FnOnce(&mut Inner) -> Option<Grant>) {
        let notice = {
            let mut inner = self.lock();
            let grant = f(&mut inner);
            inner.deliver(grant);
            inner.notice()
        };
        if let Some(notice) = notice {
            self.log(notice, why);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of the lock panics")
    }

    fn log(&self, notice: Notice, why: &'static str) {
        let Label { client, endpoint } = &self.label;
        match notice {
            Notice::Lost { stranded, holder, is_watched } => {
                let (holder, taken) = match holder {
                    StreamKind::Lease if is_watched => {
                        ("lease-after-watch", "the lease stream took the last token")
                    }
                    StreamKind::Lease => {
                        ("lease", "the lease stream took the last token, so watches are dead too")
                    }
                    _ => ("watch", "the watch took the last token"),
                };
                let summary =
                    format!("the etcd client for {client} lost its stream quota at {endpoint}");
                tracing::warn!(
                    kind = "etcd-client.quota.lost",
                    client = %client,
                    endpoint = %endpoint,
                    field = stranded,
                    holder,
                    meta.summary = summary,
                    "{summary}: {taken}, {stranded} are stranded"
                );
            }
            Notice::Recovered => {
                let summary = format!(
                    "the etcd client for {client} recovered its stream quota at {endpoint}"
                );
                tracing::info!(
                    kind = "etcd-client.quota.recovered",
                    client = %client,
                    endpoint = %endpoint,
                    why,
                    meta.summary = summary,
                    meta.detail = why,
                    "{summary}: {why}"
                );
            }
        }
    }
}

impl Inner {
    fn deliver(&mut self, grant: Option<Grant>) {
        let Some(Grant { ticket, quota }) = grant else { return };
        let waiter = self.waiters.get_mut(&ticket).expect("the pool grants to queued tickets");
        waiter.granted = Some(quota);
        waiter.waker.wake_by_ref();
        let stream = waiter.stream;
        self.count_out(stream, quota);
    }

    fn count_out(&mut self, stream: StreamKind, quota: i64) {
        self.short += usize::from(stream == StreamKind::Unary);
        self.window += usize::from(quota > 1);
        self.latest = stream;
        self.is_watched |= stream == StreamKind::Watch;
    }

    /// Returns a notice if the quota was lost or recovered.
    fn notice(&mut self) -> Option<Notice> {
        let stranded = self.pool.field();
        let empty = self.pool.chan().is_none() && stranded > 0;
        let lost = empty && self.short == 0 && self.window == 0;
        if self.dead || lost == self.lost {
            return None;
        }
        self.lost = lost;
        let (holder, is_watched) = (self.latest, self.is_watched);
        Some(if lost { Notice::Lost { stranded, holder, is_watched } } else { Notice::Recovered })
    }
}

/// Waits for the quota. If it is dropped after it got the quota, it returns the quota like a Go
/// caller whose context has ended.
pub(super) struct AcquireQuota {
    quota: Arc<Quota>,
    stream: StreamKind,
    ticket: Option<Ticket>,
}

impl Future for AcquireQuota {
    type Output = StreamPermit;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<StreamPermit> {
        let mut inner = self.quota.lock();
        let taken = match self.ticket {
            Some(ticket) => {
                let waiter = inner.waiters.get_mut(&ticket).expect("queued until served");
                waiter.waker.clone_from(cx.waker());
                waiter.granted.inspect(|_| drop(inner.waiters.remove(&ticket)))
            }
            None => {
                let ticket = inner.next;
                inner.next += 1;
                let taken = inner.pool.acquire(ticket);
                match taken {
                    Some(quota) => inner.count_out(self.stream, quota),
                    None => {
                        let (stream, waker) = (self.stream, cx.waker().clone());
                        inner.waiters.insert(ticket, Waiter { stream, waker, granted: None });
                        drop(inner);
                        self.ticket = Some(ticket);
                        return Poll::Pending;
                    }
                }
                taken
            }
        };
        let notice = taken.and_then(|_| inner.notice());
        drop(inner);
        let Some(amount) = taken else { return Poll::Pending };
        self.ticket = None;
        if let Some(notice) = notice {
            self.quota.log(notice, "");
        }
        let rest = (amount > 1).then(|| amount - 1);
        Poll::Ready(StreamPermit {
            quota: self.quota.clone(),
            stream: self.stream,
            rest,
            token: true,
        })
    }
}

impl Drop for AcquireQuota {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let granted = {
            let mut inner = self.quota.lock();
            inner.pool.cancel(ticket);
            inner.waiters.remove(&ticket).and_then(|waiter| waiter.granted)
        };
        if let Some(amount) = granted {
            let rest = (amount > 1).then(|| amount - 1);
            drop(StreamPermit {
                quota: self.quota.clone(),
                stream: self.stream,
                rest,
                token: true,
            });
        }
    }
}

/// A token for one stream, at first with the rest of the quota. Dropping it returns both.
pub(super) struct StreamPermit {
    quota: Arc<Quota>,
    stream: StreamKind,
    rest: Option<i64>,
    token: bool,
}

impl StreamPermit {
    /// Returns the quota that one stream does not need. If there was only one token, the pool is
    /// not touched at all: this is the second part of grpc-go#1005.
    pub fn give_back(&mut self) {
        if let Some(rest) = self.rest.take() {
            self.quota.change("unused quota returned", |inner| {
                inner.window -= 1;
                inner.pool.add(rest)
            });
        }
    }

    /// Marks the stream as open: closing it returns the token.
    pub fn spend(mut self) {
        self.give_back();
        self.token = false;
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        self.give_back();
        if self.token {
            self.quota.stream_closed(self.stream);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const Q: i64 = 250;

    fn quota(generation: Generation) -> Arc<Quota> {
        let endpoint = SocketAddr::from(([10, 0, 0, 1], 2379));
        let label = Label { client: "secrets".into(), endpoint };
        Arc::new(Quota::new(label, generation, Q, 0))
    }

    /// Opens a stream that need not wait.
    async fn open(quota: &Arc<Quota>, stream: StreamKind) {
        quota.take(stream).await.spend();
    }

    /// Leaves one token on the channel and the others in the integer (1.0.4).
    async fn overlap(quota: &Arc<Quota>) {
        open(quota, StreamKind::Unary).await;
        let second = quota.take(StreamKind::Unary).await;
        quota.stream_closed(StreamKind::Unary);
        second.spend();
        quota.stream_closed(StreamKind::Unary);
    }

    fn is_lost(quota: &Quota) -> bool {
        quota.lock().lost
    }

    #[tokio::test]
    async fn watch_with_the_last_token_loses_the_quota_until_it_closes() {
        let quota = quota(Generation::Grpc104);
        overlap(&quota).await;
        assert_eq!(quota.snapshot(), (Some(1), Q - 1, 0));
        open(&quota, StreamKind::Watch).await;
        assert!(is_lost(&quota));
        quota.stream_closed(StreamKind::Watch);
        assert!(!is_lost(&quota));
        assert_eq!(quota.snapshot(), (Some(Q), 0, 0));
    }

    #[tokio::test]
    async fn lease_stream_with_the_last_token_keeps_the_watch_waiting() {
        let quota = quota(Generation::Grpc104);
        overlap(&quota).await;
        open(&quota, StreamKind::Lease).await;
        let mut watch = quota.take(StreamKind::Watch);
        assert!(Pin::new(&mut watch).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(is_lost(&quota));
        assert_eq!(quota.lock().latest, StreamKind::Lease);
    }

    #[tokio::test]
    async fn call_with_the_last_token_does_not_lose_the_quota() {
        let quota = quota(Generation::Grpc104);
        overlap(&quota).await;
        open(&quota, StreamKind::Unary).await;
        assert!(!is_lost(&quota), "closing the call recovers the quota");
        quota.stream_closed(StreamKind::Unary);
        assert_eq!(quota.snapshot(), (Some(Q), 0, 0));
    }

    #[tokio::test]
    async fn fixed_pool_keeps_its_quota_on_the_channel() {
        let quota = quota(Generation::Grpc105);
        overlap(&quota).await;
        open(&quota, StreamKind::Watch).await;
        assert_eq!(quota.snapshot(), (Some(Q - 1), 0, 0));
        assert!(!is_lost(&quota));
    }

    #[tokio::test]
    async fn dropped_waiting_streams_return_their_quota() {
        for generation in [Generation::Grpc104, Generation::Grpc105] {
            let quota = quota(generation);
            let holder = quota.take(StreamKind::Unary).await;
            let mut first = quota.take(StreamKind::Unary);
            let mut second = quota.take(StreamKind::Unary);
            let mut look = Context::from_waker(Waker::noop());
            assert!(Pin::new(&mut first).poll(&mut look).is_pending());
            assert!(Pin::new(&mut second).poll(&mut look).is_pending());
            assert_eq!(quota.snapshot(), (None, 0, 2));
            // The first waiting stream gets the quota and is dropped before it is polled.
            drop(holder);
            drop(first);
            drop(second.await);
            assert_eq!(quota.snapshot().0.unwrap_or(0) + quota.snapshot().1, Q);
        }
    }
}
