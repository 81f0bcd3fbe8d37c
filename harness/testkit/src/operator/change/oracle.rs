//! Compares the state after a change with a fresh installation.

use std::collections::BTreeSet;

use apimachinery::items;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use super::input::Sample;
use super::records::{is_by_controller, is_note};
use crate::operator::compare::end_state::{Difference, EndState, Kind};
use crate::operator::compare::failover::{self, Loss};
use crate::operator::compare::history::{self, Traces};
use crate::operator::compare::tolerance::{Mask, Tolerance};
use crate::operator::setup::{certificates, installer};
use crate::operator::state::fields::dotted;
use crate::operator::state::pattern::Pattern;

/// Words in the names of annotations and labels that restart pods when a file changes.
const CHECKSUMS: [&str; 4] = ["checksum", "hash", "digest", "sha256"];

/// A fresh installation, and what may differ from it.
#[derive(Clone)]
pub(crate) struct Oracle {
    pub fresh: EndState,
    pub tolerance: Tolerance,
    /// The keys of the operator's own manifests, if an upgrade replaces them.
    installed: BTreeSet<String>,
}

impl Oracle {
    pub fn new(fresh: EndState, mut tolerance: Tolerance, samples: &[Sample]) -> Self {
        // The spec is input, with defaults that the operator may have added at any time.
        for Sample { key, .. } in samples {
            tolerance.ignored.extend(["/spec", "/apiVersion"].map(|it| Pattern::of(key, Some(it))));
        }
        Oracle { fresh, tolerance, installed: BTreeSet::new() }
    }

    /// Leaves out these manifests and their pods. The installer writes them, not the operator.
    pub fn ignore_installed<'a>(
        &mut self,
        objects: impl Iterator<Item = &'a Value>,
        namespace: &str,
    ) {
        for object in objects {
            let namespace = object["metadata"]["namespace"].as_str().unwrap_or(namespace);
            self.installed.extend(
                certificates::secret_name(object).map(|it| format!("secrets/{namespace}/{it}")),
            );
            let Some(resource) = installer::builtin(object) else { continue };
            let scope =
                if resource.is_namespaced { format!("{namespace}/") } else { String::new() };
            let plurals = [resource.plural.as_str()]
                .into_iter()
                .chain((resource.kind == "Service").then_some("endpoints"));
            self.installed.extend(
                plurals.map(|it| format!("{it}/{scope}{}", text(object, "/metadata/name"))),
            );
        }
    }

    /// Leaves out the installed custom resources that a fresh installation lacks: hooks and kept objects.
    pub fn ignore_retained(&mut self, installed: Vec<Sample>) {
        let keys = installed.into_iter().map(|it| it.key);
        self.installed.extend(keys.filter(|it| !self.fresh.objects.stored.contains_key(it)));
    }

    fn tolerance_for(&self, state: &EndState) -> Tolerance {
        let mut tolerance = self.tolerance.clone();
        for objects in [&state.objects, &self.fresh.objects] {
            let mut keys = Vec::from_iter(&self.installed);
            for resource in ["replicasets/", "pods/", "endpointslices/"] {
                let uids = BTreeSet::from_iter(
                    keys.iter().filter_map(|it| objects.stored.get(*it)?.uid()),
                );
                let owned = objects.stored.iter().filter(|(key, it)| {
                    key.starts_with(resource)
                        && items(&it.value()["metadata"]["ownerReferences"])
                            .any(|it| uids.contains(text(it, "/uid")))
                });
                keys.extend(owned.map(|(key, _)| key));
            }
            tolerance.ignored.extend(keys.into_iter().map(|it| Pattern::of(it, None)));
        }
        tolerance
    }

    /// Returns what the change has to alter in the state `before` it.
    pub fn work(&self, before: &EndState) -> Vec<Difference> {
        history::differences(before, &self.fresh, &self.tolerance_for(before))
    }

    /// Returns the generated Secret values that a change has replaced. A fresh installation cannot reveal that,
    /// because its random values differ anyway.
    pub fn regenerated(&self, before: &EndState, after: &EndState) -> Vec<String> {
        let (tolerance, mut found) = (self.tolerance_for(after), Vec::new());
        for (key, new) in after.written().filter(|it| it.0.starts_with("secrets/")) {
            let Some(old) = before.objects.stored.get(key) else { continue };
            for (name, value) in old.value()["data"].as_object().into_iter().flatten() {
                let place = format!("/data/{name}");
                if tolerance.mask(key, &place) == Some(Mask::Random)
                    && new.value()["data"][name] != *value
                    && !tolerance.ignores_object(key)
                    && !tolerance.ignores_place(key, &place)
                {
                    found.push(format!("{key}:{}", dotted(&place)));
                }
            }
        }
        found
    }

    /// Returns what is wrong `after` the change.
    pub fn differences(&self, before: &EndState, after: &EndState) -> Vec<Difference> {
        let tolerance = self.tolerance_for(after);
        let mut differences = history::differences(after, &self.fresh, &tolerance);
        // A rolling update can move the leader, and replace any number of members.
        let loss = Loss { children: Vec::new(), count: usize::MAX, is_fault: false };
        if !differences.is_empty()
            && let Some(mut found) = failover::find(after, &self.fresh, &tolerance, &loss)
        {
            let traces = Traces::new([after, &self.fresh], &tolerance);
            found.differences.retain(|it| !traces.is_history(it));
            differences = std::cmp::min_by_key(differences, found.differences, Vec::len);
        }
        if differences.iter().any(Difference::is_of_notes) {
            let groups = after.by_group(&tolerance);
            differences
                .retain(|it| groups.get(&it.group).is_none_or(|all| !is_by_controller(it, all)));
        }
        if differences.iter().any(is_note) {
            // If the installations with both inputs agree on a note, it does not follow from the input. It records
            // that a change has happened.
            let of_input = BTreeSet::from_iter(self.work(before).iter().map(Difference::site));
            differences.retain(|it| !is_note(it) || of_input.contains(&it.site()));
        }
        if differences.is_empty() {
            self.stale_checksums(before, after, &tolerance)
        } else {
            differences
        }
    }

    /// Finds the pod template checksums that a change should have updated. A checksum is masked if its file has a
    /// random part. But the fresh installation has the same seed, so equal files must give equal checksums.
    fn stale_checksums(
        &self,
        before: &EndState,
        after: &EndState,
        tolerance: &Tolerance,
    ) -> Vec<Difference> {
        let has_same_files = |other: &EndState| {
            let mut files = after
                .written()
                .filter(|it| it.0.starts_with("configmaps/") || it.0.starts_with("secrets/"));
            files.all(|(key, it)| {
                other.objects.get(key).is_some_and(|other| other["data"] == it.value()["data"])
            })
        };
        let mut stale = Vec::new();
        if has_same_files(before) || !has_same_files(&self.fresh) {
            return stale;
        }
        for (key, masks) in tolerance.masks.iter().filter(|it| !tolerance.ignores_object(it.0)) {
            for (place, mask) in masks {
                if *mask == Mask::Random
                    && place.starts_with("/spec/template/metadata/")
                    && !tolerance.ignores_place(key, place)
                    && let [Some(old), Some(new), Some(fresh)] =
                        [before, after, &self.fresh].map(|it| it.objects.get(key)?.pointer(place))
                    && is_checksum(place, new)
                    && old == new
                    && new != fresh
                {
                    let (actual, expected) = (vec![new.clone()], vec![fresh.clone()]);
                    stale.push(Difference::new(
                        key,
                        Kind::Field { place: place.clone(), actual, expected },
                    ));
                }
            }
        }
        stale
    }
}

fn is_checksum(place: &str, value: &Value) -> bool {
    let is_hex = |it: &str| it.len() >= 8 && it.bytes().all(|it| it.is_ascii_hexdigit());
    CHECKSUMS.iter().any(|it| place.to_lowercase().contains(*it))
        || value.as_str().is_some_and(is_hex)
}

#[test]
fn note_is_history_unless_it_follows_the_input_or_reports_harm() {
    use serde_json::json;

    use crate::operator::compare::end_state::tests::state;
    let of =
        |status: Value| state([("example.com/as/d/a".to_owned(), json!({ "status": status }))]);
    let before = of(json!({ "size": 1, "phase": "Ready", "updates": 0 }));
    let fresh = of(json!({ "size": 2, "phase": "Ready", "updates": 0 }));
    let oracle = Oracle::new(fresh, Tolerance::default(), &[]);
    for (after, wrong) in [
        (json!({ "size": 2, "phase": "Ready", "updates": 1, "resized": true }), None),
        (json!({ "size": 1, "phase": "Ready", "updates": 1 }), Some("/status/size")),
        (json!({ "size": 2, "phase": "Resizing", "updates": 1 }), Some("/status/phase")),
        (json!({ "size": 2, "phase": "Ready" }), Some("/status/updates")),
    ] {
        let found = oracle.differences(&before, &of(after));
        assert_eq!(
            Vec::from_iter(found.iter().filter_map(Difference::place)),
            Vec::from_iter(wrong)
        );
    }
}

#[test]
fn error_message_that_outlasts_a_change_is_a_difference() {
    use serde_json::json;

    use crate::operator::compare::end_state::tests::state;
    let of =
        |status: Value| state([("example.com/as/d/a".to_owned(), json!({ "status": status }))]);
    let ready = |message: &str| json!({ "conditions": [{ "type": "Ready", "status": "True", "message": message }] });
    let refused = "dial tcp 10.0.0.7:8000: connect: connection refused";
    for (fresh, after, is_finding) in [
        (json!({ "message": "serving" }), json!({ "message": refused }), true),
        (json!({ "message": "" }), json!({ "message": "Error: bad gateway" }), true),
        (json!({ "a": 1 }), json!({ "a": 1, "detail": "Failed to reload" }), true),
        (json!({ "db": { "note": "ok" } }), json!({ "db": { "note": "backup timed out" } }), true),
        (ready("serving"), ready(refused), true),
        (ready("created"), ready("updated with 0 errors"), false),
        (json!({ "message": "created" }), json!({ "message": "timeout set to 5s" }), false),
        (json!({ "message": "unable to ping a" }), json!({ "message": "unable to ping b" }), false),
        (json!({ "lastMessage": "ok" }), json!({ "lastMessage": refused }), false),
        (json!({ "steps": ["create"] }), json!({ "steps": ["create", refused] }), false),
    ] {
        let fresh = of(fresh);
        let oracle = Oracle::new(fresh.clone(), Tolerance::default(), &[]);
        let found = oracle.differences(&fresh, &of(after.clone()));
        assert_eq!(!found.is_empty(), is_finding, "{after}");
    }
}

#[test]
fn only_a_replaced_random_value_counts_as_regenerated() {
    use crate::operator::compare::end_state::tests::state;
    let [before, after] = ["YQ==", "Yg=="].map(|it| {
        let secret = serde_json::json!({ "data": { "password": it, "id": "YQ==", "url": it } });
        state([("secrets/d/db".to_owned(), secret)])
    });
    let mut tolerance = Tolerance::default();
    tolerance.add("secrets/d/db", "/data/password", Mask::Random);
    tolerance.add("secrets/d/db", "/data/id", Mask::Random);
    let mut oracle = Oracle::new(after.clone(), tolerance, &[]);
    assert_eq!(oracle.regenerated(&before, &after), ["secrets/d/db:.data.password"]);
    let certificate = serde_json::json!({
        "apiVersion": "cert-manager.io/v1", "kind": "Certificate", "spec": { "secretName": "db" },
    });
    oracle.ignore_installed([certificate].iter(), "d");
    assert!(oracle.regenerated(&before, &after).is_empty(), "the test itself issues this Secret");
}

#[test]
fn random_checksum_must_follow_its_file() {
    use serde_json::json;

    use crate::operator::compare::end_state::tests::state;
    let of = |file: &str, checksum: &str| {
        let template = json!({ "metadata": { "annotations": { "checksum/config": checksum } } });
        state([
            ("configmaps/d/db".to_owned(), json!({ "data": { "file": file } })),
            ("statefulsets/d/db".to_owned(), json!({ "spec": { "template": template } })),
        ])
    };
    let mut tolerance = Tolerance::default();
    tolerance.add(
        "statefulsets/d/db",
        "/spec/template/metadata/annotations/checksum~1config",
        Mask::Random,
    );
    tolerance.add("configmaps/d/db", "/data/file", Mask::Random);
    assert!(is_checksum("/sum", &json!("0a1b2c3d")) && !is_checksum("/id", &json!("Y24T4QG4")));
    let oracle = Oracle::new(of("new", "b"), tolerance, &[]);
    for (file, checksum, count) in [("new", "a", 1), ("new", "b", 0), ("other", "a", 0)] {
        assert_eq!(
            oracle.differences(&of("old", "a"), &of(file, checksum)).len(),
            count,
            "{file} {checksum}"
        );
    }
}
