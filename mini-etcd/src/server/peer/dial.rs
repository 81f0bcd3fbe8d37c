//! Keeps the connections to members. One task per member connects, identifies itself and serves its
//! [`Link`] until the connection fails; then it connects again.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use harness_env::{Env, Stream};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout_at};

use super::admission::{Admission, Contact};
use super::link::{Change, Link};
use super::wire::{self, Frame, HandshakeResult, Hello, Welcome};
use crate::server::endpoint::Endpoint;
use crate::server::input::Input;

/// The timeout of reads and writes (etcd 3.2 rafthttp `DefaultConnReadTimeout`, `DefaultConnWriteTimeout`).
pub(super) const IDLE_MAX: Duration = Duration::from_secs(5);
/// The pause between two attempts to connect (etcd 3.2 rafthttp/stream.go, `streamReader.run`).
const PAUSE: Duration = Duration::from_millis(100);
/// The time between two empty frames, which show that a connection works (rafthttp, `streamWriter.run`).
const KEEPALIVE: Duration = IDLE_MAX.checked_div(3).expect("three is not zero");

/// The identity and settings of this member.
#[derive(Clone)]
pub(crate) struct Local {
    pub id: u64,
    pub cluster: u64,
    pub version: String,
    pub url: String,
    pub dial_timeout: Duration,
    pub inputs: mpsc::Sender<Input>,
    pub admission: Arc<Admission>,
}

pub(super) struct Dialler {
    pub env: Env,
    pub local: Local,
    pub to: u64,
    pub addr: Endpoint,
    pub link: Arc<Link>,
}

impl Dialler {
    pub async fn run(self) {
        loop {
            let (contact, stream) = self.dial().await;
            self.local.admission.record(self.to, contact);
            if let Some(stream) = stream {
                tracing::debug!(kind = "etcd.peer.up", to = self.to, "connected to a member");
                self.link.open(stream);
                let error = self.serve_link().await;
                let lost_snapshots = self.link.close();
                tracing::debug!(kind = "etcd.peer.down", to = self.to, %error, "the connection to a member ended");
                for _ in 0..lost_snapshots {
                    self.report(Input::SnapshotSent { to: self.to, ok: false }).await;
                }
                self.report(Input::Unreachable(self.to)).await;
            }
            sleep(PAUSE).await;
        }
    }

    async fn dial(&self) -> (Contact, Option<Box<dyn Stream>>) {
        let deadline = Instant::now() + self.local.dial_timeout;
        let connected = timeout_at(deadline, self.addr.connect(&self.env)).await;
        let Ok(Ok(stream)) = connected else { return (Contact::Unreachable, None) };
        match timeout_at(deadline, self.shake_hands(stream)).await {
            Ok(Ok(stream)) => (Contact::Welcome, Some(stream)),
            Ok(Err(_)) => (Contact::Unreachable, None),
            Err(_) => (Contact::Silent, None),
        }
    }

    async fn shake_hands(&self, mut stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let Local { cluster, id, version, url, .. } = &self.local;
        let (version, url) = (version.clone(), url.clone());
        let is_new = !self.local.admission.is_granted();
        let hello = Hello { cluster: *cluster, from: *id, to: self.to, version, url, is_new };
        wire::write(&mut stream, &hello).await?;
        let welcome: Welcome = wire::read(&mut stream).await?;
        match welcome.verdict() {
            HandshakeResult::Welcome => Ok(stream),
            HandshakeResult::Removed => {
                drop(self.local.inputs.send(Input::Removed).await);
                Err(io::Error::other("this member was removed"))
            }
            HandshakeResult::Bootstrapped => {
                self.local.admission.refuse();
                Err(io::Error::other("this member has lost its data"))
            }
            HandshakeResult::OtherCluster | HandshakeResult::OtherMember => {
                Err(io::Error::other("another cluster or member listens there"))
            }
        }
    }

    /// Sends keepalives and reports sent snapshots until the connection fails.
    async fn serve_link(&self) -> io::Error {
        // All connections use the same instants, so the process wakes once for them.
        let phase = self.env.wall().0.rem_euclid(KEEPALIVE.as_nanos() as i64);
        let first = Instant::now() + KEEPALIVE - Duration::from_nanos(phase.unsigned_abs());
        let mut keepalive = interval_at(first, KEEPALIVE);
        keepalive.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut write_timeout = pin!(sleep(IDLE_MAX));
        loop {
            let change = poll_fn(|cx| {
                while keepalive.poll_tick(cx).is_ready() {
                    self.link.push(&Frame::default());
                }
                if let Poll::Ready(change) = self.link.poll_change(cx) {
                    return Poll::Ready(change);
                }
                let Some(since) = self.link.stalled() else { return Poll::Pending };
                write_timeout.as_mut().reset(since + IDLE_MAX);
                ready!(write_timeout.as_mut().poll(cx));
                Poll::Ready(Change::Failed(io::ErrorKind::TimedOut.into()))
            });
            match change.await {
                Change::SnapshotSent => {
                    self.report(Input::SnapshotSent { to: self.to, ok: true }).await;
                }
                Change::Failed(error) => return error,
            }
        }
    }

    async fn report(&self, input: Input) {
        // The node's queue is closed only when the member stops.
        drop(self.local.inputs.send(input).await);
    }
}
