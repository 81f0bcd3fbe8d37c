//! Gives real files virtual times.
//!
//! The kernel stamps a file with the real date, which the run would see as the future.

use std::cell::RefCell;
use std::collections::BTreeMap;

use super::ffi::FileId;
use super::with_system;
use crate::state::with_state;
use crate::thread::entropy;
use crate::thread::handoff::on_run_thread;

/// A stamp this close to the real time is the kernel's, and not one that the code has set. In nanoseconds.
const RECENT: i64 = 3600 * 1_000_000_000;

/// Nanoseconds since the Unix epoch.
#[derive(Clone, Copy)]
struct Times {
    created: i64,
    modified: i64,
}

thread_local! {
    /// The files and directories that the run has changed.
    static CHANGED: RefCell<BTreeMap<FileId, Times>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns the caller's wall clock. Unlike a reading, this does not advance it.
fn now() -> i64 {
    entropy::WALL.get().unwrap_or_default() + entropy::source().skew
}

pub(super) fn note_change(file: FileId) {
    let now = now();
    let times = Times { created: now, modified: now };
    on_run_thread(|| {
        CHANGED.with_borrow_mut(|changed| changed.entry(file).or_insert(times).modified = now);
    });
}

/// Notes a new file, which can have the inode of a removed one.
pub(super) fn note_creation(file: FileId) {
    on_run_thread(|| CHANGED.with_borrow_mut(|changed| changed.remove(&file)));
    note_change(file);
}

/// Gives each file's times to the one that has replaced it.
pub(super) fn replace(replaced: &BTreeMap<FileId, FileId>) {
    let (moved, others): (Vec<_>, Vec<_>) =
        CHANGED.take().into_iter().partition(|(id, _)| replaced.contains_key(id));
    CHANGED.set(
        others
            .into_iter()
            .chain(moved.into_iter().map(|(id, times)| (replaced[&id], times)))
            .collect(),
    );
}

pub(super) fn forget() {
    CHANGED.take();
}

/// Returns what the caller sees in place of a stamp of a file, given the real time.
pub(super) fn translate(file: FileId, stamp: i64, is_creation: bool, real_now: i64) -> i64 {
    let now = now();
    let own = on_run_thread(|| CHANGED.with_borrow(|changed| changed.get(&file).copied()));
    let own = own.map(|times| if is_creation { times.created } else { times.modified });
    let of_program = with_system(|it| it.date_of_file([file.device, file.inode], is_creation));
    let dates = own.into_iter().chain(of_program.flatten());
    on_run_thread(|| match if is_creation { dates.min() } else { dates.max() } {
        Some(_) if stamp.abs_diff(real_now) > RECENT as u64 => stamp,
        Some(date) => date,
        // The file is older than the run.
        None if now < stamp && stamp <= real_now => {
            with_state(|state| state.wall_at(Default::default(), 0).0.min(now)).unwrap_or(now)
        }
        None => stamp,
    })
}
