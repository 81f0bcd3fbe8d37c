//! Tests: pods.
