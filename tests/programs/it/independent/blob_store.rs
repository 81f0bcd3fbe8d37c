//! A store keeps immutable blobs, and syncs each before it responds. A repeated upload finds the
//! blob's file, and writes it again only if its content is incomplete.
//!
//! The faulty version assumes that a complete file is durable. After a crash between the write and
//! the sync, it is only in the page cache, and a power loss destroys an acknowledged blob.

use std::fs::File;
use std::io::{self, Write};

use anatomy_cluster::{Chaos, Result, Sim};
use tokio::time::sleep;

use super::Version::{self, Fixed};
use super::{call, ok, read_text, serve, start_program, sync_directory};
use crate::secs;

const PIN: &str = "kill api during its 1st sync of logo, for 500ms; \
                   power off api after its 1st read from test containing manual, for 500ms";
const SYMPTOM: &str = "an acknowledged blob is damaged";

const BLOBS: [(&str, &str); 3] =
    [("logo", "a red circle"), ("manual", "press the button"), ("licence", "use it freely")];

fn put(name: &str, content: &str, version: Version) -> io::Result<()> {
    if read_text(name)? == content {
        if version == Fixed {
            File::open(name)?.sync_all()?;
            sync_directory()?;
        }
        return Ok(());
    }
    let mut file = File::create(name)?;
    file.write_all(content.as_bytes())?;
    file.sync_all()?;
    sync_directory()
}

fn main() -> io::Result<()> {
    let version = Version::of_this_program();
    serve(|request| match Vec::from_iter(request.splitn(3, ' '))[..] {
        ["put", name, content] => put(name, content, version).map(|()| ok()),
        ["get", name] => read_text(name),
        _ => Ok("bad request".to_owned()),
    })
}

async fn service(sim: Sim, version: Version) -> Result {
    start_program(sim, main, version).await;
    sim.chaos("api", Chaos::ANY);
    for (name, content) in BLOBS {
        call(sim, &format!("put {name} {content}")).await?;
        sleep(secs(1)).await;
    }

    sim.heal();
    for (name, content) in BLOBS {
        let found = call(sim, &format!("get {name}")).await?;
        assert!(found == content, "{SYMPTOM}: {name} contains {found:?}");
    }
    Ok(())
}

tests!();
