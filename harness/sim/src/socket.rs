//! Implements [`Stream`] and [`Listener`] with `turmoil-net`.
//!
//! `turmoil-net` reads the calling host from a thread-local, so it is set before each call and
//! before each drop of a socket. When a process ends, its sockets are taken out of their slots in
//! the order of their creation, and handles that still exist return errors.
//!
//! A read empties the kernel's buffer. `turmoil-net` announces a reopened window only after a read
//! of at least half of the buffer, so small reads would stall the sender forever.

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Wake, Waker, ready};

use async_trait::async_trait;
use bytes::{Buf, Bytes};
use harness_env::{Listener, Lock, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;
use turmoil_net::HostId;
use turmoil_net::shim::tokio::net::{TcpListener, TcpStream};

use crate::foreign_task::poll_paused;
use crate::keepalive;
use crate::net::{remove_closed_sockets, wake_driver};
use crate::orphan::{close, release_port};
use crate::process_state::{ProcessId, Slot, Socket};
use crate::retransmission::SYN_GIVE_UP;
use crate::state::with_state;

/// The size of the kernel's receive buffer.
pub(crate) const READ_CHUNK: usize = 64 * 1024;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_CHUNK]);
}

/// A socket that is registered with its process.
struct Handle {
    process: ProcessId,
    id: u64,
    slot: Arc<Slot>,
}

impl Handle {
    fn new(process: ProcessId, host: HostId, socket: Socket) -> io::Result<Self> {
        let slot =
            Arc::new(Slot { host, socket: Lock::new(Some(socket)), is_read_pending: false.into() });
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

    fn with_stream<T>(
        &self,
        f: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        match self.slot.socket.lock().as_mut() {
            Some(Socket::Stream(stream)) => {
                turmoil_net::set_current(self.slot.host);
                f(Pin::new(stream))
            }
            _ => Poll::Ready(Err(dead_process())),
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
    io::Error::new(io::ErrorKind::ConnectionAborted, "the process has ended")
}

/// A future that sets the calling host when it is polled or dropped.
struct OnHost<F>(HostId, Option<Pin<Box<F>>>);

impl<F: Future> Future for OnHost<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        ready!(poll_paused(cx));
        turmoil_net::set_current(self.0);
        let polled = self.1.as_mut().expect("the future has not completed").as_mut().poll(cx);
        wake_driver();
        polled
    }
}

impl<F> Drop for OnHost<F> {
    fn drop(&mut self) {
        let inner = self.1.take();
        if with_state(|_| ()).is_some() {
            turmoil_net::set_current(self.0);
            drop(inner);
            wake_driver();
        } else {
            std::mem::forget(inner);
        }
    }
}

fn host_of(process: ProcessId) -> io::Result<HostId> {
    with_state(|state| {
        let process = state.process(process).filter(|p| p.is_alive())?;
        Some(state.machines[process.machine].net)
    })
    .flatten()
    .ok_or_else(dead_process)
}

pub(crate) async fn listen(process: ProcessId, addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
    let host = host_of(process)?;
    remove_closed_sockets();
    let bind = || OnHost(host, Some(Box::pin(TcpListener::bind(addr))));
    let listener = match bind().await {
        Err(e) if e.kind() == io::ErrorKind::AddrInUse => {
            release_port(process, addr).await;
            bind().await?
        }
        bound => bound?,
    };
    turmoil_net::set_current(host);
    let addr = listener.local_addr()?;
    let handle = Handle::new(process, host, Socket::Listener(listener))?;
    Ok(Box::new(SimListener { handle, addr }))
}

pub(crate) async fn connect(process: ProcessId, addr: SocketAddr) -> io::Result<Box<dyn Stream>> {
    let host = host_of(process)?;
    let start = Instant::now();
    let connected = OnHost(host, Some(Box::pin(TcpStream::connect(addr)))).await;
    let stream = connected.map_err(|e| {
        // The fabric resets an unanswered handshake when the SYN retries of Linux end. A real
        // refusal cannot arrive that late.
        if e.kind() == io::ErrorKind::ConnectionRefused && start.elapsed() >= SYN_GIVE_UP {
            io::ErrorKind::TimedOut.into()
        } else {
            e
        }
    })?;
    let stream = SimStream::new(process, host, stream)?;
    keepalive::start(process, stream.local, stream.peer);
    Ok(Box::new(stream))
}

struct SimListener {
    handle: Handle,
    addr: SocketAddr,
}

#[async_trait]
impl Listener for SimListener {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        let host = self.handle.slot.host;
        let stream = std::future::poll_fn(|cx| {
            ready!(poll_paused(cx));
            match self.handle.slot.socket.lock().as_ref() {
                Some(Socket::Listener(listener)) => {
                    turmoil_net::set_current(host);
                    listener.poll_accept(cx)
                }
                _ => Poll::Ready(Err(dead_process())),
            }
        })
        .await?
        .0;
        Ok(Box::new(SimStream::new(self.handle.process, host, stream)?))
    }

    fn local_addr(&self) -> SocketAddr {
        self.addr
    }
}

struct SimStream {
    handle: Handle,
    local: SocketAddr,
    peer: SocketAddr,
    /// Bytes that were read from the kernel, but not yet by the program.
    buffered: Bytes,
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
    fn new(process: ProcessId, host: HostId, stream: TcpStream) -> io::Result<Self> {
        turmoil_net::set_current(host);
        let (local, peer) = (stream.local_addr()?, stream.peer_addr()?);
        let handle = Handle::new(process, host, Socket::Stream(stream))?;
        Ok(SimStream { handle, local, peer, buffered: Bytes::new(), reader: None })
    }

    /// Empties the kernel's buffer into `buf`, and keeps the bytes that do not fit. `reader` must be `None` or
    /// belong to `task`.
    fn poll_kernel(&mut self, task: &Waker, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let slot = &self.handle.slot;
        let (_, reader) = self.reader.get_or_insert_with(|| {
            (task.clone(), Arc::new(Reader { task: task.clone(), slot: slot.clone() }).into())
        });
        let cx = &mut Context::from_waker(reader);
        let read = SCRATCH.with_borrow_mut(|scratch| {
            let mut all = ReadBuf::new(scratch);
            ready!(self.handle.with_stream(|stream| stream.poll_read(cx, &mut all)))?;
            let all = all.filled();
            let (now, later) = all.split_at(all.len().min(buf.remaining()));
            buf.put_slice(now);
            // Assigning an empty `Bytes` costs more than the rest of this function.
            if !later.is_empty() {
                self.buffered = Bytes::copy_from_slice(later);
            }
            // Only a read of this size makes the kernel announce a reopened window.
            if all.len() >= READ_CHUNK / 2 {
                wake_driver();
            }
            Poll::Ready(Ok(()))
        });
        slot.is_read_pending.store(read.is_pending(), Relaxed);
        read.map_err(|e| self.translate(e))
    }

    /// Turns a reset into a timeout if the fabric ended the connection. `turmoil-net` has only
    /// resets.
    fn translate(&self, e: io::Error) -> io::Error {
        let gave_up = e.kind() == io::ErrorKind::ConnectionReset
            && with_state(|state| state.fabric.has_timed_out(self.local, self.peer)) == Some(true);
        if gave_up { io::ErrorKind::TimedOut.into() } else { e }
    }
}

impl Stream for SimStream {
    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn peer_addr(&self) -> SocketAddr {
        self.peer
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(poll_paused(cx));
        let this = self.get_mut();
        if this.buffered.is_empty() {
            let is_same_task =
                this.reader.as_ref().is_some_and(|(task, _)| task.will_wake(cx.waker()));
            if !is_same_task {
                this.reader = None;
            } else if this.handle.slot.is_read_pending.load(Relaxed) {
                return Poll::Pending;
            }
            return this.poll_kernel(cx.waker(), buf);
        }
        let n = this.buffered.len().min(buf.remaining());
        buf.put_slice(&this.buffered[..n]);
        this.buffered.advance(n);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(poll_paused(cx));
        let polled = self.handle.with_stream(|stream| stream.poll_write(cx, buf));
        wake_driver();
        polled.map_err(|e| self.translate(e))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(poll_paused(cx));
        let polled = self.handle.with_stream(|stream| stream.poll_shutdown(cx));
        wake_driver();
        polled.map_err(|e| self.translate(e))
    }
}
