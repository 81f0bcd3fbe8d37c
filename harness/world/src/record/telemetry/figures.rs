//! Records the requests of services and journeys and the lives of containers, and adds them up.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use harness_env::{Env, WallTime};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{
    ActSpan, Failure, FailurePlace, FailureSeries, ServiceFigures, ServiceOutcome,
};
use harness_scenario::platform::Profile;
use tokio::time::Instant;

use super::paused::Unread;
use super::{FailureKind, Located, with};

/// Times are seconds from the scenario's zero.
#[derive(Default)]
pub(crate) struct Figures {
    /// The requests of each service and journey, in the order in which they ended.
    services: BTreeMap<Arc<str>, Vec<Ended>>,
    journeys: BTreeMap<Arc<str>, Vec<Ended>>,
    /// The failed requests of journeys, in the order in which they ended.
    pub misses: Vec<Miss>,
    pub(super) containers: Vec<Life>,
}

#[derive(Clone, Copy, Default)]
struct Ended {
    began: f64,
    seconds: f32,
    is_ok: bool,
    /// Whether its caller gave up while the pod was paused.
    is_unread: bool,
    /// The queue and the memory of its pod after it had arrived.
    queue: u32,
    memory: u64,
    /// Its container: an index of [`Figures::containers`].
    container: u32,
}

/// The times of a journey's request.
pub(crate) struct Timing {
    pub began: f64,
    pub ended: f64,
    pub is_ok: bool,
}

/// A failed request of a journey.
pub(crate) struct Miss {
    pub journey: Arc<str>,
    pub began: f64,
    pub ended: f64,
    pub failure: Failure,
    pub kind: FailureKind,
    /// The machine of its place; empty if it is unknown.
    pub machine: String,
    /// Its last call of the service at which it failed.
    pub hop: Option<super::trace::Hop>,
}

#[derive(Default)]
struct Failed {
    kind: FailureKind,
    requests: Vec<Ended>,
    machines: BTreeSet<String>,
}

/// The life of a container.
pub(super) struct Life {
    pub service: Arc<str>,
    pub image: String,
    pub profile: Profile,
    pub started: f64,
    pub ended: Option<f64>,
    is_restart: bool,
    /// Its machine and its process.
    pub place: [String; 2],
    /// The address by which callers choose it; `None` in a mesh.
    pub address: Option<IpAddr>,
    container: Weak<dyn Load>,
}

/// A container that runs.
pub(crate) trait Load {
    /// Returns the number of requests that wait for the CPU, and the memory in bytes.
    fn load(&self) -> (u32, u64);
}

/// The record of a container, which ends when it is dropped.
pub(crate) struct PodRecord(pub Option<usize>);

impl PodRecord {
    pub fn start(
        container: Weak<dyn Load>,
        env: &Env,
        service: &str,
        image: String,
        profile: &Profile,
    ) -> Self {
        let place = [&env.identity().machine, &env.identity().process].map(String::clone);
        PodRecord::of(container, place, (service, image), profile, env.identity().incarnation > 0)
    }

    /// Starts the record of a container with a real program. `place` has its machine and its pod.
    pub fn start_program(
        container: Weak<dyn Load>,
        place: [String; 2],
        (service, image): (&str, String),
        is_restart: bool,
    ) -> Self {
        with(|record| record.real.names.insert(service.to_owned()));
        PodRecord::of(container, place, (service, image), &Profile::default(), is_restart)
    }

    pub fn set_address(&self, address: Option<IpAddr>) {
        with(|record| {
            record.figures.containers.get_mut(self.0?).map(|life| life.address = address)
        });
    }

    fn of(
        container: Weak<dyn Load>,
        place: [String; 2],
        (service, image): (&str, String),
        profile: &Profile,
        is_restart: bool,
    ) -> Self {
        PodRecord(with(|record| {
            let life = Life {
                service: service.into(),
                image,
                profile: profile.clone(),
                started: record.now(),
                ended: None,
                is_restart,
                place,
                address: None,
                container,
            };
            record.figures.containers.push(life);
            record.figures.containers.len() - 1
        }))
    }
}

impl Drop for PodRecord {
    fn drop(&mut self) {
        with(|record| {
            let now = record.estimated_now();
            record.figures.containers.get_mut(self.0?).map(|life| life.ended = Some(now))
        });
    }
}

/// A request in a pod, which is recorded when it is dropped.
pub(crate) struct Visit {
    service: Arc<str>,
    arrived: Instant,
    ended: Ended,
    is_discarded: bool,
}

impl Visit {
    /// Begins a request. It counts as failed until [`Visit::set_ok`].
    pub fn begin(service: &str, container: u32) -> Self {
        let began = with(super::Record::now).unwrap_or_default();
        let ended = Ended { began, container, ..Ended::default() };
        Visit { service: service.into(), arrived: Instant::now(), ended, is_discarded: false }
    }

    /// Leaves the request out of the record, because someone else counts it.
    pub fn discard(&mut self) {
        self.is_discarded = true;
    }

    /// Adds the time that the request waited before the pod read it.
    pub fn add_wait(&mut self, wait: Duration) {
        self.arrived -= wait;
        self.ended.began -= wait.as_secs_f64();
    }

    /// Notes the queue and the memory of its pod.
    pub fn set_load(&mut self, queue: u32, memory: u64) {
        (self.ended.queue, self.ended.memory) = (queue, memory);
    }

    pub fn set_ok(&mut self, is_ok: bool) {
        self.ended.is_ok = is_ok;
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        if self.is_discarded {
            return;
        }
        let ended = Ended { seconds: self.arrived.elapsed().as_secs_f32(), ..self.ended };
        with(|record| record.figures.services.entry(self.service.clone()).or_default().push(ended));
    }
}

/// Records a request that has failed before its paused pod read it.
pub(super) fn request_unread(unread: Unread) {
    with(|record| {
        let (seconds, container) = (unread.since.elapsed().as_secs_f32(), unread.container as u32);
        let began = record.now() - f64::from(seconds);
        let ended = Ended { began, seconds, container, is_unread: true, ..Ended::default() };
        let service = record.figures.containers[unread.container].service.clone();
        record.figures.services.entry(service).or_default().push(ended);
    });
}

/// Records a request of a journey, with the times of its client's clock.
pub(crate) fn request_ended(
    journey: &Arc<str>,
    (began, now): (WallTime, WallTime),
    is_ok: bool,
    failure: Option<Located>,
) {
    with(|record| {
        let seconds = (now.0 - began.0).max(0) as f32 / 1e9;
        let ended = Ended { began: record.offset(began), seconds, is_ok, ..Ended::default() };
        record.figures.journeys.entry(journey.clone()).or_default().push(ended);
        let (hop, kind) = (record.last_hop.take(), std::mem::take(&mut record.last_kind));
        if let Some((failure, machine)) = failure {
            let (journey, hop) = (journey.clone(), hop.filter(|hop| hop.callee == failure.service));
            let (began, ended) = (ended.began, ended.began + f64::from(seconds));
            record.figures.misses.push(Miss { journey, began, ended, failure, kind, machine, hop });
        }
    });
}

/// The present figures of a service or a journey.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Live {
    /// The requests that ended within the window.
    pub requests: u64,
    /// Those of them that failed.
    pub failed: u64,
    /// Their median latency in seconds; 0 without requests.
    pub latency_p50: f64,
    /// The 95th percentile.
    pub latency_p95: f64,
    /// The running containers. This and the following are 0 for a journey.
    pub pods: u64,
    /// The requests that wait for the CPU now, in all pods.
    pub queue: u64,
    /// The memory of the largest pod now, in bytes.
    pub memory: u64,
    /// The restarts of containers since the run began.
    pub restarts: u64,
}

/// Reads the figures of this thread's run, with the time at which the last `window` began.
fn with_recent<T: Default>(window: Duration, read: impl FnOnce(&Figures, f64) -> T) -> T {
    let found = with(|record| {
        let since = record.now() - window.as_secs_f64();
        read(&record.figures, since)
    });
    found.unwrap_or_default()
}

/// Returns the requests that have ended since a time.
fn recent(all: Option<&Vec<Ended>>, since: f64) -> impl Iterator<Item = &Ended> {
    all.into_iter().flatten().rev().take_while(move |it| it.began + f64::from(it.seconds) >= since)
}

fn live<'e>(requests: impl Iterator<Item = &'e Ended>) -> Live {
    let ServiceFigures { requests, failed, latency_p50, latency_p95, .. } = sum(requests);
    Live { requests, failed, latency_p50, latency_p95, ..Live::default() }
}

/// Returns the figures of a journey over the last `window` of this thread's run.
pub fn journey(name: &str, window: Duration) -> Live {
    with_recent(window, |figures, since| live(recent(figures.journeys.get(name), since)))
}

/// Returns the figures of a service over the last `window` of this thread's run.
pub fn service(name: &str, window: Duration) -> Live {
    let (mut live, running) = with_recent(window, |figures, since| {
        let mut live = live(recent(figures.services.get(name), since));
        let lives = figures.containers.iter().filter(|life| *life.service == *name);
        live.restarts = lives.clone().filter(|life| life.is_restart).count() as u64;
        let running = lives.filter(|life| life.ended.is_none());
        (live, running.map(|life| life.container.clone()).collect::<Vec<_>>())
    });
    for (queue, memory) in running.iter().filter_map(|one| Some(one.upgrade()?.load())) {
        live.pods += 1;
        (live.queue, live.memory) = (live.queue + u64::from(queue), live.memory.max(memory));
    }
    live
}

/// Returns the requests of journeys that have failed on the way to a service or at a paused pod within the last `window`.
pub(crate) fn unanswered(service: &str, window: Duration) -> usize {
    with_recent(window, |figures, since| {
        let unread = recent(figures.services.get(service), since).filter(|it| it.is_unread).count();
        let recent = figures.misses.iter().rev().take_while(|it| it.ended >= since);
        unread
            + recent
                .filter(|it| {
                    it.failure.service == service && it.failure.place != FailurePlace::Service
                })
                .count()
    })
}

/// Returns the running containers with their machines, processes and services, and their figures over the last `window`.
pub(crate) fn containers(window: Duration) -> Vec<([String; 3], Live)> {
    let found = with_recent(window, |figures, since| {
        let describe = |(n, life): (usize, &Life)| {
            let of_service = recent(figures.services.get(&life.service), since);
            let live = live(of_service.filter(|it| it.container == n as u32));
            let [machine, process] = life.place.clone();
            ([machine, process, life.service.to_string()], live, life.container.clone())
        };
        let running = figures.containers.iter().enumerate().filter(|(_, it)| it.ended.is_none());
        Vec::from_iter(running.map(describe))
    });
    let with_load = |(names, live, container): (_, Live, Weak<dyn Load>)| {
        let (queue, memory) = container.upgrade()?.load();
        Some((names, Live { pods: 1, queue: queue.into(), memory, ..live }))
    };
    found.into_iter().filter_map(with_load).collect()
}

fn sum<'e>(requests: impl Iterator<Item = &'e Ended>) -> ServiceFigures {
    let (mut sum, mut times) = (ServiceFigures::default(), Vec::new());
    for one in requests {
        sum.requests += 1;
        sum.failed += u64::from(!one.is_ok);
        (sum.queue, sum.memory) = (sum.queue.max(one.queue.into()), sum.memory.max(one.memory));
        times.push(one.seconds);
    }
    times.sort_unstable_by(f32::total_cmp);
    let percentile = |percent: usize| {
        let time = times.get((times.len() * percent).div_ceil(100).saturating_sub(1));
        time.map_or(0.0, |time| (f64::from(*time) * 1e3).round() / 1e3)
    };
    ServiceFigures { latency_p50: percentile(50), latency_p95: percentile(95), ..sum }
}

/// Whether a time lies within an act.
pub(crate) fn is_during(acts: &[ActSpan], at: f64) -> bool {
    acts.iter().any(|act| (act.start..act.end).contains(&at))
}

/// Returns the start of the bucket of a time.
pub(crate) fn bucket(at: f64) -> i64 {
    (at / WIDTH as f64).floor() as i64 * WIDTH
}

/// Returns the requests that began during an act, by the start of their bucket.
fn by_bucket<'e>(requests: &'e [Ended], acts: &[ActSpan]) -> BTreeMap<i64, Vec<&'e Ended>> {
    let mut buckets: BTreeMap<i64, Vec<&Ended>> = BTreeMap::new();
    for one in requests.iter().filter(|one| is_during(acts, one.began)) {
        buckets.entry(bucket(one.began)).or_default().push(one);
    }
    buckets
}

impl Figures {
    /// Takes the first container of a new pod for no restart, although an earlier pod had its name. `created` returns
    /// when the pod that has a name at a time was created.
    pub fn correct_restarts(&mut self, created: impl Fn(&str, f64) -> Option<f64>) {
        let mut starts: BTreeMap<[String; 2], f64> = BTreeMap::new();
        for life in &mut self.containers {
            let pod = life.place[1].split('/').next().unwrap_or_default();
            let before = starts.insert(life.place.clone(), life.started);
            life.is_restart &=
                before.zip(created(pod, life.started)).is_none_or(|(before, at)| at <= before);
        }
    }

    pub fn failures(&self, acts: &[ActSpan]) -> Vec<(FailureSeries, FailureKind)> {
        let mut all: BTreeMap<(&str, &Failure), Failed> = BTreeMap::new();
        for miss in &self.misses {
            let failed = all.entry((&miss.journey, &miss.failure)).or_default();
            failed.kind = miss.kind;
            failed.requests.push(Ended {
                began: miss.began,
                seconds: (miss.ended - miss.began) as f32,
                ..Ended::default()
            });
            failed.machines.extend(Some(&miss.machine).filter(|name| !name.is_empty()).cloned());
        }
        let series = |((journey, failure), failed): ((&str, &Failure), Failed)| {
            let buckets = by_bucket(&failed.requests, acts);
            let series = (!buckets.is_empty()).then(|| FailureSeries {
                journey: journey.to_string(),
                failure: failure.clone(),
                machines: failed.machines.clone(),
                latency: sum(buckets.values().flatten().copied()).latency_p50,
                buckets: buckets.iter().map(|(start, all)| (*start, all.len() as u64)).collect(),
            })?;
            Some((series, failed.kind))
        };
        all.into_iter().filter_map(series).collect()
    }

    /// Returns all requests of a journey.
    pub fn timings(&self, journey: &str) -> impl Iterator<Item = Timing> {
        self.journeys.get(journey).into_iter().flatten().map(|request| Timing {
            began: request.began,
            ended: request.began + f64::from(request.seconds),
            is_ok: request.is_ok,
        })
    }

    pub fn services(&self, acts: &[ActSpan]) -> Vec<ServiceOutcome> {
        let mut restarts: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
        for life in &self.containers {
            let is_counted = life.is_restart && is_during(acts, life.started);
            let starts = restarts.entry(&life.service).or_default();
            starts.extend(is_counted.then(|| bucket(life.started)));
        }
        let service = |(name, restarts): (&&str, &Vec<i64>)| {
            let mut requests = by_bucket(self.services.get(*name).map_or(&[], Vec::as_slice), acts);
            restarts.iter().for_each(|start| _ = requests.entry(*start).or_default());
            let figures = |(start, all): (&i64, &Vec<&Ended>)| ServiceFigures {
                start: *start,
                restarts: restarts.iter().filter(|at| *at == start).count() as u64,
                ..sum(all.iter().copied())
            };
            let total = ServiceFigures {
                start: *requests.keys().next()?,
                restarts: restarts.len() as u64,
                ..sum(requests.values().flatten().copied())
            };
            let buckets = requests.iter().map(figures).collect();
            let start = acts.first().map_or(f64::MIN, |act| act.start);
            let own = self.containers.iter().filter(|life| *life.service == **name);
            let warm_up_restarts =
                own.filter(|it| it.is_restart && it.started < start).count() as u64;
            Some(ServiceOutcome { name: (*name).to_owned(), total, buckets, warm_up_restarts })
        };
        restarts.iter().filter_map(service).collect()
    }
}
