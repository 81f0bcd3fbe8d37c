//! Processes and threads of a child as /proc shows them. Any of them can end at any moment.

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::vdso::Patch;

/// A process of the program.
pub(crate) struct Process {
    pid: i32,
    pidfd: OwnedFd,
    /// The memory of its current program.
    memory: Option<File>,
    /// The address of the words of its clock.
    words: Option<u64>,
}

impl Process {
    /// Returns `None` if the process has ended.
    pub fn open(pid: i32) -> Option<Self> {
        let pidfd = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
        Some(Process { pid, pidfd, memory: None, words: None })
    }

    /// Opens the memory of the current program, and replaces its clock by one that shows `words`.
    pub fn attach(&mut self, patch: &Patch, words: &[u8]) -> io::Result<()> {
        self.words = None;
        let path = format!("/proc/{}/mem", self.pid);
        self.memory = Some(File::options().read(true).write(true).open(path)?);
        let base = self.auxiliary(libc::AT_SYSINFO_EHDR).ok_or(io::ErrorKind::NotFound)?;
        // The process may be running: the stub must have the time before anything jumps to it.
        for (offset, bytes) in &patch.pieces {
            let skipped = if *offset == patch.words { words.len() } else { 0 };
            self.write(base + offset + skipped as u64, &bytes[skipped..])?;
            self.write(base + patch.words, words)?;
        }
        self.words = Some(base + patch.words);
        Ok(())
    }

    /// Stores the words of the clock.
    pub fn set_clock(&self, words: &[u8]) {
        if let Some(address) = self.words {
            // This fails only if the program has ended.
            let _ = self.write(address, words);
        }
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

    /// Returns a copy of one of its descriptors.
    pub fn descriptor(&self, number: i32) -> Result<OwnedFd, Errno> {
        pidfd_getfd(&self.pidfd, number, PidfdGetfdFlags::empty())
    }

    pub fn threads(&self) -> Vec<i32> {
        let entries = fs::read_dir(format!("/proc/{}/task", self.pid)).into_iter().flatten();
        entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect()
    }

    pub fn name(&self) -> String {
        read(&format!("/proc/{}/comm", self.pid)).unwrap_or_default().trim_end().to_owned()
    }

    /// Returns its CPU time, with that of the children that it has waited for.
    pub fn cpu_time(&self) -> Duration {
        let stat = read(&format!("/proc/{}/stat", self.pid)).unwrap_or_default();
        // Fields 14 to 17. The second one is the name, in parentheses.
        let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let ticks: u64 =
            fields.skip(11).take(4).filter_map(|field| field.parse::<u64>().ok()).sum();
        Duration::from_millis(ticks * 1000 / rustix::param::clock_ticks_per_second())
    }
}

/// A thread in /proc.
pub(crate) struct Task {
    pub tid: i32,
    status: File,
}

/// The state of a thread.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Status {
    /// The letter of `ps`.
    pub state: char,
    pub pid: i32,
    /// How often it has left its core. If the number is the same later, the thread has not run in between.
    pub switches: u64,
    /// The signals that wait for it or its process.
    pub pending: u64,
}

impl Task {
    /// Returns `None` if the thread has ended.
    pub fn open(tid: i32) -> Option<Self> {
        Some(Task { tid, status: File::open(format!("/proc/{tid}/task/{tid}/status")).ok()? })
    }

    /// Returns `None` if the thread has ended.
    pub fn status(&self) -> Option<Status> {
        let mut text = [0; 8192];
        let length = self.status.read_at(&mut text, 0).ok()?;
        let mut status = Status { state: 'X', pid: 0, switches: 0, pending: 0 };
        let text = String::from_utf8_lossy(&text[..length]);
        for (name, value) in text.lines().filter_map(|line| line.split_once(":\t")) {
            match name {
                "State" => status.state = value.chars().next()?,
                "Tgid" => status.pid = value.parse().ok()?,
                "SigPnd" | "ShdPnd" => status.pending |= u64::from_str_radix(value, 16).ok()?,
                "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => {
                    status.switches += value.parse::<u64>().ok()?;
                }
                _ => {}
            }
        }
        Some(status).filter(|status| !matches!(status.state, 'Z' | 'X'))
    }

    /// Returns the system call in which the thread is blocked. The state alone does not tell: a thread shows `S`
    /// already while it checks whether it has to sleep.
    pub fn blocking_call(&self) -> io::Result<Option<i32>> {
        let text = self.read("syscall")?;
        Ok(text.split_whitespace().next().and_then(|number| number.parse().ok()))
    }

    /// Returns the processes that it has started.
    pub fn children(&self) -> io::Result<Vec<i32>> {
        Ok(self.read("children")?.split_whitespace().filter_map(|pid| pid.parse().ok()).collect())
    }

    fn read(&self, file: &str) -> io::Result<String> {
        read(&format!("/proc/{0}/task/{0}/{file}", self.tid))
    }
}

/// Reads a file that can contain the name of a program, which need not be UTF-8.
fn read(path: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}
