//! Runs a function of the test binary as a real process.
//!
//! The binary is started again, and a constructor calls the function before the test harness's
//! `main` can run. A variable has the function's address, relative to that constructor.

use std::ffi::{OsString, c_char, c_int};
use std::panic;
use std::path::Path;
use std::process::{ExitCode, Termination};

use harness_sim::posix::unsimulated;

use super::Program;

pub(super) const VARIABLE: &str = "ANATOMY_FUNCTION";
const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";
/// The exit status of a Rust program after a panic.
const PANIC_STATUS: i32 = 101;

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
    /// A panic in any thread fails the test. So does an error, unless the host [restarts on errors](crate::Sim::restart_on_error).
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
        let set_path = |program: Program, path| program.env(LIBRARY_PATH, path);
        library_path().into_iter().fold(program, set_path).named("the function")
    }
}

/// Returns those directories of Cargo's library path from which this process has loaded a library. The others
/// would only make a run depend on where the package is.
fn library_path() -> Option<OsString> {
    let maps = unsimulated(|| std::fs::read_to_string("/proc/self/maps")).ok()?;
    let files = maps.lines().filter_map(|line| Some(Path::new(&line[line.find('/')?..])));
    let own = std::env::current_exe().ok()?;
    let loaded = Vec::from_iter(files.filter(|file| *file != own).filter_map(Path::parent));
    let mut used = Vec::from_iter(std::env::split_paths(&std::env::var_os(LIBRARY_PATH)?));
    used.retain(|directory| directory.canonicalize().is_ok_and(|it| loaded.contains(&&*it)));
    std::env::join_paths(used).ok().filter(|path| !path.is_empty())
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

    // SAFETY: `Program::function` in this same binary has computed the offsets of a `Caller` and its `main`.
    let result =
        panic::catch_unwind(|| unsafe { std::mem::transmute::<*const (), Caller>(caller)(main) });
    // `ExitCode` does not expose its number.
    let status = result.ok().and_then(|code| (0..=u8::MAX).find(|status| code == (*status).into()));
    std::process::exit(status.map_or(PANIC_STATUS, i32::from))
}
