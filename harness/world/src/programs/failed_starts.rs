//! Finds the container whose program fails at every start, and so keeps a cluster from starting.

use std::collections::BTreeMap;

use harness_containers::{Notice, Runtime};
use harness_scenario::RunError;
use harness_vtime::Exit;

use super::ending::{FAILED_STARTS_MAX, LINES_SHOWN, fails_at_every_start};

/// The failures of containers before the first act: their number, the last one, and the output before it.
#[derive(Default)]
pub(crate) struct FailedStarts(BTreeMap<String, (u32, String, Vec<String>)>);

impl FailedStarts {
    pub fn take(&mut self, notice: &Notice) {
        match notice {
            Notice::Line(container, _, line) => {
                let (.., lines) = self.0.entry(container.name.clone()).or_default();
                lines.drain(..lines.len().saturating_sub(LINES_SHOWN - 1));
                lines.push(format!("\n  {line}"));
            }
            Notice::Exited(container, _, exit) => {
                let (count, text, lines) = self.0.entry(container.name.clone()).or_default();
                let lines = std::mem::take(lines).concat();
                *count = if *exit == Exit::Status(0) && container.is_task { 0 } else { *count + 1 };
                *text = fails_at_every_start(&container.label, *exit, &lines);
            }
            Notice::Warning(_) | Notice::Failure(_) => {}
        }
    }

    /// Forgets the failures, because the cluster has started.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Blames a cluster that does not start on a program that still fails, as for a machine.
    pub fn explain(&self, error: RunError, runtime: &Runtime) -> RunError {
        let mut all = self.0.iter();
        let failing =
            all.find(|(name, it)| it.0 >= FAILED_STARTS_MAX && runtime.running(name).is_none());
        match (error, failing) {
            (RunError::Failed(why), Some((_, (_, text, _)))) => {
                RunError::CannotRun(format!("{text}\n{why}"))
            }
            (error, _) => error,
        }
    }
}
