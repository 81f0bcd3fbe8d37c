//! An *origin* is a run that stops at its first `chaos` call, and then continues a copy of itself for each order.
//!
//! The driver sends an [`Order`], and gets a [`Reply`] when the copy has ended and the snapshot is ready for the next
//! one. The copy leaves its result like any other run. If it crashes, the origin ends without a reply.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::model::config::Detail;
use crate::model::schedule::Schedule;
use crate::model::suite::Guidance;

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

#[cfg(feature = "programs")]
pub(crate) use copies::{become_origin, serve};

#[cfg(feature = "programs")]
mod copies {
    use std::os::unix::net::UnixStream;
    use std::path::{Path, PathBuf};

    use harness_env::Lock;
    use harness_sim::fork::{self, Forked, Paused};
    use harness_sim::posix::footprint;
    use harness_sim::posix::kept::{Kept, temporary_files};
    use harness_vtime::{Inherited, Snapshot};

    use super::{Order, Reply, receive, send};
    use crate::state::directory::directory;

    static DRIVER: Lock<Option<(UnixStream, Inherited, PathBuf)>> = Lock::new(None);

    /// Makes the next run of this process an origin. That never ends its test, so it lists its temporary files in the
    /// file `list`, for the driver to remove.
    pub(crate) fn become_origin(driver: UnixStream, list: PathBuf) {
        let inherited = Inherited::now().expect("a search has read /proc before");
        *DRIVER.lock() = Some((driver, inherited, list));
    }

    /// In an origin, this returns only in the copies, each with its order. In any other run it returns `None`.
    pub(crate) fn serve() -> Option<Order> {
        let (driver, inherited, list) = DRIVER.lock().take()?;
        fork::pause(move |paused| match copy_for_each_order(paused, &driver, &inherited, &list) {
            Ok(order) => Some(order),
            Err(error) => {
                _ = send(&driver, &Reply::Err(error.0));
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

    fn copy_for_each_order(
        paused: &Paused,
        driver: &UnixStream,
        inherited: &Inherited,
        list: &Path,
    ) -> Result<Order, Refusal> {
        let directory = directory();
        let mut files = temporary_files();
        files.retain(|path| !directory.owns(path));
        std::fs::write(list, serde_json::to_string(&files)?)?;
        paused.check()?;
        files.extend(directory.root());
        let is_restored =
            |path: &Path| directory.owns(path) || files.iter().any(|top| path.starts_with(top));
        footprint::describe(is_restored).map_or(Ok(()), Err)?;
        let mut snapshot = Snapshot::take(inherited, &files)?;
        let kept = Kept::new(files);
        loop {
            let order = receive(driver)?;
            match paused.check()?.fork()? {
                Forked::Copy => {
                    kept.adopt();
                    return Ok(snapshot.resume().map(|()| order)?);
                }
                Forked::Ended(status) if status.success() => snapshot.repair()?,
                Forked::Ended(_) => fork::exit(1),
            }
            send(driver, &Reply::Ok(()))?;
        }
    }
}
