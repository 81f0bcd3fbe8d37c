//! One HTTP/2 connection with grpc-go's stream accounting ([`super::pool`]). hyper's own stream
//! limit is correct, so its initial value is too high to have an effect.
//!
//! As in grpc-go 1.0.4 (`transport/http2_client.go`), a connection is ready after TCP is connected
//! and the preface is sent. A separate task applies the server's SETTINGS later, so the first
//! streams can open before there is a quota; they are counted when it is created. Without a limit
//! from the server there is never a quota.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use harness_env::{Env, Preemption, Stream, Tasks};
use harness_http::Http2Limits;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::client::Grpc;

use super::Generation;
use super::channel::{Channel, Failure};
use super::frame_tap::FrameTap;
use super::frames::ServerFrame;
use super::gate::Gate;
use super::quota::{Label, Quota, StreamKind};
use super::race::{Place, Points};

/// The flow-control windows of a client (grpc-go 1.0.4 `transport/http2_client.go`).
const STREAM_WINDOW: u32 = 65_535;
const CONNECTION_WINDOW: u32 = 16 * 65_535;
/// The maximum stream limit: grpc-go 1.0.4 keeps it in an `int32`.
const MAX_LIMIT: u32 = i32::MAX as u32;
/// Hyper's initial stream limit, too high to block before the server's settings arrive.
const HYPER_STREAMS: usize = 1 << 30;

/// HTTP/2 pings that end a connection to a member that does not answer.
#[derive(Clone, Copy, Debug)]
pub struct Pings {
    /// The silence after which the client sends a ping (`DialKeepAliveTime`).
    pub interval: Duration,
    /// How long the client waits for the answer (`DialKeepAliveTimeout`).
    pub timeout: Duration,
}

pub(super) struct Transport {
    pub label: Label,
    generation: Generation,
    sender: SendRequest<Body>,
    pub signals: Arc<Signals>,
    state: Mutex<State>,
    /// Go's `writableChan`: held while frames are written.
    writing: tokio::sync::Mutex<()>,
    tasks: Mutex<Option<Tasks>>,
}

#[derive(Default)]
pub(super) struct Signals {
    /// The client closed the connection (`shutdownChan`).
    pub closed: Gate,
    /// The network or the server broke the connection (`errorChan`).
    pub broken: Gate,
    /// The server sent GOAWAY.
    pub goaway: Gate,
    /// The server sent its first SETTINGS.
    preface: Gate,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Reachable,
    Draining,
    Closed,
}

struct State {
    phase: Phase,
    next: u64,
    active: BTreeMap<u64, StreamKind>,
    quota: Option<Arc<Quota>>,
    limit: Option<u32>,
}

/// The state of a connection for metrics.
pub(super) struct Snapshot {
    pub limit: Option<u32>,
    pub quota: Option<(Option<i64>, i64, usize)>,
    pub active: usize,
}

impl Transport {
    /// Sends the preface on a connection to the label's endpoint. `settings` are the scheduling
    /// points of the task that applies the server's settings.
    pub async fn start(
        env: &Env,
        stream: Box<dyn Stream>,
        label: Label,
        generation: Generation,
        pings: Option<Pings>,
        settings: Preemption,
    ) -> io::Result<Arc<Transport>> {
        let signals = Arc::new(Signals::default());
        let (limit_sender, limits) = mpsc::unbounded_channel();
        let listening = {
            let signals = signals.clone();
            FrameTap::new(stream, move |seen| match seen {
                ServerFrame::GoAway { .. } => signals.goaway.open(),
                ServerFrame::Settings { max_concurrent_streams } => {
                    signals.preface.open();
                    if let Some(limit) = max_concurrent_streams {
                        // Fails only after the connection is closed.
                        let _ = limit_sender.send(limit);
                    }
                }
            })
        };
        let tasks = env.tasks();
        let mut builder = Builder::new(tasks.executor());
        if let Some(Pings { interval, timeout }) = pings {
            builder.keep_alive_interval(interval).keep_alive_timeout(timeout);
        }
        builder
            .timer(TokioTimer::new())
            .initial_max_send_streams(HYPER_STREAMS)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW);
        Http2Limits::GRPC.apply_to_client(&mut builder);
        let (sender, connection) =
            builder.handshake(TokioIo::new(listening)).await.map_err(io::Error::other)?;
        let broken = signals.clone();
        tasks.spawn(async move {
            // The result does not matter: the connection has ended.
            let _ = connection.await;
            broken.broken.open();
        });
        if generation.awaits_preface() {
            tokio::select! {
                biased;
                () = signals.preface.wait() => {}
                () = signals.broken.wait() => return Err(io::Error::other("connection closed")),
            }
        }
        let state = State {
            phase: Phase::Reachable,
            next: 0,
            active: BTreeMap::new(),
            quota: None,
            limit: None,
        };
        let transport = Arc::new(Transport {
            label,
            generation,
            sender,
            signals,
            state: Mutex::new(state),
            writing: tokio::sync::Mutex::new(()),
            tasks: Mutex::new(None),
        });
        tasks.spawn(control(Arc::downgrade(&transport), limits, settings));
        *transport.tasks.lock().expect("no holder of the lock panics") = Some(tasks);
        Ok(transport)
    }

    /// Opens a stream (`NewStream`). Waits for quota if there is a pool.
    pub async fn open(
        self: &Arc<Self>,
        kind: StreamKind,
        points: &mut Points,
    ) -> Result<Opened, Failure> {
        let quota = self.reachable()?.quota.clone();
        let held = match &quota {
            None => None,
            Some(quota) => {
                let mut held = tokio::select! {
                    biased;
                    () = self.signals.closed.wait() => return Err(Failure::Lost),
                    held = quota.take(kind) => held,
                };
                // The window of grpc-go#1005: the channel is empty until the rest is returned. Go
                // up to 1.13 can interrupt a goroutine at a function call: on the return from the
                // receive (where a waiting goroutine is scheduled), in `add`, and in the pool's
                // `Lock`.
                points.pass("quota", 3).await;
                points.reach(Place::Window).await;
                held.give_back();
                Some(held)
            }
        };
        points.pass("opening", 1).await;
        let _writing = tokio::select! {
            biased;
            () = self.signals.closed.wait() => return Err(Failure::Lost),
            writing = self.writing.lock() => writing,
        };
        let mut state = self.reachable()?;
        let id = state.next;
        state.next += 1;
        state.active.insert(id, kind);
        let late = state.quota.clone().filter(|_| quota.is_none());
        drop(state);
        match (held, late) {
            (Some(held), _) => held.spend(),
            (None, Some(late)) => late.stream_uncounted(kind),
            (None, None) => {}
        }
        Ok(Opened { transport: self.clone(), id, kind })
    }

    /// Returns tonic's client for this connection. Each request needs an open stream.
    pub fn grpc(&self) -> Grpc<Channel> {
        let origin = http::Uri::builder()
            .scheme("http")
            .authority(self.label.endpoint.to_string())
            .path_and_query("/")
            .build()
            .expect("a socket address is an authority");
        Grpc::with_origin(Channel(self.sender.clone()), origin)
            // grpc-go 1.0.4 limits the messages that a server receives, not those that a client
            // receives.
            .max_decoding_message_size(usize::MAX)
    }

    /// Opens no more streams, and closes the connection after the last one (`GracefulClose`).
    pub fn drain(&self) {
        let empty = {
            let mut state = self.lock();
            if state.phase == Phase::Reachable {
                state.phase = Phase::Draining;
            }
            state.active.is_empty()
        };
        if empty || self.signals.broken.is_open() {
            self.close();
        }
    }

    /// Closes the connection and wakes all waiting calls.
    pub fn close(&self) {
        let quota = {
            let mut state = self.lock();
            if state.phase == Phase::Closed {
                return;
            }
            state.phase = Phase::Closed;
            state.active.clear();
            state.quota.clone()
        };
        if let Some(quota) = quota {
            quota.connection_closed();
        }
        self.signals.closed.open();
        drop(self.tasks.lock().expect("no holder of the lock panics").take());
    }

    pub fn snapshot(&self) -> Snapshot {
        let state = self.lock();
        let quota = state.quota.as_ref().map(|quota| quota.snapshot());
        Snapshot { limit: state.limit, quota, active: state.active.len() }
    }

    /// Applies the server's stream limit (`applySettings`).
    fn apply_limit(&self, limit: u32) {
        let limit = limit.min(MAX_LIMIT);
        let mut state = self.lock();
        let before = state.limit.replace(limit);
        match (&state.quota, before) {
            (Some(quota), Some(before)) => {
                let quota = quota.clone();
                drop(state);
                quota.limit_changed(i64::from(limit) - i64::from(before));
            }
            _ => {
                let short =
                    state.active.values().filter(|kind| **kind == StreamKind::Unary).count();
                let left = i64::from(limit) - state.active.len() as i64;
                let quota = Quota::new(self.label.clone(), self.generation, left, short);
                quota.set_watched(state.active.values().any(|kind| *kind == StreamKind::Watch));
                state.quota = Some(Arc::new(quota));
            }
        }
    }

    /// Closes a stream (`CloseStream`).
    fn close_stream(&self, id: u64, kind: StreamKind) {
        let quota = {
            let mut state = self.lock();
            if state.active.remove(&id).is_none() {
                return;
            }
            if state.phase == Phase::Draining && state.active.is_empty() {
                drop(state);
                self.close();
                return;
            }
            state.quota.clone()
        };
        if let Some(quota) = quota {
            quota.stream_closed(kind);
        }
    }

    fn reachable(&self) -> Result<MutexGuard<'_, State>, Failure> {
        let state = self.lock();
        match state.phase {
            Phase::Draining => Err(Failure::Draining),
            Phase::Closed => Err(Failure::Lost),
            Phase::Reachable if self.signals.broken.is_open() => Err(Failure::Lost),
            Phase::Reachable => Ok(state),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of the lock panics")
    }
}

/// Acknowledges and applies the server's settings (grpc-go's `controller` goroutine).
async fn control(
    transport: Weak<Transport>,
    mut limits: mpsc::UnboundedReceiver<u32>,
    mut points: Preemption,
) {
    while let Some(limit) = limits.recv().await {
        points.point("settings").await;
        let Some(transport) = transport.upgrade() else { return };
        let _writing = transport.writing.lock().await;
        transport.apply_limit(limit);
    }
}

/// An open stream, which is closed on drop.
pub(super) struct Opened {
    pub transport: Arc<Transport>,
    id: u64,
    kind: StreamKind,
}

impl Drop for Opened {
    fn drop(&mut self) {
        self.transport.close_stream(self.id, self.kind);
    }
}
