//! Seeds random generators that live as long as the test process.
//!
//! `kube` iterates over maps of `ahash`, whose keys depend on a counter of the process, and draws the
//! jitter of its pauses from `fastrand`, which is seeded by thread ids.

use std::cell::Cell;

use ahash::random_state::{RandomSource, RandomState, set_random_source};

thread_local! {
    /// The number of maps on this thread, which belongs to one run.
    static MAPS: Cell<usize> = const { Cell::new(0) };
}

struct MapsOfThread;

impl RandomSource for MapsOfThread {
    fn gen_hasher_seed(&self) -> usize {
        MAPS.set(MAPS.get().wrapping_add(1));
        MAPS.get()
    }
}

/// Replaces the process-wide seeds of `ahash`, unless the process has used `ahash` before. The first
/// call draws the seeds for all later maps, so it has to be made in a run.
pub(crate) fn replace_process_seeds() {
    let _ = set_random_source(MapsOfThread);
    _ = RandomState::new();
}

/// Seeds the generators of this thread, which belongs to one run.
pub(crate) fn seed_thread(seed: u64) {
    fastrand::seed(seed);
}
