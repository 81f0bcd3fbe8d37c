//! Finds the minimal sets of faults and operations that fail in each cell.
//!
//! A search of each cell supplies the failures. Each is reduced to the members that it needs. It is then tried in the
//! other cells and on equivalent victims, which finds most of its relatives sooner than their searches would.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use harness_analysis::cutsets::{self, CellEvaluator, Sampling, Set, StopReason};
use harness_analysis::stats::{self, Verdict};

use super::cut_sets::{CutSets, Scope};
use super::remark;
use crate::model::config::Detail;
use crate::model::kinds::Action;
use crate::model::member::{Member, family};
use crate::model::outcome::is_inconclusive;
use crate::model::schedule::{Fault, Levels, Schedule};
use crate::search::driver::finding::{Finding, Kind};
use crate::search::driver::shrink::timed;
use crate::search::driver::stages::{self, Known, Outcome, Task};
use crate::search::driver::trial::{Deadline, Executor, Status, Trial};

/// A failure that needs luck gets this many further seeds with other levels or victims.
const OTHER_SEEDS: u64 = 7;
/// The most searches of one cell, each without other operations.
const SEARCHES_MAX: usize = 16;

/// A run that fails, and passes without any one of its members.
pub(super) struct Cut {
    pub cell: usize,
    pub members: BTreeSet<Member>,
    pub schedule: Schedule,
    pub message: String,
    /// The run without each member, unless that was inconclusive.
    pub controls: Vec<(Member, Schedule)>,
    /// The cells in which its schedule has passed.
    pub passes_in: Vec<usize>,
}

struct Finder<'a> {
    executor: &'a Executor<'a>,
    task: &'a Task,
    cells: &'a [Levels],
    deadline: Deadline,
    /// By their schedules.
    trials: BTreeMap<String, Rc<Trial>>,
    cuts: Vec<Cut>,
    /// The indexes of those that have not been tried elsewhere.
    fresh: VecDeque<usize>,
    /// The faults that have been tried in each cell, and the failures that its search need not report.
    tried: BTreeSet<(usize, BTreeSet<Member>)>,
    known: Vec<Vec<Known>>,
}

pub(in crate::search::driver) fn find_cut_sets(
    task: &Task,
    executor: &Executor<'_>,
    cells: &[Levels],
) -> Outcome {
    let (trials, cuts, fresh, tried) = Default::default();
    let (deadline, known) = (Deadline::after(task.real_time_limit), vec![Vec::new(); cells.len()]);
    let mut finder = Finder { executor, task, cells, deadline, trials, cuts, fresh, tried, known };
    let (mut outcome, mut scope) = (Outcome::default(), Scope::default());
    scope.remarks.extend(task.shard.map(|it| format!("shard {}/{}", it.index, it.count)));
    for cell in 0..cells.len() {
        finder.search(cell, &mut outcome, &mut scope);
        let limit = finder.trials.len() + task.budget;
        while finder.trials.len() < limit
            && let Some(index) = finder.fresh.pop_front()
        {
            finder.try_elsewhere(index);
        }
    }
    // Those that are left need their controls too.
    finder.fresh.clone().into_iter().for_each(|index| finder.try_other_cells(index));
    Outcome { cut_sets: Some(CutSets::new(cells, &finder.cuts, scope)), ..outcome }
}

impl Finder<'_> {
    fn baseline(&self, cell: usize) -> Schedule {
        Schedule { levels: self.cells[cell].clone(), ..self.task.baseline.clone() }
    }

    /// Operations that fail without any fault hide all other sets, so it searches again without each of them.
    fn search(&mut self, cell: usize, outcome: &mut Outcome, scope: &mut Scope) {
        let (levels, mut skips) = (&self.cells[cell], vec![BTreeSet::new()]);
        for index in 0..SEARCHES_MAX {
            let Some(skipped) = skips.get(index).cloned() else { return };
            let task = Task {
                known: if index == 0 { self.known[cell].clone() } else { Vec::new() },
                baseline: Schedule { skipped: skipped.clone(), ..self.baseline(cell) },
                real_time_limit: self.task.real_time_limit.map(|it| it / self.cells.len() as u32),
                ..self.task.clone()
            };
            let Outcome { summary, findings, warnings, fingerprint, .. } =
                stages::search(&task, self.executor);
            if (cell, index) == (0, 0) {
                outcome.fingerprint = fingerprint;
            }
            outcome.warnings.extend(Vec::from_iter(
                warnings.into_iter().filter(|it| !outcome.warnings.contains(it)),
            ));
            scope.add(&summary);
            scope.remarks.extend(
                summary
                    .is_out_of_time
                    .then(|| remark(levels, "stopped early by `real_time_limit`")),
            );
            for Finding { kind, schedule, message, .. } in findings {
                if matches!(kind, Kind::Unusable) || is_inconclusive(&message) {
                    scope.remarks.push(remark(levels, &message));
                } else {
                    self.reduce(cell, &schedule);
                }
            }
            let own =
                self.cuts.iter().filter(|cut| cut.cell == cell && cut.schedule.kinds().is_empty());
            let mut obstacles =
                own.map(|cut| Vec::from_iter(cut.members.iter().map(Member::to_string)));
            for name in obstacles
                .find(|names| names.iter().all(|it| !skipped.contains(it)))
                .unwrap_or_default()
            {
                let more = BTreeSet::from_iter(skipped.iter().cloned().chain([name]));
                skips.extend(Some(more).filter(|it| !skips.contains(it)));
            }
        }
        let is_unfinished = skips.len() > SEARCHES_MAX;
        scope.remarks.extend(is_unfinished.then(|| {
            remark(levels, "too many operations fail without a fault to search without each")
        }));
    }

    /// Returns the schedule with some of its parts, in which each fault occurs.
    fn select(&mut self, parts: &Parts, set: Set) -> Schedule {
        // A fault's call, or its moment during another fault, can have gone with that. Its time remains.
        let mut schedule = Schedule::default();
        for whole in &parts.timings {
            schedule = parts.select(whole, set);
            let Some(trial) = self.run(&schedule).filter(|it| it.has_passed()) else {
                return schedule;
            };
            let mut starts = trial.trace.starts.iter();
            let count = schedule.faults.len();
            schedule.faults.retain(|_| {
                starts.next().is_some_and(|it| it.as_ref().is_some_and(|it| it.has_effect))
            });
            if schedule.faults.len() == count {
                break;
            }
        }
        schedule
    }

    fn verdict_of(&mut self, parts: &Parts, set: Set) -> Verdict {
        let schedule = self.select(parts, set);
        self.verdict(&schedule)
    }

    /// Runs those that have not run, up to the first failure. Returns that.
    fn first_failure(&mut self, schedules: &[Schedule], detail: Detail) -> Option<Schedule> {
        let fails = Trial::has_failed;
        let is_new = |it: &&Schedule| !self.trials.contains_key(&it.one_line());
        let new = Vec::from_iter(schedules.iter().filter(is_new).cloned());
        let announce = |index: usize| {
            let text = format!("testing a cut set ({})", new[index].one_line());
            (self.executor.show_status)(Status { runs: 0, text });
        };
        let trials = self.executor.run_until(&new, detail, &fails, self.deadline, &announce);
        self.trials.extend(new.iter().map(Schedule::one_line).zip(trials.into_iter().map(Rc::new)));
        schedules
            .iter()
            .find(|it| self.trials.get(&it.one_line()).is_some_and(|it| fails(it)))
            .cloned()
    }

    /// Returns `None` if time is up.
    fn run(&mut self, schedule: &Schedule) -> Option<Rc<Trial>> {
        // The points of a run without faults name all victims.
        let detail = if schedule.faults.is_empty() { Detail::POINTS } else { Detail::RESULT };
        self.first_failure(std::slice::from_ref(schedule), detail);
        self.trials.get(&schedule.one_line()).cloned()
    }

    fn verdict(&mut self, schedule: &Schedule) -> Verdict {
        match self.run(schedule) {
            Some(trial) if trial.has_failed() => Verdict::Fail,
            Some(trial) if trial.has_passed() => Verdict::Safe,
            _ => Verdict::Undetermined,
        }
    }

    /// Returns the operations that a cut set can lack. Without any other one, the test fails even without faults.
    fn optional_operations(&mut self, cell: usize) -> Vec<String> {
        let baseline = self.baseline(cell);
        let Some(trial) = self.run(&baseline) else { return Vec::new() };
        let is_optional = |name: &String| {
            let without = Schedule { skipped: [name.clone()].into(), ..baseline.clone() };
            !trial.has_passed() || self.verdict(&without) != Verdict::Fail
        };
        trial.trace.operations.clone().into_iter().filter(is_optional).collect()
    }

    /// Adds all minimal sets within a schedule that fails.
    fn reduce(&mut self, cell: usize, schedule: &Schedule) {
        let mut operations = self.optional_operations(cell);
        operations.retain(|name| !schedule.skipped.contains(name));
        let Some(trial) = self.run(schedule) else { return };
        let parts = Parts::new(schedule, &trial, operations);
        let evaluator = &mut Evaluator { finder: self, parts: &parts };
        let result = cutsets::search(parts.members.len(), evaluator, &cutsets::Options::default());
        let cells = result.cuts.iter().flat_map(|cut| &cut.support);
        for failing in cells.filter(|it| it.finding.verdict == Verdict::Fail) {
            let mut set = failing.cell;
            // One fault can prevent the failure that another causes, and the cell then has members that it does not need.
            while let Some(spare) =
                set.iter().find(|it| self.verdict_of(&parts, set.without(*it)) == Verdict::Fail)
            {
                set = set.without(spare);
            }
            self.add(cell, &parts, set);
        }
    }

    fn add(&mut self, cell: usize, parts: &Parts, set: Set) {
        let schedule = self.select(parts, set);
        let Some((trial, symptom)) =
            self.run(&schedule).and_then(|it| Some((it.clone(), it.symptom()?)))
        else {
            return;
        };
        self.known[cell]
            .extend((!schedule.kinds().is_empty()).then(|| Known::new(symptom, &trial.trace)));
        // A repeated fault has another number once an earlier one is gone.
        let faults = Member::of_faults(&schedule.faults).into_iter().flatten();
        let operations = set
            .iter()
            .map(|it| parts.members[it].clone())
            .filter(|it| matches!(it, Member::Operation(_)));
        let members = Vec::from_iter(faults.chain(operations));
        let own = BTreeSet::from_iter(members.iter().cloned());
        if self.is_covered(cell, &own) {
            return;
        }
        let smaller = Vec::from_iter(set.iter().map(|it| self.select(parts, set.without(it))));
        let controls = members.into_iter().zip(smaller);
        let controls = controls.filter(|(_, it)| self.verdict(it) == Verdict::Safe).collect();
        let message = trial.secrets.mask(trial.failure().unwrap_or_default());
        self.fresh.push_back(self.cuts.len());
        self.cuts.push(Cut {
            cell,
            members: own,
            schedule,
            message,
            controls,
            passes_in: Vec::new(),
        });
    }

    fn is_covered(&self, cell: usize, members: &BTreeSet<Member>) -> bool {
        self.cuts.iter().any(|cut| cut.cell == cell && cut.members.is_subset(members))
    }

    fn try_elsewhere(&mut self, index: usize) {
        self.try_other_cells(index);
        let Cut { cell, schedule, members, .. } = &self.cuts[index];
        let (cell, schedule, members) = (*cell, schedule.clone(), members.clone());
        let Some((baseline, trial)) = self.run(&self.baseline(cell)).zip(self.run(&schedule))
        else {
            return;
        };
        // Another victim has other calls, so its fault starts at the same time, or else all start with the first.
        let starts = Vec::from_iter(trial.trace.starts.iter().map(|it| Some(it.as_ref()?.at)));
        let timings = [starts.clone(), vec![starts.iter().copied().flatten().min(); starts.len()]];
        for (position, Fault { victim, .. }) in
            schedule.faults.iter().enumerate().filter(|it| it.1.action != Action::Begin)
        {
            let is_free = |other: &&String| schedule.faults.iter().all(|it| it.victim != **other);
            for other in baseline
                .trace
                .victims
                .keys()
                .filter(|it| family(it) == family(victim))
                .filter(is_free)
            {
                let variants = timings.each_ref().map(|starts| {
                    let mut faults = Vec::from_iter(
                        schedule.faults.iter().zip(starts).map(|(it, at)| timed(it, *at)),
                    );
                    faults[position].victim.clone_from(other);
                    Schedule { faults, ..schedule.clone() }
                });
                let operations =
                    members.iter().filter(|it| matches!(it, Member::Operation(_))).cloned();
                let faults = Member::of_faults(&variants[0].faults).into_iter().flatten();
                self.attempt(cell, faults.chain(operations).collect(), variants.into());
            }
        }
    }

    fn try_other_cells(&mut self, index: usize) {
        for (cell, levels) in self.cells.iter().enumerate() {
            let Cut { schedule, members, .. } = &self.cuts[index];
            let (schedule, members) =
                (Schedule { levels: levels.clone(), ..schedule.clone() }, members.clone());
            if !self.is_covered(cell, &members) {
                match self.verdict(&schedule) {
                    Verdict::Fail => self.reduce(cell, &schedule),
                    Verdict::Safe => self.cuts[index].passes_in.push(cell),
                    Verdict::Undetermined => {}
                }
                self.attempt(cell, members, vec![schedule]);
            }
        }
    }

    /// Tries the variants of a set once in each cell.
    fn attempt(&mut self, cell: usize, members: BTreeSet<Member>, mut variants: Vec<Schedule>) {
        if self.is_covered(cell, &members) || !self.tried.insert((cell, members)) {
            return;
        }
        variants.dedup();
        let first = variants[0].clone();
        if first.preemption.is_some() || first.seed != self.task.baseline.seed {
            let seeds =
                (1..=OTHER_SEEDS).map(|it| first.seed.unwrap_or(self.task.seed).wrapping_add(it));
            variants.extend(seeds.map(|seed| Schedule { seed: Some(seed), ..first.clone() }));
        }
        if let Some(failing) = self.first_failure(&variants, Detail::RESULT) {
            self.reduce(cell, &failing);
        }
    }
}

/// A failing schedule, divided into the faults and the operations that can be left out.
struct Parts {
    /// The schedule itself, and with each fault at the time at which it has started.
    timings: [Schedule; 2],
    /// The faults in their order, and then the operations.
    members: Vec<Member>,
}

impl Parts {
    fn new(schedule: &Schedule, trial: &Trial, operations: Vec<String>) -> Self {
        let faults = Member::of_faults(&schedule.faults).into_iter().flatten();
        let members = faults.chain(operations.into_iter().map(Member::Operation));
        let start = |index: usize| Some(trial.trace.starts.get(index)?.as_ref()?.at);
        let faults =
            schedule.faults.iter().enumerate().map(|(index, it)| timed(it, start(index))).collect();
        Parts {
            timings: [schedule.clone(), Schedule { faults, ..schedule.clone() }],
            members: members.take(cutsets::literal::MAX_FACTORS).collect(),
        }
    }

    fn select(&self, whole: &Schedule, set: Set) -> Schedule {
        let absent = Vec::from_iter(
            (Set::below(self.members.len()) - set).iter().map(|it| &self.members[it]),
        );
        let mut schedule = whole.clone();
        schedule.skipped.extend(
            absent.iter().filter(|it| matches!(it, Member::Operation(_))).map(ToString::to_string),
        );
        let mut members = Member::of_faults(&schedule.faults).into_iter();
        schedule.faults.retain(|fault| match members.next().flatten() {
            Some(member) => !absent.contains(&&member),
            None => fault.peer.as_ref().is_none_or(|name| !schedule.skipped.contains(name)),
        });
        schedule
    }
}

struct Evaluator<'a, 'b> {
    finder: &'a mut Finder<'b>,
    parts: &'a Parts,
}

impl CellEvaluator for Evaluator<'_, '_> {
    /// A run is deterministic, so one is enough.
    fn test(&mut self, set: Set, _: Sampling, _: &[Set]) -> Result<stats::Finding, StopReason> {
        let verdict = self.finder.verdict_of(self.parts, set);
        Ok(stats::Finding { verdict, hits: (verdict == Verdict::Fail).into(), runs: 1 })
    }
}
