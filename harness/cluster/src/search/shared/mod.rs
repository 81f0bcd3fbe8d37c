//! What passes between the driver and a run. It crosses a process boundary, so it is plain data.
//!
//! * `trace`: what a run passes back, with the `points` at which another fault could start
//! * `pins`: the words of the message at which a fault has started
//! * `stalls`, `races`: where a real thread or a simulated task could be overtaken
//! * `durations`: how long a fault at a point can last
//! * `origin`: the run of which warm runs are copies, if they have its `beginning`

pub(super) mod beginning;
pub(super) mod counter;
pub(super) mod durations;
pub(crate) mod origin;
pub(super) mod pins;
pub(super) mod points;
pub(super) mod races;
pub(crate) mod stalls;
pub(crate) mod trace;
