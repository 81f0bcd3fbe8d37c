//! Decides which runs to execute, and executes them in threads, forks or workers.
//!
//! [`builder`] is the public API. A [`plan`] starts from the [`baseline`], which the [`cache`] can keep. [`rounds`]
//! executes its schedules, in [`forks`] where possible, and adds faults on the error paths that they reveal.
//! [`confirmation`] replays a finding on the real control plane. The runs themselves are methods of
//! [`Operator`](crate::operator::Operator).
//!
//! This code runs outside the simulation, so it may use threads, files and the real clock.

pub(crate) mod baseline;
pub(crate) mod builder;
pub(crate) mod cache;
pub(crate) mod confirmation;
pub(crate) mod forks;
pub(crate) mod plan;
pub(crate) mod rounds;
