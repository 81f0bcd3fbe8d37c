//! Resource limits that do not depend on the caller's.
//!
//! A program starts with fixed limits, and reads back only what it has set. The kernel enforces these values, capped at
//! our own hard limits, which an unprivileged process cannot raise.

use std::fmt::Write;

use rustix::io::Errno;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

const UNLIMITED: u64 = u64::MAX;

/// Each resource with its initial soft and hard limit, and its name and unit in `/proc/PID/limits`, by `RLIMIT_*` number.
const RESOURCES: [(Resource, [u64; 2], &str, &str); 16] = [
    (Resource::Cpu, [UNLIMITED; 2], "cpu time", "seconds"),
    (Resource::Fsize, [UNLIMITED; 2], "file size", "bytes"),
    (Resource::Data, [UNLIMITED; 2], "data size", "bytes"),
    (Resource::Stack, [8 << 20, UNLIMITED], "stack size", "bytes"),
    (Resource::Core, [0, UNLIMITED], "core file size", "bytes"),
    (Resource::Rss, [UNLIMITED; 2], "resident set", "bytes"),
    (Resource::Nproc, [UNLIMITED; 2], "processes", "processes"),
    (Resource::Nofile, [1 << 16, 1 << 20], "open files", "files"),
    (Resource::Memlock, [8 << 20, UNLIMITED], "locked memory", "bytes"),
    (Resource::As, [UNLIMITED; 2], "address space", "bytes"),
    (Resource::Locks, [UNLIMITED; 2], "file locks", "locks"),
    (Resource::Sigpending, [1 << 16; 2], "pending signals", "signals"),
    (Resource::Msgqueue, [819_200; 2], "msgqueue size", "bytes"),
    (Resource::Nice, [0; 2], "nice priority", ""),
    (Resource::Rtprio, [0; 2], "realtime priority", ""),
    (Resource::Rttime, [UNLIMITED; 2], "realtime timeout", "us"),
];

/// The soft and hard limits that one process sees.
#[derive(Clone)]
pub(crate) struct Limits([[u64; 2]; RESOURCES.len()]);

impl Default for Limits {
    fn default() -> Self {
        Limits(RESOURCES.map(|(_, initial, ..)| initial))
    }
}

impl Limits {
    pub fn get(&self, resource: usize) -> Result<[u64; 2], Errno> {
        self.0.get(resource).copied().ok_or(Errno::INVAL)
    }

    /// Changes a limit of process `pid`, as `setrlimit` does without privileges.
    pub fn set(&mut self, pid: i32, resource: usize, [soft, hard]: [u64; 2]) -> Result<(), Errno> {
        if soft > hard {
            return Err(Errno::INVAL);
        } else if hard > self.get(resource)?[1] {
            return Err(Errno::PERM);
        }
        enforce(Pid::from_raw(pid), RESOURCES[resource].0, [soft, hard])?;
        self.0[resource] = [soft, hard];
        Ok(())
    }

    /// Returns the limit that the kernel enforces, if it is lower than the one that the process sees.
    pub fn hidden_cap(&self, resource: Resource) -> Option<u64> {
        getrlimit(resource).maximum.filter(|cap| *cap < self.0[resource as usize][0])
    }

    /// Returns the text of `/proc/PID/limits`.
    pub fn table(&self) -> String {
        let mut text =
            format!("{:26}{:21}{:21}{:10}\n", "Limit", "Soft Limit", "Hard Limit", "Units");
        for ((.., name, unit), limits) in RESOURCES.iter().zip(self.0) {
            let [soft, hard] = limits
                .map(|it| if it == UNLIMITED { "unlimited".to_owned() } else { it.to_string() });
            let width = if unit.is_empty() { 0 } else { 10 };
            let _ = writeln!(text, "Max {name:22}{soft:21}{hard:21}{unit:width$}");
        }
        text
    }
}

/// Gives the calling process the initial limits. It only makes system calls, so it can run between `clone` and `execve`.
pub(crate) fn enforce_initial() -> Result<(), Errno> {
    RESOURCES.iter().try_for_each(|(resource, initial, ..)| enforce(None, *resource, *initial))
}

fn enforce(pid: Option<Pid>, resource: Resource, limits: [u64; 2]) -> Result<(), Errno> {
    let cap = getrlimit(resource).maximum.unwrap_or(UNLIMITED);
    let [current, maximum] = limits.map(|it| Some(it.min(cap)));
    prlimit(pid, resource, Rlimit { current, maximum }).map(drop)
}

#[test]
fn table_has_the_layout_of_linux() {
    let own = RESOURCES.map(|(resource, ..)| getrlimit(resource));
    let own = Limits(own.map(|it| [it.current, it.maximum].map(|it| it.unwrap_or(UNLIMITED))));
    assert_eq!(own.table(), std::fs::read_to_string("/proc/self/limits").unwrap());
}
