//! Tests the fixes of all findings together. Edits move pods, so fixes that work alone can fail as a whole.

use harness_scenario::lists::distinct;
use serde::Serialize;

use super::FixVerdict;
use super::edit::{self, Edit};
use crate::interactions::check::{self, Recheck};
use crate::interactions::comparison::margin;
use crate::interactions::runner::Runner;
use crate::interactions::search::SearchError;
use crate::interactions::stage::Stage;
use crate::interactions::weakness::Weakness;

/// What all fixes achieve together.
#[derive(Clone, Debug, Serialize)]
pub struct Combination {
    /// What `--against` reports once they are applied, for each finding in order.
    pub findings: Vec<Recheck>,
    /// Why they are not offered together.
    pub rejected: Option<String>,
    #[serde(skip)]
    pub(super) edits: Vec<Edit>,
}

/// Reruns every finding with all fixes that block no operation, if there are any.
pub(in crate::interactions) fn combine(
    runner: &Runner<'_, '_>,
    stage: &Stage,
    weaknesses: &[Weakness],
) -> Result<Option<Combination>, SearchError> {
    let fixes = weaknesses.iter().flat_map(|weakness| &weakness.fix);
    let fixes = fixes.filter(|fix| fix.verdict != FixVerdict::Blocked);
    let edits = distinct(fixes.flat_map(|fix| fix.edits.clone()));
    if edits.is_empty() {
        return Ok(None);
    }
    let edited = stage.with_objects(edit::apply(&stage.scenario.manifests.objects, &edits)?)?;
    let findings = weaknesses.iter().map(|weakness| check::rerun(runner, &edited, &weakness.case));
    Ok(Some(match findings.collect::<Result<Vec<_>, _>>() {
        Ok(findings) => Combination { rejected: findings.iter().find_map(harm), findings, edits },
        Err(SearchError::Failed(why)) => {
            Combination { findings: Vec::new(), rejected: Some(why), edits }
        }
        Err(error) => return Err(error),
    }))
}

/// Says how the edits make a finding worse, if they do.
fn harm(recheck: &Recheck) -> Option<String> {
    let case = &recheck.case;
    if recheck.is_blocked && case.blocked.is_none() {
        return Some(format!("`{}` can then never finish", case.title));
    }
    let has_grown = case.blocked.is_none() && recheck.loss_now? - case.loss >= margin(case.loss);
    has_grown.then(|| format!("`{}` then loses more", case.title))
}

#[test]
fn combination_that_blocks_or_worsens_a_finding_is_rejected() {
    use crate::fixtures::interactions::{loss, search};
    use crate::interactions::check::Status;

    let found = search(loss, |options| options.budget = Some(0)).expect("a result");
    let case = found.weaknesses[0].case.clone();
    assert_eq!(case.loss, 80.0);
    for (status, loss_now, is_blocked, is_rejected) in [
        (Status::Fixed, 0.0, false, false),
        (Status::StillFailing, 90.0, false, false),
        (Status::StillFailing, 100.0, false, true),
        (Status::StillFailing, 80.0, true, true),
        (Status::Blocked, 0.0, true, true),
    ] {
        let recheck = Recheck {
            case: case.clone(),
            status,
            loss_now: Some(loss_now),
            reason: None,
            is_blocked,
        };
        assert_eq!(harm(&recheck).is_some(), is_rejected, "{recheck:?}");
    }
}
