//! Draws the reaction time of an engineer anew when the luck changes before the engineer has acted.
//!
//! The simulator draws the time when the step becomes due, but a person decides only when acting. So
//! other luck from a later instant gives another time, on the condition that it is not yet over.

use std::time::Duration;

use harness_env::WallTime;
use harness_scenario::recipe::{Change, Effect};
use harness_scenario::{Act, End, Request};
use harness_sim::World;

use super::{REACTION_SIGMA, ScheduledStep};

/// After so many draws that are over already, the old time stays.
const DRAWS_MAX: usize = 10_000;

impl ScheduledStep {
    /// Applies the later changes of luck in `recipe` to a step of `act` that is due at `due`.
    pub(crate) fn with_later_luck(
        mut self,
        world: World,
        (request, recipe): (&Request, &[Change]),
        (act, due): (&Act, WallTime),
    ) -> Self {
        let median = Duration::from_secs_f64(request.settings.number("reaction"));
        for change in recipe.iter().filter(|change| change.at > due) {
            let Effect::Luck { number, actor } = &change.effect else { continue };
            let passed = change.at.since(due);
            // An act that settles would wait for the engineer, and so differ before the change.
            let is_open = self.reaction <= self.left || matches!(act.end, End::At(_));
            if is_open && passed < self.reaction && actor.as_ref().is_none_or(|it| it == "director")
            {
                let key =
                    format!("reaction to step {} after {passed:?}, {number}", self.step.number);
                let mut rng = world.rng(&key);
                let mut draws = (0..DRAWS_MAX).map(|_| rng.lognormal(median, REACTION_SIGMA));
                self.reaction = draws.find(|time| *time > passed).unwrap_or(self.reaction);
            }
        }
        self
    }
}
