//! Lists every change between the two versions, under the workloads that it applies to.
//!
//! The changes explain a verdict, and tell which workloads deserve more seeds. They never fail a check.

use harness_scenario::describe_object;
use harness_scenario::lists::distinct;
use harness_scenario::manifests::release::is_same_object;
use harness_scenario::manifests::{InstalledWorkload, Manifests};
use serde_json::Value;

use super::coverage::Coverage;
use super::diff::{Difference, differences};
use super::locations::Files;
use super::matching::Pair;
use super::ownership::{applies, is_custom};
use super::result::{Change, Comparison};
use crate::interactions::fixes::Workload;
use crate::interactions::objects::text;
use crate::interactions::stage::Stage;

/// Fields that only name or label something.
const NAMES: [&str; 9] = [
    "claimName",
    "labelSelector",
    "metadata",
    "name",
    "podSelector",
    "scaleTargetRef",
    "secretName",
    "selector",
    "serviceName",
];
/// The kinds that find their workloads by selector or by name, and so can lose them without a change of their own.
const SELECTING: [&str; 4] =
    ["HorizontalPodAutoscaler", "NetworkPolicy", "PodDisruptionBudget", "Service"];

/// What is compared.
pub(super) struct Sides<'s> {
    pub earlier: &'s Manifests,
    pub current: &'s Stage,
    pub pairs: &'s [Pair<'s>],
    pub files: &'s Files,
}

/// The versions of an object. A missing one is null.
#[derive(Clone, Copy)]
struct Revision<'s> {
    before: &'s Value,
    after: &'s Value,
}

impl<'s> Sides<'s> {
    /// Fills in the changes of a comparison that has one workload for each pair. `assumptions` are those that its runs
    /// make about NetworkPolicies.
    pub fn list_changes(&self, assumptions: &[String], comparison: &mut Comparison) {
        let current = &*self.current.scenario.manifests;
        let coverage = Coverage::new(self.current, assumptions);
        comparison.other_changes.clear();
        comparison.workloads.iter_mut().for_each(|workload| workload.changes.clear());
        for revision in self.revisions() {
            let changes = self.compare(revision, &coverage);
            let mut is_owned = false;
            for (pair, workload) in self.pairs.iter().zip(&mut comparison.workloads) {
                let applied = concerns(self.earlier, revision.before, pair.before);
                let applies = concerns(current, revision.after, pair.after);
                if applied || applies {
                    is_owned = true;
                    workload.changes.extend(changes.iter().cloned());
                }
                let is_kept = !revision.before.is_null() && pair.before.and(pair.after).is_some();
                if is_kept
                    && applied != applies
                    && SELECTING.contains(&text(&revision.after["kind"]))
                {
                    let text = if applies { "now applies" } else { "no longer applies" };
                    workload.changes.push(self.of_object(revision.after, text));
                }
            }
            if !is_owned {
                comparison.other_changes.extend(changes);
            }
        }
    }

    /// Pairs the workloads and their Services as `pairs` does, and all other objects by their names.
    fn revisions(&self) -> Vec<Revision<'s>> {
        let current = &*self.current.scenario.manifests;
        let mut old = latest(self.earlier);
        let mut new = latest(current);
        let mut matched = Vec::new();
        let mut routes = Vec::new();
        for pair in self.pairs {
            let before = pair.before.and_then(|own| Workload::of(self.earlier, &own.service));
            let after = pair.after.and_then(|own| Workload::of(current, &own.service));
            let [before, after] =
                [before, after].map(|own| own.map(|own| (own.object, own.route())).unzip());
            matched.push(Revision {
                before: before.0.unwrap_or(&Value::Null),
                after: after.0.unwrap_or(&Value::Null),
            });
            routes.extend(before.1.flatten().zip(after.1.flatten()));
        }
        let namesakes = old.iter().filter_map(|before| {
            Some((*before, *new.iter().find(|after| is_same_object(before, after))?))
        });
        for (before, after) in Vec::from_iter(namesakes.chain(routes)) {
            if matched.iter().all(|known| known.before != before && known.after != after) {
                matched.push(Revision { before, after });
            }
        }
        old.retain(|object| matched.iter().all(|known| known.before != *object));
        new.retain(|object| matched.iter().all(|known| known.after != *object));
        matched.extend(new.into_iter().map(|after| Revision { before: &Value::Null, after }));
        matched.extend(old.into_iter().map(|before| Revision { before, after: &Value::Null }));
        matched
    }

    fn compare(
        &self,
        Revision { before, after }: Revision<'_>,
        coverage: &Coverage<'_>,
    ) -> Vec<Change> {
        let object = if after.is_null() { before } else { after };
        let is_known = !is_custom(&self.current.scenario.manifests, object);
        let all = differences(before, after, &|field| coverage.untested(object, field));
        let changes = all.into_iter().map(|Difference { field, untested }| {
            let mut change = Change {
                object: describe_object(object),
                text: field.describe(is_known),
                is_label: field.is_label(),
                affects_operations: untested.is_none()
                    && !field.keys.iter().any(|key| NAMES.contains(key)),
                field: field.path,
                untested,
                file: None,
                line: None,
            };
            self.files.locate(after, &mut change);
            change
        });
        distinct(changes)
    }

    fn of_object(&self, object: &Value, text: &str) -> Change {
        let mut change = Change {
            object: describe_object(object),
            text: text.to_owned(),
            affects_operations: true,
            ..Change::default()
        };
        self.files.locate(object, &mut change);
        change
    }
}

/// Returns the written objects. A later one overrides an earlier one of the same name.
fn latest(manifests: &Manifests) -> Vec<&Value> {
    let mut all = Vec::<&Value>::new();
    for object in manifests.objects.iter().chain(&manifests.skipped) {
        all.retain(|known| !is_same_object(known, object));
        all.push(object);
    }
    all
}

fn concerns(manifests: &Manifests, object: &Value, workload: Option<&InstalledWorkload>) -> bool {
    let workload = workload
        .and_then(|own| Workload::of(manifests, &own.service))
        .filter(|_| !object.is_null());
    workload
        .is_some_and(|own| own.installed.is_defined_by(object) || applies(manifests, object, &own))
}
