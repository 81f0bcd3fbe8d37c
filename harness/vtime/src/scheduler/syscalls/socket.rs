//! The calls on sockets: the time limits of all of them, and the way to those of an [`Interface`](crate::Interface).

use std::time::Duration;

use rustix::event::PollFlags;
use rustix::fs::{FileType, Stat, fstat};
use rustix::io::Errno;

use super::poll::Descriptors;
use super::{CONTINUE, DONE, Effect, MICROS, TIME_SIZE};
use crate::calls::{Call, RECEIVE_TIMEOUTS, SEND_TIMEOUTS};
use crate::identity;
use crate::kernel::Reply;
use crate::scheduler::Scheduler;
use crate::scheduler::thread::Wait;
use crate::sockets::Outcome;

/// The direction that a time limit applies to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::scheduler) enum Direction {
    Receive,
    Send,
}

impl Scheduler {
    /// Returns whether [`Scheduler::socket`] has to see a call. It tells the interface about one that writes whole pages.
    pub(super) fn concerns_interface(&self, index: usize, call: Call, arguments: [u64; 6]) -> bool {
        match (&self.member, call) {
            (Some(member), Call::sendfile | Call::splice) => {
                let target = arguments[if call == Call::sendfile { 0 } else { 2 }] as i32;
                member.expect_pages((self.threads[index].pid, self.process(index)), target);
                false
            }
            (Some(member), Call::read | Call::readv | Call::write | Call::writev) => {
                member.has_refusals()
            }
            _ => call.is_about_sockets() || call == Call::recvmmsg,
        }
    }

    pub(super) fn socket(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [descriptor, level, name, ..] = arguments.map(|argument| argument as i32);
        if matches!(call, Call::setsockopt | Call::getsockopt) && level == libc::SOL_SOCKET {
            if RECEIVE_TIMEOUTS.contains(&name) {
                return self.time_limit_option(index, call, Direction::Receive, arguments);
            } else if SEND_TIMEOUTS.contains(&name) {
                return self.time_limit_option(index, call, Direction::Send, arguments);
            } else if (call, name) == (Call::getsockopt, libc::SO_PEERCRED)
                && let Some(result) = self.describe_peer(index, arguments)
            {
                return result;
            }
        }
        let Some(member) = &self.member else { return Ok(CONTINUE) };
        Ok(match member.call(self.process(index), call, arguments)? {
            Outcome::Return(value) => Effect::Reply(Reply::Return(value as i64)),
            Outcome::Continue => CONTINUE,
            Outcome::Descriptor { fd, is_closed_by_exec } => {
                Effect::Descriptor { fd, is_closed_by_exec }
            }
            Outcome::Wait(copy, events) => {
                let (direction, on_timeout) = match events {
                    PollFlags::IN => (Direction::Receive, Errno::AGAIN),
                    _ if call == Call::connect => (Direction::Send, Errno::INPROGRESS),
                    _ => (Direction::Send, Errno::AGAIN),
                };
                let deadline = self.clock.after(self.time_limit(&fstat(&copy)?, direction));
                Effect::Park(
                    Wait::Descriptors(Descriptors::transfer(
                        descriptor, copy, events, on_timeout, true,
                    )),
                    deadline,
                )
            }
        })
    }

    pub(super) fn time_limit(&self, socket: &Stat, direction: Direction) -> Option<Duration> {
        self.time_limits.get(&(identity::inode(socket), direction)).copied()
    }

    fn time_limit_option(
        &mut self,
        index: usize,
        call: Call,
        direction: Direction,
        [descriptor, _, _, value, length, _]: [u64; 6],
    ) -> Result<Effect, Errno> {
        let (process, key) =
            (self.process(index), (self.socket_inode(index, descriptor as i32)?, direction));
        let room = if call == Call::getsockopt { process.read_u32(length)? } else { length as u32 };
        if (room as i32) < TIME_SIZE as i32 {
            return Err(Errno::INVAL);
        }
        if call == Call::getsockopt {
            process.write_time(
                value,
                self.time_limits.get(&key).copied().unwrap_or_default(),
                MICROS,
            )?;
            return process.write(length, &(TIME_SIZE as u32).to_le_bytes()).map(|()| DONE);
        }
        let limit = process
            .read_time(value, MICROS)
            .map_err(|it| if it == Errno::INVAL { Errno::DOM } else { it });
        match limit?.ok_or(Errno::FAULT)? {
            Duration::ZERO => self.time_limits.remove(&key),
            limit => self.time_limits.insert(key, limit),
        };
        Ok(DONE)
    }

    fn socket_inode(&self, index: usize, descriptor: i32) -> Result<u64, Errno> {
        let status = fstat(self.process(index).descriptor(descriptor)?)?;
        let is_socket = FileType::from_raw_mode(status.st_mode) == FileType::Socket;
        is_socket.then(|| identity::inode(&status)).ok_or(Errno::NOTSOCK)
    }
}
