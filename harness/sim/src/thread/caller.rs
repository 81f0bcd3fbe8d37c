//! Finds the user's code in a backtrace, so that a message can point to it.

use std::path::{Path, PathBuf};

/// Parts of the paths of source files that do not belong to the program.
const LIBRARIES: [&str; 4] = ["/rustc/", "/rustlib/", "/registry/src/", "/git/checkouts/"];

/// The source files of this crate.
const OWN_FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/");

/// Without debug information, a function of these crates is not taken for the caller.
const PLUMBING: [&str; 9] =
    ["alloc", "core", "futures_util", "mio", "socket2", "std", "tokio", "send_wrapper", "__rustc"];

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
        let place = place.map_or_default(|place| place.to_string_lossy().into_owned());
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
    format!("`{code}` ({}:{line})", file.trim_prefix(folder).display())
}
