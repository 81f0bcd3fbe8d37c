//! Counts what the runs of a suite have judged, and what they have excused.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::suite::{Recovery, SuiteRun};
use super::wording::{Phrase, Wording};

/// A summary names this many excuses.
const EXCUSES_SHOWN: usize = 5;
/// A search is inconclusive if it has judged no write, and has excused this many runs with a failed or repeated write.
const UNJUDGED_MIN: usize = 3;

/// The totals of several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SuiteTally {
    /// The runs with a fault.
    runs: usize,
    /// Those that have passed after the gateway has repeated a request.
    repeated: usize,
    /// Those that neither the suite nor a check has judged.
    unjudged: usize,
    /// The number of these in which a write has failed or was repeated.
    unjudged_with_writes: usize,
    /// Each write that has failed or was repeated, and whether any such run was judged.
    writes: BTreeMap<String, bool>,
    pub excuses: BTreeMap<String, usize>,
    pub excused_checks: BTreeMap<String, usize>,
    /// That of the baseline.
    recovery: Option<Recovery>,
}

impl SuiteTally {
    pub fn add(&mut self, run: &SuiteRun) {
        if run.faults.is_none() {
            self.recovery.get_or_insert(run.recovery);
            return;
        }
        let is_judged = run.unjudged().is_none();
        let writes = BTreeSet::from_iter(run.copies.iter().flat_map(|copy| &copy.struck_writes));
        self.runs += 1;
        self.unjudged += usize::from(!is_judged);
        self.unjudged_with_writes += usize::from(!is_judged && !writes.is_empty());
        for write in writes {
            *self.writes.entry(write.clone()).or_default() |= is_judged;
        }
        for check in &run.excused_checks {
            *self.excused_checks.entry(check.clone()).or_default() += 1;
        }
        match &run.excuse {
            Some(excuse) => *self.excuses.entry(excuse.clone()).or_default() += 1,
            None if run.raised.is_some() => {}
            None => {
                let mut exchanges = run.copies.iter().flat_map(|copy| &copy.exchanges);
                self.repeated += usize::from(exchanges.any(|it| it.repeats > 0));
            }
        }
    }

    pub fn excused(&self) -> usize {
        self.excuses.values().sum()
    }

    /// Returns the writes that have failed or were repeated only in excused runs.
    pub fn unjudged_writes(&self) -> impl Iterator<Item = &str> {
        self.writes.iter().filter(|(_, is_judged)| !**is_judged).map(|(write, _)| write.as_str())
    }

    /// Returns the problem of a search whose pass would say little.
    pub fn too_many_excuses(&self, wording: &dyn Wording) -> Option<String> {
        let SuiteTally { runs, unjudged, unjudged_with_writes, .. } = *self;
        let problem = if unjudged * 2 > runs {
            format!(
                "the suite's failure was excused in {unjudged} of {runs} runs with faults, so its assertions have seldom run"
            )
        } else if unjudged_with_writes >= UNJUDGED_MIN && !self.writes.values().any(|it| *it) {
            format!(
                "no write was judged, because all {unjudged_with_writes} runs in which one failed or was repeated were excused"
            )
        } else {
            return None;
        };
        Some(format!("{problem}:{}\n{}", self.describe_excuses(), remedies(wording)))
    }

    /// Returns indented lines, each after a line break.
    pub fn describe(&self) -> String {
        let SuiteTally { runs, repeated, .. } = self;
        if *runs == 0 {
            return String::new();
        }
        let recovery = match self.recovery.unwrap_or_default() {
            Recovery::Passes => "",
            Recovery::FailsWithoutErrors => {
                "\n  the suite cannot run twice, so recovery means only that it meets no error then"
            }
            Recovery::MeetsErrors => {
                "\n  left out: recovery, because the suite meets errors when it runs twice without a fault"
            }
        };
        let mut text = format!(
            "\n  runs of the suite with faults: {runs}; passed after a repeated request: {repeated}; excused: {}{}",
            self.excused(),
            self.describe_excuses()
        );
        if !self.excused_checks.is_empty() {
            text += "\n  checks that have failed with an excuse:";
            text.extend(self.excused_checks.iter().map(line));
        }
        text + recovery
    }

    fn describe_excuses(&self) -> String {
        let mut excuses = Vec::from_iter(&self.excuses);
        excuses.sort_by_key(|(_, runs)| std::cmp::Reverse(**runs));
        excuses.into_iter().take(EXCUSES_SHOWN).map(line).collect()
    }
}

fn line((text, runs): (&String, &usize)) -> String {
    format!("\n  {runs:5}  {text}")
}

/// Says how to get an excused run judged.
pub(crate) fn remedies(wording: &dyn Wording) -> String {
    let [repeat, check, plain] =
        [Phrase::Repeat, Phrase::Check, Phrase::Plain].map(|it| wording.say(it));
    format!(
        "If a failed request is safe to repeat, name it with {repeat}. Or add a {check} of the end state that holds \
         wherever the suite stops, which also judges such runs. If the suite handles errors itself, use {plain}"
    )
}

#[test]
fn search_needs_one_judged_write_after_three_excused_ones() {
    use super::suite::Pass;
    let run = |write: Option<&str>, is_excused: bool, checks: usize| SuiteRun {
        copies: vec![Pass {
            struck_writes: write.into_iter().map(Into::into).collect(),
            ..Pass::default()
        }],
        faults: Some(Default::default()),
        excuse: is_excused.then(|| "it has failed".to_owned()),
        checks: vec![String::new(); checks],
        ..SuiteRun::default()
    };
    let mut tally = SuiteTally::default();
    (0..20).for_each(|_| tally.add(&run(None, false, 0)));
    let mut add = |run: SuiteRun| {
        tally.add(&run);
        let is_inconclusive = tally.too_many_excuses(&super::wording::Library).is_some();
        (is_inconclusive, Vec::from_iter(tally.unjudged_writes()).join(", "))
    };
    let excused = run(Some("POST /a"), true, 0);
    assert_eq!(add(excused.clone()), (false, "POST /a".to_owned()));
    assert!(!add(excused.clone()).0);
    assert!(add(excused).0);
    assert_eq!(add(run(Some("PUT /b"), false, 0)), (false, "POST /a".to_owned()));
    assert_eq!(add(run(Some("POST /a"), true, 1)), (false, String::new()));
}
