//! Records the points of a run, and keeps at each only the faults that could have an effect.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_sim::ProcessId;

use super::calls::{Observed, peer_name};
use super::spots::Spots;
use super::windows::{Exposure, WindowId};
use crate::faults::datagrams;
use crate::faults::messages::Sent;
use crate::faults::operations::operations;
use crate::faults::victim::{Request, Victim};
use crate::hosts::machines::machines;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::kinds::Action;
use crate::model::naming::TEST_HOST;
use crate::model::schedule::{Call, Damage, Moment};
use crate::search::shared::durations::Durations;
use crate::search::shared::points::{MessageRanker, Point, Rank, Ranker, Spot};
use crate::search::shared::trace::{Counts, Trace};
use crate::state::transfer::Transfer;
use crate::state::{config, world};
use harness_wire::Execution;

/// A fault this close to the end of chaos comes after the test's work.
const LAST_MOMENT: Duration = Duration::from_millis(2);
/// A baseline passes on this many points, or as many as the budget has runs.
const BASELINE_POINTS_MIN: usize = 2000;
const RECOVERY_POINTS_MAX: usize = 100;
/// Any run passes on this many more that have a place of their own.
const SPOTS_MAX: usize = 1000;
/// When a program does something new, this many calls before it count as new too.
const CAUSING_CALLS: usize = 3;

#[derive(Default)]
pub(super) struct Recorder {
    /// `None` while no points are recorded.
    ranker: Option<Ranker>,
    is_baseline: bool,
    points: Vec<Point>,
    message_ranker: MessageRanker,
    /// Those of the actions that need a message.
    message_points: Vec<Point>,
    victims: BTreeMap<String, Usage>,
    spots: Spots,
    counts: Counts,
    /// See [`Trace::statements`].
    statements: BTreeMap<String, bool>,
    /// See [`Trace::unread`].
    unread: BTreeSet<String>,
}

struct Usage {
    victim: Victim,
    peers: BTreeSet<String>,
    exposures: BTreeMap<WindowId, Exposure>,
    /// Whether it has changed a file since its last point.
    has_changed_files: bool,
}

impl Recorder {
    pub fn new(is_baseline: bool) -> Self {
        Recorder { is_baseline, ..Recorder::default() }
    }

    /// Records points from now on, and ranks them as if there had been no earlier calls.
    pub fn restart(&mut self) {
        self.ranker = Some(Ranker::default());
    }

    pub fn stop(&mut self) {
        self.ranker = None;
    }

    pub fn is_recording(&self) -> bool {
        self.ranker.is_some()
    }

    pub fn record_call(&mut self, exposures: &[Exposure], observed: &Observed<'_>, at: Duration) {
        if self.is_recording() {
            observed.transfer.into_iter().for_each(|transfer| self.note_opacity(transfer));
        }
        let is_one_stream = matches!(observed.call, Call::Stream(..));
        let Some(ranker) = self.ranker.as_mut().filter(|_| !is_one_stream) else { return };
        let Observed { ref call, nth, .. } = *observed;
        let (event, message) = (observed.event(), observed.message());
        let mut actions = allowed_actions(exposures);
        actions.retain(|action| match action {
            _ if action.traits().needs_message => false,
            Action::FailLookups => event.is_none(),
            _ if event.is_none() => false,
            // Any other fault does the same right after the sync.
            _ if *call == Call::DuringSync => matches!(action, Action::PowerOff | Action::FailDisk),
            Action::FailDisk => *call == Call::FileChange,
            Action::LoseReply => event.is_some_and(|event| Request::of(event).is_some()),
            Action::Reset => message.is_some_and(|message| !message.is_datagram),
            Action::Duplicate | Action::Reorder => {
                message.is_some_and(|message| message.is_datagram)
            }
            _ => true,
        });
        let is_aside = matches!(call, Call::Lookup | Call::DuringSync);
        if is_aside && actions.is_empty() {
            return;
        }
        let name = exposures[0].victim.name();
        // Such a call must not count as the predecessor of the victim's next one.
        let series = if is_aside { format!("{call} of {name}") } else { name.clone() };
        let rank = ranker.rank(&series, Some(call), observed.content());
        self.counts.calls += usize::from(!is_aside);
        if *call == Call::AfterFileChange
            && actions.iter().any(|action| action.traits().stops_programs)
        {
            self.counts.async_changes += 1;
        }
        if rank.is_new {
            for cause in self.points.iter_mut().rev().take(CAUSING_CALLS) {
                cause.rank.level = cause.rank.level.min(rank.level + 1);
                cause.rank.is_repeat = false;
            }
        }
        let peer = message.map(|message| place_of(message.peer));
        let peers = Vec::from_iter(peer.filter(|peer| *peer != exposures[0].victim.host));
        let spots = observed.transfer.map_or_default(|it| self.spots.of_call(it));
        self.add(exposures, (Moment::Call(nth, call.clone()), at), actions, peers, (rank, spots));
        if *call == Call::FileChange {
            self.victims.get_mut(&name).expect("`add` has added it").has_changed_files = true;
        }
    }

    /// Notes a connection of the user's code that cannot be read.
    fn note_opacity(&mut self, Transfer { event, opacity, .. }: &Transfer) {
        let Some((message, opacity)) = event.message.as_ref().zip(*opacity) else { return };
        let mut ends = [event.process, message.peer];
        if self.is_baseline && ends.iter().any(|process| user_code().includes(*process)) {
            ends.rotate_left(usize::from(!message.is_client));
            let [client, server] = ends.map(peer_name);
            self.unread.insert(format!("{client} -> {server} ({})", opacity.describe()));
        }
    }

    /// Records a message to or from a victim. What `senders` allow has been recorded for them.
    pub fn record_message(
        &mut self,
        exposures: &[Exposure],
        senders: &[Exposure],
        observed: &Observed<'_>,
        at: Duration,
    ) {
        let transfer = observed.transfer.filter(|_| self.is_recording());
        let Some((transfer, sent)) = transfer.zip(transfer.and_then(Sent::of)) else { return };
        let (message, content) = observed.message().zip(observed.content()).expect("it was sent");
        let mut actions = allowed_actions(exposures);
        if self.is_baseline && actions.contains(&Action::Cancel) {
            for Execution { sql, is_reached } in
                observed.decoded().iter().flat_map(|it| &it.executions)
            {
                *self.statements.entry(sql.clone()).or_default() |= is_reached;
            }
        }
        actions
            .retain(|action| sent.allows(*action) && !senders.iter().any(|it| it.allows(*action)));
        let spots = self.spots.of_write(transfer);
        if actions.is_empty() || (spots.is_empty() && !self.is_baseline) {
            return;
        }
        let victim = exposures[0].victim.name();
        let rank = self.message_ranker.rank(
            (&victim, &observed.call),
            message,
            content,
            observed.decoded(),
        );
        self.usage(exposures);
        self.message_points.push(Point {
            victim,
            is_pod: exposures[0].victim.is_pod,
            moment: Moment::Call(observed.nth, observed.call.clone()),
            actions,
            peers: Vec::new(),
            operations: Vec::new(),
            spots,
            damages: Vec::new(),
            at,
            rank,
        });
    }

    fn usage(&mut self, exposures: &[Exposure]) -> &mut Usage {
        let victim = &exposures[0].victim;
        let usage = self.victims.entry(victim.name()).or_insert_with(|| Usage {
            victim: victim.clone(),
            peers: BTreeSet::new(),
            exposures: BTreeMap::new(),
            has_changed_files: true,
        });
        for exposure in exposures {
            usage.exposures.entry(exposure.window).or_insert_with(|| exposure.clone());
        }
        usage
    }

    /// Records a point without a call.
    pub fn record_time(&mut self, exposures: &[Exposure], moment: &Moment, at: Duration) {
        let Some(ranker) = &mut self.ranker else { return };
        let name = exposures[0].victim.name();
        if !self.points.iter().any(|point| point.moment == *moment && point.victim == name) {
            let rank = ranker.rank(&name, None, None);
            let mut actions = allowed_actions(exposures);
            actions.retain(|action| {
                !action.traits().needs_message
                    && !matches!(action, Action::LoseReply | Action::FailLookups)
            });
            self.add(exposures, (moment.clone(), at), actions, Vec::new(), (rank, Vec::new()));
        }
    }

    fn add(
        &mut self,
        exposures: &[Exposure],
        (moment, at): (Moment, Duration),
        actions: Vec<Action>,
        peers: Vec<String>,
        (rank, spots): (Rank, Vec<Spot>),
    ) {
        let victim = &exposures[0].victim;
        let is_baseline = self.is_baseline;
        let usage = self.usage(exposures);
        usage.peers.extend(peers.iter().cloned());
        // A schedule has one damage for all its power losses, so only the first of them chooses it.
        let has_damage = config().schedule.as_ref().is_some_and(|it| it.damage.is_some());
        let can_damage = (is_baseline || (!has_damage && !spots.is_empty()))
            && actions.contains(&Action::PowerOff)
            && std::mem::take(&mut usage.has_changed_files);
        let damages = if can_damage { distinct_damages(&victim.host) } else { Vec::new() };
        if self.is_baseline || !rank.is_repeat || !spots.is_empty() {
            let operations =
                if actions.contains(&Action::Begin) { operations().waiting() } else { Vec::new() };
            self.points.push(Point {
                victim: victim.name(),
                is_pod: victim.is_pod,
                moment,
                actions,
                peers,
                operations,
                spots,
                damages,
                at,
                rank,
            });
        }
    }

    /// Moves the points into `trace`.
    pub fn finish(self, trace: &mut Trace) {
        let Recorder {
            mut points,
            message_points,
            victims,
            spots,
            mut counts,
            is_baseline,
            statements,
            unread,
            ..
        } = self;
        (trace.statements, trace.unread) = (statements, unread);
        let reaches =
            BTreeMap::from_iter(victims.iter().map(|(name, usage)| (name, Reach::of(usage))));
        for point in &mut points {
            if !matches!(point.moment, Moment::Call(..)) {
                point.peers = victims[&point.victim].peers.iter().cloned().collect();
            }
            reaches[&point.victim].restrict(point, trace.start);
        }
        points.retain(|point| {
            let is_in_time =
                matches!(point.moment, Moment::Call(..)) || point.at + LAST_MOMENT < trace.length;
            is_in_time && !point.actions.is_empty()
        });
        points.extend(message_points);
        spots.finish(&mut points);
        counts.points_without_repeats = points.iter().filter(|point| !point.rank.is_repeat).count();
        let config = &config();
        let durations = Durations::of(config);
        for point in points.iter().filter(|_| is_baseline) {
            for exposure in victims[&point.victim].exposures.values() {
                trace.offered.extend(point.actions.iter().filter_map(|it| exposure.allowance(*it)));
            }
            counts.faults += durations.choices(point, trace).len();
        }
        points.sort_by_key(|point| (point.rank.is_repeat, point.rank.level));
        let limit =
            if is_baseline { config.budget.max(BASELINE_POINTS_MIN) } else { RECOVERY_POINTS_MAX };
        let rest = points.split_off(limit.min(points.len()));
        points.extend(rest.into_iter().filter(|point| !point.spots.is_empty()).take(SPOTS_MAX));
        trace.points = points;
        trace.counts = counts;
    }
}

fn distinct_damages(_host: &str) -> Vec<Damage> {
    #[cfg(feature = "programs")]
    return crate::servers::programs::drives::programs().distinct_damages(_host);
    #[cfg(not(feature = "programs"))]
    Vec::new()
}

fn can_fail_over(_host: &str) -> bool {
    #[cfg(feature = "programs")]
    return crate::servers::programs::recipe::can_fail_over(_host);
    #[cfg(not(feature = "programs"))]
    false
}

fn allowed_actions(exposures: &[Exposure]) -> Vec<Action> {
    let is_allowed = |action: &Action| exposures.iter().any(|exposure| exposure.allows(*action));
    let victim = &exposures[0].victim;
    let applies = |action: &Action| match action {
        // A stall has points of its own.
        Action::Stall => false,
        Action::Begin => !operations().waiting().is_empty(),
        Action::Move => {
            !victim.is_pod
                && machines().can_move(&victim.host)
                && units().of_host(&victim.host).is_some()
        }
        Action::FailOver => can_fail_over(&victim.host),
        _ => true,
    };
    Action::ALL.iter().copied().filter(is_allowed).filter(applies).collect()
}

/// Returns the pod or host of a process.
fn place_of(process: ProcessId) -> String {
    let Some(unit) = units().of(process) else { return TEST_HOST.to_owned() };
    unit.pod.as_ref().map_or(&unit.host, |pod| &pod.alias).clone()
}

/// The resources that a victim has used in this run.
struct Reach {
    has_tcp: bool,
    has_one_peer: bool,
    handles_termination: bool,
    last_disk_use: Option<Duration>,
    last_datagram: Option<Duration>,
}

impl Reach {
    fn of(Usage { victim, peers, .. }: &Usage) -> Self {
        let units = units().history();
        let processes = units.iter().filter(|(_, unit)| victim.programs.covers(unit));
        let processes = Vec::from_iter(processes.map(|(process, _)| *process));
        Reach {
            has_tcp: victim.host == TEST_HOST
                || processes.iter().any(|id| world().has_used_tcp(*id)),
            has_one_peer: peers.len() == 1,
            handles_termination: processes.iter().any(|id| world().handles_termination(*id)),
            last_disk_use: world().last_disk_use(&victim.host),
            last_datagram: datagrams::last_use(&victim.network()),
        }
    }

    /// Removes the faults that would have no effect, or the same effect as another one.
    fn restrict(&self, point: &mut Point, start: Duration) {
        let now = Some(start + point.at);
        let allowed = point.actions.clone();
        point.actions.retain(|action| match action {
            Action::SlowDisk | Action::FillDisk | Action::FailDisk => self.last_disk_use >= now,
            Action::Duplicate | Action::Reorder => self.last_datagram >= now,
            Action::Reset => self.has_tcp,
            Action::Isolate | Action::DelayPackets | Action::DropPackets => {
                self.has_tcp || self.last_datagram.is_some()
            }
            Action::Cut if self.has_one_peer && allowed.contains(&Action::Isolate) => false,
            Action::Cut | Action::CutOutgoing | Action::CutIncoming => !point.peers.is_empty(),
            Action::Terminate => self.handles_termination || !allowed.contains(&Action::Kill),
            _ => true,
        });
    }
}
