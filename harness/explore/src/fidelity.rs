//! Compares what clients see of the simulated etcd or Kubernetes with what they see of a real one, over several seeds.
//!
//! The two share no random numbers, so single runs cannot be compared. Each observation has a set of values over the
//! seeds, or a range. The sides agree if the sets are equal, or if the median of each is near the other's range.

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::event_kind::{ETCD_LEADER, JOURNEY_WELL};
use harness_scenario::outcome::{StepOutcome, TimelineEntry, meta};
use harness_scenario::{Outcome, Scenario};

/// How far apart two ranges of elections may be, in seconds: one election timeout.
const ELECTION_MARGIN: f64 = 1.0;
/// The same for the time in which requests fail. A client needs its timeout to leave a member.
const FAILURE_MARGIN: f64 = WIDTH as f64;

/// One observation.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// What is observed.
    pub what: String,
    /// Its values with the simulated program, and with the real one.
    pub sides: [String; 2],
    /// Whether they agree.
    pub agrees: bool,
}

/// The value of an observation in one run.
enum Value {
    Word(String),
    /// Seconds, with the margin.
    Time(f64, f64),
}

/// The place of an observation in the table, and its name.
type Key = (Option<(usize, usize)>, usize, String);

/// Compares runs of the same scenario and seeds.
pub fn compare(scenario: &Scenario, model: &[Outcome], real: &[Outcome]) -> Vec<Row> {
    let mut all: BTreeMap<Key, [Vec<Value>; 2]> = BTreeMap::new();
    for (side, outcomes) in [model, real].into_iter().enumerate() {
        for (key, value) in outcomes.iter().flat_map(|outcome| observe(scenario, outcome)) {
            all.entry(key).or_default()[side].push(value);
        }
    }
    let runs = model.len();
    let row = |((.., what), sides): (Key, [Vec<Value>; 2])| Row {
        what,
        agrees: agree(&sides, runs),
        sides: sides.map(|values| describe(&values, runs)),
    };
    all.into_iter().map(row).collect()
}

fn observe(scenario: &Scenario, outcome: &Outcome) -> Vec<(Key, Value)> {
    let checkers: BTreeSet<&str> =
        outcome.violations.iter().map(|it| it.checker.as_str()).collect();
    let violations =
        if checkers.is_empty() { "none".to_owned() } else { Vec::from_iter(checkers).join(" + ") };
    let mut all = vec![
        ((None, 0, "severity".to_owned()), Value::Word(outcome.severity.name().to_owned())),
        ((None, 1, "violations".to_owned()), Value::Word(violations)),
    ];
    for (n, impact) in crate::runs::summary::impact(outcome, f64::MIN).into_iter().enumerate() {
        let key = (None, 2 + n, format!("{} fail for", impact.journey));
        all.push((key, Value::Time(impact.lost_seconds, FAILURE_MARGIN)));
    }
    for (n, step) in outcome.steps.iter().enumerate().filter(|(_, step)| step.taken) {
        let place =
            scenario.acts.iter().position(|act| act.name == step.act).map(|act| (act, step.index));
        let name = format!("{} {}", scenario.calendar.time(step.due), step.keyword());
        let own = outcome.timeline.iter().filter(|entry| entry.step == Some(n));
        if is_probe(step) {
            let answers: BTreeSet<&str> = own.filter_map(answer).collect();
            all.push(((place, 0, name), Value::Word(Vec::from_iter(answers).join(" + "))));
            continue;
        }
        if let Some(error) = &step.error {
            all.push(((place, 0, name.clone()), Value::Word(format!("fails: {error}"))));
        }
        let later =
            outcome.steps.iter().filter(|it| it.taken && !is_probe(it) && it.due > step.due);
        let until = later.map(|it| it.due).fold(f64::MAX, f64::min);
        let after = |kind: &'static str| {
            let entries = outcome
                .timeline
                .iter()
                .filter(move |it| it.kind == kind && (step.due..until).contains(&it.at));
            entries.map(|it| it.at - step.due)
        };
        let elected = after(ETCD_LEADER).next().map(|time| Value::Time(time, ELECTION_MARGIN));
        all.extend(elected.map(|it| ((place, 1, format!("{name}: a new leader after")), it)));
        let recovered =
            after(JOURNEY_WELL).next_back().map(|time| Value::Time(time, FAILURE_MARGIN));
        all.extend(recovered.map(|it| ((place, 2, format!("{name}: requests succeed after")), it)));
    }
    all
}

fn is_probe(step: &StepOutcome) -> bool {
    ["put", "get", "audit"].contains(&step.keyword())
}

/// Returns what a probe has shown, without the time that it took.
fn answer(entry: &TimelineEntry) -> Option<&str> {
    match entry.field(meta::FAILED) {
        Some("true") => Some("fails"),
        _ => entry.field(meta::DETAIL),
    }
}

fn words(values: &[Value]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for value in values {
        if let Value::Word(word) = value {
            *counts.entry(word.as_str()).or_default() += 1;
        }
    }
    counts
}

/// Returns the least time, the greatest, and the margin.
fn range(values: &[Value]) -> Option<(f64, f64, f64)> {
    let times = values.iter().filter_map(|it| {
        if let Value::Time(time, margin) = it { Some((*time, *time, *margin)) } else { None }
    });
    times.reduce(|(least, most, margin), (time, ..)| (least.min(time), most.max(time), margin))
}

fn median(values: &[Value]) -> f64 {
    let time = |value: &Value| if let Value::Time(time, _) = value { Some(*time) } else { None };
    let mut times = Vec::from_iter(values.iter().filter_map(time));
    times.sort_by(f64::total_cmp);
    times[(times.len() - 1) / 2].midpoint(times[times.len() / 2])
}

fn agree([one, other]: &[Vec<Value>; 2], runs: usize) -> bool {
    let is_near = |values, (least, most, margin): (f64, f64, f64)| {
        (least - margin..=most + margin).contains(&median(values))
    };
    match (range(one), range(other)) {
        (Some(own), Some(theirs)) => is_near(one, theirs) && is_near(other, own),
        // Whether a fault hits the leader is a matter of luck, so a time can be missing on both sides.
        (Some(_), None) | (None, Some(_)) => one.len() < runs && other.len() < runs,
        (None, None) => words(one).keys().eq(words(other).keys()),
    }
}

fn describe(values: &[Value], runs: usize) -> String {
    let share =
        |count: usize| if count < runs { format!(" ({count} of {runs})") } else { String::new() };
    match range(values) {
        _ if values.is_empty() => "never".to_owned(),
        Some((least, most, _)) if most - least < 0.05 => {
            format!("{most:.1} s{}", share(values.len()))
        }
        Some((least, most, _)) => format!("{least:.1} to {most:.1} s{}", share(values.len())),
        None => Vec::from_iter(
            words(values).into_iter().map(|(word, count)| format!("{word}{}", share(count))),
        )
        .join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_agree_by_their_medians_and_words_if_all_are_common() {
        let times = |all: &[f64]| Vec::from_iter(all.iter().map(|it| Value::Time(*it, 1.0)));
        let words =
            |all: &[&str]| Vec::from_iter(all.iter().map(|it| Value::Word((*it).to_owned())));
        for (sides, expected) in [
            ([times(&[1.0, 2.0]), times(&[2.4, 3.5])], true),
            ([times(&[1.0, 2.0]), times(&[2.6, 3.0])], false),
            ([times(&[1.0, 2.0]), times(&[1.0, 50.0])], false),
            ([times(&[1.0, 2.0]), times(&[])], false),
            ([times(&[1.0]), times(&[])], true),
            ([words(&["ok", "total"]), words(&["total", "total"])], false),
            ([words(&["ok", "total"]), words(&["total", "ok"])], true),
            ([words(&["fails"]), words(&[])], false),
            ([words(&["ok", "ok"]), words(&["total", "total"])], false),
        ] {
            let described = sides.each_ref().map(|side| describe(side, 2));
            assert_eq!(agree(&sides, 2), expected, "{described:?}");
        }
        assert_eq!(describe(&words(&["ok", "total", "ok"]), 3), "ok (2 of 3), total (1 of 3)");
        assert_eq!(describe(&times(&[1.0, 2.04]), 3), "1.0 to 2.0 s (2 of 3)");
    }

    #[test]
    fn probe_fails_by_its_field_and_not_by_its_wording() {
        for (failed, detail, expected) in [("true", "timeout", "fails"), ("false", "1 s", "1 s")] {
            let fields = [(meta::FAILED, failed), (meta::DETAIL, detail)];
            let fields = fields.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
            assert_eq!(
                answer(&TimelineEntry { fields, ..TimelineEntry::default() }),
                Some(expected)
            );
        }
    }
}
