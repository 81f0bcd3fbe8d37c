//! Partitions, latency and packet loss.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_sim::{Fault, Link, Side};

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
            faults(pairs(&self.hosts_of(&from), &self.hosts_of(&to)), fault)
        })
    }

    /// Partitions `target` from all other hosts, including the test's own.
    #[track_caller]
    pub fn isolate(self, target: impl Into<Target>) -> ActiveFault {
        let target = self.checked(target);
        self.begin(format!("isolation of {target}"), move || {
            let (inside, mut outside) =
                (self.hosts_of(&target), self.state().hosts.borrow().clone());
            outside.retain(|host| !inside.contains(host));
            faults(pairs(&inside, &outside), partition)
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

    /// Starts a fault that affects both directions, once per pair of hosts even if `a` and `b` overlap.
    fn between(
        self,
        text: String,
        a: Target,
        b: Target,
        fault: impl Fn(Side, Side) -> Fault + 'static,
    ) -> ActiveFault {
        self.begin(text, move || {
            let (a, b) = (self.hosts_of(&a), self.hosts_of(&b));
            faults(BTreeSet::from_iter(pairs(&a, &b).map(|(a, b)| (a.min(b), a.max(b)))), &fault)
        })
    }
}

fn partition(from: Side, to: Side) -> Fault {
    Fault::Partition { from, to, both_ways: true }
}

fn pairs<'a>(
    from: &'a [String],
    to: &'a [String],
) -> impl Iterator<Item = (&'a String, &'a String)> {
    from.iter().flat_map(move |a| to.iter().map(move |b| (a, b))).filter(|(a, b)| a != b)
}

fn faults<'a>(
    pairs: impl IntoIterator<Item = (&'a String, &'a String)>,
    fault: impl Fn(Side, Side) -> Fault,
) -> Vec<Fault> {
    pairs
        .into_iter()
        .map(|(a, b)| fault(Side::Machine(a.clone()), Side::Machine(b.clone())))
        .collect()
}
