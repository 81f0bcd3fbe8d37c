//! The file of `--events`.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use harness_env::Lock;
use harness_env::real::Replacement;
use harness_scenario::outcome::Event;
use harness_scenario::{Calendar, EventSink, mark};
use harness_sim::fork;

use crate::cli::error::CliError;
use crate::cli::{output, request, signals};

#[derive(serde::Serialize)]
struct EventLine<'e> {
    /// The clock time, as in RFC 3339.
    time: String,
    #[serde(flatten)]
    event: &'e Event,
}

/// The open file or its first write error; `None` once it is finished.
type State = Option<io::Result<BufWriter<Replacement>>>;

/// Clones share the file.
#[derive(Clone)]
pub struct EventFile {
    path: PathBuf,
    state: Arc<Lock<State>>,
}

impl EventFile {
    pub fn create(path: &Path) -> Result<Self, CliError> {
        let file =
            Replacement::new(path).map_err(|it| request::unwritable("--events", path, &it))?;
        let state = Arc::new(Lock::new(Some(Ok(BufWriter::new(file)))));
        Ok(EventFile { path: path.to_owned(), state })
    }

    pub fn sink(&self, calendar: Calendar) -> EventSink {
        let state = Arc::clone(&self.state);
        let is_first = AtomicBool::new(true);
        Arc::new(move |event| {
            let mut state = state.lock();
            let Some(Ok(file)) = &mut *state else { return };
            let line = EventLine { time: calendar.stamp(event.at), event };
            let line = match is_first.swap(false, Ordering::Relaxed) {
                true => serde_json::to_string(&mark::json(&line)),
                false => serde_json::to_string(&line),
            };
            let line = line.map_err(io::Error::other);
            if let Err(error) = line.and_then(|line| writeln!(file, "{line}")) {
                *state = Some(Err(error));
            }
        })
    }

    /// Makes a signal save the events so far before it ends the process.
    pub fn save_on_signal(&self) -> io::Result<()> {
        // A pipe has the events already, and a full one must not delay the exit.
        if self.path.exists() && !self.path.is_file() {
            return Ok(());
        }
        let file = self.clone();
        signals::watch(async move |mut signals| {
            let signal = signals.next().await;
            let (_awake, mut state) = (fork::AWAKE.lock(), file.state.lock());
            if let Err(error) = close(&mut state) {
                let text = format!("--events {}: {error}", file.path.display());
                output::print_labelled("error", &text);
            }
            signal.exit();
        })
    }

    pub fn finish(self) -> Result<(), CliError> {
        close(&mut self.state.lock()).map_err(|it| request::unwritable("--events", &self.path, &it))
    }
}

fn close(state: &mut State) -> io::Result<()> {
    state.take().map_or(Ok(()), |file| file?.into_inner()?.finish())
}
