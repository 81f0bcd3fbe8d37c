//! Runs a function of the test binary as a real process.
//!
//! The binary is started again, and a constructor calls the function before the test harness's
//! `main` can run. A variable has the function's address, relative to that constructor.

use std::ffi::{c_char, c_int};
use std::io::Write;
use std::panic::{self, PanicHookInfo};
use std::process::{ExitCode, Termination};

use super::Program;

const VARIABLE: &str = "ANATOMY_FUNCTION";
/// Starts the line with which the process reports a panic. The message follows as a JSON string.
const PANIC_MARKER: &str = "\u{1}panic ";
/// The exit status of a Rust program after a panic.
const PANIC_STATUS: i32 = 101;
/// A longer message would not fit into one line of output.
const MESSAGE_MAX: usize = 600;

/// glibc passes `argc`, `argv` and `envp`.
type Constructor = unsafe extern "C" fn(c_int, *const *const c_char, *const *const c_char);
/// Calls the `main` at an address, and returns its exit code.
type Caller = unsafe fn(*const ()) -> ExitCode;

#[used]
#[unsafe(link_section = ".init_array")]
static CONSTRUCTOR: Constructor = enter;

unsafe extern "C" {
    /// The linker puts this behind the last constructor.
    static __init_array_end: Option<Constructor>;
}

impl Program {
    /// Runs a function of the test binary, such as your `main`, as a real process.
    ///
    /// Threads, `#[tokio::main]`, signals, statics, `process::exit` and `std::fs` behave as on Linux.
    /// The function shares no memory with the test, so configure it with [`env`](Self::env),
    /// [`args`](Self::args) and [`file`](Self::file).
    ///
    /// An error or a panic fails the test, unless the host [restarts on errors](crate::Sim::restart_on_error).
    ///
    /// ```no_run
    /// use anatomy_cluster::{Program, sim};
    ///
    /// fn server() -> std::io::Result<()> {
    ///     let listener = std::net::TcpListener::bind("0.0.0.0:7")?;
    ///     loop {
    ///         let (socket, _) = listener.accept()?;
    ///         std::thread::spawn(move || std::io::copy(&mut &socket, &mut &socket));
    ///     }
    /// }
    ///
    /// sim().run(async |sim| {
    ///     sim.program("echo", Program::function(server)).await;
    ///     Ok(())
    /// });
    /// ```
    pub fn function<T: Termination>(main: fn() -> T) -> Self {
        let caller: Caller = call::<T>;
        let offsets = [signature(), offset(caller as *const ()), offset(main as *const ())];
        // The length of a variable can change a run, so it is the same in every build.
        let entry = offsets.map(|offset| format!("{offset:016x}")).join(" ");
        let program = match std::env::current_exe() {
            Ok(path) => Program::new(path).env(VARIABLE, entry),
            Err(error) => Program::unavailable("", format!("cannot find the test binary: {error}")),
        };
        program.named("the function")
    }
}

/// Returns the message and location of the panic that a line of output reports.
pub(super) fn reported_panic(line: &str) -> Option<String> {
    serde_json::from_str(line.strip_prefix(PANIC_MARKER)?).ok()
}

fn base() -> *const () {
    (&raw const CONSTRUCTOR).cast()
}

fn offset(address: *const ()) -> usize {
    address.expose_provenance().wrapping_sub(base().addr())
}

/// Tells this binary from another test binary that has inherited the variable.
fn signature() -> usize {
    static ANCHOR: u8 = 0;
    offset((&raw const ANCHOR).cast())
}

/// # Safety
/// `main` is the address of a `fn() -> T`.
unsafe fn call<T: Termination>(main: *const ()) -> ExitCode {
    // SAFETY: the caller's promise.
    let main = unsafe { std::mem::transmute::<*const (), fn() -> T>(main) };
    main().report()
}

unsafe extern "C" fn enter(argc: c_int, argv: *const *const c_char, envp: *const *const c_char) {
    let Ok(entry) = std::env::var(VARIABLE) else { return };
    let offsets = Vec::from_iter(entry.split(' ').flat_map(|word| usize::from_str_radix(word, 16)));
    let [found, caller, main] = offsets[..] else { return };
    if found != signature() {
        return;
    }
    let [caller, main] = [caller, main]
        .map(|offset| std::ptr::with_exposed_provenance::<()>(base().addr().wrapping_add(offset)));

    // Libraries such as `inventory` and aws-lc have constructors too, and this one never returns.
    let mut next = std::ptr::with_exposed_provenance::<Option<Constructor>>(base().addr());
    loop {
        next = next.wrapping_add(1);
        if next >= &raw const __init_array_end {
            break;
        }
        // SAFETY: `next` is in the array of constructors, which the C library would call like this.
        unsafe {
            if let Some(constructor) = next.read() {
                constructor(argc, argv, envp);
            }
        }
    }
    // SAFETY: the call takes no pointer. Rust's runtime does the same before `main`.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
    let default_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        default_hook(info);
        report_panic(info);
    }));

    // SAFETY: `Program::function` in this same binary has computed the offsets of a `Caller` and its `main`.
    let result =
        panic::catch_unwind(|| unsafe { std::mem::transmute::<*const (), Caller>(caller)(main) });
    // `ExitCode` does not expose its number.
    let status = result.ok().and_then(|code| (0..=u8::MAX).find(|status| code == (*status).into()));
    std::process::exit(status.map_or(PANIC_STATUS, i32::from))
}

fn report_panic(info: &PanicHookInfo<'_>) {
    let payload = info.payload();
    let owned = payload.downcast_ref::<String>().map(String::as_str);
    let text = owned.or(payload.downcast_ref::<&str>().copied()).unwrap_or("panicked");
    let mut message = String::from_iter(text.chars().take(MESSAGE_MAX));
    if let Some(location) = info.location() {
        message += &format!(" ({location})");
    }
    let line = format!("\n{PANIC_MARKER}{}\n", serde_json::Value::from(message));
    _ = std::io::stderr().write_all(line.as_bytes());
}
