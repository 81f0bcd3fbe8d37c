//! Lets the stages take turns, and gives each what the runs so far have shown.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use super::candidate::{Candidate, Origin, Passed, Planned, action_cost};
use super::places::{Angle, Cover, Key, Wish, for_each_wish};
use super::races::Races;
use super::singles::Singles;
use super::{combinations, dates, inputs, random, timeouts, zones};
use crate::model::kinds::Action;
use crate::model::place::Place;
use crate::model::schedule::{Call, Fault, Moment, Schedule};
use crate::search::driver::part::Part;
use crate::search::driver::shares::Stage;
use crate::search::shared::counter::{Counter, log};
use crate::search::shared::durations::Durations;
use crate::search::shared::points::hash;
use crate::search::shared::trace::Trace;

/// Each kind of fault gets one run at this cost, among the first faults of the places.
const KIND_COST: u32 = 2;
/// Timeouts tell the long variants of these from the short ones, so they get a run too.
const ALSO_LONG: [Action; 5] =
    [Action::Kill, Action::Pause, Action::Isolate, Action::Cut, Action::Hold];
/// What a follow-up costs more if a baseline has its place after other calls, and if it is a third fault.
const KNOWN_PLACE_COST: u32 = 2;
const THIRD_FAULT_COST: u32 = 2;
const FAULTS_MAX: usize = 3;
/// Five operations have 120 orders.
const ORDERS_MAX: usize = 120;
const FIRST_ORDERS: u32 = 6;
/// Pairs and triples are planned again after this many runs, or as many as they have had.
const BATCH_MIN: usize = 12;
/// The distance from the first seed at which those of the races begin.
const RACE_SEEDS: usize = 1000;

/// The settings of a [`Planner`].
#[derive(Clone, Copy)]
pub(in crate::search::driver) struct Terms {
    pub durations: Durations,
    pub part: Part,
    pub seed: u64,
    /// The offset from that seed at which further inputs start, if the search may draw any.
    pub next_input: Option<usize>,
    /// How many variations have run.
    pub variations: usize,
    pub varies_dates: bool,
}

pub(in crate::search::driver) struct Planner {
    terms: Terms,
    /// The baseline for the stages that need only one.
    first: Rc<Passed>,
    places: Cover,
    contexts: Cover,
    follow_ups: Cover,
    /// The places of the baselines, each with its contexts.
    routine: BTreeMap<Place, BTreeSet<u64>>,
    singles: Singles,
    races: Races,
    /// The next schedules of the stages that plan in batches, the best last.
    batches: BTreeMap<Stage, Vec<Planned>>,
    /// The runs that have passed with one fault, and with two.
    passed: [Vec<Rc<Passed>>; 2],
    /// How many of them each such stage has seen.
    planned_from: BTreeMap<Stage, usize>,
    /// The numbers of candidates with one, two and three faults.
    pub candidates: [usize; 3],
    /// The number of runs across dates, and of orders of operations, that it could make.
    pub dates: usize,
    pub orders: usize,
    /// Each schedule so far, and whether it has run.
    taken: BTreeMap<u64, bool>,
    turns: Counter<Stage>,
    /// When each stage has had its last turn. A turn takes the longer, the less weight its stage has.
    clocks: BTreeMap<Stage, u32>,
    now: u32,
}

impl Planner {
    /// All shards have these baselines.
    pub fn new(baselines: Vec<Passed>, terms: Terms) -> Self {
        let baselines = Vec::from_iter(baselines.into_iter().map(Rc::new));
        let (places, contexts, follow_ups, routine, batches, passed) = Default::default();
        let (planned_from, candidates, taken, turns, clocks, now) = Default::default();
        let (first, singles) = (baselines[0].clone(), Singles::new(terms.durations));
        let mut planner = Planner {
            terms,
            races: Races::new(&first, terms.durations, terms.part),
            first,
            places,
            contexts,
            follow_ups,
            routine,
            singles,
            batches,
            passed,
            planned_from,
            candidates,
            dates: 0,
            orders: 0,
            taken,
            turns,
            clocks,
            now,
        };
        baselines.iter().for_each(|run| planner.add_baseline(run, terms.part));
        if terms.varies_dates {
            let all = dates::crossings(&planner.first).into_iter().filter(|it| terms.part.has(it));
            planner.batches.insert(Stage::Dates, all.rev().map(Planned::from).collect());
            planner.dates = planner.batches[&Stage::Dates].len();
        }
        planner
    }

    pub fn has_bare_places(&self) -> bool {
        self.places.has_bare_places()
    }

    /// Returns the next runs. They are fewer only if no stage has any left.
    pub fn plan(&mut self, count: usize) -> Vec<(Stage, Planned)> {
        let (mut round, mut idle) = (Vec::new(), BTreeSet::new());
        while round.len() < count {
            let stages =
                Stage::weights(self.has_bare_places()).filter(|(it, _)| !idle.contains(it));
            let now = self.now;
            let due = stages.map(|(stage, weight)| {
                // A stage that has had no candidates does not catch up.
                let last = *self.clocks.entry(stage).or_insert(now);
                ((last + 100_000 / weight).max(now), stage)
            });
            let Some((time, stage)) = due.min() else { break };
            let Some(planned) = self.take(stage) else {
                idle.insert(stage);
                continue;
            };
            if stage == Stage::Races && !self.is_new(&planned.schedule) {
                // Without other seeds, it has only a few schedules.
                idle.insert(stage);
            } else if self.is_new(&planned.schedule) {
                self.taken.insert(hash(&planned.schedule), false);
                self.clocks.insert(stage, time);
                self.now = time;
                round.push((stage, planned));
            }
        }
        round
    }

    fn is_new(&self, schedule: &Schedule) -> bool {
        !self.taken.contains_key(&hash(schedule))
    }

    fn take(&mut self, stage: Stage) -> Option<Planned> {
        let Terms { durations, part, seed, next_input, variations, .. } = self.terms;
        let (first, turns) = (self.first.clone(), self.turns.next(stage) as usize);
        let seed_at = |offset: usize| seed.wrapping_add((offset + part.position(turns)) as u64);
        match stage {
            Stage::Places => self.places.take(),
            Stage::FollowUps => self.follow_ups.take(),
            Stage::Contexts => self.contexts.take(),
            Stage::Singles => self.singles.take_distinct(),
            Stage::Repeats => self.singles.take_repeat(),
            Stage::Inputs => Some(inputs::with_seed(&first.schedule, seed_at(next_input?)).into()),
            // Each would boot the programs again, and some random schedules have the same options.
            Stage::Variations if first.trace.boots_programs() => None,
            Stage::Variations => {
                Some(random::variation(&first, seed, part.position(variations + turns)).into())
            }
            Stage::Races => self.races.take(&first, turns, seed_at(RACE_SEEDS)).map(Planned::from),
            Stage::Random if first.trace.points.is_empty() => None,
            Stage::Random => {
                Some(random::schedule(&first.schedule, &first.trace, durations, seed_at(1)).into())
            }
            Stage::Dates | Stage::Timeouts | Stage::Pairs | Stage::Triples => {
                if self.batches.get(&stage).is_none_or(Vec::is_empty) {
                    let batch = self.plan_batch(stage, turns.max(BATCH_MIN))?;
                    self.batches.insert(stage, batch.into_iter().rev().collect());
                }
                self.batches.get_mut(&stage)?.pop()
            }
        }
    }

    fn plan_batch(&mut self, stage: Stage, count: usize) -> Option<Vec<Planned>> {
        let ([singles, pairs], durations) = (&self.passed, self.terms.durations);
        let known = singles.len() + pairs.len();
        if self.planned_from.get(&stage) == Some(&known) {
            return None;
        }
        let (baseline, is_new) = (&self.first.trace, |it: &Planned| self.is_new(&it.schedule));
        let (index, candidates) = match stage {
            Stage::Timeouts => (None, Vec::new()),
            Stage::Pairs => (Some(1), combinations::pairs(baseline, singles, durations)),
            Stage::Triples => (Some(2), combinations::triples(baseline, singles, pairs, durations)),
            _ => return None,
        };
        let between =
            if index.is_none() { timeouts::between(singles, durations) } else { Vec::new() };
        let all = candidates.iter().map(|it| it.plan(durations)).chain(between);
        let batch = Vec::from_iter(all.filter(is_new).take(count));
        if let Some(index) = index {
            self.candidates[index] = candidates.len();
        }
        if batch.len() < count {
            self.planned_from.insert(stage, known);
        }
        Some(batch)
    }

    /// Takes the result of a planned run. It has a trace if it has passed.
    pub fn learn(
        &mut self,
        stage: Stage,
        Planned { schedule, origin }: Planned,
        trace: Option<Trace>,
    ) {
        self.taken.insert(hash(&schedule), true);
        let Some(trace) = trace else { return };
        let has_all_faults = trace.starts.iter().all(Option::is_some);
        let run = Rc::new(Passed { schedule, origin, trace });
        match (stage, &run.schedule.faults[..]) {
            (Stage::Inputs, _) => self.add_baseline(&run, Part::WHOLE),
            (Stage::Dates | Stage::Variations | Stage::Random, _) => {}
            (Stage::Races, _) => self.races.learn(&self.first.trace, &run),
            (_, faults) => {
                if let [fault] = faults {
                    self.races.learn(&self.first.trace, &run);
                    self.singles.learn(fault, run.trace.behaviour);
                }
                if faults.len() < FAULTS_MAX && has_all_faults {
                    self.follow_up(&run);
                    self.test_recovery(&run);
                    self.passed[faults.len() - 1].push(run.clone());
                }
            }
        }
    }

    fn add_baseline(&mut self, run: &Rc<Passed>, part: Part) {
        let durations = self.terms.durations;
        self.candidates[0] += run.trace.counts.faults;
        self.singles.add(run, part, self.terms.next_input.is_some());
        self.places.begin_run();
        self.contexts.begin_run();
        let conditions = Vec::from_iter(run.trace.observed.met().map(hash));
        for_each_wish(run, durations, |point, spot, Wish { angle, cost, choice, .. }| {
            let candidate = Candidate { base: &run.schedule, point, choice, cost, overlaps: false };
            self.routine.entry(spot.place.clone()).or_default().insert(spot.context);
            self.places.offer_fault(Key::new(spot, angle.clone(), 0), part, &candidate, durations);
            // What a crash leaves half done depends on the data.
            let input = run.schedule.inputs.seed.filter(|_| angle == Angle::Crash).map(hash);
            for circumstance in conditions.iter().copied().chain([hash(spot.context)]).chain(input)
            {
                self.contexts.offer_fault(
                    Key::new(spot, angle.clone(), circumstance),
                    part,
                    &candidate,
                    durations,
                );
            }
        });
        self.add_kinds(run, part);
        self.add_idle_victims(run, part);
        self.add_orders(run, part);
        for planned in zones::outages(run, durations) {
            let faults = &planned.schedule.faults;
            let key = Key::without_place(Angle::Other(faults[0].action, None), hash(faults));
            self.places.offer(key, part, || planned);
        }
    }

    fn add_kinds(&mut self, run: &Passed, part: Part) {
        let durations = self.terms.durations;
        let mut best = BTreeMap::<_, ((u32, u64), _)>::new();
        for point in run.trace.points.iter().take_while(|point| !point.rank.is_repeat) {
            for &action in &point.actions {
                let order = (
                    point.rank.level + action_cost(action, &point.moment),
                    hash((action, point.rank.class)),
                );
                best.entry(action)
                    .and_modify(|it| {
                        if order < it.0 {
                            *it = (order, point)
                        }
                    })
                    .or_insert((order, point));
            }
        }
        for (action, (_, point)) in best {
            for choice in
                durations.choices(point, &run.trace).into_iter().filter(|it| it.action == action)
            {
                let is_long = choice.duration == durations.long && ALSO_LONG.contains(&action);
                let operation = choice.peer.filter(|_| action == Action::Begin).cloned();
                let key = Key::without_place(Angle::Other(action, operation), is_long.into());
                let candidate = Candidate {
                    base: &run.schedule,
                    point,
                    choice,
                    cost: KIND_COST,
                    overlaps: false,
                };
                self.places.offer_fault(key, part, &candidate, durations);
            }
        }
    }

    /// A victim that handles no request under chaos has no place, but its restart can still break later requests.
    fn add_idle_victims(&mut self, run: &Passed, part: Part) {
        let (durations, points) = (self.terms.durations, &run.trace.points);
        let busy = BTreeSet::from_iter(
            points.iter().filter(|it| !it.spots.is_empty()).map(|it| &it.victim),
        );
        let starts = points.iter().filter(|it| it.moment == Moment::Time(Duration::ZERO));
        for point in starts.filter(|it| !busy.contains(&it.victim) && !busy.is_empty()) {
            let choices = durations.choices(point, &run.trace);
            if let Some(choice) = choices.into_iter().find(|it| it.action.is_crash()) {
                let crash =
                    Candidate { base: &run.schedule, point, choice, cost: 1, overlaps: false };
                let key = Key::without_place(Angle::Crash, hash(&point.victim));
                self.places.offer_fault(key, part, &crash, durations);
            }
        }
    }

    /// Begins all operations at one point, in each order.
    fn add_orders(&mut self, run: &Passed, part: Part) {
        let points = run.trace.points.iter().filter(|point| !point.operations.is_empty());
        let Some(point) = points.min_by_key(|it| (std::cmp::Reverse(it.operations.len()), it.at))
        else {
            return;
        };
        let mut orders = vec![Vec::new()];
        for name in &point.operations {
            let insert = |order: &Vec<_>, at| [&order[..at], &[name], &order[at..]].concat();
            let longer =
                orders.iter().flat_map(|order| (0..=order.len()).map(|at| insert(order, at)));
            orders = longer.take(ORDERS_MAX).collect();
        }
        self.orders = self.orders.max(orders.len() - usize::from(point.operations.len() == 1));
        for (nth, order) in (0..).zip(orders) {
            let begin = Fault::new(
                Action::Begin,
                point.victim.clone(),
                point.moment.clone(),
                Default::default(),
            );
            let faults =
                order.iter().map(|name| Fault { peer: Some((*name).clone()), ..begin.clone() });
            let schedule = Schedule { faults: faults.collect(), ..run.schedule.clone() };
            // Many orders take turns with the other moments.
            let origin = Origin { cost: log(nth / FIRST_ORDERS), ..Origin::default() };
            let key = Key::without_place(Angle::Other(Action::Begin, None), hash(order));
            self.places.offer(key, part, || Planned { schedule, origin });
        }
    }

    /// Offers a further fault wherever a run has done something that no baseline has.
    fn follow_up(&mut self, run: &Passed) {
        let durations = self.terms.durations;
        let depth = if run.schedule.fault_count() > 1 { THIRD_FAULT_COST } else { 0 };
        let has_crashed = run.schedule.faults.last().is_some_and(|it| it.action.is_crash());
        self.follow_ups.begin_run();
        for_each_wish(run, durations, |point, spot, Wish { angle, cost, choice, .. }| {
            let Some(mut candidate) = combinations::successor(run, point, choice, cost + depth)
            else {
                return;
            };
            let circumstance = match self.routine.get(&spot.place) {
                Some(contexts) if contexts.contains(&spot.context) => return,
                // What a restart finds depends on where the program has stopped.
                Some(_) if has_crashed && angle == Angle::Crash => {
                    hash((run.origin.class, spot.context))
                }
                Some(_) => hash(spot.context),
                None => {
                    self.follow_ups.offer_fault(
                        Key::new(spot, angle.clone(), 0),
                        Part::WHOLE,
                        &candidate,
                        durations,
                    );
                    // Recovery code meets another state after another first fault.
                    hash((run.origin.class, spot.context))
                }
            };
            candidate.cost += KNOWN_PLACE_COST;
            self.follow_ups.offer_fault(
                Key::new(spot, angle, circumstance),
                Part::WHOLE,
                &candidate,
                durations,
            );
        });
    }

    /// What a recovery leaves in its files shows only at the next start, so a power loss follows a crash at a file.
    fn test_recovery(&mut self, run: &Passed) {
        let durations = self.terms.durations;
        let [fault] = &run.schedule.faults[..] else { return };
        let is_at_file =
            matches!(fault.moment, Moment::Call(_, Call::FileChange | Call::DuringSync));
        if !is_at_file || !fault.action.is_crash() {
            return;
        }
        let points =
            run.trace.points.iter().filter(|it| it.victim == fault.victim && !it.spots.is_empty());
        let losses = points.filter_map(|point| {
            let mut choices = durations.choices(point, &run.trace).into_iter();
            let choice = choices.find(|it| it.action == Action::PowerOff)?;
            combinations::successor(run, point, choice, KNOWN_PLACE_COST)
        });
        if let Some(last) = losses.filter(|it| !it.overlaps).max_by_key(|it| it.point.at) {
            let key = Key::without_place(Angle::PowerLoss(None), hash(&run.schedule));
            self.follow_ups.offer_fault(key, Part::WHOLE, &last, durations);
        }
    }

    pub fn follow_ups(&self) -> usize {
        self.follow_ups.len()
    }

    /// See [`Cover::gaps`].
    pub fn gaps(&self) -> BTreeMap<Place, Option<u32>> {
        let has_run = |schedule: &Schedule| self.taken.get(&hash(schedule)) == Some(&true);
        let mut gaps = self.follow_ups.gaps(has_run);
        gaps.extend(self.places.gaps(has_run));
        gaps
    }
}
