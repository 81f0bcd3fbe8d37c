//! An *origin* is a run that stops at its first `chaos` call, and then continues a copy of itself for each order.
//!
//! The driver sends an [`Order`], and gets a [`Reply`] when the copy has ended and the snapshot is ready for the next
//! one. The copy leaves its result like any other run. If it crashes, the origin ends without a reply.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use harness_env::Lock;
use harness_sim::fork::{self, Forked, Paused};
use harness_sim::posix::footprint;
use harness_sim::posix::kept::{Kept, temporary_files};
#[cfg(feature = "programs")]
use harness_vtime::{Inherited, Snapshot};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::model::config::Detail;
use crate::model::schedule::Schedule;
use crate::model::suite::Guidance;
use crate::state::directory::directory;

/// A run that the driver asks for.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Order {
    pub schedule: Schedule,
    pub detail: Detail,
    pub guidance: Guidance,
}

impl Order {
    pub fn new(schedule: &Schedule, detail: Detail) -> Self {
        Order { schedule: schedule.clone(), detail, guidance: Guidance::default() }
    }
}

/// The error says why the run cannot be copied, and ends the origin.
pub(crate) type Reply = Result<(), String>;

/// Writes a message as one line of JSON.
///
/// # Errors
/// The other side has ended.
pub fn send(mut stream: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    stream.write_all((serde_json::to_string(message)? + "\n").as_bytes())
}

/// Reads such a line. The two sides take turns, so the buffer never takes a part of a later message.
///
/// # Errors
/// The other side has ended.
pub fn receive<T: DeserializeOwned>(stream: &UnixStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

static DRIVER: Lock<Option<Driver>> = Lock::new(None);

struct Driver {
    stream: UnixStream,
    list: PathBuf,
    #[cfg(feature = "programs")]
    inherited: Inherited,
}

/// Makes the next run of this process an origin. That never ends its test, so it lists its temporary files in the
/// file `list`, for the driver to remove.
pub(crate) fn become_origin(stream: UnixStream, list: PathBuf) {
    *DRIVER.lock() = Some(Driver {
        stream,
        list,
        #[cfg(feature = "programs")]
        inherited: Inherited::now().expect("a search has read /proc before"),
    });
}

/// In an origin, this returns only in the copies, each with its order. In any other run it returns `None`.
pub(crate) fn serve() -> Option<Order> {
    let driver = DRIVER.lock().take()?;
    fork::pause(move |paused| match copy_for_each_order(paused, &driver) {
        Ok(order) => Some(order),
        Err(error) => {
            _ = send(&driver.stream, &Reply::Err(error.0));
            fork::exit(1)
        }
    })
}

/// Why the run cannot be copied.
struct Refusal(String);

impl<E: std::fmt::Display> From<E> for Refusal {
    fn from(error: E) -> Self {
        Refusal(error.to_string())
    }
}

fn copy_for_each_order(paused: &Paused, driver: &Driver) -> Result<Order, Refusal> {
    let directory = directory();
    let mut files = temporary_files();
    files.retain(|path| !directory.owns(path));
    std::fs::write(&driver.list, serde_json::to_string(&files)?)?;
    paused.check()?;
    files.extend(directory.root());
    let is_restored =
        |path: &Path| directory.owns(path) || files.iter().any(|top| path.starts_with(top));
    footprint::describe(is_restored).map_or(Ok(()), Err)?;
    // Without programs, only a run that has no files yet gets here.
    #[cfg(feature = "programs")]
    let mut snapshot =
        Snapshot::has_programs().then(|| Snapshot::take(&driver.inherited, &files)).transpose()?;
    let kept = Kept::new(files);
    loop {
        let order = receive(&driver.stream)?;
        match paused.check()?.fork()? {
            Forked::Copy => {
                kept.adopt();
                #[cfg(feature = "programs")]
                snapshot.map_or(Ok(()), Snapshot::resume)?;
                return Ok(order);
            }
            Forked::Ended(status) if status.success() => {}
            Forked::Ended(_) => fork::exit(1),
        }
        #[cfg(feature = "programs")]
        snapshot.iter_mut().try_for_each(Snapshot::repair)?;
        send(&driver.stream, &Reply::Ok(()))?;
    }
}
