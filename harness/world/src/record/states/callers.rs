//! Links failed requests to their caller's circuit breaker, ejections and long-lived connections.

use std::collections::BTreeMap;

use harness_scenario::outcome::StateKind as Kind;

use super::Run;
use super::facts::Id;
use crate::record::telemetry::{Hop, Miss, Note};

/// The kinds in which earlier failures keep a caller's requests from pods.
const HINDRANCES: [Kind; 2] = [Kind::BreakerOpen, Kind::PodsEjected];

/// Whether a note only says that connections bypass pods that nobody needs. A pinned connection always does.
pub(super) fn is_harmless_bypass(note: &Note, all: &[Note]) -> bool {
    let mut overloads =
        all.iter().filter(|it| it.kind == Kind::Overloaded && it.subject == note.subject);
    note.kind == Kind::PodsBypassed
        && !overloads.any(|it| it.start <= note.end && it.end >= note.start)
}

impl Run<'_> {
    /// Returns the states of one kind that a call's sender was in.
    pub(super) fn at_caller(&self, kind: Kind, hop: &Hop) -> Vec<Id> {
        let pods = &self.records.objects.pods;
        self.facts.find(&[kind], (hop.at, hop.at), |it| {
            it.subject == hop.callee
                && it.machine == hop.machine
                && it.pod.is_none_or(|n| pods[n].service == hop.caller)
        })
    }

    /// Returns the connections that kept a failed call from a pod that could have served it. `causes` says what was
    /// wrong with the pod that it went to.
    pub(super) fn connections(&self, miss: &Miss, causes: &[Id]) -> Vec<Id> {
        let Some(hop) = &miss.hop else { return Vec::new() };
        let stale = self.at_caller(Kind::StaleConnections, hop);
        let bypassed = self.at_caller(Kind::PodsBypassed, hop);
        if stale.is_empty() && bypassed.is_empty() {
            return Vec::new();
        }
        let listed = self.listed(&hop.callee, hop.at);
        let overloads = self.facts.of(&[Kind::Overloaded], &hop.callee, (miss.began, miss.ended));
        if listed.iter().all(|n| overloads.iter().any(|id| self.facts[*id].pod == Some(*n))) {
            return Vec::new();
        }
        let target = hop.target.and_then(|ip| self.pod_at(&hop.callee, &ip.to_string(), hop.at));
        if target.is_some_and(|n| !listed.contains(&n)) {
            stale
        } else if causes.iter().any(|id| overloads.contains(id)) {
            bypassed
        } else {
            Vec::new()
        }
    }

    /// Returns the ejections that sent a failed call to one of fewer pods, if that pod was overloaded.
    pub(super) fn ejections(&self, miss: &Miss, causes: &[Id]) -> Vec<Id> {
        let is_overloaded = causes.iter().any(|id| self.facts[*id].kind == Kind::Overloaded);
        let hop = miss.hop.as_ref().filter(|hop| is_overloaded && hop.blocker.is_some());
        hop.map_or_default(|hop| self.at_caller(Kind::PodsEjected, hop))
    }

    /// Gives each breaker and each ejection the causes of the failed requests that led to it.
    pub(super) fn link_hindrances(&mut self) {
        let misses = self.records.misses;
        let requests = misses.iter().zip(&self.facts.requests);
        let by_id = requests.filter_map(|(miss, id)| Some((&miss.hop.as_ref()?.request, *id)));
        let by_id = BTreeMap::from_iter(by_id);
        for hop in misses.iter().filter_map(|it| it.hop.as_ref()) {
            let Some(blocker) = hop.blocker.as_ref().and_then(|it| by_id.get(it)) else { continue };
            let mut causes = self.facts[*blocker].causes.clone();
            // The blocker's own retry can have been rejected too.
            causes.retain(|id| {
                !HINDRANCES.contains(&self.facts[*id].kind) || self.facts[*id].subject != hop.callee
            });
            for hindrance in HINDRANCES.map(|kind| self.at_caller(kind, hop)).concat() {
                let known = &mut self.facts.all[hindrance].causes;
                known.extend(&causes);
                known.sort_unstable();
                known.dedup();
            }
        }
    }
}
