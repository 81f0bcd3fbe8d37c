//! Configures a simulation.

use std::ops::RangeInclusive;
use std::time::Duration;

use harness_env::WallTime;
use harness_sim::World;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use crate::model::config::Config;
use crate::runner::terminal::print_warnings;

/// Returns a simulation builder. By default, the simulation has only the hosts that the test adds.
pub fn sim() -> Builder {
    Builder {
        config: Config::default(),
        #[cfg(feature = "etcd")]
        etcd: None,
        #[cfg(feature = "kubernetes")]
        kubernetes: None,
        #[cfg(feature = "mesh")]
        mesh: None,
        #[cfg(feature = "mesh")]
        retries: mini_mesh::Retries::DEFAULT,
    }
}

/// The configuration of a simulation. See [`sim()`].
#[derive(Clone, Debug)]
#[must_use = "call `run`, `sweep` or `search` to start the simulation"]
pub struct Builder {
    pub(super) config: Config,
    #[cfg(feature = "etcd")]
    pub(super) etcd: Option<crate::servers::etcd::Etcd>,
    #[cfg(feature = "kubernetes")]
    pub(super) kubernetes: Option<crate::servers::kubernetes::cluster::Settings>,
    #[cfg(feature = "mesh")]
    pub(super) mesh: Option<mini_mesh::Version>,
    #[cfg(feature = "mesh")]
    pub(super) retries: mini_mesh::Retries,
}

impl Builder {
    /// Sets the seed for [`run`](Self::run). The default is 0, and `ANATOMY_SEED` overrides it.
    pub fn seed(mut self, seed: u64) -> Self {
        self.config.seed = seed;
        self
    }

    /// Fails the test after this much virtual time. The default is 10 minutes.
    pub fn time_limit(mut self, time_limit: Duration) -> Self {
        self.config.time_limit = time_limit;
        self
    }

    /// Sets how long the faults of [`Sim::chaos`](crate::Sim::chaos) last. By default, they last up to 45 s.
    ///
    /// A [search](Self::search) tries both ends of the range at each point. For faults of minutes, also
    /// raise the [`time_limit`](Self::time_limit) and your test's own timeouts.
    ///
    /// # Panics
    /// If the range is empty, or not within 1 ms and 30 days.
    #[track_caller]
    pub fn fault_durations(mut self, range: RangeInclusive<Duration>) -> Self {
        let [start, end] = [range.start(), range.end()].map(Duration::as_millis);
        assert!(
            1 <= start && start <= end && end <= 30 * 24 * 3600 * 1000,
            "fault durations must be a range within 1 ms and 30 days, not {range:?}"
        );
        // Schedules have whole milliseconds.
        let [start, end] = [start, end].map(|millis| Duration::from_millis(millis as u64));
        self.config.fault_durations = Some(start..=end);
        self
    }

    /// Sets how many hosts the test can add. The default is 16; unused ones cost a little time.
    pub fn max_hosts(mut self, max_hosts: usize) -> Self {
        self.config.max_hosts = max_hosts;
        self
    }

    /// Sets the probability that a goroutine of the [modelled etcd client](crate::etcd::client) is
    /// preempted at a point where the real client has a race. The default is 0. A [search](Self::search) also tries
    /// other probabilities, up to 0.5.
    ///
    /// # Panics
    /// If the probability is not between 0 and 1.
    #[track_caller]
    pub fn preemption(mut self, probability: f64) -> Self {
        assert!((0.0..=1.0).contains(&probability), "preemption must be between 0 and 1");
        self.config.preemption = probability;
        self
    }

    /// Sets whether the seed varies the order of ready tasks in your hosts, clients and pods. It
    /// does by default.
    ///
    /// A host's main future can be delayed whenever it is woken. A `tokio::spawn` task can be
    /// delayed where it awaits a tokio timer, channel or `JoinHandle`, or a socket, as if it
    /// had used up its cooperative budget. tokio offers no way to delay it elsewhere, for example
    /// before its first `await`, after `yield_now`, or in the queue of a lock.
    pub fn shuffle_tasks(mut self, shuffles_tasks: bool) -> Self {
        self.config.shuffles_tasks = shuffles_tasks;
        self
    }

    /// Starts the wall clock at midnight UTC of a date such as `"2026-06-01"`, for example to make
    /// your certificates valid. The default is 1 January 2027, and a [search](Self::search) then also lets a few runs
    /// cross midnight, the end of a year and other special moments.
    ///
    /// # Panics
    /// If the text is not a date between 1970 and 2200.
    #[track_caller]
    pub fn start_date(mut self, date: &str) -> Self {
        let parsed =
            Date::strptime("%F", date.trim()).ok().filter(|it| (1970..=2200).contains(&it.year()));
        let Some(midnight) = parsed.and_then(|it| it.to_zoned_datetime(TimeZone::UTC).ok()) else {
            panic!("invalid start date {date:?}; expected YYYY-MM-DD between 1970 and 2200")
        };
        self.config.start_date = Some(WallTime::from_unix(midnight.timestamp().as_second()));
        self
    }

    /// Sets whether sockets, name lookups, `spawn_blocking`, variables and the effects of a kill on
    /// files are simulated. They are by default. Otherwise hosts can use only their [`Env`](crate::Env).
    pub fn simulate_os(mut self, simulates_os: bool) -> Self {
        self.config.simulates_os = simulates_os;
        self
    }

    /// Makes the lookup of an unknown name return an error, instead of failing the test. Use this if
    /// your code retries until its peers exist.
    pub fn allow_unknown_names(mut self) -> Self {
        self.config.allows_unknown_names = true;
        self
    }

    /// Adds the `log` crate's records to failure reports and [`Sim::events`](crate::Sim::events).
    ///
    /// This installs the test binary's global logger, so a later `env_logger::init()` panics. If
    /// there already is a logger, it prints a warning instead.
    pub fn capture_log_records(self) -> Self {
        if !World::capture_log_records() {
            let warning =
                "`capture_log_records` has no effect, because another logger is installed";
            print_warnings(&[warning.to_owned()]);
        }
        self
    }

    /// Sets how much CPU time a task may use without yielding. The default is 10 seconds.
    ///
    /// In a [search](Self::search), the run then fails. It also fails if it is blocked for three times
    /// as long. Other runs cannot be stopped, and print their seed and host after this much real time.
    pub fn cpu_limit(mut self, cpu_limit: Duration) -> Self {
        self.config.cpu_limit = cpu_limit;
        self
    }
}
