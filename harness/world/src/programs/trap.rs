//! The fault `trap`: one thread of a Go program stops at a point while the others go on, and then the program is killed.
//!
//! A plain kill finds a program between two calls. A trap finds it inside its code, for example after it has noted an
//! entry as applied and before it has applied it.

use std::time::Duration;

use harness_sim::Process;
use harness_vtime::{Child, Trap};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::{Programs, Spec};
use crate::base::wording::log_no_effect;

/// How long a trap waits for its point.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// How long the other threads go on. It is longer than etcd takes to commit its backend (100 ms).
const STALL: Duration = Duration::from_millis(150);

/// Gets the trap that has sprung, or why none can.
type Answer = oneshot::Sender<Result<Trap, &'static str>>;
pub(super) type Inbox = mpsc::UnboundedSender<(Trap, Answer)>;

/// The traps of one program.
pub(super) struct Traps {
    pub orders: mpsc::UnboundedReceiver<(Trap, Answer)>,
    answer: Option<Answer>,
}

impl Traps {
    pub fn set(&mut self, child: &mut Child, (trap, answer): (Trap, Answer)) {
        let obstacle = match () {
            () if self.answer.is_some() => "the program has a trap already",
            () if child.count_points(None) == 0 => "its machine runs no Go program with `points`",
            () if child.count_points(trap.function.as_deref()) == 0 => {
                "its function is not among the points"
            }
            () => {
                child.set_trap(Some(trap));
                self.answer = Some(answer);
                return;
            }
        };
        let _ = answer.send(Err(obstacle));
    }

    /// Answers the step, or removes a trap for which it no longer waits.
    pub fn update(&mut self, child: &mut Child, sprung: Option<Trap>) {
        let answer = self.answer.take_if(|answer| sprung.is_some() || answer.is_closed());
        match (answer, sprung) {
            (Some(answer), Some(sprung)) => _ = answer.send(Ok(sprung)),
            (Some(_), None) => child.set_trap(None),
            (None, _) => {}
        }
    }
}

impl Programs {
    /// Returns the traps of a new program. Those of a machine go to its supervised one.
    pub(super) fn traps_of(&self, machine: &str, spec: &Spec) -> Traps {
        let (inbox, orders) = mpsc::unbounded_channel();
        if spec.is_supervised() {
            self.0.state.lock().supervised.insert(machine.to_owned(), inbox);
        }
        Traps { orders, answer: None }
    }

    /// Executes the step for the supervised program of a machine, which is `victim`.
    pub async fn trap(
        &self,
        machine: &str,
        victim: &Process,
        (function, point): (&Option<String>, u32),
        because: &str,
    ) {
        let (answer, answered) = oneshot::channel();
        let inbox = self.0.state.lock().supervised.get(machine).cloned();
        let order = (Trap { function: function.clone(), entry: point }, answer);
        let is_set = inbox.is_some_and(|inbox| inbox.send(order).is_ok());
        let why = match timeout(PATIENCE, answered).await {
            Ok(Ok(Ok(Trap { function, entry }))) => {
                let (function, stall) = (function.unwrap_or_default(), STALL.as_millis());
                tracing::info!(
                    kind = "step.trap",
                    because,
                    function,
                    entry,
                    point,
                    "a thread on {machine} stops at the beginning of {function}, and {stall} ms later its program is killed"
                );
                sleep(STALL).await;
                return self.0.world.kill(victim);
            }
            Ok(Ok(Err(obstacle))) => obstacle,
            _ if !is_set => "its machine runs no real program",
            Ok(Err(_)) => "the program ended before it reached the point",
            Err(_) => "the program did not reach the point within 10 s",
        };
        log_no_effect("trap", why);
    }
}
