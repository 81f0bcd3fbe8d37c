//! Listens and connects.
//!
//! When a process ends, its sockets are taken out of their slots in the order of their creation, and handles that
//! still exist return errors.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use async_trait::async_trait;
use harness_env::{Listener, Stream};
use tokio::time::{Instant, sleep_until, timeout_at};
use turmoil_net::HostId;
use turmoil_net::shim::tokio::net::{TcpListener, TcpStream};

use super::close::close;
use super::expiry::{release_port, release_port_now};
use super::stream::SimStream;
use super::timers::start_periodic_probes;
use crate::fabric::ends::{Ends, connections_of, host_of};
use crate::fabric::hairpin;
use crate::fabric::kernels::{OnHost, remove_closed_sockets, wake_driver};
use crate::fabric::retransmission::{SYN_GIVE_UP, retransmission_after};
use crate::model::ids::ProcessId;
use crate::state::postponed::poll_paused;
use crate::state::sockets::slot::{AcceptQueue, Attempt, Slot, Socket};
use crate::state::with_state;

/// A listener with more connections than this that are not accepted drops each SYN. Handshakes do not count: Linux
/// answers with SYN cookies when it has too many.
const BACKLOG: usize = 1024;

/// A socket that is registered with its process.
pub(super) struct Handle {
    pub process: ProcessId,
    id: u64,
    pub slot: Arc<Slot>,
}

impl Handle {
    pub fn new(process: ProcessId, slot: Arc<Slot>) -> io::Result<Self> {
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
pub(super) fn dead_process() -> io::Error {
    io::Error::new(ErrorKind::ConnectionAborted, "the process has ended")
}

/// Returns the result of a call on a slot, which is `None` if the slot is empty.
#[inline(always)]
pub(super) fn or_dead<T>(polled: Option<Poll<io::Result<T>>>) -> Poll<io::Result<T>> {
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
    Ok(Box::new(register_listener(process, machine, bound?)?))
}

/// Like [`listen`], for the C function, which cannot wait.
pub(crate) fn listen_now(process: ProcessId, addr: SocketAddr) -> io::Result<SimListener> {
    let (kernel, machine) = machine_of(process)?;
    let mut bound = bind_now(kernel, addr);
    if is_in_use(&bound) {
        release_port_now(machine, addr);
        bound = bind_now(kernel, addr);
    }
    register_listener(process, machine, bound?)
}

/// Returns whether the machine of a process has a listener at an address.
pub(crate) fn has_listener(process: ProcessId, addr: SocketAddr) -> bool {
    machine_of(process)
        .is_ok_and(|(_, ip)| AcceptQueue::at(host_of(ip, addr), addr, |_| ()).is_some())
}

fn is_in_use<T>(bound: &io::Result<T>) -> bool {
    matches!(bound, Err(error) if error.kind() == ErrorKind::AddrInUse)
}

fn register_listener(
    process: ProcessId,
    machine: IpAddr,
    mut listener: OnHost<TcpListener>,
) -> io::Result<SimListener> {
    let address = listener.get().local_addr()?;
    let host = host_of(machine, address);
    let queue = AcceptQueue { host, address, listener, backlog: BACKLOG, taken: VecDeque::new() };
    let slot = Slot::new(Socket::Listening(queue));
    with_state(|state| state.sockets.listeners.insert((host, address), Arc::downgrade(&slot)));
    own(process, address);
    Ok(SimListener { handle: Handle::new(process, slot)?, address })
}

async fn bind(kernel: HostId, addr: SocketAddr) -> io::Result<OnHost<TcpListener>> {
    poll_fn(|cx| poll_paused(cx)).await;
    bind_now(kernel, addr)
}

fn bind_now(kernel: HostId, addr: SocketAddr) -> io::Result<OnHost<TcpListener>> {
    turmoil_net::set_current(kernel);
    wake_driver();
    match pin!(TcpListener::bind(addr)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(listener) => Ok(OnHost::new(kernel, listener?)),
        Poll::Pending => unreachable!("binding never waits"),
    }
}

/// Returns the address under which a process's kernel reaches `target`.
fn dialled_address(process: ProcessId, target: SocketAddr) -> SocketAddr {
    let is_neighbour = with_state(|state| {
        let process = &state.processes[process];
        state.scopes.separates_pods
            && process.ip != target.ip()
            && state.by_ip.get(&target.ip()) == Some(&process.machine)
    });
    if is_neighbour == Some(true) {
        (hairpin::alias(target.ip()), target.port()).into()
    } else {
        target
    }
}

pub(crate) async fn connect(process: ProcessId, target: SocketAddr) -> io::Result<SimStream> {
    let (kernel, machine) = machine_of(process)?;
    let addr = dialled_address(process, target);
    let is_local = with_state(|state| state.is_local(Ends::new((machine, 0).into(), addr)));
    let is_local = is_local == Some(true);
    let start = Instant::now();
    let connected = timeout_at(start + SYN_GIVE_UP, async {
        let is_full = |queue: &mut AcceptQueue| queue.len() > queue.backlog;
        while AcceptQueue::at(host_of(machine, target), target, is_full) == Some(true) {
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
    let stream = SimStream::new(Handle::new(process, slot)?, ends, true);
    start_periodic_probes(process, ends);
    Ok(stream)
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

pub(crate) struct SimListener {
    handle: Handle,
    address: SocketAddr,
}

impl SimListener {
    pub fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<SimStream>> {
        ready!(poll_paused(cx));
        let (ends, slot) = ready!(or_dead(self.handle.slot.with_queue(|it| it.poll_accept(cx))))?;
        Poll::Ready(Ok(SimStream::new(Handle::new(self.handle.process, slot)?, ends, false)))
    }

    pub fn limit_backlog(&self, backlog: usize) {
        self.handle.slot.with_queue(|queue| queue.backlog = backlog.min(BACKLOG));
    }

    /// See [`AcceptQueue::has_pending`].
    pub fn has_pending(&self, waker: &Waker) -> bool {
        self.handle.slot.with_queue(|queue| queue.has_pending(waker)) == Some(true)
    }
}

#[async_trait]
impl Listener for SimListener {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        Ok(Box::new(poll_fn(|cx| self.poll_accept(cx)).await?))
    }

    fn local_addr(&self) -> SocketAddr {
        self.address
    }
}
