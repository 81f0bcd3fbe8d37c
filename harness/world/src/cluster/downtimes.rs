//! Finds the periods in which the control plane is down.
//!
//! It only reads what the simulator and the members record anyway. A probe would send packets, and
//! so change the run that it measures.

use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_http::balancer::Backends;
use harness_scenario::outcome::{
    ActSpan, ComponentState, ControlPlanePart, Downtime, DowntimeKind, DowntimeReason, StateChange,
    StateKind,
};
use harness_sim::{Process, World};
use tokio::time::sleep;

use super::control_plane::APISERVER;
use super::etcd::Etcd;
use crate::base::unit::Unit;
use crate::record::leaders::Leaders;
use crate::record::telemetry;

/// The time between two looks.
const POLL: Duration = Duration::from_secs(1);
/// From this wait for a core, a machine counts as saturated.
const CORE_WAIT: Duration = Duration::from_millis(20);
/// Shorter periods are left out: an election or a restart takes a few seconds.
const SHORTEST: Duration = Duration::from_secs(10);
/// A shorter recovery does not end a period.
const RECOVERY_MIN: Duration = Duration::from_secs(3);
/// A leader sends ten heartbeats a second. It has stopped if it does nothing for this time.
const LEADER_SILENCE: Duration = Duration::from_secs(2);
/// The longest pause of a working leader, and between two renewals of a lease. A period begins
/// after it: when a sign of life is missing, and not at the last one, which preceded the fault.
const HEARTBEAT: Duration = Duration::from_millis(200);
const RENEWAL: Duration = Duration::from_millis(2500);
/// A working cluster writes at least this often: it renews leases every 2 s, and takes over the
/// lease of a lost master after 15 s.
const WRITE_SILENCE: Duration = Duration::from_secs(30);
/// The part of such a silence in which an apiserver has to be in reach. A leader that has started again
/// writes nothing until its former lease has expired.
const TAKEOVER: Duration = Duration::from_secs(25);

/// The apiservers of a cluster.
pub(crate) struct Apiservers {
    pub units: Vec<Unit>,
    /// The same, as the load balancer sees them.
    pub backends: Backends,
}

/// A period in virtual time.
struct Period {
    part: ControlPlanePart,
    why: DowntimeReason,
    from: Duration,
    /// The last look at which the part was down.
    to: Duration,
    /// The last look at which it was down for the reason `why`.
    seen: Duration,
    /// The reason for which it was down after `seen`.
    then: Option<DowntimeReason>,
    /// The first look after each short recovery.
    breaks: Vec<Duration>,
}

impl Period {
    fn new(part: ControlPlanePart, why: DowntimeReason, from: Duration, now: Duration) -> Self {
        Period { part, why, from, to: now, seen: now, then: None, breaks: Vec::new() }
    }

    /// Returns each reason with the time in which it held.
    fn parts(&self) -> Vec<(DowntimeReason, Duration, Duration)> {
        match self.then {
            Some(then) => vec![(self.why, self.from, self.seen), (then, self.seen, self.to)],
            None => vec![(self.why, self.from, self.to)],
        }
    }
}

/// Whether one reason is a case of another.
fn implies(one: DowntimeReason, other: DowntimeReason) -> bool {
    one <= other
}

/// The periods so far. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Downtimes(Arc<Lock<Vec<Period>>>);

impl Downtimes {
    /// Watches the control plane until the run ends.
    pub fn watch(
        world: World,
        etcd: Arc<Etcd>,
        leaders: Leaders,
        apiservers: Option<Apiservers>,
    ) -> Self {
        let downtimes = Downtimes::default();
        let found = downtimes.clone();
        world.spawn(async move {
            let (mut quorum_since, mut in_reach) = (world.now(), Duration::ZERO);
            loop {
                sleep(POLL).await;
                let now = world.now();
                if let Some(time) = time_without_quorum(world, &etcd, &leaders) {
                    found.note(ControlPlanePart::Etcd, DowntimeReason::NoQuorum, time, now);
                    quorum_since = now;
                }
                let silence = leaders.last_write().map_or(Duration::ZERO, |at| at.elapsed());
                let silence = silence.min(now - quorum_since);
                let Some(apiservers) = &apiservers else { continue };
                apiservers.note_overloads(world);
                if let Some(why) = apiservers.problem(world) {
                    found.note(ControlPlanePart::Apiservers, why, Duration::ZERO, now);
                    in_reach = in_reach.min(silence);
                    continue;
                }
                in_reach = (in_reach + POLL).min(silence);
                if silence >= WRITE_SILENCE && in_reach >= TAKEOVER {
                    found.note(
                        ControlPlanePart::Apiservers,
                        DowntimeReason::NoWrites,
                        silence - RENEWAL,
                        now,
                    );
                }
            }
        });
        downtimes
    }

    /// Notes that a part has been down for `time` at `now`.
    fn note(&self, part: ControlPlanePart, why: DowntimeReason, time: Duration, now: Duration) {
        let (mut periods, from) = (self.0.lock(), now.saturating_sub(time));
        match periods.iter_mut().rev().find(|period| period.part == part) {
            // A restart within a longer failure must not give it its name.
            Some(last) if last.why != why && from < last.from && last.to - last.from < SHORTEST => {
                *last = Period::new(part, why, from, now)
            }
            Some(last) if from <= last.to + RECOVERY_MIN => {
                if implies(why, last.why) {
                    // After a break, only the wider reason has held all the time.
                    (last.why, last.seen) = (last.then.take().unwrap_or(last.why), now);
                } else if now - last.seen > 2 * SHORTEST && from <= last.from + SHORTEST {
                    // A reason that holds for the whole period replaces one that has ended.
                    (last.why, last.seen, last.then) = (why, now, None);
                } else if last.then.is_none_or(|then| implies(then, why)) {
                    last.then = Some(why);
                }
                last.breaks.extend((from > last.to + POLL * 3 / 2).then_some(now));
                last.to = now;
            }
            _ => periods.push(Period::new(part, why, from, now)),
        }
    }

    /// Returns the part of each period that lies in each act. `ends` has their ends in virtual time.
    pub fn during(
        &self,
        acts: &[ActSpan],
        ends: &[(String, Duration)],
    ) -> Vec<(Downtime, DowntimeKind)> {
        let (periods, mut found) = (self.0.lock(), Vec::new());
        for (n, (act, (_, ends))) in acts.iter().zip(ends).enumerate() {
            let time = |at: Duration| act.end - (ends.as_secs_f64() - at.as_secs_f64());
            let long = periods.iter().filter(|period| period.to - period.from >= SHORTEST);
            let parts = long.flat_map(|one| one.parts().into_iter().map(move |span| (one, span)));
            for (Period { part, breaks, .. }, (why, from, to)) in parts {
                let (start, end) = (time(from).max(act.start), time(to).min(act.end));
                let lasts = n + 1 == acts.len() && to + POLL > *ends;
                if start < end {
                    let has_breaks = breaks.iter().any(|at| start < time(*at) && time(*at) <= end);
                    let kind = DowntimeKind { reason: why, has_breaks };
                    let (part, why) = (*part, kind.describe());
                    found.push((Downtime { part, start, end: (!lasts).then_some(end), why }, kind));
                }
            }
        }
        found.sort_by(|one, other| one.0.start.total_cmp(&other.0.start));
        found
    }
}

/// Moves the ends of the periods without an apiserver from the looks to the stop and the start.
pub(crate) fn align(downtimes: &mut [Downtime], kinds: &[DowntimeKind], changes: &[StateChange]) {
    let poll = POLL.as_secs_f64() + 0.01;
    let times = |is_start: bool| {
        let own = changes.iter().filter(|change| change.process == APISERVER);
        own.filter(move |one| (one.state == ComponentState::Running) == is_start).map(|one| one.at)
    };
    for (n, kind) in kinds.iter().enumerate() {
        let Downtime { start, end, .. } = downtimes[n];
        if *kind != DowntimeKind::NO_APISERVER {
            continue;
        }
        let stopped = times(false).rfind(|at| (start - poll..=start).contains(at));
        downtimes[n].start = stopped.unwrap_or(start);
        let started = end.and_then(|end| times(true).find(|at| (end..end + poll).contains(at)));
        let Some(started) = started else { continue };
        downtimes[n].end = Some(started);
        let is_next = |one: &&mut Downtime| Some(one.start) == end;
        downtimes.iter_mut().filter(is_next).for_each(|next| next.start = started);
    }
}

fn is_running(world: World, process: Option<Process>) -> bool {
    process.is_some_and(|process| process.is_alive() && !world.is_paused(&process))
}

/// Returns for how long etcd is known to have had no working leader; none if it has one. A leader
/// that loses its quorum steps down within two election timeouts.
fn time_without_quorum(world: World, etcd: &Etcd, leaders: &Leaders) -> Option<Duration> {
    let Some((seen, leader)) = leaders.latest().and_then(|leader| Some((leader.seen?, leader)))
    else {
        return Some(Duration::ZERO);
    };
    if leader.is_alone {
        let host = etcd.hosts().iter().position(|host| host.name == leader.machine);
        return (!is_running(world, host.and_then(|n| etcd.process(n)))).then_some(Duration::ZERO);
    }
    (seen.elapsed() > LEADER_SILENCE).then(|| seen.elapsed() - HEARTBEAT)
}

impl Apiservers {
    /// Records the apiservers whose machines have no free core.
    fn note_overloads(&self, world: World) {
        for unit in self.units.iter().filter(|it| is_running(world, it.process())) {
            let (master, wait) = (unit.machine(), world.cpu_wait(unit.machine()));
            if wait >= CORE_WAIT {
                let detail = format!("it lacks CPU: work waits {} ms for a core", wait.as_millis());
                telemetry::cpu_wait(master, wait.as_secs_f64());
                telemetry::note(
                    StateKind::ApiserverOverloaded,
                    master,
                    [master, APISERVER],
                    detail,
                );
            }
        }
    }

    /// Returns why no request can reach an apiserver.
    fn problem(&self, world: World) -> Option<DowntimeReason> {
        let all = self.units.iter().enumerate();
        let mut running = all.filter(|(_, unit)| is_running(world, unit.process())).peekable();
        if running.peek().is_none() {
            return Some(DowntimeReason::NoApiserver);
        }
        (!running.any(|(n, _)| self.backends.is_healthy(n)))
            .then_some(DowntimeReason::ApiserversUnreachable)
    }
}
