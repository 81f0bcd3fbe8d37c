//! Linux native AIO: `io_submit` and `io_getevents`.
//!
//! The kernel only creates a context and maps its completion ring into the program. We execute each request when it is
//! submitted, under the same disk rules as `pwrite` and `fsync`. Its event enters the ring once its sync, if any, has
//! ended. Events live only in the ring, because libaio and other programs read it directly.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fstat};
use rustix::io::Errno;

use super::read_write::{events, read_iovecs};
use super::{CONTINUE, Effect, NANOS};
use crate::calls::Call;
use crate::disk::Synced;
use crate::kernel::Reply;
use crate::process::Process;
use crate::scheduler::Scheduler;
use crate::scheduler::spins::{ATTEMPT, EXPIRED};
use crate::scheduler::thread::Wait;
use crate::sockets::Member;

// Opcodes and flags from linux/aio_abi.h.
const PREAD: u16 = 0;
const PWRITE: u16 = 1;
const FSYNC: u16 = 2;
const FDSYNC: u16 = 3;
const PREADV: u16 = 7;
const PWRITEV: u16 = 8;
const FLAG_RESFD: u64 = 1;

/// The most bytes that we copy at once.
const CHUNK_MAX: u64 = 1 << 20;
/// The buffer alignment that `O_DIRECT` needs.
const ALIGNMENT: usize = 4096;

/// A context's `struct aio_ring`. Its address is also the context's ID.
struct Ring {
    address: u64,
    slots: u64,
    head: u64,
    tail: u64,
}

impl Ring {
    const MAGIC: u32 = 0xa10a_10a1;
    const HEAD_OFFSET: u64 = 8;
    const TAIL_OFFSET: u64 = 12;
    /// The size of the header, and of each `struct io_event` after it.
    const SLOT_SIZE: u64 = 32;

    fn read(process: &Process, address: u64) -> Result<Self, Errno> {
        let mut header = [[0; 4]; 5];
        process.read(address, header.as_flattened_mut()).map_err(|_| Errno::INVAL)?;
        let [_, slots, head, tail, magic] = header.map(u32::from_le_bytes);
        if magic != Self::MAGIC || slots == 0 {
            return Err(Errno::INVAL);
        }
        Ok(Ring {
            address,
            slots: slots.into(),
            head: (head % slots).into(),
            tail: (tail % slots).into(),
        })
    }

    fn unread(&self) -> u64 {
        (self.tail + self.slots - self.head) % self.slots
    }

    fn slot(&self, index: u64) -> u64 {
        self.address + Self::SLOT_SIZE * (1 + index % self.slots)
    }

    fn set_index(&self, process: &Process, offset: u64, index: u64) -> Result<(), Errno> {
        process.write(self.address + offset, &((index % self.slots) as u32).to_le_bytes())
    }

    fn push(self, process: &Process, event: [u64; 4]) -> Result<(), Errno> {
        process.write_words(self.slot(self.tail), event)?;
        self.set_index(process, Self::TAIL_OFFSET, self.tail + 1)
    }
}

/// A request whose event is not in the ring yet.
pub(in crate::scheduler) struct AioRequest {
    pub pid: i32,
    context: u64,
    /// The program's tag and the address of its `struct iocb`. The event returns both.
    identity: [u64; 2],
    result: Result<u64, Errno>,
    sync: Option<Synced>,
    eventfd: Option<OwnedFd>,
}

/// The arguments of `io_getevents`.
pub(in crate::scheduler) struct AioWait {
    context: u64,
    min: u64,
    max: u64,
    output: u64,
}

impl AioWait {
    /// Returns whether enough events have arrived, or the context was destroyed.
    pub fn is_over(&self, process: &Process) -> bool {
        !Ring::read(process, self.context).is_ok_and(|ring| ring.unread() < self.min)
    }

    /// Moves events from the ring to the caller's array, and returns their number.
    pub fn reap(&self, process: &Process) -> Result<i64, Errno> {
        let ring = Ring::read(process, self.context)?;
        let count = ring.unread().min(self.max);
        let mut events = vec![[0; Ring::SLOT_SIZE as usize]; count as usize];
        for (index, event) in (ring.head..).zip(&mut events) {
            process.read(ring.slot(index), event)?;
        }
        process.write(self.output, events.as_flattened())?;
        ring.set_index(process, Ring::HEAD_OFFSET, ring.head + count).map(|()| count as i64)
    }
}

impl Scheduler {
    pub(super) fn io_submit(
        &mut self,
        index: usize,
        [context, count, list, ..]: [u64; 6],
    ) -> Result<Effect, Errno> {
        let (ring, pid) = (Ring::read(self.process(index), context)?, self.threads[index].pid);
        i64::try_from(count).map_err(|_| Errno::INVAL)?;
        let in_flight = self.aio.iter().filter(|it| (it.pid, it.context) == (pid, context)).count();
        let room = (ring.slots - 1 - ring.unread()).saturating_sub(in_flight as u64);
        if room == 0 && count > 0 {
            return Ok(Effect::Poll(ATTEMPT, Reply::Fail(Errno::AGAIN)));
        }
        let mut submitted = 0;
        while submitted < count.min(room) {
            let iocb = self.process(index).read_words(list.wrapping_add(8 * submitted));
            match iocb.and_then(|[iocb]| self.start_request(index, context, iocb)) {
                Ok(request) => self.aio.push(request),
                Err(error) if submitted == 0 => return Err(error),
                Err(_) => break,
            }
            submitted += 1;
        }
        self.threads[index].strain.relieve();
        self.complete_aio();
        Ok(Effect::Reply(Reply::Return(submitted as i64)))
    }

    pub(super) fn io_getevents(
        &self,
        index: usize,
        call: Call,
        [context, min, max, output, timeout, mask]: [u64; 6],
    ) -> Result<Effect, Errno> {
        let process = self.process(index);
        if call == Call::io_pgetevents && mask != 0 && process.read_words(mask)? != [0] {
            return Err(Errno::NOSYS);
        }
        let timeout = process.read_time(timeout, NANOS)?;
        if !(0..=max as i64).contains(&(min as i64)) {
            return Err(Errno::INVAL);
        }
        let wait = AioWait { context, min, max, output };
        if timeout != Some(Duration::ZERO) && !wait.is_over(process) {
            return Ok(Effect::Park(Wait::Aio(wait), self.clock.after(timeout)));
        }
        Ok(match wait.reap(process)? {
            0 => Effect::Poll(EXPIRED, Reply::Return(0)),
            count => Effect::Reply(Reply::Return(count)),
        })
    }

    /// Drops a context's pending events, because the next context can get the same address.
    pub(super) fn io_destroy(&mut self, index: usize, context: u64) -> Effect {
        let pid = self.threads[index].pid;
        self.aio.retain(|it| (it.pid, it.context) != (pid, context));
        CONTINUE
    }

    /// Posts the events of finished requests. Returns whether there were any.
    pub(in crate::scheduler) fn complete_aio(&mut self) -> bool {
        let before = self.aio.len();
        self.aio.retain(|request| {
            let Some(synced) = request.sync.as_ref().map_or(Some(&Ok(())), |it| it.get()) else {
                return true;
            };
            let result = synced
                .and(request.result)
                .unwrap_or_else(|it| -i64::from(it.raw_os_error()) as u64);
            let ([tag, iocb], process) = (request.identity, &self.processes[&request.pid]);
            // This fails only if the program has unmapped the ring, or is exiting.
            let _ = Ring::read(process, request.context)
                .and_then(|ring| ring.push(process, [tag, iocb, result, 0]));
            // A write to a saturated counter would block us.
            if let Some(eventfd) = &request.eventfd
                && events(eventfd, PollFlags::OUT).contains(PollFlags::OUT)
            {
                let _ = rustix::io::write(eventfd, &1_u64.to_le_bytes());
            }
            false
        });
        self.aio.len() < before
    }

    /// Executes a `struct iocb`. An invalid request fails here, whereas an I/O error goes into its event.
    fn start_request(&self, index: usize, context: u64, iocb: u64) -> Result<AioRequest, Errno> {
        let process = self.process(index);
        let [tag, key_and_flags, opcode_and_fd, buffer, size, offset, reserved, notification] =
            process.read_words(iocb)?;
        let high = |word: u64| (word >> 32) as i32;
        let (opcode, flags) = (opcode_and_fd as u16, high(key_and_flags));
        let fd = process.descriptor(high(opcode_and_fd))?;
        let (status, mode) = (fstat(&fd)?, fcntl_getfl(&fd)?);
        let eventfd = (notification & FLAG_RESFD != 0)
            .then(|| eventfd(process, high(notification)))
            .transpose()?;
        let is_file = matches!(
            FileType::from_raw_mode(status.st_mode),
            FileType::RegularFile | FileType::Directory
        );
        let is_write = matches!(opcode, PWRITE | PWRITEV);
        let buffers = match opcode {
            _ if reserved != 0 || !is_file || (offset as i64) < 0 => return Err(Errno::INVAL),
            PREAD | PREADV if mode.contains(OFlags::WRONLY) => return Err(Errno::BADF),
            PWRITE | PWRITEV if !mode.intersects(OFlags::ACCMODE) => return Err(Errno::BADF),
            PREAD | PWRITE => vec![[buffer, size]],
            PREADV | PWRITEV => read_iovecs(process, buffer, size)?,
            FSYNC | FDSYNC if (buffer, size, offset, flags) == (0, 0, 0, 0) => Vec::new(),
            _ => return Err(Errno::INVAL),
        };
        let appends = is_write && (mode.contains(OFlags::APPEND) || flags & libc::RWF_APPEND != 0);
        let start = if appends { status.st_size as u64 } else { offset };
        let on_disk = match &self.settings.disk {
            Some(disk) => disk.open(rustix::io::fcntl_dupfd_cloexec(&fd, 0)?),
            None => None,
        };
        let result = if is_write {
            self.note_write(&fd);
            transfer(&buffers, start, |address, bytes, offset| {
                process.read(address, bytes)?;
                if let Some(file) = &on_disk {
                    let end = offset + bytes.len() as u64;
                    if end > file.length() {
                        file.disk.reserve()?;
                    }
                    file.disk.overwrite(file, offset..end).map_err(|_| Errno::NOSPC)?;
                }
                rustix::io::pwrite(&fd, bytes, offset)
            })
        } else {
            transfer(&buffers, start, |address, bytes, offset| {
                let length = rustix::io::pread(&fd, &mut *bytes, offset)?;
                process.write(address, &bytes[..length]).map(|()| length)
            })
        };
        let is_durable = flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0
            || mode.bits() as i32 & libc::O_DSYNC != 0;
        let needs_sync =
            matches!(opcode, FSYNC | FDSYNC) || is_write && is_durable && result.is_ok();
        let sync = match on_disk {
            Some(file) if needs_sync => {
                let wake = self.member.as_ref().map(Member::waker);
                let wake = move || wake.into_iter().for_each(|wake| wake());
                Some(file.disk.sync(file.scope(), Some(&file.path), wake))
            }
            _ => None,
        };
        Ok(AioRequest {
            pid: self.threads[index].pid,
            context,
            identity: [tag, iocb],
            result,
            sync,
            eventfd,
        })
    }
}

fn eventfd(process: &Process, number: i32) -> Result<OwnedFd, Errno> {
    match process.descriptor_path(number).as_deref() {
        Some("anon_inode:[eventfd]") | None => process.descriptor(number),
        Some(_) => Err(Errno::INVAL),
    }
}

/// Calls `copy` with the address, a scratch buffer and the file offset of each chunk. Returns the bytes copied.
fn transfer(
    buffers: &[[u64; 2]],
    start: u64,
    copy: impl Fn(u64, &mut [u8], u64) -> Result<usize, Errno>,
) -> Result<u64, Errno> {
    let mut total = 0;
    for &[address, size] in buffers {
        for done in (0..size).step_by(CHUNK_MAX as usize) {
            let length = (size - done).min(CHUNK_MAX) as usize;
            let mut scratch = vec![0_u8; length + ALIGNMENT];
            let padding = scratch.as_ptr().align_offset(ALIGNMENT);
            match copy(address.wrapping_add(done), &mut scratch[padding..][..length], start + total)
            {
                Ok(copied) if copied == length => total += copied as u64,
                Err(error) if total == 0 => return Err(error),
                short => return Ok(total + short.unwrap_or(0) as u64),
            }
        }
    }
    Ok(total)
}
