//! What a test generates and records: its inputs, and the history of its clients.
//!
//! * `input` draws a value from a proptest strategy, and shrinks it as far as the schedule says.
//! * `history` runs the clients and checks their calls. `chart` draws the calls that no order explains.

mod chart;
pub(crate) mod history;
#[cfg(feature = "proptest")]
pub(crate) mod input;
mod pacing;
