//! Exports runs to the formats of other tools.
//!
//! | format | read by |
//! |---|---|
//! | [`chrome()`]: Trace Event Format, JSON | `chrome://tracing`, Perfetto, Speedscope |
//! | [`perfetto()`]: Perfetto's protobuf | ui.perfetto.dev, `trace_processor` |
//! | [`journal()`]: Chaos Toolkit's journal, JSON | `chaos report` |
//! | [`experiment()`]: the experiment of that journal, JSON | `chaos validate`, `chaos run` |

mod chrome;
mod journal;
mod perfetto;
mod probe;
#[cfg(test)]
mod tests;
mod tracks;

pub use chrome::trace as chrome;
pub use journal::{experiment, journal};
pub use perfetto::{mark as perfetto_mark, trace as perfetto};
pub use probe::Period;

use harness_scenario::outcome::Event;
use harness_scenario::{Outcome, Scenario};

/// A run to export.
pub struct Run<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// The outcome.
    pub outcome: &'a Outcome,
    /// All events, in order.
    pub events: &'a [Event],
}
