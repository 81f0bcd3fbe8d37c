//! Writes each system call with its answer to a file, so that two runs can be compared.
//!
//! A line has four fields between tabs: the wall time in nanoseconds, the machine and thread, the call, and the answer.
//! Addresses, inodes and devices are left out, because they can differ without an effect.

use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Write};

use syscalls::x86_64::Sysno;

use super::Scheduler;
use crate::process::Process;

/// The variable with the path of the file.
pub(crate) const VARIABLE: &str = "ANATOMY_CALLS";
/// The bytes of an answer that a line shows. A hash stands for the rest.
const SHOWN_MAX: usize = 2048;
/// The results with which the kernel repeats a call.
const RESTARTS: std::ops::RangeInclusive<i64> = -516..=-512;

pub(crate) struct Journal(File);

impl Journal {
    /// Opens the file, if the variable names one. All programs of this process append to it.
    pub fn open() -> io::Result<Option<Self>> {
        let open = |path| File::options().append(true).create(true).open(path);
        std::env::var_os(VARIABLE).map(|path| open(path).map(Journal)).transpose()
    }
}

impl Scheduler {
    /// Records the end of a call.
    pub(super) fn record_call(&mut self, index: usize, result: i64) {
        let call = self.threads[index].entered.take().filter(|_| !RESTARTS.contains(&result));
        let (Some(call), Some(Journal(file))) = (call, &self.settings.journal) else { return };
        let Some(name) = Sysno::new(call.number as usize) else { return };
        let (thread, process) = (&self.threads[index], self.process(index));
        let line = format!(
            "{}\t{}, thread {} ({})\t{}({})\t{}\n",
            self.clock.wall.as_nanos(),
            self.settings.shared.hostname,
            thread.number,
            process.name().escape_debug(),
            name.name(),
            subject(process, name, call.arguments),
            answer(process, name, call.arguments, result),
        );
        // A file that lacks lines shows a difference where they are missing.
        let _ = (&*file).write_all(line.as_bytes());
    }
}

/// Returns the path or the descriptor of a call.
fn subject(process: &Process, call: Sysno, [first, second, ..]: [u64; 6]) -> String {
    use Sysno::*;
    let path = |address| process.read_path(address).map_or_default(|it| format!("{it:?}"));
    match call {
        open | stat | lstat | access | statfs | readlink | mkdir | unlink | rename | chdir => {
            path(first)
        }
        openat | newfstatat | statx | faccessat | readlinkat | mkdirat | unlinkat | renameat => {
            path(second)
        }
        read | pread64 | readv => match process.descriptor_path(first as i32) {
            Some(path) if !path.contains('[') => format!("{first} {path:?}"),
            _ => first.to_string(),
        },
        write | pwrite64 | writev | recvfrom | recvmsg | sendto | sendmsg | close | fstat
        | fsync | ioctl => first.to_string(),
        _ => String::new(),
    }
}

/// Returns the result of a call, with the bytes that it has moved.
fn answer(process: &Process, call: Sysno, arguments: [u64; 6], result: i64) -> String {
    use Sysno::*;
    let [first, second, third, _, fifth, _] = arguments;
    let file = |address: u64, [size, modified]: [usize; 2]| {
        let words: [u64; 16] = process.read_words(address).unwrap_or_default();
        format!(
            "0, size {}, modified at {}.{:09}",
            words[size],
            words[modified],
            words[modified + 1]
        )
    };
    let address = match call {
        _ if (-4095..0).contains(&result) => {
            return io::Error::from_raw_os_error(-result as i32).to_string();
        }
        stat | lstat | fstat => return file(second, [6, 11]),
        newfstatat => return file(third, [6, 11]),
        statx => return file(fifth, [5, 14]),
        read | pread64 | recvfrom | write | pwrite64 | sendto => second,
        getrandom => first,
        // This is the register from before the signal.
        rt_sigreturn => return String::new(),
        _ => return result.to_string(),
    };
    let (mut bytes, mut hasher) = (vec![0; result as usize], DefaultHasher::new());
    let _ = process.read(address, &mut bytes);
    let (shown, rest) = bytes.split_at(bytes.len().min(SHOWN_MAX));
    hasher.write(rest);
    let rest = if rest.is_empty() {
        String::new()
    } else {
        format!(" and more, with the hash {:016x}", hasher.finish())
    };
    format!("{result} bytes, \"{}\"{rest}", shown.escape_ascii())
}
