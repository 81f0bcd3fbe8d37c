//! Generates inputs, runs clients, and says what a search has to reach.

use std::fmt::Debug;

use super::Sim;
use crate::model::error::Result;
use crate::state::observer::observer;
use crate::workload::history::{self, History};

/// # Inputs and workloads
impl Sim {
    /// Returns a value of a [proptest strategy](proptest::strategy::Strategy).
    ///
    /// [`run`](crate::Builder::run) and [`sweep`](crate::Builder::sweep) draw it from the seed. A
    /// [`search`](crate::Builder::search) tries many values without faults, spreads its faults
    /// over them, and shrinks the value of a failure. Its pin then replays that value, and fails if the
    /// strategy no longer produces it. Values are told apart by their `Debug` text.
    ///
    /// Draw inputs after [`chaos`](Self::chaos) if you can, so that all runs have the same beginning.
    ///
    /// # Panics
    /// If the run has drawn an input of this name before, or the strategy has no value. A name can have letters,
    /// digits, `_`, `-`, `.` and single spaces.
    #[cfg(feature = "proptest")]
    #[track_caller]
    pub fn input<S: proptest::strategy::Strategy>(self, name: &str, strategy: S) -> S::Value {
        crate::workload::input::draw(name, strategy)
    }

    /// Lets concurrent clients perform `operations`, and returns the history of their calls for a
    /// [check](History::check).
    ///
    /// Each client takes the next operation as soon as it is free, and waits a second after an error. In a
    /// [`search`](crate::Builder::search), the clients keep some operations for the time after each fault. None is
    /// ever repeated. The result of `call` says what is known:
    ///
    /// | result | the operation |
    /// |---|---|
    /// | `Ok(reply)` | has taken effect, with this reply |
    /// | [`Error::no_effect`](crate::Error::no_effect) | has not taken effect, and never will |
    /// | any other error, such as a timeout | can take effect at any later time, or never |
    ///
    /// Give `call` a timeout. The test is inconclusive if no call ever succeeds, or if one variant of `Op` has more than
    /// ten calls and no known outcome.
    ///
    /// ```
    /// use anatomy_cluster::{Etcd, sim};
    ///
    /// sim().etcd(Etcd::members(1)).run(async |sim| {
    ///     // `Some` writes a value, and `None` reads it.
    ///     let operations = [Some("a"), None, Some("b"), None];
    ///     let history = sim.workload(2, operations, async |op| match op {
    ///         Some(value) => sim.etcd().put("key", *value).await.map(|()| None),
    ///         None => sim.etcd().get("key").await,
    ///     }).await;
    ///     history.check(None, |stored, op| match op {
    ///         Some(value) => { *stored = Some(value.to_string()); None }
    ///         None => stored.clone(),
    ///     })
    /// });
    /// ```
    ///
    /// # Panics
    /// If there are no clients.
    #[track_caller]
    pub fn workload<'a, Op: Debug + 'a, R: Debug>(
        self,
        clients: usize,
        operations: impl IntoIterator<Item = Op>,
        call: impl AsyncFn(&Op) -> Result<R> + 'a,
    ) -> impl Future<Output = History<'a, Op, R>> {
        assert!(clients > 0, "a workload needs at least one client");
        history::run(std::panic::Location::caller(), clients, Vec::from_iter(operations), call)
    }

    /// Says that `condition` should be true in some run, as in `sim.sometimes("a retry", attempts > 1)`.
    ///
    /// A [`search`](crate::Builder::search) or a [`sweep`](crate::Builder::sweep) fails if it never is, and a search
    /// adds faults to the runs that meet a rare condition first. A single run, a pin and a shard only report it.
    /// A call that no run reaches cannot be noticed, so do not put it inside the branch that it is about.
    pub fn sometimes(self, name: &str, condition: bool) {
        observer().evaluate(format!("`{name}`"), condition);
    }
}
