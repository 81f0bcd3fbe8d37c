//! What a run of an unchanged test suite has shown, and what the search asks of such a run.
//!
//! A suite that knows nothing of faults fails for many reasons. A run therefore only raises an [`Alarm`], and the
//! search tests that with control runs, each of which has a [`Role`].

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::outcome::Reason;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Guidance {
    pub role: Role,
    pub usual: Usual,
}

/// What the suite does in the baseline.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Usual {
    pub recovery: Recovery,
    /// The suite expects these, so they are no errors.
    pub refusals: BTreeSet<Refusal>,
    /// Whether it talks only to stores.
    pub is_application: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) enum Role {
    /// It fails at its first alarm.
    #[default]
    Alone,
    /// It only records its alarms, so that it counts as a warm run.
    Probe,
    /// It fails at this alarm, which the controls have confirmed.
    Confirmed(Alarm),
    /// The suite meets the delays and errors of another run, but the services meet no fault. Nobody knows whether a
    /// failed attempt has had an effect, so in an imitation either all of them reach the services, or none.
    Imitation { of: SuiteRun, failed_attempts_arrive: bool },
    /// The suite's wall clock waits for the services too.
    Patient,
    /// The suite's wall clock is wrong by this much, for this time.
    Shifted { seconds: f64, during: Range<Duration> },
    /// Each HTTP request gets the status 500, to see whether the suite can fail at all.
    Outage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Alarm {
    /// This copy of the suite has failed, although no error has reached it.
    WrongAnswer(usize),
    NoRecovery,
    /// A port was still closed after the time for a recovery.
    LateRecovery,
    /// With its position among the checks.
    FailedCheck(usize),
}

/// How the suite ends when it runs again, from best to worst. It can fail because its fixtures exist already.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Recovery {
    #[default]
    Passes,
    FailsWithoutErrors,
    MeetsErrors,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SuiteRun {
    /// The copies that have run under faults.
    pub copies: Vec<Pass>,
    /// From the start of the first fault to the end of the last.
    pub faults: Option<Range<Duration>>,
    pub recovery: Recovery,
    /// The command line of each check.
    pub checks: Vec<String>,
    /// Whether a service has reported assertions of its own.
    pub has_assertions: bool,
    pub alarms: Vec<Alarm>,
    /// The alarm at which the run has failed.
    pub raised: Option<Alarm>,
    /// Why a failure of the suite or of a check does not count.
    pub excuse: Option<String>,
    /// The checks that have failed with an excuse.
    pub excused_checks: Vec<String>,
}

/// One execution of a command behind a gateway.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Pass {
    pub failure: Option<Reason>,
    /// The first error that can have reached it.
    pub error: Option<String>,
    /// Its HTTP requests, in order.
    pub exchanges: Vec<Exchange>,
    /// When a connection with another protocol has first failed.
    pub cut: Option<Duration>,
    pub refusals: BTreeSet<Refusal>,
    pub protocols: BTreeSet<Protocol>,
    /// The names of its writes that have failed or were repeated.
    pub struck_writes: BTreeSet<String>,
    /// An address that was still closed after the time for a recovery.
    pub closed: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Protocol {
    /// Any version, and gRPC.
    Http,
    /// That of PostgreSQL or Redis.
    Store,
    Other,
}

/// A reply that has the form of an error.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Refusal {
    /// Its request, without IDs.
    pub request: String,
    /// The number of earlier HTTP requests with that name. One of them may expect a 500, and the next one a 200.
    pub earlier: usize,
    /// What it says, without IDs.
    pub text: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Exchange {
    /// Its method and its path, without IDs.
    pub label: String,
    pub is_write: bool,
    /// How long it has taken, if it has ended after the first fault's start.
    pub delay: Duration,
    /// That of gRPC for such a call, and otherwise that of HTTP.
    pub status: Option<u16>,
    pub is_error: bool,
    /// How often the gateway has sent it again.
    pub repeats: u32,
}

impl Usual {
    pub fn of(baseline: &SuiteRun) -> Self {
        Usual {
            recovery: baseline.recovery,
            refusals: baseline.refusals(),
            is_application: baseline.speaks_only(Protocol::Store),
        }
    }
}

impl SuiteRun {
    pub fn refusals(&self) -> BTreeSet<Refusal> {
        self.copies.iter().flat_map(|copy| copy.refusals.clone()).collect()
    }

    pub fn speaks_only(&self, protocol: Protocol) -> bool {
        self.copies.iter().all(|copy| copy.protocols == BTreeSet::from([protocol]))
    }

    /// Returns whether it could have had another verdict if it had known what is [`Usual`].
    pub fn depends_on_baseline(&self) -> bool {
        let is_plain = self.excuse.is_none() && self.recovery == Recovery::Passes;
        self.faults.is_some() && !(is_plain && self.refusals().is_empty())
    }

    /// Returns its excuse, unless checks have judged the state that the suite has left.
    pub fn unjudged(&self) -> Option<&str> {
        self.excuse.as_deref().filter(|_| self.checks.is_empty() || !self.excused_checks.is_empty())
    }
}
