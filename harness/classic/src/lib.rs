//! Internal to anatomy, without a stable API: a second engine for `harness-env`, on `turmoil::Sim`.
//!
//! Tests run one program on this engine and on `harness-sim` and compare the results. Benchmarks
//! time both. The differences from `harness-sim` are those of turmoil:
//! * Time advances in ticks. A message arrives at the next tick of its receiver or later.
//! * A partition drops messages, and the stream then stalls forever (turmoil#185). [`Sim::hold`]
//!   and [`Sim::release`] are closest to TCP's retransmission. Connection attempts are refused
//!   (turmoil#169).
//! * A crash closes the connections of a machine with a FIN. A machine runs one program.
//! * A panic in a program ends the run. Hash keys of libraries do not depend on the seed.

mod disk;
mod host;
mod net;
pub mod sim;

pub use sim::{Settings, Sim};
