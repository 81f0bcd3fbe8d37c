//! Follows the failed requests of each outage back through the states that the run has recorded.
//!
//! A failed request has a place. Each module answers one question about a time: in which state was something at that
//! place, and which step or other state put it there? A question without a recorded answer gives no link.
//!
//! * `objects`: pods, workloads and Services, as etcd has stored them
//! * `changes`: the steps, the faults and the writers of objects
//! * `way`: from a caller to a pod, and `mesh`: its proxies on that way
//! * `pods`: why a service has no pod that serves, and `placement`: why no node takes one
//! * `load`: why its pods are slow, wrong or out of memory
//! * `programs`: why a real proxy or name server fails
//! * `control_plane`: etcd, the apiservers and the state of nodes

mod changes;
mod control_plane;
mod load;
mod mesh;
pub mod objects;
mod placement;
mod pods;
mod programs;
mod way;

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::internal::Calls;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{
    Account, Chain, Link, OutagePeriod, ServiceFigures, ServiceOutcome,
};
use harness_scenario::{Outcome, Scenario, SystemKind};
use harness_sim::Event;

use super::telemetry::{FailureKind, Miss, RealServices, Record, Write, bucket, is_during};
use objects::Objects;

/// The number of outages that get an account, and of the requests of each that are followed.
const OUTAGES_MAX: usize = 6;
const SAMPLES: usize = 48;
/// The share of the failed requests from which a chain is told, and that of the earliest chain.
const SHARE_MIN: f64 = 0.15;
const FIRST_SHARE_MIN: f64 = 0.04;
/// The number of sampled failures at the end of an outage that can be a coincidence.
const STRAYS_MAX: usize = 2;
/// The seconds without a failure after which the next one is a new onset.
const PAUSE: f64 = 30.0;

/// What is known about a failure or a state.
#[derive(Clone, Default)]
struct Finding {
    links: Vec<Link>,
    /// The links that it is about. The others are their causes.
    subjects: Vec<Link>,
    /// The pairs of a cause and its effect.
    arrows: Vec<(Link, Link)>,
    /// The changes that can have ended it.
    reliefs: Vec<Link>,
    /// The end of the state that is nearest to the requests.
    recovery: Option<Link>,
    is_inferred: bool,
}

impl Finding {
    fn of(link: Link) -> Self {
        Finding::of_all(vec![link])
    }

    /// Returns states that have the same causes.
    fn of_all(links: Vec<Link>) -> Self {
        Finding { subjects: links.clone(), links, ..Finding::default() }
    }

    /// Returns a state that begins at a time.
    fn state(at: f64, kind: &str, text: String) -> Self {
        Finding::of(state(at, kind, text))
    }

    /// Adds what has led to it.
    fn after(mut self, causes: impl IntoIterator<Item = Finding>) -> Self {
        for cause in causes {
            let is_last = |link: &&Link| {
                !cause.arrows.iter().any(|(from, to)| from == *link && cause.links.contains(to))
            };
            for from in cause.links.iter().filter(is_last) {
                // A step is an input of the run.
                let effects = self.subjects.iter().filter(|it| !it.is_action());
                self.arrows.extend(effects.map(|to| (from.clone(), to.clone())));
            }
            self.arrows.extend(cause.arrows);
            self.links.splice(0..0, cause.links);
            self.reliefs.extend(cause.reliefs);
            self.recovery = self.recovery.or(cause.recovery);
            self.is_inferred |= cause.is_inferred;
        }
        self
    }

    fn relieved_by(mut self, reliefs: impl IntoIterator<Item = Link>) -> Self {
        self.reliefs.extend(reliefs);
        self
    }

    fn until(mut self, recovery: Option<Link>) -> Self {
        self.recovery = recovery.or(self.recovery);
        self
    }

    fn inferred(self) -> Self {
        Finding { is_inferred: true, ..self }
    }

    fn has_step(&self) -> bool {
        self.links.iter().any(|link| link.step.is_some())
    }

    /// Returns the time of its latest link.
    fn latest(&self) -> f64 {
        self.links.iter().map(|it| it.at).fold(f64::MIN, f64::max)
    }

    fn kinds(&self) -> BTreeSet<&str> {
        self.links.iter().map(|link| &*link.kind).collect()
    }

    /// Returns what the findings of one chain share: their steps, or else their first state.
    fn root(&self) -> (Vec<usize>, String) {
        let mut steps = Vec::from_iter(self.links.iter().filter_map(|link| link.step));
        steps.sort_unstable();
        steps.dedup();
        let first = self.links.first().filter(|_| steps.is_empty());
        (steps, first.map(|link| link.kind.clone()).unwrap_or_default())
    }
}

fn state(at: f64, kind: &str, text: String) -> Link {
    Link { at, kind: kind.to_owned(), text, ..Link::default() }
}

/// The record of a run, and the failures that are being followed.
#[derive(Clone, Copy)]
struct Tracer<'r> {
    scenario: &'r Scenario,
    outcome: &'r Outcome,
    calls: &'r Calls,
    objects: &'r Objects,
    writes: &'r [Write],
    real: &'r RealServices,
    /// In a system of real programs alone, the machines that can have a part in a request.
    tied: Option<&'r BTreeSet<String>>,
    /// The events by kind, with their times.
    events: &'r BTreeMap<&'r str, Vec<(f64, &'r Event)>>,
    /// The time of the first of these failures, and the end of their outage.
    onset: f64,
    end: f64,
    /// The time of the first one with the place and the reason of this one. It can have a later cause than the others.
    own_onset: f64,
    /// The share of the requests that fail in their outage.
    failed_share: f64,
    /// The seconds from which a delay counts as a reason.
    least_delay: f64,
    /// The number of services through which the question has come. Their probes can call each other.
    depth: u8,
}

/// Adds the failures, the figures of the services and the account of each outage to an outcome.
pub fn complete(outcome: &mut Outcome, mut record: Record, events: &[Event], scenario: &Scenario) {
    outcome.services = record.figures.services(&outcome.acts);
    let has_loop =
        |(_, entry): &(f64, bytes::Bytes)| entry.windows(11).any(|it| it == b"LoopBackOff");
    let has_stable_names = record.figures.has_restarts()
        && scenario.manifests.workloads.iter().any(|it| it.kind == "StatefulSet");
    if record.figures.misses.is_empty()
        && !has_stable_names
        && !(scenario.manifests.is_given && record.entries.iter().any(has_loop))
    {
        return;
    }
    let mut by_kind: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for event in events {
        let at = scenario.calendar.offset_of(harness_env::WallTime(event.wall));
        by_kind.entry(&event.kind).or_default().push((at, event));
    }
    let objects = Objects::decode(&record.entries, scenario);
    if has_stable_names {
        record.figures.correct_restarts(|name, time| {
            let pods = objects.pods.iter().filter(|pod| pod.name() == name);
            pods.map(objects::Pod::created).rfind(|at| *at <= time)
        });
        outcome.services = record.figures.services(&outcome.acts);
    }
    add_restarts(outcome, &objects);
    mesh::correct_reasons(&mut record.figures.misses, &by_kind);
    for (n, (series, kind)) in record.figures.failures(&outcome.acts).into_iter().enumerate() {
        outcome.failures.push(series);
        if kind == FailureKind::NxDomain {
            outcome.classification.get_or_insert_default().nxdomain_failures.insert(n);
        }
    }
    let calls = Calls::of(scenario, &outcome.settings);
    let misses = &mut record.figures.misses;
    misses.sort_by(|one, other| one.began.total_cmp(&other.began));
    let mut outages = outcome.outages();
    outages.truncate(OUTAGES_MAX);
    if outages.is_empty() {
        outages.extend(outcome.degradation(scenario));
    }
    let clients = scenario.commands.clients.iter().map(|it| &it.command);
    let senders = scenario.commands.journeys.values().chain(clients).map(|it| it.machine.clone());
    let tied = (scenario.world == SystemKind::STANDALONE && !scenario.has_etcd())
        .then(|| record.real.tied_to(senders.collect()));
    let tracer = Tracer {
        scenario,
        outcome,
        calls: &calls,
        objects: &objects,
        writes: &record.writes,
        real: &record.real,
        tied: tied.as_ref(),
        events: &by_kind,
        onset: 0.0,
        end: 0.0,
        own_onset: 0.0,
        failed_share: 1.0,
        least_delay: 0.0,
        depth: 0,
    };
    let accounts = outages.iter().map(|outage| tracer.account(outage, misses)).collect();
    outcome.accounts = accounts;
}

/// Counts the restarts that only Kubernetes has seen: those of containers without a simulated program.
fn add_restarts(outcome: &mut Outcome, objects: &Objects) {
    let mut restarts: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for pod in &objects.pods {
        for two in pod.states.windows(2).filter(|two| is_during(&outcome.acts, two[1].at)) {
            (two[0].restarts..two[1].restarts)
                .for_each(|_| restarts.entry(&pod.service).or_default().push(bucket(two[1].at)));
        }
    }
    let is_looping = |name: &str| {
        objects.pods.iter().any(|pod| {
            pod.service == name && pod.states.iter().any(|it| it.reason == "CrashLoopBackOff")
        })
    };
    for (name, buckets) in restarts.into_iter().filter(|(name, _)| is_looping(name)) {
        let all = &mut outcome.services;
        let n = all.binary_search_by(|it| it.name.as_str().cmp(name)).unwrap_or_else(|n| {
            let total = ServiceFigures { start: buckets[0], ..ServiceFigures::default() };
            all.insert(
                n,
                ServiceOutcome { name: name.to_owned(), total, ..ServiceOutcome::default() },
            );
            n
        });
        let service = &mut all[n];
        if service.total.restarts > 0 {
            continue;
        }
        service.total.restarts = buckets.len() as u64;
        for start in buckets {
            let n =
                service.buckets.binary_search_by_key(&start, |it| it.start).unwrap_or_else(|n| {
                    service
                        .buckets
                        .insert(n, ServiceFigures { start, ..ServiceFigures::default() });
                    n
                });
            service.buckets[n].restarts += 1;
        }
    }
}

impl Tracer<'_> {
    fn account(self, outage: &OutagePeriod, all: &[Miss]) -> Account {
        let is_own = |miss: &&Miss| {
            let mut journeys = outage.journeys.iter();
            journeys.any(|it| {
                *it.name == *miss.journey && (it.start as f64..it.end as f64).contains(&miss.began)
            })
        };
        let first_act = self.outcome.acts.first().map_or(f64::MIN, |act| act.start);
        let misses =
            Vec::from_iter(all.iter().filter(is_own).filter(|miss| miss.began >= first_act));
        let onset = |n: usize, is_alike: &dyn Fn(&Miss) -> bool| {
            let mut first = misses[n];
            for miss in misses[..n].iter().rev().filter(|it| is_alike(it)) {
                if first.began - miss.began >= PAUSE {
                    break;
                }
                first = miss;
            }
            first.ended
        };
        let count = misses.len().min(SAMPLES);
        let sample = |k: usize, may_guess: bool| {
            let n = k * (misses.len() - 1) / (count - 1).max(1);
            let own_onset = onset(n, &|it| it.failure == misses[n].failure);
            let tracer = Tracer {
                onset: onset(n, &|_| true),
                own_onset,
                end: outage.end as f64,
                failed_share: outage.failed.max(1) as f64 / outage.requests.max(1) as f64,
                ..self
            };
            let mut found = tracer.follow_strictly(misses[n]);
            if may_guess && !found.as_ref().is_some_and(Finding::has_step) {
                found = tracer
                    .follow(misses[n])
                    .filter(Finding::has_step)
                    .map(Finding::inferred)
                    .or(found);
            }
            let found = found?;
            (!found.links.is_empty()).then_some((misses[n], found))
        };
        let mut findings = Vec::from_iter((0..count).filter_map(|k| sample(k, false)));
        // A small delay is only a guess, for an outage whose failures lead to no other step.
        if 2 * findings.iter().filter(|it| it.1.has_step()).count() < count {
            findings = Vec::from_iter((0..count).filter_map(|k| sample(k, true)));
        }
        // The clock jumps to the first act.
        let warm_up = self.events.values().flatten().map(|it| it.0).filter(|at| *at < first_act);
        let warm_up = warm_up
            .chain(all.iter().map(|it| it.began).filter(|at| *at < first_act))
            .fold(f64::MIN, f64::max);
        let before = |miss: &Miss| {
            (warm_up - WIDTH as f64..first_act).contains(&miss.began)
                && misses.first().is_some_and(|it| it.failure == miss.failure)
        };
        let chains = chains(&findings, count);
        Account {
            start: outage.start,
            journey: outage.journeys.first().map(|it| it.name.clone()).unwrap_or_default(),
            is_from_warm_up: outage.start as f64 <= first_act && all.iter().any(before),
            single_pod: findings.first().and_then(|(miss, found)| self.single_pod(miss, found)),
            end: if outage.has_ended {
                self.end_of(outage, &findings, &chains)
            } else {
                Vec::new()
            },
            chains,
        }
    }

    /// Returns what has ended the state behind the last failures.
    fn end_of(
        self,
        outage: &OutagePeriod,
        findings: &[(&Miss, Finding)],
        told: &[Chain],
    ) -> Vec<Link> {
        // A repair that restarts a program also fails the requests that are waiting for it.
        let is_earlier = |(miss, found): &(&Miss, Finding)| {
            found.links.iter().all(|it| !it.is_action() || it.at <= miss.began)
        };
        let findings =
            &findings[..findings.iter().rposition(is_earlier).map_or(findings.len(), |n| n + 1)];
        // A last failure or two with a cause of their own do not decide the end.
        let is_told =
            |n: &usize| told.iter().flat_map(|it| &it.links).any(|it| it.step == Some(*n));
        let is_stray =
            |(_, it): &&(&Miss, Finding)| it.has_step() && !it.root().0.iter().any(is_told);
        let strays = findings.iter().rev().take_while(is_stray).count();
        let findings = &findings[..findings.len() - if strays <= STRAYS_MAX { strays } else { 0 }];
        let Some((miss, last)) =
            findings.last().filter(|(miss, _)| miss.began > outage.end as f64 - 2.0 * PAUSE)
        else {
            return Vec::new();
        };
        // An outage ends with the last bucket in which half of the requests fail, and a request counts when it begins.
        let latest = (outage.end + WIDTH) as f64 + self.scenario.workload.patience.as_secs_f64();
        // After the repair of one of its causes, a pod that is starting has only the others.
        let root = last.root();
        let is_same = |other: (Vec<usize>, String)| {
            other == root || (!root.0.is_empty() && root.0.iter().all(|it| other.0.contains(it)))
        };
        let same = || findings.iter().rev().take_while(|(_, it)| is_same(it.root()));
        let began = same().last().map_or(miss.began, |(first, _)| first.began);
        let recovery = last.recovery.clone().filter(|it| it.at < latest);
        if recovery.is_none()
            && last.recovery.as_ref().is_some_and(|it| it.at > latest + 2.0 * PAUSE)
        {
            return Vec::new();
        }
        let latest = recovery.as_ref().map_or(latest, |it| it.at + 1.0);
        let is_cause = |it: &Link| {
            it.kind != "over"
                && it.step.is_some()
                && last.links.iter().any(|link| link.step == it.step)
        };
        // One cause can hit several services, and what helps the others does not end the outage.
        let reliefs = same()
            .filter(|(other, _)| other.failure.service == miss.failure.service)
            .flat_map(|(_, it)| &it.reliefs)
            .filter(|it| it.at > began && it.at < latest && !is_cause(it));
        let relief = reliefs.clone().max_by(|one, other| one.at.total_cmp(&other.at));
        // Without the end of a state, only a recent change can be the reason.
        let relief =
            relief.filter(|it| recovery.is_some() || it.at > outage.end as f64 - 4.0 * PAUSE);
        let rollout = || {
            let mut steps = last
                .links
                .iter()
                .filter_map(|it| it.step)
                .filter(|n| self.action(*n).is_some_and(|it| it.service().is_some()));
            steps.find_map(|n| {
                let end = self.outcome.steps[n]
                    .ended
                    .filter(|at| (miss.began - PAUSE / 3.0..latest).contains(at))?;
                Some(Link { text: "the rollout is finished".to_owned(), ..self.ending(n, end) })
            })
        };
        // No state shows which of two changes in quick succession has helped.
        let rival = relief.filter(|it| it.is_action()).and_then(|last| {
            reliefs
                .filter(|it| {
                    it.is_action() && it.step != last.step && last.at - it.at < PAUSE / 3.0
                })
                .max_by(|one, other| one.at.total_cmp(&other.at))
        });
        let relief = relief.cloned().or_else(|| rollout().filter(|_| recovery.is_none()));
        rival.cloned().into_iter().chain(relief).chain(recovery).collect()
    }
}

/// Returns the earliest and the most frequent way in which the requests of a sample failed.
fn chains(findings: &[(&Miss, Finding)], samples: usize) -> Vec<Chain> {
    let mut groups: Vec<(&Finding, usize)> = Vec::new();
    for (_, finding) in findings {
        match groups.iter_mut().find(|(known, _)| known.root() == finding.root()) {
            Some((known, count)) => {
                *count += 1;
                // The first requests can fail before the state is complete.
                if finding.links.len() > known.links.len() && *count <= samples / 2 {
                    *known = finding;
                }
            }
            None => groups.push((finding, 1)),
        }
    }
    // A step can lead to a short state, such as a rollout, before the one in which most of its requests fail.
    for (known, count) in &mut groups {
        let first: &Finding = known;
        let (root, told) = (first.root(), first.kinds());
        let own = findings.iter().map(|it| &it.1).filter(|it| it.root() == root);
        let is_usual = |one: &&Finding| {
            2 * own.clone().filter(|it| it.kinds() == one.kinds()).count() > *count
        };
        let differs =
            |it: &&Finding| !it.kinds().is_subset(&told) || it.is_inferred && !first.is_inferred;
        if let Some(usual) = own.clone().find(is_usual).filter(differs) {
            *known = usual;
        }
        // One fault can hit several services, and the first of them can recover soon.
        let own = Vec::from_iter(findings.iter().filter(|it| it.1.root() == root));
        let at = |one: &Miss| {
            Vec::from_iter(
                own.iter().filter(|it| it.0.failure.service == one.failure.service).map(|it| &it.1),
            )
        };
        let told = own.iter().find(|it| std::ptr::eq(&it.1, *known)).map_or(0, |it| at(it.0).len());
        let most = own.iter().rev().map(|it| at(it.0)).max_by_key(Vec::len).unwrap_or_default();
        if most.len() > 2 * told {
            *known = most[most.len() / 2];
        }
    }
    let share = |n: usize| groups[n].1 as f64 / samples as f64;
    let first = (0..groups.len()).find(|n| share(*n) >= FIRST_SHARE_MIN);
    let others = (0..groups.len()).rev().filter(|n| Some(*n) != first && share(*n) >= SHARE_MIN);
    let chain = |n: usize| {
        let mut links: Vec<Link> = Vec::new();
        for link in &groups[n].0.links {
            if !links.iter().any(|known| known.is_like(link)) {
                links.push(link.clone());
            }
        }
        links.sort_by(|one, other| one.at.total_cmp(&other.at));
        let index = |link: &Link| links.iter().position(|it| it.is_like(link));
        let arrows = groups[n].0.arrows.iter().filter_map(|(from, to)| index(from).zip(index(to)));
        let arrows = Vec::from_iter(BTreeSet::from_iter(arrows.filter(|(from, to)| from != to)));
        Chain { links, arrows, share: share(n), is_inferred: groups[n].0.is_inferred }
    };
    let told = first.into_iter().chain(others.max_by_key(|n| groups[*n].1));
    told.map(chain).collect()
}
