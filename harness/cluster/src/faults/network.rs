//! Partitions, latency, packet loss, resets and DNS failures.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_sim::{Fault, Link, Side};

use super::active::{ActiveFault, Lasting, faults};
use super::places::{Path, Scoped, places, places_outside};
use crate::hosts::target::Target;
use crate::hosts::unit::Unit;
use crate::state::report::{Effect, Shown, report};
use crate::state::world;

pub(crate) fn partition(shown: Shown, a: Target, b: Target) -> ActiveFault {
    between(shown, "partition", a, b, both_ways)
}

pub(crate) fn partition_one_way(shown: Shown, from: Target, to: Target) -> ActiveFault {
    faults().begin(shown, format!("one-way partition from {from} to {to}"), move || {
        let fault = |from, to| Fault::Partition { from, to, both_ways: false };
        on_paths(Path::between(&places(&from), &places(&to)), fault)
    })
}

pub(crate) fn isolate(shown: Shown, target: Target) -> ActiveFault {
    faults().begin(shown, format!("isolation of {target}"), move || {
        on_paths(Path::between(&places(&target), &places_outside(&target)), both_ways)
    })
}

pub(crate) fn latency(shown: Shown, a: Target, b: Target, latency: Duration) -> ActiveFault {
    let link = Link::with_latency(latency);
    let name = format!("{latency:?} latency");
    between(shown, &name, a, b, move |from, to| Fault::Degrade { from, to, link })
}

pub(crate) fn packet_loss(shown: Shown, a: Target, b: Target, rate: f64) -> ActiveFault {
    let name = format!("{}% packet loss", (rate * 100.0) as f32);
    between(shown, &name, a, b, move |from, to| Fault::Loss { from, to, rate })
}

pub(crate) fn reset_connections(shown: Shown, a: &Target, b: &Target) {
    let mut count = 0;
    for path in Path::between(&places(a), &places(b)) {
        count += world().reset_connections_within(&path.from.host, &path.to.host, &path.scope());
    }
    let text = format!("reset the connections between {a} and {b}");
    report().log(shown, text, Effect::Known(count > 0));
}

pub(crate) fn dns_failure(shown: Shown, target: Target) -> ActiveFault {
    let entry = report().log(shown, format!("DNS failure on {target}"), Effect::Known(false));
    faults().activate(entry, Lasting::Dns(target))
}

/// Applies the DNS failures to a lookup. `caller` is `None` for the test.
pub(crate) fn fails_lookup(caller: Option<&Unit>, host: &str) -> bool {
    let matching = faults().matching(|fault| {
        let Lasting::Dns(target) = fault else { return None };
        (target.covers_host(host) || caller.is_some_and(|unit| target.covers(unit))).then_some(())
    });
    for (entry, ()) in &matching {
        report().mark_effective(*entry);
    }
    !matching.is_empty()
}

/// Starts a fault that affects both directions, once per pair of hosts even if `a` and `b` overlap.
fn between(
    shown: Shown,
    name: &str,
    a: Target,
    b: Target,
    fault: impl Fn(Side, Side) -> Fault + 'static,
) -> ActiveFault {
    faults().begin(shown, format!("{name} between {a} and {b}"), move || {
        let paths = Path::between(&places(&a), &places(&b));
        on_paths(BTreeSet::from_iter(paths.into_iter().map(Path::undirected)), &fault)
    })
}

fn both_ways(from: Side, to: Side) -> Fault {
    Fault::Partition { from, to, both_ways: true }
}

fn on_paths(
    paths: impl IntoIterator<Item = Path>,
    fault: impl Fn(Side, Side) -> Fault,
) -> Vec<Scoped> {
    paths.into_iter().map(|path| path.fault(&fault)).collect()
}
