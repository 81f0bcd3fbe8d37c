//! `ptrace(2)`, with which the scheduler sees threads begin, get signals, return from the kernel and end.
//!
//! Only the thread that has [seized](Tracee::seize) the first process can use the requests.

use std::ffi::{c_int, c_long};
use std::io;

use super::Notification;
use crate::exit::Exit;

// From linux/ptrace.h and asm/ptrace-abi.h. `libc` has some of them only for x86-64.
const GET_REGISTERS: c_int = 12;
const SET_REGISTERS: c_int = 13;
const GET_FLOAT_REGISTERS: c_int = 14;
const GET_SIGNAL_MASK: c_int = 0x420a;
const SET_SIGNAL_MASK: c_int = 0x420b;
const GET_CALL: c_int = 0x420e;
const GET_REGISTER_SET: c_int = 0x4204;
const SET_REGISTER_SET: c_int = 0x4205;
/// `NT_X86_XSTATE`, and more than its size on any processor.
const EXTENDED_REGISTERS: usize = 0x202;
const EXTENDED_SIZE_MAX: usize = 32 * 1024;
const EVENT_STOP: c_int = 128;
const OPTIONS: c_int = libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_EXITKILL;
/// The size of the instruction `syscall`.
const CALL_SIZE: u64 = 2;

/// The registers of x86-64, as `struct user_regs_struct`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
#[repr(C)]
pub(crate) struct Registers {
    others: [u64; 7],
    r10: u64,
    r9: u64,
    r8: u64,
    pub rax: u64,
    pub rcx: u64,
    pub rdx: u64,
    pub rsi: u64,
    pub rdi: u64,
    /// The number of the system call in which the thread has stopped, or -1.
    pub call: u64,
    pub rip: u64,
    code_segment: u64,
    pub flags: u64,
    rest: [u64; 8],
}

impl Registers {
    /// Returns a general register by the number that instructions give it, or 0 for another number.
    pub fn general(self, number: usize) -> u64 {
        let Registers {
            others: [r15, r14, r13, r12, rbp, rbx, r11],
            r10,
            r9,
            r8,
            rax,
            rcx,
            rdx,
            rsi,
            rdi,
            ..
        } = self;
        let all =
            [rax, rcx, rdx, rbx, self.rest[0], rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
        all.get(number).copied().unwrap_or_default()
    }

    /// Returns `rsp` and `rbp`.
    pub fn stack(self) -> [u64; 2] {
        [4, 5].map(|number| self.general(number))
    }

    /// Lets the thread make its system call again.
    pub fn repeat_call(&mut self) {
        (self.rax, self.call, self.rip) = (self.call, u64::MAX, self.rip - CALL_SIZE);
    }

    /// Lets the thread continue at an address, without the call before which it has stopped.
    pub fn jump_to(&mut self, address: u64) {
        (self.call, self.rip) = (u64::MAX, address);
    }

    /// Sets what the next `syscall` instruction does.
    pub fn prepare_call(&mut self, number: u64, arguments: [u64; 6]) {
        self.rax = number;
        [self.rdi, self.rsi, self.rdx, self.r10, self.r8, self.r9] = arguments;
    }
}

/// Why a traced thread has stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stop {
    /// It has ended. The exit is unknown if another scheduler has taken it.
    Ended(Option<Exit>),
    /// It begins a call. The identifier of the notification has no meaning.
    Enters(Notification),
    /// The filter has stopped it before a call.
    Filtered(Notification),
    /// A call has ended with this result.
    Returns(i64),
    /// It has created this thread or process, for whose `exec` it waits or not.
    Created { tid: i32, is_suspended: bool },
    /// It is about to run a new program.
    Executed,
    /// A stop signal has stopped its process.
    Suspended,
    /// It is new, [interrupted](Tracee::interrupt), or has got `SIGCONT`.
    Interrupted,
    /// It is about to handle this signal.
    Signal(i32),
}

/// A traced thread. A request fails only if the thread was killed, which its next [`Stop`] shows.
#[derive(Clone, Copy)]
pub(crate) struct Tracee(pub i32);

impl Tracee {
    /// Traces a process and all that it starts. They are killed when the calling thread ends.
    pub fn seize(self) -> io::Result<()> {
        match self.request(libc::PTRACE_SEIZE as _, 0, OPTIONS as usize) {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// Returns its new stop, if it has one. The parent of a process learns of its end only after this has returned it.
    pub fn poll(self) -> Option<Stop> {
        self.stop(libc::WNOHANG)
    }

    /// Waits for its next stop.
    pub fn wait(self) -> Stop {
        let stop = self.stop(0).unwrap_or(Stop::Ended(None));
        super::forget_stops();
        stop
    }

    /// Lets it go on with a signal, or with 0. If `sees_calls`, it stops when a call begins or ends.
    pub fn resume(self, signal: i32, sees_calls: bool) {
        let request = if sees_calls { libc::PTRACE_SYSCALL } else { libc::PTRACE_CONT };
        self.request(request as _, 0, signal as usize);
    }

    /// Lets it execute one instruction.
    pub fn step(self) -> Stop {
        self.request(libc::PTRACE_SINGLESTEP as _, 0, 0);
        self.wait()
    }

    /// Leaves it [suspended](Stop::Suspended) until it gets `SIGCONT`.
    pub fn listen(self) {
        self.request(libc::PTRACE_LISTEN as _, 0, 0);
    }

    /// Makes it stop soon. A call in which it sleeps ends as for a signal.
    pub fn interrupt(self) {
        self.request(libc::PTRACE_INTERRUPT as _, 0, 0);
    }

    /// Stops tracing a stopped thread. It handles `SIGSTOP` before it runs another instruction.
    pub fn detach_stopped(self) {
        // SAFETY: the arguments are numbers.
        unsafe {
            libc::syscall(libc::SYS_tkill, c_long::from(self.0), c_long::from(libc::SIGSTOP))
        };
        self.request(libc::PTRACE_DETACH as _, 0, 0);
    }

    pub fn registers(self) -> Registers {
        // SAFETY: the request writes one structure of this type.
        unsafe { self.get(GET_REGISTERS, 0, Registers::default()) }
    }

    pub fn set_registers(self, registers: Registers) {
        self.set(SET_REGISTERS, 0, &registers);
    }

    pub fn float_registers(self) -> [u64; 64] {
        // SAFETY: the request writes the 512 bytes of `struct user_fpregs_struct`.
        unsafe { self.get(GET_FLOAT_REGISTERS, 0, [0; 64]) }
    }

    /// Returns all registers that [`Registers`] lacks, such as those of AVX.
    pub fn extended_registers(self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; EXTENDED_SIZE_MAX];
        let length = self.transfer_extended(GET_REGISTER_SET, &mut bytes)?;
        Ok(bytes[..length].to_vec())
    }

    pub fn set_extended_registers(self, bytes: &[u8]) -> io::Result<()> {
        self.transfer_extended(SET_REGISTER_SET, &mut bytes.to_vec()).map(drop)
    }

    fn transfer_extended(self, request: c_int, bytes: &mut [u8]) -> io::Result<usize> {
        let mut vector = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
        // SAFETY: the request reads or writes at most those bytes, and updates their number.
        match unsafe { libc::ptrace(request as _, self.0, EXTENDED_REGISTERS, &raw mut vector) } {
            0 => Ok(vector.iov_len),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// Sets the signals that it blocks, and returns those from before.
    pub fn change_mask(self, change: impl FnOnce(u64) -> u64) -> u64 {
        // SAFETY: the request writes as many bytes as it is told.
        let before = unsafe { self.get(GET_SIGNAL_MASK, size_of::<u64>(), 0) };
        self.set(SET_SIGNAL_MASK, size_of::<u64>(), &change(before));
        before
    }

    /// Returns whether the processor has caused its [signal](Stop::Signal), and no process.
    pub fn has_fault(self) -> bool {
        // SAFETY: the request writes the 128 bytes of a `siginfo_t`, whose third number is the code.
        let information = unsafe { self.get(libc::PTRACE_GETSIGINFO as _, 0, [0_i32; 32]) };
        information[2] > 0
    }

    /// Returns the process that has sent the signal at which it has stopped, as its own namespace numbers it.
    pub fn signal_sender(self) -> i32 {
        // SAFETY: the request writes the 128 bytes of a `siginfo_t`, whose fifth number is the sender.
        let information = unsafe { self.get(libc::PTRACE_GETSIGINFO as _, 0, [0_i32; 32]) };
        information[4]
    }

    pub fn set_signal_sender(self, sender: i32) {
        // SAFETY: as in `signal_sender`.
        let mut information = unsafe { self.get(libc::PTRACE_GETSIGINFO as _, 0, [0_i32; 32]) };
        information[4] = sender;
        self.set(libc::PTRACE_SETSIGINFO as _, 0, &information);
    }

    fn stop(self, options: c_int) -> Option<Stop> {
        let mut status = 0;
        loop {
            // SAFETY: the call writes one `int`.
            match unsafe { libc::waitpid(self.0, &raw mut status, libc::__WALL | options) } {
                0 => return None,
                1.. => break,
                _ if io::Error::last_os_error().kind() == io::ErrorKind::Interrupted => {}
                _ => return Some(Stop::Ended(None)),
            }
        }
        if libc::WIFEXITED(status) {
            return Some(Stop::Ended(Some(Exit::Status(libc::WEXITSTATUS(status)))));
        } else if libc::WIFSIGNALED(status) {
            return Some(Stop::Ended(Some(Exit::Signal(libc::WTERMSIG(status)))));
        }
        Some(match (status >> 16, libc::WSTOPSIG(status)) {
            (0, signal) if signal == libc::SIGTRAP | 0x80 => self.call(),
            (0, signal) => Stop::Signal(signal),
            (libc::PTRACE_EVENT_SECCOMP, _) => self.call(),
            (libc::PTRACE_EVENT_EXEC, _) => Stop::Executed,
            (EVENT_STOP, libc::SIGTRAP) => Stop::Interrupted,
            (EVENT_STOP, _) => Stop::Suspended,
            (event, _) => {
                // SAFETY: the request writes one `long`.
                let tid = unsafe { self.get(libc::PTRACE_GETEVENTMSG as _, 0, 0_u64) };
                Stop::Created { tid: tid as i32, is_suspended: event == libc::PTRACE_EVENT_VFORK }
            }
        })
    }

    fn call(self) -> Stop {
        let words = [0_u64; 10];
        // SAFETY: the request writes at most as many bytes of a `struct ptrace_syscall_info` as it is told.
        let [kind, _, _, first, arguments @ ..] =
            unsafe { self.get(GET_CALL, size_of_val(&words), words) };
        let call = Notification { id: 0, tid: self.0, number: first as i32, arguments };
        match kind as u8 {
            1 => Stop::Enters(call),
            2 => Stop::Returns(first as i64),
            3 => Stop::Filtered(call),
            _ => Stop::Interrupted,
        }
    }

    /// # Safety
    /// The request writes at most one `T`, for which any bytes are valid.
    unsafe fn get<T>(self, request: c_int, size: usize, mut value: T) -> T {
        // SAFETY: the caller's promise.
        unsafe { libc::ptrace(request as _, self.0, size, &raw mut value) };
        value
    }

    fn set<T>(self, request: c_int, size: usize, value: &T) {
        // SAFETY: these requests only read from this process.
        unsafe { libc::ptrace(request as _, self.0, size, std::ptr::from_ref(value)) };
    }

    fn request(self, request: c_int, first: usize, second: usize) -> c_long {
        // SAFETY: none of these requests takes an address in this process.
        unsafe { libc::ptrace(request as _, self.0, first, second) }
    }
}
