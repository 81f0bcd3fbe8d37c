//! Sentences and phrases that both the analyses and the story use. It imports no analysis.

use serde::{Deserialize, Serialize};

use crate::attribution::Attribution;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{OutagePeriod, Severity, TimelineEntry, meta};

/// What a sentence rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Basis {
    /// The run itself shows it.
    Observed,
    /// Runs with and without its steps and settings show it.
    Tested,
    /// It is an inference that no other run has tested.
    Untested,
}

impl Basis {
    /// Returns the mark of a statement in the output. A step is an input, and never a result.
    pub(crate) fn mark(self, is_input: bool) -> &'static str {
        match self {
            Basis::Tested if is_input => "tested input",
            _ if is_input => "input",
            Basis::Observed => "observed",
            Basis::Tested => "tested",
            Basis::Untested => "not tested",
        }
    }
}

/// A sentence of a story.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sentence {
    /// The text, with its full stop.
    pub text: String,
    /// What it rests on.
    pub basis: Basis,
    /// Whether it tells steps of the scenario.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_input: bool,
    /// The whole story as data, on the first sentence of an explanation. Format 1 stores it there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) attribution: Option<Box<Attribution>>,
}

impl Sentence {
    /// Returns its mark in the output.
    pub fn mark(&self) -> &'static str {
        self.basis.mark(self.is_input)
    }
}

/// Names the target of an analysis: `total`, or `the outage of pay`.
pub(crate) fn name_target(severity: Severity, outage: Option<&OutagePeriod>) -> String {
    outage.map_or(severity.name().to_owned(), |one| {
        format!("the outage of {}", one.describe_journeys())
    })
}

/// Capitalizes `text` and adds a full stop.
pub(crate) fn sentence(basis: Basis, mut text: String) -> Sentence {
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    Sentence { text: text + ".", basis, is_input: false, attribution: None }
}

/// Describes an event without the error messages, addresses and counts of its log line.
pub fn phrase(entry: &TimelineEntry) -> String {
    match (paraphrase(entry), entry.field(meta::DETAIL)) {
        (Some(text), _) => text,
        _ if entry.kind.starts_with("step.") => entry.text.clone(),
        (None, Some(detail)) => format!("{} ({detail})", entry.summary()),
        (None, None) => entry.summary().to_owned(),
    }
}

/// Returns simpler wording for the events whose messages are too technical for a story.
fn paraphrase(entry: &TimelineEntry) -> Option<String> {
    let service = entry.service().unwrap_or("a service");
    Some(match entry.kind.as_str() {
        kinds::QUOTA_LOST if entry.field("client").is_some() => format!(
            "an apiserver's etcd client for {} loses its stream quota{}",
            entry.field("client").unwrap_or_default(),
            if entry.field("holder") == Some("lease") { " and its watch" } else { "" }
        ),
        kinds::ETCD_READY if entry.field("stream_limit").is_some() => {
            "etcd starts to limit concurrent calls, which exposes a gRPC client bug".to_owned()
        }
        kinds::ENDPOINTS_UPDATE_FAILED => "Endpoints updates start to fail".to_owned(),
        kinds::POD_MOUNT_FAILED => format!("new pods of {service} cannot mount their volumes"),
        kinds::NAMER_FROZEN => "an exception freezes a proxy's routes".to_owned(),
        kinds::NAMER_FAILED => {
            "new proxies fail to read the Endpoints and have no routes".to_owned()
        }
        kinds::API_REQUEST_FAILED => format!("API requests from {service} fail"),
        kinds::WEBHOOK_FAILED => "the apiservers' webhook calls fail".to_owned(),
        kinds::POD_PENDING => format!("a pod of {service} cannot be scheduled"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phrase_reads_fields_and_never_splits_the_message() {
        let mut entry =
            TimelineEntry { text: "a: b (3.4) c".to_owned(), ..TimelineEntry::default() };
        assert_eq!(phrase(&entry), entry.text);
        entry.fields.insert(meta::SUMMARY.to_owned(), "it ends".to_owned());
        assert_eq!(phrase(&entry), "it ends");
        entry.fields.insert(meta::DETAIL.to_owned(), "no memory".to_owned());
        assert_eq!(phrase(&entry), "it ends (no memory)");
    }
}
