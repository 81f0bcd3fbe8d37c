//! The calls that send and receive datagrams, of UDP and of netlink.

use std::net::{IpAddr, SocketAddr};

use libc::{IPPROTO_IP, IPPROTO_IPV6};
use rustix::event::PollFlags;
use rustix::event::epoll::EventFlags;
use rustix::io::Errno;
use rustix::net::{self, RecvFlags};

use super::calls::{Outcome, Request};
use super::devices::netlink;
use super::link::AT_ONCE;
use super::message::{Control, HEADER_SIZE, Message, PARTS_MAX};
use super::socket::{Role, Socket};
use super::stack::Stack;
use super::{address, dns};
use crate::calls::Call;

/// The largest payload over IPv4.
const LENGTH_MAX: usize = 65_507;
/// The size of a `struct mmsghdr`.
const ENTRY_SIZE: u64 = 64;
/// The time to live with which datagrams arrive.
const HOPS: i32 = 64;

impl Stack {
    /// Sets or removes the peer of a socket.
    pub fn associate(&mut self, number: u64, to: Option<SocketAddr>) -> Result<(), Errno> {
        let socket = self.socket(number);
        if socket.peer.take().is_some()
            && to.is_none()
            && let Some(local) = socket.local.take()
        {
            self.close_outlet(local.port());
        }
        if let Some(to) = to {
            let [from, to] = self.aim(number, to)?;
            if !self.is_local(to.ip()) && to.port() != dns::PORT {
                self.open_outlet(from.port())?;
            }
            let socket = self.socket(number);
            (socket.local, socket.peer) = (Some(from), Some(to));
        }
        Ok(())
    }

    /// Executes a call that sends or receives. The kernel executes those that cannot name an address.
    pub fn transfer(&mut self, call: Call, request: Request<'_>) -> Result<Outcome, Errno> {
        self.pump();
        self.socket(request.number).take_refusal(&request.theirs).map_or(Ok(()), Err)?;
        let result = match call {
            Call::sendto | Call::sendmsg => {
                self.send_message(&request, &Message::of_call(call, &request)?)
            }
            Call::recvfrom | Call::recvmsg => {
                self.receive_message(&request, &Message::of_call(call, &request)?)
            }
            Call::sendmmsg | Call::recvmmsg => {
                self.transfer_batch(&request, call == Call::sendmmsg)
            }
            _ => return Ok(Outcome::Continue),
        };
        let flags = request.arguments[if call == Call::recvmsg { 2 } else { 3 }] as i32;
        match result {
            Err(Errno::AGAIN) if flags & libc::MSG_ERRQUEUE != 0 => Err(Errno::AGAIN),
            Err(Errno::AGAIN) if flags & libc::MSG_DONTWAIT == 0 && request.is_blocking() => {
                Ok(Outcome::Wait(request.theirs, PollFlags::IN))
            }
            // The kernel fails in the same way, and the scheduler then counts the call as a poll.
            Err(Errno::AGAIN) => Ok(Outcome::Continue),
            result => result.map(Outcome::Return),
        }
    }

    /// Sends what the program has written to its peer, and passes on the next datagram for it.
    pub fn pump_datagrams(&mut self, number: u64) -> bool {
        let mut has_moved = false;
        while let Some(socket) = self.sockets.get_mut(&number)
            && let (Some(ours), true) = (&socket.ours, socket.events.contains(EventFlags::IN))
        {
            match net::recv(ours, &mut self.buffer[..], RecvFlags::DONTWAIT) {
                Ok((length, _)) if length > 0 || !socket.events.contains(EventFlags::RDHUP) => {
                    let (ends, bytes) =
                        (socket.local.zip(socket.peer), self.buffer[..length].to_vec());
                    if let Role::Netlink(protocol) = socket.role {
                        self.answer_netlink(number, protocol, &bytes);
                    } else if let Some((from, to)) = ends {
                        self.deliver(number, [from, to], bytes);
                    }
                    has_moved = true;
                }
                _ => socket.events.remove(EventFlags::IN),
            }
        }
        self.socket(number).pass_datagram() || has_moved
    }

    /// Executes `sendmmsg` or `recvmmsg`, which ends when no further datagram has arrived.
    fn transfer_batch(&mut self, request: &Request<'_>, is_sent: bool) -> Result<usize, Errno> {
        let (process, [_, entries, count, flags, ..]) = (request.process, request.arguments);
        let count = u64::from(count as u32).min(PARTS_MAX);
        for index in 0..count {
            let entry = entries.wrapping_add(index * ENTRY_SIZE);
            let length = Message::of_header(process, entry, is_sent, flags as i32).and_then(|it| {
                match is_sent {
                    true => self.send_message(request, &it),
                    false if self.socket(request.number).error.is_some() => Err(Errno::AGAIN),
                    false => self.receive_message(request, &it),
                }
            });
            match length {
                Ok(length) => process.write(entry + HEADER_SIZE, &(length as u32).to_le_bytes())?,
                Err(error) if index == 0 => return Err(error),
                Err(_) => return Ok(index as usize),
            }
        }
        Ok(count as usize)
    }

    fn send_message(&mut self, request: &Request<'_>, message: &Message) -> Result<usize, Errno> {
        let (process, socket) = (request.process, self.socket(request.number));
        let bytes = message.gather(process, LENGTH_MAX as u64 + 1)?;
        let length = Some(bytes.len()).filter(|it| *it <= LENGTH_MAX).ok_or(Errno::MSGSIZE)?;
        if let Role::Netlink(protocol) = socket.role {
            self.answer_netlink(request.number, protocol, &bytes);
            return Ok(length);
        }
        // A socket of IPv6 also takes an address of IPv4.
        let read = |is_v6| address::read(process, message.name, is_v6);
        let to = match message.has_name() {
            true => read(socket.is_v6).or_else(|error| read(false).map_err(|_| error))?,
            false => socket.peer,
        };
        let [from, to] = self.aim(request.number, to.ok_or(Errno::DESTADDRREQ)?)?;
        if to.port() == 0 || from.ip().is_loopback() && !self.is_local(to.ip()) {
            return Err(Errno::INVAL);
        }
        self.deliver(request.number, [from, to], bytes);
        self.pump();
        Ok(length)
    }

    fn receive_message(
        &mut self,
        request: &Request<'_>,
        message: &Message,
    ) -> Result<usize, Errno> {
        if message.has(libc::MSG_ERRQUEUE) {
            return Err(Errno::AGAIN);
        }
        let mut flags = RecvFlags::DONTWAIT;
        flags.set(RecvFlags::PEEK, message.has(libc::MSG_PEEK));
        let (length, _) = net::recv(&request.theirs, &mut self.buffer[..], flags)?;
        let socket = self.socket(request.number);
        let (sender, controls) = match &socket.role {
            Role::Datagrams(inbox) => {
                let controls = inbox.current.map(|[_, to]| socket.controls(to.ip()));
                (
                    address::encode(inbox.current.map(|[from, _]| from), socket.is_v6),
                    controls.unwrap_or_default(),
                )
            }
            _ => (address::of_netlink(None), Vec::new()),
        };
        let result = message.scatter(request.process, &self.buffer[..length], &sender, &controls);
        self.pump();
        result
    }

    fn answer_netlink(&mut self, number: u64, protocol: i32, requests: &[u8]) {
        let answer = netlink::answer(requests, protocol, address::netlink_port(number), self.ip);
        if let (Some(ours), false) = (&self.socket(number).ours, answer.is_empty()) {
            let _ = net::send(ours, &answer, AT_ONCE);
            self.wake_children();
        }
    }
}

impl Socket {
    /// Returns the control messages that the options ask for, of a datagram that was sent to an address.
    fn controls(&self, to: IpAddr) -> Vec<Control> {
        let int = |number: i32| number.to_le_bytes().to_vec();
        let index = int(if to.is_loopback() { netlink::LOOPBACK } else { netlink::ETHERNET });
        let (v6, rest) = match to {
            IpAddr::V4(ip) => {
                let place = [&index[..], &ip.octets(), &ip.octets()].concat();
                let rest = vec![
                    (libc::IP_PKTINFO, (IPPROTO_IP, libc::IP_PKTINFO, place)),
                    (libc::IP_RECVTTL, (IPPROTO_IP, libc::IP_TTL, int(HOPS))),
                    (libc::IP_RECVTOS, (IPPROTO_IP, libc::IP_TOS, vec![0])),
                ];
                (ip.to_ipv6_mapped(), rest)
            }
            IpAddr::V6(ip) => {
                let rest = vec![
                    (libc::IPV6_RECVHOPLIMIT, (IPPROTO_IPV6, libc::IPV6_HOPLIMIT, int(HOPS))),
                    (libc::IPV6_RECVTCLASS, (IPPROTO_IPV6, libc::IPV6_TCLASS, int(0))),
                ];
                (ip, rest)
            }
        };
        let place = (IPPROTO_IPV6, libc::IPV6_PKTINFO, [&v6.octets()[..], &index].concat());
        let all = [(libc::IPV6_RECVPKTINFO, place)].into_iter().chain(rest);
        all.filter(|(option, (level, ..))| self.options.is_set(*level, *option))
            .map(|(_, it)| it)
            .collect()
    }
}
