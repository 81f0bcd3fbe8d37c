//! Logs what the containers do, and finds the one that fails at every start and so keeps a cluster from starting.

use std::collections::{BTreeMap, BTreeSet};

use harness_containers::{Container, Notice, Runtime, Selector};
use harness_programs::Crash;
use harness_scenario::RunError;
use harness_scenario::outcome::event_kind::{PROGRAM_EXITED, PROGRAM_WARNING};
use harness_vtime::Exit;
use mini_apiserver::rest_client::accessors;
use tokio::sync::mpsc::UnboundedReceiver;

use super::Programs;
use super::ending::{FAILED_STARTS_MAX, fails_at_every_start};
use crate::base::wording::info_with_detail;

/// What is known of each container, by its name.
#[derive(Default)]
pub(crate) struct Containers(BTreeMap<String, Known>);

#[derive(Default)]
struct Known {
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
                }
                Notice::Exited(it, _, ending) if it.is_task && ending.is_success() => {
                    self.0.remove(&it.name);
                }
                Notice::Exited(container, _, ending) => {
                    let known = self.0.entry(container.name.clone()).or_default();
                    let (label, pod) = (&container.label, accessors::key(&container.pod()));
                    let exit = ending.exit;
                    let last = ending.log.last().filter(|_| matches!(exit, Exit::Status(1..128)));
                    let last = last.map(|line| format!(", after the line `{}`", line.message()));
                    let last = last.unwrap_or_default();
                    let detail = format!("{exit}{last}");
                    info_with_detail!(format!("{label} ends"), detail, kind = PROGRAM_EXITED, pod);
                    known.failures += 1;
                    known.error = fails_at_every_start(label, &ending);
                }
                Notice::Crashed(container, _, crash) => {
                    programs.inspect(|it| it.judge_pod(&container, &crash, false));
                }
                Notice::WorkerCrashed(container, _, crash) => {
                    programs.inspect(|it| it.judge_pod(&container, &crash, true));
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

impl Programs {
    fn judge_pod(&self, container: &Container, crash: &Crash, is_of_worker: bool) {
        let mut images = self.0.request.scenario.manifests.images.iter();
        let image = images.find(|image| Selector(image.name.clone()).matches(&container.image));
        let image = image.expect("a container that runs has a program");
        if is_of_worker && image.allows_worker_crashes {
            self.note(crash.cause.describe(&image.name));
        } else {
            self.record_crash(&image.name, &container.label, crash);
        }
    }
}
