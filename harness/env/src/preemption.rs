//! Scheduling points for code that models a Go program.

use std::sync::Arc;
use std::time::Duration;

use crate::host::{Host, SchedulingPoint};
use crate::rng::Rng;

/// The longest time that a goroutine keeps a processor while others wait for it (Go 1.7,
/// `runtime/proc.go`: `forcePreemptNS`).
const TIME_SLICE: Duration = Duration::from_millis(10);

/// The scheduling points of one simulated goroutine.
///
/// The Go runtime can interrupt a goroutine between any two instructions, but a future stops only
/// at an `.await`. Put a point where the modelled program has a race. The engine's probability
/// decides whether the point sleeps, for at most one time slice. A search can stall it for longer.
pub struct Preemption {
    host: Arc<dyn Host>,
    client: String,
    task: String,
    rng: Rng,
}

impl Preemption {
    pub(crate) fn new(host: Arc<dyn Host>, [client, task]: [&str; 2], rng: Rng) -> Self {
        Preemption { host, client: client.to_owned(), task: task.to_owned(), rng }
    }

    /// Passes a point. `name` is one word, by which a schedule can refer to it.
    pub async fn point(&mut self, name: &'static str) {
        self.points(name, 1).await;
    }

    /// Passes a point that stands for several chances of an interruption.
    pub async fn points(&mut self, name: &'static str, chances: usize) {
        let point = SchedulingPoint { client: &self.client, task: &self.task, name };
        if let Some(stall) = self.host.stall(point) {
            stall.await;
        }
        for _ in 0..chances {
            if self.rng.chance(self.host.preemption()) {
                tokio::time::sleep(self.rng.duration(Duration::ZERO..TIME_SLICE)).await;
            }
        }
    }
}
