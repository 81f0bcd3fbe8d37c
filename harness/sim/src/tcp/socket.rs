//! Implements [`Stream`] and [`Listener`].
//!
//! When a process ends, its sockets are taken out of their slots in the order of their creation, and handles that
//! still exist return errors.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Wake, Waker, ready};

use async_trait::async_trait;
use harness_env::net::TcpTimers;
use harness_env::{Listener, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until, timeout_at};
use turmoil_net::HostId;
use turmoil_net::shim::tokio::net::{TcpListener, TcpStream};

use super::close::{close, close_with_reset};
use super::expiry::release_port;
use super::slot::{AcceptQueue, Attempt, Slot, Socket};
use super::timers::start_periodic_probes;
use crate::ends::{Ends, connections_of, host_of};
use crate::foreign_task::poll_paused;
use crate::net::{OnHost, remove_closed_sockets, wake_driver};
use crate::process_state::ProcessId;
use crate::retransmission::{SYN_GIVE_UP, retransmission_after};
use crate::state::with_state;

/// A listener with more connections than this that are not accepted drops each SYN. Handshakes do not count: Linux
/// answers with SYN cookies when it has too many.
const BACKLOG: usize = 1024;

/// A socket that is registered with its process.
struct Handle {
    process: ProcessId,
    id: u64,
    slot: Arc<Slot>,
}

impl Handle {
    fn new(process: ProcessId, slot: Arc<Slot>) -> io::Result<Self> {
        let id = with_state(|state| {
            state.process_mut(process).filter(|p| p.is_alive()).map(|p| p.register_socket(&slot))
        });
        match id.flatten() {
            Some(id) => Ok(Handle { process, id, slot }),
            None => {
                close(&slot);
                Err(dead_process())
            }
        }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        with_state(|state| {
            if let Some(process) = state.process_mut(self.process) {
                process.sockets.remove(&self.id);
            }
        });
        close(&self.slot);
    }
}

/// Returns the error of all calls on sockets of a dead process.
fn dead_process() -> io::Error {
    io::Error::new(ErrorKind::ConnectionAborted, "the process has ended")
}

/// Returns the result of a call on a slot, which is `None` if the slot is empty.
#[inline(always)]
fn or_dead<T>(polled: Option<Poll<io::Result<T>>>) -> Poll<io::Result<T>> {
    polled.unwrap_or_else(|| Poll::Ready(Err(dead_process())))
}

/// Returns the kernel and the address of the machine of a process.
fn machine_of(process: ProcessId) -> io::Result<(HostId, IpAddr)> {
    with_state(|state| {
        let machine = &state.machines[state.process(process).filter(|p| p.is_alive())?.machine];
        Some((machine.net, machine.ip))
    })
    .flatten()
    .ok_or_else(dead_process)
}

pub(crate) async fn listen(process: ProcessId, addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
    let (kernel, machine) = machine_of(process)?;
    remove_closed_sockets();
    let is_in_use =
        |bound: &io::Result<_>| matches!(bound, Err(e) if e.kind() == ErrorKind::AddrInUse);
    let mut bound = bind(kernel, addr).await;
    if is_in_use(&bound) {
        release_port(machine, addr).await;
        bound = bind(kernel, addr).await;
    }
    if is_in_use(&bound) && AcceptQueue::at(host_of(machine, addr), addr, |_| ()).is_none() {
        // A connection that ended at this instant keeps the port until packets are next collected.
        release_port(machine, addr).await;
        bound = bind(kernel, addr).await;
    }
    let mut listener = bound?;
    let address = listener.get().local_addr()?;
    let host = host_of(machine, address);
    let queue = AcceptQueue { host, address, listener, taken: VecDeque::new() };
    let slot = Slot::new(Socket::Listening(queue));
    with_state(|state| state.sockets.listeners.insert((host, address), Arc::downgrade(&slot)));
    own(process, address);
    Ok(Box::new(SimListener { handle: Handle::new(process, slot)?, address }))
}

async fn bind(kernel: HostId, addr: SocketAddr) -> io::Result<OnHost<TcpListener>> {
    let mut bind = pin!(TcpListener::bind(addr));
    let bound = poll_fn(|cx| {
        ready!(poll_paused(cx));
        turmoil_net::set_current(kernel);
        wake_driver();
        bind.as_mut().poll(cx)
    });
    Ok(OnHost::new(kernel, bound.await?))
}

pub(crate) async fn connect(process: ProcessId, addr: SocketAddr) -> io::Result<Box<dyn Stream>> {
    let (kernel, machine) = machine_of(process)?;
    let is_local = with_state(|state| state.is_local(Ends::new((machine, 0).into(), addr)));
    let is_local = is_local == Some(true);
    let start = Instant::now();
    let connected = timeout_at(start + SYN_GIVE_UP, async {
        let is_full = |queue: &mut AcceptQueue| queue.len() > BACKLOG;
        while AcceptQueue::at(host_of(machine, addr), addr, is_full) == Some(true) {
            sleep_until(retransmission_after(start, Instant::now(), true)).await;
        }
        let attempt = Attempt::new(kernel, Box::pin(TcpStream::connect(addr)));
        let handle = Handle::new(process, Slot::new(Socket::Connecting { attempt, is_local }))?;
        // Only a fault with a scope needs the owner of a SYN, for which the kernel's table must be read.
        let mut needs_owner = with_state(|state| !state.scopes.faults.is_empty()) == Some(true);
        poll_fn(|cx| {
            ready!(poll_paused(cx));
            let polled = poll_attempt(&handle.slot, cx);
            if std::mem::take(&mut needs_owner)
                && let Some((ends, _)) =
                    connections_of(machine).filter(|(it, _)| it.peer == addr).last()
            {
                own(process, ends.local);
            }
            polled
        })
        .await
    });
    let stream = connected.await.map_err(|_| ErrorKind::TimedOut)?.map_err(|e| match e.kind() {
        // The fabric resets an unanswered handshake at this time. A real refusal cannot arrive that late.
        ErrorKind::ConnectionRefused if start.elapsed() >= SYN_GIVE_UP => {
            ErrorKind::TimedOut.into()
        }
        // No port is free.
        ErrorKind::AddrInUse => ErrorKind::AddrNotAvailable.into(),
        _ => e,
    })?;
    let (ends, slot) = Slot::connected(machine, stream);
    with_state(|state| {
        // The closed side is that of an earlier connection. Between machines, the SYN has removed it.
        if is_local && state.sockets.is_closed(ends.reversed()) {
            state.sockets.sides.remove(&ends.reversed());
        }
    });
    own(process, ends.local);
    let stream = SimStream::new(process, ends, slot)?;
    start_periodic_probes(process, ends);
    Ok(Box::new(stream))
}

fn own(process: ProcessId, address: SocketAddr) {
    with_state(|state| state.scopes.owners.insert(address, process));
}

/// Polls the attempt in a slot, and takes it out when it has ended.
fn poll_attempt(slot: &Slot, cx: &mut Context<'_>) -> Poll<io::Result<OnHost<TcpStream>>> {
    let mut socket = slot.socket.lock();
    let Some(Socket::Connecting { attempt, .. }) = socket.as_mut() else { return or_dead(None) };
    wake_driver();
    let stream = ready!(attempt.get().as_mut().poll(cx)).map(|it| OnHost::new(attempt.host, it));
    *socket = None;
    Poll::Ready(stream)
}

struct SimListener {
    handle: Handle,
    address: SocketAddr,
}

#[async_trait]
impl Listener for SimListener {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        let (ends, slot) = poll_fn(|cx| {
            ready!(poll_paused(cx));
            or_dead(self.handle.slot.with_queue(|queue| queue.poll_accept(cx)))
        })
        .await?;
        Ok(Box::new(SimStream::new(self.handle.process, ends, slot)?))
    }

    fn local_addr(&self) -> SocketAddr {
        self.address
    }
}

struct SimStream {
    handle: Handle,
    ends: Ends,
    /// The waker of the last task that has read, and the [`Reader`] that wraps it for the kernel.
    reader: Option<(Waker, Waker)>,
}

/// The waker that the kernel gets for a task that reads a stream.
struct Reader {
    task: Waker,
    slot: Arc<Slot>,
}

impl Wake for Reader {
    fn wake(self: Arc<Self>) {
        self.slot.is_read_pending.store(false, Relaxed);
        self.task.wake_by_ref();
    }
}

impl SimStream {
    fn new(process: ProcessId, ends: Ends, slot: Arc<Slot>) -> io::Result<Self> {
        Ok(SimStream { handle: Handle::new(process, slot)?, ends, reader: None })
    }
}

impl Stream for SimStream {
    fn local_addr(&self) -> SocketAddr {
        self.ends.local
    }

    fn peer_addr(&self) -> SocketAddr {
        self.ends.peer
    }

    fn set_timers(&mut self, timers: TcpTimers) {
        self.handle.slot.with_connection(|connection| connection.set_timers(timers));
    }

    fn close_with_reset(self: Box<Self>) {
        close_with_reset(&self.handle.slot);
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(poll_paused(cx));
        let SimStream { handle: Handle { slot, .. }, reader, .. } = self.get_mut();
        let task = cx.waker();
        if !reader.as_ref().is_some_and(|(last, _)| last.will_wake(task)) {
            *reader = None;
        } else if slot.is_read_pending.load(Relaxed) {
            return Poll::Pending;
        }
        let read = or_dead(slot.with_connection(|connection| {
            let (_, reader) = reader.get_or_insert_with(|| {
                connection.reader = Some(task.clone());
                (task.clone(), Arc::new(Reader { task: task.clone(), slot: slot.clone() }).into())
            });
            connection.poll_read(&mut Context::from_waker(reader), buf)
        }));
        slot.is_read_pending.store(read.is_pending(), Relaxed);
        read
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(poll_paused(cx));
        or_dead(self.handle.slot.with_connection(|connection| connection.poll_write(cx, buf)))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(poll_paused(cx));
        let done = self.handle.slot.with_connection(|connection| connection.shutdown(cx));
        Poll::Ready(done.ok_or_else(dead_process))
    }
}
