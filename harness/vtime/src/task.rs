//! A thread of a child as /proc shows it. It can end at any moment.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use rustix::io::Errno;
use rustix::time::{ClockId, clock_gettime};

/// A thread in /proc.
pub(crate) struct Task {
    pub tid: i32,
    status: File,
}

/// The state of a thread.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Status {
    /// The letter of `ps`.
    pub state: char,
    pub pid: i32,
    /// Its number in its own namespace.
    pub number: i32,
    /// How often it has left its core. If the number is the same later, the thread has not run in between.
    pub switches: u64,
    /// The signals that wait for it or its process.
    pub pending: u64,
    pub blocked: u64,
    /// The signals that its process ignores, and those for which it has a handler.
    pub ignored: u64,
    pub caught: u64,
    /// Whether it is ending, and has given up its memory.
    pub is_exiting: bool,
}

impl Task {
    /// Returns `None` if the thread has ended.
    pub fn open(tid: i32) -> Option<Self> {
        Some(Task { tid, status: File::open(format!("/proc/{tid}/task/{tid}/status")).ok()? })
    }

    /// Returns only [`Status::state`], which costs less. It follows the name, in which a line feed is escaped.
    pub fn state(&self) -> Option<char> {
        const FIELD: &[u8] = b"\nState:\t";
        let mut text = [0; 256];
        let length = self.status.read_at(&mut text, 0).ok()?;
        let start = text[..length].windows(FIELD.len()).position(|it| it == FIELD)?;
        text[..length].get(start + FIELD.len()).copied().map(char::from)
    }

    /// Returns `None` if the thread has ended.
    pub fn status(&self) -> Option<Status> {
        let mut text = [0; 8192];
        let length = self.status.read_at(&mut text, 0).ok()?;
        let mut status = Status { state: 'X', is_exiting: true, ..Status::default() };
        let text = String::from_utf8_lossy(&text[..length]);
        for (name, value) in text.lines().filter_map(|line| line.split_once(':')) {
            let value = value.trim_ascii_start();
            match name {
                "State" => status.state = value.chars().next()?,
                "VmSize" => status.is_exiting = false,
                "Tgid" => status.pid = value.parse().ok()?,
                "SigPnd" | "ShdPnd" => status.pending |= u64::from_str_radix(value, 16).ok()?,
                "NSpid" => status.number = value.split_whitespace().last()?.parse().ok()?,
                "SigIgn" => status.ignored = u64::from_str_radix(value, 16).ok()?,
                "SigCgt" => status.caught = u64::from_str_radix(value, 16).ok()?,
                "SigBlk" => status.blocked = u64::from_str_radix(value, 16).ok()?,
                "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => {
                    status.switches += value.parse::<u64>().ok()?;
                }
                _ => {}
            }
        }
        Some(status)
    }

    /// Returns whether the thread has left its core. The state alone does not tell: a thread shows `S` already while it
    /// checks whether it has to sleep.
    pub fn is_asleep(&self) -> io::Result<bool> {
        Ok(!self.read("syscall")?.starts_with("running"))
    }

    /// Returns whether nothing has woken the thread since it had the status `before`.
    pub fn has_slept_since(&self, before: Status) -> bool {
        has_slept_since(before, || self.status(), || self.is_asleep().unwrap_or(false))
    }

    /// Returns its CPU time and the number of its page faults.
    pub fn usage(&self) -> (Duration, u64) {
        let stat = self.read("stat").unwrap_or_default();
        (ticks(fields(&stat, 14..=15)), fields(&stat, 10..=10) + fields(&stat, 12..=12))
    }

    /// Returns whether it has begun to exit, or is gone.
    pub fn is_exiting(&self) -> bool {
        let is_set = |stat: String| fields(&stat, 9..=9) & libc::PF_EXITING as u64 != 0;
        self.read("stat").map_or(true, is_set)
    }

    /// Returns a path that is relative to the descriptor of a folder, as the thread would name it from its root.
    pub fn absolute(&self, folder: i32, path: &Path) -> Option<PathBuf> {
        let base = match folder {
            _ if path.is_absolute() => return Some(path.to_owned()),
            libc::AT_FDCWD => format!("/proc/{}/cwd", self.tid),
            _ => format!("/proc/{}/fd/{folder}", self.tid),
        };
        Some(fs::read_link(base).ok()?.join(path))
    }

    /// Finds a file by such a path.
    pub fn look_up(&self, path: &Path) -> Option<OwnedFd> {
        self.open_path(path, OFlags::empty())
    }

    /// The same with further flags.
    pub fn open_path(&self, path: &Path, more: OFlags) -> Option<OwnedFd> {
        let (flags, mode) = (OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
        let root = rustix::fs::open(format!("/proc/{}/root", self.tid), flags, mode).ok()?;
        // The kernel gives up if anything on the machine is renamed or mounted during a look-up with `..`.
        let attempts = std::iter::repeat_with(|| {
            openat2(root.as_fd(), path, flags | more, mode, ResolveFlags::IN_ROOT)
        });
        attempts.take(1000).find(|it| !matches!(it, Err(Errno::AGAIN)))?.ok()
    }

    fn read(&self, file: &str) -> io::Result<String> {
        read(&format!("/proc/{0}/task/{0}/{file}", self.tid))
    }
}

/// No single reading tells whether a thread has woken. While it waits for an idle core to take it, it shows `R`, but
/// is still in its call. Once it runs, it can show `S` again before it has left the core.
fn has_slept_since(
    before: Status,
    status: impl Fn() -> Option<Status>,
    is_in_call: impl Fn() -> bool,
) -> bool {
    let is_same =
        || status().is_some_and(|it| (it.state, it.switches) == (before.state, before.switches));
    is_same() && is_in_call() && is_same()
}

/// Returns the real time since the start of this process, or a little more.
pub(crate) fn age_of_this_process() -> Duration {
    let start = ticks(fields(&read("/proc/self/stat").unwrap_or_default(), 22..=22));
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default().saturating_sub(start)
}

/// Returns the sum of some fields of a file `stat`, by their numbers in proc_pid_stat(5).
pub(crate) fn fields(stat: &str, numbers: std::ops::RangeInclusive<usize>) -> u64 {
    // The second one is the name, in parentheses.
    let fields = (3..).zip(stat.rsplit(')').next().unwrap_or_default().split_whitespace());
    fields
        .filter(|(number, _)| numbers.contains(number))
        .filter_map(|(_, it)| it.parse::<u64>().ok())
        .sum()
}

pub(crate) fn ticks(count: u64) -> Duration {
    Duration::from_millis(count * 1000 / rustix::param::clock_ticks_per_second())
}

/// Reads a file that can contain the name of a program, which need not be UTF-8.
pub(crate) fn read(path: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// The state, the switches and whether /proc shows a call, from a wake-up to the next sleep.
    const PHASES: [(char, u64, bool); 4] =
        [('R', 7, true), ('R', 7, false), ('S', 7, false), ('S', 8, true)];

    fn status((state, switches, _): (char, u64, bool)) -> Status {
        Status { state, switches, ..Status::default() }
    }

    #[test]
    fn woken_thread_is_seen_in_whichever_phases_the_readings_fall() {
        let before = status(('S', 7, true));
        assert!(has_slept_since(before, || Some(before), || true));
        for number in 0..PHASES.len().pow(3) {
            let mut phases = [0, 1, 2].map(|it| number / PHASES.len().pow(it) % PHASES.len());
            phases.sort_unstable();
            let count = Cell::new(0);
            let read = || PHASES[phases[count.replace(count.get() + 1)]];
            assert!(!has_slept_since(before, || Some(status(read())), || read().2), "{phases:?}");
        }
    }
}
