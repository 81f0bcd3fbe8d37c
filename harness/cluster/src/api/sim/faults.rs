//! Injects and ends faults.

use std::time::Duration;

use super::Sim;
use crate::faults::active::{ActiveFault, faults};
use crate::faults::random::random_chaos;
use crate::faults::real_files::real_files;
use crate::faults::{datagrams, machine, network, process};
use crate::hosts::target::{Target, checked};
use crate::model::kinds::Chaos;
use crate::search::injector::injector;
use crate::search::injector::scribe::scribe;
use crate::state::config;
use crate::state::conversations::conversations;
use crate::state::report::Shown::Always;
use crate::state::report::{Effect, report};

/// # Chaos
impl Sim {
    /// Injects random faults in the background, one at a time, each on one host or pod of `target`.
    ///
    /// The first fault starts at once or at one of the target's first calls. A fault [lasts](crate::Builder::fault_durations) up to
    /// 45 s, and the next one follows 1 to 10 s later. Call this method again to let faults overlap.
    /// The individual faults appear in a failure report, but not in snapshots.
    ///
    /// Under [`search`](crate::Builder::search), this call only says what may fail from now until it
    /// is ended, and the search chooses the faults. [`ActiveFault::only_at`] narrows it to some statements, requests or files.
    /// A search also cuts off or powers off a whole [zone](crate::zone) at once, if `target` names the zone, or has all
    /// of its hosts and hosts of another zone.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use anatomy_cluster::{Chaos, Etcd, sim};
    ///
    /// sim().etcd(Etcd::members(3)).run(async |sim| {
    ///     let chaos = sim.chaos(["etcd-1", "etcd-2"], &[Chaos::Kill, Chaos::PowerLoss]);
    ///     tokio::time::sleep(Duration::from_secs(20)).await;
    ///     chaos.end();
    ///     sim.eventually(Duration::from_secs(60), async || sim.etcd().put("key", "value").await).await
    /// });
    /// ```
    ///
    /// # Panics
    /// If `kinds` is empty.
    #[track_caller]
    pub fn chaos(self, target: impl Into<Target>, kinds: &[Chaos]) -> ActiveFault {
        assert!(!kinds.is_empty(), "chaos needs at least one kind of fault");
        let target = checked(target);
        crate::api::wiring::branch();
        conversations().name_requests();
        let injector = injector();
        let entry =
            report().log(Always, format!("chaos on {target}"), Effect::Known(injector.is_some()));
        let stop = match injector {
            Some(injector) => injector.open_window(entry, target.clone(), kinds),
            None => {
                let close = scribe().map(|scribe| scribe.open_window(entry, target.clone()));
                let stop = random_chaos().start(entry, target.clone(), kinds.to_vec());
                Box::new(move || [stop].into_iter().chain(close).for_each(|undo| undo()))
            }
        };
        let chaos = faults().add_chaos(entry, stop);
        // A pin asks only for its own faults.
        let has_faults = config().schedule.as_ref().is_some_and(|it| it.fault_count() > 0);
        if !(has_faults && config().detail.is_replay) {
            real_files().add_chaos(chaos, target, kinds);
        }
        chaos
    }

    /// Ends all faults: stops chaos, repairs the network, disks and clocks, restores power, resumes
    /// paused programs and restarts killed ones. It begins the [operations](Self::meanwhile) that have not begun.
    ///
    /// Held and delayed messages continue, and TCP retransmits at once. A stale request therefore arrives before
    /// anything that the test sends next.
    pub fn heal(self) {
        process::heal();
    }
}

/// # Process and power faults
impl Sim {
    /// Kills programs, like `SIGKILL`. Their connections are closed and their file locks released.
    /// Unsynced writes survive, but destructors change no file.
    ///
    /// They stay down until [`restart`](Self::restart), except pods, which their kubelet restarts.
    #[track_caller]
    pub fn kill(self, target: impl Into<Target>) {
        process::kill(Always, &checked(target));
    }

    /// Asks programs to stop, like `SIGTERM`, and kills them after `grace`. The returned future waits
    /// for their end. They stay down as after [`kill`](Self::kill).
    ///
    /// A real program receives the signal. A function receives the request through
    /// [`Env::terminated`](crate::Env::terminated), not through `tokio::signal`, and is killed immediately
    /// if it has never called that method. The simulated etcd and apiserver stop as their release does.
    #[track_caller]
    pub fn terminate<T: Into<Target>>(
        self,
        target: T,
        grace: Duration,
    ) -> impl Future<Output = ()> + use<T> {
        let target = checked(target);
        process::terminate(Always, &target, target.units(), grace)
    }

    /// Kills programs if they are running, and starts them again.
    #[track_caller]
    pub fn restart(self, target: impl Into<Target>) {
        process::restart(Always, &checked(target));
    }

    /// Freezes programs, like `SIGSTOP` or a long garbage collection. Their connections stay open.
    #[track_caller]
    pub fn pause(self, target: impl Into<Target>) {
        process::pause(Always, &checked(target));
    }

    /// Resumes paused programs.
    #[track_caller]
    pub fn resume(self, target: impl Into<Target>) {
        let target = checked(target);
        process::resume(Always, &target, target.units());
    }

    /// Cuts the power of hosts. Peers are not notified, and unsynced writes are lost or torn.
    ///
    /// # Panics
    /// If the target includes the host `test`.
    #[track_caller]
    pub fn power_off(self, target: impl Into<Target>) {
        process::power_off(Always, &checked(target));
    }

    /// Restores the power of hosts, and starts their programs.
    #[track_caller]
    pub fn power_on(self, target: impl Into<Target>) {
        process::power_on(Always, &checked(target));
    }
}

/// # Network faults
///
/// TCP retransmits lost packets with backoff, as on Linux. A connection therefore stalls during a
/// partition, and can take a while to recover afterwards.
impl Sim {
    /// Drops all packets between `a` and `b`.
    #[track_caller]
    pub fn partition(self, a: impl Into<Target>, b: impl Into<Target>) -> ActiveFault {
        network::partition(Always, checked(a), checked(b))
    }

    /// Drops the packets that `from` sends to `to`.
    #[track_caller]
    pub fn partition_one_way(self, from: impl Into<Target>, to: impl Into<Target>) -> ActiveFault {
        network::partition_one_way(Always, checked(from), checked(to))
    }

    /// Partitions `target` from all other hosts and pods, including the test's own host. An isolated
    /// pod also fails its kubelet's probes.
    #[track_caller]
    pub fn isolate(self, target: impl Into<Target>) -> ActiveFault {
        network::isolate(Always, checked(target))
    }

    /// Sets the one-way latency between `a` and `b`, which is normally about 1 ms.
    #[track_caller]
    pub fn latency(
        self,
        a: impl Into<Target>,
        b: impl Into<Target>,
        latency: Duration,
    ) -> ActiveFault {
        network::latency(Always, checked(a), checked(b), latency)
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
        network::packet_loss(Always, checked(a), checked(b), rate)
    }

    /// Resets the TCP connections between `a` and `b` at both ends, as a restarting proxy would. Data
    /// in flight is lost, and new connections work.
    #[track_caller]
    pub fn reset_connections(self, a: impl Into<Target>, b: impl Into<Target>) {
        network::reset_connections(Always, &checked(a), &checked(b));
    }

    /// Makes the name lookups of `target` fail with a temporary error. Its connections stay open.
    #[track_caller]
    pub fn dns_failure(self, target: impl Into<Target>) -> ActiveFault {
        network::dns_failure(Always, checked(target))
    }
}

/// # Datagram faults
///
/// They affect the UDP datagrams that `target` sends and receives.
impl Sim {
    /// Delivers each datagram twice.
    #[track_caller]
    pub fn duplicate_datagrams(self, target: impl Into<Target>) -> ActiveFault {
        datagrams::duplicate(Always, checked(target))
    }

    /// Holds back every other datagram until the next one between the same hosts has overtaken it, or
    /// the fault ends.
    #[track_caller]
    pub fn reorder_datagrams(self, target: impl Into<Target>) -> ActiveFault {
        datagrams::reorder(Always, checked(target))
    }
}

/// # Clock and disk faults
///
/// Disk faults affect etcd, real programs and [`Env::disk`](crate::Env::disk). A host or pod that exits after
/// such an error starts again. They cannot reach `std::fs` in a [host](Sim::host), and a run that depends on that
/// is [inconclusive](crate::Failure).
impl Sim {
    /// Shifts `SystemTime` on hosts. A negative value sets it back. `Instant` is not affected.
    #[track_caller]
    pub fn clock_skew(self, target: impl Into<Target>, seconds: impl Into<f64>) -> ActiveFault {
        let seconds = seconds.into();
        assert!(seconds.abs() < 1e9, "clock skew must be less than 1e9 seconds, not {seconds}");
        machine::clock_skew(Always, checked(target), seconds)
    }

    /// Adds `delay` to every disk read and sync.
    #[track_caller]
    pub fn slow_disk(self, target: impl Into<Target>, delay: Duration) -> ActiveFault {
        machine::slow_disk(Always, checked(target), delay)
    }

    /// Makes disk writes fail for lack of space. A real program's first write can succeed in part.
    #[track_caller]
    pub fn full_disk(self, target: impl Into<Target>) -> ActiveFault {
        machine::full_disk(Always, checked(target))
    }

    /// Makes disk operations fail with an I/O error. A real program loses the data of a failed sync.
    #[track_caller]
    pub fn failing_disk(self, target: impl Into<Target>) -> ActiveFault {
        machine::failing_disk(Always, checked(target))
    }
}
