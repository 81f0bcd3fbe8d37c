//! `epoll`, `poll` and `select`.
//!
//! We poll copies of the descriptors in the place of the thread, so no real time limit ever runs. For `poll` and
//! `select` we also write the results. The kernel executes `epoll` when it would not wait, so we consume no event.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, epoll, poll};
use rustix::io::Errno;

use super::{CONTINUE, Effect, MICROS, NANOS, SIGNAL_SET_SIZE};
use crate::calls::Call;
use crate::kernel::{Reply, terminal_mode};
use crate::scheduler::Scheduler;
use crate::scheduler::spins::EXPIRED;
use crate::scheduler::thread::Wait;
use crate::scheduler::waits::{Cause, RESTART, RESTART_WITH_DEADLINE, RESTART_WITHOUT_HANDLER};

/// The size of a `struct pollfd`, and the offset of its result.
const POLLFD_SIZE: usize = 8;
const POLLFD_RESULT: usize = 6;
/// The most descriptors of one call. The kernel's limit is that of open files.
const DESCRIPTORS_MAX: usize = 1 << 20;
/// The events that `poll` reports without being asked.
const ALWAYS: PollFlags = PollFlags::ERR.union(PollFlags::HUP).union(PollFlags::NVAL);
const UNBLOCKABLE: u64 = 1 << (libc::SIGKILL - 1) | 1 << (libc::SIGSTOP - 1);

/// A wait for descriptors.
pub(in crate::scheduler) struct Descriptors {
    interests: Vec<Interest>,
    form: Form,
    /// The address at which the call writes the time that is left, and the unit of its fraction.
    left: Option<(u64, u64)>,
    /// The signals that are blocked during the call, if it sets them.
    pub blocked: Option<u64>,
}

struct Interest {
    number: i32,
    copy: OwnedFd,
    /// The events that end the wait.
    events: PollFlags,
    /// For `poll` the index of the entry, for `select` that of the set.
    place: usize,
}

enum Form {
    Epoll,
    /// The address and the content of the entries.
    Poll(u64, Vec<[u8; POLLFD_SIZE]>),
    /// The addresses of the sets, and their size.
    Select([u64; 3], usize),
    /// A blocking call on one descriptor, which fails with this error after a time limit. When that is ready, either we
    /// repeat the call or the kernel executes it.
    Transfer {
        on_timeout: Errno,
        is_repeated: bool,
    },
}

/// A call before its descriptors are copied.
struct Request {
    /// The number, the events and the place of each [`Interest`].
    interests: Vec<(i32, PollFlags, usize)>,
    form: Form,
    limit: Option<Duration>,
    left: Option<(u64, u64)>,
    /// The address of the signals that are blocked during the call, or zero, and their size.
    mask: [u64; 2],
}

impl Descriptors {
    /// Returns the wait of a blocking call on one descriptor.
    pub fn transfer(
        number: i32,
        copy: OwnedFd,
        events: PollFlags,
        on_timeout: Errno,
        is_repeated: bool,
    ) -> Self {
        let interests = vec![Interest { number, copy, events: events | ALWAYS, place: 0 }];
        Descriptors {
            interests,
            form: Form::Transfer { on_timeout, is_repeated },
            left: None,
            blocked: None,
        }
    }

    /// Returns whether one of the descriptors is a terminal whose master was closed.
    pub fn is_hung_up(&self) -> bool {
        self.interests.iter().any(|it| terminal_mode(it.copy.as_fd()) == Err(Errno::IO))
    }

    pub fn is_repeated(&self) -> bool {
        matches!(self.form, Form::Transfer { is_repeated: true, .. })
    }
}

impl Scheduler {
    pub(super) fn epoll(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [epoll, _, room, limit, mask, size] = arguments;
        let limit = match call {
            Call::epoll_pwait2 => self.process(index).read_time(limit, NANOS)?,
            _ => milliseconds(limit),
        };
        if room as i32 <= 0 {
            return Ok(CONTINUE);
        }
        let mask = if call == Call::epoll_wait { [0; 2] } else { [mask, size] };
        let interests = vec![(epoll as i32, PollFlags::IN | ALWAYS, 0)];
        self.wait_for(index, Request { interests, form: Form::Epoll, limit, left: None, mask })
    }

    pub(super) fn poll(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [address, count, limit, mask, size, _] = arguments;
        let process = self.process(index);
        let mut entries = vec![[0; POLLFD_SIZE]; bounded(count)?];
        process.read(address, entries.as_flattened_mut())?;
        let mut interests = Vec::new();
        for (place, [a, b, c, d, low, high, returned @ ..]) in entries.iter_mut().enumerate() {
            let events = PollFlags::from_bits_retain(u16::from_le_bytes([*low, *high]));
            interests.push((i32::from_le_bytes([*a, *b, *c, *d]), events | ALWAYS, place));
            *returned = [0; 2];
        }
        interests.retain(|(number, ..)| *number >= 0);
        let (limit, left, mask) = match call {
            Call::poll => (milliseconds(limit), None, [0; 2]),
            _ => (process.read_time(limit, NANOS)?, Some((limit, NANOS)), [mask, size]),
        };
        let form = Form::Poll(address, entries);
        self.wait_for(index, Request { interests, form, limit, left, mask })
    }

    pub(super) fn select(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [count, read, write, except, limit, mask] = arguments;
        let (process, count) = (self.process(index), bounded(count)?);
        let (sets, size) = ([read, write, except], count.div_ceil(64) * 8);
        let events = [
            PollFlags::IN | PollFlags::HUP | PollFlags::ERR,
            PollFlags::OUT | PollFlags::ERR,
            PollFlags::PRI,
        ];
        let mut interests = Vec::new();
        for place in (0..sets.len()).filter(|place| sets[*place] != 0) {
            let mut set = vec![0; size];
            process.read(sets[place], &mut set)?;
            let members = (0..count).filter(|number| set[number / 8] >> (number % 8) & 1 == 1);
            interests.extend(members.map(|number| (number as i32, events[place], place)));
        }
        let unit = if call == Call::select { MICROS } else { NANOS };
        let mask =
            if call == Call::select || mask == 0 { [0; 2] } else { process.read_words(mask)? };
        let left = Some((limit, unit));
        let limit = match (call, limit) {
            // This call alone accepts a fraction of more than a second.
            (Call::select, 1..) => match process.read_words(limit)?.map(i64::try_from) {
                [Ok(seconds), Ok(micros)] => {
                    Some(Duration::from_secs(seconds as u64) + Duration::from_micros(micros as u64))
                }
                _ => return Err(Errno::INVAL),
            },
            _ => process.read_time(limit, unit)?,
        };
        self.wait_for(
            index,
            Request { interests, form: Form::Select(sets, size), limit, left, mask },
        )
    }

    /// Returns the threads of which a descriptor is ready.
    pub(in crate::scheduler) fn ready_descriptors(&self) -> Vec<usize> {
        let (mut ready, mut fds, mut owners) = (Vec::new(), Vec::new(), Vec::new());
        for (index, parked) in self.parked() {
            let Wait::Descriptors(wait) = &parked.wait else { continue };
            // Our poll would make an `epoll` forget the event of a `signalfd`.
            let pending = self.signals_to_read(index);
            if wait.interests.iter().any(|it| self.reads_signal(index, it.number, pending)) {
                ready.push(index);
                continue;
            }
            for interest in &wait.interests {
                fds.push(PollFd::new(&interest.copy, interest.events));
                owners.push((index, interest.events));
            }
        }
        if poll_now(&mut fds) {
            let found = fds.iter().zip(owners).filter(|(fd, it)| fd.revents().intersects(it.1));
            ready.extend(found.map(|(_, (index, _))| index));
        }
        ready
    }

    /// Writes the results of a wait, and returns the end of its call.
    pub(in crate::scheduler) fn end_descriptors(
        &self,
        index: usize,
        wait: &Descriptors,
        cause: Cause,
        left: Option<Duration>,
    ) -> Result<Reply, Errno> {
        let process = self.process(index);
        if let (Some((address, unit)), Some(left)) = (wait.left, left) {
            process.write_time(address, left, unit)?;
        }
        let mut count = 0;
        match (&wait.form, cause) {
            (_, Cause::Admitted) | (Form::Epoll | Form::Transfer { .. }, Cause::Ready) => {
                return Ok(Reply::Continue);
            }
            (Form::Epoll, Cause::Signal) => return Err(Errno::INTR),
            (Form::Epoll, _) => {}
            (Form::Transfer { .. }, Cause::Signal) => {
                return Err(if left.is_some() { Errno::INTR } else { RESTART });
            }
            (Form::Transfer { on_timeout, .. }, _) => return Err(*on_timeout),
            (Form::Select(..), Cause::Signal) => return Err(RESTART_WITHOUT_HANDLER),
            (Form::Poll(address, entries), _) => {
                let mut entries = entries.clone();
                for (interest, events) in self.events(index, wait, cause) {
                    entries[interest.place][POLLFD_RESULT..]
                        .copy_from_slice(&events.bits().to_le_bytes());
                    count += 1;
                }
                process.write(*address, entries.as_flattened())?;
                if cause == Cause::Signal {
                    return Err(wait
                        .left
                        .map_or(RESTART_WITH_DEADLINE, |_| RESTART_WITHOUT_HANDLER));
                }
            }
            (Form::Select(addresses, size), _) => {
                let mut sets = [(); 3].map(|()| vec![0; *size]);
                for (&Interest { number, place, .. }, _) in self.events(index, wait, cause) {
                    sets[place][number as usize / 8] |= 1 << (number % 8);
                    count += 1;
                }
                let mut given = addresses.iter().zip(sets).filter(|(address, _)| **address != 0);
                given.try_for_each(|(address, set)| process.write(*address, &set))?;
            }
        }
        Ok(Reply::Return(count))
    }

    /// Returns the descriptors that are ready, with their events.
    fn events<'a>(
        &self,
        index: usize,
        wait: &'a Descriptors,
        cause: Cause,
    ) -> Vec<(&'a Interest, PollFlags)> {
        let (mut found, pending) = (Vec::new(), self.signals_to_read(index));
        for interest in wait.interests.iter().filter(|_| cause == Cause::Ready) {
            let mut fds = [PollFd::new(&interest.copy, interest.events)];
            let events = match self.reads_signal(index, interest.number, pending) {
                true => PollFlags::IN,
                false if poll_now(&mut fds) => fds[0].revents(),
                false => PollFlags::empty(),
            };
            found.extend(
                events.intersects(interest.events).then_some((interest, events & interest.events)),
            );
        }
        found
    }

    /// Returns the pending signals of a thread, if the program has a `signalfd`.
    fn signals_to_read(&self, index: usize) -> u64 {
        let status = self.signals.has_signalfd.then(|| self.threads[index].pending()).flatten();
        status.map_or(0, |status| status.pending)
    }

    /// Returns whether a descriptor is a `signalfd` from which a thread can read.
    pub(super) fn has_signal_to_read(&self, index: usize, number: i32) -> bool {
        self.reads_signal(index, number, self.signals_to_read(index))
    }

    /// Returns whether a descriptor is a `signalfd` for a pending signal, or an `epoll` with one. A poll of ours would
    /// look at our own signals.
    fn reads_signal(&self, index: usize, number: i32, pending: u64) -> bool {
        if pending == 0 {
            return false;
        }
        let process = self.process(index);
        let members =
            process.descriptor_fields(number, "tfd").into_iter().filter_map(|it| it.parse().ok());
        let masks =
            members.chain([number]).flat_map(|number| process.descriptor_fields(number, "sigmask"));
        masks.filter_map(|mask| u64::from_str_radix(&mask, 16).ok()).any(|mask| mask & pending != 0)
    }

    fn wait_for(&self, index: usize, request: Request) -> Result<Effect, Errno> {
        let Request { interests, form, limit, left, mask: [mask, size] } = request;
        if limit == Some(Duration::ZERO) {
            return Ok(Effect::Poll(EXPIRED, Reply::Continue));
        } else if mask != 0 && size != SIGNAL_SET_SIZE {
            return Ok(CONTINUE);
        }
        let process = self.process(index);
        let copy = |(number, events, place)| {
            process.descriptor(number).map(|copy| Interest { number, copy, events, place })
        };
        let interests: Vec<_> = match interests.into_iter().map(copy).collect() {
            // The kernel reports this at once, in the way of each call.
            Err(Errno::BADF) => return Ok(CONTINUE),
            interests => interests?,
        };
        // No `epoll` of the program has our descriptor, so this only tells whether it is one.
        if matches!(form, Form::Epoll) && process.epoll.load(Relaxed) != interests[0].number {
            if epoll::delete(&interests[0].copy, &self.root) == Err(Errno::INVAL) {
                return Err(Errno::INVAL);
            }
            process.epoll.store(interests[0].number, Relaxed);
        }
        let blocked = (mask != 0).then(|| process.read_words(mask)).transpose()?;
        let blocked = blocked.map(|[set]| set & !UNBLOCKABLE);
        let wait = Wait::Descriptors(Descriptors { interests, form, left, blocked });
        Ok(Effect::Park(wait, self.clock.after(limit)))
    }
}

/// Returns whether any descriptor has an event.
pub(super) fn poll_now(fds: &mut [PollFd<'_>]) -> bool {
    rustix::io::retry_on_intr(|| poll(fds, Some(&Timespec::default()))) != Ok(0)
}

fn milliseconds(argument: u64) -> Option<Duration> {
    u64::try_from(argument as i32).ok().map(Duration::from_millis)
}

fn bounded(count: u64) -> Result<usize, Errno> {
    Some(count as u32 as usize).filter(|count| *count <= DESCRIPTORS_MAX).ok_or(Errno::INVAL)
}
