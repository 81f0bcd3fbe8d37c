//! Collects what failed in the screening, and groups what probably shares a weakness.
//!
//! A group gets one finding, so that one weakness with many targets does not hide the others.

use std::collections::BTreeSet;

use harness_scenario::lists::group_by;

use super::candidates::{Candidate, Subject};
use super::diagnosis;
use super::disruption::Disruption;
use super::fixes::has_own_data;
use super::result::{Cell, Single, Threshold};
use super::screening::Screening;
use super::stage::Stage;

/// A single candidate or a pair that failed with the search's seed.
pub(super) struct Suspect<'s> {
    pub candidates: Vec<Candidate>,
    /// Present for a pair.
    pub cell: Option<&'s Cell>,
    pub threshold: Threshold,
    /// The services that suffered, the worst hit first.
    pub services: Vec<String>,
    /// The services among them that come first as a role.
    preferred_roles: Vec<String>,
    /// Whether the earlier manifests did better with this seed.
    pub may_be_new: bool,
    group: Group,
}

impl Suspect<'_> {
    /// Returns the services to try as its role, the best first.
    pub fn roles(&self) -> Vec<&String> {
        let mut roles = Vec::from_iter(&self.services);
        roles.sort_by_key(|it| !self.preferred_roles.contains(it));
        roles
    }

    /// Compares it with the services that suffered on the earlier manifests. If those spared its worst-hit
    /// service or its role, it may be new, and that service becomes its role.
    pub fn compare_services(&mut self, earlier: &[String]) {
        let leading = [self.services.first(), self.roles().first().copied()];
        let spared = leading.into_iter().flatten().find(|it| !earlier.contains(it));
        if let Some(spared) = spared {
            self.preferred_roles = vec![spared.clone()];
            self.may_be_new = true;
        }
    }
}

#[derive(Clone, PartialEq)]
enum Group {
    /// Candidates that act alike, such as the loss of a node and of a zone.
    Disruptions(BTreeSet<Disruption>),
    /// A single candidate that affects one service.
    Service(Disruption, Vec<String>),
    /// Pairs that worsen what one half does alone.
    Worsens(Disruption),
    /// Candidates whose kinds need different fixes, or whose mechanism is unknown.
    Kinds(BTreeSet<String>),
}

fn fails_alone(single: &Single, min_loss: f64) -> bool {
    !single.is_expected && (single.is_outage || single.loss >= min_loss)
}

/// Returns the single candidates that failed, in the order in which to confirm them.
pub(super) fn singles<'s>(
    stage: &Stage,
    screening: &'s Screening,
    min_loss: f64,
) -> Vec<Suspect<'s>> {
    let all = &screening.singles;
    let run = |n: usize| &screening.rows[&[Some(n), None]];
    let mut failing = Vec::from_iter((0..all.len()).filter(|n| fails_alone(&all[*n], min_loss)));
    failing.sort_by(|a, b| all[*b].loss.total_cmp(&all[*a].loss));
    failing.sort_by_key(|n| (run(*n).violations.is_empty(), all[*n].candidate.rarity()));
    let suspects = failing.into_iter().map(|n| {
        let services = diagnosis::services(stage, run(n));
        let stores = services.iter().filter(|it| has_own_data(&stage.scenario.manifests, it));
        Suspect {
            candidates: vec![all[n].candidate.clone()],
            cell: None,
            threshold: Threshold::above(0.0, min_loss),
            preferred_roles: Vec::new(),
            may_be_new: false,
            group: Group::of_single(&all[n].candidate, stores.cloned().collect()),
            services,
        }
    });
    let mut suspects = Vec::from_iter(suspects);
    put_stores_first(&mut suspects);
    suspects
}

/// Makes a database the role of its eviction, if another drain already covers the stateless services. With a
/// neighbour as the role, any edit that moves the two apart would pass as a fix.
fn put_stores_first(suspects: &mut [Suspect<'_>]) {
    let is_stateless = |it: &Suspect<'_>| {
        it.candidates[0].disruption == Disruption::Eviction && matches!(it.group, Group::Kinds(_))
    };
    if !suspects.iter().any(is_stateless) {
        return;
    }
    for suspect in suspects {
        if let Group::Service(Disruption::Eviction, stores) = &suspect.group {
            suspect.preferred_roles.clone_from(stores);
        }
    }
}

/// Returns the pairs that interacted, in the order in which to confirm them.
pub(super) fn pairs<'s>(
    stage: &Stage,
    screening: &'s Screening,
    min_loss: f64,
) -> Vec<Suspect<'s>> {
    let cells = screening.cells.iter().filter(|it| it.trial.interacts);
    let suspects = cells.map(|cell| {
        let halves = cell.candidates.map(|n| &screening.singles[n]);
        Suspect {
            candidates: halves.map(|it| it.candidate.clone()).into(),
            cell: Some(cell),
            threshold: Threshold::above(cell.trial.loss_alone(), min_loss),
            services: diagnosis::services(stage, &screening.rows[&cell.candidates.map(Some)]),
            preferred_roles: Vec::new(),
            may_be_new: false,
            group: match stage.scenario.manifests.is_given && cell.trial.violations.is_empty() {
                true => Group::of_pair(halves, min_loss),
                false => Group::Kinds(halves.map(|it| it.candidate.kind.clone()).into()),
            },
        }
    });
    suspects.collect()
}

impl Group {
    /// `stores` are the affected services that have their own data.
    fn of_single(candidate: &Candidate, stores: BTreeSet<String>) -> Self {
        match (&candidate.subject, candidate.disruption) {
            (Subject::Services(names), disruption) => Group::Service(disruption, names.clone()),
            // More replicas fix other evictions, but not these.
            (_, Disruption::Eviction) if !stores.is_empty() => {
                Group::Service(Disruption::Eviction, Vec::from_iter(stores))
            }
            (_, Disruption::ControlPlane | Disruption::Eviction) => {
                Group::Kinds([candidate.kind.clone()].into())
            }
            (_, disruption) => Group::Disruptions([disruption].into()),
        }
    }

    fn of_pair(halves: [&Single; 2], min_loss: f64) -> Self {
        let both = BTreeSet::from(halves.map(|it| it.candidate.disruption));
        let failing = halves.iter().filter(|it| fails_alone(it, min_loss));
        match failing.map(|it| it.candidate.disruption).max() {
            // The pull policy is a weakness of its own.
            _ if both.contains(&Disruption::RegistryOutage) => Group::Disruptions(both),
            _ if both.contains(&Disruption::Removal) => Group::Worsens(Disruption::Removal),
            Some(disruption) => Group::Worsens(disruption),
            None => Group::Disruptions(both),
        }
    }

    /// Whether both are the same disruption of different services.
    fn resembles(&self, other: &Group) -> bool {
        matches!((self, other), (Group::Service(a, _), Group::Service(b, _)) if a == b)
    }
}

/// Groups suspects. Every disruption gets a turn before any gets one for a second service.
pub(super) fn group(suspects: Vec<Suspect<'_>>) -> Vec<Vec<Suspect<'_>>> {
    let groups = group_by(suspects, |a, b| a.group == b.group);
    let families = group_by(groups, |a, b| a[0].group.resembles(&b[0].group));
    let mut all = Vec::from_iter(families.into_iter().flat_map(|it| it.into_iter().enumerate()));
    all.sort_by_key(|(turn, it)| (*turn, matches!(it[0].group, Group::Worsens(_))));
    all.into_iter().map(|(_, group)| group).collect()
}

#[test]
fn drain_of_a_database_is_a_separate_finding() {
    use super::tests::{select, stage};
    let drains =
        select(&stage("ordinary-day", "", &[]), "drain", "", 2).expect("drains").candidates;
    let stateless = Group::of_single(&drains[0], BTreeSet::new());
    assert!(stateless == Group::of_single(&drains[1], BTreeSet::new()));
    assert!(stateless != Group::of_single(&drains[1], ["db".to_owned()].into()));
}

/// Returns a drain that hits `web` and then `db`, and one that hits only `web`.
#[cfg(test)]
fn two_drains() -> [Suspect<'static>; 2] {
    use super::tests::{select, stage};
    let drain =
        &select(&stage("ordinary-day", "", &[]), "drain", "", 1).expect("drains").candidates[0];
    [BTreeSet::from(["db".to_owned()]), BTreeSet::new()].map(|stores| Suspect {
        candidates: vec![drain.clone()],
        cell: None,
        threshold: Threshold::above(0.0, 10.0),
        services: ["web".to_owned()].into_iter().chain(stores.clone()).collect(),
        preferred_roles: Vec::new(),
        may_be_new: false,
        group: Group::of_single(drain, stores),
    })
}

#[test]
fn database_is_the_role_only_if_another_drain_covers_its_neighbours() {
    let mut suspects = two_drains();
    put_stores_first(&mut suspects[..1]);
    assert_eq!(suspects[0].roles(), ["web", "db"]);
    put_stores_first(&mut suspects);
    assert_eq!(suspects[0].roles(), ["db", "web"]);
}

#[test]
fn known_weakness_of_a_database_does_not_hide_a_new_one_on_its_node() {
    for (earlier, may_be_new, role) in
        [("db", true, "web"), ("web", true, "db"), ("db web", false, "db"), ("", true, "web")]
    {
        let mut suspects = two_drains();
        put_stores_first(&mut suspects);
        let [mut drain, _] = suspects;
        drain.compare_services(&Vec::from_iter(earlier.split_whitespace().map(String::from)));
        assert_eq!(drain.may_be_new, may_be_new, "{earlier}");
        assert_eq!(drain.roles()[0], role, "{earlier}");
    }
}
