//! Checks every read of a grow-only set, like Jepsen's `set-full`.
//!
//! An element is *known* once its add is acknowledged or a read returns it. It is lost if the last read began after
//! that and lacks it. Unlike Jepsen, this also reports elements whose add had failed or had not begun.
//!
//! Times are positions in the order of all calls and responses.

use std::collections::BTreeMap;

/// The name in [`crate::Violation::checker`].
pub const NAME: &str = "set";

/// The call and response times of a successful operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The time of the call.
    pub called: u64,
    /// The time of the response.
    pub returned: u64,
}

/// The result of an add.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addition {
    /// It had no effect.
    Failed,
    /// It may have taken effect.
    Unknown,
    /// It was acknowledged at this time.
    Acknowledged(u64),
}

/// The operations on one set, which can be recorded in any order.
pub struct Set<E> {
    indices: BTreeMap<E, u32>,
    elements: Vec<Element>,
    /// Each read with the sorted indices of its elements.
    reads: Vec<(Span, Vec<u32>)>,
}

/// The time of something that did not happen.
const NEVER: u64 = u64::MAX;

struct Element {
    /// The first call of an add that did not fail.
    possible: u64,
    /// The add that was acknowledged first, or else any add.
    added: Span,
    /// The read that returned it first.
    seen: Span,
    /// The call of the last read that returned it.
    last_seen: u64,
}

impl Element {
    fn known(&self) -> u64 {
        self.added.returned.min(self.seen.returned)
    }
}

/// An element that breaks a rule, with the call times of the operations that show it.
pub type Anomaly<E> = (E, Vec<u64>);

/// The result of a check. Elements are listed in the order in which they were recorded.
#[derive(Debug)]
pub struct Report<E> {
    /// The number of elements that were acknowledged before the last read began.
    pub acknowledged: usize,
    /// The lost elements among them.
    pub lost: Vec<Anomaly<E>>,
    /// The lost elements that were known only from a read.
    pub vanished: Vec<Anomaly<E>>,
    /// The elements that a read returned although no add could have taken effect.
    pub unexpected: Vec<Anomaly<E>>,
    /// The number of reads that lack a known element which came back later.
    pub stale_reads: usize,
    /// The call of the first read that shows a lost, a vanished and an unexpected element.
    pub first_reads: [u64; 3],
}

impl<E> Default for Set<E> {
    fn default() -> Self {
        Set { indices: BTreeMap::new(), elements: Vec::new(), reads: Vec::new() }
    }
}

impl<E: Ord> Set<E> {
    fn entry(&mut self, element: E) -> (u32, &mut Element) {
        let index = *self.indices.entry(element).or_insert_with(|| {
            let never = Span { called: NEVER, returned: NEVER };
            self.elements.push(Element {
                possible: NEVER,
                added: never,
                seen: never,
                last_seen: 0,
            });
            self.elements.len() as u32 - 1
        });
        (index, &mut self.elements[index as usize])
    }

    /// Records an add.
    pub fn add(&mut self, element: E, called: u64, result: Addition) {
        let (_, element) = self.entry(element);
        if result != Addition::Failed {
            element.possible = element.possible.min(called);
        }
        let returned = if let Addition::Acknowledged(at) = result { at } else { NEVER };
        if returned <= element.added.returned {
            element.added = Span { called, returned };
        }
    }

    /// Records a successful read.
    pub fn read(&mut self, span: Span, elements: impl IntoIterator<Item = E>) {
        let mut indices = Vec::new();
        for element in elements {
            let (index, element) = self.entry(element);
            if span.returned < element.seen.returned {
                element.seen = span;
            }
            element.last_seen = element.last_seen.max(span.called);
            indices.push(index);
        }
        indices.sort_unstable();
        indices.dedup();
        self.reads.push((span, indices));
    }

    /// Checks the reads. Returns `None` if there are none.
    pub fn check(self) -> Option<Report<E>> {
        let (last, present) = self.reads.iter().max_by_key(|(span, _)| span.called)?;
        let is_acknowledged = |it: &Element| it.added.returned < last.called;
        let acknowledged = self.elements.iter().filter(|it| is_acknowledged(it)).count();
        let stale_reads = self.count_stale_reads(present);
        let mut lists: [Vec<(u32, Anomaly<E>)>; 3] = Default::default();
        let mut since = [NEVER; 3];
        for (name, index) in self.indices {
            let (element, [lost, vanished, unexpected]) =
                (&self.elements[index as usize], [0, 1, 2]);
            let is_lost = element.known() < last.called && present.binary_search(&index).is_err();
            let (add, read) = (element.added.called, element.seen.called);
            let (list, mut calls) = if is_lost && is_acknowledged(element) {
                (lost, vec![add, last.called])
            } else if element.seen.returned < element.possible {
                (unexpected, vec![add, read])
            } else if is_lost {
                (vanished, vec![add, read, last.called])
            } else {
                continue;
            };
            calls.retain(|call| *call != NEVER);
            lists[list].push((index, (name, calls)));
            let missing = element.known().max(element.last_seen) + 1;
            since[list] = since[list].min(if list == unexpected { read } else { missing });
        }
        let [lost, vanished, unexpected] =
            lists.map(|list| BTreeMap::from_iter(list).into_values().collect());
        let calls = self.reads.iter().map(|(span, _)| span.called);
        let first_reads =
            since.map(|since| calls.clone().filter(|it| *it >= since).min().unwrap_or(last.called));
        Some(Report { acknowledged, lost, vanished, unexpected, stale_reads, first_reads })
    }

    /// Compares counts, so that the time is linear in the size of the reads.
    fn count_stale_reads(&self, survivors: &[u32]) -> usize {
        let mut known = vec![NEVER; self.elements.len()];
        for index in survivors {
            known[*index as usize] = self.elements[*index as usize].known();
        }
        let mut sorted = known.clone();
        sorted.sort_unstable();
        let is_stale = |(span, indices): &&(Span, Vec<u32>)| {
            let returned = indices.iter().filter(|it| known[**it as usize] < span.called).count();
            returned < sorted.partition_point(|at| *at < span.called)
        };
        self.reads.iter().filter(is_stale).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lost, vanished and unexpected elements, and the number of stale reads.
    fn check(reads: &[(u64, u64, &str)]) -> ([String; 3], usize) {
        let mut set = Set::default();
        set.add('a', 10, Addition::Failed);
        set.add('a', 11, Addition::Acknowledged(15));
        set.add('u', 16, Addition::Unknown);
        set.add('f', 17, Addition::Failed);
        for &(called, returned, elements) in reads {
            set.read(Span { called, returned }, elements.chars());
        }
        let report = set.check().expect("a read");
        let lists = [report.lost, report.vanished, report.unexpected];
        (lists.map(|list| list.iter().map(|it| it.0).collect()), report.stale_reads)
    }

    #[test]
    fn every_read_is_checked() {
        for (reads, expected, stale) in [
            (&[(20, 21, "a")][..], ["", "", ""], 0),
            (&[(20, 21, "uaa")], ["", "", ""], 0),
            (&[(14, 21, "")], ["", "", ""], 0),
            (&[(20, 21, "xf")], ["a", "", "fx"], 0),
            (&[(20, 21, "au"), (22, 23, "a")], ["", "u", ""], 0),
            // The reads overlap, so the second can have come first.
            (&[(20, 23, "au"), (21, 22, "a")], ["", "", ""], 0),
            (&[(20, 21, "uu"), (22, 23, "a"), (24, 25, "au")], ["", "", ""], 2),
            (&[(20, 21, "af"), (22, 23, "a")], ["", "", "f"], 0),
            (&[(1, 2, "a"), (22, 23, "a")], ["", "", "a"], 0),
            (&[(1, 12, "a"), (22, 23, "a")], ["", "", ""], 0),
        ] {
            assert_eq!(check(reads), (expected.map(str::to_owned), stale), "{reads:?}");
        }
    }
}
