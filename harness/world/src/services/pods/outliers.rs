//! A pod's outlier detection: it stops calling single pods that fail, as Envoy does.
//!
//! The rules are those for consecutive failures in Envoy's `outlier_detection_impl.cc`, with its defaults and its
//! panic threshold.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use harness_env::{Lock, Rng};
use harness_scenario::platform::Profile;
use tokio::time::Instant;

use crate::services::network::routes::Balancer;

/// Envoy's `interval`. Pods return only at its ticks, and each tick without an ejection forgives one.
const SWEEP: Duration = Duration::from_secs(10);
/// Envoy's `max_ejection_time`.
const LONGEST: Duration = Duration::from_mins(5);

pub struct Outliers {
    max_failures: u32,
    base_time: Duration,
    max_share: f64,
    panic_share: f64,
    /// The time of the first sweep.
    started: Instant,
    /// The pods that each callee had at the last call.
    by_callee: Lock<BTreeMap<String, BTreeMap<IpAddr, Peer>>>,
}

#[derive(Default)]
struct Peer {
    failures: u32,
    last: Option<Ejection>,
}

struct Ejection {
    until: Instant,
    /// Its length in units of the base time.
    multiplier: u32,
    /// The request whose failure caused it.
    request: String,
}

/// The pods that a call has left out.
pub struct Avoided {
    pub ejected: usize,
    pub all: usize,
    /// The request that got one of them ejected.
    pub blocker: String,
}

/// One call's choice of a pod.
pub struct Selection<'s> {
    outliers: Option<&'s Outliers>,
    rng: &'s Lock<Rng>,
    pub pod: Option<IpAddr>,
    pub avoided: Option<Avoided>,
}

impl<'s> Selection<'s> {
    pub fn new(outliers: Option<&'s Outliers>, rng: &'s Lock<Rng>) -> Self {
        Selection { outliers, rng, pod: None, avoided: None }
    }
}

impl Balancer for Selection<'_> {
    fn choose(&mut self, service: &str, pods: &[IpAddr]) -> Option<IpAddr> {
        let limited = self.outliers.and_then(|outliers| outliers.without_ejected(service, pods));
        let (left, avoided) = limited.unzip();
        self.avoided = avoided;
        self.pod = self.rng.lock().choose(service, left.as_deref().unwrap_or(pods));
        self.pod
    }
}

impl Peer {
    fn ejection(&self) -> Option<&Ejection> {
        self.last.as_ref().filter(|ejection| Instant::now() < ejection.until)
    }
}

impl Outliers {
    /// Returns `None` if the service ejects no pods.
    pub fn of(profile: &Profile) -> Option<Self> {
        Some(Outliers {
            max_failures: profile.eject_failures?,
            base_time: profile.eject_time,
            max_share: profile.eject_share,
            panic_share: profile.eject_panic,
            started: Instant::now(),
            by_callee: Lock::default(),
        })
    }

    /// Takes `pods` as the callee's present pods. Returns those that can be called, unless all can.
    fn without_ejected(&self, callee: &str, pods: &[IpAddr]) -> Option<(Vec<IpAddr>, Avoided)> {
        let mut all = self.by_callee.lock();
        let peers = all.entry(callee.to_owned()).or_default();
        *peers = pods.iter().map(|ip| (*ip, peers.remove(ip).unwrap_or_default())).collect();
        let blocker = peers.values().find_map(Peer::ejection)?.request.clone();
        let left = Vec::from_iter(pods.iter().copied().filter(|ip| peers[ip].ejection().is_none()));
        let is_panic = (left.len() as f64) < self.panic_share * pods.len() as f64;
        let avoided = Avoided { ejected: pods.len() - left.len(), all: pods.len(), blocker };
        (!is_panic).then_some((left, avoided))
    }

    /// Counts the result of a call. Returns for how long that ejects the pod, if it does.
    pub fn record(
        &self,
        callee: &str,
        pod: IpAddr,
        request: &str,
        is_ok: bool,
    ) -> Option<Duration> {
        let mut all = self.by_callee.lock();
        let peers = all.get_mut(callee)?;
        let ejected = peers.values().filter_map(Peer::ejection).count();
        let has_room = (ejected + 1) as f64 <= self.max_share * peers.len() as f64;
        let peer = peers.get_mut(&pod).filter(|peer| peer.ejection().is_none())?;
        peer.failures = if is_ok { 0 } else { peer.failures + 1 };
        if peer.failures < self.max_failures {
            return None;
        }
        peer.failures = 0;
        if !has_room {
            return None;
        }
        let sweeps = |time: Duration| time.div_duration_f64(SWEEP);
        let earlier = peer
            .last
            .as_ref()
            .map_or(0, |last| last.multiplier.saturating_sub(sweeps(last.until.elapsed()) as u32));
        let longest = LONGEST.max(self.base_time);
        let multiplier = earlier + u32::from(self.base_time * earlier < longest + self.base_time);
        let time = longest.min(self.base_time * multiplier);
        let until = self.started + SWEEP * sweeps(self.started.elapsed() + time).ceil() as u32;
        peer.last = Some(Ejection { until, multiplier, request: request.to_owned() });
        Some(time)
    }
}

#[cfg(test)]
mod tests {
    use harness_scenario::platform::Schema;
    use tokio::time::advance;

    use super::*;

    fn pods() -> [IpAddr; 4] {
        [1, 2, 3, 4].map(|n| [100, 64, 0, n].into())
    }

    /// Returns a detector that knows four pods, and ejects one after two failures.
    fn outliers(keys: &[(&str, &str)]) -> Outliers {
        let keys = keys.iter().chain(&[("eject-failures", "2")]);
        let keys = keys.map(|&(key, value)| (key.to_owned(), value.to_owned()));
        let outliers = Outliers::of(&Profile::of(&keys.collect())).expect("it has the key");
        assert_eq!(callable(&outliers), 4);
        outliers
    }

    fn callable(outliers: &Outliers) -> usize {
        outliers.without_ejected("db", &pods()).map_or(4, |(left, _)| left.len())
    }

    /// Fails two calls, and returns the seconds of the ejection.
    fn fail(outliers: &Outliers, pod: usize) -> Option<u64> {
        assert_eq!(outliers.record("db", pods()[pod], "a", false), None);
        outliers.record("db", pods()[pod], "b", false).map(|time| time.as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn ejections_grow_to_five_minutes_and_shrink_while_the_pod_is_healthy() {
        let outliers = outliers(&[("eject-time", "2m"), ("eject-share", "25%")]);
        outliers.record("db", pods()[0], "before a success", false);
        outliers.record("db", pods()[0], "resets the count", true);
        for seconds in [120, 240, 300, 300, 300] {
            assert_eq!(fail(&outliers, 0), Some(seconds));
            advance(Duration::from_secs(seconds - 1)).await;
            assert_eq!(callable(&outliers), 3);
            advance(Duration::from_secs(1)).await;
            assert_eq!(callable(&outliers), 4);
        }
        advance(3 * SWEEP).await;
        assert_eq!(fail(&outliers, 0), Some(240));
    }

    #[tokio::test(start_paused = true)]
    async fn share_limits_the_ejections_and_panic_ignores_them() {
        let all_fail = |keys: &[(&str, &str)]| {
            let outliers = outliers(keys);
            let ejected = (0..4).filter_map(|pod| fail(&outliers, pod)).count();
            (ejected, callable(&outliers))
        };
        assert_eq!(all_fail(&[]), (0, 4));
        assert_eq!(all_fail(&[("eject-share", "25%")]), (1, 3));
        assert_eq!(all_fail(&[("eject-share", "50%")]), (2, 2));
        assert_eq!(all_fail(&[("eject-share", "75%")]), (3, 4));
        assert_eq!(all_fail(&[("eject-share", "100%"), ("eject-panic", "0%")]), (4, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn pod_that_leaves_its_service_loses_its_record() {
        let outliers = outliers(&[("eject-share", "25%")]);
        assert!(fail(&outliers, 0).is_some());
        assert!(outliers.without_ejected("db", &pods()[1..]).is_none());
        assert_eq!(callable(&outliers), 4);
    }
}
