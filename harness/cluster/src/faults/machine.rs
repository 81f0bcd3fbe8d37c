//! Clock and disk faults.

use std::time::Duration;

use harness_sim::Fault;

use super::active::{ActiveFault, faults};
use super::places::Scoped;
use crate::hosts::target::Target;
use crate::state::report::Shown;

pub(crate) fn clock_skew(shown: Shown, target: Target, seconds: f64) -> ActiveFault {
    let nanos = (seconds * 1e9) as i64;
    let name = format!("{seconds:+}s clock skew");
    on_hosts(shown, &name, target, move |machine| Fault::Skew { machine, nanos })
}

pub(crate) fn slow_disk(shown: Shown, target: Target, delay: Duration) -> ActiveFault {
    let name = format!("{delay:?} disk delay");
    on_hosts(shown, &name, target, move |machine| Fault::SlowDisk { machine, by: delay })
}

pub(crate) fn full_disk(shown: Shown, target: Target) -> ActiveFault {
    on_hosts(shown, "full disk", target, |machine| Fault::FullDisk { machine })
}

pub(crate) fn failing_disk(shown: Shown, target: Target) -> ActiveFault {
    on_hosts(shown, "failing disk", target, |machine| Fault::FailingDisk { machine })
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
