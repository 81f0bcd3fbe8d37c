//! What the recorded states of a run say about the failed requests of an outage.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The states that made the requests of an outage fail, the steps behind them, and their end.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Account {
    /// The start of the outage.
    pub start: i64,
    /// Its first journey.
    pub journey: String,
    /// Whether the same requests failed before the first act.
    pub is_from_warm_up: bool,
    /// The ways in which many of its requests failed, the earliest first.
    pub chains: Vec<Chain>,
    /// The ends of the linked states that held until the outage ended.
    pub end: Vec<Link>,
    /// The service that failed because a fault hit its only pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub single_pod: Option<String>,
}

/// Steps and states, that have led to failed requests, in order of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Chain {
    /// The steps and the states.
    pub links: Vec<Link>,
    /// The pairs of a cause and its effect, as indexes of `links`. A link without an effect leads to the failed requests.
    pub arrows: Vec<(usize, usize)>,
    /// The share of the failed requests that it explains, estimated from a sample.
    pub share: f64,
    /// Whether a link is a guess. Only releases up to 0.3.0 stored such chains.
    pub is_inferred: bool,
}

/// A step, or the beginning or the end of a state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Link {
    /// The time in seconds from the scenario's zero.
    pub at: f64,
    /// The kind of its event, or the name of a state, such as `no-pod`.
    pub kind: String,
    /// A clause for readers; empty if that of `entry` says it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The entry of the timeline that reports it, or the first one of its series.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entry: Option<usize>,
    /// The step that acts or ends: an index of the steps of the outcome.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<usize>,
    /// The state that begins or ends: an index into the outcome's states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<usize>,
    /// For the end of a state, the step that removed a cause with which the state could not end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<usize>,
}

impl Chain {
    /// Returns the pairs of entries of the timeline of which the first has led to the second, directly or through states
    /// that have no entry.
    pub fn entry_arrows(&self) -> Vec<(usize, usize)> {
        let entry = |n: usize| self.links.get(n)?.entry;
        let mut all = Vec::new();
        for (start, from) in (0..self.links.len()).filter_map(|n| Some((n, entry(n)?))) {
            let (mut seen, mut open) = (BTreeSet::new(), vec![start]);
            while let Some(cause) = open.pop() {
                for (_, effect) in
                    self.arrows.iter().filter(|it| it.0 == cause && seen.insert(it.1))
                {
                    match entry(*effect) {
                        // An entry can stand for a series that began before this cause.
                        Some(to) => all.extend((from < to).then_some((from, to))),
                        None => open.push(*effect),
                    }
                }
            }
        }
        all
    }
}

impl Link {
    /// Whether it is the action of a step.
    pub fn is_action(&self) -> bool {
        self.step.is_some() && self.entry.is_some()
    }

    /// Whether both say the same, at any time.
    pub fn is_like(&self, other: &Link) -> bool {
        (&self.kind, &self.text, self.step) == (&other.kind, &other.text, other.step)
            && self.state == other.state
            && (self.step.is_some() || self.state.is_some() || self.entry == other.entry)
    }
}
