//! The sequential specification of etcd: a map and transactions on it.
//!
//! Every request is a transaction; a plain put is one without comparisons. The specification has no
//! revisions, because the search must accept any order that explains the answers. The checker
//! [`revisions`](crate::revisions) compares etcd's own order.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;

use bytes::Bytes;

/// The keys of a read or a deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Keys {
    /// One key.
    One(Bytes),
    /// All keys from the first up to but excluding the second.
    Range(Bytes, Bytes),
}

impl Keys {
    /// Whether `key` is among them.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Keys::One(one) => one == key,
            Keys::Range(from, to) => from <= key && key < to.as_ref(),
        }
    }

    pub(super) fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        match self {
            Keys::One(key) => (Bound::Included(key), Bound::Included(key)),
            // As in etcd, a range that ends before it begins is empty.
            Keys::Range(from, to) if from >= to => (Bound::Included(from), Bound::Excluded(from)),
            Keys::Range(from, to) => (Bound::Included(from), Bound::Excluded(to)),
        }
    }
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Writes a value to a key.
    Put(Bytes, Bytes),
    /// Deletes keys.
    Delete(Keys),
    /// Reads keys.
    Get(Keys),
}

/// A condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Compare {
    /// Whether the key exists and has this value.
    Value(Bytes, Bytes),
    /// Whether the key exists (`true`) or not (`false`).
    Exists(Bytes, bool),
}

impl Compare {
    fn key(&self) -> &Bytes {
        match self {
            Compare::Value(key, _) | Compare::Exists(key, _) => key,
        }
    }

    fn holds(&self, state: &State) -> bool {
        match self {
            Compare::Value(key, value) => state.get(key) == Some(value),
            Compare::Exists(key, there) => state.contains_key(key) == *there,
        }
    }
}

/// A transaction: executes `success` if every comparison holds, else `failure`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// The comparisons.
    pub compare: Vec<Compare>,
    /// The steps if every comparison holds.
    pub success: Vec<Step>,
    /// The steps otherwise.
    pub failure: Vec<Step>,
}

impl From<Step> for Request {
    fn from(step: Step) -> Self {
        Request { success: vec![step], ..Request::default() }
    }
}

/// The answer of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The value was written.
    Put,
    /// The number of deleted keys.
    Deleted(u64),
    /// The pairs in the order of their keys.
    Got(Vec<(Bytes, Bytes)>),
}

/// The answer of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Whether every comparison held.
    pub succeeded: bool,
    /// One reply for each executed step.
    pub replies: Vec<Reply>,
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        Answer { succeeded: true, replies: vec![reply] }
    }
}

/// The contents of the store.
pub type State = BTreeMap<Bytes, Bytes>;

impl Request {
    /// Executes the request and returns the new state, or `None` if the request cannot give
    /// `answer` in this state. Without `answer`, every answer is possible.
    pub fn step<'a>(&self, state: &'a State, answer: Option<&Answer>) -> Option<Cow<'a, State>> {
        let succeeded = self.compare.iter().all(|compare| compare.holds(state));
        let steps = if succeeded { &self.success } else { &self.failure };
        if answer.is_some_and(|a| a.succeeded != succeeded || a.replies.len() != steps.len()) {
            return None;
        }
        let mut state = Cow::Borrowed(state);
        for (n, step) in steps.iter().enumerate() {
            let expected = answer.map(|answer| &answer.replies[n]);
            let possible = match step {
                Step::Put(key, value) => {
                    if state.get(key) != Some(value) {
                        state.to_mut().insert(key.clone(), value.clone());
                    }
                    expected.is_none_or(|reply| *reply == Reply::Put)
                }
                Step::Delete(keys) => {
                    let gone: Vec<Bytes> =
                        state.range::<[u8], _>(keys.bounds()).map(|(key, _)| key.clone()).collect();
                    gone.iter().for_each(|key| drop(state.to_mut().remove(key)));
                    expected.is_none_or(|reply| *reply == Reply::Deleted(gone.len() as u64))
                }
                Step::Get(keys) => match expected {
                    None => true,
                    Some(Reply::Got(pairs)) => {
                        let there = state.range::<[u8], _>(keys.bounds());
                        there.eq(pairs.iter().map(|(key, value)| (key, value)))
                    }
                    Some(_) => false,
                },
            };
            if !possible {
                return None;
            }
        }
        Some(state)
    }

    /// Whether a request with this answer certainly changed nothing.
    pub fn had_no_effect(&self, answer: Option<&Answer>) -> bool {
        let reads = |steps: &[Step]| steps.iter().all(|step| matches!(step, Step::Get(_)));
        let Some(answer) = answer else { return reads(&self.success) && reads(&self.failure) };
        let steps = if answer.succeeded { &self.success } else { &self.failure };
        let changed = |(step, reply): (&Step, &Reply)| match step {
            Step::Get(_) => false,
            Step::Delete(_) => *reply != Reply::Deleted(0),
            Step::Put(..) => true,
        };
        !steps.iter().zip(&answer.replies).any(changed)
    }

    /// Whether the request has the same effect and answer in every state.
    pub(crate) fn ignores_state(&self, answer: Option<&Answer>) -> bool {
        let ignores = |step: &Step| match step {
            Step::Put(..) => true,
            Step::Delete(_) => answer.is_none(),
            Step::Get(_) => false,
        };
        self.compare.is_empty() && self.success.iter().all(ignores)
    }

    /// Whether the request touches a single key.
    pub(crate) fn is_single_key(&self) -> bool {
        let mut named = self.named();
        let first = named.next();
        self.ranges().next().is_none() && named.all(|key| Some(key) == first)
    }

    /// Returns how many pairs of the answer differ from the state. The search first tries the
    /// transitions that lead closer to a state that explains the answer.
    pub(crate) fn distance(&self, state: &State, answer: &Answer) -> usize {
        let pairs = answer.replies.iter().filter_map(|reply| match reply {
            Reply::Got(pairs) => Some(pairs),
            _ => None,
        });
        pairs.flatten().filter(|(key, value)| state.get(key) != Some(value)).count()
    }

    /// Returns the pairs that the request can write.
    pub(crate) fn puts(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.success.iter().chain(&self.failure).filter_map(|step| match step {
            Step::Put(key, value) => Some((key, value)),
            Step::Delete(_) | Step::Get(_) => None,
        })
    }

    /// Returns the single keys that the request can delete.
    pub fn deletes(&self) -> impl Iterator<Item = &Bytes> {
        self.success.iter().chain(&self.failure).filter_map(|step| match step {
            Step::Delete(Keys::One(key)) => Some(key),
            _ => None,
        })
    }

    /// Whether both requests touch a common key.
    pub(crate) fn shares_key_with(&self, other: &Request) -> bool {
        let touches = |request: &Request, key: &Bytes| {
            request.named().any(|named| named == key)
                || request.ranges().any(|range| range.contains(key))
        };
        self.named().any(|key| touches(other, key))
            || other.named().any(|key| touches(self, key))
            || (self.ranges().next().is_some() && other.ranges().next().is_some())
    }

    /// Whether the answer can depend on `key` having `value`, or on its absence if `value` is
    /// `None`.
    pub(crate) fn may_require(
        &self,
        answer: Option<&Answer>,
        key: &Bytes,
        value: Option<&Bytes>,
    ) -> bool {
        if self.compare.iter().any(|compare| compare.key() == key) {
            return true;
        }
        let steps = self.success.iter().chain(&self.failure);
        let mut reads = steps.filter_map(|step| match step {
            Step::Get(keys) | Step::Delete(keys) => Some(keys),
            Step::Put(..) => None,
        });
        if !reads.any(|keys| keys.contains(key)) {
            return false;
        }
        let is_read = |reply: &Reply| matches!(reply, Reply::Got(_));
        match answer {
            Some(answer) if answer.replies.iter().all(is_read) => {
                answer.replies.iter().any(|reply| match reply {
                    Reply::Got(pairs) => {
                        let found = pairs.iter().find(|(other, _)| other == key);
                        found.map(|(_, found)| found) == value
                    }
                    Reply::Put | Reply::Deleted(_) => false,
                })
            }
            _ => true,
        }
    }

    /// Returns the keys that the request names, without those in ranges.
    pub fn named(&self) -> impl Iterator<Item = &Bytes> {
        let one = |step| match step {
            &Step::Put(ref key, _)
            | &Step::Delete(Keys::One(ref key))
            | &Step::Get(Keys::One(ref key)) => Some(key),
            &Step::Delete(_) | &Step::Get(_) => None,
        };
        let steps = self.success.iter().chain(&self.failure);
        self.compare.iter().map(Compare::key).chain(steps.filter_map(one))
    }

    /// Returns the ranges that the request names.
    pub fn ranges(&self) -> impl Iterator<Item = &Keys> {
        self.success.iter().chain(&self.failure).filter_map(|step| match step {
            Step::Delete(keys @ Keys::Range(..)) | Step::Get(keys @ Keys::Range(..)) => Some(keys),
            _ => None,
        })
    }
}

/// Returns bytes as text.
fn text(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Keys::One(key) => f.write_str(&text(key)),
            Keys::Range(from, to) => write!(f, "{}..{}", text(from), text(to)),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Put(key, value) => write!(f, "put {}={}", text(key), text(value)),
            Step::Delete(keys) => write!(f, "delete {keys}"),
            Step::Get(keys) => write!(f, "get {keys}"),
        }
    }
}

impl fmt::Display for Compare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Compare::Value(key, value) => write!(f, "{} is {}", text(key), text(value)),
            Compare::Exists(key, true) => write!(f, "{} exists", text(key)),
            Compare::Exists(key, false) => write!(f, "{} does not exist", text(key)),
        }
    }
}

fn joined<T: fmt::Display>(parts: &[T]) -> String {
    parts.iter().map(T::to_string).collect::<Vec<_>>().join(", ")
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.compare.is_empty() {
            return f.write_str(&joined(&self.success));
        }
        write!(f, "if {} then {}", joined(&self.compare), joined(&self.success))?;
        if self.failure.is_empty() { Ok(()) } else { write!(f, " else {}", joined(&self.failure)) }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reply = |reply: &Reply| match reply {
            Reply::Put => "ok".to_owned(),
            Reply::Deleted(n) => format!("{n} deleted"),
            Reply::Got(pairs) if pairs.is_empty() => "nothing".to_owned(),
            Reply::Got(pairs) => {
                let pair = |(key, value): &(Bytes, Bytes)| format!("{}={}", text(key), text(value));
                pairs.iter().map(pair).collect::<Vec<_>>().join(" ")
            }
        };
        let failed = (!self.succeeded).then(|| "comparison failed".to_owned());
        let parts: Vec<String> = failed.into_iter().chain(self.replies.iter().map(reply)).collect();
        f.write_str(&parts.join(", "))
    }
}
