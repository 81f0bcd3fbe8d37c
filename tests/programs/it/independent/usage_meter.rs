//! A meter adds up numbered readings. It appends each to a journal, and after every fourth one it
//! saves a snapshot and empties the journal.
//!
//! The faulty recovery applies the whole journal to the snapshot. After a crash between those two
//! steps, the snapshot already includes these readings, so they count twice.

use std::fs::{self, File};
use std::io::{self, Write};

use anatomy_cluster::{Chaos, Result, Sim};

use super::Version::{self, Faulty};
use super::{call, encode, ok, read_log, read_text, serve, start_program, sync_directory};

const PIN: &str = "kill api before its 5th change of journal, for 500ms";
const SYMPTOM: &str = "the meter has a wrong total";

const SNAPSHOT_INTERVAL: u32 = 4;

/// A single reading, or the sum of all readings up to `sequence`.
#[derive(Clone, Copy, Default)]
struct Usage {
    sequence: u32,
    amount: u32,
}

impl Usage {
    fn parse(text: &str) -> Option<Self> {
        let (sequence, amount) = text.split_once(' ')?;
        Some(Self { sequence: sequence.parse().ok()?, amount: amount.parse().ok()? })
    }

    fn text(self) -> String {
        format!("{} {}", self.sequence, self.amount)
    }

    fn add(&mut self, reading: Self) {
        self.sequence = reading.sequence;
        self.amount += reading.amount;
    }
}

struct Meter {
    journal: File,
    total: Usage,
}

impl Meter {
    fn recover(version: Version) -> io::Result<Self> {
        let mut total = Usage::parse(&read_text("snapshot")?).unwrap_or_default();
        let intact = read_log("journal")?;
        for reading in intact.records.iter().filter_map(|record| Usage::parse(record)) {
            if version == Faulty || reading.sequence > total.sequence {
                total.add(reading);
            }
        }
        let journal = File::options().create(true).append(true).open("journal")?;
        journal.set_len(intact.bytes)?;
        journal.sync_all()?;
        sync_directory()?;
        Ok(Self { journal, total })
    }

    fn record(&mut self, reading: Usage) -> io::Result<()> {
        if reading.sequence <= self.total.sequence {
            return Ok(());
        }
        self.journal.write_all(encode(&reading.text()).as_bytes())?;
        self.journal.sync_data()?;
        self.total.add(reading);
        if reading.sequence.is_multiple_of(SNAPSHOT_INTERVAL) {
            self.compact()?;
        }
        Ok(())
    }

    fn compact(&self) -> io::Result<()> {
        let mut draft = File::create("draft")?;
        draft.write_all(self.total.text().as_bytes())?;
        draft.sync_all()?;
        fs::rename("draft", "snapshot")?;
        sync_directory()?;
        self.journal.set_len(0)?;
        self.journal.sync_all()
    }
}

fn main() -> io::Result<()> {
    let mut meter = Meter::recover(Version::of_this_program())?;
    serve(|request| match request.strip_prefix("record ").and_then(Usage::parse) {
        Some(reading) => meter.record(reading).map(|()| ok()),
        None => Ok(meter.total.amount.to_string()),
    })
}

async fn service(sim: Sim, version: Version) -> Result {
    start_program(sim, main, version).await;
    sim.chaos("api", Chaos::ANY);
    for sequence in 1..=6 {
        call(sim, &format!("record {sequence} 10")).await?;
    }

    sim.heal();
    let total = call(sim, "total").await?;
    assert!(total == "60", "{SYMPTOM}: expected 60, found {total}");
    Ok(())
}

tests!();
