//! The reasons why a program cannot run in virtual time.

use std::io;
use std::time::Duration;

/// The reason why a program cannot start or go on. It prints one sentence.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The kernel lacks a feature or withholds a permission.
    #[error(
        "virtual time needs {feature}, which is not available on this machine ({cause}): {remedy}"
    )]
    Kernel {
        /// The feature.
        feature: &'static str,
        /// The answer of the kernel.
        cause: io::Error,
        /// What the user can do.
        remedy: &'static str,
    },
    /// The command cannot be executed.
    #[error("cannot start `{program}`: {cause}")]
    Start {
        /// The first word of the command.
        program: String,
        /// The reason.
        cause: String,
    },
    /// The program has made a call that would wait in real time.
    #[error(
        "`{program}` calls {call}, which would wait in real time: in virtual time, a program can wait \
         with sleeps, timers, futexes, epoll, poll and select"
    )]
    RealTime {
        /// The name of the process.
        program: String,
        /// The system call.
        call: String,
    },
    /// The program does something that the scheduler cannot follow.
    #[error("`{program}` {action}, which is not supported in virtual time")]
    Unfollowed {
        /// The name of the process.
        program: String,
        /// What it does.
        action: String,
    },
    /// The program does not come to rest.
    #[error(
        "`{program}` has been busy for {} s without waiting, and virtual time passes only while every \
         thread waits",
        time.as_secs()
    )]
    Busy {
        /// The name of the process.
        program: String,
        /// The limit that it has exceeded.
        time: Duration,
    },
    /// Another system call has failed.
    #[error("cannot {action}: {cause}")]
    System {
        /// The purpose of the call.
        action: &'static str,
        /// The answer of the kernel.
        cause: io::Error,
    },
}

/// Adds the purpose of a system call to its error.
pub(crate) trait Context<T> {
    /// Converts the error to [`Error::System`].
    fn to(self, action: &'static str) -> Result<T, Error>;

    /// Converts the error to [`Error::Kernel`].
    fn needs(self, requirement: Requirement) -> Result<T, Error>;
}

impl<T, E: Into<io::Error>> Context<T> for Result<T, E> {
    fn to(self, action: &'static str) -> Result<T, Error> {
        self.map_err(|cause| Error::System { action, cause: cause.into() })
    }

    fn needs(self, Requirement { feature, remedy }: Requirement) -> Result<T, Error> {
        self.map_err(|cause| Error::Kernel { feature, cause: cause.into(), remedy })
    }
}

/// A feature of the kernel, and the way to get it.
#[derive(Clone, Copy)]
pub(crate) struct Requirement {
    feature: &'static str,
    remedy: &'static str,
}

impl Requirement {
    pub const PLATFORM: Self =
        Self { feature: "Linux 5.9 or later on x86-64", remedy: "use a virtual machine" };
    pub const NAMESPACES: Self = Self {
        feature: "user namespaces",
        remedy: "in Docker, add `--security-opt seccomp=unconfined --security-opt \
                 apparmor=unconfined`; on Ubuntu, run `sysctl \
                 kernel.apparmor_restrict_unprivileged_userns=0`; elsewhere, check `sysctl \
                 user.max_user_namespaces kernel.unprivileged_userns_clone`",
    };
    pub const MOUNTS: Self = Self {
        feature: "overlay and bind mounts in a user namespace",
        remedy: "containers need Linux 5.12 or later with the `overlay` module; in Docker, add \
             `--security-opt seccomp=unconfined --security-opt apparmor=unconfined`",
    };
    pub const SECCOMP: Self = Self {
        feature: "a seccomp filter with user notification",
        remedy: "use a kernel with CONFIG_SECCOMP_FILTER, outside of sandboxes that use such a filter \
                 themselves or emulate the kernel (LXD, gVisor, qemu-user)",
    };
    pub const MEMORY: Self = Self {
        feature: "write access to /proc/PID/mem of child processes",
        remedy: "run `sysctl kernel.yama.ptrace_scope=1`, boot with `proc_mem.force_override=always`, \
                 and make the program readable",
    };
    pub const DESCRIPTORS: Self = Self {
        feature: "the pidfd_getfd system call",
        remedy: "in Docker, add `--cap-add SYS_PTRACE`; elsewhere, run `sysctl \
                 kernel.yama.ptrace_scope=1`",
    };
    pub const CLOSE_RANGE: Self = Self {
        feature: "the close_range or unshare system call",
        remedy: "allow one of them in the seccomp profile; in Docker, use the current default profile \
                 with `--cap-add SYS_PTRACE`",
    };
    pub const THREADS: Self =
        Self { feature: "the file `syscall` in /proc/PID/task", remedy: "mount /proc" };
    pub const PTRACE: Self = Self {
        feature: "ptrace access to child processes",
        remedy: "run it without a tracer that follows its children; in Docker, add `--cap-add SYS_PTRACE`",
    };
    pub const TIMERFD: Self = Self {
        feature: "the timerfd ioctl TFD_IOC_SET_TICKS",
        remedy: "use a kernel with CONFIG_CHECKPOINT_RESTORE",
    };
    pub const VDSO: Self = Self { feature: "the vDSO", remedy: "boot without `vdso=0`" };
}
