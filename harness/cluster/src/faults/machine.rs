//! Clock and disk faults.

use std::time::Duration;

use harness_sim::Fault;

use super::active::{ActiveFault, faults};
use super::places::Scoped;
use super::real_files::{Reach, real_files};
use crate::hosts::target::Target;
use crate::state::report::Shown;

pub(crate) fn clock_skew(shown: Shown, target: Target, seconds: f64) -> ActiveFault {
    let nanos = (seconds * 1e9) as i64;
    let name = format!("{seconds:+}s clock skew");
    on_hosts(shown, &name, target, move |machine| Fault::Skew { machine, nanos })
}

pub(crate) fn slow_disk(shown: Shown, target: Target, delay: Duration) -> ActiveFault {
    let name = format!("{delay:?} disk delay");
    on_disks(shown, &name, target, Reach::Disk, move |machine| Fault::SlowDisk {
        machine,
        by: delay,
    })
}

pub(crate) fn full_disk(shown: Shown, target: Target) -> ActiveFault {
    on_disks(shown, "full disk", target, Reach::Errors, |machine| Fault::FullDisk { machine })
}

pub(crate) fn failing_disk(shown: Shown, target: Target) -> ActiveFault {
    on_disks(shown, "failing disk", target, Reach::Errors, |machine| Fault::FailingDisk { machine })
}

fn on_disks(
    shown: Shown,
    name: &str,
    target: Target,
    reach: Reach,
    fault: impl Fn(String) -> Fault + 'static,
) -> ActiveFault {
    let fault = on_hosts(shown, name, target.clone(), fault);
    // Chaos only allows an error, whereas the test expects the one that it has asked for.
    real_files().add_threat(
        fault,
        target,
        if shown == Shown::Always { reach } else { Reach::Disk },
    );
    fault
}

fn on_hosts(
    shown: Shown,
    name: &str,
    target: Target,
    fault: impl Fn(String) -> Fault + 'static,
) -> ActiveFault {
    faults().begin(shown, format!("{name} on {target}"), move || {
        target.hosts().into_iter().map(&fault).map(Scoped::from).collect()
    })
}
