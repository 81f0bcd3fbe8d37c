//! Decides whether a socket of the director is real or simulated.
//!
//! A test can reach real servers through blocking sockets, so such a socket starts as a real one.
//! But hyper and tonic also create blocking sockets, and only later hand them to tokio. A socket is
//! therefore *adopted*, which replaces it with a simulated one, as soon as it is:
//!
//! - bound or connected in non-blocking mode, or asked for its UDP port in that mode, as by quinn;
//! - aimed at a simulated host; or
//! - registered with the run's runtime.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_ulong};
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, RawFd};
use std::time::Duration;

use libc::{IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET, sockaddr};

use super::last_error;
use super::sockets::kind;
use crate::posix::socket_abi::address::decode;
use crate::posix::{Result, is_director, sockets, with_system};
use crate::state::with_state;
use crate::thread::role::{is_inside, unsimulated};

/// The options that an adopted socket keeps, by level.
const OPTIONS: [(c_int, &[c_int]); 3] = [
    (SOL_SOCKET, &[libc::SO_KEEPALIVE, libc::SO_LINGER, libc::SO_REUSEADDR, libc::SO_REUSEPORT]),
    (
        IPPROTO_TCP,
        &[
            libc::TCP_NODELAY,
            libc::TCP_KEEPIDLE,
            libc::TCP_KEEPINTVL,
            libc::TCP_KEEPCNT,
            libc::TCP_USER_TIMEOUT,
        ],
    ),
    (IPPROTO_IPV6, &[libc::IPV6_V6ONLY]),
];

const PORT_ATTEMPTS: u32 = 100;
const PORT_INTERVAL: Duration = Duration::from_millis(5);

const RANDOM_PORT: &str = "the test has read the port of a `std::net` socket, which differs between runs; bind \
                           it with `tokio::net`, or in a host";

thread_local! {
    /// The sockets whose port the real kernel has chosen, and whether the test has read it.
    static RANDOM_PORTS: RefCell<BTreeMap<RawFd, bool>> = const { RefCell::new(BTreeMap::new()) };
    /// std's `connect_timeout` is a blocking call that uses non-blocking mode internally. Unlike
    /// socket2, it switches with `ioctl`.
    static SWITCHED_BY_IOCTL: Cell<Option<RawFd>> = const { Cell::new(None) };
}

pub(super) fn observe_new_socket() {
    SWITCHED_BY_IOCTL.set(None);
}

pub(super) fn observe_ioctl(fd: RawFd, request: c_ulong) {
    if request == libc::FIONBIO {
        SWITCHED_BY_IOCTL.set(Some(fd));
    }
}

/// Must precede the test's `getsockname` on a real socket.
pub(super) fn observe_name(fd: RawFd) {
    if RANDOM_PORTS.with_borrow(|ports| ports.contains_key(&fd))
        && !(is_async(fd) && is_udp(fd) && adopt(fd).is_some())
    {
        RANDOM_PORTS.with_borrow_mut(|ports| ports.insert(fd, true));
    }
}

/// A non-blocking listener can still be meant for real clients.
fn is_udp(fd: RawFd) -> bool {
    option(fd, SOL_SOCKET, libc::SO_TYPE).is_some_and(|it| it == libc::SOCK_DGRAM.to_ne_bytes())
}

fn is_async(fd: RawFd) -> bool {
    is_director() && is_nonblocking(fd) && SWITCHED_BY_IOCTL.get() != Some(fd)
}

/// What has become of a socket that the director binds.
pub(super) enum Bound {
    /// It is still real, and this is the real call's result.
    Real(Result<()>),
    /// It is simulated now, and has yet to be bound.
    Adopted,
}

/// Binds a real socket by calling `real`, or adopts it.
pub(super) fn bind(fd: RawFd, address: &[u8], real: impl Fn() -> c_int) -> Bound {
    let address = parse(address);
    let is_random = address.is_some_and(|it| it.port() == 0);
    RANDOM_PORTS
        .with_borrow_mut(|it| if is_random { it.insert(fd, false) } else { it.remove(&fd) });
    if is_nonblocking(fd) && adopt(fd).is_some() {
        return Bound::Adopted;
    }
    match claim_port(address, real) {
        // A privileged port, or an address that only the simulated host has.
        Err(libc::EACCES | libc::EADDRNOTAVAIL) if adopt(fd).is_some() => Bound::Adopted,
        result => Bound::Real(result),
    }
}

/// Makes a real socket listen by calling `real`.
///
/// With `SO_REUSEADDR`, which std sets, two sockets can bind one port, and only `listen` fails.
pub(super) fn listen(fd: RawFd, real: impl Fn() -> c_int) -> Result<()> {
    // The override would count this as the test reading its port.
    claim_port(unsimulated(|| name(fd, libc::getsockname)), real)
}

/// Retries `real` while the port is in use, because a parallel run holds the same real port until it
/// adopts its socket.
#[expect(clippy::disallowed_methods, reason = "waits for a real port")]
fn claim_port(address: Option<SocketAddr>, real: impl Fn() -> c_int) -> Result<()> {
    for _ in 0..PORT_ATTEMPTS {
        match (real() < 0).then(last_error) {
            None => return Ok(()),
            Some(libc::EADDRINUSE) => std::thread::sleep(PORT_INTERVAL),
            Some(error) => return Err(error),
        }
    }
    // The error alone is easily lost in a spawned server task.
    if let Some(address) = address {
        let message = format!(
            "the test's `std::net` socket needs {address}, which is in use on the real machine; \
             bind it with `tokio::net`, or in a host"
        );
        with_system(|system| system.warn(message));
    }
    Err(libc::EADDRINUSE)
}

/// Returns whether it has adopted a socket that is about to connect to `address`.
pub(super) fn adopt_to_connect(fd: RawFd, address: &[u8]) -> bool {
    if is_async(fd) { adopt(fd).is_some() } else { adopt_to_send(fd, address) }
}

/// Returns whether it has adopted a socket that is about to send to `address`.
pub(super) fn adopt_to_send(fd: RawFd, address: &[u8]) -> bool {
    let is_simulated =
        |to: SocketAddr| with_state(|it| it.by_ip.contains_key(&to.ip())) == Some(true);
    is_inside() && parse(address).is_some_and(is_simulated) && adopt(fd).is_some()
}

/// Returns `None` if the descriptor is not an unconnected TCP or UDP socket.
pub(super) fn adopt(fd: RawFd) -> Option<()> {
    let number = |name| Some(c_int::from_ne_bytes(*option(fd, SOL_SOCKET, name)?.first_chunk()?));
    let kind = kind(number(libc::SO_DOMAIN)?, number(libc::SO_TYPE)?, number(libc::SO_PROTOCOL)?)?;
    if name(fd, libc::getpeername).is_some() {
        return None;
    }
    let is_listening = number(libc::SO_ACCEPTCONN)? != 0;
    let is_nonblocking = is_nonblocking(fd);
    let local = address_after_adoption(fd);
    let mut options = Vec::new();
    for (level, names) in OPTIONS {
        options
            .extend(names.iter().filter_map(|&name| Some((level, name, option(fd, level, name)?))));
    }
    // This closes the real socket, but keeps its number reserved.
    let placeholder = std::fs::File::open("/dev/null").ok()?;
    // SAFETY: the call takes no pointer, and the caller owns `fd`.
    unsafe { libc::dup3(placeholder.as_raw_fd(), fd, libc::O_CLOEXEC) };
    sockets::open(kind, is_nonblocking, Some(fd)).ok()?;
    let configured = sockets::call(fd, |table, id| {
        for (level, name, value) in options {
            table[id].set_option(level, name, &value)?;
        }
        local.map_or(Ok(()), |local| table.bind(id, local))?;
        if is_listening { table.listen(id, libc::SOMAXCONN) } else { Ok(()) }
    });
    configured.ok()
}

/// Replaces a random port with 0, unless the test already knows it.
fn address_after_adoption(fd: RawFd) -> Option<SocketAddr> {
    let is_known = RANDOM_PORTS.with_borrow_mut(|ports| ports.remove(&fd));
    let mut local = name(fd, libc::getsockname).filter(|it| it.port() != 0)?;
    match is_known {
        Some(true) => _ = with_system(|system| system.warn(RANDOM_PORT.to_owned())),
        Some(false) => local.set_port(0),
        None => {}
    }
    Some(local)
}

fn is_nonblocking(fd: RawFd) -> bool {
    // SAFETY: the call takes no pointer.
    unsafe { libc::fcntl(fd, libc::F_GETFL) & libc::O_NONBLOCK != 0 }
}

fn option(fd: RawFd, level: c_int, name: c_int) -> Option<Vec<u8>> {
    // SAFETY: `query` passes a buffer and its size.
    query(|start, length| unsafe { libc::getsockopt(fd, level, name, start.cast(), length) })
}

fn name(
    fd: RawFd,
    get: unsafe extern "C" fn(c_int, *mut sockaddr, *mut u32) -> c_int,
) -> Option<SocketAddr> {
    // SAFETY: `query` passes a buffer and its size.
    parse(&query(|start, length| unsafe { get(fd, start.cast(), length) })?)
}

fn query(call: impl FnOnce(*mut u8, *mut u32) -> c_int) -> Option<Vec<u8>> {
    let mut value = [0; size_of::<libc::sockaddr_storage>()];
    let mut length = value.len() as u32;
    (call(value.as_mut_ptr(), &raw mut length) == 0).then(|| value[..length as usize].to_vec())
}

fn parse(address: &[u8]) -> Option<SocketAddr> {
    decode(address, false).or_else(|_| decode(address, true)).ok()?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::posix::ffi::fail;

    #[test]
    fn only_a_port_in_use_is_retried() {
        for (error, expected) in [(libc::EADDRINUSE, Ok(())), (libc::EINVAL, Err(libc::EINVAL))] {
            let first_error = Cell::new(Some(error));
            assert_eq!(claim_port(None, || first_error.take().map_or(0, fail)), expected);
        }
    }
}
