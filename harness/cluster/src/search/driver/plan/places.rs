//! Plans the first faults of each [place](crate::model::place): those that most often show a bug there.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::candidate::{Candidate, Passed, Planned};
use crate::model::kinds::Action::{self, *};
use crate::model::place::{Place, PlaceKind};
use crate::model::schedule::{Damage, Schedule};
use crate::search::driver::part::Part;
use crate::search::shared::counter::{Counter, log};
use crate::search::shared::durations::{Choice, Durations};
use crate::search::shared::points::{Point, Spot, Step, hash};
use harness_wire::Effect;

/// Faults up to this cost come before any place gets a second variant.
const FIRST_COST_MAX: u32 = 3;
/// A name can contain an ID of letters. So after this many places that begin alike, each doubling costs 1 more.
const SIBLINGS: u32 = 8;

/// What a fault does to its place. Of equal costs, the earlier ones come first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Angle {
    /// The request has no effect, and its client sees an error.
    Refusal,
    LostReply,
    Crash,
    Hold,
    PowerLoss(Option<Damage>),
    /// The request arrives after its sender's timeouts and leases have expired.
    LongHold,
    /// Any other action, with the name of its operation.
    Other(Action, Option<String>),
}

/// A fault that a spot should get.
pub(super) struct Wish<'a> {
    pub angle: Angle,
    pub cost: u32,
    /// Which of the faults with this angle is chosen, among those of one request.
    preference: u8,
    pub choice: Choice<'a>,
}

/// The cost of a fault at a request that commits, at one that changes an open transaction, and at a read. A file has
/// only one cost. `None` leaves the fault out.
type Costs = [Option<u32>; 3];

const fn by_effect(commit: u32, pending: u32, read: u32) -> Costs {
    [Some(commit), Some(pending), Some(read)]
}

const fn always(cost: u32) -> Costs {
    by_effect(cost, cost, cost)
}

const fn only_commits(cost: u32) -> Costs {
    [Some(cost), None, None]
}

const STOP: &[Action] = &[Kill, PowerOff, Terminate];

/// The faults of each step, with their costs and their [preference](Wish::preference). Of each list of actions, the
/// first one that is allowed counts.
static WISHES: [(Step, Angle, Costs, u8, &[Action]); 32] = [
    // The server commits, and its client never learns that.
    (Step::Sent, Angle::Crash, by_effect(1, 3, 3), 1, STOP),
    // A retry after a commit is the most common way to do something twice.
    (Step::Sent, Angle::LostReply, by_effect(0, 3, 3), 0, &[LoseReply]),
    // A rival can overtake any write.
    (Step::Sent, Angle::Hold, by_effect(1, 1, 3), 0, &[Hold]),
    // A rival often shares the connection.
    (Step::Sent, Angle::Hold, by_effect(1, 1, 3), 1, &[HoldStream]),
    // A client has to move its next calls to a new connection, and has to repeat an excluded call.
    (Step::Sent, Angle::Other(GoAway, None), by_effect(3, 3, 4), 0, &[GoAway]),
    (Step::Sent, Angle::Other(Exclude, None), by_effect(3, 3, 4), 0, &[Exclude]),
    // Code ignores a failed write more often than a failed read, because it needs the read's result.
    (Step::Sent, Angle::Refusal, by_effect(1, 2, 4), 1, &[Cancel, RefuseRequest]),
    // A graceful stop mostly finishes its requests.
    (Step::Sent, Angle::Other(Terminate, None), always(4), 0, &[Terminate]),
    // The same lost reply, if only the server may fail.
    (Step::Received, Angle::LostReply, by_effect(0, 3, 3), 0, &[LoseReply]),
    // A server that dies with an unread write refuses it in any protocol.
    (Step::Received, Angle::Refusal, [Some(2), Some(2), None], 0, STOP),
    // An acknowledged write has to be durable, and to survive a change of the server.
    (Step::Answered, Angle::PowerLoss(None), only_commits(1), 0, &[PowerOff, Kill]),
    (Step::Answered, Angle::Other(FailOver, None), only_commits(1), 0, &[FailOver]),
    (Step::Answered, Angle::Other(Move, None), only_commits(1), 0, &[Move]),
    // Many clients repeat a call after these errors, but not after a lost reply.
    (Step::Answered, Angle::Other(ReplaceResponse, None), only_commits(1), 0, &[ReplaceResponse]),
    (Step::Answered, Angle::Other(ResetStream, None), by_effect(1, 3, 3), 0, &[ResetStream]),
    // A client that resumes a stream has to know what it has got.
    (Step::Answered, Angle::Other(CutStream, None), always(2), 0, &[CutStream]),
    // After other requests, a crash shows only how the client reconnects.
    (Step::Answered, Angle::Crash, [None, Some(3), Some(3)], 0, STOP),
    // Few programs check each write.
    (Step::Writing, Angle::Other(FillDisk, None), always(1), 0, &[FillDisk]),
    // An append or a new name leaves the old data intact, so only its recovery can be wrong.
    (Step::Written, Angle::Crash, always(2), 0, STOP),
    (Step::Written, Angle::PowerLoss(Some(Damage::Torn)), always(3), 0, &[PowerOff]),
    (Step::Written, Angle::PowerLoss(Some(Damage::Zeros)), always(3), 0, &[PowerOff]),
    (Step::Named, Angle::Crash, always(2), 0, STOP),
    (Step::Named, Angle::PowerLoss(Some(Damage::Torn)), always(3), 0, &[PowerOff]),
    (Step::Named, Angle::PowerLoss(Some(Damage::Zeros)), always(3), 0, &[PowerOff]),
    // The old content is gone before the new one is complete.
    (Step::Overwritten, Angle::Crash, always(0), 0, STOP),
    (Step::Overwritten, Angle::Other(FillDisk, None), always(1), 0, &[FillDisk]),
    (Step::Overwritten, Angle::PowerLoss(Some(Damage::Torn)), always(2), 0, &[PowerOff]),
    // A rename without a sync is the classic way to lose a file.
    (Step::Renamed, Angle::PowerLoss(Some(Damage::Data)), always(0), 0, &[PowerOff]),
    (Step::Renamed, Angle::Crash, always(1), 0, STOP),
    // A program that syncs has thought of crashes, but perhaps not of an early reply or of an error.
    (Step::Syncing, Angle::PowerLoss(None), always(2), 0, &[PowerOff]),
    (Step::Syncing, Angle::Other(FailDisk, None), always(2), 0, &[FailDisk]),
    // What is left is a second file, or the directory.
    (Step::Synced, Angle::PowerLoss(None), always(3), 0, &[PowerOff, Kill]),
];

/// Returns the faults of a spot, from those that its point allows.
fn wishes<'a>(spot: &Spot, choices: &[Choice<'a>]) -> Vec<Wish<'a>> {
    let cost_of = |[commit, pending, read]: Costs| match spot.effect {
        Effect::Commit => commit,
        Effect::Pending => pending,
        Effect::None => read,
    };
    let mut all = Vec::new();
    for (_, angle, costs, preference, actions) in WISHES.iter().filter(|it| it.0 == spot.step) {
        // Between two commits of one piece of work, a stop of either side leaves half of it.
        let (cost, preference) = match (spot.step, angle) {
            (Step::Sent, Angle::Crash) if spot.begins_gap => (Some(0), *preference),
            (Step::Received, Angle::Refusal) if spot.ends_gap => (Some(0), 2),
            _ => (cost_of(*costs), *preference),
        };
        let damage = if let Angle::PowerLoss(damage) = angle { *damage } else { None };
        // The first choice of an action is the shortest.
        let find =
            |action: &Action| choices.iter().find(|it| (it.action, it.damage) == (*action, damage));
        if let Some((cost, &choice)) = cost.zip(actions.iter().find_map(find)) {
            all.push(Wish { angle: angle.clone(), cost, preference, choice });
        }
    }
    if (spot.step, spot.effect) == (Step::Sent, Effect::Commit) {
        let longest = choices.iter().filter(|it| it.action == Hold).max_by_key(|it| it.duration);
        all.extend(longest.map(|&choice| Wish {
            angle: Angle::LongHold,
            cost: 3,
            preference: 0,
            choice,
        }));
    }
    for &choice in
        choices.iter().filter(|it| it.action == Begin && spot.place.kind != PlaceKind::File)
    {
        let angle = Angle::Other(Begin, choice.peer.cloned());
        let cost = if spot.effect == Effect::Commit { 1 } else { 2 };
        all.push(Wish { angle, cost, preference: 0, choice });
    }
    all
}

/// Calls `visit` with each wish of a run, in the order of its requests and of its calls on files.
pub(super) fn for_each_wish<'a>(
    run: &'a Passed,
    durations: Durations,
    mut visit: impl FnMut(&'a Point, &'a Spot, Wish<'a>),
) {
    let mut all = Vec::new();
    for point in run.trace.points.iter().filter(|point| !point.spots.is_empty()) {
        let choices = durations.choices(point, &run.trace);
        for spot in &point.spots {
            all.extend(wishes(spot, &choices).into_iter().map(|wish| (point, spot, wish)));
        }
    }
    // A request can take several writes, and has arrived only after the last one.
    all.sort_by_key(|(point, spot, wish)| {
        (spot.number, std::cmp::Reverse((wish.preference, point.at, &point.moment)))
    });
    all.into_iter().for_each(|(point, spot, wish)| visit(point, spot, wish));
}

/// Tells the faults of a [`Cover`] apart.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Key {
    pub place: Option<Place>,
    /// The steps of a file each get faults, and those of a request share them.
    step: Option<Step>,
    pub angle: Angle,
    /// A hash of whatever else makes it another fault.
    pub circumstance: u64,
}

impl Key {
    pub fn new(spot: &Spot, angle: Angle, circumstance: u64) -> Self {
        let step = (spot.place.kind == PlaceKind::File).then_some(spot.step);
        Key { place: Some(spot.place.clone()), step, angle, circumstance }
    }

    pub fn without_place(angle: Angle, circumstance: u64) -> Self {
        Key { place: None, step: None, angle, circumstance }
    }
}

/// One fault for each key, from any of the runs that have it.
#[derive(Default)]
pub(super) struct Cover {
    /// `None` belongs to another shard.
    entries: BTreeMap<Key, Option<Offer>>,
    /// The keys that have not been taken, by their cost, their angle and their age.
    queue: BTreeMap<(u32, Angle, usize), Key>,
    siblings: Counter<String>,
    places: BTreeMap<Place, u32>,
    /// The keys that the current run has offered.
    offered: BTreeSet<Key>,
}

struct Offer {
    planned: Planned,
    /// The number of runs that have made one.
    count: u64,
    is_taken: bool,
}

impl Cover {
    /// Has to be called before the offers of each run. Only its first one for a key counts.
    pub fn begin_run(&mut self) {
        self.offered.clear();
    }

    pub fn offer_fault(
        &mut self,
        key: Key,
        part: Part,
        candidate: &Candidate<'_>,
        durations: Durations,
    ) {
        self.offer(key, part, || candidate.plan(durations));
    }

    pub fn offer(&mut self, key: Key, part: Part, plan: impl FnOnce() -> Planned) {
        if !self.offered.insert(key.clone()) {
            return;
        }
        let (age, crowding) =
            (self.entries.len(), key.place.as_ref().map_or(0, |it| self.crowding(it)));
        let is_own = |schedule: &Schedule| part.has_first_fault(|| schedule.clone());
        match self.entries.entry(key.clone()) {
            Entry::Vacant(entry) => {
                let mut planned = plan();
                if !is_own(&planned.schedule) {
                    entry.insert(None);
                    return;
                }
                planned.origin.cost += crowding;
                self.queue.insert((planned.origin.cost, key.angle.clone(), age), key);
                entry.insert(Some(Offer { planned, count: 1, is_taken: false }));
            }
            Entry::Occupied(mut entry) => {
                let Some(offer) = entry.get_mut().as_mut().filter(|it| !it.is_taken) else {
                    return;
                };
                offer.count += 1;
                // Each run has the same chance, which spreads the faults over all inputs.
                if hash((&key, offer.count)).is_multiple_of(offer.count) {
                    let new = plan().schedule;
                    if is_own(&new) && new.fault_count() <= offer.planned.schedule.fault_count() {
                        offer.planned.schedule = new;
                    }
                }
            }
        }
    }

    fn crowding(&mut self, place: &Place) -> u32 {
        let Cover { places, siblings, .. } = self;
        *places.entry(place.clone()).or_insert_with(|| {
            let family = match place.kind {
                PlaceKind::File => {
                    place.name.rsplit_once(['/', ' ']).map_or("", |it| it.0).to_owned()
                }
                _ => Vec::from_iter(place.name.split(' ').take(2)).join(" "),
            };
            log(siblings.next(family) / SIBLINGS)
        })
    }

    pub fn take(&mut self) -> Option<Planned> {
        let (_, key) = self.queue.pop_first()?;
        let offer = self.entries.get_mut(&key).and_then(Option::as_mut).expect("it was queued");
        offer.is_taken = true;
        Some(offer.planned.clone())
    }

    /// Returns whether a place still waits for one of its first faults.
    pub fn has_bare_places(&self) -> bool {
        self.queue.first_key_value().is_some_and(|((cost, ..), _)| *cost <= FIRST_COST_MAX)
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns each place, with the least cost of a crash, a lost reply or a hold there that has not run.
    pub fn gaps(&self, has_run: impl Fn(&Schedule) -> bool) -> BTreeMap<Place, Option<u32>> {
        let mut gaps = BTreeMap::<_, Option<u32>>::new();
        for (key, offer) in &self.entries {
            let Some((place, Offer { planned, .. })) = key.place.as_ref().zip(offer.as_ref())
            else {
                continue;
            };
            let is_basic = matches!(
                key.angle,
                Angle::Crash | Angle::PowerLoss(None) | Angle::LostReply | Angle::Hold
            );
            if is_basic && key.circumstance == 0 {
                let own = (!has_run(&planned.schedule)).then_some(planned.origin.cost);
                let least = gaps.entry(place.clone()).or_default();
                *least = least.iter().copied().chain(own).min();
            }
        }
        gaps
    }
}
