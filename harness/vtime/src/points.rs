//! Preemption inside a Go program: pauses at the entries of functions, and traps.

use std::time::Duration;

/// The functions of a Go program at whose entries a thread can be stopped.
///
/// A stopped goroutine keeps its processor of Go's scheduler, so the program needs `GOMAXPROCS` of 2 or more.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Points {
    /// Each is the end of the path of a package (`mvcc/backend`), that with `/...` for the packages below it too, or
    /// the end of the name of a function (`backend.(*batchTx).commit`).
    pub patterns: Vec<String>,
    /// The probability that a thread pauses at a point, for up to [`Points::PAUSE_MAX`].
    pub chance: f64,
}

impl Points {
    /// The longest pause: the time slice of Go's scheduler.
    pub(crate) const PAUSE_MAX: Duration = Duration::from_millis(10);

    /// Returns the points of these functions.
    pub fn new(patterns: Vec<String>, chance: f64) -> Self {
        Points { patterns, chance }
    }
}

/// A point at which one thread stops for good, while the others go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trap {
    /// The function, as one of [`Points::patterns`]. Without one, all points count.
    pub function: Option<String>,
    /// The number of the entry at which the thread stops, from 1.
    pub entry: u32,
}
