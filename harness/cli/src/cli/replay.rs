//! `anatomy replay`.

use super::args::ReplayArgs;
use super::digest_store::Header;
use super::error::CliError;
use super::live::LiveView;
use super::{digest_store, output, request};
use harness_explore::sweep::{RunKey, pool};
use harness_scenario::Calendar;
use harness_scenario::outcome::Event;
use harness_scenario::{Outcome, Runner};

/// Repeats a run and compares its digest. If it differs, prints the first event that differs from
/// the stored trace.
pub fn replay(args: &ReplayArgs, runner: Runner) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let mut request = request::request(&scenario, &args.options, Some(args.seed))?;
    let stored = digest_store::find(&digest_store::folder(), &args.digest);
    request.against = stored.as_ref().map(|file| file.trace.as_slice().into());
    let view = LiveView::start(&mut request);
    let outcome = pool::execute(runner, request.clone());
    drop(view);
    let outcome = outcome.map_err(CliError::Failed)?;
    if outcome.digest.starts_with(&args.digest) {
        output::print_result(&format!("the same run: digest {}\n", outcome.digest));
        return Ok(u8::from(!outcome.violations.is_empty()));
    }
    let mut page =
        format!("a different run: digest {}, expected {}\n", outcome.digest, args.digest);
    let key = RunKey::of(&request, &request::program_hash());
    match stored {
        Some(file) => {
            page += &different_inputs(&file.header, &key, args.seed);
            page += &first_difference(&scenario.calendar, &outcome);
        }
        None => {
            page += "no trace is stored for the expected digest, so the first event that differs is \
                     unknown\n";
        }
    }
    if let Err(error) = digest_store::save(&digest_store::folder(), &key, &outcome) {
        page += &format!("note: the digest trace is not stored: {error}\n");
    }
    output::print_result(&page);
    Ok(1)
}

/// Lists the inputs in which the stored run differs from this one.
fn different_inputs(stored: &Header, key: &RunKey, seed: u64) -> String {
    let mut page = String::new();
    let mut differs = |input: &str, differs: bool| {
        if differs {
            page += &format!("the expected run had another {input}\n");
        }
    };
    differs("seed", stored.seed != seed);
    differs("scenario", (&stored.key.scenario, &stored.key.text) != (&key.scenario, &key.text));
    differs("build of this program", stored.key.build != key.build);
    differs("end (--until)", stored.key.until != key.until);
    for (name, setting) in stored.key.settings.iter() {
        let now = key.settings.iter().find(|(known, _)| *known == name).map(|(_, now)| now);
        differs(&format!("setting: {name}={setting}"), now.is_none_or(|now| now != setting));
    }
    page
}

fn first_difference(calendar: &Calendar, outcome: &Outcome) -> String {
    match &outcome.diverged {
        Some(event) => format!("the first difference is {}\n", describe(calendar, event)),
        None => format!(
            "this run ends after {} events, the expected one continues\n",
            outcome.digest_trace.len()
        ),
    }
}

/// Describes an event with its number, time and machine.
pub fn describe(calendar: &Calendar, event: &Event) -> String {
    let clock = format!("{} {}", calendar.date(event.at), calendar.time(event.at));
    let millis = (event.at.rem_euclid(1.0) * 1000.0) as u32;
    format!("event {} at {clock}.{millis:03} on {}", event.index, event.describe())
}
