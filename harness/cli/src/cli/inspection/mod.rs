//! Looks inside one run: `--artifacts`, `--exec` and `--attach`.
//!
//! * `artifacts`: the directory with logs, history, timeline and disks
//! * `debugger`: runs a host command, by default gdb, on stopped processes

mod artifacts;
mod debugger;

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use harness_env::Lock;
use harness_scenario::outcome::Event;
use harness_scenario::{Outcome, Request, escape, suggest};
use harness_world::{Inspection, Inspector, Stream};

use super::engine::Runner;
use super::error::CliError;
use super::live::LiveView;
use super::{output, request};
use artifacts::Artifacts;
pub use artifacts::ENTRIES as ARTIFACT_ENTRIES;
use debugger::Debugger;

/// What to get from a run besides its outcome.
#[derive(Default)]
pub struct Options<'a> {
    pub artifacts: Option<&'a Path>,
    pub exec: &'a [(String, String)],
    pub attach: &'a [(String, String)],
}

/// Parses `MACHINE=COMMAND`.
pub fn parse_exec(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|it| !it.0.is_empty() && !it.1.trim().is_empty());
    let (place, command) = parts.ok_or("expected MACHINE=COMMAND, such as db-1='ls -l /data'")?;
    Ok((place.to_owned(), command.to_owned()))
}

/// Parses `MACHINE[=COMMAND]`.
pub fn parse_attach(text: &str) -> Result<(String, String), String> {
    if text.contains('=') { parse_exec(text) } else { Ok((text.into(), debugger::STACKS.into())) }
}

/// Creates the directory of `--artifacts`, so that other options can name files in it.
pub fn prepare_directory(artifacts: Option<&Path>) -> Result<(), CliError> {
    let Some(path) = artifacts else { return Ok(()) };
    Artifacts::claim(path).map(drop).map_err(|it| request::unwritable("--artifacts", path, &it))
}

impl Options<'_> {
    /// Returns whether the output of commands replaces the verdict.
    pub fn has_commands(&self) -> bool {
        !self.exec.is_empty() || !self.attach.is_empty()
    }

    fn check(&self, request: &Request) -> Result<(), CliError> {
        for (option, commands) in [("--exec", self.exec), ("--attach", self.attach)] {
            for (name, _) in commands {
                if !request::runs_real_programs(request) {
                    return Err(CliError::Usage(format!(
                        "{option}: this run has no real programs"
                    )));
                }
                // Only the run knows the names of its pods.
                let machines = harness_world::actors::machines(request);
                if request.scenario.manifests.images.is_empty() && !machines.contains(name) {
                    let help = suggest::allowed(name, machines.iter().map(String::as_str));
                    return Err(CliError::Usage(format!(
                        "{option} {name}: no such machine; {help}"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Executes a run and shows its progress.
    pub fn execute(&self, mut request: Request, runner: Runner) -> Result<Outcome, CliError> {
        self.check(&request)?;
        let artifacts = self.artifacts.map(|path| {
            Artifacts::create(path, &request.scenario)
                .map_err(|error| request::unwritable("--artifacts", path, &error))
        });
        let session = Arc::new(Session {
            artifacts: artifacts.transpose()?,
            debugger: (!self.attach.is_empty()).then(|| Debugger::start(self.attach.to_vec())),
            view: Lock::new(Some(LiveView::start(&mut request))),
            command: Lock::default(),
            errors: Lock::default(),
        });
        let until = request.until.clone();
        let result = if self.artifacts.is_none() && !self.has_commands() {
            runner.execute(request)
        } else {
            session.follow(&mut request);
            let inspection = Inspection {
                directory: self.artifacts.map(Path::to_owned),
                commands: self.exec.to_vec(),
                print: print_command_output,
                debugged: self.attach.iter().map(|it| it.0.clone()).collect(),
                inspector: session.clone(),
            };
            runner.inspect(request, inspection)
        };
        let errors = session.finish(result.as_ref().ok());
        for error in errors {
            output::defer::<()>(Err(error));
        }
        let outcome = result?;
        if let (Some(time), None) = (until, &outcome.until) {
            output::print_labelled(
                "note",
                &format!("--until {time}: the run ended before that time"),
            );
        }
        Ok(outcome)
    }
}

/// The state that the run's thread shares with the command line.
struct Session {
    artifacts: Option<Artifacts>,
    debugger: Option<Debugger>,
    view: Lock<Option<LiveView>>,
    /// The machine or pod of the current `--exec`, and the time of the first one.
    command: Lock<Option<(String, f64)>>,
    errors: Lock<Vec<String>>,
}

impl Session {
    /// Receives the events and the timeline of a request, in addition to its own sinks.
    fn follow(self: &Arc<Self>, request: &mut Request) {
        let (session, next) = (Arc::clone(self), request.on_event.take());
        request.on_event = Some(Arc::new(move |event| {
            if session.command.lock().is_some() {
                return;
            }
            // Programs' lines have arrived through `Inspector::output`.
            if event.output_source().is_none() {
                session.artifacts.iter().for_each(|it| it.log(event));
            }
            next.iter().for_each(|sink| sink(event));
        }));
        let (session, next) = (Arc::clone(self), request.on_progress.take());
        request.on_progress = Some(Arc::new(move |progress| {
            if let (Some(artifacts), Some(entry)) = (&session.artifacts, progress.entry) {
                artifacts.extend_timeline(entry);
            }
            if let Some(sink) = &next {
                sink(progress);
            }
        }));
    }

    /// Completes the artifacts, and returns all errors.
    fn finish(&self, outcome: Option<&Outcome>) -> Vec<CliError> {
        self.view.lock().take();
        let mut errors = std::mem::take(&mut *self.errors.lock());
        if let Some(debugger) = self.debugger.as_ref().filter(|_| errors.is_empty()) {
            errors.extend(debugger.unused());
        }
        let mut errors = Vec::from_iter(errors.into_iter().map(CliError::Failed));
        if let Some(artifacts) = &self.artifacts {
            let end = self.command.lock().as_ref().map_or(f64::MAX, |it| it.1);
            let timeline = outcome.map(|it| it.timeline.iter().filter(|entry| entry.at < end));
            errors.extend(
                artifacts
                    .finish(timeline)
                    .err()
                    .map(|error| CliError::Usage(format!("--artifacts: {error}"))),
            );
        }
        errors
    }
}

fn print_command_output(stream: Stream, bytes: &[u8]) -> bool {
    match stream {
        Stream::Output => output::write(Path::new("-"), bytes).is_ok() && output::is_stdout_open(),
        Stream::Error => io::stderr().write_all(bytes).is_ok(),
    }
}

/// Shows what a server logs while a command runs beside it, such as the stacks that `SIGQUIT` asks for.
fn print_reaction(place: &str, event: &Event) {
    let pod = |label: &str| label.split('/').next().unwrap_or(label).to_owned();
    if let Some(source) = event.output_source().filter(|it| pod(it) == pod(place)) {
        for line in event.text.lines().map(anstream::adapter::strip_str) {
            output::print_message(&format!("{}\n", escape::terminal(&format!("{source}: {line}"))));
        }
    }
}

impl Inspector for Session {
    fn preview(&self, lines: &Event) {
        if let (Some(artifacts), None) = (&self.artifacts, &*self.command.lock()) {
            artifacts.preview(lines);
        }
    }

    fn output(&self, lines: &Event) {
        match &*self.command.lock() {
            Some((place, _)) => print_reaction(place, lines),
            None => self.artifacts.iter().for_each(|it| it.log_output(lines)),
        }
    }

    fn begin_command(&self, place: &str, at: f64) {
        self.view.lock().take();
        place.clone_into(&mut self.command.lock().get_or_insert((String::new(), at)).0);
    }

    fn fail_to_save(&self, error: io::Error) {
        self.artifacts.iter().for_each(|it| it.fail(error.to_string()));
    }

    fn debug(&self, index: usize, pid: i32, name: &str) {
        self.view.lock().take();
        if let Some(Err(why)) = self.debugger.as_ref().map(|it| it.run(index, pid, name)) {
            self.fail(why);
        }
    }

    fn fail(&self, message: String) {
        self.errors.lock().push(message);
    }
}
