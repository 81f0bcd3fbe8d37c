//! Judges a function by its name.

use super::{ATOMIC, Author};

/// The beginnings of the names of locks, atomics and channels.
const PRIMITIVES: [&str; 19] = [
    "std::sync::",
    "core::sync::",
    "tokio::sync::",
    "parking_lot::",
    "lock_api::",
    "crossbeam",
    "dashmap::",
    "arc_swap::",
    "pthread_",
    "mtx_",
    "std::mutex::",
    "std::lock_guard::",
    "std::unique_lock::",
    "std::scoped_lock::",
    "std::shared_lock::",
    "std::atomic::",
    "std::__atomic_base::",
    "sync.",
    "sync/atomic.",
];
/// The ends of those that take a lock, without case and underscores.
const LOCKS: [&str; 5] = ["lock", "lockowned", "lockguard", "read", "write"];
/// The beginnings of the last parts of those that read or change shared data in one step.
const ATOMICS: [&str; 11] = [
    "load", "store", "swap", "compare", "exchange", "fetch", "add", "operator", "insert", "remove",
    "contains",
];
const GO_CHANNELS: [&str; 4] =
    ["runtime.chansend1", "runtime.closechan", "runtime.selectnbsend", "runtime.selectnbrecv"];
/// The beginnings of the names of crates that schedule, allocate or log.
const RUNTIME_CRATES: [&str; 16] = [
    "std",
    "core",
    "alloc",
    "tokio",
    "mio",
    "futures",
    "parking_lot",
    "lock_api",
    "crossbeam",
    "hyper",
    "h2",
    "bytes",
    "tracing",
    "sharded_slab",
    "once_cell",
    "rayon",
];
/// No thread may stop in these: our own code in a test binary, and Go's runtime.
const UNTOUCHED: [&str; 7] = [
    "anatomy_cluster::",
    "harness_sim::",
    "harness_env::",
    "harness_vtime::",
    "runtime.",
    "runtime/",
    "internal/",
];
/// Parts of the names of the functions in which a thread waits for a lock, and not for work.
const LOCK_WAITS: [&str; 6] =
    ["_contended", "lock_slow", "_slow", "pthread_mutex_lock", "pthread_rwlock_", "lll_lock_wait"];

/// Returns the name of a C, C++ or Rust function as a schedule has it: without hashes, type arguments and closures,
/// which a rebuild can change.
pub(super) fn plain(symbol: &str) -> String {
    let name = addr2line::demangle_auto(symbol.into(), None);
    let name = name.replace("->", "").replace("(anonymous namespace)::", "");
    let mut kept = String::new();
    // `<Type as Trait>::method` becomes `Type::method`.
    let (mut depth, mut is_in_trait) = (0_u32, false);
    let name = name.trim_start_matches(['<', '&']);
    for (at, letter) in name.char_indices() {
        match letter {
            '<' => depth += 1,
            '>' if depth == 0 => is_in_trait = false,
            '>' => depth -= 1,
            _ if depth > 0 || is_in_trait => {}
            ' ' if name[at..].starts_with(" as ") => is_in_trait = true,
            // The return type, or `mut` and `dyn`.
            ' ' => kept.clear(),
            // The parameters, or a compiler's suffix such as `.cold`.
            '(' | '.' => break,
            _ => kept.push(letter),
        }
    }
    let parts = kept.split("::").filter(|part| !part.is_empty() && !part.starts_with('{'));
    Vec::from_iter(parts).join("::").replace(|letter| !fits_name(letter), "")
}

/// The same for Go.
pub(super) fn plain_go(symbol: &str) -> String {
    let outside = symbol.split_once('[').zip(symbol.rsplit_once(']'));
    let name =
        outside.map_or(symbol.to_owned(), |((before, _), (_, after))| [before, after].concat());
    name.replace(|letter| !fits_name(letter), "")
}

fn fits_name(letter: char) -> bool {
    letter.is_alphanumeric() || "_:./-*()".contains(letter)
}

/// Returns words of which the symbol of each function that [`synchronizes`] has one.
pub(super) fn marks_of_primitives() -> [&'static str; PRIMITIVES.len()] {
    PRIMITIVES.map(|name| name.trim_suffix("::").rsplit("::").next().unwrap_or_default())
}

/// Returns the word for a call of this function, if that is a point.
pub(super) fn synchronizes(name: &str) -> Option<&'static str> {
    if GO_CHANNELS.contains(&name) {
        return Some("channel");
    }
    PRIMITIVES.iter().find(|it| name.starts_with(*it))?;
    let last = name.rsplit([':', '.']).next()?.replace('_', "").to_lowercase();
    let locks = LOCKS.iter().any(|it| last.ends_with(it)) && !last.ends_with("unlock");
    let is_atomic = ATOMICS.iter().any(|it| last.starts_with(it));
    let is_channel = ["send", "trysend", "tryrecv"].contains(&&*last);
    locks.then_some("lock").or(is_channel.then_some("channel")).or(is_atomic.then_some(ATOMIC))
}

pub(super) fn waits_for_lock(name: &str) -> bool {
    LOCK_WAITS.iter().any(|it| name.contains(it))
}

/// What tells a program's own functions from the others.
pub(super) enum Language {
    /// With the crate that has `main`.
    Rust(String),
    /// With the path of the main module.
    Go(String),
    C,
}

impl Language {
    /// Returns `None` for a function that must have no point.
    pub fn author(&self, name: &str) -> Option<Author> {
        let first = name.split("::").next().unwrap_or_default();
        let is_family = |it: &&str| {
            first.strip_prefix(it).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
        };
        Some(match self {
            _ if name.is_empty() || UNTOUCHED.iter().any(|it| name.starts_with(it)) => return None,
            Language::Rust(own) if first == own => Author::Own,
            Language::Rust(_) if RUNTIME_CRATES.iter().any(is_family) => Author::Runtime,
            Language::Rust(_) => Author::Library,
            Language::Go(module) => {
                let rest = name.strip_prefix(module).filter(|_| !module.is_empty());
                match name.split_once('/') {
                    _ if name.starts_with("main.")
                        || rest.is_some_and(|it| it.starts_with(['.', '/'])) =>
                    {
                        Author::Own
                    }
                    Some((host, _)) if host.contains('.') => Author::Library,
                    _ => Author::Runtime,
                }
            }
            Language::C if first == "std" || first.starts_with("__") => Author::Runtime,
            Language::C => Author::Own,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_keeps_nothing_that_a_rebuild_can_change() {
        for (symbol, name) in [
            ("_ZN4shop7reserve28_$u7b$$u7b$closure$u7d$$u7d$17h0123456789abcdefE", "shop::reserve"),
            ("_RNCNvCs1234_4shop7reserve0B3_", "shop::reserve"),
            ("<shop::Pool<fn() -> u8> as core::ops::Drop>::drop", "shop::Pool::drop"),
            ("<&mut shop::Pool>::take::<alloc::vec::Vec<u8>>", "shop::Pool::take"),
            ("_ZN4shop3addIiEEvT_", "shop::add"),
            ("_ZNSt10lock_guardISt5mutexEC1ERS0_", "std::lock_guard::lock_guard"),
            ("sell.part.0", "sell"),
            ("a; b", "b"),
        ] {
            assert_eq!(plain(symbol), name, "{symbol}");
        }
        assert_eq!(plain_go("main.(*Pool[go.shape.[]int]).Take"), "main.(*Pool).Take");
    }

    #[test]
    fn only_taking_a_lock_or_using_shared_data_is_a_point() {
        for (name, word) in [
            ("std::sync::poison::mutex::Mutex::lock", Some("lock")),
            ("tokio::sync::rwlock::RwLock::read", Some("lock")),
            ("pthread_rwlock_wrlock", Some("lock")),
            ("sync.(*RWMutex).RLock", Some("lock")),
            ("core::sync::atomic::Atomic::fetch_add", Some("atomic")),
            ("sync.(*Map).Store", Some("atomic")),
            ("runtime.chansend1", Some("channel")),
            ("std::sync::mpsc::Sender::send", Some("channel")),
            ("pthread_mutex_unlock", None),
            ("sync.(*RWMutex).RUnlock", None),
            ("std::sync::poison::mutex::MutexGuard::deref", None),
            ("std::fs::read", None),
        ] {
            assert_eq!(synchronizes(name), word, "{name}");
        }
    }

    #[test]
    fn author_follows_from_the_crate_or_the_module() {
        let (rust, go) = (Language::Rust("shop".into()), Language::Go("example.org/shop".into()));
        for (language, name, author) in [
            (&rust, "shop::reserve", Some(Author::Own)),
            (&rust, "sqlx_core::pool::acquire", Some(Author::Library)),
            (&rust, "tokio_util::sync::poll", Some(Author::Runtime)),
            (&rust, "harness_sim::posix::read", None),
            (&go, "example.org/shop/stock.Take", Some(Author::Own)),
            (&go, "example.org/shopping.Take", Some(Author::Library)),
            (&go, "net/http.(*conn).serve", Some(Author::Runtime)),
            (&go, "runtime.lock2", None),
        ] {
            assert_eq!(language.author(name), author, "{name}");
        }
    }
}
