//! Plans the first faults of each [place](crate::model::place): those that most often show a bug there.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::candidate::{Candidate, Passed, Planned};
use crate::model::kinds::Action;
use crate::model::message::Effect;
use crate::model::place::{Place, PlaceKind};
use crate::model::schedule::{Damage, Schedule};
use crate::search::driver::part::Part;
use crate::search::shared::counter::{Counter, log};
use crate::search::shared::durations::{Choice, Durations};
use crate::search::shared::points::{Point, Spot, Step, hash};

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

/// Returns the faults of a spot, from those that its point allows.
fn wishes<'a>(spot: &Spot, choices: &[Choice<'a>]) -> Vec<Wish<'a>> {
    use Action::*;
    let mut all = Vec::new();
    // The first choice of an action is the shortest.
    let mut wish = |angle: Angle, cost, preference, actions: &[Action]| {
        let damage = if let Angle::PowerLoss(damage) = angle { damage } else { None };
        let find =
            |action: &Action| choices.iter().find(|it| (it.action, it.damage) == (*action, damage));
        all.extend(actions.iter().find_map(find).map(|&choice| Wish {
            angle,
            cost,
            preference,
            choice,
        }));
    };
    let by_effect = |[commit, pending, none]: [u32; 3]| match spot.effect {
        Effect::Commit => commit,
        Effect::Pending => pending,
        Effect::None => none,
    };
    let early = |cost| if spot.begins_gap { 0 } else { cost };
    let other = |action| Angle::Other(action, None);
    let (stop, writes) = (&[Kill, PowerOff, Terminate], spot.effect != Effect::None);
    match spot.step {
        Step::Sent => {
            wish(Angle::Crash, early(by_effect([1, 3, 3])), 1, stop);
            wish(Angle::LostReply, by_effect([0, 3, 3]), 0, &[LoseReply]);
            wish(Angle::Hold, by_effect([1, 1, 3]), 0, &[Hold]);
            wish(Angle::Refusal, by_effect([1, 2, 4]), 1, &[Cancel, RefuseRequest]);
            wish(other(Terminate), 4, 0, &[Terminate]);
        }
        Step::Received => {
            wish(Angle::LostReply, by_effect([0, 3, 3]), 0, &[LoseReply]);
            match spot.ends_gap {
                true => wish(Angle::Refusal, 0, 2, stop),
                false if writes => wish(Angle::Refusal, 2, 0, stop),
                false => {}
            }
        }
        Step::Answered if spot.effect == Effect::Commit => {
            wish(Angle::PowerLoss(None), 1, 0, &[PowerOff, Kill]);
            wish(other(FailOver), 1, 0, &[FailOver]);
            wish(other(Move), 1, 0, &[Move]);
        }
        Step::Answered => wish(Angle::Crash, 3, 0, stop),
        Step::Writing => wish(other(FillDisk), 1, 0, &[FillDisk]),
        Step::Written | Step::Named => {
            wish(Angle::Crash, 2, 0, stop);
            for damage in [Damage::Torn, Damage::Zeros] {
                wish(Angle::PowerLoss(Some(damage)), 3, 0, &[PowerOff]);
            }
        }
        Step::Overwritten => {
            wish(Angle::Crash, 0, 0, stop);
            wish(other(FillDisk), 1, 0, &[FillDisk]);
            wish(Angle::PowerLoss(Some(Damage::Torn)), 2, 0, &[PowerOff]);
        }
        Step::Renamed => {
            wish(Angle::PowerLoss(Some(Damage::Data)), 0, 0, &[PowerOff]);
            wish(Angle::Crash, 1, 0, stop);
        }
        Step::Syncing => {
            wish(Angle::PowerLoss(None), 2, 0, &[PowerOff]);
            wish(other(FailDisk), 2, 0, &[FailDisk]);
        }
        Step::Synced => wish(Angle::PowerLoss(None), 3, 0, &[PowerOff, Kill]),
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
        all.push(Wish { angle, cost: by_effect([1, 2, 2]), preference: 0, choice });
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
