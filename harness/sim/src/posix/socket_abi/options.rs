//! Socket options. A socket stores every option, but only a few have an effect.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use harness_env::net::{Keepalive, TcpTimers};
use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};

use super::Errno;

/// From linux/udp.h.
const UDP_SEGMENT: i32 = 103;
const UDP_GRO: i32 = 104;
const LINGER_SIZE: usize = size_of::<libc::linger>();

/// A socket's address family and protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Kind {
    /// IPv6 rather than IPv4.
    pub is_v6: bool,
    /// UDP rather than TCP.
    pub is_udp: bool,
}

impl Kind {
    fn has_level(self, level: i32) -> bool {
        match level {
            SOL_SOCKET | IPPROTO_IP => true,
            IPPROTO_IPV6 => self.is_v6,
            IPPROTO_TCP => !self.is_udp,
            IPPROTO_UDP => self.is_udp,
            _ => false,
        }
    }
}

/// The values that the program has set, by level and name.
#[derive(Clone, Default)]
pub struct Options(BTreeMap<(i32, i32), Vec<u8>>);

impl Options {
    /// Returns whether a boolean option is on.
    pub fn is_set(&self, level: i32, name: i32) -> bool {
        self.number(level, name) != 0
    }

    /// Returns whether `IPV6_V6ONLY` is on.
    pub fn is_v6_only(&self) -> bool {
        self.is_set(IPPROTO_IPV6, libc::IPV6_V6ONLY)
    }

    /// Returns whether `SO_LINGER` is on, with a time of zero.
    pub fn resets_at_close(&self) -> bool {
        let linger = self.0.get(&(SOL_SOCKET, libc::SO_LINGER));
        linger.is_some_and(|it| it[..4] != [0; 4] && it[4..LINGER_SIZE] == [0; 4])
    }

    /// Returns the keepalive settings and the user timeout.
    pub fn timers(&self) -> TcpTimers {
        let tcp = |name| self.number(IPPROTO_TCP, name).unsigned_abs();
        let keepalive = self.is_set(SOL_SOCKET, libc::SO_KEEPALIVE).then(|| Keepalive {
            idle: Duration::from_secs(tcp(libc::TCP_KEEPIDLE).into()),
            interval: Duration::from_secs(tcp(libc::TCP_KEEPINTVL).into()),
            probes: tcp(libc::TCP_KEEPCNT),
        });
        let user_timeout = Duration::from_millis(tcp(libc::TCP_USER_TIMEOUT).into());
        TcpTimers { keepalive, user_timeout: Some(user_timeout).filter(|it| !it.is_zero()) }
    }

    /// Applies the user timeout to a connection attempt.
    pub fn limit_attempt<T, F: Future<Output = io::Result<T>>>(
        &self,
        attempt: F,
    ) -> impl Future<Output = io::Result<T>> + use<T, F> {
        let limit = self.timers().user_timeout;
        async move {
            match limit {
                Some(limit) => tokio::time::timeout(limit, attempt).await?,
                None => attempt.await,
            }
        }
    }

    /// Returns `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub fn timeout(&self, name: i32) -> Option<Duration> {
        let timeval = self.0.get(&(SOL_SOCKET, name))?;
        let seconds = Duration::from_secs(u64::from_le_bytes(*timeval.first_chunk()?));
        let micros = Duration::from_micros(u64::from_le_bytes(*timeval.last_chunk()?));
        Some(seconds.saturating_add(micros)).filter(|it| !it.is_zero())
    }

    /// Validates and stores a value, like `setsockopt`.
    pub fn set(&mut self, kind: Kind, level: i32, name: i32, value: Vec<u8>) -> Result<(), Errno> {
        let number = value.first_chunk().map(|value| i32::from_le_bytes(*value));
        let within = |max| number.filter(|it| (1..=max).contains(it)).ok_or(libc::EINVAL);
        let number = match (level, name) {
            _ if !kind.has_level(level) => return Err(libc::ENOPROTOOPT),
            // These would change how data is passed.
            (SOL_SOCKET, libc::SO_ZEROCOPY)
            | (IPPROTO_TCP, libc::TCP_ULP | libc::TCP_INQ)
            | (IPPROTO_UDP, UDP_SEGMENT | UDP_GRO) => {
                return Err(libc::ENOPROTOOPT);
            }
            (SOL_SOCKET, libc::SO_LINGER) if value.len() < LINGER_SIZE => return Err(libc::EINVAL),
            (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => {
                Some(number.ok_or(libc::EINVAL)?.saturating_mul(2))
            }
            (SOL_SOCKET, libc::SO_REUSEADDR | libc::SO_REUSEPORT | libc::SO_KEEPALIVE)
            | (IPPROTO_TCP, libc::TCP_NODELAY)
            | (IPPROTO_IPV6, libc::IPV6_V6ONLY) => Some((number.ok_or(libc::EINVAL)? != 0).into()),
            (IPPROTO_TCP, libc::TCP_KEEPIDLE | libc::TCP_KEEPINTVL) => Some(within(32_767)?),
            (IPPROTO_IP, libc::IP_TTL) if number.is_some_and(|it| it != -1) => Some(within(255)?),
            (IPPROTO_TCP, libc::TCP_KEEPCNT) => Some(within(127)?),
            (IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => {
                Some(number.filter(|it| *it >= 0).ok_or(libc::EINVAL)?)
            }
            _ => None,
        };
        self.0.insert((level, name), number.map_or(value, |it| it.to_le_bytes().to_vec()));
        Ok(())
    }

    /// Like `getsockopt`, except for options that depend on the socket's state.
    pub fn get(&self, kind: Kind, level: i32, name: i32) -> Result<Vec<u8>, Errno> {
        let number = match ((level, name), self.0.get(&(level, name))) {
            _ if !kind.has_level(level) => return Err(libc::EOPNOTSUPP),
            ((IPPROTO_UDP, UDP_SEGMENT | UDP_GRO), _) => return Err(libc::ENOPROTOOPT),
            ((SOL_SOCKET, libc::SO_TYPE), _) if kind.is_udp => libc::SOCK_DGRAM,
            ((SOL_SOCKET, libc::SO_TYPE), _) => libc::SOCK_STREAM,
            ((SOL_SOCKET, libc::SO_DOMAIN), _) if kind.is_v6 => libc::AF_INET6,
            ((SOL_SOCKET, libc::SO_DOMAIN), _) => libc::AF_INET,
            ((SOL_SOCKET, libc::SO_PROTOCOL), _) if kind.is_udp => IPPROTO_UDP,
            ((SOL_SOCKET, libc::SO_PROTOCOL), _) => IPPROTO_TCP,
            (_, Some(value)) => return Ok(value.clone()),
            ((SOL_SOCKET, libc::SO_LINGER), _) => return Ok(vec![0; LINGER_SIZE]),
            ((SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO), _) => {
                return Ok(vec![0; size_of::<libc::timeval>()]);
            }
            ((IPPROTO_IP, libc::IP_OPTIONS), _) => return Ok(Vec::new()),
            _ => self.number(level, name),
        };
        Ok(number.to_le_bytes().to_vec())
    }

    fn number(&self, level: i32, name: i32) -> i32 {
        let value = self.0.get(&(level, name)).and_then(|value| value.first_chunk());
        value.map(|value| i32::from_le_bytes(*value)).unwrap_or(match (level, name) {
            (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => 212_992,
            (SOL_SOCKET, libc::SO_RCVLOWAT | libc::SO_SNDLOWAT) => 1,
            (IPPROTO_IP, libc::IP_MULTICAST_LOOP | libc::IP_MULTICAST_TTL) => 1,
            (IPPROTO_TCP, libc::TCP_KEEPIDLE) => 7200,
            (IPPROTO_TCP, libc::TCP_KEEPINTVL) => 75,
            (IPPROTO_TCP, libc::TCP_KEEPCNT) => 9,
            (IPPROTO_TCP, libc::TCP_MAXSEG) => 1460,
            (IPPROTO_IP, libc::IP_TTL) | (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS) => 64,
            _ => 0,
        })
    }
}
