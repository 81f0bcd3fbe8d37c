//! `anatomy run`: runs a scenario and prints what happened.

pub mod args;
mod event_file;
mod search;

use std::sync::Arc;

use super::report;
use crate::cli::args::WorkerArgs;
use crate::cli::engine::{Engine, Runner};
use crate::cli::error::CliError;
use crate::cli::recorded_run::{EventLog, RecordedRun, check_writable};
use crate::cli::{digest_store, executables, inspection, output, request};
use args::RunArgs;
use event_file::EventFile;
use harness_env::real::Replacement;
use harness_explore::sweep::RunKey;
use harness_report::terminal;
use harness_scenario::outcome::GapKind;
use harness_scenario::{EventSink, Format, FormatError, suggest};

/// Runs a scenario and prints its result.
pub fn run(
    args: &RunArgs,
    runner: Runner,
    engine: impl Fn(&WorkerArgs) -> Engine,
) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let mut request = request::request(&scenario, &args.options, args.seed)?;
    let journeys = scenario.workload.journeys.iter().map(|journey| journey.name.as_str());
    if let Some((name, _)) = &args.success_ratio
        && !journeys.clone().any(|known| known == name)
    {
        let help = suggest::allowed(name, journeys);
        return Err(CliError::Usage(format!("--success-ratio: unknown journey `{name}`; {help}")));
    }
    inspection::prepare_directory(args.output.artifacts.as_deref())?;
    let events = args.events.as_deref().map(EventFile::create).transpose()?;
    let log = EventLog::default();
    let sinks = events.iter().map(|file| file.sink(scenario.calendar));
    let sinks: Vec<EventSink> = sinks.chain(args.open.then(|| log.sink())).collect();
    if !sinks.is_empty() {
        request.on_event = Some(Arc::new(move |event| sinks.iter().for_each(|sink| sink(event))));
    }
    if let Some(path) = &args.json {
        check_writable("--json", path)?;
        let old = path.is_file().then(|| std::fs::read_to_string(path).ok()).flatten();
        if let Some(Err(newer @ FormatError::Newer { .. })) =
            old.map(|old| Format::OUTCOME.of_json(&old))
        {
            return Err(CliError::Usage(format!("--json: {}: {newer}", path.display())));
        }
    }
    if let Some(path) = &args.history {
        if scenario.commands.clients.is_empty() || path.as_os_str() == "-" {
            let message = "--history needs a file name, and a [[client]] with a `command`";
            return Err(CliError::Usage(message.to_owned()));
        }
        check_writable("--history", path)?;
    }
    if let Some(tries) = args.search_luck {
        request.settings = search::search(args, &request, tries, &engine(&args.workers))?;
    }

    if let Some(tries) = args.search_seed {
        request.seed = search::search_seed(args, &request, tries, &engine(&args.workers))?;
    }

    if let Some(Err(error)) = events.as_ref().map(EventFile::save_on_signal) {
        return Err(CliError::Failed(format!("--events: cannot handle signals: {error}")));
    }
    let artifacts = args.output.artifacts.as_deref();
    let options = inspection::Options { artifacts, exec: &args.exec, attach: &args.attach };
    executables::start_recording();
    let result = options.execute(request.clone(), runner);
    // The events of a run that fails show why.
    output::defer(events.map_or(Ok(()), EventFile::finish));
    let mut outcome = result?;
    if options.has_commands() {
        return Ok(0);
    }
    if args.history.is_some() {
        // The export is for a checker that knows these operations.
        outcome.judge_gaps(|kind| kind == GapKind::Unsupported);
    }
    if let Some((path, programs)) = args.history.as_ref().zip(outcome.real_programs.as_ref()) {
        let write =
            |mut file: Replacement| programs.history.export(&mut file).and_then(|()| file.finish());
        let written = Replacement::new(path).and_then(write);
        output::defer(written.map_err(|error| request::unwritable("--history", path, &error)));
    }
    if let Some(path) = &args.json {
        let mut text =
            serde_json::to_vec_pretty(&Format::OUTCOME.stamp(&outcome)).map_err(|error| {
                CliError::Failed(format!("cannot write the outcome as JSON: {error}"))
            })?;
        text.push(b'\n');
        output::save("--json", path, &text);
    }
    let to_stdout = args.json.as_ref().is_some_and(|path| path.as_os_str() == "-");
    if let Some((name, period)) = &args.success_ratio {
        let journey = outcome.journeys.iter().find(|journey| journey.name == *name);
        let ratio = period.success_ratio(journey.expect("an outcome has every journey"));
        output::print_result(&format!("{ratio}\n"));
    } else if args.output.quiet && !to_stdout {
        output::print_result(&terminal::render_verdict(&scenario, &outcome));
    } else if args.output.full_timeline && !to_stdout {
        output::print_result(&terminal::render_run_in_full(&scenario, &outcome));
    } else if args.output.verbose && !to_stdout {
        output::print_result(&terminal::render_run(&scenario, &outcome));
    } else if !to_stdout {
        output::print_result(&terminal::run_screen(&scenario, &outcome));
    }
    let key = RunKey::of(&request, &request::program_hash());
    if let Err(error) =
        digest_store::save(&digest_store::folder(), &key, &outcome, executables::recorded())
    {
        output::print_message(&format!(
            "note: cannot save the digest trace for `replay`: {error}\n"
        ));
    }
    let status = u8::from(!outcome.has_passed());
    if args.open {
        report::open(&RecordedRun { scenario, outcome, events: log.take() })?;
    }
    Ok(status)
}
