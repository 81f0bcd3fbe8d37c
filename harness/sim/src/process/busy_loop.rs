//! Detects tasks that keep each other busy, so that virtual time never advances.

use std::cell::Cell;
use std::time::Duration;

use crate::state::with_state;

/// The number of polls between two checks of the clock.
pub(crate) const CHECK_INTERVAL: u64 = 1 << 20;

thread_local! {
    static CHECKED_AT: Cell<Option<Duration>> = const { Cell::new(None) };
    static LISTENER: Cell<Option<fn()>> = const { Cell::new(None) };
}

pub(crate) fn set_listener(listener: fn()) {
    LISTENER.set(Some(listener));
}

#[cold]
pub(crate) fn check() {
    let now = with_state(|state| state.now());
    if CHECKED_AT.replace(now) == now
        && let Some(listener) = LISTENER.take()
    {
        listener();
    }
}
