//! `epoll`, `poll` and `select`.
//!
//! We poll copies of the descriptors in the place of the thread. When one is ready, the kernel executes the original
//! call, which then does not wait. So no real time limit ever runs, and we consume no event.

use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::Scheduler;
use super::dispatch::{CONTINUE, Effect, MICROS, NANOS};
use super::thread::{Descriptors, Wait};
use crate::calls::Call;

/// The size of a `struct pollfd`.
const POLLFD_SIZE: usize = 8;
/// The most descriptors of one call. The kernel's limit is that of open files.
const DESCRIPTORS_MAX: usize = 1 << 20;
/// The events that `poll` reports without being asked.
const ALWAYS: PollFlags = PollFlags::ERR.union(PollFlags::HUP).union(PollFlags::NVAL);

/// A call before its descriptors are copied.
struct Request {
    /// Each descriptor, with the events that end the wait.
    interests: Vec<(i32, PollFlags)>,
    limit: Option<Duration>,
    /// The address of the signals that are blocked during the call, or zero.
    mask: u64,
    on_timeout: Vec<(u64, Vec<u8>)>,
}

impl Scheduler {
    pub(super) fn epoll(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [epoll, _, _, limit, mask, _] = arguments;
        let limit = match call {
            Call::epoll_pwait2 => self.process(index).read_time(limit, NANOS)?,
            _ => milliseconds(limit),
        };
        let mask = if call == Call::epoll_wait { 0 } else { mask };
        let interests = vec![(epoll as i32, PollFlags::IN | ALWAYS)];
        self.wait_for(index, Request { interests, limit, mask, on_timeout: Vec::new() })
    }

    pub(super) fn poll(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [address, count, limit, mask, ..] = arguments;
        let process = self.process(index);
        let mut entries = vec![[0; POLLFD_SIZE]; bounded(count)?];
        process.read(address, entries.as_flattened_mut())?;
        let mut interests = Vec::new();
        for [a, b, c, d, low, high, returned @ ..] in &mut entries {
            let events = PollFlags::from_bits_retain(u16::from_le_bytes([*low, *high]));
            interests.push((i32::from_le_bytes([*a, *b, *c, *d]), events | ALWAYS));
            *returned = [0; 2];
        }
        interests.retain(|(number, _)| *number >= 0);
        let mut on_timeout = vec![(address, entries.into_flattened())];
        let (limit, mask) = match call {
            Call::poll => (milliseconds(limit), 0),
            _ => {
                on_timeout.push(no_time_left(limit));
                (process.read_time(limit, NANOS)?, mask)
            }
        };
        self.wait_for(index, Request { interests, limit, mask, on_timeout })
    }

    pub(super) fn select(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [count, read, write, except, limit, mask] = arguments;
        let (process, count) = (self.process(index), bounded(count)?);
        let (mut interests, mut on_timeout) = (Vec::new(), vec![no_time_left(limit)]);
        let sets = [
            (read, PollFlags::IN | PollFlags::HUP | PollFlags::ERR),
            (write, PollFlags::OUT | PollFlags::ERR),
            (except, PollFlags::PRI),
        ];
        for (address, events) in sets.into_iter().filter(|(address, _)| *address != 0) {
            let mut set = vec![0; count.div_ceil(64) * 8];
            process.read(address, &mut set)?;
            let members = (0..count).filter(|number| set[number / 8] >> (number % 8) & 1 == 1);
            interests.extend(members.map(|number| (number as i32, events)));
            on_timeout.push((address, vec![0; set.len()]));
        }
        let (limit, mask) = match call {
            Call::select => (process.read_time(limit, MICROS)?, 0),
            _ if mask == 0 => (process.read_time(limit, NANOS)?, 0),
            _ => (process.read_time(limit, NANOS)?, process.read_words::<1>(mask)?[0]),
        };
        self.wait_for(index, Request { interests, limit, mask, on_timeout })
    }

    /// Returns the threads whose call would now return at once.
    pub(super) fn ready_descriptors(&self) -> Vec<usize> {
        let (mut ready, mut fds, mut owners) = (Vec::new(), Vec::new(), Vec::new());
        for (index, parked) in self.parked() {
            let Wait::Descriptors(wait) = &parked.wait else { continue };
            for (copy, events) in &wait.copies {
                fds.push(PollFd::new(copy, *events));
                owners.push((index, *events));
            }
            let pending = || self.threads[index].task.status().map_or(0, |status| status.pending);
            if wait.blocked.is_some_and(|blocked| pending() & !blocked != 0) {
                ready.push(index);
            }
        }
        if rustix::io::retry_on_intr(|| poll(&mut fds, Some(&Timespec::default()))) != Ok(0) {
            let found = fds.iter().zip(owners).filter(|(fd, it)| fd.revents().intersects(it.1));
            ready.extend(found.map(|(_, (index, _))| index));
        }
        ready
    }

    fn wait_for(&self, index: usize, request: Request) -> Result<Effect, Errno> {
        let Request { interests, limit, mask, on_timeout } = request;
        if limit == Some(Duration::ZERO) {
            return Ok(CONTINUE);
        }
        let process = self.process(index);
        let copy = |(number, events)| process.descriptor(number).map(|copy| (copy, events));
        let copies = match interests.into_iter().map(copy).collect() {
            // The kernel reports this at once, in the way of each call.
            Err(Errno::BADF) => return Ok(CONTINUE),
            copies => copies?,
        };
        let blocked = (mask != 0).then(|| process.read_words(mask)).transpose()?.map(|[set]| set);
        let wait = Wait::Descriptors(Descriptors { copies, on_timeout, blocked });
        Ok(Effect::Park(wait, self.after(limit)))
    }
}

fn milliseconds(argument: u64) -> Option<Duration> {
    u64::try_from(argument as i32).ok().map(Duration::from_millis)
}

fn bounded(count: u64) -> Result<usize, Errno> {
    Some(count as u32 as usize).filter(|count| *count <= DESCRIPTORS_MAX).ok_or(Errno::INVAL)
}

/// The kernel replaces the time limit of `ppoll` and `select` by the time that is left.
fn no_time_left(limit: u64) -> (u64, Vec<u8>) {
    (limit, vec![0; 16])
}
