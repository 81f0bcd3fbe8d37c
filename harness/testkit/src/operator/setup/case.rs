//! What the test of an operator consists of, and what its runs without faults teach.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::connections::Program;
use super::definitions::Definitions;
use super::host::Hosting;
use super::installer::{self, Account};
use super::manifests::Manifests;
use super::outside::Outside;
use super::webhooks;
use crate::operator::checks;
use crate::operator::checks::commands::Commands;
use crate::operator::checks::deletions::Deletions;
use crate::operator::checks::health::Doubt;
use crate::operator::checks::permissions::Permission;
use crate::operator::checks::replacements::Replacement;
use crate::operator::checks::rewrites::Rewritten;
use crate::operator::compare::end_state::{Difference, EndState};
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::run::excuses::Witnesses;
use crate::operator::state::mirror::ObjectCheck;
use crate::operator::state::pattern::Pattern;
use crate::search::{FailedRun, Moment};
use crate::service::ClientSettings;

/// An operator with its workload, its checks and the size of its cluster.
#[derive(Clone)]
pub struct Operator {
    pub(crate) hosting: Arc<dyn Hosting>,
    /// The number of replicas that always run.
    pub(crate) replicas: u8,
    pub(crate) nodes: u8,
    pub(crate) client: ClientSettings,
    pub(crate) installed: Arc<Manifests>,
    pub(crate) account: Option<Account>,
    /// Whether it may do everything, whatever accounts the manifests have.
    pub(crate) is_administrator: bool,
    pub(crate) webhooks: Option<webhooks::Handler>,
    pub(crate) outside: Vec<Outside>,
    pub(crate) workload: Vec<Step>,
    pub(crate) checks: Vec<(String, Check)>,
    pub(crate) always: Vec<(String, ObjectCheck)>,
    pub(crate) ignored: Vec<Pattern>,
    /// The general checks that are switched off.
    pub(crate) skipped: Vec<&'static str>,
    /// Whether the workload lacks its last steps.
    pub(crate) is_shortened: bool,
    /// The requests and events that a control delays.
    pub(crate) delays: Vec<(Moment, Duration)>,
}

/// A step of the workload.
#[derive(Clone)]
pub(crate) enum Step {
    Function(Program),
    Apply(Manifests),
    Delete(Manifests),
}

/// A check of the end state.
#[derive(Clone)]
pub(crate) enum Check {
    Function(Program),
    Objects(ObjectCheck),
}

/// What the runs without faults have shown.
#[derive(Clone, Default, Deserialize, Serialize)]
pub struct Expected {
    /// The states in which a run may end.
    pub(crate) states: Vec<EndState>,
    /// The time at which the first run has reached one of them. Until then, moments of faults can occur.
    pub(crate) at: Duration,
    /// The time that the program needs after the workload.
    pub(crate) span: Duration,
    pub(crate) tolerance: Tolerance,
    pub(crate) deletions: Deletions,
    /// The most objects of each group that have lived at one time.
    pub(crate) peaks: Deletions,
    pub(crate) rewritten: Rewritten,
    /// The places whose assigned values change.
    pub(crate) reassigned: Rewritten,
    pub(crate) replacements: Vec<Replacement>,
    /// The findings that need no fault, and after which a search can go on.
    pub(crate) flaws: Vec<FailedRun>,
    /// The commands that every run has to execute in a pod.
    pub(crate) commands: Commands,
    /// See [`revised_later`](crate::operator::run::excuses::revised_later).
    pub(crate) revised: Rewritten,
    #[serde(skip)]
    pub(crate) witnesses: Witnesses,
    #[serde(skip)]
    pub(crate) definitions: Definitions,
    /// The signs that the program does not do its work.
    pub(crate) doubts: Vec<Doubt>,
    pub(crate) permissions: Vec<Permission>,
    /// Whether the runs need tokio's driver of signals, which makes them slower.
    pub(crate) waits_for_signals: bool,
    /// The same for [`Operator::before_deletion`].
    #[serde(serialize_with = "write_shared", deserialize_with = "read_shared")]
    pub(crate) before_deletion: Option<Arc<Expected>>,
}

fn write_shared<S: Serializer>(shared: &Option<Arc<Expected>>, to: S) -> Result<S::Ok, S::Error> {
    shared.as_deref().serialize(to)
}

fn read_shared<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Arc<Expected>>, D::Error> {
    Ok(Option::deserialize(from)?.map(Arc::new))
}

impl Expected {
    /// Returns the tolerance that also knows what varies in the objects which the workload deletes. A run that ends
    /// before the deletion is compared with the whole one, so both have to leave out the same fields.
    pub(crate) fn tolerance_of_writes(&self) -> Tolerance {
        let mut tolerance = self.tolerance.clone();
        if let Some(earlier) = self.before_deletion.as_ref().map(|it| it.tolerance_of_writes()) {
            tolerance.periodic.extend(earlier.periodic);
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
                checks::without_skipped(state.differences(other, tolerance), tolerance);
            if differences.is_empty() {
                return (other, differences);
            }
            compared.push((other, differences));
        }
        let nearest = compared.into_iter().min_by_key(|(_, differences)| differences.len());
        nearest.expect("the first run has a state")
    }
}

impl Operator {
    pub(crate) fn new(hosting: Arc<dyn Hosting>) -> Self {
        Operator {
            hosting,
            replicas: 1,
            nodes: 0,
            client: ClientSettings::kube(5),
            installed: Arc::default(),
            account: None,
            is_administrator: false,
            webhooks: None,
            outside: Vec::new(),
            workload: Vec::new(),
            checks: Vec::new(),
            always: Vec::new(),
            ignored: Vec::new(),
            skipped: Vec::new(),
            is_shortened: false,
            delays: Vec::new(),
        }
    }

    /// Returns the number of steps before the last deletion that follows other work.
    pub(crate) fn last_deletion(&self) -> Option<usize> {
        let is_deletion = |step: &Step| matches!(step, Step::Delete(_));
        let mut pairs = self.workload.windows(2);
        pairs.rposition(|it| !is_deletion(&it[0]) && is_deletion(&it[1])).map(|index| index + 1)
    }

    /// Returns the test that ends before that deletion, which would remove the traces of lost work. The checks of
    /// the end state do not apply to it.
    pub(crate) fn before_deletion(&self) -> Option<Operator> {
        let workload = self.workload[..self.last_deletion()?].to_vec();
        Some(Operator { workload, checks: Vec::new(), is_shortened: true, ..self.clone() })
    }

    /// Returns whether a general check is on.
    pub(crate) fn has(&self, check: &str) -> bool {
        !self.skipped.contains(&check)
    }

    /// Returns the service account of the operator; `None` if it may do everything.
    pub(crate) fn account(&self) -> Result<Option<Account>, String> {
        if self.is_administrator && self.account.is_none() {
            return Ok(None);
        }
        self.account
            .clone()
            .map_or_else(|| installer::find_account(&self.installed.objects), |it| Ok(Some(it)))
    }

    /// Returns the namespace of the installed objects that name none.
    pub(crate) fn namespace(&self) -> Result<String, String> {
        let account = match self.hosting.is_deployed() {
            true => installer::find_accounts(&self.installed.objects).into_iter().next(),
            false => self.account()?,
        };
        Ok(account.map_or("default".to_owned(), |(namespace, _)| namespace))
    }

    /// Returns whether the manifests have webhooks that the operator serves.
    pub(crate) fn has_webhooks(&self) -> bool {
        (self.webhooks.is_some() || self.hosting.is_real())
            && self.installed.objects.iter().any(webhooks::is_configuration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::compare::tolerance::Mask;
    use crate::operator::state::fields::Fields;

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
