//! The descriptors of all programs and of this process.
//!
//! A copy shares no open file description with the snapshot: closing the last descriptor has to end a connection or a
//! lock. So each is created again. This process gets its own under their old numbers, and their owners notice nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};
use syscalls::x86_64::Sysno;

use super::error::{Result, about, refuse};
use super::objects::{Object, Pipe, path_of};
use super::remote::{Batch, Gift};
use super::sockets::{self, Pair};
use super::stamp::identity_of;
use crate::identity::{FileId, Identity, Originals};
use crate::kernel::{self, is_same_description, replace_descriptor};
use crate::task::read;

/// The descriptors that this process had before its run. All copies share them.
pub struct Inherited(BTreeMap<i32, FileId>);

impl Inherited {
    /// Lists the present descriptors.
    ///
    /// # Errors
    /// `/proc` cannot be read.
    pub fn now() -> io::Result<Self> {
        let numbers = numbers(getpid().as_raw_pid())?.into_iter();
        Ok(Inherited(numbers.filter_map(|number| Some((number, own_id(number)?))).collect()))
    }

    fn includes(&self, number: i32) -> bool {
        let id = own_id(number);
        let mut same_files = self.0.iter().filter(|(_, own)| Some(**own) == id);
        same_files.any(|(own, _)| is_same_description(*own, number) == Ok(true))
    }
}

/// A process of a program.
pub(super) struct Holder<'a> {
    pub pid: i32,
    /// The number that the program sees.
    pub number: i32,
    pub name: &'a str,
    /// The paths that its program has ever watched.
    pub watched: &'a BTreeSet<PathBuf>,
    /// Where we reach its root directory, also later.
    pub root: PathBuf,
}

struct Description {
    object: Object,
    flags: OFlags,
    identity: Identity,
    /// The number of the process that gets a signal for `O_ASYNC`, or 0, and that signal.
    owner: i32,
    signal: i32,
}

/// An entry of a descriptor table.
struct Slot {
    number: i32,
    description: usize,
    is_closed_by_exec: bool,
    locks: Vec<FileLock>,
    /// Whether it is an `epoll` whose members this process adds.
    is_filled_here: bool,
    /// Whether no earlier slot has its description. What only a copy can set up, this one does.
    is_first: bool,
}

#[derive(Default)]
pub(super) struct Descriptors {
    descriptions: Vec<Description>,
    /// By the ID of the original process.
    tables: BTreeMap<i32, Vec<Slot>>,
    own: Vec<Slot>,
    pairs: Vec<Pair>,
    /// The description of each socket that `pairs` refer to.
    sockets: Vec<usize>,
    /// Each with the descriptions of its ends.
    pipes: Vec<(Pipe, Vec<usize>)>,
}

/// A new file for each description.
pub(super) struct Opened(Vec<OwnedFd>);

impl Descriptors {
    /// Saves the descriptors of stopped processes, and ours. None of them can be used afterwards.
    pub fn save(holders: &[Holder<'_>], inherited: &Inherited) -> Result<Self> {
        let own_pid = getpid().as_raw_pid();
        let mut own_numbers = numbers(own_pid)?;
        own_numbers.retain(|number| own_id(*number).is_some() && !inherited.includes(*number));
        let (mut saved, mut files) = (Descriptors::default(), Vec::new());
        for holder in holders {
            let table = saved.save_table(holder, holders, numbers(holder.pid)?, &mut files);
            saved.tables.insert(holder.pid, about(holder.name, table)?);
        }
        let own = Holder {
            pid: own_pid,
            number: 0,
            name: "the test",
            root: "/".into(),
            watched: &BTreeSet::new(),
        };
        own_numbers.retain(|number| !stays_valid(*number, &files));
        saved.own = about(own.name, saved.save_table(&own, &[], own_numbers, &mut files))?;
        if saved.own.iter().any(|slot| slot.is_first && !slot.locks.is_empty()) {
            return about("the test or a host", refuse("has locked a real file"));
        }
        saved.assign_epolls()?;
        saved.save_contents(&files)?;
        // A wait in `select` has a copy of a listener. That would keep an overlay from forgetting the listener's directory.
        for slot in &saved.own {
            if let Object::Listener(listener) = &saved.descriptions[slot.description].object {
                replace_descriptor(slot.number, listener.create()?.as_fd())?;
            }
        }
        Ok(saved)
    }

    /// `files` has our copy of each description.
    fn save_table(
        &mut self,
        holder: &Holder<'_>,
        family: &[Holder<'_>],
        numbers: Vec<i32>,
        files: &mut Vec<OwnedFd>,
    ) -> Result<Vec<Slot>> {
        let process = pidfd_open(Pid::from_raw(holder.pid).expect("a PID"), PidfdFlags::empty())?;
        let mut table = Vec::new();
        for number in numbers {
            let file = pidfd_getfd(&process, number, PidfdGetfdFlags::empty())?;
            let details = read(&format!("/proc/{}/fdinfo/{number}", holder.pid))?;
            let flags = details.lines().find_map(|line| line.strip_prefix("flags:"));
            let flags = flags.and_then(|flags| i32::from_str_radix(flags.trim(), 8).ok());
            let locks = details.lines().filter(|line| line.starts_with("lock:"));
            let Some(locks) = locks.map(FileLock::parse).collect() else {
                return refuse("has a lease on a file");
            };
            let count = files.len();
            let description = self.find_or_save(file, &details, (holder, family), files)?;
            table.push(Slot {
                number,
                description,
                is_first: description == count,
                is_closed_by_exec: flags.is_some_and(|flags| flags & libc::O_CLOEXEC != 0),
                locks,
                is_filled_here: false,
            });
        }
        Ok(table)
    }

    fn find_or_save(
        &mut self,
        file: OwnedFd,
        details: &str,
        (holder, family): (&Holder<'_>, &[Holder<'_>]),
        files: &mut Vec<OwnedFd>,
    ) -> Result<usize> {
        let identity = identity_of(file.as_fd())?;
        for (index, (known, copy)) in self.descriptions.iter().zip(&*files).enumerate() {
            if known.identity.id == identity.id
                && is_same_description(copy.as_raw_fd(), file.as_raw_fd())?
            {
                return Ok(index);
            }
        }
        let (object, flags) = (Object::save(file.as_fd(), details, holder)?, fcntl_getfl(&file)?);
        let has_packets = matches!(object, Object::PipeEnd) && flags.contains(OFlags::DIRECT);
        if has_packets {
            return refuse("has a pipe with `O_DIRECT`");
        }
        let owner = match kernel::io_owner(file.as_fd()) {
            0 => 0,
            pid if let Some(owner) = family.iter().find(|it| it.pid == pid) => owner.number,
            _ => return refuse("has a descriptor that signals a thread or a group"),
        };
        let signal = kernel::io_signal(file.as_fd()).unwrap_or(0);
        self.descriptions.push(Description { object, flags, identity, owner, signal });
        files.push(file);
        Ok(files.len() - 1)
    }

    /// Chooses for each `epoll` a process that still has all of its members under their numbers.
    fn assign_epolls(&mut self) -> Result<()> {
        for (index, description) in self.descriptions.iter().enumerate() {
            let Object::Epoll(members) = &description.object else { continue };
            let has_members = |table: &[Slot]| {
                members.all().all(|member| {
                    let slot = table.iter().find(|slot| slot.number == member.number);
                    slot.map(|slot| &self.descriptions[slot.description]).is_some_and(|found| {
                        found.identity.id[1] == member.inode
                            && !matches!(found.object, Object::Epoll(_))
                    })
                })
            };
            let tables = self.tables.values_mut().chain([&mut self.own]);
            let mut slots = tables.filter(|table| has_members(table)).flatten();
            match slots.find(|slot| slot.description == index) {
                Some(slot) => slot.is_filled_here = true,
                None => return refuse("has an `epoll` that watches a closed file or an `epoll`"),
            }
        }
        Ok(())
    }

    fn save_contents(&mut self, files: &[OwnedFd]) -> Result<()> {
        let mut pipes = BTreeMap::<FileId, Vec<usize>>::new();
        for (index, description) in self.descriptions.iter_mut().enumerate() {
            match &mut description.object {
                Object::Socket => self.sockets.push(index),
                Object::PipeEnd => pipes.entry(description.identity.id).or_default().push(index),
                other => other.probe(files[index].as_fd())?,
            }
        }
        for ends in pipes.into_values() {
            self.pipes.push((Pipe::save(files[ends[0]].as_fd())?, ends));
        }
        self.pairs =
            sockets::save(&Vec::from_iter(self.sockets.iter().map(|it| files[*it].as_fd())))?;
        Ok(())
    }

    /// Returns the paths of the open files without a name, whose content a run can change.
    pub fn nameless_files(&self) -> impl Iterator<Item = PathBuf> {
        self.descriptions.iter().filter_map(|description| match &description.object {
            Object::Nameless { handle, .. } => Some(path_of(handle.as_fd())),
            _ => None,
        })
    }

    /// Creates all descriptions, and replaces those of this process.
    pub fn open(&self, originals: &mut Originals) -> Result<Opened> {
        let create = |description: &Description| description.object.create(description.flags);
        let mut files = self.descriptions.iter().map(create).collect::<Result<Vec<_>>>()?;
        for pair in &self.pairs {
            for (index, socket) in pair.create()? {
                files[self.sockets[index]] = Some(socket);
            }
        }
        for (pipe, ends) in &self.pipes {
            let modes = ends.iter().map(|end| self.descriptions[*end].flags & OFlags::ACCMODE);
            for (end, file) in ends.iter().zip(pipe.create(modes)?) {
                files[*end] = Some(file);
            }
        }
        let files = Vec::from_iter(files.into_iter().map(|file| file.expect("each was created")));
        for (Description { object, flags, identity, signal, .. }, file) in
            self.descriptions.iter().zip(&files)
        {
            if !flags.contains(OFlags::PATH) {
                fcntl_setfl(file, *flags - OFlags::ASYNC)?;
            }
            if *signal != 0 {
                kernel::set_io_signal(file.as_fd(), *signal)?;
            }
            if matches!(object, Object::Socket | Object::Listener(_) | Object::PipeEnd) {
                originals.insert(identity_of(file.as_fd())?, *identity);
            }
        }
        for slot in &self.own {
            replace_descriptor(slot.number, files[slot.description].as_fd())?;
        }
        for slot in self.own.iter().filter(|slot| slot.is_filled_here) {
            if let Object::Epoll(members) = &self.descriptions[slot.description].object {
                members.add_here(files[slot.description].as_fd())?;
            }
        }
        Ok(Opened(files))
    }

    /// Gives the copy of process `pid` its descriptors.
    pub fn give<'a>(&self, pid: i32, Opened(files): &'a Opened, batch: &mut Batch<'a>) {
        let table = &self.tables[&pid];
        let gift = |slot: &Slot| Gift {
            file: files[slot.description].as_fd(),
            number: slot.number,
            is_closed_by_exec: slot.is_closed_by_exec,
        };
        batch.give(table.iter().map(gift).collect());
        for slot in table.iter().filter(|slot| slot.is_first) {
            let Description { object, flags, owner, .. } = &self.descriptions[slot.description];
            if let Object::Listener(listener) = object {
                listener.bind(slot.number, batch);
            }
            let mut set = |command: i32, value: u32| {
                batch.call(Sysno::fcntl, &[slot.number as u64, command as u64, value.into()])
            };
            (*owner != 0).then(|| set(libc::F_SETOWN, *owner as u32));
            flags.contains(OFlags::ASYNC).then(|| set(libc::F_SETFL, flags.bits()));
        }
        for slot in table {
            slot.locks.iter().for_each(|lock| lock.take(slot.number, batch));
            if let Object::Epoll(members) = &self.descriptions[slot.description].object
                && slot.is_filled_here
            {
                members.add_in(slot.number, batch);
            }
        }
    }
}

/// Returns whether a copy of this process can go on with one of our descriptors, or its owner replaces it. `files` are
/// those of the programs.
fn stays_valid(number: i32, files: &[OwnedFd]) -> bool {
    const PREFIXES: [&str; 5] =
        ["/proc/", "anon_inode:seccomp", "anon_inode:[pidfd]", "user:", "mnt:"];
    let path = format!("/proc/self/fd/{number}");
    let link = fs::read_link(&path).unwrap_or_default();
    // The store keeps its top directory and `/dev/null` open.
    let is_of_store =
        fs::metadata(path).is_ok_and(|it| it.is_dir()) || link == Path::new("/dev/null");
    let is_of_program = |file: &OwnedFd| is_same_description(file.as_raw_fd(), number) == Ok(true);
    PREFIXES.iter().any(|prefix| link.to_string_lossy().starts_with(prefix))
        || is_of_store && !files.iter().any(is_of_program)
}

fn numbers(pid: i32) -> io::Result<Vec<i32>> {
    let names = crate::container::files::names(format!("/proc/{pid}/fd").as_ref())?;
    Ok(names.iter().filter_map(|name| name.to_str()?.parse().ok()).collect())
}

/// Returns `None` if we have no such descriptor, as for that of a finished listing.
fn own_id(number: i32) -> Option<FileId> {
    fs::metadata(format!("/proc/self/fd/{number}")).ok().map(|file| [file.dev(), file.ino()])
}

/// A lock on a file.
struct FileLock {
    /// The command of `fcntl` that takes it, or `None` for `flock`.
    command: Option<i32>,
    is_exclusive: bool,
    start: u64,
    /// Zero means all further bytes.
    length: u64,
}

impl FileLock {
    /// Reads a line such as `lock: 1: POSIX  ADVISORY  READ 1234 00:2f:99 128 EOF`.
    fn parse(line: &str) -> Option<Self> {
        let [_, _, kind, _, access, _, _, start, end] = Vec::from_iter(line.split_whitespace())[..]
        else {
            return None;
        };
        let command = match kind {
            "POSIX" => Some(libc::F_SETLK),
            "OFDLCK" => Some(libc::F_OFD_SETLK),
            "FLOCK" => None,
            _ => return None,
        };
        let start = start.parse().ok()?;
        let length = end.parse::<u64>().map_or(0, |end| end - start + 1);
        Some(FileLock { command, is_exclusive: access == "WRITE", start, length })
    }

    fn take(&self, number: i32, batch: &mut Batch<'_>) {
        let Some(command) = self.command else {
            let operation = if self.is_exclusive { libc::LOCK_EX } else { libc::LOCK_SH };
            batch.call(Sysno::flock, &[number as u64, (operation | libc::LOCK_NB) as u64]);
            return;
        };
        let kind = if self.is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
        // A `struct flock`, whose start counts from the beginning of the file.
        let lock = batch.put_words(&[kind as u64, self.start, self.length, 0]);
        batch.call(Sysno::fcntl, &[number as u64, command as u64, lock]);
    }
}

#[test]
fn locks_are_read_and_a_lease_is_not() {
    let parse =
        |line| FileLock::parse(line).map(|it| (it.command, it.is_exclusive, it.start, it.length));
    let posix = "lock:\t1: POSIX  ADVISORY  READ 12 00:2f:99 128 135";
    assert_eq!(parse(posix), Some((Some(libc::F_SETLK), false, 128, 8)));
    assert_eq!(
        parse("lock:\t1: FLOCK  ADVISORY  WRITE 12 00:2f:99 0 EOF"),
        Some((None, true, 0, 0))
    );
    assert_eq!(parse("lock:\t1: LEASE  ACTIVE    READ 12 00:2f:99 0 EOF"), None);
}
