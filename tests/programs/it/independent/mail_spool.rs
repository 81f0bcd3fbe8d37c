//! A mail server writes each message to a temporary file, syncs it, and renames it into the spool.
//! After a disk error, it waits a second and tries once more.
//!
//! If only the sync has failed, the faulty version repeats only the sync. The kernel has dropped the
//! data by then, so the second sync succeeds, and the server accepts a message that it has lost.

use std::fs::{self, File};
use std::io::{self, Write};

use anatomy_cluster::{Chaos, Result, Sim};

use super::Version::{self, Faulty, Fixed};
use super::{call, ok, read_text, serve, start_program, sync_directory};
use crate::secs;

const PIN: &str = "fail the disk of api during its 1st sync of incoming, for 500ms";
const SYMPTOM: &str = "an accepted message is damaged";

const MESSAGES: [(&str, &str); 2] = [("greeting", "hello Ada"), ("reminder", "lunch is at noon")];

fn write_incoming(body: &str) -> io::Result<File> {
    let mut file = File::create("incoming")?;
    file.write_all(body.as_bytes())?;
    Ok(file)
}

fn accept(id: &str, body: &str, version: Version) -> io::Result<()> {
    let file = write_incoming(body)?;
    if let Err(error) = file.sync_all() {
        eprintln!("cannot sync message {id}, retrying: {error}");
        std::thread::sleep(secs(1));
        match version {
            Faulty => file.sync_all()?,
            Fixed => write_incoming(body)?.sync_all()?,
        }
    }
    fs::rename("incoming", id)?;
    sync_directory()
}

fn main() -> io::Result<()> {
    let version = Version::of_this_program();
    // The previous process may have ended before it synced its last rename.
    sync_directory()?;
    serve(|request| match Vec::from_iter(request.splitn(3, ' '))[..] {
        ["send", id, body] => accept(id, body, version).map(|()| ok()),
        ["fetch", id] => read_text(id),
        _ => Ok("bad request".to_owned()),
    })
}

async fn service(sim: Sim, version: Version) -> Result {
    start_program(sim, main, version).await;
    sim.chaos("api", Chaos::ANY);
    for (id, body) in MESSAGES {
        call(sim, &format!("send {id} {body}")).await?;
    }

    sim.heal();
    for (id, body) in MESSAGES {
        let found = call(sim, &format!("fetch {id}")).await?;
        assert!(found == body, "{SYMPTOM}: {id} contains {found:?}");
    }
    Ok(())
}

tests!();
