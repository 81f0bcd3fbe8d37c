//! Recovers typed data from the messages of releases up to 0.3.0.
//!
//! This is the only module that parses our own messages. Its patterns are what those releases
//! wrote, so do not update them when you reword a message.

use super::{
    Classification, DowntimeKind, DowntimeReason, FailureReason, FaultRecord, Outcome,
    TimelineEntry, meta,
};

/// Adds the classification and the `meta.*` fields to an outcome that was stored without them.
pub fn upgrade(mut outcome: Outcome) -> Outcome {
    if outcome.classification.is_some() {
        return outcome;
    }
    for entry in outcome.timeline.iter_mut().chain(&mut outcome.causal_chain) {
        add_meta_fields(entry, &outcome.faults);
    }
    let is_nxdomain = |n: &usize| {
        let failure = &outcome.failures[*n].failure;
        failure.reason == FailureReason::NoName && failure.detail.ends_with("NXDOMAIN")
    };
    outcome.classification = Some(Classification {
        downtimes: outcome.downtimes.iter().map(|it| downtime_kind(&it.why)).collect(),
        nxdomain_failures: (0..outcome.failures.len()).filter(is_nxdomain).collect(),
        ..Classification::default()
    });
    outcome
}

fn downtime_kind(why: &str) -> DowntimeKind {
    let interrupted = why.strip_suffix(" with breaks");
    let reason = match interrupted.unwrap_or(why) {
        "etcd has no quorum" => DowntimeReason::NoQuorum,
        "no apiserver runs" => DowntimeReason::NoApiserver,
        "the load balancer reaches no apiserver" => DowntimeReason::ApiserversUnreachable,
        "no write of an apiserver reaches etcd" => DowntimeReason::NoWrites,
        _ => DowntimeReason::Unknown,
    };
    DowntimeKind { reason, has_breaks: interrupted.is_some() }
}

fn add_meta_fields(entry: &mut TimelineEntry, faults: &[FaultRecord]) {
    let mut set = |name: &str, value: &str| {
        entry.fields.insert(name.to_owned(), value.to_owned());
    };
    let mut message = entry.text.as_str();
    if let Some((start, remark)) = message.rsplit_once(" (") {
        let series = remark.trim_end_matches(')').split_once(" such reports until ");
        if let Some((count, end)) = series {
            set(meta::SERIES_COUNT, count);
            set(meta::SERIES_END, end);
        }
        if series.is_some() || remark.contains("×)") || remark.ends_with(" are not shown)") {
            message = start;
            set(meta::SUMMARY, message);
        }
    }
    if let Some((summary, detail)) = message.split_once(": ") {
        set(meta::SUMMARY, summary);
        set(meta::DETAIL, detail);
        if matches!(entry.kind.as_str(), "step.put" | "step.get") {
            set(meta::FAILED, &detail.ends_with(" s").to_string());
        }
    }
    if let Some(program) = entry.actor.strip_suffix(&format!(" on {}", entry.machine)) {
        set(meta::PROGRAM, program);
    }
    let own = faults.iter().filter(|it| !it.step.is_empty() && it.step == entry.text);
    let ids = Vec::from_iter(own.map(|it| it.id.as_str()));
    if !ids.is_empty() {
        set(meta::FAULTS, &ids.join(" "));
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Failure, FailureSeries, fixtures};
    use super::*;

    #[test]
    fn old_messages_are_split_into_their_parts() {
        for (text, summary, detail) in [
            ("a ends: b: c (2 such reports until 14:01:11)", "a ends", Some("b: c")),
            ("GET pods refused (3×): 4 reads", "GET pods refused", None),
            ("w: fails (38 changes are not shown)", "w", Some("fails")),
            ("etcd member a (3.4) serves clients", "etcd member a (3.4) serves clients", None),
            ("", "", None),
        ] {
            let mut entry = TimelineEntry { text: text.to_owned(), ..TimelineEntry::default() };
            add_meta_fields(&mut entry, &[]);
            assert_eq!((entry.summary(), entry.field(meta::DETAIL)), (summary, detail));
        }
    }

    #[test]
    fn old_probe_failed_if_it_states_a_duration() {
        for (result, failed) in [("done", "false"), ("no answer for 10 s", "true")] {
            let (kind, text) = ("step.put".to_owned(), format!("sends a put to etcd-1: {result}"));
            let mut entry = TimelineEntry { kind, text, ..TimelineEntry::default() };
            add_meta_fields(&mut entry, &[]);
            assert_eq!(entry.field(meta::FAILED), Some(failed));
        }
    }

    #[test]
    fn old_downtimes_get_their_reasons() {
        assert_eq!(downtime_kind("no apiserver runs"), DowntimeKind::NO_APISERVER);
        let kind = downtime_kind("etcd has no quorum with breaks");
        assert_eq!((kind.reason, kind.has_breaks), (DowntimeReason::NoQuorum, true));
        assert_eq!(downtime_kind("other").reason, DowntimeReason::Unknown);
    }

    #[test]
    fn only_unclassified_outcomes_are_parsed() {
        let series = |detail: &str| FailureSeries {
            journey: "pay".to_owned(),
            failure: Failure::at("edge", FailureReason::NoName, detail),
            machines: [].into(),
            latency: 1.0,
            buckets: Vec::new(),
        };
        let mut outcome = fixtures::outcome(&fixtures::request());
        outcome.failures =
            ["cannot resolve a: SERVFAIL", "cannot resolve a: NXDOMAIN"].map(series).into();
        assert_eq!(upgrade(outcome.clone()), outcome);
        let old = upgrade(Outcome { classification: None, ..outcome });
        assert_eq!([0, 1].map(|n| old.is_nxdomain(n)), [false, true]);
    }
}
