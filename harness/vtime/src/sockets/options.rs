//! `setsockopt` and `getsockopt`. A socket keeps every option, but only few have an effect.

use std::collections::BTreeMap;
use std::time::Duration;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};
use rustix::io::Errno;
use rustix::net::sockopt;

use super::calls::Request;
use super::socket::{Role, Socket};

/// From linux/udp.h.
const UDP_SEGMENT: i32 = 103;
const UDP_GRO: i32 = 104;
const VALUE_MAX: u64 = 256;
/// The size of a `struct linger`, and that of the first version of `struct tcp_info`.
const LINGER_SIZE: usize = 8;
const TCP_INFO_SIZE: usize = 104;
/// A stream ends after this many of its intervals without an answer.
const KEEPALIVE_INTERVALS: u32 = 10;

/// The values that the program has set, by level and name.
#[derive(Clone, Default)]
pub(super) struct Options(BTreeMap<(i32, i32), Vec<u8>>);

impl Options {
    pub fn is_set(&self, level: i32, name: i32) -> bool {
        self.number(level, name) != 0
    }

    pub fn is_v6_only(&self) -> bool {
        self.is_set(IPPROTO_IPV6, libc::IPV6_V6ONLY)
    }

    /// Returns whether `SO_LINGER` is on, with a time of zero.
    pub fn resets_at_close(&self) -> bool {
        let linger = self.0.get(&(SOL_SOCKET, libc::SO_LINGER));
        linger.is_some_and(|it| it[..4] != [0; 4] && it[4..LINGER_SIZE] == [0; 4])
    }

    /// Returns the interval of probes with which a silent connection ends at the same time as on Linux.
    pub fn keepalive(&self) -> Option<Duration> {
        self.is_set(SOL_SOCKET, libc::SO_KEEPALIVE).then(|| {
            let [idle, interval, count] =
                [libc::TCP_KEEPIDLE, libc::TCP_KEEPINTVL, libc::TCP_KEEPCNT]
                    .map(|name| self.number(IPPROTO_TCP, name) as u64);
            Duration::from_secs(idle + interval * count) / KEEPALIVE_INTERVALS
        })
    }

    fn number(&self, level: i32, name: i32) -> i32 {
        let value = self.0.get(&(level, name)).and_then(|value| value.first_chunk());
        value.map(|value| i32::from_le_bytes(*value)).unwrap_or(match (level, name) {
            (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => 212_992,
            (SOL_SOCKET, libc::SO_RCVLOWAT | libc::SO_SNDLOWAT) => 1,
            (IPPROTO_TCP, libc::TCP_KEEPIDLE) => 7200,
            (IPPROTO_TCP, libc::TCP_KEEPINTVL) => 75,
            (IPPROTO_TCP, libc::TCP_KEEPCNT) => 9,
            (IPPROTO_TCP, libc::TCP_MAXSEG) => 1460,
            (IPPROTO_IP, libc::IP_TTL) | (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS) => 64,
            _ => 0,
        })
    }
}

impl Socket {
    pub fn set_option(&mut self, request: &Request<'_>) -> Result<(), Errno> {
        let [_, level, name, pointer, length, _] = request.arguments;
        let key = (level as i32, name as i32);
        let mut value = vec![0; u64::from(length as u32).min(VALUE_MAX) as usize];
        request.process.read(pointer, &mut value)?;
        let number = value.first_chunk().map(|value| i32::from_le_bytes(*value));
        let within = |max| number.filter(|it| (1..=max).contains(it)).ok_or(Errno::INVAL);
        let number = match key {
            _ if !self.has_level(key.0) => return Err(Errno::NOPROTOOPT),
            // These would change how data is passed.
            (SOL_SOCKET, libc::SO_ZEROCOPY)
            | (IPPROTO_TCP, libc::TCP_ULP | libc::TCP_INQ)
            | (IPPROTO_UDP, UDP_SEGMENT | UDP_GRO) => {
                return Err(Errno::NOPROTOOPT);
            }
            (SOL_SOCKET, libc::SO_LINGER) if value.len() < LINGER_SIZE => return Err(Errno::INVAL),
            (IPPROTO_IPV6, libc::IPV6_V6ONLY) if self.local.is_some() => return Err(Errno::INVAL),
            (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => {
                Some(number.ok_or(Errno::INVAL)?.saturating_mul(2))
            }
            (SOL_SOCKET, libc::SO_REUSEADDR | libc::SO_REUSEPORT | libc::SO_KEEPALIVE)
            | (IPPROTO_TCP, libc::TCP_NODELAY)
            | (IPPROTO_IPV6, libc::IPV6_V6ONLY) => Some((number.ok_or(Errno::INVAL)? != 0).into()),
            (IPPROTO_TCP, libc::TCP_KEEPIDLE | libc::TCP_KEEPINTVL) => Some(within(32_767)?),
            (IPPROTO_TCP, libc::TCP_KEEPCNT) => Some(within(127)?),
            _ => None,
        };
        self.options.0.insert(key, number.map_or(value, |it| it.to_le_bytes().to_vec()));
        Ok(())
    }

    pub fn get_option(&mut self, request: &Request<'_>) -> Result<(), Errno> {
        let [_, level, name, pointer, length, _] = request.arguments;
        let key = (level as i32, name as i32);
        let room = request.process.read_u32(length)? as i32;
        let room = usize::try_from(room).map_err(|_| Errno::INVAL)?;
        let int = |number: i32| number.to_le_bytes().to_vec();
        let either = |is_first, first, second| int(if is_first { first } else { second });
        let netlink = if let Role::Netlink(protocol) = self.role { Some(protocol) } else { None };
        let mut value = match (key, self.options.0.get(&key)) {
            _ if !self.has_level(key.0) => return Err(Errno::OPNOTSUPP),
            ((IPPROTO_UDP, UDP_SEGMENT | UDP_GRO), _) => return Err(Errno::NOPROTOOPT),
            ((SOL_SOCKET, libc::SO_TYPE), _) if netlink.is_some() => int(libc::SOCK_RAW),
            ((SOL_SOCKET, libc::SO_DOMAIN), _) if netlink.is_some() => int(libc::AF_NETLINK),
            ((SOL_SOCKET, libc::SO_PROTOCOL), _) if netlink.is_some() => {
                int(netlink.unwrap_or_default())
            }
            ((SOL_SOCKET, libc::SO_ERROR), _) if self.is_udp => {
                int(self.take_refusal(&request.theirs).map_or(0, Errno::raw_os_error))
            }
            ((SOL_SOCKET, libc::SO_ERROR), _) => {
                // The pair has an error of its own after a reset, until a read has returned it.
                let is_unread = sockopt::socket_error(&request.theirs)?.is_err();
                let error = self.error.take().filter(|it| is_unread || *it != Errno::CONNRESET);
                int(error.map_or(0, Errno::raw_os_error))
            }
            ((SOL_SOCKET, libc::SO_TYPE), _) => {
                either(self.is_udp, libc::SOCK_DGRAM, libc::SOCK_STREAM)
            }
            ((SOL_SOCKET, libc::SO_DOMAIN), _) => either(self.is_v6, libc::AF_INET6, libc::AF_INET),
            ((SOL_SOCKET, libc::SO_PROTOCOL), _) => either(self.is_udp, IPPROTO_UDP, IPPROTO_TCP),
            ((SOL_SOCKET, libc::SO_ACCEPTCONN), _) => int(self.is_listening().into()),
            ((IPPROTO_TCP, libc::TCP_INFO), _) => {
                [vec![self.state()], vec![0; TCP_INFO_SIZE - 1]].concat()
            }
            (_, Some(value)) => value.clone(),
            ((SOL_SOCKET, libc::SO_LINGER), _) => vec![0; LINGER_SIZE],
            ((IPPROTO_IP, libc::IP_OPTIONS), _) => Vec::new(),
            _ => int(self.options.number(key.0, key.1)),
        };
        value.truncate(room);
        request.process.write(pointer, &value)?;
        request.process.write(length, &(value.len() as u32).to_le_bytes())
    }

    fn has_level(&self, level: i32) -> bool {
        match level {
            SOL_SOCKET | IPPROTO_IP => true,
            IPPROTO_IPV6 => self.is_v6,
            IPPROTO_TCP => !self.is_udp,
            IPPROTO_UDP => self.is_udp,
            _ => false,
        }
    }

    /// Returns the state with its number in net/tcp_states.h.
    pub fn state(&self) -> u8 {
        match &self.role {
            Role::Connected(link) => link.state(),
            Role::Datagrams(_) if self.peer.is_some() => 1,
            Role::Connecting(..) => 2,
            Role::Listening(_) => 10,
            _ => 7,
        }
    }
}
