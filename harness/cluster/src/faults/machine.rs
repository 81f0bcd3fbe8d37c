//! Clock and disk faults.

use std::time::Duration;

use harness_sim::Fault;

use super::places::Scoped;
use crate::{ActiveFault, Sim, Target};

/// # Clock and disk faults
///
/// Disk faults affect etcd, real programs and [`Env::disk`](crate::Env::disk), but not `std::fs` in a
/// [host](Sim::host).
impl Sim {
    /// Shifts `SystemTime` on hosts. A negative value sets it back. `Instant` is not affected.
    #[track_caller]
    pub fn clock_skew(self, target: impl Into<Target>, seconds: impl Into<f64>) -> ActiveFault {
        let seconds = seconds.into();
        assert!(seconds.abs() < 1e9, "clock skew must be less than 1e9 seconds, not {seconds}");
        let nanos = (seconds * 1e9) as i64;
        self.on_hosts(&format!("{seconds:+}s clock skew"), self.checked(target), move |machine| {
            Fault::Skew { machine, nanos }
        })
    }

    /// Adds `delay` to every disk read and sync.
    #[track_caller]
    pub fn slow_disk(self, target: impl Into<Target>, delay: Duration) -> ActiveFault {
        self.on_hosts(&format!("{delay:?} disk delay"), self.checked(target), move |machine| {
            Fault::SlowDisk { machine, by: delay }
        })
    }

    /// Makes disk writes fail for lack of space.
    #[track_caller]
    pub fn full_disk(self, target: impl Into<Target>) -> ActiveFault {
        self.on_hosts("full disk", self.checked(target), |machine| Fault::FullDisk { machine })
    }

    /// Makes every disk operation fail with an I/O error.
    #[track_caller]
    pub fn failing_disk(self, target: impl Into<Target>) -> ActiveFault {
        self.on_hosts("failing disk", self.checked(target), |machine| Fault::FailingDisk {
            machine,
        })
    }

    fn on_hosts(
        self,
        name: &str,
        target: Target,
        fault: impl Fn(String) -> Fault + 'static,
    ) -> ActiveFault {
        self.begin(format!("{name} on {target}"), move || {
            self.hosts_of(&target).into_iter().map(&fault).map(Scoped::from).collect()
        })
    }
}
