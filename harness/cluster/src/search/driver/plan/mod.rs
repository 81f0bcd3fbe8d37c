//! Turns recorded points into schedules, most promising first.
//!
//! A *candidate* is one fault at one point, added to a schedule that has passed. Its *cost* grows
//! with the logarithm of the number of similar things that come before it, so that each unit of cost
//! stands for twice as many runs. Cheaper candidates run first. Equal costs are shuffled, so that a
//! budget that is too small still covers all victims and the whole run.
//!
//! # Example
//!
//! `shop` sends `bank` a heartbeat each second, and one payment. The baseline gives these singles:
//!
//! | fault | level of its point | cost of its action | cost |
//! |---|---|---|---|
//! | lose the reply to the payment | 0 | 0 | 0 |
//! | kill `bank` at the 5th heartbeat | 2 | 0 | 2 |
//! | delay the packets at the payment | 0 | 3, because it is gradual | 3 |
//! | kill `bank` at the 100th heartbeat | a repeat | | only in a later stage |
//!
//! If the first of them passes, its trace has new points, such as the payment's retry. A kill there
//! is a pair of cost 0. A kill at the next heartbeat costs 1 more, because the baseline has that call
//! too. Forty other singles may lead to the same calls, so the same kill after the 2nd of them costs 1
//! more, after the 3rd and 4th 2 more, and so on.
//!
//! | module | plans |
//! |---|---|
//! | `planner` | the next round, from all of the following |
//! | `places` | the first faults of each statement, request and file, also of those that only a fault has led to |
//! | `inputs` | other inputs without faults |
//! | `singles` | every other single fault |
//! | `timeouts` | the same faults with durations that their runs suggest |
//! | `combinations` | a second and a third fault, from the points of the runs that passed |
//! | `stalls` | one stalled thread, from the points of runs that watch threads |
//! | `races` | preemption and stalled tasks in simulated clients |
//! | `zones` | the loss of a whole zone |
//! | `dates` | runs in which the wall clock crosses a special moment |
//! | `random` | schedules for other seeds, and variations without faults |

mod candidate;
mod combinations;
pub(super) mod dates;
pub(super) mod inputs;
mod places;
mod planner;
mod races;
pub(super) mod random;
mod singles;
pub(super) mod stalls;
mod timeouts;
mod zones;

pub(super) use candidate::{Passed, Planned};
pub(super) use planner::{Planner, Terms};
