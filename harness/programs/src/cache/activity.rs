//! Says what the cache is busy with. That can take minutes, in the process of a run, which prints no progress itself.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;

static FILE: OnceLock<PathBuf> = OnceLock::new();

/// Makes this process and its forks keep a few words in a file, for as long as they fill the cache or wait for it.
pub fn note_activity_in(file: PathBuf) {
    _ = FILE.set(file);
}

/// It lasts until it is dropped. A failure to note it only costs a line of progress.
pub(crate) struct Activity(());

impl Activity {
    fn begin(text: &str) -> Self {
        _ = FILE.get().map(|file| fs::write(file, text));
        Activity(())
    }

    /// Begins when no other process has the lock, which ends when the file is closed.
    pub fn begin_alone(lock: &File, text: &str) -> io::Result<Self> {
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => {
                let _waiting =
                    Activity::begin(&format!("waiting for another process that is {text}"));
                lock.lock()?;
            }
            result => result?,
        }
        Ok(Activity::begin(text))
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        _ = FILE.get().map(fs::remove_file);
    }
}

#[test]
fn second_process_says_that_it_waits_and_then_what_it_does() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let [note, lock] = ["note", "lock"].map(|name| directory.path().join(name));
    note_activity_in(note.clone());
    let first = File::create(&lock)?;
    first.lock()?;
    std::thread::scope(|scope| {
        let second = scope.spawn(|| {
            let _activity = Activity::begin_alone(&File::create(&lock)?, "testing")?;
            fs::read_to_string(&note)
        });
        let is_waiting = |text: String| text == "waiting for another process that is testing";
        while !fs::read_to_string(&note).is_ok_and(is_waiting) {
            std::thread::yield_now();
        }
        drop(first);
        assert_eq!(second.join().expect("it does not panic")?, "testing");
        assert!(!note.exists());
        Ok(())
    })
}
