//! Correct operators whose runs differ from each other. A general check that is too strict accuses them.

pub mod children;
pub mod replicas;
pub mod timers;
pub mod values;
