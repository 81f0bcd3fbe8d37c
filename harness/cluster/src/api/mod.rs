//! What a test calls: the [`Builder`](builder::Builder), and the handle [`Sim`](sim::Sim).
//!
//! Their methods document a feature, check its arguments, and call the layer that implements it.
//!
//! | module | content |
//! |---|---|
//! | `builder`, `servers` | the settings of a run, and its servers |
//! | `seeds`, `search` | `run`, `sweep` and `search` |
//! | `execution`, `wiring`, `artifacts` | one run, from the creation of its state to its report |
//! | `sim` | the handle, in one file for each topic |

mod artifacts;
pub(crate) mod builder;
mod execution;
mod search;
mod seeds;
mod servers;
pub(crate) mod sim;
pub(crate) mod study;
#[cfg(feature = "programs")]
pub(crate) mod suite;
mod wiring;
