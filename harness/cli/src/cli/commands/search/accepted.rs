//! Compares the findings of a search with the entries of `anatomy.accepted.toml`.

use std::path::PathBuf;

use anatomy::internal::{Accepted, accept_for_search, accepted_for_search};
use anatomy::sim::command::Report;
use harness_env::pattern::matches_pattern;

use super::results::Finding;

/// The entries for one search, and the changes that `--accept` would make.
pub struct Entries {
    pub file: PathBuf,
    /// The name of the search, without secrets.
    name: String,
    entries: Vec<Accepted>,
    added: Vec<Accepted>,
    /// The entries of 0.8.0 that have matched.
    outdated: Vec<Accepted>,
}

impl Entries {
    /// The `***` of a hidden secret matches any text, so entries are compared with texts that have their secrets.
    pub fn read(file: PathBuf, name: &str, unmasked_name: &str) -> Result<Self, String> {
        let mut entries = accepted_for_search(&file)?;
        entries.retain(|it| {
            it.test.as_ref().is_none_or(|test| matches_pattern(test, &tidy(unmasked_name)))
        });
        Ok(Entries { file, name: tidy(name), entries, added: Vec::new(), outdated: Vec::new() })
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the reason for which a finding is accepted, if it is.
    pub fn find(&mut self, report: &Report, finding: &Finding) -> Option<String> {
        let titles = [former_title(&report.unmasked_message), report.unmasked_title.clone()];
        let accepts = |entry: &&Accepted| {
            entry
                .differences
                .iter()
                .any(|it| matches_pattern(it, &titles[usize::from(entry.has_titles)]))
                && entry.faults.iter().any(|it| matches_pattern(it, &finding.kinds()))
        };
        let entry = self.entries.iter().filter(accepts).min_by_key(|it| !it.has_titles)?.clone();
        let reason = entry.reason.clone();
        if !entry.has_titles {
            self.add(finding, &reason);
            self.outdated.push(entry);
        }
        Some(reason)
    }

    pub fn add(&mut self, finding: &Finding, reason: &str) {
        self.added.push(Accepted {
            test: Some(self.name.clone()),
            reason: reason.to_owned(),
            differences: [finding.title.clone()].into(),
            faults: [finding.kinds()].into(),
            replay: Some(finding.schedule.clone()),
            ..Accepted::default()
        });
    }

    /// Writes the added entries, which replace the outdated ones.
    pub fn save(&mut self) -> Result<(), String> {
        let (added, outdated) =
            (std::mem::take(&mut self.added), std::mem::take(&mut self.outdated));
        if added.is_empty() {
            Ok(())
        } else {
            accept_for_search(&self.file, added, &Vec::from_iter(&outdated))
        }
    }

    pub fn warning(&self) -> Option<String> {
        let title = self.outdated.first()?.differences.first()?;
        Some(format!(
            "{} accepts {title:?} with an entry of 0.8.0, which lacks the names of files and tests, and so can hide \
             the failure of another test; run this search with --accept to replace such entries",
            self.file.display()
        ))
    }
}

/// The file keeps only single spaces.
fn tidy(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Returns what an entry with `differences` has of a message.
fn former_title(message: &str) -> String {
    let sentence = message.split(['\n', '[', '{']).next().unwrap_or_default().trim_suffix('…');
    let is_value =
        |word: &str| word.contains(|letter: char| letter.is_ascii_digit() || letter == '"');
    Vec::from_iter(sentence.split_whitespace().filter(|word| !is_value(word))).join(" ")
}

#[cfg(test)]
mod tests {
    use anatomy::sim::command::Meaning;

    use super::*;

    const OLD_FILE: &str = "format = 3\n[[search]]\nreason = 'a cache'\ndifferences = ['FAILED - key']\nfaults = ['kill']";

    /// Returns the reason for which the failure of a test is accepted. Its message has a secret.
    fn find(entries: &mut Entries, test: &str) -> Option<String> {
        let title = |secret| format!("FAILED e2e/{test} - key{secret}");
        let report = Report {
            meaning: Meaning::Found,
            message: String::new(),
            title: title(" ***"),
            schedule: "kill a at the start of chaos, for 1s".parse().expect("a schedule"),
            text: String::new(),
            unmasked_title: title(" test-1"),
            unmasked_message: title(" test-1"),
        };
        entries.find(&report, &Finding::new(&report, str::to_owned))
    }

    #[test]
    fn entry_of_0_8_matches_as_before_until_it_is_replaced_by_one_for_its_test_and_command() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("accepted.toml");
        std::fs::write(&file, OLD_FILE).expect("a file");
        let read =
            |unmasked| Entries::read(file.clone(), "run  -u a:***", unmasked).expect("valid");
        let reason = Some("a cache".to_owned());
        assert_eq!(find(&mut read("other"), "pay"), reason);

        let mut entries = read("run  -u a:b");
        assert_eq!(find(&mut entries, "hit"), reason);
        assert!(entries.warning().is_some_and(|it| it.contains("--accept")));
        entries.save().expect("it is writable");
        assert!(!std::fs::read_to_string(&file).expect("text").contains("test-1"));

        let mut entries = read("run  -u a:c");
        assert_eq!([find(&mut entries, "hit"), find(&mut entries, "pay")], [reason, None]);
        assert_eq!((entries.warning(), find(&mut read("other"), "hit")), (None, None));
    }
}
