//! Folds the cuts of all cells into sets with levels, and with "any 2 of" for equivalent victims.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::finder::Cut;
use crate::model::member::{Blow, Member, family};
use crate::model::schedule::{Levels, Schedule};
use crate::search::driver::summary::{Coverage, Search};

/// The result of [`Study::cut_sets`](crate::Study::cut_sets).
///
/// `Display` prints one set per line and how far the study has looked, for `insta::assert_snapshot!`. With `{:#}`, it
/// adds the failure, the schedule and the controls of each set, and the numbers of runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CutSets {
    /// The smallest first.
    pub sets: Vec<CutSet>,
    scope: Scope,
}

/// Levels, operations and faults that make a test fail together.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CutSet {
    /// Such as `linkerd=0.9.1`, `deploy` and `kill mesh on node-1`. A factor is a member if the set has not failed with
    /// all of its levels.
    pub members: Vec<String>,
    /// The failure of its schedule.
    pub message: String,
    /// A run with only these faults and operations, for [`Study::replay`](crate::Study::replay).
    pub schedule: Schedule,
    /// Runs that have passed, although they differ from that one in only one member.
    pub controls: Vec<Control>,
}

/// A run that shows that a [`CutSet`] needs one of its members.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Control {
    /// The fault, the operation or the level that it lacks.
    pub without: String,
    /// It has passed.
    pub schedule: Schedule,
}

/// What the searches of all cells have tried.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Scope {
    searches: usize,
    runs: usize,
    /// The schedules with one, two and three faults.
    sizes: [Coverage; 3],
    pub remarks: Vec<String>,
}

impl Scope {
    pub fn add(&mut self, search: &Search) {
        (self.searches, self.runs) = (self.searches + 1, self.runs + search.runs);
        for (sum, own) in self.sizes.iter_mut().zip([search.singles, search.pairs, search.triples])
        {
            *sum += own;
        }
    }
}

/// For each factor, the levels with which a set fails.
type Cube = Vec<BTreeSet<String>>;

/// A cut, with the levels for which it stands.
struct Widened<'a> {
    cut: &'a Cut,
    cube: Cube,
}

/// What happens to the victims of one family.
type Family<'a> = (&'a Blow, String);

impl CutSets {
    pub(super) fn new(cells: &[Levels], cuts: &[Cut], scope: Scope) -> Self {
        let mut groups = BTreeMap::<_, Vec<Widened<'_>>>::new();
        for widened in widen(cells, cuts) {
            let (cut, cube) = (widened.cut, widened.cube.clone());
            let sizes =
                Vec::from_iter(victims(cut).into_iter().map(|(family, all)| (family, all.len())));
            groups
                .entry((cut.members.len(), operations(cut), sizes, cube))
                .or_default()
                .push(widened);
        }
        let sets = groups.values().flat_map(|group| match fold(group) {
            Some(faults) => vec![CutSet::new(cells, &group[0], faults)],
            None => {
                let single = |it: &Widened<'_>| {
                    CutSet::new(cells, it, fold(std::slice::from_ref(it)).unwrap_or_default())
                };
                let mut sets = Vec::from_iter(group.iter().map(single));
                sets.sort_by_key(|set| set.members.clone());
                sets
            }
        });
        CutSets { sets: sets.collect(), scope }
    }

    /// Returns what limits the meaning of the sets, such as a test that is not deterministic.
    pub fn remarks(&self) -> &[String] {
        &self.scope.remarks
    }
}

fn is_within(cell: &Levels, cube: &Cube) -> bool {
    cell.iter().zip(cube).all(|((_, level), levels)| levels.contains(level))
}

/// Returns the cuts that are minimal in their cell, and that no earlier one stands for. Each gets every further level
/// with which it, or a part of it, has failed too.
fn widen<'a>(cells: &[Levels], cuts: &'a [Cut]) -> Vec<Widened<'a>> {
    let mut all = Vec::<Widened<'_>>::new();
    for cut in cuts {
        let parts = Vec::from_iter(cuts.iter().filter(|it| it.members.is_subset(&cut.members)));
        let is_minimal = parts.iter().all(|it| it.cell != cut.cell || it.members == cut.members);
        let is_known = all
            .iter()
            .any(|it| it.cut.members == cut.members && is_within(&cells[cut.cell], &it.cube));
        if !is_minimal || is_known {
            continue;
        }
        let mut cube =
            Cube::from_iter(cells[cut.cell].iter().map(|(_, level)| [level.clone()].into()));
        for factor in 0..cube.len() {
            for cell in cells {
                let mut wider = cube.clone();
                wider[factor].insert(cell[factor].1.clone());
                let mut within = cells.iter().enumerate().filter(|(_, it)| is_within(it, &wider));
                if within.all(|(index, _)| parts.iter().any(|it| it.cell == index)) {
                    cube = wider;
                }
            }
        }
        // A factor that matters lists only the levels with which no part of the cut is enough.
        let is_exact = |cell: &&Levels| {
            parts.iter().any(|it| cells[it.cell] == **cell && it.members == cut.members)
        };
        let exact = Vec::from_iter(cells.iter().filter(|it| is_within(it, &cube)).filter(is_exact));
        for (factor, levels) in cube.iter_mut().enumerate() {
            if cells.iter().any(|cell| !levels.contains(&cell[factor].1)) {
                levels.retain(|level| exact.iter().any(|cell| cell[factor].1 == *level));
            }
        }
        all.push(Widened { cut, cube });
    }
    all
}

fn operations(cut: &Cut) -> Vec<String> {
    let operations = cut.members.iter().filter(|it| matches!(it, Member::Operation(_)));
    operations.map(Member::to_string).collect()
}

fn victims(cut: &Cut) -> BTreeMap<Family<'_>, BTreeSet<&str>> {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for member in &cut.members {
        if let Member::Fault(blow, victim) = member {
            all.entry((blow, family(victim))).or_default().insert(victim.as_str());
        }
    }
    all
}

/// Describes the faults of cuts with the same families, if every choice of their victims is one of the cuts.
fn fold(group: &[Widened<'_>]) -> Option<Vec<String>> {
    let (mut faults, mut choices) = (Vec::new(), 1);
    for (family @ (blow, _), own) in &victims(group[0].cut) {
        let mut all = Vec::from_iter(group.iter().flat_map(|it| victims(it.cut)[family].clone()));
        all.sort_by_key(|victim| (victim.len(), *victim));
        all.dedup();
        choices *= (0..own.len()).fold(1, |count, taken| count * (all.len() - taken) / (taken + 1));
        if all.len() == own.len() {
            faults.extend(all.iter().map(|victim| blow.describe(victim)));
        } else {
            let program = all[0].rfind(" on ").map_or("", |at| &all[0][..at + " on ".len()]);
            let hosts = Vec::from_iter(all.iter().map(|it| it.trim_prefix(program))).join(", ");
            faults.push(blow.describe(&format!("{program}any {} of {hosts}", own.len())));
        }
    }
    (choices == group.len()).then_some(faults)
}

impl CutSet {
    fn new(cells: &[Levels], Widened { cut, cube }: &Widened<'_>, faults: Vec<String>) -> Self {
        let (mut members, mut controls) = (Vec::new(), Vec::new());
        for (index, (factor, level)) in cells[cut.cell].iter().enumerate() {
            let is_outside = |cell: &Levels| !cube[index].contains(&cell[index].1);
            if !cells.iter().any(is_outside) {
                continue;
            }
            let mut levels = Vec::from_iter(cube[index].iter().map(String::as_str));
            levels.sort_by_key(|level| cells.iter().position(|it| it[index].1 == *level));
            members.push(format!("{factor}={}", levels.join(" or ")));
            let others = cut.passes_in.iter().map(|it| &cells[*it]).filter(|it| is_outside(it));
            let nearest = others
                .min_by_key(|it| it.iter().zip(&cells[cut.cell]).filter(|(a, b)| a != b).count());
            controls.extend(nearest.map(|levels| Control {
                without: format!("{factor}={level}"),
                schedule: Schedule { levels: levels.clone(), ..cut.schedule.clone() },
            }));
        }
        members.extend(operations(cut).into_iter().chain(faults));
        let control = |(member, schedule): &(Member, Schedule)| Control {
            without: member.to_string(),
            schedule: schedule.clone(),
        };
        controls.extend(cut.controls.iter().map(control));
        CutSet { members, message: cut.message.clone(), schedule: cut.schedule.clone(), controls }
    }
}

impl fmt::Display for CutSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.members.join(", "))?;
        if self.members.is_empty() {
            f.write_str(" (it fails without any fault)")?;
        }
        if f.alternate() {
            write!(f, "\n  {}", self.message.lines().next().unwrap_or_default())?;
            write!(f, "\n  schedule: {}", self.schedule.one_line())?;
            for Control { without, schedule } in &self.controls {
                write!(f, "\n  passes without {without}: {}", schedule.one_line())?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for CutSets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scope { searches, runs, sizes: sizes @ [singles, pairs, triples], remarks } =
            &self.scope;
        for set in &self.sets {
            set.fmt(f)?;
            writeln!(f)?;
        }
        let others = if self.sets.is_empty() { "no set" } else { "no other set" };
        let largest = sizes.iter().rposition(|it| it.tried > 0).map_or(0, |index| index + 1);
        let faults =
            ["without faults", "with single faults", "with up to 2 faults", "with up to 3 faults"]
                [largest];
        writeln!(f, "{others} has failed in a sample of the schedules {faults}")?;
        if f.alternate() {
            writeln!(
                f,
                "searches: {searches}; runs: {runs}; single faults: {singles}; pairs: {pairs}; triples: {triples}"
            )?;
        }
        remarks.iter().try_for_each(|remark| writeln!(f, "{remark}"))
    }
}
