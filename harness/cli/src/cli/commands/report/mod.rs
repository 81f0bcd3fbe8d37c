//! `anatomy report`: runs a scenario and writes the HTML report.

pub mod args;

use std::path::{Path, PathBuf};

use crate::cli::engine::Runner;
use crate::cli::error::CliError;
use crate::cli::recorded_run::{self, RecordedRun};
use crate::cli::{output, request};
use args::ReportArgs;
use harness_report::incident_report::{
    Analyses, Report, analysis_files::AnalysisDirs, read_maps, read_sealing,
};

/// Runs a scenario and writes its report.
pub fn report(args: &ReportArgs, runner: Runner) -> Result<u8, CliError> {
    let scenario = request::scenario(args.run.as_ref().unwrap_or(&args.scenario))?;
    let dirs = AnalysisDirs {
        explanation: args.explanation.clone(),
        cut_sets: args.cutsets.clone(),
        comparison: args.comparison.clone(),
    };
    let mut analyses = Analyses::read(&scenario, &request::program_hash(), &dirs)
        .map_err(|error| CliError::Usage(error.to_string()))?;
    let sealing = args.explanation.as_deref().map_or(Ok(None), read_sealing);
    let sealing = sealing.map_err(|error| CliError::Usage(error.to_string()))?;
    let read = |path| read_maps(path, &scenario, &request::program_hash()).map_err(CliError::Usage);
    let (maps, remarks) = args.sweep.as_deref().map(read).transpose()?.unwrap_or_default();
    analyses.remarks.extend(remarks);
    for remark in &analyses.remarks {
        output::print_labelled("warning", remark);
    }
    let out = args.out.clone().unwrap_or_else(temporary_file);
    recorded_run::check_writable("--out", &out)?;
    for (option, path) in [("--picture", &args.picture), ("--markdown", &args.markdown)] {
        path.iter().try_for_each(|path| recorded_run::check_writable(option, path))?;
    }
    args.json.check_summary()?;
    let run = recorded_run::record(scenario, &args.options, args.seed, runner)?;
    let RecordedRun { scenario, outcome, events } = &run;
    let build = request::program_hash();
    let report = Report { scenario, outcome, events, analyses: &analyses, build: &build };
    let html = report.html(sealing.as_ref(), &maps);
    let page = recorded_run::write("--out", &out, html.as_bytes());
    let mut files = Vec::from_iter(page);
    let no_picture = || CliError::Usage("--picture: the run has no machines to draw".to_owned());
    if let Some(path) = &args.picture
        && let Some(picture) = output::defer(report.picture().ok_or_else(no_picture))
    {
        files.extend(recorded_run::write("--picture", path, picture.as_bytes()));
    }
    if let Some(path) = &args.markdown {
        let markdown = harness_scenario::mark::markdown(&report.markdown(&maps));
        files.extend(recorded_run::write("--markdown", path, markdown.as_bytes()));
    }
    recorded_run::print_summary(&run, &files, &args.json)?;
    if let Some(page) = page.filter(|_| args.open) {
        open_in_browser(page)?;
    }
    Ok(u8::from(!run.outcome.has_passed()))
}

/// Writes the report of a run to a temporary file and opens it in the browser.
pub fn open(run: &RecordedRun) -> Result<(), CliError> {
    let RecordedRun { scenario, outcome, events } = run;
    let (analyses, build) = (&Analyses::default(), &request::program_hash());
    let report = Report { scenario, outcome, events, analyses, build };
    let out = temporary_file();
    recorded_run::write("--open", &out, report.html(None, &[]).as_bytes())
        .map_or(Ok(()), open_in_browser)
}

fn temporary_file() -> PathBuf {
    std::env::temp_dir().join(format!("anatomy-{}.html", std::process::id()))
}

fn open_in_browser(path: &Path) -> Result<(), CliError> {
    open::that_detached(path).map_err(|error| {
        CliError::Failed(format!("cannot open {} in a browser: {error}", path.display()))
    })
}
