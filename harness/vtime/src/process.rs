//! A process of a child: its memory, its descriptors and its files in /proc. It can end at any moment.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicI32;
use std::time::Duration;

use harness_env::Lock;
use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, PidfdGetfdFlags, Signal, pidfd_getfd, pidfd_open, pidfd_send_signal,
};

use crate::go::{Counter, Sites};
use crate::kernel::{Executed, PointEntry};
use crate::libraries;
use crate::random::Stream;
use crate::rust::{self, Panics};
use crate::stalls::{self, Binary, Scanner, Site};
use crate::task::{fields, read, ticks};
use crate::vdso::Patch;

/// `PIDFD_THREAD`, from Linux 6.9 on.
const OF_THREAD: PidfdFlags = PidfdFlags::from_bits_retain(libc::O_EXCL as u32);
/// The instruction `int3`.
pub(crate) const BREAKPOINT: u8 = 0xcc;
pub(crate) const BREAKPOINT_SIZE: u64 = 1;
/// The place of the entry point in the header of an ELF file.
const ENTRY_PLACE: u64 = 24;
const SHORT_PATH: usize = 128;
/// The number that a user or a group has in a namespace that lacks it.
const OVERFLOW_ID: u32 = 65_534;

/// A process of the program.
pub(crate) struct Process {
    /// The thread whose files in /proc stand for it: the first one, while that lives.
    pid: i32,
    pidfd: OwnedFd,
    /// A pidfd of that thread, if it is another one.
    stand_in: Option<OwnedFd>,
    /// The number that the program sees.
    pub number: i32,
    /// The virtual time of its start.
    pub began: Duration,
    /// The memory of its current program.
    memory: Option<File>,
    pub image: Image,
    /// A placeholder until its first `exec`, or until it [inherits](Process::inherit) one.
    pub random: Stream,
    /// The number of the clock that it has, or zero.
    pub clock: u64,
    /// The descriptor that was an `epoll` at the last look, or -1. A `Cell` would take `Sync` from `Child`.
    pub epoll: AtomicI32,
    /// The thread that is in the hook of a panic.
    pub panicking: Option<i32>,
    /// In a Go program, the signal of its last invalid instruction or access, and the time.
    pub fault: Option<(i32, Duration)>,
    /// Whether another program in its container has sent it a signal such as `SIGSEGV`, which makes its end no crash.
    pub was_told_to_crash: bool,
    /// Whether it would notice the end of the first process. `None` until it has waited for descriptors without a limit.
    pub watches_first: Option<bool>,
    /// The maps that have been read. Every `stat` needs them, and a user namespace gets each only once.
    id_ranges: Lock<BTreeMap<IdMap, Vec<[u32; 3]>>>,
}

/// A user namespace, and the name of one of its maps.
type IdMap = (Option<std::path::PathBuf>, &'static str);

/// A place that a panic passes.
#[derive(Clone, Copy)]
pub(crate) enum Breakpoint {
    BeforeHook,
    AfterHook,
}

/// What we have added to the memory of a process. `fork` copies it.
#[derive(Clone, Default)]
pub(crate) struct Image {
    /// The address of the words of its clock.
    words: Option<u64>,
    /// The address of the counter of its readings.
    readings: u64,
    /// Whether its loader has set the thread pointer.
    is_loaded: bool,
    /// In a Go program, the address of the word that replaces the counter of the processor, and its first value.
    counter: Option<(u64, u64)>,
    /// In a Go program, its points and the address of its entry point.
    sites: Option<(Arc<Sites>, u64)>,
    /// In a Rust program, the breakpoints, each with its address and the byte that it has replaced.
    breakpoints: Vec<(Breakpoint, u64, u8)>,
    /// The sites that have had a breakpoint, by their addresses.
    pub breakpoints_of_sites: Option<Arc<BTreeMap<u64, Site>>>,
    /// The shared libraries whose sites are among them, by their addresses.
    scanned: Vec<u64>,
    /// The address of the byte that turns Python's hook on.
    pub python_switch: Option<u64>,
}

impl Process {
    /// Returns `None` if the process has ended.
    pub fn open(pid: i32, number: i32, began: Duration) -> Option<Self> {
        let pidfd = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
        let (image, epoll) = (Image::default(), AtomicI32::new(-1));
        Some(Process {
            pid,
            pidfd,
            stand_in: None,
            number,
            began,
            memory: None,
            image,
            random: Stream::new(0, 0),
            clock: 0,
            epoll,
            panicking: None,
            fault: None,
            was_told_to_crash: false,
            watches_first: None,
            id_ranges: Lock::default(),
        })
    }

    /// Opens the memory of a new process, which is that of its parent or a copy.
    pub fn inherit(&mut self, image: Image, random: Stream) {
        self.random = random;
        (self.image, self.memory) = (image, self.open_memory().ok());
    }

    /// Lets this stand for a copy of the process.
    pub fn move_to(&mut self, pid: i32) -> io::Result<()> {
        self.pid = pid;
        self.pidfd = pidfd_open(Pid::from_raw(pid).ok_or(Errno::SRCH)?, PidfdFlags::empty())?;
        self.memory = Some(self.open_memory()?);
        Ok(())
    }

    /// Reaches the process through another thread than its first, which has ended.
    pub fn look_through(&mut self, tid: i32) {
        self.pid = tid;
        self.stand_in = Pid::from_raw(tid).and_then(|tid| pidfd_open(tid, OF_THREAD).ok());
    }

    /// Opens the memory of a new program, and replaces its clock. `pid` is its only thread, and is stopped.
    pub fn attach(&mut self, pid: i32, patch: &Patch, words: &[u8]) -> io::Result<()> {
        (self.pid, self.stand_in, self.image, self.clock) = (pid, None, Image::default(), 0);
        self.memory = Some(self.open_memory()?);
        let auxiliary = |key| self.auxiliary(key).ok_or(io::ErrorKind::NotFound);
        let (base, name) = (auxiliary(libc::AT_SYSINFO_EHDR)?, auxiliary(libc::AT_EXECFN)?);
        // The stack ends with the path of the program and a word that nothing uses.
        let readings = name + self.read_path(name)?.as_os_str().len() as u64 + 1;
        for (offset, bytes) in &patch.pieces {
            self.write(base + offset, bytes)?;
        }
        self.write(base + patch.words, &[words, &readings.to_le_bytes()].concat())?;
        (self.image.words, self.image.readings) = (Some(base + patch.words), readings);
        Ok(())
    }

    fn open_memory(&self) -> io::Result<File> {
        File::options().read(true).write(true).open(format!("/proc/{}/mem", self.pid))
    }

    /// Redirects functions of its [libraries], when it first sets its thread pointer.
    pub fn redirect_libraries(&mut self) -> Option<()> {
        let stub =
            self.image.words.filter(|_| !std::mem::replace(&mut self.image.is_loaded, true))?;
        let changes = libraries::redirect(self.pid, &self.file("maps"), stub);
        changes.into_iter().try_for_each(|(address, word)| self.write_words(address, [word])).ok()
    }

    /// Lets a Go program count nanoseconds from a random start in place of the cycles of the processor, from the next
    /// [`Process::set_clock`] on.
    pub fn replace_counter(&mut self) -> Option<()> {
        let counter = Counter::find(Executed::by(self.pid).ok()?.file())?;
        let entry = self.auxiliary(libc::AT_ENTRY)?;
        self.write(entry.wrapping_add(counter.code), &counter.load()).ok()?;
        let start = self.random.bytes.u32(..).into();
        self.image.counter = Some((entry.wrapping_add(counter.word), start));
        Some(())
    }

    /// Whether it runs a Go program.
    pub fn is_go(&self) -> bool {
        self.image.counter.is_some()
    }

    /// Gives the functions of a Go program that the patterns select a point each, before any of them runs.
    pub fn add_points(&mut self, patterns: &[String]) -> Option<()> {
        self.image.counter?;
        let sites = Sites::find(&Executed::by(self.pid).ok()?, patterns)?;
        let entry = self.auxiliary(libc::AT_ENTRY)?;
        for (address, bytes) in &sites.patches {
            self.write(entry.wrapping_add(*address), bytes).ok()?;
        }
        let counting = sites.counting.map_or(0, |it| entry.wrapping_add(it));
        let slot = entry.wrapping_add(sites.stub) + PointEntry::COUNT_SLOT;
        self.write_words(slot, [counting, self.image.readings]).ok()?;
        self.image.sites = Some((sites, entry));
        Some(())
    }

    /// Makes a Rust program stop with `SIGTRAP` when it panics.
    pub fn break_at_panics(&mut self) -> Option<Panics> {
        let program = Executed::by(self.pid).ok().filter(|_| !self.is_go());
        let panics = rust::find_panics(&program?)?;
        if let Panics::At { before_hook, after_hook } = panics {
            self.add_breakpoint(Breakpoint::AfterHook, after_hook)?;
            before_hook.and_then(|offset| self.add_breakpoint(Breakpoint::BeforeHook, offset));
        } else if let Panics::Hidden { unwinding: Some(offset) } = panics {
            self.add_breakpoint(Breakpoint::AfterHook, offset);
        }
        Some(panics)
    }

    fn add_breakpoint(&mut self, breakpoint: Breakpoint, offset: u64) -> Option<()> {
        let (address, mut byte) = (self.auxiliary(libc::AT_ENTRY)?.wrapping_add(offset), [0]);
        self.read(address, &mut byte).and_then(|()| self.write(address, &[BREAKPOINT])).ok()?;
        self.image.breakpoints.push((breakpoint, address, byte[0]));
        Some(())
    }

    /// Returns the breakpoint that was at this address.
    pub fn remove_breakpoint(&self, address: u64) -> Option<Breakpoint> {
        let (breakpoint, _, byte) = self.image.breakpoints.iter().find(|it| it.1 == address)?;
        self.write(address, &[*byte]).ok().map(|()| *breakpoint)
    }

    /// Makes it stop with `SIGTRAP` at the sites of the points that `wants` selects.
    pub fn break_at_sites(&mut self, scanner: Scanner, wants: impl Fn(&str) -> bool) -> Option<()> {
        let (table, entry) =
            (scanner(Binary::of(self.pid)?).ok()?, self.auxiliary(libc::AT_ENTRY)?);
        self.image.breakpoints_of_sites.get_or_insert_default();
        self.add_sites(entry, Site::read_all(&table, wants));
        Some(())
    }

    /// The same in the shared libraries that it has loaded since the last call.
    pub fn break_in_libraries(&mut self, scanner: Scanner, wants: impl Fn(&str) -> bool) {
        if self.image.breakpoints_of_sites.is_none() {
            return;
        }
        for (base, path) in stalls::libraries(&self.file("maps")) {
            if self.image.scanned.contains(&base) {
                continue;
            }
            self.image.scanned.push(base);
            let table = Binary::library(self.pid, path).and_then(scanner).unwrap_or_default();
            let mut sites = Site::read_all(&table, &wants);
            sites.iter_mut().for_each(|(_, site)| site.author = site.author.in_library(path));
            if let Ok([entry]) = self.read_words(base + ENTRY_PLACE) {
                self.add_sites(base.wrapping_add(entry), sites);
            }
        }
    }

    fn add_sites(&mut self, entry: u64, sites: Vec<(u64, Site)>) {
        let sites = sites.into_iter().map(|(offset, site)| (entry.wrapping_add(offset), site));
        let sites = Vec::from_iter(sites.filter(|it| self.write(it.0, &[BREAKPOINT]).is_ok()));
        Arc::make_mut(self.image.breakpoints_of_sites.get_or_insert_default()).extend(sites);
    }

    /// Restores the byte that a breakpoint has replaced, for the time of `work`.
    pub fn without_breakpoint<T>(&self, address: u64, byte: u8, work: impl FnOnce() -> T) -> T {
        _ = self.write(address, &[byte]);
        let result = work();
        _ = self.write(address, &[BREAKPOINT]);
        result
    }

    pub fn start_python_hook(&self) {
        _ = self.image.python_switch.map(|address| self.write(address, &[1]));
    }

    /// Returns the path by which we reach one of its files.
    pub fn path_inside(&self, path: &str) -> String {
        format!("/proc/{}/root{path}", self.pid)
    }

    /// Decides whether its points make their call.
    pub fn switch_points(&self, is_on: bool) {
        if let Some((sites, entry)) = &self.image.sites {
            let _ = self.write(entry.wrapping_add(sites.stub), &[is_on.into()]);
        }
    }

    /// Returns the functions that have a point.
    pub fn functions(&self) -> impl Iterator<Item = &str> {
        self.image.sites.iter().flat_map(|(sites, _)| sites.names.values().map(String::as_str))
    }

    /// Returns the function of the point that returns to an address.
    pub fn function_at(&self, address: u64) -> Option<&str> {
        let (sites, entry) = self.image.sites.as_ref()?;
        sites.names.get(&address.wrapping_sub(*entry)).map(String::as_str)
    }

    /// Stores the words of the clock. This fails only if the program has ended.
    pub fn set_clock(&self, words: &[u8], elapsed: Duration) {
        if let Some(address) = self.image.words {
            let _ = self.write(address, words);
        }
        if let Some((address, start)) = self.image.counter {
            let _ = self.write_words(address, [start + elapsed.as_nanos() as u64]);
        }
    }

    pub fn signal(&self, signal: Signal) {
        let _ = pidfd_send_signal(&self.pidfd, signal);
    }

    /// Returns the lines of its `uid_map` or `gid_map`: the first number inside, that outside, and their count.
    pub fn id_ranges(&self, map: &'static str) -> Vec<[u32; 3]> {
        let range = |line: &str| -> Option<[u32; 3]> {
            Vec::from_iter(line.split_whitespace().filter_map(|it| it.parse::<u32>().ok()))
                .try_into()
                .ok()
        };
        let namespace = std::fs::read_link(format!("/proc/{}/ns/user", self.pid)).ok();
        let mut known = self.id_ranges.lock();
        let ranges = known.entry((namespace, map)).or_default();
        if ranges.is_empty() {
            ranges.extend(self.file(map).lines().filter_map(range));
        }
        ranges.clone()
    }

    /// Returns the number that it sees for one of our users or groups.
    pub fn inner_id(&self, map: &'static str, id: u32) -> u32 {
        let inside = |[inner, outer, count]: [u32; 3]| {
            Some(inner + id.checked_sub(outer).filter(|it| *it < count)?)
        };
        self.id_ranges(map).into_iter().find_map(inside).unwrap_or(OVERFLOW_ID)
    }

    /// Returns a value of the auxiliary vector.
    pub fn auxiliary(&self, key: libc::c_ulong) -> Option<u64> {
        let vector = fs::read(format!("/proc/{}/auxv", self.pid)).ok()?;
        let words = vector.as_chunks::<8>().0.as_chunks::<2>().0;
        let mut pairs = words.iter().map(|pair| pair.map(u64::from_le_bytes));
        pairs.find(|[found, _]| *found == key).map(|[_, value]| value)
    }

    pub fn read(&self, address: u64, bytes: &mut [u8]) -> Result<(), Errno> {
        let memory = self.memory.as_ref().ok_or(Errno::FAULT)?;
        memory.read_exact_at(bytes, address).map_err(|_| Errno::FAULT)
    }

    /// Reads `N` numbers of 64 bits.
    pub fn read_words<const N: usize>(&self, address: u64) -> Result<[u64; N], Errno> {
        let mut words = [[0; 8]; N];
        self.read(address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_le_bytes))
    }

    /// Reads a path, which ends with a zero.
    pub fn read_path(&self, address: u64) -> Result<PathBuf, Errno> {
        let mut bytes = [0; libc::PATH_MAX as usize];
        // Most paths are short, and one can end where the memory does.
        let end = [SHORT_PATH, bytes.len()].into_iter().find_map(|size| {
            let length = self.memory.as_ref()?.read_at(&mut bytes[..size], address).ok()?;
            memchr::memchr(0, &bytes[..length])
        });
        Ok(OsStr::from_bytes(&bytes[..end.ok_or(Errno::FAULT)?]).into())
    }

    pub fn read_u32(&self, address: u64) -> Result<u32, Errno> {
        let mut bytes = [0; 4];
        self.read(address, &mut bytes).map(|()| u32::from_le_bytes(bytes))
    }

    /// Reads seconds and a fraction, in units of `unit` nanoseconds. A null pointer gives `None`.
    pub fn read_time(&self, address: u64, unit: u64) -> Result<Option<Duration>, Errno> {
        if address == 0 {
            return Ok(None);
        }
        let [seconds, fraction] = self.read_words(address)?;
        let nanos = fraction.checked_mul(unit).filter(|nanos| *nanos < 1_000_000_000);
        let nanos = nanos.filter(|_| seconds as i64 >= 0).ok_or(Errno::INVAL)?;
        Ok(Some(Duration::new(seconds, nanos as u32)))
    }

    pub fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        let memory = self.memory.as_ref().ok_or(Errno::FAULT)?;
        memory.write_all_at(bytes, address).map_err(|_| Errno::FAULT)
    }

    /// Writes numbers of 64 bits, unless the pointer is null.
    pub fn write_words<const N: usize>(&self, address: u64, words: [u64; N]) -> Result<(), Errno> {
        match address {
            0 => Ok(()),
            _ => self.write(address, words.map(u64::to_le_bytes).as_flattened()),
        }
    }

    /// Writes seconds and a fraction, as [`Process::read_time`] reads them, unless the pointer is null.
    pub fn write_time(&self, address: u64, time: Duration, unit: u64) -> Result<(), Errno> {
        self.write_words(address, [time.as_secs(), u64::from(time.subsec_nanos()) / unit])
    }

    /// Returns a copy of one of its descriptors.
    pub fn descriptor(&self, number: i32) -> Result<OwnedFd, Errno> {
        pidfd_getfd(self.stand_in.as_ref().unwrap_or(&self.pidfd), number, PidfdGetfdFlags::empty())
    }

    /// Returns the path of one of its descriptors, or its kind with a number in brackets.
    pub fn descriptor_path(&self, number: i32) -> Option<String> {
        Some(
            fs::read_link(format!("/proc/{}/fd/{number}", self.pid))
                .ok()?
                .to_string_lossy()
                .into_owned(),
        )
    }

    /// Returns the first word of each line with this name in the `fdinfo` of a descriptor.
    pub fn descriptor_fields(&self, number: i32, name: &str) -> Vec<String> {
        let text = read(&format!("/proc/{}/fdinfo/{number}", self.pid)).unwrap_or_default();
        let values = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        values.filter_map(|value| Some(value.split_whitespace().next()?.to_owned())).collect()
    }

    pub fn descriptors(&self) -> impl Iterator<Item = i32> {
        let entries = fs::read_dir(format!("/proc/{}/fd", self.pid)).into_iter().flatten();
        entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
    }

    /// Returns its `argv[0]`.
    pub fn command(&self) -> String {
        self.file("cmdline").split('\0').next().unwrap_or_default().to_owned()
    }

    pub fn name(&self) -> String {
        self.file("comm").trim_end().to_owned()
    }

    /// Returns one of its files in /proc; nothing if it has ended.
    pub fn file(&self, name: &str) -> String {
        read(&format!("/proc/{}/{name}", self.pid)).unwrap_or_default()
    }

    /// Returns its CPU time in its own code and in the kernel, with that of the children that it has waited for.
    pub fn cpu_time(&self) -> [Duration; 2] {
        let stat = self.file("stat");
        [14, 15].map(|own| ticks(fields(&stat, own..=own) + fields(&stat, own + 2..=own + 2)))
    }
}
