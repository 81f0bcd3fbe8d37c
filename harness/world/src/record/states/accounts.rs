//! Selects the chains of linked facts that most failed requests of an outage share.

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::internal::lists::{distinct, group_by};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{
    Account, Chain, Link, OutagePeriod, State, StateClass, StateKind as Kind,
};

use super::Records;
use super::facts::{Fact, Facts, Id};
use crate::record::telemetry::Miss;

/// The number of outages that get an account, of sampled requests in each, and of its chains.
const OUTAGES_MAX: usize = 6;
const SAMPLES: usize = 200;
const CHAINS_MAX: usize = 3;
/// The share of failed requests from which a chain is kept, and a fact within its chain.
const SHARE_MIN: f64 = 0.1;

/// A failed request with all facts behind it.
type Trail = (Id, BTreeSet<Id>);

pub fn accounts(records: Records, facts: &Facts, states: &[State]) -> Vec<Account> {
    let mut outages = records.outcome.outages();
    outages.truncate(OUTAGES_MAX);
    if outages.is_empty() {
        outages.extend(records.outcome.degradation(records.scenario));
    }
    outages.iter().map(|outage| Graph { records, facts, states }.account(outage)).collect()
}

struct Graph<'g> {
    records: Records<'g>,
    facts: &'g Facts,
    states: &'g [State],
}

impl Graph<'_> {
    fn account(&self, outage: &OutagePeriod) -> Account {
        let Graph { records, facts, .. } = *self;
        let is_own = |miss: &Miss| {
            outage.journeys.iter().any(|it| {
                let period = records.start().max(it.start as f64)..it.end as f64;
                *it.name == *miss.journey && period.contains(&miss.began)
            })
        };
        let own =
            Vec::from_iter(records.misses.iter().zip(&facts.requests).filter(|it| is_own(it.0)));
        let sample = own.iter().step_by(own.len().div_ceil(SAMPLES).max(1));
        // A request's end has less precision than other times.
        let trails = Vec::from_iter(
            sample.map(|(miss, id)| (**id, facts.ancestry(**id, miss.ended + 1e-3))),
        );
        let steps =
            |trail: &Trail| BTreeSet::from_iter(trail.1.iter().filter_map(|id| facts[*id].step));
        let mut groups = group_by(&trails, |one, other| steps(one) == steps(other));
        groups.sort_by_key(|it| std::cmp::Reverse(it.len()));
        let share = |group: &[&Trail]| group.len() as f64 / trails.len() as f64;
        let large = groups.iter().filter(|it| share(it) >= SHARE_MIN).count();
        groups.truncate(large.clamp(1, CHAINS_MAX));
        groups.sort_by_key(|it| it[0].0);
        let told = Vec::from_iter(groups.iter().flatten().copied());
        let warm_up = records.misses.iter().rfind(|it| it.began < records.start());
        Account {
            start: outage.start,
            journey: outage.journeys.first().map(|it| it.name.clone()).unwrap_or_default(),
            is_from_warm_up: outage.start as f64 <= records.start()
                && warm_up
                    .zip(own.first())
                    .is_some_and(|(one, next)| one.failure == next.0.failure),
            chains: groups.iter().map(|it| self.chain(it, share(it))).collect(),
            end: if outage.has_ended { self.ends(outage, &told) } else { Vec::new() },
            single_pod: told.first().and_then(|it| self.single_pod(it)),
        }
    }

    fn chain(&self, trails: &[&Trail], share: f64) -> Chain {
        // One link stands for a step, or for a kind of state of one service or of any machine.
        let key = |id: Id| {
            let fact = &self.facts[id];
            let is_shared =
                fact.subject == fact.machine || fact.kind.class() == StateClass::Symptom;
            (fact.kind, fact.step, if is_shared { "" } else { &*fact.subject })
        };
        let mut nodes: BTreeMap<_, (BTreeSet<Id>, BTreeSet<Id>)> = BTreeMap::new();
        let mut arrows = BTreeSet::new();
        for (request, all) in trails {
            for id in all.iter().copied().filter(|id| !is_implied(&self.facts[*id])) {
                let (members, requests) = nodes.entry(key(id)).or_default();
                members.insert(id);
                requests.insert(*request);
                let (mut open, mut seen) = (self.facts[id].causes.clone(), BTreeSet::new());
                while let Some(cause) = open.pop() {
                    match &self.facts[cause] {
                        _ if !all.contains(&cause) || !seen.insert(cause) => {}
                        fact if is_implied(fact) => open.extend(&fact.causes),
                        _ => arrows.extend([(key(cause), key(id))]),
                    }
                }
            }
        }
        nodes.retain(|_, it| it.1.len() as f64 >= SHARE_MIN * trails.len() as f64);
        let mut links = Vec::from_iter(nodes.iter().map(|(key, it)| (*key, self.link(&it.0))));
        // What prolongs a state can begin after it. The effect is then told at that later time.
        for n in 0..links.len() {
            let (key, since) = (links[n].0, links[n].1.at);
            let causes = links.iter().filter(|it| arrows.contains(&(it.0, key)));
            let at = causes.map(|it| it.1.at).fold(since, f64::max);
            let mut effects = links.iter().filter(|it| arrows.contains(&(key, it.0)));
            if key.1.is_none()
                && effects.all(|it| it.1.at >= at || it.0.0.class() == StateClass::Symptom)
            {
                links[n].1.at = at;
                if at - since >= 1.0
                    && since >= self.records.start()
                    && key.0.class() != StateClass::Symptom
                {
                    links[n].1.text +=
                        &format!(" since {}", self.records.scenario.calendar.time(since));
                }
            }
        }
        let is_effect =
            |kind: Kind| (kind.class() == StateClass::Symptom, kind == Kind::NoReadyPod);
        links.sort_by(|a, b| {
            a.1.at.total_cmp(&b.1.at).then(is_effect(a.0.0).cmp(&is_effect(b.0.0)))
        });
        let index = |key| links.iter().position(|it| it.0 == key);
        let arrows = arrows.into_iter().filter_map(|(from, to)| index(from).zip(index(to)));
        let arrows = Vec::from_iter(BTreeSet::from_iter(arrows.filter(|it| it.0 != it.1)));
        Chain {
            links: links.into_iter().map(|it| it.1).collect(),
            arrows,
            share,
            is_inferred: false,
        }
    }

    /// Returns the link for one or more facts of the same kind.
    fn link(&self, members: &BTreeSet<Id>) -> Link {
        let mut all = Vec::from_iter(members.iter().map(|id| &self.facts[*id]));
        all.sort_by(|one, other| one.start.total_cmp(&other.start));
        let (fact, outcome) = (all[0], self.records.outcome);
        if let Some(n) = fact.step {
            let kind = format!("step.{}", outcome.steps[n].action);
            let entry =
                outcome.timeline.iter().position(|it| it.step == Some(n) && it.kind == kind);
            let at = entry.map_or(fact.start, |it| outcome.timeline[it].at);
            return Link { at, kind, entry, step: Some(n), ..Link::default() };
        }
        let (mut state, at) = (fact.to_state(), fact.start);
        // The causes of a failed request say more than its detail.
        if fact.kind.class() == StateClass::Symptom
            && all.iter().any(|it| !it.causes.is_empty() || it.detail != fact.detail)
        {
            state.detail.clear();
        }
        let others = distinct(all.iter().map(|it| &*it.subject));
        let entry = outcome.timeline.iter().position(|it| {
            let subject = it.field("node").or(it.field("client")).or(it.service());
            it.kind == fact.kind.name()
                && it.at >= fact.start.floor()
                && it.at <= fact.end + 1.0
                && subject.is_none_or(|it| it == fact.subject)
        });
        let (kind, text) = (fact.kind.name().to_owned(), state.describe_with(&others[1..]));
        Link { at, kind, text, entry, step: None, state: fact.state }
    }

    /// Returns the ends of the linked states that held until the outage ended. Whether one of them
    /// ended the outage takes another run to show.
    fn ends(&self, outage: &OutagePeriod, trails: &[&Trail]) -> Vec<Link> {
        let patience = self.records.scenario.workload.patience.as_secs_f64();
        let last = (outage.end - WIDTH) as f64..(outage.end + WIDTH) as f64 + patience;
        let mut links = Vec::new();
        for fact in BTreeSet::from_iter(trails.iter().flat_map(|it| &it.1))
            .into_iter()
            .map(|id| &self.facts[*id])
        {
            let Some(state) = fact.state.map(|n| &self.states[n]) else { continue };
            let Some(at) = state.end.filter(|at| *at > state.start && last.contains(at)) else {
                continue;
            };
            let link = match fact.ended_by.filter(|_| fact.end == at) {
                Some(id) => Some(Link { at: self.facts[id].start, ..self.link(&[id].into()) }),
                None => state.describe_end().map(|text| {
                    let kind = if fact.kind == Kind::NoReadyPod { "ready" } else { "over" };
                    Link {
                        at,
                        kind: kind.to_owned(),
                        text,
                        entry: None,
                        step: fact.step,
                        state: fact.state,
                    }
                }),
            };
            links.extend(link.filter(|new| !links.iter().any(|it| new.is_like(it))));
        }
        links.sort_by(|one, other| one.at.total_cmp(&other.at));
        links
    }

    /// Returns the service of a failure if it had one pod, and a single node took that pod down.
    fn single_pod(&self, (request, all): &Trail) -> Option<String> {
        let (objects, service) = (self.records.objects, &self.facts[*request].subject);
        let step = super::facts::sole(all.iter().filter_map(|id| self.facts[*id].step))?;
        let step = &self.records.outcome.steps[step];
        let pods = objects.by_service.get(service)?.iter();
        let pods = pods.filter_map(|n| objects.pods[*n].at(step.decided_at()));
        let is_local = matches!(step.keyword(), "power-off" | "drain") && step.machines.len() == 1;
        (pods.filter(|it| !it.is_deleted).count() == 1
            && (is_local || step.keyword() == "upgrade-nodes"))
            .then(|| service.clone())
    }
}

/// Returns whether a fact only restates its cause, as a paused process restates the pause.
fn is_implied(fact: &Fact) -> bool {
    let is_plain = fact.kind.class() == StateClass::Change || fact.kind == Kind::NotReady;
    is_plain && fact.step.is_none() && fact.detail.is_empty() && !fact.causes.is_empty()
}
