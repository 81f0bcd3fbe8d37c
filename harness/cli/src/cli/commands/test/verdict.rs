//! The result of `anatomy test`, as text, JSON and HTML.

use std::collections::BTreeMap;

use anatomy::internal::{Confirmation, ConfirmationResult, Kubernetes};
use anatomy::{Coverage, Failure, Findings, Remedy};
use harness_scenario::{Format, escape, format_duration};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub const FORMAT: Format = Format::new("result of `test`", 1);

/// The options that do not belong in a command that repeats one run, and whether each always has a value.
const NOT_REPEATED: [(&str, bool); 9] = [
    ("--max-time", true),
    ("--html", true),
    ("--replay", true),
    ("--shard", true),
    ("--through", true),
    ("--jobs", true),
    ("--worker-timeout", true),
    ("--json", false),
    ("--junit", false),
];
/// The word for the folder of the real control plane, if none is known.
const FOLDER: &str = "FOLDER";
/// Those without any value.
const FLAGS_NOT_REPEATED: [&str; 3] = ["--keep-going", "--accept", "--verbose"];

#[derive(Clone, Copy, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// No schedule has a new finding.
    Passed,
    /// The replayed schedule has violated no check, or `--accept` has accepted it.
    Replayed,
    /// A run has violated a check.
    Failed,
    /// The test could not run.
    Error,
    /// A signal has ended the test before it had a new finding.
    Interrupted,
}

/// The end of a test.
pub struct Verdict {
    pub verdict: Kind,
    pub findings: Vec<Finding>,
    pub accepted: Vec<Finding>,
    pub text: String,
    /// The offset in `text` of the reason why the test could not run.
    error_start: usize,
    pub result: Findings,
    confirmation: Option<Confirmation>,
    /// The signal that has ended the test.
    pub interrupted: Option<String>,
}

#[derive(Serialize)]
struct Json<'a> {
    verdict: Kind,
    #[serde(skip_serializing_if = "Option::is_none")]
    interrupted: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<&'a Finding>,
    findings: &'a [Finding],
    accepted: &'a [Finding],
    gone: &'a [String],
    warnings: &'a [String],
    notes: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    coverage: Option<&'a Coverage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeline: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<&'a BTreeMap<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    confirmation: Option<&'a Confirmation>,
}

/// A [`Failure`] in the words of the command line.
#[derive(Serialize)]
pub struct Finding {
    pub check: String,
    pub title: String,
    /// What it rests on.
    basis: &'static str,
    details: Vec<String>,
    differences: Vec<String>,
    schedule: String,
    other_schedules: Vec<String>,
    other_differences: Vec<String>,
    faults: Vec<String>,
    runs: usize,
    /// Whether a second run of the schedule had the same requests at the same times.
    repeatable: bool,
    /// The command that executes the schedule.
    command: String,
    /// The same on the real control plane, unless the run was there.
    #[serde(skip_serializing_if = "Option::is_none")]
    confirm_command: Option<String>,
    /// The options that together accept the run.
    remedies: Vec<String>,
    /// Only an accepted finding has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    pub report: String,
    #[serde(skip)]
    pub headline: String,
    #[serde(skip)]
    is_mistake: bool,
    /// The offset of the title in `report`.
    #[serde(skip)]
    title_start: usize,
}

/// The command line of this test, without the options that choose its runs and outputs.
#[derive(Clone)]
pub struct Invocation {
    options: Vec<String>,
    /// `--` and the words after it.
    command: Vec<String>,
    has_input: bool,
    /// Whether the manifests have a workload that could run the command.
    has_workload: bool,
    /// The folder in the command that confirms a finding; `None` if the test has the real control plane.
    folder: Option<String>,
}

impl Invocation {
    /// `words` begin with the program. `seed` may come from the environment, which the next shell lacks.
    pub fn new(mut words: Vec<String>, seed: Option<u64>, has_input: bool) -> Self {
        let command =
            words.split_off(words.iter().position(|it| it == "--").unwrap_or(words.len()));
        let (mut words, mut options) = (words.into_iter().peekable(), Vec::new());
        while let Some(word) = words.next() {
            let name = word.split('=').next().unwrap_or_default();
            match NOT_REPEATED.iter().find(|(option, _)| *option == name) {
                Some(_) if name != word => {}
                Some((_, has_value)) => _ = words.next_if(|it| *has_value || !it.starts_with("--")),
                None if FLAGS_NOT_REPEATED.contains(&name) => {}
                None => options.push(word),
            }
        }
        if !options.iter().any(|word| word.split('=').next() == Some("--seed")) {
            options.extend(seed.map(|seed| format!("--seed={seed}")));
        }
        Invocation { options, command, has_input, has_workload: false, folder: None }
    }

    pub fn with_workload(self, has_workload: bool) -> Self {
        Invocation { has_workload, ..self }
    }

    pub fn with_kubernetes(self, kubernetes: &Kubernetes) -> Self {
        let folder = kubernetes.folder().map_or(FOLDER.to_owned(), |it| it.display().to_string());
        Invocation { folder: (!kubernetes.is_whole()).then_some(folder), ..self }
    }

    /// Returns the command that replays a finding on the real control plane.
    fn confirm(&self, failure: &Failure) -> Option<String> {
        let folder = self.folder.as_ref().filter(|_| failure.can_be_accepted())?;
        let own = ["--replay", &failure.schedule(), "--program", &format!("kubernetes={folder}")]
            .map(str::to_owned);
        Some(self.line(self.options.iter().chain(&own).chain(&self.command)))
    }

    /// Proposes `--image` for a program that fails at its start.
    fn advice(&self, failure: &Failure) -> Option<String> {
        if !self.has_workload || !["exits", "requests"].contains(&failure.check()) {
            return None;
        }
        // The manifests have the flags.
        let words = self.command.iter().skip(1).take_while(|word| !word.starts_with('-'));
        let image = words.map(|word| escape::shell(word)).collect::<Vec<_>>().join(" ");
        let line = match image.is_empty() {
            true => "in the settings file, move `command` into an [[image]] table".to_owned(),
            false => self.line(self.options.iter().chain(&["--image".to_owned(), image])),
        };
        Some(format!(
            "\nthe operator ran without its Deployment's environment variables, volumes and tokens; to run it in \
             that pod, use\n  {line}\n"
        ))
    }

    pub fn replay(&self, schedule: &str) -> String {
        let own = ["--replay".to_owned(), schedule.to_owned()];
        self.line(self.options.iter().chain(&own).chain(&self.command))
    }

    fn line<'a>(&self, words: impl Iterator<Item = &'a String>) -> String {
        let line = words.map(|word| escape::shell(word)).collect::<Vec<_>>().join(" ");
        if self.has_input { format!("{line}  # with the same standard input") } else { line }
    }
}

impl Finding {
    /// Describes a failure. With `has_all_requests`, the report begins with the whole timeline.
    fn new(failure: &Failure, invocation: &Invocation, has_all_requests: bool) -> Self {
        let command = invocation.replay(&failure.schedule());
        let confirm_command = invocation.confirm(failure);
        let confirm = confirm_command.as_ref().map(|line| {
            let is_known = invocation.folder.as_deref() != Some(FOLDER);
            let place = if is_known { "" } else { " (FOLDER is the directory with its binaries)" };
            format!("\nconfirm this on the real control plane{place}\n  {line}\n")
        });
        let timeline =
            has_all_requests.then(|| failure.timeline(false)).filter(|it| !it.is_empty());
        let timeline = timeline.map_or_default(|timeline| timeline + "\n");
        Finding {
            check: failure.check().to_owned(),
            title: failure.title().to_owned(),
            basis: failure.basis(),
            details: failure.details().to_vec(),
            differences: failure.differences(),
            schedule: failure.schedule(),
            other_schedules: failure.other_schedules(),
            other_differences: failure.other_differences(),
            faults: failure.faults().into_iter().map(str::to_owned).collect(),
            runs: failure.runs(),
            repeatable: failure.is_repeatable(),
            remedies: failure.remedies().iter().map(option).collect(),
            reason: failure.reason().map(str::to_owned),
            title_start: timeline.len(),
            report: timeline
                + &failure.report_with(&command, " ", option)
                + &confirm.unwrap_or_default()
                + &invocation.advice(failure).unwrap_or_default(),
            confirm_command,
            command,
            headline: failure.headline(),
            is_mistake: failure.is_mistake(),
        }
    }

    /// Returns whether the test could not run.
    pub fn is_wrong_use(&self) -> bool {
        match self.check.as_str() {
            "host" | "install" => true,
            "workload" => self.faults.is_empty(),
            _ => self.is_mistake && self.faults.is_empty(),
        }
    }
}

/// Returns whether a marked file is a result of [`Verdict::json`], in a format that this program may replace.
pub fn is_json(text: &str) -> bool {
    let has_verdict = |result: Value| Kind::deserialize(&result["verdict"]).is_ok();
    FORMAT.of_json(text).is_ok() && serde_json::from_str(text).is_ok_and(has_verdict)
}

/// Returns whether a marked file is a page of [`Verdict::html`].
pub fn is_html(text: &str) -> bool {
    text.contains(": anatomy findings</title>")
}

fn option(remedy: &Remedy) -> String {
    match remedy {
        Remedy::Ignore(pattern) => format!("--ignore {}", escape::shell(pattern)),
        Remedy::SkipCheck(name) => format!("--skip-check {}", escape::shell(name)),
        Remedy::Timeout(time) => format!("--timeout {}", format_duration(*time)),
        Remedy::Accept => {
            "--accept (add it to the replay command to accept only this schedule)".to_owned()
        }
        other => other.to_string(),
    }
}

impl Verdict {
    pub fn new(
        result: Findings,
        invocation: &Invocation,
        is_replay: bool,
        is_verbose: bool,
    ) -> Self {
        let describe = |failure: &Failure| Finding::new(failure, invocation, is_replay);
        let findings: Vec<_> = result.new.iter().map(describe).collect();
        let mut error_start = None;
        let report = |failure: &Failure, text: &mut String| {
            let finding = describe(failure);
            if finding.is_wrong_use() {
                error_start.get_or_insert(text.len() + finding.title_start);
            }
            text.push_str(&finding.report);
        };
        let text = result.describe(report, |name| format!("--{name}"), is_verbose);
        let (context, error) =
            text.split_at_checked(error_start.unwrap_or(0)).unwrap_or(("", &text));
        // The text quotes the program, so it must have no character that controls a terminal.
        let [context, error]: [String; 2] = [context, error]
            .map(|part| part.lines().map(|line| escape::terminal(line) + "\n").collect());
        Verdict {
            verdict: match findings.first() {
                _ if findings.iter().any(Finding::is_wrong_use) => Kind::Error,
                Some(_) => Kind::Failed,
                None if is_replay => Kind::Replayed,
                None => Kind::Passed,
            },
            findings,
            accepted: result.accepted.iter().map(describe).collect(),
            error_start: context.len(),
            text: context + &error,
            result,
            interrupted: None,
            confirmation: None,
        }
    }

    /// Ends the text with the result of a replay on the real control plane.
    pub fn with_confirmation(mut self, confirmation: Option<Confirmation>) -> Self {
        if let Some(Confirmation { result, text }) = &confirmation {
            self.text.push('\n');
            self.error_start = self.text.len();
            self.text += &format!("{}\n", escape::terminal(text));
            if *result == ConfirmationResult::NotInjected {
                self.verdict = Kind::Error;
            }
        }
        Verdict { confirmation, ..self }
    }

    /// Returns the verdict on a test that a signal has ended.
    pub fn interrupted(
        mut result: Findings,
        invocation: &Invocation,
        is_verbose: bool,
        signal: &str,
    ) -> Self {
        result.notes.push(format!("the test was interrupted by {signal}"));
        let own = Verdict::new(result, invocation, false, is_verbose);
        let verdict = if own.verdict == Kind::Passed { Kind::Interrupted } else { own.verdict };
        Verdict { verdict, interrupted: Some(signal.to_owned()), ..own }
    }

    /// Splits the text before the reason why the test could not run. A timeline or warnings can precede that.
    pub fn split_at_error(&self) -> (&str, &str) {
        self.text.split_at(self.error_start)
    }

    pub fn exit_status(&self) -> u8 {
        match self.verdict {
            Kind::Passed | Kind::Replayed => 0,
            Kind::Failed | Kind::Interrupted => 1,
            Kind::Error => 2,
        }
    }

    pub fn json(&self) -> String {
        let Verdict { verdict, findings, accepted, result, .. } = self;
        let all = Json {
            verdict: *verdict,
            interrupted: self.interrupted.as_deref(),
            failure: findings.iter().find(|it| it.is_wrong_use()).or(findings.first()),
            findings,
            accepted,
            gone: &result.gone,
            warnings: &result.warnings,
            notes: &result.notes,
            coverage: result.coverage.as_ref(),
            timeline: result.timeline.as_deref(),
            state: result.state.as_ref(),
            confirmation: self.confirmation.as_ref(),
        };
        serde_json::to_string_pretty(&FORMAT.stamp(&all)).expect("all keys are strings") + "\n"
    }

    /// Returns the page of the test with this name.
    pub fn html(&self, name: &str) -> String {
        let (new, accepted) = (self.result.new.iter(), self.result.accepted.iter());
        let findings = new.chain(accepted).zip(self.findings.iter().chain(&self.accepted));
        let findings = findings.map(|(failure, finding)| {
            json!({
                "title": finding.title, "headline": finding.headline, "details": finding.details,
                "difference": finding.differences.first(), "reason": finding.reason,
                "faults": failure.sentences(), "others": finding.other_schedules, "run": finding.runs,
                "basis": failure.describe_basis(), "command": finding.command, "repeatable": finding.repeatable,
                "comparison": failure.comparison(),
            })
        });
        let Findings { coverage, warnings, notes, gone, timeline, .. } = &self.result;
        harness_report::incident_report::findings_page(&json!({
            "name": name, "verdict": self.verdict, "new": self.findings.len(),
            "findings": Vec::from_iter(findings), "coverage": coverage,
            "summary": coverage.as_ref().map(|it| format!("{it:#}")).or(timeline.clone()),
            "warnings": warnings, "notes": notes, "gone": gone,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_command_keeps_the_test_and_drops_its_outputs() {
        let line = "anatomy test --json --accept --apply a --html h --junit j.xml --shard=0/2 --jobs 2 -- ./m --json x";
        let invocation =
            Invocation::new(line.split(' ').map(str::to_owned).collect(), Some(7), false);
        let expected =
            r#"anatomy test --apply a --seed=7 --replay "kill@GET it's" -- ./m --json x"#;
        assert_eq!(invocation.replay("kill@GET it's"), expected);
    }
}
