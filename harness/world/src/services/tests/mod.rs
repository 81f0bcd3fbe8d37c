//! Tests of the bank without Kubernetes.

mod alerts;
mod books;
mod payments;
mod support;
