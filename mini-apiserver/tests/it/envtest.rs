//! Tests: envtest.
