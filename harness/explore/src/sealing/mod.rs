//! Finds when the outage of a run was sealed, by whose luck, and until when each action would have helped.
//!
//! A *future* is the run up to an instant, and from there on other luck. The outage is *sealed* at the instant
//! from which all tried futures reach its severity.
//!
//! * `futures`: executes futures and counts them
//! * `curve`: chooses the instants by bisection
//! * `actions`: the last moment for each action of operators

mod actions;
mod curve;
mod futures;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::runs::{Extent, RunQuery, Runs};
use futures::Futures;
use harness_analysis::stats::Interval;
use harness_scenario::Settings;
use harness_scenario::outcome::{OutagePeriod, Severity};

/// The futures that decide whether an instant or an actor gets all of them.
const SCREENING_FUTURES: usize = 3;

/// The result. Times are seconds from the scenario's zero.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sealing {
    /// The digest of the run.
    pub digest: String,
    /// The severity.
    pub target: Severity,
    /// The outage that was studied instead of `target`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<OutagePeriod>,
    /// The number of futures of an instant that a conclusion rests on.
    pub futures: u64,
    /// The tried instants that have a conclusive future, in order.
    pub instants: Vec<Moment>,
    /// For each actor, the futures from the last open instant in which only its luck differs.
    pub actors: Vec<ActorLuck>,
    /// The actions that operators could have taken or left out.
    pub actions: Vec<LastMoment>,
}

/// The futures of an instant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Moment {
    /// The instant.
    pub at: f64,
    /// The share of futures that reach the severity.
    pub share: Interval,
    /// The command for a future that does not, if there is one.
    pub escape: Option<String>,
}

/// The futures in which only the luck of one actor differs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ActorLuck {
    /// A group of machines, or a kind of draws.
    pub actor: String,
    /// The share of futures that still reach the severity.
    pub share: Interval,
}

/// The last moment for an action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LastMoment {
    /// The action as in a recipe: `apiserver-restart:now` or `mesh-restart:off`.
    pub action: String,
    /// The number of instants at which it was tried with the luck of the run.
    pub tried: usize,
    /// The last of them at which it prevents the severity, if there is one.
    pub last: Option<Prevention>,
}

/// An instant at which an action prevents the severity of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Prevention {
    /// The instant.
    pub at: f64,
    /// The next tried instant, at which it does not.
    pub too_late: Option<f64>,
    /// The share of the instant's futures that reach the severity in spite of the action.
    pub with: Interval,
    /// The share of the same futures without the action.
    pub without: Interval,
    /// The command for the run with the action.
    pub replay: String,
}

impl Moment {
    /// Whether a future does not reach the severity.
    pub fn is_open(&self) -> bool {
        self.share.hits < self.share.runs
    }
}

impl Sealing {
    /// Names what was studied: `total`, or `the outage of pay`.
    pub fn describe_target(&self) -> String {
        crate::wording::name_target(self.target, self.outage.as_ref())
    }

    /// Returns the last instant with a future that does not reach the severity.
    pub fn last_open(&self) -> Option<&Moment> {
        self.instants.iter().rfind(|moment| moment.is_open())
    }

    /// Returns the first instant from which all tried futures reach it.
    pub fn sealed(&self) -> Option<&Moment> {
        self.instants.iter().rev().take_while(|moment| !moment.is_open()).last()
    }

    /// Returns the neighbours among the instants with all futures between which the share rises so much that
    /// their intervals do not overlap.
    pub fn jumps(&self) -> Vec<(&Moment, &Moment)> {
        let full = self.instants.iter().filter(|moment| moment.share.runs >= self.futures);
        let pairs = full.clone().zip(full.skip(1));
        pairs.filter(|(before, after)| curve::is_rise(&before.share, &after.share)).collect()
    }
}

/// Analyses the run of `settings` and `seed` with `futures` for each conclusion. `actors` are the names whose luck
/// a recipe can change. Returns `None` if the run does not reach `target`.
///
/// # Errors
/// As [`Runs::execute`].
pub fn find(
    runs: &Runs,
    (settings, seed): (&Settings, u64),
    target: Severity,
    futures: usize,
    actors: &[String],
) -> Result<Option<Sealing>, String> {
    let query = RunQuery::new(settings.clone(), seed, Extent::FullRun);
    let base = runs.execute("original run", &[query])?.remove(0);
    if !base.reaches(target) {
        return Ok(None);
    }
    let all = Futures::new(runs, settings, &base, target, futures);
    let mut counts = BTreeMap::new();
    let shares = curve::measure(all.last_second(), futures, |second, count| {
        counts.insert(second, count);
        Ok(all.with_other_luck(second, count)?.share)
    })?;
    let moments = shares
        .iter()
        .filter(|(_, share)| share.runs > 0)
        .map(|(second, _)| all.with_other_luck(*second, counts[second]));
    let open = shares.iter().rfind(|(_, share)| share.hits < share.runs);
    Ok(Some(Sealing {
        digest: base.digest.clone(),
        target,
        outage: runs.focused_outage(),
        futures: futures as u64,
        instants: moments.collect::<Result<_, _>>()?,
        actors: open.map_or(Ok(Vec::new()), |(second, _)| all.by_actor(*second, actors))?,
        actions: actions::last_moments(&all)?,
    }))
}
