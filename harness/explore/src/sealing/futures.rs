//! Executes the futures of a run and counts those that reach its severity.
//!
//! Instants are numbered by the whole seconds of the run's acts, because the wall clock jumps between them.

use std::sync::Arc;
use std::time::Duration;

use super::{ActorLuck, Moment, SCREENING_FUTURES};
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_analysis::stats::{Interval, Verdict};
use harness_env::WallTime;
use harness_scenario::outcome::Severity;
use harness_scenario::recipe::{Change, Effect};
use harness_scenario::{Act, Settings};

/// The failures that decide a severity lie within so many seconds from its beginning.
const DECIDED_AFTER_SECONDS: f64 = 120.0;

/// The futures of one run.
pub(super) struct Futures<'r, 'm> {
    pub runs: &'r Runs<'m>,
    pub settings: &'r Settings,
    pub base: &'r RunSummary,
    pub target: Severity,
    /// The number of futures for a conclusion.
    pub count: usize,
    /// Each act with the number of its instants, until the severity is decided.
    pub acts: Vec<(&'r Act, u64)>,
}

impl<'r, 'm> Futures<'r, 'm> {
    pub fn new(
        runs: &'r Runs<'m>,
        settings: &'r Settings,
        base: &'r RunSummary,
        target: Severity,
        count: usize,
    ) -> Self {
        let scenario = runs.scenario();
        let since = base.since(target);
        let decided = since.map_or(f64::MAX, |since| since as f64 + DECIDED_AFTER_SECONDS);
        let acts = base.acts.iter().filter(|span| span.start <= decided).filter_map(|span| {
            let act = scenario.act(&span.name)?;
            let seconds = span.end.min(decided) - scenario.calendar.offset_of(act.starts);
            Some((act, (seconds.round() as u64).min(act.lasts_at_most().as_secs()).max(1)))
        });
        Futures { runs, settings, base, target, count, acts: acts.collect() }
    }

    /// Returns the number of the last instant.
    pub fn last_second(&self) -> u64 {
        self.acts.iter().map(|(_, seconds)| seconds).sum::<u64>().saturating_sub(1)
    }

    fn instant(&self, mut second: u64) -> WallTime {
        for (act, seconds) in &self.acts {
            if second < *seconds {
                return act.starts.plus(Duration::from_secs(second));
            }
            second -= seconds;
        }
        panic!("the run has no such instant")
    }

    /// Returns the seconds from the scenario's zero, to the millisecond.
    pub fn offset(&self, at: WallTime) -> f64 {
        (self.runs.scenario().calendar.offset_of(at) * 1000.0).round() / 1000.0
    }

    /// Executes the run with each list of further changes.
    pub fn execute(
        &self,
        what: &str,
        recipes: impl IntoIterator<Item = Vec<Change>>,
    ) -> Result<Vec<Arc<RunSummary>>, String> {
        let query = |changes: Vec<Change>| {
            let then = |settings: Settings, change| settings.then(self.runs.scenario(), change);
            let settings = changes.iter().try_fold(self.settings.clone(), then);
            let settings = settings.map_err(|error| error.to_string())?;
            Ok(RunQuery::new(settings, self.base.seed, Extent::UntilSeverity(self.target)))
        };
        let queries: Vec<RunQuery> =
            recipes.into_iter().map(query).collect::<Result<_, String>>()?;
        self.runs.execute(what, &queries)
    }

    /// Returns the share of conclusive runs that reach the severity.
    pub fn share(&self, rows: &[Arc<RunSummary>]) -> Interval {
        self.runs.share(rows, self.target)
    }

    pub fn judge(&self, row: &RunSummary) -> Verdict {
        self.runs.judge(row, self.target)
    }

    /// Executes the first `count` futures of an instant.
    pub fn with_other_luck(&self, second: u64, count: usize) -> Result<Moment, String> {
        let at = self.instant(second);
        let rows =
            self.execute("futures", (1..=count as u64).map(|n| vec![Change::luck(at, n)]))?;
        let escape = rows.iter().find(|row| self.judge(row) == Verdict::Safe);
        let escape = escape.map(|row| row.replay.clone());
        Ok(Moment { at: self.offset(at), share: self.share(&rows), escape })
    }

    /// Changes the luck of one actor at a time. Those with an escape in the first futures get all of them.
    pub fn by_actor(&self, second: u64, actors: &[String]) -> Result<Vec<ActorLuck>, String> {
        let at = self.instant(second);
        let measure = |actors: &[String], count: usize| -> Result<Vec<ActorLuck>, String> {
            let recipes = actors.iter().flat_map(|actor| {
                let effect = |number| Effect::Luck { number, actor: Some(actor.clone()) };
                (1..=count as u64).map(move |number| vec![Change { at, effect: effect(number) }])
            });
            let rows = self.execute("futures with one actor reseeded", recipes)?;
            let luck = |(actor, rows): (&String, _)| ActorLuck {
                actor: actor.clone(),
                share: self.share(rows),
            };
            Ok(actors.iter().zip(rows.chunks(count)).map(luck).collect())
        };
        let screened = measure(actors, SCREENING_FUTURES.min(self.count))?;
        let (escaping, others): (Vec<_>, Vec<_>) =
            screened.into_iter().partition(|one| one.share.hits < one.share.runs);
        let escaping: Vec<String> = escaping.into_iter().map(|one| one.actor).collect();
        let mut found = measure(&escaping, self.count)?;
        found.sort_by_key(|one| one.share.hits);
        found.extend(others.into_iter().filter(|one| one.share.runs > 0));
        Ok(found)
    }
}
