//! Applies the recipe of a run at its instants.
//!
//! A change logs no event. A run with `--then TIME=FACTOR:LEVEL` before the factor's first step therefore
//! has the digest of the run with `--set FACTOR=LEVEL`.

use std::sync::Arc;
use std::time::Duration;

use harness_env::{Lock, WallTime};
use harness_scenario::recipe::{Change, Effect};
use harness_scenario::{Act, Request};
use harness_sim::World;

use super::{actors, family};
use crate::steps::runner::ScheduledStep;

/// The request that a run follows. A fork can replace it by one that is the same so far.
#[derive(Clone)]
pub(crate) struct Branch(Arc<Lock<State>>);

struct State {
    request: Request,
    recipe: Vec<Change>,
    /// The number of changes that were applied.
    applied: usize,
}

impl Branch {
    /// Follows the recipe of `request`. `run_step` runs a step after a delay.
    ///
    /// # Panics
    /// If the recipe is invalid: see [`actors::check_recipe`].
    pub fn follow(
        world: World,
        request: &Request,
        run_step: impl Fn(Duration, ScheduledStep) + 'static,
    ) -> Self {
        let state = State { recipe: recipe(request), request: request.clone(), applied: 0 };
        let branch = Branch(Arc::new(Lock::new(state)));
        branch.clone().await_next(world, Box::new(run_step));
        branch
    }

    fn await_next(self, world: World, run_step: Box<dyn Fn(Duration, ScheduledStep)>) {
        let change = {
            let state = self.0.lock();
            state.recipe.get(state.applied).map(|change| change.at)
        };
        let Some(at) = change.into_iter().chain(family::next_division()).min() else { return };
        world.before(at, move |world| {
            self.0.lock().advance(world, at, &run_step);
            self.await_next(world, run_step);
        });
    }

    /// Returns the time of the step `index` of an act, from the start of the act.
    pub fn step_time(&self, act: &Act, index: usize) -> Duration {
        let request = &self.0.lock().request;
        request.scenario.step_time(act, &act.steps[index], &request.settings)
    }

    /// Returns the step `index` of an act with the level at its time, unless the recipe ran it earlier.
    pub fn due_step(&self, world: World, act: usize, index: usize) -> Option<ScheduledStep> {
        let State { request, recipe, .. } = &*self.0.lock();
        let (scenario, place) = (&request.scenario, (act, index));
        let act = &scenario.acts[act];
        let due = act.starts.plus(scenario.step_time(act, &act.steps[index], &request.settings));
        let earlier = recipe.iter().filter(|change| change.at <= due);
        let mut started = earlier.flat_map(|change| change.started_steps(scenario));
        if started.any(|(act, index, _)| (act, index) == place) {
            return None;
        }
        let request = Request { settings: request.settings.at(recipe, due), ..request.clone() };
        let step = ScheduledStep::of(world, &request, act, index);
        Some(step.with_later_luck(world, (&request, recipe), (act, due)))
    }
}

fn recipe(request: &Request) -> Vec<Change> {
    request.settings.recipe(&request.scenario).expect("the recipe was checked")
}

impl State {
    fn advance(&mut self, world: World, at: WallTime, run_step: &dyn Fn(Duration, ScheduledStep)) {
        if let Some(request) = family::divide(at) {
            (self.recipe, self.request) = (recipe(&request), request);
        }
        while let Some(change) = self.recipe.get(self.applied).filter(|change| change.at <= at) {
            self.applied += 1;
            if let Effect::Luck { number, actor } = &change.effect {
                for scope in actors::scopes(&self.request, actor.as_deref()) {
                    world.change_luck(&scope, *number);
                }
            }
            let steps = change.started_steps(&self.request.scenario);
            for (act, index, step) in &steps {
                let act = &self.request.scenario.acts[*act];
                let delay = step.at.saturating_sub(steps[0].2.at);
                let due = ScheduledStep::of(world, &self.request, act, *index);
                run_step(delay, due.forced_at(act, at.since(act.starts) + delay));
            }
        }
    }
}
