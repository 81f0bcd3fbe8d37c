//! What the baseline runs establish. Every run with faults is judged against it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use harness_env::Lock;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::course::Course;
use super::trials;
use crate::operator::checks::doubts::Doubt;
use crate::operator::checks::permissions::Permission;
use crate::operator::checks::{Checks, relations};
use crate::operator::compare::end_state::{Difference, EndState};
use crate::operator::compare::inputs::Inputs;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::setup::definitions::Definitions;
use crate::operator::state::fields::Rewritten;
use crate::search::{FailedRun, Failure};

/// What the runs without faults have shown.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Expected {
    /// The states in which a run may end.
    pub(crate) states: Vec<EndState>,
    /// The time at which the first run has reached one of them. Until then, moments of faults can occur.
    pub(crate) at: Duration,
    /// The time that the program needs after the workload.
    pub(crate) span: Duration,
    pub(crate) tolerance: Tolerance,
    /// The general checks, with what each has learned.
    pub(crate) checks: Checks,
    /// The findings that need no fault, and after which a search can go on.
    pub(crate) flaws: Vec<FailedRun>,
    /// See [`revised_later`](super::controls::revised_later).
    pub(crate) revised: Rewritten,
    #[serde(skip)]
    pub(crate) witnesses: Witnesses,
    #[serde(skip)]
    pub(crate) definitions: Definitions,
    #[serde(skip)]
    pub(crate) trials: Arc<trials::Shared>,
    /// What a run does in place of a comparison with `states`.
    #[serde(skip)]
    pub(crate) course: Option<Arc<Course>>,
    /// The signs that the program does not do its work.
    pub(crate) doubts: Vec<Doubt>,
    pub(crate) permissions: Vec<Permission>,
    /// Whether the runs need tokio's driver of signals, which makes them slower.
    pub(crate) waits_for_signals: bool,
    /// The same for [`Operator::before_deletion`](crate::operator::Operator::before_deletion).
    #[serde(serialize_with = "write_shared", deserialize_with = "read_shared")]
    pub(crate) before_deletion: Option<Arc<Expected>>,
}

/// The end of a run in which several steps are one, and the values that the program has overwritten in it.
type Merged = Option<(EndState, Rewritten)>;

/// Such runs by their first and last merged step.
type MergedRuns = BTreeMap<(usize, usize), Arc<OnceLock<Merged>>>;

/// The end of a run without faults, unless it has failed.
type Control = OnceLock<Option<EndState>>;

/// The results of the runs for evidence so far.
#[derive(Clone, Default)]
pub(crate) struct Witnesses {
    pub merged: Arc<Lock<MergedRuns>>,
    pub restarted: Arc<OnceLock<Rewritten>>,
    pub inputs: Arc<OnceLock<Option<Inputs>>>,
    /// The ends of the controls with other seeds.
    pub seeds: Arc<Lock<BTreeMap<u64, Arc<Control>>>>,
}

fn write_shared<S: Serializer>(shared: &Option<Arc<Expected>>, to: S) -> Result<S::Ok, S::Error> {
    shared.as_deref().serialize(to)
}

fn read_shared<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Arc<Expected>>, D::Error> {
    Ok(Option::deserialize(from)?.map(Arc::new))
}

impl Expected {
    /// Returns the baseline's findings after which a search can go on.
    pub(crate) fn failures(&self) -> Vec<Failure> {
        self.flaws.iter().map(FailedRun::to_failure).collect()
    }

    /// Returns the tolerance that also knows what varies in the objects which the workload deletes. A run that ends
    /// before the deletion is compared with the whole one, so both have to leave out the same fields.
    pub(crate) fn tolerance_of_writes(&self) -> Tolerance {
        let mut tolerance = self.tolerance.clone();
        if let Some(earlier) = self.before_deletion.as_ref().map(|it| it.tolerance_of_writes()) {
            tolerance.periodic.extend(earlier.periodic);
            tolerance.templates.extend(earlier.templates);
            for (group, masks) in earlier.masks {
                masks.into_iter().for_each(|(place, mask)| tolerance.add(&group, &place, mask));
            }
        }
        tolerance
    }

    /// Returns the expected state that is most like `state`, and the differences.
    pub(crate) fn nearest(&self, state: &EndState) -> (&EndState, Vec<Difference>) {
        self.nearest_with(state, &self.tolerance)
    }

    /// As [`Expected::nearest`], with another tolerance.
    pub(crate) fn nearest_with(
        &self,
        state: &EndState,
        tolerance: &Tolerance,
    ) -> (&EndState, Vec<Difference>) {
        let mut compared = Vec::new();
        for other in &self.states {
            let differences =
                relations::without_skipped(state.differences(other, tolerance), tolerance);
            if differences.is_empty() {
                return (other, differences);
            }
            compared.push((other, differences));
        }
        let nearest = compared.into_iter().min_by_key(|(_, differences)| differences.len());
        nearest.expect("the first run has a state")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::compare::tolerance::Mask;
    use crate::operator::state::fields::Fields;
    use crate::operator::state::pattern::Pattern;

    #[test]
    fn writes_lack_the_same_fields_with_and_without_the_deletion() {
        let group = "statefulsets/default/db";
        let mut shorter = Expected::default();
        shorter.tolerance.periodic.insert(Pattern::of(group, Some("/status/beat")));
        shorter.tolerance.add(group, "/spec/key", Mask::Random);
        let whole =
            Expected { before_deletion: Some(Arc::new(shorter.clone())), ..Expected::default() };
        let field = |place: &str, value: &str| (place.to_owned(), vec![value.into()]);
        let written = ["/spec/key", "/spec/size", "/status/beat"].map(|place| field(place, "1"));
        let compared = Fields::from([field("/spec/key", "<any value>"), field("/spec/size", "1")]);
        for expected in [shorter, whole] {
            let tolerance = expected.tolerance_of_writes();
            assert_eq!(tolerance.apply(group, Fields::from(written.clone())), compared);
        }
    }
}
