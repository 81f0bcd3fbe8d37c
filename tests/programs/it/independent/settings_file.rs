//! A service replaces its settings atomically: it writes a temporary file, syncs it, and renames it.
//!
//! The faulty version does not truncate the temporary file, which normally does not exist. If a crash
//! has left one behind and the next settings are shorter, they end with the rest of the old ones.

use std::fs::{self, File};
use std::io::{self, Write};

use anatomy_cluster::{Chaos, Result, Sim};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use tokio::time::timeout;

use super::Version::{self, Fixed};
use super::{ok, read_text, send, serve, start_program, sync_directory};
use crate::secs;

const PIN: &str = "kill api after its 1st sync of draft, for 500ms; input seed 12";
const SYMPTOM: &str = "the settings match no order of the requests";

const LEVELS: [&str; 5] = ["off", "info", "debug", "warning", "critical"];

fn save(settings: &str, version: Version) -> io::Result<()> {
    let mut options = File::options();
    let mut draft = options.write(true).create(true).truncate(version == Fixed).open("draft")?;
    draft.write_all(settings.as_bytes())?;
    draft.sync_all()?;
    fs::rename("draft", "settings")?;
    sync_directory()
}

fn main() -> io::Result<()> {
    let version = Version::of_this_program();
    // The previous process may have ended before it synced its last rename.
    sync_directory()?;
    serve(|request| match request.strip_prefix("set ") {
        Some(settings) => save(settings, version).map(|()| ok()),
        None => read_text("settings"),
    })
}

fn request() -> impl Strategy<Value = String> {
    let set = select(&LEVELS[..]).prop_map(|level| format!("set log={level}"));
    prop_oneof![2 => set, 1 => Just("get".to_owned())]
}

async fn service(sim: Sim, version: Version) -> Result {
    start_program(sim, main, version).await;
    sim.chaos("api", Chaos::ANY);
    let requests = sim.input("requests", vec(request(), 1..7));
    let attempt = async |request: &String| timeout(secs(5), send(request)).await?;
    let history = sim.workload(1, requests, attempt).await;

    sim.heal();
    history.read("get".to_owned()).await?;
    let verdict = history.check(String::new(), |model, request| {
        let Some(settings) = request.strip_prefix("set ") else { return model.clone() };
        settings.clone_into(model);
        ok()
    });
    verdict.map_err(|error| format!("{SYMPTOM}: {}", error.message()).into())
}

tests!();
