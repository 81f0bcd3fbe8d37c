//! Distributes whole runs to threads. Programs inside a run use [`Tasks`](crate::Tasks).

use std::panic::resume_unwind;
use std::sync::mpsc;
use std::thread::scope;

use crate::Lock;

/// Calls `work` for every item, on `jobs` threads, and `done` for every result, on the calling
/// thread and in the order of completion.
pub fn run_parallel<T: Send, R: Send>(
    jobs: usize,
    items: impl IntoIterator<Item = T, IntoIter: Send>,
    work: impl Fn(T) -> R + Sync,
    mut done: impl FnMut(R),
) {
    let items = Lock::new(items.into_iter());
    let next = || items.lock_unless_poisoned().and_then(|mut items| items.next());
    scope(|scope| {
        let (sender, results) = mpsc::channel();
        let mut workers = Vec::new();
        for _ in 0..jobs.max(1) {
            let (sender, next, work) = (sender.clone(), &next, &work);
            workers.push(scope.spawn(move || {
                while let Some(item) = next() {
                    if sender.send(work(item)).is_err() {
                        return;
                    }
                }
            }));
        }
        drop(sender);
        results.into_iter().for_each(&mut done);
        for worker in workers {
            if let Err(panic) = worker.join() {
                resume_unwind(panic);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_is_processed_once_for_any_number_of_jobs() {
        for jobs in [0, 1, 3, 50] {
            let mut squares = Vec::new();
            run_parallel(jobs, 0..20u64, |n| n * n, |square| squares.push(square));
            squares.sort_unstable();
            assert_eq!(squares, (0..20).map(|n| n * n).collect::<Vec<_>>());
        }
    }
}
