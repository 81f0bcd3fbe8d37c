//! `setsockopt` and `getsockopt`, and the options that depend on a socket's state.

use harness_sim::socket_abi::Kind;
use libc::{IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET};
use rustix::io::Errno;
use rustix::net::sockopt;

use super::calls::Request;
use super::socket::{Role, Socket};

const VALUE_MAX: u64 = 256;
/// The size of the first version of `struct tcp_info`.
const TCP_INFO_SIZE: usize = 104;

impl Socket {
    pub fn set_option(&mut self, request: &Request<'_>) -> Result<(), Errno> {
        let [_, level, name, pointer, length, _] = request.arguments;
        let key = (level as i32, name as i32);
        let mut value = vec![0; u64::from(length as u32).min(VALUE_MAX) as usize];
        request.process.read(pointer, &mut value)?;
        if key == (IPPROTO_IPV6, libc::IPV6_V6ONLY) && self.is_v6 && self.local.is_some() {
            return Err(Errno::INVAL);
        }
        self.options
            .set(self.kind(), level as i32, name as i32, value)
            .map_err(Errno::from_raw_os_error)
    }

    pub fn get_option(&mut self, request: &Request<'_>) -> Result<(), Errno> {
        let [_, level, name, pointer, length, _] = request.arguments;
        let key = (level as i32, name as i32);
        let room = request.process.read_u32(length)? as i32;
        let room = usize::try_from(room).map_err(|_| Errno::INVAL)?;
        let int = |number: i32| number.to_le_bytes().to_vec();
        let netlink = if let Role::Netlink(protocol) = self.role { Some(protocol) } else { None };
        let stored = self
            .options
            .get(self.kind(), level as i32, name as i32)
            .map_err(Errno::from_raw_os_error)?;
        let mut value = match key {
            (SOL_SOCKET, libc::SO_TYPE) if netlink.is_some() => int(libc::SOCK_RAW),
            (SOL_SOCKET, libc::SO_DOMAIN) if netlink.is_some() => int(libc::AF_NETLINK),
            (SOL_SOCKET, libc::SO_PROTOCOL) if netlink.is_some() => {
                int(netlink.unwrap_or_default())
            }
            (SOL_SOCKET, libc::SO_ERROR) if self.is_udp => {
                int(self.take_refusal(&request.theirs).map_or(0, Errno::raw_os_error))
            }
            (SOL_SOCKET, libc::SO_ERROR) => {
                // The pair has an error of its own after a reset, until a read has returned it.
                let is_unread = sockopt::socket_error(&request.theirs)?.is_err();
                let error = self.error.take().filter(|it| is_unread || *it != Errno::CONNRESET);
                int(error.map_or(0, Errno::raw_os_error))
            }
            (SOL_SOCKET, libc::SO_ACCEPTCONN) => int(self.is_listening().into()),
            (IPPROTO_TCP, libc::TCP_INFO) => {
                [vec![self.state()], vec![0; TCP_INFO_SIZE - 1]].concat()
            }
            _ => stored,
        };
        value.truncate(room);
        request.process.write(pointer, &value)?;
        request.process.write(length, &(value.len() as u32).to_le_bytes())
    }

    fn kind(&self) -> Kind {
        Kind { is_v6: self.is_v6, is_udp: self.is_udp }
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
