//! Stops one thread at a *point*, while the clock and all other threads go on.
//!
//! | point | how the thread gets to us |
//! |---|---|
//! | a system call that does not wait | as always |
//! | an atomic instruction, or a call of a lock function | a breakpoint at one of the `sites` of the executable or a library |
//! | a call or a loop in Python | the hook in `python/sitecustomize.py` makes a system call |
//!
//! A [`Watcher`] sees each [`Visit`] of a point, and gives a [`Verdict`]. A visit that passes changes no order, so a run
//! is the same whichever sites have a breakpoint. `names` judges functions by their symbols, and `stack` shows where a
//! thread is.

mod names;
mod sites;
pub(crate) mod stack;
mod symbols;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

pub use sites::{Binary, Scanner};
pub(crate) use sites::{Operand, Site, libraries};

use crate::container::Root;

/// What lets a runtime go on while one of its threads is stopped, unless the program has its own values.
///
/// A stopped goroutine keeps its processor, and the signals with which Go would preempt it cost time and change nothing.
pub(crate) const TWO_PROCESSORS: [(&str, &str); 3] =
    [("GOMAXPROCS", "2"), ("GODEBUG", "asyncpreemptoff=1"), ("TOKIO_WORKER_THREADS", "2")];
/// The first word of a point that takes no lock.
pub(crate) const ATOMIC: &str = "atomic";
/// It comes first in `PYTHONPATH`.
pub(crate) const PYTHON_FOLDER: &str = "/etc/anatomy/python";
/// The hook writes to this descriptor, which no process can have.
pub(crate) const PYTHON_DESCRIPTOR: u64 = 0x7fff_a11e;

/// Adds the file that a program with [stalls](crate::Launch::stalls) needs.
///
/// # Errors
/// The store is full.
pub fn add_python_hook(root: &mut Root) -> io::Result<()> {
    let path = Path::new(PYTHON_FOLDER).join("sitecustomize.py");
    root.add_file(&path, include_str!("../python/sitecustomize.py"))
}

/// Whose code a point is in, as far as its name tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Author {
    /// The program's own.
    Own,
    /// A library's, or unknown.
    Library,
    /// That of the standard library or of a scheduler.
    Runtime,
}

impl Author {
    /// Returns the author of such code in a shared library. Those of the distribution are nobody's own.
    pub(crate) fn in_library(self, path: &Path) -> Self {
        let is_installed =
            ["/lib", "/lib64", "/usr/lib", "/usr/lib64"].iter().any(|it| path.starts_with(it));
        if is_installed { self.max(Author::Library) } else { self }
    }
}

/// How a point is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// By a system call.
    Call,
    /// By a breakpoint.
    Native,
    /// By Python's hook.
    Python,
}

/// A thread is about to pass a point.
#[derive(Debug)]
pub struct Visit<'a> {
    /// Such as `lock in shop::reserve`, or `write`. It survives a rebuild, and several sites can share it.
    pub point: &'a str,
    /// How the point is reached.
    pub mechanism: Mechanism,
    /// Whose code it is in.
    pub author: Author,
    /// Tells the sites of one point apart.
    pub site: u64,
    /// Identifies the thread or the goroutine.
    pub thread: u64,
    /// The address of the lock, a hash of the call's path or descriptor, or else the site.
    pub object: u64,
    /// Two visits of a thread have the same number if no thread has waited in between.
    pub turn: u64,
    /// Whether the program has another thread or process.
    pub has_rivals: bool,
    /// Whether it is an atomic operation. Most of those only count references.
    pub is_atomic: bool,
}

/// What becomes of a [`Visit`].
pub enum Verdict {
    /// The thread goes on.
    Pass,
    /// The same, and further visits of this site need not be reported.
    Forget,
    /// The thread stops until the flag is set. The program has to [advance](crate::Child::advance) then.
    Stall(Arc<AtomicBool>),
}

/// Decides where the threads of a program stall.
pub trait Watcher: Send {
    /// Returns whether the sites of a point need breakpoints.
    fn wants(&self, point: &str) -> bool;

    /// Judges a visit.
    fn visit(&mut self, visit: &Visit<'_>) -> Verdict;

    /// Follows a [`Verdict::Stall`]. `stack` is slow, and returns a line for each of the thread's innermost functions.
    fn stalled(&mut self, stack: &dyn Fn() -> Vec<String>);
}

/// The threads of a program that wait for each other.
#[derive(Debug)]
pub struct Deadlock {
    /// The program's host name.
    pub host: String,
    /// Whether no thread of their process can ever wake. Otherwise one of the others can hold their locks.
    pub is_certain: bool,
    /// Each distinct stack, with the number of its threads.
    pub stacks: Vec<(Vec<String>, usize)>,
}

/// Returns the deadlocks in the programs that this thread [drives](crate::Child::enter_run). They cannot go on afterwards.
pub fn deadlocks() -> Vec<Deadlock> {
    crate::snapshot::driven().iter().flat_map(|scheduler| scheduler.lock().deadlocks()).collect()
}
