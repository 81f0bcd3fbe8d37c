//! Logs what the containers do, and finds the one that fails at every start and so keeps a cluster from starting.

use std::collections::{BTreeMap, BTreeSet};

use harness_containers::{Notice, Runtime};
use harness_scenario::RunError;
use harness_scenario::outcome::event_kind::{PROGRAM_EXITED, PROGRAM_WARNING};
use harness_vtime::Exit;
use mini_apiserver::rest_client::accessors;
use tokio::sync::mpsc::UnboundedReceiver;

use super::Programs;
use super::ending::{FAILED_STARTS_MAX, LINES_SHOWN, fails_at_every_start, message};
use crate::base::wording::info_with_detail;

/// What is known of each container, by its name.
#[derive(Default)]
pub(crate) struct Containers(BTreeMap<String, Known>);

#[derive(Default)]
struct Known {
    /// The last lines of its present run that are not empty.
    lines: Vec<String>,
    /// The number of its failures in a row, and the error for the last one.
    failures: u32,
    error: String,
}

impl Containers {
    /// Returns only with the reason why the run cannot go on.
    pub async fn follow(
        &mut self,
        mut notices: UnboundedReceiver<Notice>,
        programs: Option<&Programs>,
    ) -> String {
        let mut warnings = BTreeSet::new();
        loop {
            match notices.recv().await.expect("the runtime has a sender") {
                Notice::Line(container, _, line) => {
                    tracing::info!(kind = "program.output", container = container.label, "{line}");
                    let line = harness_vtime::ansi::strip(&line).into_owned();
                    let lines = &mut self.0.entry(container.name.clone()).or_default().lines;
                    lines.extend(Some(line).filter(|it| !it.trim().is_empty()));
                    lines.drain(..lines.len().saturating_sub(LINES_SHOWN));
                }
                Notice::Exited(it, _, Exit::Status(0)) if it.is_task => _ = self.0.remove(&it.name),
                Notice::Exited(container, _, exit) => {
                    let known = self.0.entry(container.name.clone()).or_default();
                    let (label, pod) = (&container.label, accessors::key(&container.pod()));
                    let last = known.lines.last().filter(|_| matches!(exit, Exit::Status(1..128)));
                    let last = last.map(|it| format!(", after the line `{}`", message(it)));
                    let last = last.unwrap_or_default();
                    let detail = format!("{exit}{last}");
                    info_with_detail!(format!("{label} ends"), detail, kind = PROGRAM_EXITED, pod);
                    known.failures += 1;
                    known.error = fails_at_every_start(label, exit, known.lines.drain(..));
                }
                Notice::Warning(text) if warnings.insert(text.clone()) => {
                    tracing::info!(kind = PROGRAM_WARNING, "{text}");
                    // Most pods start before the timeline does.
                    programs.inspect(|it| it.note(text));
                }
                Notice::Warning(_) => {}
                Notice::Failure(why) => return why,
            }
        }
    }

    /// Blames a cluster that does not start on a program that still fails, as for a machine.
    pub fn explain(&self, error: RunError, runtime: &Runtime) -> RunError {
        let mut failing = self.0.iter().filter(|(_, it)| it.failures >= FAILED_STARTS_MAX);
        match (error, failing.find(|(name, _)| runtime.running(name).is_none())) {
            (RunError::Failed(why), Some((_, it))) => {
                RunError::CannotRun(format!("{}\n{why}", it.error))
            }
            (error, _) => error,
        }
    }
}
