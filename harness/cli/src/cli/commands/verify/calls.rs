//! Finds the first system call in which two runs of real programs differ.
//!
//! Each run is repeated in a worker that writes all calls to a file. That is slow, so it follows only a difference.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use harness_explore::workers::{Failure, Workers};
use harness_scenario::{Calendar, Request, escape};

use crate::cli::request;

/// How often two runs with calls are compared before we give up.
const ATTEMPTS_MAX: usize = 3;
/// The most calls that are named. An early one can differ without an effect.
const CALLS_MAX: usize = 4;
/// The characters of an answer that are shown before its first difference, and in all.
const BEFORE: usize = 40;
const WIDTH: usize = 120;
/// How much longer a run may take if it writes its calls.
const SLOWDOWN: u32 = 10;

/// Describes the first calls that differ. `timeout` is that of an ordinary run.
pub(super) fn difference(request: &Request, timeout: Duration) -> String {
    let attempt = || -> Result<Option<String>, String> {
        let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
        let [first, second] = ["first", "second"].map(|name| folder.path().join(name));
        if record(request, &first, timeout)? == record(request, &second, timeout)? {
            return Ok(None);
        }
        let lines = |path| File::open(path).map(|file| BufReader::new(file).lines());
        let compared = lines(&first)
            .and_then(|first| compare(&request.scenario.calendar, first, lines(&second)?));
        compared.map(Some).map_err(|error| error.to_string())
    };
    match (0..ATTEMPTS_MAX).find_map(|_| attempt().transpose()) {
        Some(Ok(page)) => page,
        Some(Err(error)) => format!("  the system calls cannot be compared: {error}\n"),
        None => format!(
            "  {ATTEMPTS_MAX} more pairs of runs with system call tracing showed no difference\n"
        ),
    }
}

/// Executes a run that writes its calls to a file, and returns its digest.
fn record(request: &Request, file: &Path, timeout: Duration) -> Result<String, String> {
    let file = harness_scenario::escape::shell(&file.to_string_lossy());
    let workers = Workers {
        program: std::env::current_exe().map_err(|error| error.to_string())?,
        build: request::program_hash(),
        launcher: Some(format!("env ANATOMY_CALLS={file}")),
        timeout: timeout.saturating_mul(SLOWDOWN),
    };
    Ok(workers.execute(request).map_err(Failure::into_text)?.digest)
}

/// Compares two lists of calls, up to the first place at which they are not the same call.
fn compare<Lines: Iterator<Item = io::Result<String>>>(
    calendar: &Calendar,
    mut first: Lines,
    mut second: Lines,
) -> io::Result<String> {
    let (mut page, mut count) = (String::new(), 0);
    while count < CALLS_MAX {
        let lines = [first.next().transpose()?, second.next().transpose()?];
        match &lines {
            [None, None] => break,
            [one, other] if one == other => continue,
            _ => {}
        }
        let [one, other] = lines.each_ref().map(|line| line.as_ref()?.rsplit_once('\t'));
        page += if count == 0 { "  first different call: " } else { "  then: " };
        count += 1;
        match one.zip(other).filter(|(one, other)| one.0 == other.0) {
            Some(((call, one), (_, other))) => {
                let same =
                    one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
                let [one, other] = [one, other].map(|answer| excerpt(answer, same));
                page += &format!(
                    "{}\n    one run:   {one}\n    the other: {other}\n",
                    describe(calendar, call)
                );
            }
            None => {
                let [one, other] = [one, other].map(|it| match it {
                    Some((call, answer)) => {
                        format!("{}: {}", describe(calendar, call), excerpt(answer, 0))
                    }
                    None => "no further call".to_owned(),
                });
                page += &format!(
                    "the runs make different calls\n    one run:   {one}\n    the other: {other}\n"
                );
                break;
            }
        }
    }
    Ok(if count == 0 {
        "  the real programs' system calls and their results are equal\n".to_owned()
    } else {
        page
    })
}

/// Describes the time, the thread and the name of a call.
fn describe(calendar: &Calendar, call: &str) -> String {
    let mut fields = call.split('\t');
    let [nanos, thread, name] = [(); 3].map(|()| fields.next().unwrap_or_default());
    let at = calendar.offset_of(harness_env::WallTime(nanos.parse().unwrap_or_default()));
    let millis = (at.rem_euclid(1.0) * 1000.0) as u32;
    escape::terminal(&format!("{name} at {}.{millis:03} on {thread}", calendar.time(at)))
}

/// Returns the part of an answer around a character.
fn excerpt(answer: &str, place: usize) -> String {
    let skipped = place.saturating_sub(BEFORE);
    let text: String = answer.chars().skip(skipped).take(WIDTH).collect();
    let dots = |is_cut| if is_cut { "…" } else { "" };
    format!(
        "{}{}{}",
        dots(skipped > 0),
        escape::terminal(&text),
        dots(answer.chars().count() > skipped + WIDTH)
    )
}

#[test]
fn comparison_names_different_answers_and_ends_at_a_different_call() {
    let request = harness_scenario::outcome::fixtures::request();
    let calendar = &request.scenario.calendar;
    let line = |call: &str| {
        Ok(format!("{}\tdb, thread 2 (sh)\t{call}", calendar.zero().0 + 1_500_000_000))
    };
    let page = |first: &[&str], second: &[&str]| {
        let [first, second] = [first, second]
            .map(|calls| Vec::from_iter(calls.iter().map(|it| line(it))).into_iter());
        compare(calendar, first, second).unwrap().replace(&calendar.time(1.5), "T")
    };
    assert_eq!(
        page(
            &["close(3)\t0", "read(4)\t1", "fork()\t5", "close(1)\t0"],
            &["close(3)\t0", "read(4)\t2"]
        ),
        "  first different call: read(4) at T.500 on db, thread 2 (sh)\n    one run:   1\n    the other: 2\n  \
         then: the runs make different calls\n    one run:   fork() at T.500 on db, thread 2 (sh): 5\n    \
         the other: no further call\n"
    );
    assert!(page(&["close(3)\t0"], &["close(3)\t0"]).contains("are equal"));
}
