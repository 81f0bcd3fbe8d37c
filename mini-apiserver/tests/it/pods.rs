//! Tests of the scheduler and the kubelet of 1.35.

mod cluster;
mod failures;
mod kubelet;
mod scheduler;
