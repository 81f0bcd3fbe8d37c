//! The settings of a run, apart from its servers. [`Builder`](crate::Builder) documents them.

use std::any::Any;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use harness_env::WallTime;
use serde::{Deserialize, Serialize};

use super::schedule::Schedule;
use super::suite::Guidance;
use super::wording::{Library, Wording};
use harness_wire::Secrets;

/// 1 January 2027. It is fixed, so that a seed repeats, and recent, so that real certificates are valid.
const DEFAULT_START: i64 = 1_798_761_600;

#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub seed: u64,
    pub time_limit: Duration,
    pub max_hosts: usize,
    pub preemption: f64,
    pub shuffles_tasks: bool,
    pub simulates_os: bool,
    pub allows_unknown_names: bool,
    /// Without one, a search also tries other dates.
    pub start_date: Option<WallTime>,
    pub budget: usize,
    pub cpu_limit: Duration,
    /// If set, it replaces random chaos.
    pub schedule: Option<Schedule>,
    pub fault_durations: Option<RangeInclusive<Duration>>,
    pub keeps_going: bool,
    pub real_time_limit: Option<Duration>,
    pub detail: Detail,
    #[cfg_attr(not(feature = "programs"), expect(dead_code, reason = "only a suite needs it"))]
    pub guidance: Guidance,
    /// It replaces `ANATOMY_ARTIFACTS`.
    pub artifacts: Option<PathBuf>,
    pub wording: &'static dyn Wording,
    /// Those that are known before a run.
    pub secrets: Secrets,
    /// The level of each factor, in a study.
    pub levels: BTreeMap<String, Arc<dyn Any + Send + Sync>>,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            seed: 0,
            time_limit: Duration::from_mins(10),
            max_hosts: 16,
            preemption: 0.0,
            shuffles_tasks: true,
            simulates_os: true,
            allows_unknown_names: false,
            start_date: None,
            budget: 500,
            cpu_limit: Duration::from_secs(10),
            schedule: None,
            fault_durations: None,
            keeps_going: false,
            real_time_limit: None,
            detail: Detail::REPORT,
            guidance: Guidance::default(),
            artifacts: None,
            wording: &Library,
            secrets: Secrets::default(),
            levels: BTreeMap::new(),
        }
    }
}

impl Config {
    /// Returns the date on which disks are prepared, and on which runs start unless their schedule has another.
    pub fn usual_start(&self) -> WallTime {
        self.start_date.unwrap_or(WallTime::from_unix(DEFAULT_START))
    }

    pub fn start(&self) -> WallTime {
        let crossing = self.schedule.as_ref().and_then(|schedule| schedule.crossing);
        crossing.map_or(self.usual_start(), |it| {
            WallTime(WallTime::from_unix(it.second).0 - it.after.as_nanos() as i64)
        })
    }

    pub fn preemption(&self) -> f64 {
        let percent = self.schedule.as_ref().and_then(|schedule| schedule.preemption);
        percent.map_or(self.preemption, |percent| f64::from(percent) / 100.0)
    }

    /// Returns whether real programs start in the way that stalls need.
    #[cfg(feature = "programs")]
    pub fn watches_threads(&self) -> bool {
        self.schedule.as_ref().is_some_and(Schedule::has_two_processors)
    }
}

/// What a run records besides its result. None of it changes the run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Detail {
    /// The points for further faults. Under random chaos, the schedule of its faults.
    pub has_points: bool,
    /// The messages for a report, and the artifacts of a failure.
    pub has_report: bool,
    /// Whether it writes artifacts even if it passes.
    pub is_replay: bool,
    /// The steps by which it can be compared with another run.
    pub has_steps: bool,
}

impl Detail {
    pub const RESULT: Detail =
        Detail { has_points: false, has_report: false, is_replay: false, has_steps: false };
    pub const POINTS: Detail = Detail { has_points: true, ..Detail::RESULT };
    pub const REPORT: Detail = Detail { has_report: true, ..Detail::RESULT };
    pub const STEPS: Detail = Detail { has_steps: true, ..Detail::REPORT };
}
