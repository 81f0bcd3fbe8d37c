//! Directs a run that installs an input and then changes it, and keeps the state before each change.

use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;

use super::director::Director;
use super::rollouts;
use crate::operator::change::installation;
use crate::operator::change::oracle::Oracle;
use crate::operator::compare::end_state::EndState;
use crate::operator::setup::case::Step;
use crate::search::QUIET_TIME;
use crate::search::Violation;

/// How long a user waits for pods that make no progress.
const STALLED: Duration = Duration::from_mins(2);
/// The number of timeouts after which a run ends although the cluster is still changing.
const TIMEOUTS_MAX: u32 = 3;

/// When a run ends before the timeout.
pub(crate) enum Goal {
    /// At a steady state in which all pods run.
    Ready,
    /// At a steady state that equals a fresh installation.
    Fresh(Arc<Oracle>),
    /// Never, so that it includes late work.
    Timeout,
}

/// What a run does after its workload.
pub(crate) struct Course {
    pub changes: Vec<Step>,
    pub goal: Goal,
    /// The time that the operator needs for a step in the baseline.
    pub span: Duration,
    /// The state before each change.
    pub states: Lock<Vec<EndState>>,
}

impl Course {
    pub async fn follow(&self, director: &mut Director<'_>) -> Result<(), Violation> {
        for change in &self.changes {
            let state = self.settle(director, &Goal::Ready).await?;
            self.states.lock().push(state);
            director.take_step(change).await?;
        }
        director.end = Some(self.settle(director, &self.goal).await?);
        Ok(())
    }

    async fn settle(
        &self,
        director: &mut Director<'_>,
        goal: &Goal,
    ) -> Result<EndState, Violation> {
        let (start, timeout) = (director.start + self.span, director.limit());
        let patience = if matches!(goal, Goal::Ready) { timeout.min(STALLED) } else { timeout };
        let mut judged = None;
        loop {
            rollouts::advance(director.stage).await;
            director.tick().await?;
            let (now, last) = (director.stage.world.now(), director.rest.last());
            let is_over = now >= (last.max(start) + patience).min(start + timeout * TIMEOUTS_MAX);
            let is_steady = now >= start + QUIET_TIME && director.rest.is_quiet(now);
            let version = (last, director.stage.history.lock().outside_writes);
            if !is_over && (!is_steady || judged.replace(version) == Some(version)) {
                continue;
            }
            director.stage.read_hosted_states().await?;
            let mut state = director.snapshot();
            // A test keeps many states, and an installed CRD can have megabytes.
            let installed = director.stage.mirror.lock().start;
            let stored = &mut state.objects.stored;
            stored.retain(|key, it| {
                !key.starts_with("customresourcedefinitions/") || it.revision > installed
            });
            if is_over || self.has_reached(goal, &state) {
                return Ok(state);
            }
        }
    }

    fn has_reached(&self, goal: &Goal, state: &EndState) -> bool {
        match goal {
            Goal::Ready => installation::unready(state).is_empty(),
            Goal::Fresh(oracle) => self
                .states
                .lock()
                .first()
                .is_some_and(|it| oracle.differences(it, state).is_empty()),
            Goal::Timeout => false,
        }
    }
}
