//! Narrows the candidates to those that the user asks for.

use harness_scenario::lists::{distinct, group_by};
use harness_scenario::suggest;

use super::candidates::{self, Candidate, Subject, hyphenate};
use super::stage::Stage;

/// The candidates of a search.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The selected candidates, grouped by kind.
    pub candidates: Vec<Candidate>,
    /// The names of those that exceed the number of targets per kind.
    pub over_limit: Vec<String>,
    /// The names of those that `--only` or `--skip` exclude.
    pub excluded: Vec<String>,
}

impl Selection {
    /// Selects up to `targets` candidates of each kind, and all that `only` names in full. A pattern is
    /// `KIND`, `TARGET` or `KIND:TARGET`. If several candidates have the same steps, only the first is selected.
    ///
    /// # Errors
    /// A pattern matches no candidate.
    pub fn of(
        stage: &Stage,
        only: &[String],
        skip: &[String],
        targets: usize,
    ) -> Result<Self, String> {
        let all = candidates::all(stage);
        let (only, skip) = (patterns("--only", only, &all)?, patterns("--skip", skip, &all)?);
        let (wanted, excluded): (Vec<_>, Vec<_>) = all.into_iter().partition(|candidate| {
            let is_in = |patterns: &[String]| patterns.iter().any(|it| matches(it, candidate));
            (only.is_empty() || is_in(&only)) && !is_in(&skip)
        });
        let (mut candidates, mut over_limit) = (Vec::<Candidate>::new(), Vec::new());
        for mut kind in group_by(wanted, |a, b| a.kind == b.kind) {
            kind.retain(|new| candidates.iter().all(|it| it.steps != new.steps));
            for (n, mut candidate) in interleave(kind).enumerate() {
                candidate.is_contrived &= only.is_empty();
                match n < targets || only.contains(&candidate.name()) {
                    true => candidates.push(candidate),
                    false => over_limit.push(candidate),
                }
            }
        }
        let mut counted = candidates.clone();
        let over_limit = new_names(over_limit, &mut counted);
        let excluded = new_names(excluded, &mut counted);
        Ok(Selection { candidates, over_limit, excluded })
    }
}

/// Returns the names of the candidates whose steps are not yet `counted`, so that the total is the same for any
/// selection.
fn new_names(candidates: Vec<Candidate>, counted: &mut Vec<Candidate>) -> Vec<String> {
    let mut names = Vec::new();
    for candidate in candidates {
        if counted.iter().all(|known| known.steps != candidate.steps) {
            names.push(candidate.name());
            counted.push(candidate);
        }
    }
    names
}

/// Alternates between machine groups and between services, so that a limit keeps some of each.
fn interleave(candidates: Vec<Candidate>) -> impl Iterator<Item = Candidate> {
    let groups = group_by(candidates, |a, b| a.subject == b.subject);
    let mut all = Vec::from_iter(groups.into_iter().flat_map(|it| it.into_iter().enumerate()));
    all.sort_by_key(|(turn, it)| (*turn, it.subject != Subject::Other));
    all.into_iter().map(|(_, candidate)| candidate)
}

fn matches(pattern: &str, candidate: &Candidate) -> bool {
    // `web` also matches the settings of that service, such as `web.delay`.
    let is_target = |name: &str| {
        let rest = candidate.target.strip_prefix(name).filter(|_| !name.is_empty());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    match pattern.split_once(':') {
        Some((kind, target)) => candidate.kind == kind && is_target(target),
        None => candidate.kind == pattern || is_target(pattern),
    }
}

/// Normalizes the patterns of an option, and checks that each matches a candidate.
fn patterns(option: &str, given: &[String], all: &[Candidate]) -> Result<Vec<String>, String> {
    let check = |given: &String| {
        let pattern = Vec::from_iter(given.split(':').map(hyphenate)).join(":");
        if all.iter().any(|it| matches(&pattern, it)) {
            return Ok(pattern);
        }
        let kind = pattern.split(':').next().unwrap_or_default();
        let names = Vec::from_iter(all.iter().filter(|it| it.kind == kind).map(Candidate::name));
        let help = match names.is_empty() {
            true => suggest::allowed(kind, distinct(all.iter().map(|it| it.kind.as_str()))),
            false => suggest::allowed(&pattern, names.iter().map(String::as_str)),
        };
        Err(format!("{option} {given}: no candidate matches (see --list); {help}"))
    };
    given.iter().map(check).collect()
}
