//! Calls that do not work in a simulated program: threads, sockets of the operating system, signals.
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
use crate::process_state::ProcessId;
use crate::state::with_state;

/// The beginning of tokio's panic message on a runtime without I/O. There is no typed interface.
const NO_IO: &str = "A Tokio 1.x context was found, but IO is disabled";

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
enum Call {
    Command,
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
            Call::Socket if has("tokio::signal") || has("/src/signal/") => Call::Signal,
            Call::Thread if has("tokio::net") || has("/src/net/") || has("::dns::") => Call::Socket,
            other => other,
        }
    }

    /// Returns the reason why the call does not work, and an alternative.
    fn explanation(self) -> &'static str {
        match self {
            Call::Command => {
                "there are no other programs. Make the function that starts them a parameter, and replace \
                 it in the test"
            }
            Call::Signal => {
                "there are no signals. Wait for them in `main`, outside of the tested function"
            }
            Call::Sleep => "it would stop all programs. Use `tokio::time::sleep`",
            Call::Socket => {
                "there are no sockets of the operating system and no name service. Use the client or the \
                 `Env` that the test passes to the program; `anatomy::Connector` connects clients of hyper \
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

/// Lets the current process end when its task returns. Returns false outside of a process.
fn refuse(call: Call) -> bool {
    let is_process = current::process().is_some();
    if is_process {
        explain(call, &Backtrace::force_capture());
    }
    is_process
}

fn explain(call: Call, backtrace: &Backtrace) {
    let Some(process) = current::process() else { return };
    NEEDS_CHECK.set(true);
    let (functions, caller) = find_caller(&backtrace.to_string());
    let explanation = call.within(&functions).explanation();
    let text = format!("{caller} does not work in the simulator: {explanation}");
    with_state(|state| {
        if let Some(process) = state.process_mut(process) {
            process.refused_call.get_or_insert(text);
        }
    });
}

/// Returns the functions between the C library and the program, and the line of the program. If a task of a
/// library made the call, its function replaces the line.
fn find_caller(backtrace: &str) -> (String, String) {
    let folder = std::env::current_dir().unwrap_or_default();
    let mut lines = backtrace.lines().map(str::trim).peekable();
    let frames = std::iter::from_fn(|| {
        let line = lines.next()?;
        let function = line.split_once(": ").map_or(line, |(_, function)| function);
        let place = lines.next_if(|line| line.starts_with("at ")).map(|line| &line["at ".len()..]);
        Some((function, place.map(|place| folder.join(place.trim_start_matches("./")))))
    });
    let is_own = |(function, place): &(&str, Option<PathBuf>)| match place {
        Some(place) => place.starts_with(OWN_FILES),
        // Without debug information, an overridden function has only the name that it has in C.
        None => function.contains("harness_sim::") || !function.contains("::"),
    };
    let mut functions = String::new();
    let mut last = "a library";
    // The first frames are those of this module.
    for frame in frames.skip_while(|frame| !is_own(frame)).skip_while(is_own) {
        let is_end = is_own(&frame);
        let (function, place) = frame;
        let place = place.map(|place| place.to_string_lossy().into_owned()).unwrap_or_default();
        // Tasks of libraries are called by tokio.
        if is_end || function.contains("runtime::scheduler") || place.contains("/src/runtime/task/")
        {
            break;
        }
        if !place.is_empty() && !LIBRARIES.iter().any(|library| place.contains(library)) {
            return (functions, describe_line(&place, &folder));
        }
        functions += &format!("{function} {place}\n");
        // Closures and generic functions can have a name without a path.
        if function.contains("::") && !function.starts_with('{') {
            last = function;
        }
    }
    (functions, format!("`{last}`"))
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

#[cfg(target_os = "linux")]
mod interposed {
    //! The C functions behind the calls, as in [`crate::entropy`].

    use std::backtrace::Backtrace;
    use std::ffi::{c_int, c_void};

    use super::{Call, NEEDS_CHECK, THREADS, refuse};
    use crate::current;
    use crate::entropy::interposed::real;

    macro_rules! refused {
        ($($call:ident $symbol:literal $name:ident($($argument:ident: $type:ty),*) $result:expr;)*) => {$(
            #[unsafe(no_mangle)]
            unsafe extern "C" fn $name($($argument: $type),*) -> c_int {
                if refuse(Call::$call) {
                    // SAFETY: the address is valid for this thread.
                    unsafe { *libc::__errno_location() = libc::EPERM };
                    return $result;
                }
                real!($symbol, fn($($type),*) -> c_int $(, $argument)*)
            }
        )*};
    }

    type Pointer = *const c_void;

    // The name, the arguments and the result of a refused call.
    refused! {
        Command c"fork" fork() -1;
        Command c"posix_spawnp" posix_spawnp(
            id: Pointer, file: Pointer, actions: Pointer, attributes: Pointer, argv: Pointer, env: Pointer
        ) libc::EPERM;
        Sleep c"clock_nanosleep" clock_nanosleep(
            clock: c_int, flags: c_int, time: Pointer, rest: Pointer
        ) 0;
        Sleep c"nanosleep" nanosleep(time: Pointer, rest: Pointer) 0;
        Socket c"getaddrinfo" getaddrinfo(
            node: Pointer, service: Pointer, hints: Pointer, result: Pointer
        ) libc::EAI_FAIL;
        Socket c"socket" socket(domain: c_int, kind: c_int, protocol: c_int) -1;
    }

    /// A handler of a simulated program would take Ctrl-C from the real process, so it is not installed.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn sigaction(
        signal: c_int,
        new: Pointer,
        old: *mut libc::sigaction,
    ) -> c_int {
        // A thread that a program may start installs these two.
        if current::process().is_none() || [libc::SIGSEGV, libc::SIGBUS].contains(&signal) {
            return real!(
                c"sigaction",
                fn(c_int, Pointer, *mut libc::sigaction) -> c_int,
                signal,
                new,
                old
            );
        }
        if !old.is_null() {
            // SAFETY: the caller passes a valid pointer, and all zeros are the default action.
            unsafe { old.write_bytes(0, 1) };
        }
        0
    }

    /// This call cannot end only the simulated process: it must not return or unwind, and std lets only one thread of
    /// a real process make it. So the test ends, but with a reason.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn exit(status: c_int) -> ! {
        if current::process().is_some() {
            let (_, caller) = super::find_caller(&Backtrace::force_capture().to_string());
            let text = format!(
                "\nerror: the program under test calls `process::exit({status})` at {caller}, \
                 which would end every test in this process. Return an error from the function \
                 instead, or test the executable with `anatomy test`, which restarts it as a pod\n"
            );
            // The test harness captures `eprint!`, and would not live to show it.
            let _ = std::io::Write::write_all(&mut std::io::stderr(), text.as_bytes());
            // SAFETY: it only ends the process. `exit` would first drop the state of this run, in the middle of a poll.
            unsafe { libc::_exit(FAILED_TEST) };
        }
        real!(c"exit", fn(c_int) -> !, status)
    }

    /// The exit status of a failed `cargo test`.
    const FAILED_TEST: c_int = 101;

    #[unsafe(no_mangle)]
    unsafe extern "C" fn pthread_create(
        thread: *mut libc::pthread_t,
        attributes: Pointer,
        start: Pointer,
        argument: Pointer,
    ) -> c_int {
        type Thread = *mut libc::pthread_t;
        let result = real!(
            c"pthread_create",
            fn(Thread, Pointer, Pointer, Pointer) -> c_int,
            thread,
            attributes,
            start,
            argument
        );
        if result == 0 && current::process().is_some() {
            // SAFETY: the call has written the identifier.
            let thread = unsafe { *thread };
            let backtrace = Backtrace::force_capture();
            NEEDS_CHECK.set(true);
            THREADS.with_borrow_mut(|threads| threads.push((thread, backtrace)));
        }
        result
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn pthread_join(thread: libc::pthread_t, result: Pointer) -> c_int {
        if current::process().is_some() {
            THREADS.with_borrow_mut(|threads| threads.retain(|(other, _)| *other != thread));
        }
        real!(c"pthread_join", fn(libc::pthread_t, Pointer) -> c_int, thread, result)
    }
}
