//! Internal to anatomy, without a stable API: the pure algorithms of the analyses.
//!
//! They evaluate a set of conditions through a function or a trait, and depend on no scenarios, threads
//! or files. Tests compare them with published tables.
//!
//! * [`cutsets`]: minimal cut sets and maximal safe sets of a system
//! * [`fixes`]: the cheapest sets of changes that break every cut set
//! * [`cover`]: covering arrays, and the coverage of a set of rows
//! * [`mod@shrink`]: a minimal subset of faults that still fails
//! * [`splitting`]: the probability of a rare failure
//! * [`stats`]: intervals, tests and survival curves

pub mod cover;
pub mod cutsets;
pub mod fixes;
pub mod shrink;
pub mod splitting;
pub mod stats;
