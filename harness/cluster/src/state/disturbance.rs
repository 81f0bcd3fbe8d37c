//! Counts the faults that chaos injects, for those who wait for their end.

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::watch;

use crate::state::{self, world};

#[derive(Default)]
pub(crate) struct Disturbance {
    /// The start of each fault, and the host that it has struck, if any.
    pub starts: Vec<(Duration, Option<IpAddr>)>,
    pub ended: usize,
    pub last_end: Duration,
}

pub(crate) fn disturbance() -> Rc<watch::Sender<Disturbance>> {
    state::get()
}

/// A fault, which ends when this is dropped.
pub(crate) struct Lasting(());

impl Lasting {
    pub fn begin(victim: Option<IpAddr>) -> Self {
        disturbance().send_modify(|all| all.starts.push((world().now(), victim)));
        Lasting(())
    }
}

impl Drop for Lasting {
    fn drop(&mut self) {
        if let Some(all) = state::find::<watch::Sender<Disturbance>>() {
            all.send_modify(|all| (all.ended, all.last_end) = (all.ended + 1, world().now()));
        }
    }
}

impl Disturbance {
    pub fn is_active(&self) -> bool {
        self.starts.len() > self.ended
    }
}

#[cfg(feature = "programs")]
impl Disturbance {
    pub fn first_start(&self) -> Option<Duration> {
        Some(self.starts.first()?.0)
    }

    /// Returns the time at which the faults so far will have been over for `margin`.
    pub fn calm_at(&self, margin: Duration) -> Duration {
        match self.first_start() {
            None => Duration::ZERO,
            Some(_) if self.is_active() => Duration::MAX,
            Some(_) => self.last_end + margin,
        }
    }

    /// Waits until that time, also if further faults move it.
    pub async fn calm(margin: Duration) {
        let mut changes = disturbance().subscribe();
        loop {
            let left = changes.borrow_and_update().calm_at(margin).saturating_sub(world().now());
            if left.is_zero() {
                return;
            }
            _ = tokio::time::timeout(left, changes.changed()).await;
        }
    }
}
