//! Half-open key ranges with etcd's two special range ends.

use std::ops::Bound;

use bytes::Bytes;

/// The key or key range of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys {
    start: Bytes,
    end: End,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum End {
    /// Exactly one key.
    Single,
    /// All keys from the start on.
    Open,
    /// All keys from the start to this one, exclusive.
    Before(Bytes),
}

impl Keys {
    /// Converts `key` and `range_end` of a request: an empty end means one key, `"\0"` means no
    /// end.
    pub fn new(key: Bytes, range_end: Bytes) -> Self {
        let end = match &range_end[..] {
            [] => End::Single,
            [0] => End::Open,
            _ => End::Before(range_end),
        };
        Keys { start: key, end }
    }

    /// Returns the range with one key.
    pub fn single(key: Bytes) -> Self {
        Keys { start: key, end: End::Single }
    }

    /// Returns the first key of the range.
    pub fn start(&self) -> &Bytes {
        &self.start
    }

    /// Whether it is exactly one key.
    pub fn is_single(&self) -> bool {
        self.end == End::Single
    }

    /// Returns a prefix of all keys in the range.
    pub(crate) fn common_prefix(&self) -> Bytes {
        let length = match &self.end {
            End::Single => self.start.len(),
            End::Open => 0,
            End::Before(end) => self.start.iter().zip(end).take_while(|(a, b)| a == b).count(),
        };
        self.start.slice(..length)
    }

    /// Returns the size of both ends.
    pub(crate) fn bytes(&self) -> usize {
        self.start.len() + if let End::Before(end) = &self.end { end.len() } else { 0 }
    }

    /// Whether `key` is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        match &self.end {
            End::Single => key == self.start,
            End::Open => key >= &self.start[..],
            End::Before(end) => key >= &self.start[..] && key < &end[..],
        }
    }

    /// Returns the bounds for `BTreeMap::range`, or `None` if the range is empty.
    pub fn bounds(&self) -> Option<(Bound<Bytes>, Bound<Bytes>)> {
        let start = Bound::Included(self.start.clone());
        match &self.end {
            End::Single => Some((start.clone(), start)),
            End::Open => Some((start, Bound::Unbounded)),
            End::Before(_) if self.is_empty() => None,
            End::Before(end) => Some((start, Bound::Excluded(end.clone()))),
        }
    }

    fn is_empty(&self) -> bool {
        matches!(&self.end, End::Before(end) if *end <= self.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(start: &'static str, end: &'static str) -> Keys {
        Keys::new(Bytes::from_static(start.as_bytes()), Bytes::from_static(end.as_bytes()))
    }

    #[test]
    fn empty_range_end_means_one_key_and_zero_end_is_unbounded() {
        assert!(keys("a", "").contains(b"a") && !keys("a", "").contains(b"aa"));
        assert!(keys("b", "\0").contains(b"z") && !keys("b", "\0").contains(b"a"));
        assert!(keys("a", "b").contains(b"az") && !keys("a", "b").contains(b"b"));
        assert!(keys("b", "a").bounds().is_none());
    }
}
