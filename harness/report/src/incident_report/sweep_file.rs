//! Reads the maps of a report from the file of a sweep.

use std::collections::BTreeSet;
use std::path::Path;

use crate::terminal::counted;
use harness_explore::sweep::{self, RecoveryMap, SweepLine};
use harness_scenario::Scenario;

/// Returns the maps of `scenario` in a file, and remarks on lines of other builds or versions.
///
/// # Errors
/// The file cannot be read, or has no lines of this scenario that differ in a number.
pub fn read_maps(
    path: &Path,
    scenario: &Scenario,
    build: &str,
) -> Result<(Vec<RecoveryMap>, Vec<String>), String> {
    let at = |text: &str| format!("--sweep {}: {text}", path.display());
    let mut all = sweep::read(path, "--sweep").map_err(|error| error.to_string())?;
    let inconclusive =
        all.extract_if(.., |row| row.key.scenario == scenario.name && row.shows_nothing()).count();
    let (lines, others): (Vec<SweepLine>, Vec<SweepLine>) =
        all.into_iter().partition(|line| line.key.scenario == scenario.name);
    if let ([], [other, ..]) = (&lines[..], &others[..]) {
        let (found, wanted) = (&other.key.scenario, &scenario.name);
        return Err(at(&format!("the scenario is {found}, not {wanted}; select it with --run")));
    }
    let maps = RecoveryMap::all(scenario, &lines, &[]).map_err(|why| at(&why))?;
    if maps.is_empty() && inconclusive == 0 {
        return Err(at(
            "the file does not vary any number; create it with `anatomy sweep --range`",
        ));
    }
    let (text, mut remarks) = (scenario.text(), BTreeSet::new());
    if inconclusive > 0 {
        remarks.insert(at(&format!("leaves out {}", counted(inconclusive, "inconclusive run"))));
    }
    for SweepLine { key, final_severity, .. } in &lines {
        if key.text != text {
            remarks.insert(at(&format!("scenario version {}, not {text}", key.text)));
        }
        if key.build != build {
            remarks.insert(at(&format!("program build {}, not {build}", key.build)));
        }
        if final_severity.is_none() {
            remarks.insert(at(
                "in results from an earlier release, a degraded end counts as recovered",
            ));
        }
    }
    Ok((maps, remarks.into_iter().collect()))
}
