//! The program `anatomy`, and a reader for its results.
//!
//! [`Outcome::from_json`] reads what `anatomy run --json` of this or an earlier release wrote.

mod cli;

#[doc(hidden)]
pub use cli::main;
pub use harness_scenario::Outcome;
