//! The system calls of x86-64 that the scheduler handles, and the seccomp filter that sends them to it.

use std::collections::BTreeMap;

use seccompiler::SeccompCmpOp::{Eq, MaskedEq, Ne};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule,
    TargetArch,
};

const RETURN: u16 = (libc::BPF_RET | libc::BPF_K) as u16;
/// The operation of `arch_prctl` that sets the thread pointer.
const ARCH_SET_FS: u64 = 0x1002;
/// The options `SO_RCVTIMEO` and `SO_SNDTIMEO`, each with its old and its new number.
pub(crate) const RECEIVE_TIMEOUTS: [i32; 2] = [20, 66];
pub(crate) const SEND_TIMEOUTS: [i32; 2] = [21, 67];
/// An `open` without any of these flags can be one of `/dev/urandom` for reading.
pub(crate) const NOT_READING: i32 =
    libc::O_ACCMODE | libc::O_CREAT | libc::O_DIRECTORY | libc::O_PATH;
/// The commands of `fcntl` for locks of files.
const LOCK_COMMANDS: [i32; 6] = [
    libc::F_GETLK,
    libc::F_SETLK,
    libc::F_SETLKW,
    libc::F_OFD_GETLK,
    libc::F_OFD_SETLK,
    libc::F_OFD_SETLKW,
];
/// The requests of `ioctl` that `netdevice(7)` lists, without their last four bits.
const DEVICE_REQUESTS: [u64; 3] = [0x8910, 0x8920, 0x8930];
/// `TIOCSWINSZ`, after which a terminal sends `SIGWINCH`.
pub(crate) const RESIZE: u64 = 0x5414;

/// What a program has that makes further calls matter.
#[derive(Clone, Copy)]
pub(crate) struct Equipment {
    pub has_own_address: bool,
    pub has_disk: bool,
    pub has_points: bool,
    pub has_users: bool,
}

macro_rules! calls {
    ($($name:ident = $number:literal,)*) => {
        /// A system call, with the name that it has in C.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[allow(non_camel_case_types, reason = "messages print these names")]
        pub(crate) enum Call {
            $($name = $number,)*
        }

        impl Call {
            const ALL: &[Call] = &[$(Call::$name,)*];

            pub fn from_number(number: i32) -> Option<Call> {
                match number {
                    $($number => Some(Call::$name),)*
                    _ => None,
                }
            }
        }
    };
}

// From arch/x86/entry/syscalls/syscall_64.tbl. `libc` has these numbers only when it is built for x86-64.
calls! {
    // Waits.
    futex = 202, nanosleep = 35, clock_nanosleep = 230, sched_yield = 24, restart_syscall = 219,
    epoll_wait = 232, epoll_pwait = 281, epoll_pwait2 = 441, poll = 7, ppoll = 271, select = 23, pselect6 = 270,
    // Inputs that would differ between runs.
    clock_gettime = 228, gettimeofday = 96, time = 201, getrandom = 318, sched_getaffinity = 204,
    open = 2, openat = 257, utimensat = 280, times = 100, getrusage = 98, sysinfo = 99, adjtimex = 159,
    clock_adjtime = 305, getcpu = 309, rseq = 334, sched_setaffinity = 203,
    getrlimit = 97, setrlimit = 160, prlimit64 = 302,
    stat = 4, fstat = 5, lstat = 6, newfstatat = 262, statx = 332, statfs = 137, fstatfs = 138,
    // Reads, and other calls that can block in the kernel.
    read = 0, readv = 19, wait4 = 61, waitid = 247, pause = 34, rt_sigsuspend = 130,
    flock = 73, fcntl = 72, semop = 65, msgsnd = 69, msgrcv = 70,
    // Changes to threads and processes. Every program calls `arch_prctl` before it reads a clock.
    arch_prctl = 158, exit = 60, prctl = 157, ptrace = 101,
    // Signals, which end the waits of other threads.
    kill = 62, tkill = 200, tgkill = 234, rt_sigqueueinfo = 129, rt_tgsigqueueinfo = 297, pidfd_send_signal = 424,
    // Signals that a thread waits for.
    rt_sigtimedwait = 128, signalfd = 282, signalfd4 = 289,
    // Timers.
    alarm = 37, getitimer = 36, setitimer = 38, timerfd_settime = 286, timerfd_gettime = 287,
    timer_create = 222, timer_settime = 223, timer_gettime = 224, timer_getoverrun = 225, timer_delete = 226,
    // Time limits that would run in real time.
    semtimedop = 220, mq_timedsend = 242, mq_timedreceive = 243, recvmmsg = 299,
    // Asynchronous file I/O.
    io_destroy = 207, io_getevents = 208, io_submit = 209, io_pgetevents = 333,
    // Other ways to wait. Programs fall back to the first ones where a kernel lacks these.
    io_uring_setup = 425, futex_waitv = 449, futex_wait = 455,
    // Owners of files and groups, in a container.
    chown = 92, fchown = 93, lchown = 94, fchownat = 260, getgroups = 115,
    // Users and groups, in a container that starts as root.
    getuid = 102, geteuid = 107, getresuid = 118, setuid = 105, setreuid = 113, setresuid = 117, setfsuid = 122,
    getgid = 104, getegid = 108, getresgid = 120, setgid = 106, setregid = 114, setresgid = 119, setfsgid = 123,
    setgroups = 116,
    // Changes to the files of a disk.
    write = 1, pwrite64 = 18, writev = 20, pwritev = 296, pwritev2 = 328, sendfile = 40, splice = 275,
    copy_file_range = 326, fallocate = 285, ftruncate = 77, truncate = 76, mmap = 9,
    creat = 85, openat2 = 437, mkdir = 83, mkdirat = 258, link = 86, linkat = 265, symlink = 88, symlinkat = 266,
    unlink = 87, unlinkat = 263, rmdir = 84, rename = 82, renameat = 264, renameat2 = 316,
    fsync = 74, fdatasync = 75, sync = 162, syncfs = 306, msync = 26,
    // Linux has none of these: the entry of a function of Go, a number of readings of the clock, and a number of locks.
    point = 1000, tick = 1001, locks = 1002,
    // Sockets.
    setsockopt = 54, getsockopt = 55, socket = 41, bind = 49, listen = 50, accept = 43, accept4 = 288, connect = 42,
    getsockname = 51, getpeername = 52, sendto = 44, recvfrom = 45, sendmsg = 46, recvmsg = 47, ioctl = 16,
    sendmmsg = 307,
    // What a snapshot has to know, or its copy to answer.
    getppid = 110, inotify_add_watch = 254, mq_open = 240,
    // The links from /proc to sockets.
    readlink = 89, readlinkat = 267,
}

impl Call {
    pub fn is_about_sockets(self) -> bool {
        use Call::*;
        matches!(
            self,
            setsockopt | getsockopt | socket | bind | listen | accept | accept4 | connect
        ) || matches!(
            self,
            getsockname | getpeername | sendto | recvfrom | sendmsg | recvmsg | sendmmsg | ioctl
        )
    }

    /// Returns whether the call matters only to a program with a disk.
    pub fn is_about_files(self) -> bool {
        use Call::*;
        let content =
            [write, pwrite64, writev, pwritev, pwritev2, sendfile, splice, copy_file_range];
        let others = [fallocate, ftruncate, truncate, mmap, creat, openat2];
        let names = [mkdir, mkdirat, link, linkat, symlink, symlinkat, unlink, unlinkat, rmdir];
        let last = [rename, renameat, renameat2, fsync, fdatasync, sync, syncfs, msync];
        [&content[..], &others, &names, &last].iter().any(|calls| calls.contains(&self))
    }

    pub fn is_about_users(self) -> bool {
        use Call::*;
        matches!(
            self,
            getuid | geteuid | getresuid | setuid | setreuid | setresuid | setfsuid | setgroups
        ) || matches!(self, getgid | getegid | getresgid | setgid | setregid | setresgid | setfsgid)
    }

    /// Returns whether the call can give another thread a signal.
    pub fn sends_signal(self) -> bool {
        use Call::*;
        matches!(
            self,
            kill | tkill | tgkill | rt_sigqueueinfo | rt_tgsigqueueinfo | pidfd_send_signal
        )
    }

    pub fn receives(self) -> bool {
        use Call::*;
        matches!(self, read | readv | recvfrom | recvmsg | recvmmsg | accept | accept4)
    }

    pub fn sends(self) -> bool {
        use Call::*;
        matches!(self, write | writev | sendto | sendmsg | sendfile)
    }

    /// Returns whether a thread can be [stalled](crate::stalls) before it. Before a wait, that would change little.
    pub fn is_point(self) -> bool {
        use Call::*;
        self.receives()
            || self.sends()
            || self.is_about_files()
            || matches!(
                self,
                open | openat | stat | lstat | newfstatat | statx | connect | flock | fcntl
            )
    }

    /// Returns which argument of such a call is its first path.
    pub fn path_argument(self) -> Option<usize> {
        use Call::*;
        match self {
            open | creat | stat | lstat | truncate | mkdir | rmdir | link | symlink | unlink
            | rename => Some(0),
            openat | openat2 | newfstatat | statx | mkdirat | linkat | unlinkat | renameat
            | renameat2 => Some(1),
            _ => None,
        }
    }

    /// Returns whether the call changes the time of a file in another way than [`Call::sends`].
    fn changes_time(self) -> bool {
        use Call::*;
        matches!(
            self,
            pwrite64 | pwritev | ftruncate | truncate | creat | mkdir | mkdirat | link | linkat
        ) || matches!(self, unlink | unlinkat | rmdir | rename | renameat | renameat2)
    }

    /// Returns whether the filter stops the thread for `ptrace`, so that we can see the end of the call.
    fn is_followed(self) -> bool {
        use Call::*;
        self.sends_signal()
            || matches!(self, statfs | fstatfs)
            || matches!(self, wait4 | waitid | pause | rt_sigsuspend | exit)
    }

    /// Returns the conditions under which the scheduler gets the call, or `None` if it never does. Without any, it gets
    /// every one.
    fn rules(self, equipment: Equipment) -> Option<Vec<SeccompRule>> {
        let Equipment { has_own_address, has_disk, has_points, has_users } = equipment;
        let condition = |index, size, comparison, value| {
            SeccompCondition::new(index, size, comparison, value).expect("a call has six arguments")
        };
        let int =
            |index, comparison, value| condition(index, SeccompCmpArgLen::Dword, comparison, value);
        let rules = match self {
            Call::epoll_wait | Call::epoll_pwait if has_points => Vec::new(),
            // With a time limit of zero, these do not wait, and Go calls them often.
            Call::epoll_wait | Call::epoll_pwait => vec![vec![int(3, Ne, 0)]],
            // A helper ends with another status, before it has a tracer.
            Call::exit => vec![vec![int(0, Eq, 0)]],
            Call::fcntl => LOCK_COMMANDS.map(|it| vec![int(1, Eq, it as u64)]).into(),
            _ if self.receives() || self.sends() || self.changes_time() => Vec::new(),
            Call::arch_prctl => vec![vec![int(0, Eq, ARCH_SET_FS)]],
            Call::prctl => vec![vec![int(0, Eq, libc::PR_SET_DUMPABLE as u64), int(1, Eq, 0)]],
            Call::splice if has_own_address => Vec::new(),
            _ if self.is_about_files() && !has_disk => return None,
            _ if self.is_about_users() && !has_users => return None,
            Call::mmap => {
                let (writable, shared) = (libc::PROT_WRITE as u64, libc::MAP_SHARED as u64);
                let sharing = MaskedEq(shared | libc::MAP_ANONYMOUS as u64);
                vec![vec![int(2, MaskedEq(writable), writable), int(3, sharing, shared)]]
            }
            Call::setsockopt | Call::getsockopt if !has_own_address => {
                let options = RECEIVE_TIMEOUTS.into_iter().chain(SEND_TIMEOUTS);
                options
                    .map(|it| vec![int(1, Eq, libc::SOL_SOCKET as u64), int(2, Eq, it as u64)])
                    .collect()
            }
            _ if self.is_about_sockets() && !has_own_address => return None,
            Call::chown | Call::fchown | Call::lchown | Call::fchownat | Call::getgroups
                if !has_own_address =>
            {
                return None;
            }
            Call::readlink | Call::readlinkat if !has_own_address => return None,
            Call::getppid | Call::inotify_add_watch | Call::mq_open if !has_disk => return None,
            Call::socket => [libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK]
                .map(|it| vec![int(0, Eq, it as u64)])
                .into(),
            Call::ioctl => {
                let devices = DEVICE_REQUESTS.map(|it| vec![int(1, MaskedEq(0xffff_fff0), it)]);
                devices.into_iter().chain([vec![int(1, Eq, RESIZE)]]).collect()
            }
            _ => Vec::new(),
        };
        Some(rules.into_iter().map(|all| SeccompRule::new(all).expect("a condition")).collect())
    }
}

/// Returns the filter.
pub(crate) fn filter(equipment: Equipment) -> Vec<libc::sock_filter> {
    // `seccompiler` compiles one action for each program, and has none for user notification.
    let compile = |is_followed, action| {
        let calls = Call::ALL.iter().filter(|call| call.is_followed() == is_followed);
        let rules: BTreeMap<_, _> =
            calls.filter_map(|call| Some((*call as i64, call.rules(equipment)?))).collect();
        let program: BpfProgram = SeccompFilter::new(
            rules,
            SeccompAction::Allow,
            SeccompAction::Trap,
            TargetArch::x86_64,
        )
        .and_then(TryInto::try_into)
        .expect("the filter is valid");
        let convert = |seccompiler::sock_filter { code, jt, jf, k }| {
            let k = if (code, k) == (RETURN, libc::SECCOMP_RET_TRAP) { action } else { k };
            libc::sock_filter { code, jt, jf, k }
        };
        Vec::from_iter(program.into_iter().map(convert))
    };
    // The second program decides what the first one allows.
    let mut filter = compile(true, libc::SECCOMP_RET_TRACE);
    for (left, instruction) in (0..).zip(filter.iter_mut().rev()) {
        if (instruction.code, instruction.k) == (RETURN, libc::SECCOMP_RET_ALLOW) {
            (instruction.code, instruction.k) = ((libc::BPF_JMP | libc::BPF_JA) as u16, left);
        }
    }
    filter.extend(compile(false, libc::SECCOMP_RET_USER_NOTIF));
    filter
}
