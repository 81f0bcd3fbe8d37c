//! Repeats suspects with fresh seeds, and turns each confirmed group into a weakness.

use std::path::Path;

use harness_scenario::escape;
use harness_scenario::lists::distinct;

use super::candidates::{Candidate, title};
use super::check::{Base, Status};
use super::result::{Cell, Finding, Threshold, Trial, mean};
use super::runner::{Experiment, Runner};
use super::search::SearchError;
use super::stage::Stage;
use super::suspects::Suspect;
use super::weakness::{Case, Fault, Weakness};
use super::{diagnosis, roles};
use crate::causes::mechanism::Mechanism;
use crate::runs::{Extent, RunQuery, RunSummary};

/// At most this many suspects of a group are repeated, and this many groups per requested finding.
const ATTEMPTS: usize = 2;
/// The number of services that are tried as a suspect's role.
const ROLES_MAX: usize = 2;
const PHASE: &str = "confirming findings";

pub(super) struct Confirmation<'c, 'r> {
    pub runner: &'c Runner<'c, 'r>,
    pub stage: &'c Stage,
    pub base: Option<&'c Base>,
    pub found: Confirmed,
}

#[derive(Default)]
pub(super) struct Confirmed {
    pub weaknesses: Vec<Weakness>,
    pub pairs: Vec<Finding>,
    pub unconfirmed_pairs: Vec<Finding>,
    /// The titles of the suspects in groups without a finding.
    pub unreported: Vec<String>,
}

/// A suspect that fresh seeds have confirmed.
struct Repeated {
    weakness: Weakness,
    pair: Option<Finding>,
    /// The suspect's title, without roles.
    origin: String,
}

impl Confirmation<'_, '_> {
    /// Confirms up to `--top` groups, and any further one that has a new finding.
    pub fn confirm(&mut self, groups: &[Vec<Suspect<'_>>]) -> Result<(), SearchError> {
        let top = self.runner.options.top;
        let full = self.found.weaknesses.len() + top;
        for (rank, group) in groups.iter().enumerate() {
            let mut repeated = self.first_new(group)?;
            if repeated.is_none() && self.found.weaknesses.len() < full && rank < top * ATTEMPTS {
                repeated = self.first_confirmed(group)?;
            }
            let titles = group.iter().map(|it| title(&it.candidates));
            let Some(Repeated { mut weakness, pair, origin }) = repeated else {
                self.found.unreported.extend(titles);
                continue;
            };
            weakness.similar = titles.filter(|it| *it != origin).collect();
            let services = group.iter().flat_map(|it| &it.services);
            weakness.services = distinct(weakness.services.iter().chain(services).cloned());
            self.found.weaknesses.push(weakness);
            self.found.pairs.extend(pair);
        }
        self.found.pairs.sort_by(|a, b| a.cell.trial.rank(&b.cell.trial));
        Ok(())
    }

    /// Tries every suspect that may be new, so that an older weakness in its group cannot hide it.
    fn first_new(&mut self, group: &[Suspect<'_>]) -> Result<Option<Repeated>, SearchError> {
        for suspect in group.iter().filter(|it| it.may_be_new) {
            let repeated = self.repeat(suspect)?;
            if repeated.as_ref().is_some_and(|it| it.weakness.status == Some(Status::New)) {
                return Ok(repeated);
            }
        }
        Ok(None)
    }

    fn first_confirmed(&mut self, group: &[Suspect<'_>]) -> Result<Option<Repeated>, SearchError> {
        group.iter().take(ATTEMPTS).find_map(|it| self.repeat(it).transpose()).transpose()
    }

    /// Returns the suspect's candidates with roles as targets, if they then still fail.
    fn by_role(&self, suspect: &Suspect<'_>) -> Result<Vec<Candidate>, SearchError> {
        let stage = self.stage;
        for service in suspect.roles().into_iter().take(ROLES_MAX) {
            let aimed =
                Vec::from_iter(suspect.candidates.iter().map(|it| roles::aim(stage, it, service)));
            let experiment = Experiment { stage, candidates: &aimed, threshold: suspect.threshold };
            if aimed == suspect.candidates || self.runner.probe(PHASE, experiment)?.ever_fails() {
                return Ok(aimed);
            }
        }
        Ok(suspect.candidates.clone())
    }

    fn repeat(&mut self, suspect: &Suspect<'_>) -> Result<Option<Repeated>, SearchError> {
        let candidates = self.by_role(suspect)?;
        let mut experiment =
            Experiment { stage: self.stage, candidates: &candidates, threshold: suspect.threshold };
        let pair = suspect.cell.map(|it| self.repeat_pair(&candidates, it)).transpose()?;
        match &pair {
            Some(pair) if pair.is_confirmed() => {
                let alone = mean(&Vec::from_iter(pair.confirmations.iter().map(Trial::loss_alone)));
                experiment.threshold = Threshold::above(alone, self.runner.options.min_excess);
            }
            Some(pair) => {
                let known = &mut self.found.unconfirmed_pairs;
                known.retain(|it| it.cell.candidates != pair.cell.candidates);
                known.push(pair.clone());
                return Ok(None);
            }
            None if self.runner.sample(PHASE, experiment)?.mostly_fails() => {}
            None => return Ok(None),
        }
        let weakness = self.weakness(experiment, pair.as_ref())?;
        Ok(Some(Repeated { weakness, pair, origin: title(&suspect.candidates) }))
    }

    /// Runs a pair, each half and neither, with the search's seed and with fresh ones.
    fn repeat_pair(&self, pair: &[Candidate], cell: &Cell) -> Result<Finding, SearchError> {
        let (scenario, settings) = self.stage.four_runs([&pair[0], &pair[1]])?;
        let seeds = self.runner.seeds(self.stage).into_iter();
        let queries = seeds
            .flat_map(|seed| settings.clone().map(|it| RunQuery::new(it, seed, Extent::FullRun)));
        let rows = self.runner.execute(PHASE, &scenario, &Vec::from_iter(queries))?;
        let rows = Vec::from_iter(rows.iter().map(|it| &**it));
        let (own, fresh) =
            rows.as_chunks::<4>().0.split_first().expect("the runs of the first seed");
        let options = self.runner.options;
        let file = options.free_path(&self.stage.file(pair))?;
        Ok(Finding {
            replay: self.replay(pair, &file, own[3])?,
            cell: Cell { trial: Trial::of(*own, options.min_excess), file, ..cell.clone() },
            confirmations: fresh.iter().map(|it| Trial::of(*it, options.min_excess)).collect(),
            mechanism: Mechanism::of(*own),
            pair: pair.to_vec(),
        })
    }

    pub(super) fn weakness(
        &self,
        experiment: Experiment<'_>,
        pair: Option<&Finding>,
    ) -> Result<Weakness, SearchError> {
        let Experiment { stage, candidates, threshold } = experiment;
        let sample = self.runner.sample(PHASE, experiment)?;
        let own = &sample.runs[0];
        let file = self.runner.options.free_path(&stage.file(candidates))?;
        let case = Case {
            title: title(candidates),
            faults: candidates.iter().map(Fault::of).collect(),
            seed: stage.seed,
            timing: stage.timing,
            threshold,
            loss: sample.loss(),
            blocked: None,
        };
        let mechanism = pair.and_then(|it| it.mechanism.as_ref());
        let comparison = self.base.map(|it| it.compare(self.runner, &case, &sample)).transpose()?;
        Ok(Weakness {
            status: comparison.as_ref().map(|it| it.status),
            loss_before: comparison.and_then(|it| it.loss_before),
            case,
            severity: own.severity,
            losses: sample.fresh_losses().to_vec(),
            confirmed_seeds: pair.map_or(sample.failures(), Finding::confirmed_seeds),
            why: match mechanism.filter(|_| own.violations.is_empty()) {
                Some(it) => diagnosis::affecting_users(stage, it)
                    .describe([&candidates[0].label(), &candidates[1].label()]),
                None => diagnosis::describe(own),
            },
            services: distinct(sample.runs.iter().flat_map(|it| diagnosis::services(stage, it))),
            similar: Vec::new(),
            curve: diagnosis::curve(stage, own),
            fix: None,
            replay: self.replay(candidates, &file, own)?,
            file,
            candidates: candidates.to_vec(),
            has_violation: sample.has_violation(),
        })
    }

    fn replay(
        &self,
        candidates: &[Candidate],
        file: &Path,
        run: &RunSummary,
    ) -> Result<String, String> {
        let (scenario, settings) = self.stage.load(&self.stage.file(candidates))?;
        let file = escape::shell(&file.to_string_lossy());
        let arguments = settings.to_arguments(&scenario);
        let RunSummary { seed, digest, .. } = run;
        // A run with real programs may not be exact.
        Ok(match scenario.has_real_programs(&settings) {
            true => format!("anatomy run {file} --seed {seed}{arguments}"),
            false => format!("anatomy replay {file} --seed {seed} --digest {digest}{arguments}"),
        })
    }
}
