//! States at the resolution of one pod, process or request.
//!
//! Links are made between facts, so that a request is tied only to the pod that it went to. The
//! outcome stores the facts merged by kind and subject.

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::outcome::{Reference, State, StateClass, StateKind};

use crate::record::telemetry::SAMPLE_GAP;

/// An index into [`Facts`].
pub type Id = usize;
/// A start and an end, both inclusive.
pub type Period = (f64, f64);
/// The end of a fact that lasts until the run ends.
pub const OPEN: f64 = f64::INFINITY;

#[derive(Clone, Debug)]
pub struct Fact {
    pub kind: StateKind,
    pub subject: String,
    pub start: f64,
    pub end: f64,
    pub count: u64,
    pub detail: String,
    pub machine: String,
    pub process: String,
    /// An index into the recorded pods.
    pub pod: Option<usize>,
    /// For `InForce`, an index into the outcome's steps.
    pub step: Option<usize>,
    pub causes: Vec<Id>,
    /// The step that undid it.
    pub ended_by: Option<Id>,
    /// The state that it is merged into.
    pub state: Option<usize>,
}

impl Fact {
    pub fn new(kind: StateKind, subject: &str, (start, end): Period) -> Self {
        Fact {
            kind,
            subject: subject.to_owned(),
            start,
            end,
            count: 1,
            detail: String::new(),
            machine: String::new(),
            process: String::new(),
            pod: None,
            step: None,
            causes: Vec::new(),
            ended_by: None,
            state: None,
        }
    }

    pub fn on(self, machine: &str) -> Self {
        Fact { machine: machine.to_owned(), ..self }
    }

    pub fn detail(self, detail: &str) -> Self {
        Fact { detail: detail.to_owned(), ..self }
    }

    pub fn after(mut self, causes: impl IntoIterator<Item = Id>) -> Self {
        self.causes.extend(causes);
        self
    }

    pub fn overlaps(&self, (from, to): Period) -> bool {
        self.start <= to && self.end >= from
    }

    pub fn to_state(&self) -> State {
        let end = self.end.is_finite().then_some(self.end);
        let mut state = State::new(self.kind, &self.subject, self.start, end);
        state.count = self.count;
        state.set_detail(&self.detail);
        state
    }
}

#[derive(Default)]
pub struct Facts {
    pub all: Vec<Fact>,
    /// The fact of each failed request, in the order of the recorded ones.
    pub requests: Vec<Id>,
    /// The fact of each write by a real program, in the order of the recorded ones.
    pub program_writes: Vec<Id>,
    by_kind: BTreeMap<StateKind, Vec<Id>>,
}

impl std::ops::Index<Id> for Facts {
    type Output = Fact;

    fn index(&self, id: Id) -> &Fact {
        &self.all[id]
    }
}

impl Facts {
    pub fn add(&mut self, fact: Fact) -> Id {
        self.by_kind.entry(fact.kind).or_default().push(self.all.len());
        self.all.push(fact);
        self.all.len() - 1
    }

    /// Adds a sample of a state, or extends the fact that was last sampled at most `gap` ago.
    pub fn sample(&mut self, fact: Fact, gap: f64) -> Id {
        let is_same = |it: &Fact| {
            (&it.subject, &it.machine, it.pod) == (&fact.subject, &fact.machine, fact.pod)
        };
        let Some(id) = self.find(&[fact.kind], (fact.start - gap, fact.end), is_same).pop() else {
            return self.add(fact);
        };
        let known = &mut self.all[id];
        (known.end, known.count) = (known.end.max(fact.end), known.count + 1);
        id
    }

    /// Returns the wanted facts of these kinds that hold within a period, in the order of addition.
    pub fn find(
        &self,
        kinds: &[StateKind],
        period: Period,
        is_wanted: impl Fn(&Fact) -> bool,
    ) -> Vec<Id> {
        let all = kinds.iter().filter_map(|kind| self.by_kind.get(kind)).flatten().copied();
        let mut found =
            Vec::from_iter(all.filter(|id| self[*id].overlaps(period) && is_wanted(&self[*id])));
        found.sort_unstable();
        found
    }

    /// As [`Facts::find`], for one subject.
    pub fn of(&self, kinds: &[StateKind], subject: &str, period: Period) -> Vec<Id> {
        self.find(kinds, period, |it| it.subject == subject)
    }

    /// Returns a fact with all its direct and indirect causes that began by `time`.
    pub fn ancestry(&self, id: Id, time: f64) -> BTreeSet<Id> {
        let (mut seen, mut open) = (BTreeSet::from([id]), vec![id]);
        while let Some(next) = open.pop() {
            let causes = self[next].causes.iter().copied();
            open.extend(causes.filter(|it| self[*it].start <= time && seen.insert(*it)));
        }
        seen
    }

    /// Merges the facts into states, without those that ended before `start`.
    pub fn merge(&mut self, start: f64) -> Vec<State> {
        let mut order = Vec::from_iter((0..self.all.len()).filter(|id| self[*id].end >= start));
        order.sort_by(|one, other| self[*one].start.total_cmp(&self[*other].start));
        let (mut states, mut last) = (Vec::<State>::new(), BTreeMap::<_, usize>::new());
        for id in order {
            let fact = &mut self.all[id];
            let key = (fact.kind, fact.subject.clone(), fact.step);
            let is_request = fact.kind.class() == StateClass::Symptom;
            let is_event = fact.start == fact.end && !is_request;
            let gap = if is_event || is_request { SAMPLE_GAP } else { 0.0 };
            let known = last.get(&key).filter(|n| states[**n].overlaps(fact.start - gap, OPEN));
            fact.state = Some(known.copied().unwrap_or(states.len()));
            if let Some(state) = known.map(|n| &mut states[*n]) {
                state.count += fact.count;
                if !is_event {
                    state.end = state.end.map(|end| end.max(fact.end)).filter(|it| it.is_finite());
                }
            } else {
                last.insert(key, states.len());
                states.push(fact.to_state());
            }
        }
        for (n, fact) in self.all.iter().filter_map(|it| Some((it.state?, it))) {
            for cause in fact.causes.iter().map(|id| &self[*id]).chain([fact]) {
                let state = cause.state.filter(|it| *it != n).map(Reference::State);
                let (reference, known) =
                    (cause.step.map(Reference::Step).or(state), &mut states[n].references);
                known.extend(reference.filter(|it| !known.contains(it)));
            }
        }
        states
    }
}

/// Returns the only distinct candidate. Of several, the records do not say which one it was.
pub fn sole<T: PartialEq>(candidates: impl IntoIterator<Item = T>) -> Option<T> {
    let mut all = candidates.into_iter();
    let first = all.next()?;
    all.all(|it| it == first).then_some(first)
}

/// Chains lookups, of which the first with a result counts.
pub trait Otherwise {
    fn otherwise(self, next: impl FnOnce() -> Vec<Id>) -> Vec<Id>;
}

impl Otherwise for Vec<Id> {
    fn otherwise(self, next: impl FnOnce() -> Vec<Id>) -> Vec<Id> {
        if self.is_empty() { next() } else { self }
    }
}

/// Returns the periods for which a series of timed values keeps the same `Some`.
pub fn spans<T: PartialEq>(series: impl IntoIterator<Item = (f64, Option<T>)>) -> Vec<(T, Period)> {
    let mut all: Vec<(T, Period)> = Vec::new();
    for (at, value) in series {
        match all.last_mut().filter(|(_, period)| period.1 == OPEN) {
            Some((known, _)) if Some(&*known) == value.as_ref() => continue,
            Some((_, period)) => period.1 = at,
            None => {}
        }
        all.extend(value.map(|it| (it, (at, OPEN))));
    }
    all
}
