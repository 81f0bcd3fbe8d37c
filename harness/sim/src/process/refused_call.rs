//! Calls that do not work in a simulated program: free threads and child processes, and also sockets
//! and signals unless the run [simulates them](crate::posix).
//!
//! The functions of the C library behind them fail while a process of a run is running. A program can hide
//! such an error or repeat the call forever, so the call also ends the process, with an explanation.
//!
//! A thread is allowed if the program waits for its end (`join`) before it continues: this cannot change the
//! order of anything else.

use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::ffi::c_int;

use crate::model::ids::ProcessId;
use crate::state::hooks::with_libc;
use crate::state::{current, with_state};
use crate::thread::caller::find_caller;
use crate::thread::handoff::on_run_thread;
use crate::thread::role::{Role, is_inside, role, unsimulated};

/// The beginning of tokio's panic message on a runtime without I/O. There is no typed interface.
const NO_IO: &str = "A Tokio 1.x context was found, but IO is disabled";

/// The same for `block_in_place` and for a nested `block_on`.
const NEEDS_THREADS: [&str; 3] = [
    "cannot call `block_in_place`",
    "can call blocking only when running on the multi-threaded",
    "Cannot start a runtime from within a runtime",
];

thread_local! {
    /// Whether [`is_refused`] can be true: a program of this run has made a refused call or started a thread.
    static NEEDS_CHECK: Cell<bool> = const { Cell::new(false) };
    /// The threads that the current task has started and not waited for.
    static THREADS: RefCell<Vec<(libc::pthread_t, Backtrace)>> = const { RefCell::new(Vec::new()) };
}

/// The kind of a call.
#[derive(Clone, Copy)]
pub(crate) enum Call {
    BlockingSocket,
    ClockLoop,
    Command,
    OtherDescriptor,
    Resolver,
    Runtime,
    SharedPort,
    Signal,
    Sleep,
    Socket,
    Thread,
}

impl Call {
    /// Corrects the kind by the functions between the program and the C library: a look-up of a name starts a
    /// thread, for example.
    fn within(self, functions: &str) -> Self {
        let has = |part| functions.contains(part);
        match self {
            _ if is_inside() => self,
            Call::Socket if has("tokio::signal") || has("/src/signal/") => Call::Signal,
            Call::Thread if has("tokio::net") || has("/src/net/") || has("::dns::") => Call::Socket,
            other => other,
        }
    }

    /// Returns the reason why the call does not work, and an alternative.
    fn explanation(self) -> &'static str {
        match self {
            Call::BlockingSocket => {
                "a blocking socket in async code would stop all hosts. Use `tokio::net` or `spawn_blocking`"
            }
            Call::ClockLoop => {
                "it waits in a loop for the clock, which stands still until the code awaits something. quanta \
                 does this to calibrate itself, for crates such as governor and moka. Run this code as a \
                 real process with `Program::function`"
            }
            Call::SharedPort => {
                "UDP sockets cannot share a port. Use one socket, or run this code as a real process with \
                 `Program::function`"
            }
            Call::Command if is_inside() => {
                "an in-process host cannot start programs. Use `Program::run`, or run this code as a real \
                 process with `Program::function`"
            }
            Call::OtherDescriptor => {
                "only the usual calls on TCP and UDP sockets are simulated, not Unix sockets, raw sockets or \
                 pipes. Run this code as a real process with `Program::function`"
            }
            Call::Resolver => {
                "only `getaddrinfo` can look up names. Run this code as a real process with `Program::function`"
            }
            Call::Runtime => {
                "an in-process host has no second runtime and no `block_in_place`, which `#[tokio::main]` and \
                 actix-web need. Run this code as a real process with `Program::function`"
            }
            Call::Thread if is_inside() => {
                "an in-process host can only start a thread that it joins before the next `await`. Run this \
                 code as a real process with `Program::function`"
            }
            Call::Sleep if is_inside() => {
                "`thread::sleep` in async code would stop all hosts. Use `tokio::time::sleep`. If a library \
                 sleeps, call it in `spawn_blocking`, or run this code as a real process with \
                 `Program::function`"
            }
            Call::Command => {
                "there are no other programs. Make the function that starts them a parameter, and replace \
                 it in the test"
            }
            Call::Signal => {
                "there are no signals. Wait for them in `main`, outside of the tested function"
            }
            Call::Sleep => "`thread::sleep` would stop all programs. Use `tokio::time::sleep`",
            Call::Socket => {
                "there are no sockets of the operating system and no name service. Use the client or the \
                 `Env` that the test passes to the program; a `Connector` connects clients of hyper \
                 and tonic"
            }
            Call::Thread => {
                "there are no threads. Call the function directly: virtual time stands still meanwhile. \
                 Instead of `tokio::fs`, use `std::fs`"
            }
        }
    }
}

/// Ends the current process if a panic has this message because of a call that does not work.
pub(crate) fn refuse_panic(message: &str) {
    if message.starts_with(NO_IO) {
        refuse(Call::Socket);
    } else if is_inside() && NEEDS_THREADS.iter().any(|it| message.starts_with(it)) {
        refuse(Call::Runtime);
    }
}

/// Returns whether the current process must end: it has made a call that does not work, or its task has
/// started a thread and not waited for it.
#[inline]
pub(crate) fn is_refused(process: ProcessId) -> bool {
    NEEDS_CHECK.get() && check_refusal(process)
}

/// The part of [`is_refused`] that most runs never reach.
#[cold]
fn check_refusal(process: ProcessId) -> bool {
    if let Some((_, backtrace)) = THREADS.take().into_iter().next() {
        explain(Call::Thread, &backtrace);
    }
    with_state(|state| state.process(process).is_some_and(|it| it.refused_call.is_some()))
        == Some(true)
}

/// Returns whether the caller is a task or a job of a process.
pub(crate) fn is_process() -> bool {
    role() == Role::Job || current::process().is_some()
}

/// Lets the current process end when its task returns. Returns false if the call is allowed, as it is
/// outside of a process.
pub(crate) fn refuse(call: Call) -> bool {
    if is_process() {
        deny(call);
    }
    is_process() || role() == Role::Joined
}

/// Like [`refuse`], for a call that the director cannot make either. Returns the call's error.
pub(crate) fn deny(call: Call) -> c_int {
    let backtrace = Backtrace::force_capture();
    on_run_thread(|| explain(call, &backtrace));
    libc::EPERM
}

/// Records a new thread, which the process has to join before it yields.
pub(crate) fn observe_thread(thread: libc::pthread_t) {
    let backtrace = Backtrace::force_capture();
    on_run_thread(|| {
        NEEDS_CHECK.set(true);
        THREADS.with_borrow_mut(|threads| threads.push((thread, backtrace)));
    });
}

pub(crate) fn observe_join(thread: libc::pthread_t) {
    if is_process() {
        on_run_thread(|| THREADS.with_borrow_mut(|all| all.retain(|(other, _)| *other != thread)));
    }
}

fn explain(call: Call, backtrace: &Backtrace) {
    let (functions, caller) = unsimulated(|| find_caller(&backtrace.to_string()));
    let explanation = call.within(&functions).explanation();
    let text = format!("{caller} does not work in the simulator: {explanation}");
    if with_libc(|layer| layer.refuse_for_director(&text)) == Some(true) {
        return;
    }
    let Some(process) = current::process() else { return };
    NEEDS_CHECK.set(true);
    with_state(|state| {
        if let Some(process) = state.process_mut(process) {
            process.refused_call.get_or_insert(text);
        }
    });
}
