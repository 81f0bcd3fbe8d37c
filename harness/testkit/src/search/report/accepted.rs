//! The findings that a project has accepted.
//!
//! An entry matches a run that has exactly its differences, after one of its faults. Neither has times, numbers of
//! moments or generated names, so an entry survives another build of the program.

use std::path::PathBuf;

use super::accepted_file::{self, Accepted};
use super::accepted_store::{count_findings, read, update};
use super::causes;
use super::failure::Failure;
use super::findings::{Findings, summarize};
use crate::search::record::injection::{Fault, Injection, Schedule, one_word};
use crate::search::record::result::RunResult;
use crate::search::record::violation::Violation;
use crate::search::run::settings::Settings;
use crate::text::{counted, matches, without_random};

/// What an entry has for the `*` of a finding, such as a generated suffix. There, `*` would also match other objects.
const VARIES: &str = "<varies>";

/// The entries of a file that concern one test.
pub(crate) struct AcceptedFindings {
    pub path: PathBuf,
    pub test: String,
    pub entries: Vec<Accepted>,
    /// The number of entries for other tests.
    pub others: usize,
}

/// The relation of a failure's differences to those of an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Overlap {
    Same,
    /// The failure has them all, and more.
    Further,
    /// The failure has only some of them.
    Partial,
    None,
}

/// What a test has shown of an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Occurred,
    /// It is a part of a new finding.
    Grown,
    /// A new finding has only some of its differences.
    Changed,
    Gone,
    Untested,
}

/// Returns a text as an entry has it. The file keeps only single spaces.
fn literal(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('*', VARIES)
}

/// Returns a line of `faults` as one word, with the names that reports use.
fn spelled(pattern: &str) -> String {
    let others = Fault::ALL.iter().filter_map(|it| Some((it.names().get(1)?, it.name())));
    others.fold(one_word(pattern), |text, (other, name)| {
        text.replace(&format!("{other}@"), &format!("{name}@"))
    })
}

/// Returns verb and object of a fault as an entry names them.
fn request(injection: &Injection) -> String {
    literal(&format!("{} {}", injection.moment.verb, without_random(&injection.moment.object)))
}

fn pattern(injections: &[Injection]) -> String {
    let parts = injections.iter().map(|it| {
        let program: String = it.moment.program.iter().map(|it| format!("{it}:")).collect();
        format!("{}@{program}{}", it.fault.name(), request(it))
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// Returns the fault of a new entry. Many first faults lead to one error path, and each shard follows up another one.
fn fault_of_entry(schedule: &Schedule, good: &RunResult) -> String {
    let is_usual = |it| good.history.iter().any(|entry| literal(&entry.kind_name()) == request(it));
    match &schedule.0[..] {
        [_, last] if !is_usual(last) => format!("*, {}", pattern(&schedule.0[1..])),
        all => pattern(all),
    }
}

impl Accepted {
    /// Returns whether it names a schedule of the failure, with or without the numbers of its moments.
    fn has_fault_of(&self, failure: &Failure) -> bool {
        let bare = |it: &Injection| Injection { fault: it.fault, moment: it.moment.bare() };
        let forms = failure
            .schedules()
            .flat_map(|it| [it.clone(), Schedule(it.0.iter().map(bare).collect())]);
        let mut texts = forms.flat_map(|it| [pattern(&it.0), it.to_string()]);
        failure.can_be_accepted()
            && texts
                .any(|text| self.faults.iter().any(|it| matches(&spelled(it), &one_word(&text))))
    }

    /// Returns the differences of a failure that it does not name.
    fn unnamed(&self, failure: &Failure) -> Vec<String> {
        let mut all = failure.differences();
        all.retain(|text| !self.differences.iter().any(|it| matches(it, &literal(text))));
        all
    }

    /// Returns whether it has the differences that 0.3.0 or 0.2.0 reported for a failure.
    fn has_former_wording(&self, failure: &Failure) -> bool {
        let Violation { symptoms, recent, newest, excused, object_symptoms, .. } =
            &failure.0.violation;
        let names = |text: &String| self.differences.iter().any(|it| matches(it, &literal(text)));
        // With many fields, it has named only their object.
        let names_object = |text: &str| {
            object_symptoms.get(text).is_some_and(|it| names(it) && excused.contains(it))
        };
        [newest, &(newest | recent)].into_iter().any(|unknown| {
            let known = Vec::from_iter(symptoms.difference(unknown));
            let all = Vec::from_iter(known.iter().copied().chain(excused).map(|it| literal(it)));
            !known.is_empty()
                && known.iter().all(|it| names(it) || names_object(it))
                && self.differences.iter().all(|it| all.iter().any(|text| matches(it, text)))
        })
    }

    fn overlap(&self, failure: &Failure) -> Overlap {
        let all = Vec::from_iter(failure.differences().iter().map(|it| literal(it)));
        let found = self.differences.iter().filter(|it| all.iter().any(|text| matches(it, text)));
        match found.count() {
            _ if self.has_former_wording(failure) => Overlap::Same,
            0 => Overlap::None,
            count if count < self.differences.len() => Overlap::Partial,
            _ if self.unnamed(failure).is_empty() => Overlap::Same,
            _ => Overlap::Further,
        }
    }

    /// Returns whether it accepts a failure.
    pub(crate) fn accepts(&self, failure: &Failure) -> bool {
        self.has_fault_of(failure) && self.overlap(failure) == Overlap::Same
    }

    /// Returns whether it is about a spec change or an upgrade.
    pub(crate) fn names_change(&self) -> bool {
        let mut names = self.faults.iter().filter_map(|it| it.split_once('@'));
        names.any(|(name, _)| {
            name != "*" && Fault::KNOWN.iter().any(|it| it.is_change() && matches(name, it.name()))
        })
    }

    /// Returns the schedule that has shown it.
    pub(crate) fn schedule(&self) -> Option<Schedule> {
        self.replay.as_ref()?.parse().ok()
    }

    fn state(&self, findings: &Findings, is_tested: bool) -> State {
        let has = |failures: &[Failure], overlap| {
            failures.iter().any(|it| self.has_fault_of(it) && self.overlap(it) == overlap)
        };
        let Findings { new, accepted, .. } = findings;
        if has(accepted, Overlap::Same) || has(accepted, Overlap::Further) {
            State::Occurred
        } else if has(new, Overlap::Further) {
            State::Grown
        } else if !is_tested || self.test.is_none() {
            State::Untested
        } else if has(new, Overlap::Partial) {
            State::Changed
        } else {
            State::Gone
        }
    }

    fn summarize(&self) -> String {
        let text = summarize(self.differences.iter()).replace(VARIES, "*");
        match &self.replay {
            Some(change) if self.names_change() => format!("{text}, after {change}"),
            _ => text,
        }
    }
}

impl AcceptedFindings {
    /// Reads the file of a test, which need not exist.
    pub fn read(settings: &Settings) -> Result<Self, String> {
        let path = settings.accepted_file.clone();
        let test = settings.name.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut entries = read(&path)?;
        entries.retain(|entry| !entry.is_of_search);
        let count = count_findings(&entries);
        entries.retain(|entry| entry.test.as_ref().is_none_or(|it| *it == test));
        Ok(AcceptedFindings { path, test, others: count - count_findings(&entries), entries })
    }

    /// Returns the index of the entry that accepts a failure.
    pub fn find(&self, failure: &Failure) -> Option<usize> {
        self.entries.iter().position(|entry| entry.accepts(failure))
    }

    /// Divides failures into new and accepted findings, and judges each entry. With `accepts`, it updates the file.
    /// If that fails, the new findings stay new, and the error follows them.
    /// `is_tested` returns whether the runs would have shown an entry.
    pub fn review(
        &self,
        failures: impl IntoIterator<Item = Failure>,
        is_tested: impl Fn(&Accepted) -> bool,
        good: &RunResult,
        accepts: bool,
    ) -> Findings {
        let (mut findings, path) = (Findings::default(), self.path.display());
        for mut failure in failures {
            failure.0.reason = self.find(&failure).map(|it| self.entries[it].reason.clone());
            let list =
                if failure.0.reason.is_some() { &mut findings.accepted } else { &mut findings.new };
            list.push(failure);
        }
        let states =
            Vec::from_iter(self.entries.iter().map(|it| it.state(&findings, is_tested(it))));
        let with = |wanted: &[State]| {
            let entries = self.entries.iter().zip(&states).filter(|it| wanted.contains(it.1));
            Vec::from_iter(entries.map(|(entry, _)| entry))
        };
        findings.gone = with(&[State::Gone]).into_iter().map(Accepted::summarize).collect();
        let Findings { new, accepted, notes, .. } = &mut findings;
        if !self.entries.is_empty() {
            let entries = counted(count_findings(&self.entries), "finding");
            let occurred = count_findings(with(&[State::Occurred, State::Grown, State::Changed]));
            notes.push(format!("{path} accepts {entries}, of which {occurred} occurred"));
        } else if self.others > 0 && !new.is_empty() && !accepts {
            // A change of the workload changes the default name.
            let (others, test) = (counted(self.others, "finding"), &self.test);
            notes.push(format!("{path} has {others}, but none for the test {test:?}"));
        }
        for failure in accepted.iter() {
            let entry = self.find(failure).map(|it| &self.entries[it]);
            let mut further = entry.map_or_default(|it| it.unnamed(failure));
            further.retain(|text| {
                failure.0.violation.recent.contains(text)
                    || failure.0.violation.newest.contains(text)
            });
            notes.extend((!further.is_empty()).then(|| {
                format!(
                    "an accepted finding also fails a newer check: {}",
                    summarize(further.iter())
                )
            }));
        }
        for (state, how) in
            [(State::Grown, "with additional differences"), (State::Changed, "only in part")]
        {
            let describe =
                |it: &Accepted| format!("an accepted finding occurs {how}: {}", it.summarize());
            notes.extend(with(&[state]).into_iter().map(describe));
        }
        if accepts {
            let mut added: Vec<_>;
            (added, *new) = std::mem::take(new).into_iter().partition(Failure::can_be_accepted);
            for failure in &mut added {
                let mut changed = with(&[State::Changed]).into_iter();
                let old = changed
                    .find(|it| it.has_fault_of(failure) && it.overlap(failure) == Overlap::Partial);
                failure.0.reason = Some(old.map_or_default(|it| it.reason.clone()));
            }
            let removed = with(&[State::Gone, State::Changed]);
            let groups = causes::partition(added);
            let entries = Vec::from_iter(groups.iter().flat_map(|all| {
                accepted_file::join(all.iter().map(|it| self.entry(it, good)).collect())
            }));
            let mut added = causes::group(groups.into_iter().flatten().collect());
            if (!added.is_empty() || !removed.is_empty())
                && let Err(why) = update(&self.path, entries.into_iter(), &removed)
            {
                added.iter_mut().for_each(|it| it.0.reason = None);
                new.extend(added.into_iter().chain([Failure::of_host(why)]));
                return findings;
            }
            let count = counted(added.len(), "finding");
            notes.push(format!("{count} added to {path}, and {} removed", count_findings(removed)));
            notes.extend(added.iter().map(|it| format!("  {}", it.headline())));
            accepted.append(&mut added);
        }
        for list in [new, accepted] {
            *list = causes::group(std::mem::take(list));
        }
        findings
    }

    /// Describes the entry that almost accepts a new finding.
    pub fn describe_nearest(&self, failure: &Failure) -> Vec<String> {
        let path = self.path.display();
        let with = |overlap| self.entries.iter().filter(move |it| it.overlap(failure) == overlap);
        let Some(last) = failure.0.schedule.0.last() else { return Vec::new() };
        if let Some(entry) = with(Overlap::Further).find(|it| it.has_fault_of(failure)) {
            let new = summarize(entry.unnamed(failure).iter());
            return vec![format!("{path} accepts some of these differences, but not: {new}")];
        }
        let faults = with(Overlap::Same).flat_map(|it| &it.faults);
        let Some(known) = faults.min_by_key(|it| !it.ends_with(&request(last))) else {
            return Vec::new();
        };
        vec![
            format!("{path} accepts the same differences after {known}"),
            format!(
                "if the cause is the same, add \"*@{}\" to that entry's `faults`",
                request(last)
            ),
        ]
    }

    fn entry(&self, failure: &Failure, good: &RunResult) -> Accepted {
        Accepted {
            is_of_search: false,
            has_titles: false,
            test: Some(self.test.clone()),
            reason: failure.0.reason.clone().unwrap_or_default(),
            differences: failure.differences().iter().map(|it| literal(it)).collect(),
            faults: failure.schedules().map(|it| fault_of_entry(it, good)).collect(),
            replay: Some(failure.schedule()),
            finding: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::search::report::accepted_store::parse;

    const ENTRY: &str = "[[finding]]\ndifferences = ['é is missing']\nfaults = ['kill@PUT *']\n";

    #[test]
    fn files_of_windows_have_the_same_entries() {
        let clean = parse(Path::new("f"), ENTRY.as_bytes()).expect("valid");
        let windows = format!("\u{feff}{}", ENTRY.replace('\n', "\r\n"));
        let wide = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [windows.into_bytes(), wide] {
            assert_eq!(parse(Path::new("f"), &content).as_ref(), Ok(&clean));
        }
    }

    #[test]
    fn fault_that_would_match_nothing_is_refused() {
        for (fault, expected) in
            [("kil@", "f: finding 1: unknown fault \"kil\""), ("", "FAULT@MOMENT")]
        {
            let error = parse(Path::new("f"), ENTRY.replace("kill@", fault).as_bytes());
            assert!(error.as_ref().is_err_and(|it| it.contains(expected)), "{error:?}");
        }
    }

    #[test]
    fn entry_of_a_retired_fault_survives_writing_and_leaves_the_others_usable() {
        for faults in [
            "['lost-etcd-leader@POST etcd/*']\nreplay = 'lost-etcd-leader@POST etcd/Range#2'",
            "['kill@PUT b, lost-etcd-zone@*']\nreplay = 'kill@PUT b, lost-etcd-zone@POST etcd/Put'",
            "['lost-etcd-*@*']",
        ] {
            let old =
                file(&format!("format = 2\n{}{ENTRY}", ENTRY.replace("['kill@PUT *']", faults)));
            assert_eq!(old.find(&failure("kill@PUT a", &["é is missing"])), Some(1));
            assert_eq!(file(&accepted_file::write(&old.entries)).entries, old.entries);
        }
    }

    fn failure(schedule: &str, differences: &[&str]) -> Failure {
        let symptoms = differences.iter().map(ToString::to_string).collect();
        let violation = Some(Violation { symptoms, ..Violation::default() });
        let run = RunResult { violation, ..RunResult::default() };
        Failure::new(&run, &schedule.parse().expect("a schedule"), 3, None)
    }

    fn file(text: &str) -> AcceptedFindings {
        let entries = parse(Path::new("f"), text.as_bytes()).expect("valid");
        AcceptedFindings { path: "f".into(), test: "t".to_owned(), entries, others: 0 }
    }

    #[test]
    fn new_entry_matches_other_numbers_and_generated_names_but_no_other_object() {
        let first = failure("kill@DELETE pods/d/web-x2x9q#3", &["pods/d/web-* is missing"]);
        let entry = file("").entry(&first, &RunResult::default());
        assert!(
            entry.accepts(&failure("kill@DELETE pods/d/web-bb7zt", &["pods/d/web-* is missing"]))
        );
        assert!(!entry.accepts(&failure("kill@DELETE pods/d/web-0", &["pods/d/web-* is missing"])));
        assert!(!entry.accepts(&failure(&first.schedule(), &["pods/d/web-db is missing"])));
    }

    #[test]
    fn entry_can_have_a_star_in_a_difference_and_a_number_in_a_fault() {
        let file = file("[[finding]]\ndifferences = ['*-key differs']\nfaults = ['kill@PUT a#4']");
        for (schedule, differences, is_accepted) in [
            ("kill@PUT a#4", &["red-key differs"][..], true),
            ("kill@PUT a#4", &["blue-key differs", "red-key differs"], true),
            ("kill@PUT a#4", &["red-key differs", "red is missing"], false),
            ("kill@PUT a#3", &["red-key differs"], false),
        ] {
            let found = file.find(&failure(schedule, differences));
            assert_eq!(found.is_some(), is_accepted, "{schedule} {differences:?}");
        }
    }

    #[test]
    fn entry_of_an_earlier_wording_may_lack_recent_differences_and_have_excused_ones() {
        let file = file(
            "[[finding]]\ndifferences = ['a is missing', 'b differs']\nfaults = ['kill@PUT a']",
        );
        let mut found = failure("kill@second:PUT a", &["a is missing", "assignments: c"]);
        found.0.violation.recent.insert("assignments: c".to_owned());
        assert!(file.find(&found).is_none(), "`b differs` is gone");
        found.0.violation.excused.insert("b differs".to_owned());
        assert!(file.find(&found).is_some());
        found.0.violation.symptoms.insert("d is missing".to_owned());
        assert!(file.find(&found).is_none());
    }

    #[test]
    fn entry_of_the_third_release_may_lack_only_the_newest_checks() {
        let file = file("[[finding]]\ndifferences = ['assignments: a']\nfaults = ['kill@PUT a']");
        let mut found = failure("kill@PUT a", &["assignments: a", "availability: b"]);
        found.0.violation.recent.insert("assignments: a".to_owned());
        assert!(file.find(&found).is_none());
        found.0.violation.newest.insert("availability: b".to_owned());
        assert!(file.find(&found).is_some());
    }

    #[test]
    fn entry_of_an_earlier_wording_may_name_only_the_object_of_a_field() {
        let file = file("[[finding]]\ndifferences = ['b differs']\nfaults = ['kill@PUT a']");
        let mut found = failure("kill@PUT a", &["b: .data differs"]);
        found.0.violation.object_symptoms.insert("b: .data differs".into(), "b differs".into());
        assert!(file.find(&found).is_none());
        found.0.violation.excused.insert("b differs".to_owned());
        assert!(file.find(&found).is_some());
    }

    #[test]
    fn finding_is_still_reported_if_the_file_cannot_be_written() {
        let file = AcceptedFindings { path: "/dev/null/accepted.toml".into(), ..file("") };
        let failures = [failure("kill@PUT a", &["a is missing"])];
        let findings = file.review(failures, |_| true, &RunResult::default(), true);
        assert!(findings.accepted.is_empty() && findings.new[0].reason().is_none());
        let text = findings.to_string();
        assert!(
            text.contains("is killed after PUT a") && !text.contains("2 new findings"),
            "{text}"
        );
        assert!(
            text.lines().next_back().is_some_and(|it| it.starts_with("cannot write")),
            "{text}"
        );
    }

    #[test]
    fn entry_behind_a_wider_one_has_occurred_too() {
        let entry = ENTRY.replace("]]", "]]\ntest = 't'");
        let file = file(&(entry.replace('é', "*") + &entry));
        let failures = [failure("kill@PUT a", &["é is missing"])];
        let findings = file.review(failures, |_| true, &RunResult::default(), false);
        assert_eq!(findings.notes, ["f accepts 2 findings, of which 2 occurred"]);
    }
}
