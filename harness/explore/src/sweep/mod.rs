//! Runs one scenario with many seeds, and over ranges of its numbers.
//!
//! A sweep writes one line of JSON per run. If it is interrupted and started again, it runs only
//! the missing seeds. It keeps and ignores lines of other scenarios, builds or settings in the same
//! file.

mod line;
mod map;
mod merge;
pub mod pool;
mod range;
mod resume;

pub use line::{RunKey, SweepLine};
pub use map::{Axis, Cell, Recovery, RecoveryMap};
pub use merge::{MergeError, Merged, has_rows, merge};
pub use range::{CELLS_MAX, NumberRange, cells};
pub(crate) use resume::lines;
pub use resume::{Lines, ResumeError, open, read};
