//! Checks that a process can fork: only the calling thread exists in the copy, so no other may hold a lock.

use std::io;
use std::marker::PhantomData;
use std::time::Duration;

use harness_env::real::HANGUP_THREAD;

use super::BYSTANDER;

/// How often the check looks for a thread that was joined, but that the kernel still lists.
const LOOKS_MAX: usize = 100;

/// The result of that check. Each fork uses up one, on the thread that has made it.
pub struct Quiet(PhantomData<*const ()>);

impl Quiet {
    /// Checks that there is no other thread.
    ///
    /// # Errors
    /// There is one.
    pub fn alone() -> io::Result<Self> {
        Quiet::check(1)
    }

    /// Also allows the thread that has started this one and waits for it, as that of a run or a test does.
    ///
    /// # Errors
    /// There are further threads.
    pub fn with_waiter() -> io::Result<Self> {
        Quiet::check(2)
    }

    #[expect(clippy::disallowed_methods, reason = "this time decides only whether runs fork")]
    fn check(limit: usize) -> io::Result<Self> {
        // No call waits for the kernel to forget a thread.
        for _ in 0..LOOKS_MAX {
            if count_threads()? <= limit {
                return Ok(Quiet(PhantomData));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Err(io::Error::other(format!("the process has {} threads", count_threads()?)))
    }
}

/// Counts the threads that can hold a lock.
fn count_threads() -> io::Result<usize> {
    let name = |task: std::fs::DirEntry| std::fs::read_to_string(task.path().join("comm"));
    let names = std::fs::read_dir("/proc/self/task")?.map(|task| name(task?));
    let is_idle = |name: &String| [HANGUP_THREAD, BYSTANDER].contains(&name.trim());
    Ok(names.filter(|it| !it.as_ref().is_ok_and(is_idle)).count())
}
