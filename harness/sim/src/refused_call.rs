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
use std::path::{Path, PathBuf};

use crate::current;
use crate::posix::{self, Role, on_run_thread};
use crate::process_state::ProcessId;
use crate::socket_abi::Errno;
use crate::state::with_state;

/// The beginning of tokio's panic message on a runtime without I/O. There is no typed interface.
const NO_IO: &str = "A Tokio 1.x context was found, but IO is disabled";

/// The same for `block_in_place` and for a nested `block_on`.
const NEEDS_THREADS: [&str; 3] = [
    "cannot call `block_in_place`",
    "can call blocking only when running on the multi-threaded",
    "Cannot start a runtime from within a runtime",
];

/// Without debug information, a function of these crates is not taken for the caller.
const PLUMBING: [&str; 9] =
    ["alloc", "core", "futures_util", "mio", "socket2", "std", "tokio", "send_wrapper", "__rustc"];

/// Parts of the paths of source files that do not belong to the program.
const LIBRARIES: [&str; 4] = ["/rustc/", "/rustlib/", "/registry/src/", "/git/checkouts/"];

/// The source files of this crate.
const OWN_FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/");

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
            _ if posix::is_inside() => self,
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
            Call::Command if posix::is_inside() => {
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
            Call::Thread if posix::is_inside() => {
                "an in-process host can only start a thread that it joins before the next `await`. Run this \
                 code as a real process with `Program::function`"
            }
            Call::Sleep if posix::is_inside() => {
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
    } else if posix::is_inside() && NEEDS_THREADS.iter().any(|it| message.starts_with(it)) {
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
    posix::role() == Role::Job || current::process().is_some()
}

/// Lets the current process end when its task returns. Returns false if the call is allowed, as it is
/// outside of a process.
pub(crate) fn refuse(call: Call) -> bool {
    if is_process() {
        deny(call);
    }
    is_process() || posix::role() == Role::Joined
}

/// Like [`refuse`], for a call that the director cannot make either. Returns the call's error.
pub(crate) fn deny(call: Call) -> Errno {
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

/// `exit` cannot end only the simulated process: it must not return or unwind, and std lets only one thread of
/// a real process call it. So the test ends, but with a reason.
pub(crate) fn explain_exit(status: i32) {
    let (_, caller) = find_caller(&Backtrace::force_capture().to_string());
    let pod = posix::with_system(|system| system.hostname()).flatten();
    let name = pod.or_else(|| on_run_thread(current::machine_name));
    let text = match name.filter(|_| crate::fork::is_run_process()) {
        Some(machine) => format!(
            "{machine} called `process::exit({status})` at {caller}; to let a host exit and restart, run it \
             with `Program::function`\n"
        ),
        None => format!(
            "\nerror: the program under test calls `process::exit({status})` at {caller}, \
             which would end every test in this process. Return an error from the function \
             instead, run it with `Program::function` in `sim()`, or test the executable with `anatomy test`\n"
        ),
    };
    // The test harness captures `eprint!`, and would not live to show it.
    let _ = std::io::Write::write_all(&mut std::io::stderr(), text.as_bytes());
}

fn explain(call: Call, backtrace: &Backtrace) {
    let (functions, caller) = posix::unsimulated(|| find_caller(&backtrace.to_string()));
    let explanation = call.within(&functions).explanation();
    let text = format!("{caller} does not work in the simulator: {explanation}");
    let director = posix::with_system(|system| system.director());
    let Some(process) = current::process().filter(|process| Some(*process) != director) else {
        posix::with_system(|system| system.refuse(text));
        return;
    };
    NEEDS_CHECK.set(true);
    with_state(|state| {
        if let Some(process) = state.process_mut(process) {
            process.refused_call.get_or_insert(text);
        }
    });
}

/// Returns the functions between the C library and the program, and the line of the program. If a task of a
/// library made the call, its function replaces the line.
pub(crate) fn find_caller(backtrace: &str) -> (String, String) {
    let folder = std::env::current_dir().unwrap_or_default();
    let mut lines = backtrace.lines().map(str::trim).peekable();
    let frames = std::iter::from_fn(|| {
        let line = lines.next()?;
        let function = line.split_once(": ").map_or(line, |(_, function)| function);
        let place = lines.next_if(|line| line.starts_with("at ")).map(|line| &line["at ".len()..]);
        // The C library can have debug information too.
        let place = place.filter(|place| place.contains(".rs:"));
        Some((function, place.map(|place| folder.join(place.trim_start_matches("./")))))
    });
    let is_own = |(function, place): &(&str, Option<PathBuf>)| match place {
        Some(place) => place.starts_with(OWN_FILES),
        // Without debug information, an overridden function has only the name that it has in C.
        None => function.contains("harness_sim::") || !function.contains("::"),
    };
    let is_core = |(function, place): &(&str, Option<PathBuf>)| match place {
        Some(place) => place.to_string_lossy().contains("/library/core/"),
        None => function.starts_with("core::"),
    };
    let mut functions = String::new();
    let mut last = "a library";
    let mut first_without_source = None;
    // Skip this crate's frames, and the `core` combinators between them.
    for frame in
        frames.skip_while(|frame| !is_own(frame)).skip_while(|it| is_own(it) || is_core(it))
    {
        let is_end = is_own(&frame);
        let (function, place) = frame;
        let place = place.map(|place| place.to_string_lossy().into_owned()).unwrap_or_default();
        // Tasks of libraries are called by tokio.
        if is_end || function.contains("runtime::task::") || place.contains("/src/runtime/task/") {
            break;
        }
        if !place.is_empty() && !LIBRARIES.iter().any(|library| place.contains(library)) {
            return (functions, describe_line(&place, &folder));
        }
        functions += &format!("{function} {place}\n");
        // Closures and generic functions can have a name without a path.
        if function.contains("::") && !function.starts_with('{') {
            last = function;
            let library =
                function.trim_start_matches(['<', '&']).split("::").next().unwrap_or_default();
            // This leaves out `F as core` in `<F as core::future::IntoFuture>`.
            if place.is_empty() && !library.contains(' ') && !PLUMBING.contains(&library) {
                first_without_source.get_or_insert(function.trim_end_matches("::{{closure}}"));
            }
        }
    }
    (functions, format!("`{}`", first_without_source.unwrap_or(last)))
}

/// Returns a line of source code with its place, for example `/folder/src/lib.rs:12:5`.
fn describe_line(place: &str, folder: &Path) -> String {
    let mut parts = place.rsplitn(3, ':').skip(1);
    let (Some(line), Some(file)) = (parts.next(), parts.next()) else { return place.to_owned() };
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let index = line.parse::<usize>().unwrap_or(1).saturating_sub(1);
    let code = text.lines().nth(index).unwrap_or_default().trim();
    let file = Path::new(file);
    format!("`{code}` ({}:{line})", file.strip_prefix(folder).unwrap_or(file).display())
}
