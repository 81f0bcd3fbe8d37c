//! Selects the chains of linked facts that most failed requests of an outage share.

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::lists::{distinct, group_by};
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

/// The kinds that keep requests from the healthy pods of one service, if it has any.
const UNSERVED: [Kind; 6] = [
    Kind::NoReadyPod,
    Kind::NoEndpoints,
    Kind::NoService,
    Kind::BreakerOpen,
    Kind::PodsBypassed,
    Kind::StaleConnections,
];
/// The kinds of a pod or node that has lost its route stream.
const ROUTES: [Kind; 3] = [Kind::RoutesFrozen, Kind::RoutesDropped, Kind::RoutesMissing];

/// Each cause with an effect that cannot end while the cause holds.
const BLOCKERS: [(Kind, Kind); 2] =
    [(Kind::ScaledToZero, Kind::NoReadyPod), (Kind::NullEndpoints, Kind::ProxyWithoutRoutes)];

/// A failed request with all facts behind it.
type Trail = (Id, BTreeSet<Id>);
/// What the facts of one link share: a kind, a step, a subject, and a service without endpoints.
type Key<'k> = (Kind, Option<usize>, &'k str, Option<&'k str>);

pub fn accounts(records: Records, facts: &Facts, states: &[State]) -> Vec<Account> {
    let mut outages = records.outcome.outages_or_degradation(records.scenario);
    outages.truncate(OUTAGES_MAX);
    outages.iter().map(|outage| Graph { records, facts, states }.account(outage)).collect()
}

/// Returns the chain that all failed requests share.
#[cfg(test)]
pub fn whole_chain(records: Records, facts: &Facts) -> Chain {
    let trails =
        Vec::from_iter(facts.requests.iter().map(|id| (*id, facts.ancestry(*id, facts[*id].end))));
    Graph { records, facts, states: &[] }.chain(&Vec::from_iter(&trails), 1.0)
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
            journey: outage.journeys.first().map_or_default(|it| it.name.clone()),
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
        let mut unserved: BTreeMap<&str, usize> = BTreeMap::new();
        for service in trails.iter().filter_map(|it| self.unserved(&self.facts[it.0])) {
            *unserved.entry(service).or_default() += 1;
        }
        // One link stands for a step, or for a kind of state of one service or of any machine.
        let key = |id: Id| {
            let fact = &self.facts[id];
            let is_shared =
                fact.subject == fact.machine || fact.kind.class() == StateClass::Symptom;
            // Requests that failed elsewhere must not appear under a service without endpoints.
            let service = self.unserved(fact).filter(|name| {
                unserved
                    .get(name)
                    .is_some_and(|count| *count as f64 >= SHARE_MIN * trails.len() as f64)
            });
            (fact.kind, fact.step, if is_shared { "" } else { &*fact.subject }, service)
        };
        let mut nodes: BTreeMap<_, (BTreeSet<Id>, BTreeSet<Id>)> = BTreeMap::new();
        let mut arrows: BTreeSet<(Key, Key)> = BTreeSet::new();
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
        // Most repairs end with pods that start normally. That is a cause only if it takes long.
        let is_plain_start =
            |key: &Key| key.0 == Kind::Starting && arrows.iter().all(|it| it.1 != *key);
        nodes.retain(|key, it| {
            let share = if is_plain_start(key) { 0.5 } else { SHARE_MIN };
            it.1.len() as f64 >= share * trails.len() as f64
        });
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
                // A request can begin some seconds before the state that fails it.
                let notable = if key.0.class() == StateClass::Symptom { WIDTH as f64 } else { 1.0 };
                if at - since >= notable && since >= self.records.start() {
                    let (text, time) =
                        (&mut links[n].1.text, self.records.scenario.calendar.time(since));
                    *text = match text.strip_suffix(')') {
                        Some(open) => format!("{open}; since {time})"),
                        None => format!("{text} (since {time})"),
                    };
                }
            }
        }
        // Pods that start normally, later than the state that they end, are its recovery.
        let times = BTreeMap::from_iter(links.iter().map(|it| (it.0, it.1.at)));
        links.retain(|(key, link)| {
            let mut effects =
                arrows.iter().filter(|it| it.0 == *key).filter_map(|it| times.get(&it.1));
            !is_plain_start(key) || effects.any(|at| *at >= link.at)
        });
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

    /// Returns the service whose lack of endpoints failed a request.
    fn unserved(&self, request: &Fact) -> Option<&str> {
        let mut causes = request.causes.iter().map(|id| &self.facts[*id]);
        let cause = causes.find(|it| UNSERVED.contains(&it.kind))?;
        (request.kind.class() == StateClass::Symptom).then_some(&*cause.subject)
    }

    /// Returns whether a fact has a direct cause of one of these kinds.
    fn follows(&self, fact: &Fact, kinds: &[Kind]) -> bool {
        fact.causes.iter().any(|id| kinds.contains(&self.facts[*id].kind))
    }

    /// Returns `1 of 2 pods` if only some pods of a service share a pod's state.
    fn extent(&self, fact: &Fact) -> Option<String> {
        let objects = self.records.objects;
        let pods = objects.by_service.get(&fact.subject)?.iter();
        let all = pods
            .filter(|n| objects.pods[**n].at(fact.start).is_some_and(|it| !it.is_deleted))
            .count();
        let same = self.facts.of(&[fact.kind], &fact.subject, (fact.start, fact.end));
        let affected = BTreeSet::from_iter(same.iter().filter_map(|id| self.facts[*id].pod)).len();
        (1..all).contains(&affected).then(|| format!("{affected} of {all} pods"))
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
        // The causes of a failed request say more than its detail, unless they only name a fault.
        let is_explained = |it: &Fact| {
            let is_cut_off = it.kind == Kind::RequestsUnrouted
                && self.follows(it, &[Kind::PoweredOff, Kind::InForce]);
            !it.causes.is_empty() && !is_cut_off
        };
        if fact.kind.class() == StateClass::Symptom
            && all.iter().any(|it| is_explained(it) || it.detail != fact.detail)
        {
            state.detail.clear();
        }
        if ROUTES.contains(&fact.kind)
            && let Some(extent) = self.extent(fact)
        {
            state.detail = format!("{extent}; {}", state.detail);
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
        Link { at, kind, text, entry, state: fact.state, ..Link::default() }
    }

    /// Returns the ends of the linked states that held until the outage ended. Whether one of them
    /// ended the outage takes another run to show.
    fn ends(&self, outage: &OutagePeriod, trails: &[&Trail]) -> Vec<Link> {
        let patience = self.records.scenario.workload.patience.as_secs_f64();
        let last = (outage.end - WIDTH) as f64..(outage.end + WIDTH) as f64 + patience;
        let mut links: Vec<Link> = Vec::new();
        for fact in BTreeSet::from_iter(trails.iter().flat_map(|it| &it.1))
            .into_iter()
            .map(|id| &self.facts[*id])
        {
            let Some(state) = fact.state.map(|n| &self.states[n]) else { continue };
            let Some(at) = state.end.filter(|at| *at > state.start && last.contains(at)) else {
                continue;
            };
            if self.continues_in_next_act(state, at) {
                continue;
            }
            let repair = self.repair(fact);
            let link = match fact.ended_by.filter(|_| fact.end == at) {
                Some(id) => Some(self.action(id)),
                None => state.describe_end().map(|text| {
                    let kind = if fact.kind == Kind::NoReadyPod { "ready" } else { "over" };
                    Link {
                        at,
                        kind: kind.to_owned(),
                        text,
                        entry: None,
                        step: fact.step,
                        state: fact.state,
                        repair: repair.and_then(|id| self.facts[id].step),
                    }
                }),
            };
            for link in link.into_iter().chain(repair.map(|id| self.action(id))) {
                if !links.iter().any(|known| link.is_like(known)) {
                    links.push(link);
                }
            }
        }
        links.sort_by(|one, other| one.at.total_cmp(&other.at));
        // Nodes recover one by one, so the last one stands for all.
        for kind in ROUTES.into_iter().chain([Kind::NodeLost]) {
            let is_own = |it: &Link| it.state.is_some_and(|n| self.states[n].kind == kind);
            let own = Vec::from_iter((0..links.len()).filter(|n| is_own(&links[*n])));
            if let [earlier @ .., latest] = &own[..]
                && earlier.len() > 1
            {
                links[*latest].text += &format!(" (also {} others)", earlier.len());
                for n in earlier.iter().rev() {
                    links.remove(*n);
                }
            }
        }
        links
    }

    /// Returns the link for what undid a fact, at the time of that action.
    fn action(&self, id: Id) -> Link {
        Link { at: self.facts[id].start, ..self.link(&[id].into()) }
    }

    /// Returns the step that undid the last cause with which a fact could not end.
    fn repair(&self, fact: &Fact) -> Option<Id> {
        let causes = fact.causes.iter().map(|id| &self.facts[*id]);
        let blockers = causes.filter(|cause| BLOCKERS.contains(&(cause.kind, fact.kind)));
        let last = blockers.max_by(|one, other| one.end.total_cmp(&other.end))?;
        last.ended_by.filter(|id| last.end <= fact.end && self.facts[*id].step.is_some())
    }

    /// Returns whether a state's record ends only because its act does.
    fn continues_in_next_act(&self, state: &State, end: f64) -> bool {
        let is_same = |other: &&State| other.kind == state.kind && other.subject == state.subject;
        self.records.outcome.gaps().any(|(act, next)| {
            let mut others = self.states.iter().filter(is_same);
            (end - act.end).abs() < 1.0
                && others.any(|other| (other.start - next.start).abs() < 1.0)
        })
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
