//! The system calls of x86-64 that the scheduler handles, and the seccomp filter that sends them to it.

use std::collections::BTreeMap;

use seccompiler::SeccompCmpOp::{Eq, Ne};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule,
    TargetArch,
};

/// The operation of `arch_prctl` that sets the thread pointer.
const ARCH_SET_FS: u64 = 0x1002;
/// The options `SO_RCVTIMEO` and `SO_SNDTIMEO`, each with its old and its new number.
const SOCKET_TIMEOUTS: [u64; 4] = [20, 21, 66, 67];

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
    futex = 202, nanosleep = 35, clock_nanosleep = 230, sched_yield = 24,
    epoll_wait = 232, epoll_pwait = 281, epoll_pwait2 = 441, poll = 7, ppoll = 271, select = 23, pselect6 = 270,
    // Inputs that would differ between runs.
    clock_gettime = 228, gettimeofday = 96, time = 201, getrandom = 318, sched_getaffinity = 204,
    // The first call of a new thread: of Go and of the C library.
    gettid = 186, set_robust_list = 273,
    // Changes to threads and processes.
    clone = 56, clone3 = 435, fork = 57, vfork = 58, arch_prctl = 158,
    exit_group = 231, setsid = 112, setpgid = 109,
    // Signals, which end the waits of other threads.
    kill = 62, tkill = 200, tgkill = 234, rt_sigqueueinfo = 129, rt_tgsigqueueinfo = 297, pidfd_send_signal = 424,
    // Timers and time limits of the kernel.
    alarm = 37, setitimer = 38, timer_settime = 223, timerfd_settime = 286, rt_sigtimedwait = 128,
    semtimedop = 220, mq_timedsend = 242, mq_timedreceive = 243, io_getevents = 208, io_pgetevents = 333,
    recvmmsg = 299, setsockopt = 54,
    // Other ways to wait. Programs fall back to the first ones where a kernel lacks these.
    io_uring_setup = 425, futex_waitv = 449, futex_wait = 455, signalfd = 282, signalfd4 = 289,
}

impl Call {
    /// Returns the conditions under which the scheduler gets the call. Without any, it gets every one.
    fn rules(self) -> Vec<SeccompRule> {
        let int = |index, comparison, value| {
            SeccompCondition::new(index, SeccompCmpArgLen::Dword, comparison, value)
                .expect("a call has six arguments")
        };
        let rules = match self {
            // With a time limit of zero, these do not wait.
            Call::epoll_wait | Call::epoll_pwait => vec![vec![int(3, Ne, 0)]],
            Call::poll => vec![vec![int(2, Ne, 0)]],
            Call::arch_prctl => vec![vec![int(0, Eq, ARCH_SET_FS)]],
            Call::setsockopt => SOCKET_TIMEOUTS
                .map(|option| vec![int(1, Eq, libc::SOL_SOCKET as u64), int(2, Eq, option)])
                .into(),
            _ => Vec::new(),
        };
        rules.into_iter().map(|all| SeccompRule::new(all).expect("a condition")).collect()
    }
}

/// Returns the filter.
pub(crate) fn filter() -> Vec<libc::sock_filter> {
    // `seccompiler` has no action for user notification, so another action stands in for it.
    let stand_in = SeccompAction::Trace(0);
    let rules: BTreeMap<_, _> = Call::ALL.iter().map(|call| (*call as i64, call.rules())).collect();
    let program: BpfProgram =
        SeccompFilter::new(rules, SeccompAction::Allow, stand_in.clone(), TargetArch::x86_64)
            .and_then(TryInto::try_into)
            .expect("the filter is valid");
    let stand_in = ((libc::BPF_RET | libc::BPF_K) as u16, u32::from(stand_in));
    let convert = |seccompiler::sock_filter { code, jt, jf, k }| {
        let k = if (code, k) == stand_in { libc::SECCOMP_RET_USER_NOTIF } else { k };
        libc::sock_filter { code, jt, jf, k }
    };
    program.into_iter().map(convert).collect()
}
