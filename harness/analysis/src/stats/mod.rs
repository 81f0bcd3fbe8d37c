//! Statistics of runs. The distributions come from `statrs`.
//!
//! * [`interval`]: how exact is a share
//! * [`Spread`]: what is typical of some numbers
//! * [`sprt`]: does a cell fail, with as few runs as possible
//! * [`mcnemar`]: does a change make failures rarer or more frequent, over the same seeds
//! * [`mod@sign_flip`]: does one of two policies lose more, over the same seeds
//! * [`ratio`]: how exact is the ratio of two such losses
//! * [`mod@benjamini_hochberg`]: which of many tests are significant
//! * [`survival`]: how long does a recovery take, if some runs end before it

pub mod benjamini_hochberg;
pub mod interval;
pub(crate) mod mcnemar;
pub mod ratio;
pub mod sign_flip;
mod spread;
pub(crate) mod sprt;
pub(crate) mod survival;

pub use benjamini_hochberg::benjamini_hochberg;
pub use interval::{Interval, wilson};
pub use mcnemar::Pairs;
pub use ratio::{describe_ratio, ratio_interval};
pub use sign_flip::sign_flip;
pub use spread::Spread;
pub use sprt::{Finding, Sprt, Verdict};
pub use survival::{Curve, LogRank, Observation, log_rank};
