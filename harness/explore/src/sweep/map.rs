//! Arranges the lines of a sweep in maps of recovery and collapse.
//!
//! The axes follow from the settings of the lines, so merged and extended files need no record of
//! their ranges. Lines share a map only if they differ in nothing but the axes and the seed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{CELLS_MAX, RunKey, SweepLine};
use harness_scenario::Scenario;
use harness_scenario::outcome::{Phase, Severity};

/// The result of a run or a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// The severity is `ok`.
    Unharmed,
    /// It failed, but not at the end.
    Recovered,
    /// It still fails at the end.
    Collapsed,
}

impl Recovery {
    /// All results, from the best to the worst.
    pub const ALL: [Recovery; 3] = [Recovery::Unharmed, Recovery::Recovered, Recovery::Collapsed];

    fn of(line: &SweepLine) -> Self {
        let is_failing = match line.final_severity {
            Some(severity) => severity > Severity::Ok,
            None => line.phases.last().is_some_and(Phase::is_outage),
        };
        match (is_failing, line.severity) {
            (true, _) => Recovery::Collapsed,
            (false, Severity::Ok) => Recovery::Unharmed,
            (false, _) => Recovery::Recovered,
        }
    }
}

/// The result of each seed for one combination of values.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Cell(BTreeMap<u64, Recovery>);

impl Cell {
    /// Returns the number of seeds for each of [`Recovery::ALL`].
    pub fn counts(&self) -> [usize; 3] {
        Recovery::ALL.map(|wanted| self.0.values().filter(|one| **one == wanted).count())
    }

    /// Returns the worst result that at least half of the seeds reach; none without runs.
    pub fn median(&self) -> Option<Recovery> {
        match self.counts() {
            [0, 0, 0] => None,
            [well, recovered, failing] if failing >= well + recovered => Some(Recovery::Collapsed),
            [well, recovered, failing] if failing + recovered >= well => Some(Recovery::Recovered),
            _ => Some(Recovery::Unharmed),
        }
    }

    /// Whether at least half of the seeds still fail at the end.
    pub fn is_collapsed(&self) -> bool {
        self.median() == Some(Recovery::Collapsed)
    }

    /// Whether both cells have runs, and exactly one of them is collapsed.
    pub fn has_boundary_with(&self, other: &Cell) -> bool {
        !self.0.is_empty() && !other.0.is_empty() && self.is_collapsed() != other.is_collapsed()
    }
}

/// A number and its values.
#[derive(Clone, Debug, PartialEq)]
pub struct Axis {
    /// The name.
    pub name: String,
    /// The values, ascending.
    pub values: Vec<f64>,
}

impl Axis {
    fn of(name: &str, lines: &[&SweepLine]) -> Self {
        let mut values: Vec<f64> =
            lines.iter().map(|line| line.key.settings.number(name)).collect();
        values.sort_by(f64::total_cmp);
        values.dedup();
        Axis { name: name.to_owned(), values }
    }

    fn position(&self, line: &SweepLine) -> usize {
        let value = line.key.settings.number(&self.name);
        self.values.partition_point(|other| *other < value)
    }
}

/// The results over one or two numbers.
#[derive(Clone, Debug, PartialEq)]
pub struct RecoveryMap {
    /// The key of one of the runs. The others differ only on the axes.
    pub key: RunKey,
    /// The number with the most values.
    pub rows: Axis,
    /// The second number. Without it, each row has one cell.
    pub columns: Option<Axis>,
    /// The further numbers that vary. Each combination of their values has its own map.
    pub fixed: Vec<String>,
    /// The cells of each row.
    pub cells: Vec<Vec<Cell>>,
}

impl RecoveryMap {
    /// Returns the maps over the numbers that vary in `lines` or are named in `swept`.
    ///
    /// # Errors
    /// The maps have more than [`CELLS_MAX`] cells.
    pub fn all(
        scenario: &Scenario,
        lines: &[SweepLine],
        swept: &[&str],
    ) -> Result<Vec<Self>, String> {
        let names: Vec<&str> = scenario.numbers.iter().map(|one| one.name.as_str()).collect();
        let (mut maps, mut count) = (Vec::new(), 0);
        for lines in grouped(lines, |line| key_without(&line.key, &names)) {
            let mut axes: Vec<Axis> = names.iter().map(|name| Axis::of(name, &lines)).collect();
            axes.retain(|axis| axis.values.len() > 1 || swept.contains(&axis.name.as_str()));
            axes.sort_by_key(|axis| Reverse(axis.values.len()));
            let fixed = axes.split_off(axes.len().min(2));
            let (Some(rows), columns) = (axes.first(), axes.get(1)) else { continue };
            let width = columns.map_or(1, |axis| axis.values.len());
            let slice =
                |line: &SweepLine| Vec::from_iter(fixed.iter().map(|one| one.position(line)));
            for lines in grouped(lines, slice) {
                count += rows.values.len() * width;
                if count > CELLS_MAX {
                    return Err(format!("the maps have more than {CELLS_MAX} cells"));
                }
                let mut cells = vec![vec![Cell::default(); width]; rows.values.len()];
                for line in &lines {
                    let column = columns.map_or(0, |axis| axis.position(line));
                    cells[rows.position(line)][column].0.insert(line.seed, Recovery::of(line));
                }
                maps.push(RecoveryMap {
                    key: lines[0].key.clone(),
                    rows: rows.clone(),
                    columns: columns.cloned(),
                    fixed: fixed.iter().map(|axis| axis.name.clone()).collect(),
                    cells,
                });
            }
        }
        Ok(maps)
    }

    /// Returns the seeds of all cells, ascending.
    pub fn seeds(&self) -> Vec<u64> {
        let seeds = self.cells.iter().flatten().flat_map(|cell| cell.0.keys().copied());
        BTreeSet::from_iter(seeds).into_iter().collect()
    }
}

fn key_without(key: &RunKey, numbers: &[&str]) -> (String, String, Option<String>, Vec<String>) {
    let others = key.settings.iter().filter(|(name, _)| !numbers.contains(name));
    let others = others.map(|(name, value)| format!("{name}={value}")).collect();
    (key.text.clone(), key.build.clone(), key.until.clone(), others)
}

fn grouped<'l, K: Ord>(
    lines: impl IntoIterator<Item = &'l SweepLine>,
    key: impl Fn(&SweepLine) -> K,
) -> Vec<Vec<&'l SweepLine>> {
    let mut groups: BTreeMap<K, Vec<&SweepLine>> = BTreeMap::new();
    for line in lines {
        groups.entry(key(line)).or_default().push(line);
    }
    groups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{monzo, sweep::lines};

    fn maps(lines: &[SweepLine]) -> Vec<RecoveryMap> {
        RecoveryMap::all(&monzo(), lines, &[]).expect("maps")
    }

    #[test]
    fn cell_counts_each_seed_once_and_collapses_with_half_of_them() {
        let lines = lines(&[("workers=10", ".#"), ("workers=9", ".o#"), ("workers=3", "..#")]);
        let cells = maps(&[&lines[..], &lines[..]].concat())[0].cells.concat();
        assert_eq!(Vec::from_iter(cells.iter().filter_map(Cell::median)), Recovery::ALL);
        assert_eq!(cells[0].counts(), [2, 0, 1]);
        assert!(cells[1].has_boundary_with(&cells[2]) && !cells[0].has_boundary_with(&cells[1]));
        assert!(!cells[2].has_boundary_with(&Cell::default()));
    }

    #[test]
    fn other_levels_builds_and_third_numbers_get_their_own_maps() {
        let first = lines(&[("workers=3", "."), ("workers=4 services=30", "#")]);
        let mut build = first.clone();
        build.iter_mut().for_each(|line| line.key.build.push('2'));
        let level = lines(&[("workers=3 standin=off", "."), ("workers=4 standin=off", ".")]);
        for other in [build, level, lines(&[("workers=3 reaction=5", "o")])] {
            assert_eq!(maps(&[&first[..], &other[..]].concat()).len(), 2);
        }
        assert_eq!(maps(&first[..1]), []);
    }

    #[test]
    fn line_of_an_earlier_release_is_judged_by_its_last_phase() {
        let mut line = SweepLine { final_severity: None, ..lines(&[("workers=3", "#")]).remove(0) };
        assert_eq!(Recovery::of(&line), Recovery::Recovered);
        line.phases.pop();
        assert_eq!(Recovery::of(&line), Recovery::Collapsed);
    }

    #[test]
    fn scattered_lines_beyond_the_limit_of_cells_are_rejected() {
        let sets = Vec::from_iter((3..104).map(|n| format!("workers={n} reaction={n}")));
        let lines = lines(&Vec::from_iter(sets.iter().map(|set| (set.as_str(), "."))));
        assert!(RecoveryMap::all(&monzo(), &lines, &[]).is_err());
    }
}
