//! A service appends events to a log with checksums, and syncs each before it responds. Recovery
//! reads the log up to the first damaged record, which was never acknowledged.
//!
//! The faulty recovery leaves that record in the file, and appends after it. The next recovery stops
//! at the same place, and loses all events since the first one.

use std::fs::File;
use std::io::{self, Write};

use anatomy_cluster::{Chaos, Result, Sim};
use tokio::time::sleep;

use super::Version::{self, Fixed};
use super::{call, encode, ok, read_log, serve, start_program, sync_directory};
use crate::secs;

const PIN: &str = "power off api during its 1st sync of events, for 500ms; \
                   kill api after its 1st read from test containing shipped, for 500ms; \
                   leave zeros in appended data";
const SYMPTOM: &str = "acknowledged events are lost";

const EVENTS: [&str; 4] = ["ordered", "paid", "shipped", "delivered"];

struct Log {
    file: File,
    events: Vec<String>,
}

impl Log {
    fn recover(version: Version) -> io::Result<Self> {
        let intact = read_log("events")?;
        let file = File::options().create(true).append(true).open("events")?;
        if version == Fixed && file.metadata()?.len() > intact.bytes {
            file.set_len(intact.bytes)?;
        }
        // The previous process may have ended before it synced its last record.
        file.sync_all()?;
        sync_directory()?;
        Ok(Self { file, events: intact.records })
    }

    fn append(&mut self, event: &str) -> io::Result<()> {
        if !self.events.iter().any(|stored| stored == event) {
            self.file.write_all(encode(event).as_bytes())?;
            self.file.sync_data()?;
            self.events.push(event.to_owned());
        }
        Ok(())
    }
}

fn main() -> io::Result<()> {
    let mut log = Log::recover(Version::of_this_program())?;
    serve(|request| match request.strip_prefix("append ") {
        Some(event) => log.append(event).map(|()| ok()),
        None => Ok(log.events.join(" ")),
    })
}

async fn service(sim: Sim, version: Version) -> Result {
    start_program(sim, main, version).await;
    sim.chaos("api", Chaos::ANY);
    for event in EVENTS {
        call(sim, &format!("append {event}")).await?;
        sleep(secs(1)).await;
    }

    sim.heal();
    let found = call(sim, "list").await?;
    assert!(found == EVENTS.join(" "), "{SYMPTOM}: the log has {found:?}");
    Ok(())
}

tests!();
