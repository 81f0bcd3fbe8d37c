//! Sends messages to members. One task per member connects, identifies itself and writes its queue
//! until the connection fails; then it connects again.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::raftpb::MessageType;
use harness_env::{Env, Lock, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout, timeout_at};

use super::admission::{Admission, Contact};
use super::wire::{self, Content, Frame, HandshakeResult, Hello, Welcome};
use crate::server::input::Input;

/// The read timeout of a connection (etcd 3.2 rafthttp `DefaultConnReadTimeout`).
pub(super) const IDLE_MAX: Duration = Duration::from_secs(5);
/// The pause between two attempts to connect (etcd 3.2 rafthttp/stream.go, `streamReader.run`).
const PAUSE: Duration = Duration::from_millis(100);
/// The time between two empty frames, which show that a connection works (rafthttp, `streamWriter.run`).
const KEEPALIVE: Duration = IDLE_MAX.checked_div(3).expect("three is not zero");
/// The maximum size of one write: messages are collected up to this many bytes.
const WRITE_BYTES: usize = 64 << 10;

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

/// The state of a connection: the time when it was opened, and requests to open it again.
pub(super) struct Link {
    since: Lock<Option<Instant>>,
    pub reconnect: watch::Sender<()>,
}

impl Link {
    pub fn new() -> Self {
        Link { since: Lock::default(), reconnect: watch::Sender::new(()) }
    }

    fn set(&self, since: Option<Instant>) {
        *self.since.lock() = since;
    }

    pub fn since(&self) -> Option<Instant> {
        *self.since.lock()
    }
}

pub(super) struct Dialler {
    pub env: Env,
    pub local: Local,
    pub to: u64,
    pub addr: SocketAddr,
    pub link: Arc<Link>,
    pub inbox: mpsc::Receiver<Frame>,
}

impl Dialler {
    pub async fn run(mut self) {
        loop {
            let (contact, stream) = self.dial().await;
            self.local.admission.record(self.to, contact);
            if let Some(stream) = stream {
                tracing::debug!(kind = "etcd.peer.up", to = self.to, "connected to a member");
                self.link.set(Some(Instant::now()));
                let error = self.pump(stream).await;
                self.link.set(None);
                tracing::debug!(kind = "etcd.peer.down", to = self.to, %error, "the connection to a member ended");
                self.drain().await;
            }
            sleep(PAUSE).await;
        }
    }

    async fn dial(&self) -> (Contact, Option<Box<dyn Stream>>) {
        let deadline = Instant::now() + self.local.dial_timeout;
        let connected = timeout_at(deadline, self.env.connect(self.addr)).await;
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

    /// Writes messages until the connection fails.
    async fn pump(&mut self, mut stream: Box<dyn Stream>) -> io::Error {
        let mut reconnect = self.link.reconnect.subscribe();
        let mut reconnect = pin!(reconnect.changed());
        // All connections use the same instants, so the process wakes once for them.
        let phase = self.env.wall().0.rem_euclid(KEEPALIVE.as_nanos() as i64);
        let first = Instant::now() + KEEPALIVE - Duration::from_nanos(phase.unsigned_abs());
        let mut keepalive = interval_at(first, KEEPALIVE);
        keepalive.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut bytes = Vec::new();
        let mut nothing = [0; 16];
        loop {
            bytes.clear();
            let mut snapshots = 0;
            let mut next = tokio::select! {
                biased;
                // The other side never sends data, so this returns only when the connection ends.
                end = stream.read(&mut nothing) => match end {
                    Ok(0) => return io::ErrorKind::UnexpectedEof.into(),
                    Ok(_) => return io::ErrorKind::InvalidData.into(),
                    Err(error) => return error,
                },
                // The sender exists as long as this task.
                _ = &mut reconnect => return io::Error::other("the peer sends nothing"),
                frame = self.inbox.recv() => match frame {
                    None => return io::Error::other("the member was removed"),
                    frame => frame,
                },
                _ = keepalive.tick() => Some(Frame::default()),
            };
            while let Some(frame) = next {
                snapshots += usize::from(is_snapshot(&frame));
                wire::encode(&frame, &mut bytes);
                next = if bytes.len() < WRITE_BYTES { self.inbox.try_recv().ok() } else { None };
            }
            let written = timeout(IDLE_MAX, async {
                stream.write_all(&bytes).await?;
                stream.flush().await
            });
            let result = written.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            for _ in 0..snapshots {
                self.report(Input::SnapshotSent { to: self.to, ok: result.is_ok() }).await;
            }
            if let Err(error) = result {
                return error;
            }
        }
    }

    /// Drops the queue and reports the failed deliveries to Raft.
    async fn drain(&mut self) {
        let mut snapshots = 0;
        while let Ok(frame) = self.inbox.try_recv() {
            snapshots += usize::from(is_snapshot(&frame));
        }
        for _ in 0..snapshots {
            self.report(Input::SnapshotSent { to: self.to, ok: false }).await;
        }
        self.report(Input::Unreachable(self.to)).await;
    }

    async fn report(&self, input: Input) {
        // The node's queue is closed only when the member stops.
        drop(self.local.inputs.send(input).await);
    }
}

fn is_snapshot(frame: &Frame) -> bool {
    let Some(Content::Raft(message)) = &frame.content else {
        return false;
    };
    message.r#type() == MessageType::MsgSnap
}
