//! What a descriptor refers to, apart from sockets, and how to create it again.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::event::{EventfdFlags, epoll, eventfd};
use rustix::fs::{FileType, Mode, OFlags, SealFlags, SeekFrom, fcntl_get_seals};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, timerfd_create, timerfd_gettime,
    timerfd_settime,
};

use super::descriptors::Holder;
use super::epoll::Members;
use super::error::{Result, refuse};
use super::inotify::Watches;
use super::listeners::Listener;
use super::sockets;
use crate::kernel;

/// The major number of `/dev/null`, `/dev/zero` and the like, which have no state.
const MEMORY_DEVICES: u32 = 1;

pub(super) enum Object {
    /// A file, a directory or a device, by the path at which we reach it.
    Named {
        path: PathBuf,
        position: u64,
    },
    /// A file without a name. We keep it, without the description whose locks a copy has to take.
    Nameless {
        handle: OwnedFd,
        position: u64,
    },
    /// It is created together with its peer.
    Socket,
    Listener(Listener),
    Watches(Watches),
    PipeEnd,
    Counter {
        count: u64,
        flags: EventfdFlags,
    },
    Timer {
        clock: TimerfdClockId,
        setting: Itimerspec,
        ticks: u64,
    },
    Signals(u64),
    Epoll(Members),
}

impl Object {
    /// Consumes what can be read from it, unless it is a socket or a pipe. `details` is its `fdinfo`.
    pub fn save(file: BorrowedFd<'_>, details: &str, holder: &Holder<'_>) -> Result<Self> {
        let link = fs::read_link(path_of(file))?;
        let number = |name, radix| {
            let value = details.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
            u64::from_str_radix(value.unwrap_or_default().trim(), radix).map_err(io::Error::other)
        };
        Ok(match link.to_string_lossy().as_ref() {
            _ if link.is_absolute() => save_file(file, &link, &holder.root, number("pos", 10)?)?,
            name if name.starts_with("pipe:") => Object::PipeEnd,
            name if name.starts_with("socket:") && number("scm_fds", 10).is_ok_and(|it| it > 0) => {
                return refuse("is passing descriptors through a socket");
            }
            name if name.starts_with("socket:") => match Listener::save(file, holder)? {
                Some(listener) => Object::Listener(listener),
                None => sockets::check(file).map(|()| Object::Socket)?,
            },
            "anon_inode:inotify" => Object::Watches(Watches::save(file, details, holder)?),
            "anon_inode:[eventpoll]" => Object::Epoll(Members::save(file, details)?),
            "anon_inode:[signalfd]" => Object::Signals(number("sigmask", 16)?),
            "anon_inode:[eventfd]" => Object::Counter {
                count: number("eventfd-count", 16)?,
                flags: EventfdFlags::empty(),
            },
            "anon_inode:[timerfd]" => Object::Timer {
                clock: match number("clockid", 10)? as i32 {
                    libc::CLOCK_REALTIME => TimerfdClockId::Realtime,
                    libc::CLOCK_MONOTONIC => TimerfdClockId::Monotonic,
                    libc::CLOCK_BOOTTIME => TimerfdClockId::Boottime,
                    _ => return refuse("has a timer on an alarm clock"),
                },
                setting: timerfd_gettime(file)?,
                ticks: number("ticks", 10)?,
            },
            name => return refuse(format!("has a descriptor of {name}")),
        })
    }

    /// Completes [`Object::save`] with steps that would wake an `epoll`, so all of those have to be saved before.
    pub fn probe(&mut self, file: BorrowedFd<'_>) -> Result<()> {
        if let Object::Counter { flags, .. } = self {
            // Linux before 6.5 does not show whether it is a semaphore, which returns 1 for any count.
            let mut value = [0; 8];
            rustix::io::ioctl_fionbio(file, true)?;
            rustix::io::write(file, &2_u64.to_le_bytes())?;
            rustix::io::read(file, &mut value)?;
            flags.set(EventfdFlags::SEMAPHORE, u64::from_le_bytes(value) == 1);
        }
        Ok(())
    }

    /// Returns `None` for a socket or a pipe. An `epoll` is still empty.
    pub fn create(&self, flags: OFlags) -> Result<Option<OwnedFd>> {
        Ok(Some(match self {
            Object::Socket | Object::PipeEnd => return Ok(None),
            Object::Listener(listener) => listener.create()?,
            Object::Watches(watches) => watches.create()?,
            Object::Named { path, position } => reopen(path, flags, *position)?,
            Object::Nameless { handle, position } => reopen(
                &path_of(handle.as_fd()),
                flags - OFlags::NOFOLLOW - OFlags::TMPFILE,
                *position,
            )?,
            Object::Counter { count, flags } => {
                let counter = eventfd(0, *flags | EventfdFlags::CLOEXEC)?;
                rustix::io::write(&counter, &count.to_le_bytes())?;
                counter
            }
            Object::Timer { clock, setting, ticks } => {
                let timer = timerfd_create(*clock, TimerfdFlags::CLOEXEC)?;
                timerfd_settime(&timer, TimerfdTimerFlags::empty(), setting)?;
                if *ticks > 0 {
                    kernel::set_ticks(timer.as_fd(), *ticks)?;
                }
                timer
            }
            Object::Signals(signals) => kernel::signal_descriptor(*signals)?,
            Object::Epoll(_) => epoll::create(epoll::CreateFlags::CLOEXEC)?,
        }))
    }
}

fn save_file(file: BorrowedFd<'_>, link: &Path, root: &Path, position: u64) -> Result<Object> {
    let status = rustix::fs::fstat(file)?;
    let kind = FileType::from_raw_mode(status.st_mode);
    let is_simple = match kind {
        FileType::RegularFile => !link.starts_with("/proc"),
        FileType::Directory => !link.starts_with("/proc") && position == 0,
        FileType::CharacterDevice => rustix::fs::major(status.st_rdev) == MEMORY_DEVICES,
        _ => false,
    };
    let path = root.join(link.strip_prefix("/").expect("it is absolute"));
    let is_there =
        |found: fs::Metadata| [found.dev(), found.ino()] == [status.st_dev, status.st_ino];
    if is_simple && path.metadata().is_ok_and(is_there) {
        return Ok(Object::Named { path, position });
    }
    // A run could give such a file a seal, which nothing can take back.
    let can_change_for_good =
        fcntl_get_seals(file).is_ok_and(|seals| !seals.contains(SealFlags::SEAL));
    if is_simple && kind == FileType::RegularFile && status.st_nlink == 0 && !can_change_for_good {
        return Ok(Object::Nameless { handle: reopen(&path_of(file), OFlags::PATH, 0)?, position });
    }
    refuse(format!("has opened {}, which cannot be opened again", link.display()))
}

fn reopen(path: &Path, flags: OFlags, position: u64) -> io::Result<OwnedFd> {
    let file = rustix::fs::open(path, flags | OFlags::CLOEXEC, Mode::empty())?;
    if position > 0 {
        rustix::fs::seek(&file, SeekFrom::Start(position))?;
    }
    Ok(file)
}

pub(super) fn path_of(file: BorrowedFd<'_>) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// A pipe with its unread bytes.
pub(super) struct Pipe {
    capacity: usize,
    content: Vec<u8>,
}

impl Pipe {
    /// Empties the pipe of any end.
    pub fn save(end: BorrowedFd<'_>) -> Result<Self> {
        let mut content = vec![0; rustix::io::ioctl_fionread(end)? as usize];
        File::from(reopen(&path_of(end), OFlags::NONBLOCK, 0)?).read_exact(&mut content)?;
        Ok(Pipe { capacity: rustix::pipe::fcntl_getpipe_size(end)?, content })
    }

    /// Returns one end for each access mode.
    pub fn create(&self, modes: impl Iterator<Item = OFlags>) -> io::Result<Vec<OwnedFd>> {
        let (reader, writer) = rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC)?;
        rustix::pipe::fcntl_setpipe_size(&writer, self.capacity)?;
        rustix::io::write(&writer, &self.content)?;
        let mut unused = vec![(OFlags::RDONLY, &reader), (OFlags::WRONLY, &writer)];
        let open = |mode| match unused.iter().position(|(own, _)| *own == mode) {
            Some(index) => unused.swap_remove(index).1.try_clone(),
            // The program has opened it again, as through `/dev/stderr`.
            None => reopen(&path_of(reader.as_fd()), mode, 0),
        };
        modes.map(open).collect()
    }
}
