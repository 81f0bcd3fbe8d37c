//! Partitions, latency, packet loss, resets and DNS failures.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_sim::{Fault, Link, Side};

use super::Lasting;
use super::places::{Path, Scoped};
use crate::report::Effect;
use crate::unit::Unit;
use crate::{ActiveFault, Sim, Target};

/// # Network faults
///
/// TCP retransmits lost packets with backoff, as on Linux. A connection therefore stalls during a
/// partition, and can take a while to recover afterwards.
impl Sim {
    /// Drops all packets between `a` and `b`.
    #[track_caller]
    pub fn partition(self, a: impl Into<Target>, b: impl Into<Target>) -> ActiveFault {
        let (a, b) = (self.checked(a), self.checked(b));
        self.between(format!("partition between {a} and {b}"), a, b, partition)
    }

    /// Drops the packets that `from` sends to `to`.
    #[track_caller]
    pub fn partition_one_way(self, from: impl Into<Target>, to: impl Into<Target>) -> ActiveFault {
        let (from, to) = (self.checked(from), self.checked(to));
        self.begin(format!("one-way partition from {from} to {to}"), move || {
            let fault = |from, to| Fault::Partition { from, to, both_ways: false };
            faults(Path::between(&self.places(&from), &self.places(&to)), fault)
        })
    }

    /// Partitions `target` from all other hosts and pods, including the test's own host. An isolated
    /// pod also fails its kubelet's probes.
    #[track_caller]
    pub fn isolate(self, target: impl Into<Target>) -> ActiveFault {
        let target = self.checked(target);
        self.begin(format!("isolation of {target}"), move || {
            faults(Path::between(&self.places(&target), &self.places_outside(&target)), partition)
        })
    }

    /// Sets the one-way latency between `a` and `b`, which is normally about 1 ms.
    #[track_caller]
    pub fn latency(
        self,
        a: impl Into<Target>,
        b: impl Into<Target>,
        latency: Duration,
    ) -> ActiveFault {
        let (a, b, link) = (self.checked(a), self.checked(b), Link::with_latency(latency));
        let text = format!("{latency:?} latency between {a} and {b}");
        self.between(text, a, b, move |from, to| Fault::Degrade { from, to, link })
    }

    /// Drops each packet between `a` and `b` with probability `rate`.
    ///
    /// # Panics
    /// If the rate is not between 0 and 1.
    #[track_caller]
    pub fn packet_loss(self, a: impl Into<Target>, b: impl Into<Target>, rate: f64) -> ActiveFault {
        assert!(
            (0.0..=1.0).contains(&rate),
            "the packet loss rate must be between 0 and 1, not {rate}"
        );
        let (a, b) = (self.checked(a), self.checked(b));
        let text = format!("{}% packet loss between {a} and {b}", (rate * 100.0) as f32);
        self.between(text, a, b, move |from, to| Fault::Loss { from, to, rate })
    }

    /// Resets the TCP connections between `a` and `b` at both ends, as a restarting proxy would. Data
    /// in flight is lost, and new connections work.
    #[track_caller]
    pub fn reset_connections(self, a: impl Into<Target>, b: impl Into<Target>) {
        let a = self.checked(a);
        let b = self.checked(b);
        let mut count = 0;
        for path in Path::between(&self.places(&a), &self.places(&b)) {
            count +=
                self.world.reset_connections_within(&path.from.host, &path.to.host, &path.scope());
        }
        self.log(format!("reset the connections between {a} and {b}"), Effect::Known(count > 0));
    }

    /// Makes the name lookups of `target` fail with a temporary error. Its connections stay open.
    #[track_caller]
    pub fn dns_failure(self, target: impl Into<Target>) -> ActiveFault {
        let target = self.checked(target);
        let entry = self.log(format!("DNS failure on {target}"), Effect::Known(false));
        self.activate(entry, Lasting::Dns(target))
    }

    /// Applies the DNS failures to a lookup. `caller` is `None` for the test.
    pub(crate) fn fails_lookup(self, caller: Option<&Unit>, host: &str) -> bool {
        let state = self.state();
        let process = self.world.current_process().or(state.test_process.get().map(|test| test.id));
        if let Some((injector, process)) = state.injector.as_ref().zip(process) {
            injector.on_call(self, process, None);
        }
        let mut fails = false;
        for (entry, fault) in self.state().faults.borrow().iter() {
            if let Lasting::Dns(target) = fault
                && (target.covers_host(self, host)
                    || caller.is_some_and(|it| target.covers(self, it)))
            {
                self.mark_effective(*entry);
                fails = true;
            }
        }
        fails
    }

    /// Starts a fault that affects both directions, once per pair of hosts even if `a` and `b` overlap.
    fn between(
        self,
        text: String,
        a: Target,
        b: Target,
        fault: impl Fn(Side, Side) -> Fault + 'static,
    ) -> ActiveFault {
        self.begin(text, move || {
            let paths = Path::between(&self.places(&a), &self.places(&b));
            faults(BTreeSet::from_iter(paths.into_iter().map(Path::undirected)), &fault)
        })
    }
}

fn partition(from: Side, to: Side) -> Fault {
    Fault::Partition { from, to, both_ways: true }
}

fn faults(
    paths: impl IntoIterator<Item = Path>,
    fault: impl Fn(Side, Side) -> Fault,
) -> Vec<Scoped> {
    paths.into_iter().map(|path| path.fault(&fault)).collect()
}
