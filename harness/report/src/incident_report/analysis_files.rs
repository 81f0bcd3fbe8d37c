//! Reads the results of analyses from their directories.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Report;
use crate::terminal::counted;
use harness_explore::counterfactual::Explanation;
use harness_explore::formats;
use harness_explore::response::{PolicyComparison, PolicyResult};
use harness_explore::runs::InconclusiveRun;
use harness_explore::scenario_cutsets::CutSetAnalysis;
use harness_scenario::{Format, Scenario};

/// The results of analyses. All are optional.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Analyses {
    /// The explanation of a run.
    pub explanation: Option<Explanation>,
    /// The cut sets, for each severity and list of factors.
    #[serde(rename = "lattices")]
    pub cut_sets: Vec<CutSetAnalysis>,
    /// The comparison of operator policies.
    #[serde(rename = "league")]
    pub comparison: Option<PolicyComparison>,
    /// Caveats: files from another build or scenario version, and files with inconclusive runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
}

/// An unusable file.
#[derive(Debug, thiserror::Error)]
pub enum AnalysisFileError {
    /// The file or directory cannot be read.
    #[error("{option} {}: {error}; run `anatomy {command}` with this `--cache` directory first", path.display())]
    Io {
        /// The option.
        option: &'static str,
        /// The file.
        path: PathBuf,
        /// The command that writes the file.
        command: &'static str,
        /// The error of the operating system.
        error: std::io::Error,
    },
    /// The file has another format, or a newer version of it.
    #[error("{option} {}: {error}", path.display())]
    Wrong {
        /// The option.
        option: &'static str,
        /// The file.
        path: PathBuf,
        /// The error, with its line.
        error: serde_json::Error,
    },
    /// The file belongs to another scenario.
    #[error("{option} {}: the scenario is {found}, not {wanted}", path.display())]
    Other {
        /// The option.
        option: &'static str,
        /// The file.
        path: PathBuf,
        /// The scenario of the file.
        found: String,
        /// The scenario of the report.
        wanted: String,
    },
}

/// The directories with the files of each analysis.
#[derive(Clone, Debug, Default)]
pub struct AnalysisDirs {
    /// The directory of `anatomy explain`.
    pub explanation: Option<PathBuf>,
    /// The directory of `anatomy cutsets`.
    pub cut_sets: Option<PathBuf>,
    /// The directory of `anatomy compare`.
    pub comparison: Option<PathBuf>,
}

impl Analyses {
    /// Reads all files for a report of `scenario`. `build` is the hash of this program.
    ///
    /// # Errors
    /// A file is missing, has another format, or belongs to another scenario.
    pub fn read(
        scenario: &Scenario,
        build: &str,
        dirs: &AnalysisDirs,
    ) -> Result<Self, AnalysisFileError> {
        let mut reader = Reader { scenario, build, remarks: Vec::new() };
        let mut explanation: Option<Explanation> = match &dirs.explanation {
            Some(dir) => Some(reader.file(EXPLAIN, dir.join("explanation.json"))?),
            None => None,
        };
        let mut cut_sets = match &dirs.cut_sets {
            Some(dir) => reader.cut_sets(dir)?,
            None => Vec::new(),
        };
        let comparison = match &dirs.comparison {
            Some(dir) => Some(reader.file(COMPARISON, dir.join("league.json"))?),
            None => None,
        };
        // Files of earlier releases have no roles, and can have refuted cut sets.
        explanation.iter_mut().for_each(|found| found.assign_roles(scenario));
        let searches = cut_sets.iter_mut().flat_map(|found| &mut found.searches);
        searches.for_each(|search| search.withdraw_refuted());
        Ok(Analyses { explanation, cut_sets, comparison, remarks: reader.remarks })
    }

    /// Returns the runs that constraints exclude from the analyses.
    pub(super) fn skipped(&self) -> Vec<String> {
        let explanation = self.explanation.iter().flat_map(|found| &found.skipped);
        let cut_sets = self.cut_sets.iter().flat_map(|found| &found.skipped);
        let comparison = self.comparison.iter().flat_map(|found| &found.skipped);
        let all: BTreeSet<&String> = explanation.chain(cut_sets).chain(comparison).collect();
        all.into_iter().cloned().collect()
    }

    /// Returns whether a policy is the real response, which the defaults of the scenario describe.
    pub(super) fn is_real(&self, report: &Report, standing: &PolicyResult) -> bool {
        let defaults = report.scenario.defaults();
        let settings = standing.policy.settings(report.scenario, &defaults);
        settings.is_ok_and(|settings| settings == defaults)
    }
}

/// An option, the command that writes its files, and their format.
type Origin = (&'static str, &'static str, Format);

const EXPLAIN: Origin = ("--explanation", "explain", formats::EXPLANATION);
const CUT_SETS: Origin = ("--cutsets", "cutsets", formats::CUT_SETS);
const COMPARISON: Origin = ("--comparison", "compare", formats::COMPARISON);

/// The common part of all files.
#[derive(Deserialize)]
struct About {
    scenario: String,
    text: String,
    build: String,
    #[serde(default)]
    inconclusive_runs: Vec<InconclusiveRun>,
}

struct Reader<'s> {
    scenario: &'s Scenario,
    build: &'s str,
    remarks: Vec<String>,
}

impl Reader<'_> {
    /// Reads one file.
    fn file<T: DeserializeOwned>(
        &mut self,
        (option, command, format): Origin,
        path: PathBuf,
    ) -> Result<T, AnalysisFileError> {
        let text = match std::fs::read(&path) {
            Ok(text) => text,
            Err(error) => return Err(AnalysisFileError::Io { option, path, command, error }),
        };
        let wrong = |error| AnalysisFileError::Wrong { option, path: path.clone(), error };
        let text = formats::without_mark(&text);
        let version = format.of_json(&String::from_utf8_lossy(text));
        version.map_err(|error| wrong(serde::de::Error::custom(error)))?;
        let About { scenario, text: of, build, inconclusive_runs } =
            serde_json::from_slice(text).map_err(wrong)?;
        if scenario != self.scenario.name {
            let wanted = self.scenario.name.clone();
            return Err(AnalysisFileError::Other { option, path, found: scenario, wanted });
        }
        let mut remark = |what: &str, theirs: &str, ours: &str| {
            if theirs != ours {
                let place = format!("{option} {}", path.display());
                let remark = format!("{place}: {what} {theirs}, not {ours}");
                self.remarks.push(remark);
            }
        };
        remark("scenario version", &of, &self.scenario.text());
        remark("program build", &build, self.build);
        if let Some(InconclusiveRun { replay, .. }) = inconclusive_runs.first() {
            let runs = counted(inconclusive_runs.len(), "inconclusive run");
            self.remarks
                .push(format!("{option} {}: leaves out {runs}, such as: {replay}", path.display()));
        }
        serde_json::from_slice(text).map_err(wrong)
    }

    /// Reads all cut-set files of a directory, ordered by name.
    fn cut_sets(&mut self, dir: &Path) -> Result<Vec<CutSetAnalysis>, AnalysisFileError> {
        let (option, command, _) = CUT_SETS;
        let io = |error| AnalysisFileError::Io { option, path: dir.to_owned(), command, error };
        let mut paths = Vec::new();
        for entry in std::fs::read_dir(dir).map_err(io)? {
            let path = entry.map_err(io)?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if name.starts_with("lattice-") && name.ends_with(".json") {
                paths.push(path);
            }
        }
        if paths.is_empty() {
            let none = "no lattice-*.json file";
            return Err(io(std::io::Error::new(std::io::ErrorKind::NotFound, none)));
        }
        paths.sort();
        paths.into_iter().map(|path| self.file(CUT_SETS, path)).collect()
    }
}
