//! `anatomy replay`: repeats a run and compares its digest.

pub mod args;

use crate::cli::args::OutputArgs;
use crate::cli::digest_store::Header;
use crate::cli::engine::Runner;
use crate::cli::error::CliError;
use crate::cli::executables::{self, Executable};
use crate::cli::{digest_store, inspection, request};
use args::ReplayArgs;
use harness_explore::sweep::RunKey;
use harness_report::terminal;
use harness_scenario::outcome::Event;
use harness_scenario::outcome::digest_trace::TraceFile;
use harness_scenario::{Calendar, Outcome, Request, escape};

/// Repeats a run and compares its digest. If it differs, prints the first event that differs from
/// the stored trace.
pub fn replay(args: &ReplayArgs, runner: Runner) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let mut request = request::request(&scenario, &args.options, Some(args.seed))?;
    inspection::prepare_directory(args.output.artifacts.as_deref())?;
    args.json.check_summary()?;
    let expected = args.digest.as_deref();
    let stored = expected.and_then(|it| digest_store::find(&digest_store::folder(), it));
    request.against = stored.as_ref().map(|file| file.trace.as_slice().into());
    let options =
        inspection::Options { artifacts: args.output.artifacts.as_deref(), ..Default::default() };
    executables::start_recording();
    let outcome = options.execute(request.clone(), runner)?;
    let has_digest = expected.is_none_or(|it| outcome.digest.starts_with(it));
    // A run that stops at a time can still be compared with the beginning of the stored trace.
    let is_prefix =
        request.against.as_ref().is_some_and(|it| it.starts_with(&outcome.digest_trace));
    let stop = request.stop_time().and(outcome.describe_stop(&scenario)).filter(|_| is_prefix);
    let is_same = has_digest || stop.is_some();
    let print = |text: String| {
        let Outcome { digest, violations, .. } = &outcome;
        let summary = serde_json::json!({ "same": expected.map(|_| is_same), "digest": digest, "violations": violations, "text": text });
        args.json.print_summary(&summary, || {
            let render = match args.output {
                OutputArgs { full_timeline: true, .. } => terminal::render_run_in_full,
                OutputArgs { verbose: true, .. } => terminal::render_run,
                OutputArgs { quiet: false, .. } if is_same => terminal::replay_screen,
                _ => return text,
            };
            text + "\n" + &render(&scenario, &outcome)
        })
    };
    if let Some(stop) = stop.filter(|_| !has_digest) {
        print(format!("the same run so far: {}\n", escape::terminal(&stop)))?;
        return Ok(u8::from(!outcome.has_passed()));
    }
    let Some(expected) = expected else {
        print(format!("repeated without a comparison: digest {}\n", outcome.digest))?;
        return Ok(u8::from(!outcome.has_passed()));
    };
    if is_same {
        print(format!("the same run: digest {}\n", outcome.digest))?;
        return Ok(u8::from(!outcome.has_passed()));
    }
    let mut page = format!("a different run: digest {}, expected {expected}\n", outcome.digest);
    let key = RunKey::of(&request, &request::program_hash());
    let executed = executables::recorded();
    page += &why_different(stored, &key, &request, &outcome, &executed);
    if let Err(error) = digest_store::save(&digest_store::folder(), &key, &outcome, executed) {
        page += &format!("note: cannot save the digest trace: {error}\n");
    }
    print(page)?;
    Ok(1)
}

/// Says why a run differs from the expected one, as far as the stored trace shows it.
fn why_different(
    stored: Option<TraceFile<Header>>,
    key: &RunKey,
    request: &Request,
    outcome: &Outcome,
    executed: &[Executable],
) -> String {
    const RULE: &str = "a digest is valid only for the build that printed it";
    let build = &key.build;
    let Some(TraceFile { header, .. }) = stored else {
        return format!(
            "the original run's build and inputs are unknown: no trace is stored for it\n\
             {RULE}; this is build {build}\n"
        );
    };
    let mut page = different_inputs(&header, key, outcome.seed);
    let has_same_inputs = page.is_empty();
    // With other inputs, a run is expected to execute other files.
    if has_same_inputs {
        page += &executables::differences(&header.executables, executed);
    }
    if header.key.build != *build {
        let other = escape::terminal(&header.key.build);
        page +=
            &format!("the builds differ: this is {build}, the original run used {other}\n{RULE}\n");
    } else if let Some(why) = outcome.not_exact().filter(|_| has_same_inputs) {
        page += &format!("the build and the settings are the same, but {why}\n");
    } else if page.is_empty() && request::runs_real_programs(request) {
        page += "the build, the settings and the executed files are the same; libraries and other files were not compared\n\
                 `anatomy verify` shows whether two runs differ now, and in which system call\n";
    } else if page.is_empty() {
        page += "the build and all inputs are the same, so determinism is broken\n";
    }
    page + &first_difference(&request.scenario.calendar, outcome)
}

/// Lists the inputs in which the stored run differs from this one.
fn different_inputs(stored: &Header, key: &RunKey, seed: u64) -> String {
    let mut page = String::new();
    let mut differs = |input: &str, differs: bool| {
        if differs {
            page += &format!("the original run had a different {input}\n");
        }
    };
    differs("seed", stored.seed != seed);
    differs("scenario", (&stored.key.scenario, &stored.key.text) != (&key.scenario, &key.text));
    differs("stop time (--until)", stored.key.until != key.until);
    for (name, setting) in stored.key.settings.iter() {
        let now = key.settings.iter().find(|(known, _)| *known == name).map(|(_, now)| now);
        differs(&format!("setting: {name}={setting}"), now.is_none_or(|now| now != setting));
    }
    // The switch of a step is a setting only while it is off.
    for (name, _) in key.settings.iter() {
        let is_new = stored.key.settings.iter().all(|(known, _)| known != name);
        differs(&format!("setting: no {name}"), is_new);
    }
    page
}

fn first_difference(calendar: &Calendar, outcome: &Outcome) -> String {
    match &outcome.diverged {
        Some(event) => format!("the first difference is {}\n", describe(calendar, event)),
        None => format!(
            "this run ends after {} events, but the original run continues\n",
            outcome.digest_trace.len()
        ),
    }
}

/// Describes an event with its number, time and machine.
pub fn describe(calendar: &Calendar, event: &Event) -> String {
    let clock = format!("{} {}", calendar.date(event.at), calendar.time(event.at));
    let millis = (event.at.rem_euclid(1.0) * 1000.0) as u32;
    format!(
        "event {} at {clock}.{millis:03} on {}",
        event.index,
        escape::terminal(&event.describe())
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::outcome::fixtures;

    #[test]
    fn only_the_same_build_and_inputs_mean_broken_determinism() {
        let folder = std::env::temp_dir().join(format!("anatomy-replay-{}", std::process::id()));
        let request = fixtures::request();
        let outcome = fixtures::outcome(&request);
        digest_store::save(&folder, &RunKey::of(&request, "one"), &outcome, Vec::new())
            .expect("a trace");
        let why = |digest: &str, key: RunKey| {
            why_different(digest_store::find(&folder, digest), &key, &request, &outcome, &[])
        };
        let mut fewer = RunKey::of(&request, "one");
        fewer.settings.set(&request.scenario, "step.1=off").expect("a step");
        for (page, expected) in [
            (why(&outcome.digest, RunKey::of(&request, "two")), "the builds differ: this is two"),
            (why("ffffffff", RunKey::of(&request, "two")), "this is build two"),
            (why(&outcome.digest, fewer), "a different setting: no step.1"),
        ] {
            assert!(page.contains(expected) && !page.contains("determinism"), "{page}");
        }
        assert!(
            why(&outcome.digest, RunKey::of(&request, "one")).contains("determinism is broken")
        );
        std::fs::remove_dir_all(&folder).expect("the folder");
    }
}
