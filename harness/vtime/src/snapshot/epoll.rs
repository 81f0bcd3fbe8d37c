//! The members of an `epoll`, and the events that it has yet to report.
//!
//! Adding a member reports its present state, although the program may have consumed that edge long ago. So a copy
//! first gets the quiet members, and discards their events. The others follow in the order of the original's queue.

use std::os::fd::{AsRawFd, BorrowedFd};

use rustix::event::{Timespec, epoll};
use syscalls::x86_64::Sysno;

use super::error::{Result, refuse};
use super::remote::Batch;
use crate::kernel;

/// The size of a `struct epoll_event`, which is packed on x86-64.
const EVENT_SIZE: usize = 12;

#[derive(Clone, Copy)]
pub(super) struct Member {
    /// The descriptor under which it was added.
    pub number: i32,
    pub inode: u64,
    events: u32,
    data: u64,
}

pub(super) struct Members {
    quiet: Vec<Member>,
    queued: Vec<Member>,
}

impl Members {
    /// Consumes the events. `details` is the `fdinfo` of the `epoll`.
    pub fn save(file: BorrowedFd<'_>, details: &str) -> Result<Self> {
        let mut quiet = Vec::from_iter(details.lines().filter_map(Member::parse));
        // The kernel adds this event to each member, and removes all events from one that has fired.
        if quiet.iter().any(|member| member.events & libc::EPOLLERR as u32 == 0) {
            return refuse("has an `epoll` with a spent `EPOLLONESHOT`");
        }
        let mut queued = Vec::new();
        for event in take_events(file, quiet.len())? {
            let data = { event.data }.u64();
            let count = queued.len();
            queued.extend(quiet.extract_if(.., |member| member.data == data));
            if queued.len() != count + 1 {
                return refuse("has an `epoll` whose events do not tell their members apart");
            }
        }
        Ok(Members { quiet, queued })
    }

    pub fn all(&self) -> impl Iterator<Item = &Member> {
        self.quiet.iter().chain(&self.queued)
    }

    /// Lets a copy fill its descriptor `number`. A member is identified by its number in the process that adds it.
    pub fn add_in(&self, number: i32, batch: &mut Batch<'_>) {
        let add = |batch: &mut Batch<'_>, member: &Member| {
            let event = [&member.events.to_le_bytes()[..], &member.data.to_le_bytes()].concat();
            let [epoll, operation, member] =
                [number, libc::EPOLL_CTL_ADD, member.number].map(|it| it as u64);
            let event = batch.put(&event);
            batch.call(Sysno::epoll_ctl, &[epoll, operation, member, event]);
        };
        self.quiet.iter().for_each(|member| add(batch, member));
        let room = self.quiet.len() + 1;
        let events = batch.put(&vec![0; room * EVENT_SIZE]);
        batch.call(Sysno::epoll_wait, &[number as u64, events, room as u64, 0]);
        self.queued.iter().for_each(|member| add(batch, member));
    }

    /// The same for an `epoll` of this process.
    pub fn add_here(&self, file: BorrowedFd<'_>) -> Result<()> {
        let add = |it: &Member| kernel::watch(file.as_raw_fd(), it.number, it.events, it.data);
        self.quiet.iter().try_for_each(add)?;
        take_events(file, self.quiet.len())?;
        Ok(self.queued.iter().try_for_each(add)?)
    }
}

impl Member {
    /// Reads a line such as `tfd:  5 events:  19 data:  5  pos:0 ino:1f sdev:9`.
    fn parse(line: &str) -> Option<Self> {
        let words = Vec::from_iter(line.split([' ', ':']).filter(|word| !word.is_empty()));
        let ["tfd", number, "events", events, "data", data, "pos", _, "ino", inode, ..] = words[..]
        else {
            return None;
        };
        let [events, data, inode] =
            [events, data, inode].map(|it| u64::from_str_radix(it, 16).ok());
        Some(Member {
            number: number.parse().ok()?,
            inode: inode?,
            events: events? as u32,
            data: data?,
        })
    }
}

fn take_events(file: BorrowedFd<'_>, members: usize) -> Result<Vec<epoll::Event>> {
    let mut events = Vec::with_capacity(members + 1);
    epoll::wait(file, rustix::buffer::spare_capacity(&mut events), Some(&Timespec::default()))?;
    Ok(events)
}
