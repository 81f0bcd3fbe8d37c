//! What the cache needs from a test.

/// A test with a cache.
pub(crate) trait Subject {
    fn identity(&self) -> String;
    fn has_exact_digest(&self) -> bool;
}

impl Subject for crate::operator::Operator {
    fn identity(&self) -> String {
        Self::identity(self)
    }

    fn has_exact_digest(&self) -> bool {
        Self::has_exact_digest(self)
    }
}
