//! Executes runs with a common beginning in one worker, which forks where they differ.
//!
//! The worker writes each row as soon as it has it. It only saves time: if it dies, hangs or cannot fork, the
//! caller gets fewer outcomes, and executes the other runs from their start.

use std::io::{self, Read, Write};
use std::ops::ControlFlow;
use std::process::Stdio;
use std::sync::mpsc::sync_channel;

use serde::{Deserialize, Serialize};

use super::{Question, Workers, end, in_background, parse};
use harness_scenario::outcome::digest_trace::TraceFile;
use harness_scenario::{Outcome, Request};

/// The subcommand of the worker.
const SUBCOMMAND: &str = "answer-family";

/// The runs of a family.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FamilyQuestion {
    /// The first run.
    pub first: Question,
    /// [`Question::set`] of each other run.
    pub others: Vec<Vec<String>>,
}

/// Writes the row of the run `index` of a family, behind its index and its length.
///
/// # Errors
/// Those of `output`.
pub fn write_row(output: &mut impl Write, index: usize, row: &[u8]) -> io::Result<()> {
    output.write_all(&(index as u64).to_le_bytes())?;
    output.write_all(&(row.len() as u64).to_le_bytes())?;
    output.write_all(row)?;
    output.flush()
}

/// Reads the next row, unless it is incomplete.
fn read_row(input: &mut impl Read) -> Option<(usize, Outcome)> {
    let mut number = || {
        let mut bytes = [0; 8];
        input.read_exact(&mut bytes).ok().map(|()| u64::from_le_bytes(bytes))
    };
    let (index, length) = (number()?, number()?);
    let mut row = Vec::new();
    input.take(length).read_to_end(&mut row).ok().filter(|read| *read as u64 == length)?;
    Some((usize::try_from(index).ok()?, parse(&row).ok()?))
}

impl Workers {
    /// Executes requests with a common beginning ([`Course`](harness_scenario::Course)), and passes each outcome
    /// with the index of its request to `receive`, until that breaks. Some outcomes can be missing.
    ///
    /// The timeout holds for each row. [`Outcome::wall_seconds`] is the time since the previous row.
    pub fn execute_family(
        &self,
        requests: &[Request],
        receive: &mut dyn FnMut(usize, Outcome) -> ControlFlow<()>,
    ) {
        let Some((first, others)) = requests.split_first() else { return };
        let header = FamilyQuestion {
            first: Question::of(first, &self.build),
            others: others.iter().map(|other| Question::of(other, &self.build).set).collect(),
        };
        let trace = first.against.as_deref().unwrap_or_default().to_vec();
        let Ok(question) = (TraceFile { header, trace }).to_bytes() else { return };
        let Ok((mut worker, guard)) = self.start(SUBCOMMAND, Stdio::null()) else { return };
        let (stdin, stdout) = (worker.stdin.take(), worker.stdout.take());
        in_background(move || stdin.map(|mut stdin| stdin.write_all(&question)));
        let (sender, rows) = sync_channel(1);
        in_background(move || {
            let mut stdout = stdout?;
            std::iter::from_fn(|| read_row(&mut stdout)).try_for_each(|row| sender.send(row).ok())
        });
        let mut last = now();
        while let Ok((index, outcome)) = rows.recv_timeout(self.timeout) {
            let wall_seconds = std::mem::replace(&mut last, now()).elapsed().as_secs_f64();
            let is_asked = requests.get(index).is_some_and(|one| one.settings == outcome.settings);
            if !is_asked || receive(index, Outcome { wall_seconds, ..outcome }).is_break() {
                break;
            }
        }
        // Its children end with it.
        end(&mut worker, guard);
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the duration is output and does not influence a run"
)]
fn now() -> std::time::Instant {
    std::time::Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::outcome::fixtures;

    #[test]
    fn row_that_is_cut_anywhere_is_not_read() {
        let header = fixtures::outcome(&fixtures::request());
        let row = TraceFile { header, trace: vec![1, 2, 3] }.to_bytes().expect("a row");
        let mut bytes = Vec::new();
        write_row(&mut bytes, 5, &row).expect("memory");
        let (index, outcome) = read_row(&mut &bytes[..]).expect("a row");
        assert_eq!((index, outcome.digest_trace), (5, vec![1, 2, 3]));
        // Without its last two bytes, the row would be valid with a shorter trace.
        for length in [0, 8, 16, 100, bytes.len() - 2] {
            assert!(read_row(&mut &bytes[..length]).is_none(), "{length} bytes");
        }
    }
}
