//! Seeds random generators that live as long as the test process.
//!
//! `kube` iterates over maps of `ahash`, whose keys depend on a counter of the process, and draws the
//! jitter of its pauses from `fastrand`, which is seeded by thread ids.

use std::cell::Cell;
use std::sync::Once;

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

/// Replaces the process-wide seeds of `ahash`. It has no effect if the process has used `ahash` before.
pub(crate) fn replace_process_seeds() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let _ = set_random_source(MapsOfThread);
        // The first state draws seeds for all later ones. In a run, these come from its seed.
        let draw = |_| async { _ = RandomState::new() };
        crate::run::run_on_new_thread(crate::Config::new(0), draw, drop);
    });
}

/// Seeds the generators of this thread, which belongs to one run.
pub(crate) fn seed_thread(seed: u64) {
    fastrand::seed(seed);
}
