//! Makes a run inconclusive if it reads a real file that a fault should have reached.
//!
//! An in-process host's `std::fs` uses the real disk, where no fault can fail, lose or tear a write. Its async code
//! also cannot be killed between two calls. That is harmless for a file that nobody reads, such as a log.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use harness_sim::ProcessId;
use harness_sim::posix::{FileCall, FileRead};

use super::active::{ActiveFault, faults};
use crate::hosts::system::Observer;
use crate::hosts::target::Target;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::kinds::Chaos;
use crate::state::directory::directory;
use crate::state::report::{fail_as_inconclusive, report};
use crate::state::{self, world};

/// The age at which Linux writes changes back without a sync.
const WRITEBACK: Duration = Duration::from_secs(30);
const DISK_KINDS: [Chaos; 4] =
    [Chaos::PowerLoss, Chaos::FullDisk, Chaos::FailingDisk, Chaos::SlowDisk];
const REMEDY: &str = "Run it with `Program::function`, or use `env.disk()`";

#[derive(Default)]
pub(crate) struct RealFiles {
    threats: RefCell<Vec<Threat>>,
    /// The last change of each file's data, and of each name.
    unsynced: RefCell<BTreeMap<(PathBuf, Part), Change>>,
    /// The file of the latest change.
    previous: RefCell<PathBuf>,
    /// The files that a fault should have reached, each with the explanation.
    spared: RefCell<BTreeMap<PathBuf, String>>,
    /// The files that each process has written, and the directories that it has asked for.
    own: RefCell<BTreeMap<(ProcessId, PathBuf), Own>>,
    /// The files that have got data.
    written: RefCell<BTreeSet<PathBuf>>,
    /// The files that each host has opened for appending.
    logs: RefCell<BTreeSet<(String, PathBuf)>>,
    /// The entries of the temporary directory that a host has made, each with its process.
    temporary: RefCell<BTreeMap<PathBuf, ProcessId>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Own {
    File,
    Directory,
}

pub(crate) fn real_files() -> Rc<RealFiles> {
    state::get()
}

/// A fault or chaos, for as long as it is active.
struct Threat {
    fault: ActiveFault,
    target: Target,
    reach: Reach,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The test expects writes to fail.
    Errors,
    /// It could change the result of any write.
    Disk,
    /// It could kill the host between two changes.
    Kill,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Data,
    Name,
}

struct Change {
    host: String,
    at: Duration,
}

impl RealFiles {
    pub fn add_threat(&self, fault: ActiveFault, target: Target, reach: Reach) {
        self.threats.borrow_mut().push(Threat { fault, target, reach });
    }

    pub fn add_chaos(&self, fault: ActiveFault, target: Target, kinds: &[Chaos]) {
        if kinds.iter().any(|kind| DISK_KINDS.contains(kind)) {
            self.add_threat(fault, target, Reach::Disk);
        } else if kinds.contains(&Chaos::Kill) {
            self.add_threat(fault, target, Reach::Kill);
        }
    }

    pub(super) fn on_power_loss(&self, host: &str) {
        let (own, others) =
            self.unsynced.take().into_iter().partition(|(_, change)| change.host == host);
        self.unsynced.replace(others);
        for ((path, _), change) in own {
            if world().now() < change.at + WRITEBACK {
                self.spare(
                    &path,
                    format!("a power loss cannot undo the unsynced writes of {host}. {REMEDY}"),
                );
            }
        }
    }

    /// Returns whether the caller recovers nothing with this read:
    ///
    /// * A lock file is opened whether it exists or not, and is empty.
    /// * A logger checks the length of the file that it writes, and lists its old ones.
    /// * `create_dir_all` looks at a directory that exists.
    /// * A process reads back its temporary file. Disk faults spare the `/tmp` of a real program too.
    fn is_routine(&self, path: &Path, read: FileRead) -> bool {
        if read == FileRead::ContentIfAny && !self.written.borrow().contains(path) {
            return true;
        }
        let Some(unit) = units().caller() else { return false };
        let process = unit.process().id;
        let own = self.own.borrow().get(&(process, path.to_owned())).copied();
        let is_log = || self.logs.borrow().contains(&(unit.host.clone(), path.to_owned()));
        let is_temporary = |it: &Path| self.temporary.borrow().get(it) == Some(&process);
        let is_routine = match read {
            FileRead::Status => own.is_some() || is_log(),
            FileRead::Listing => own == Some(Own::Directory) || is_log(),
            FileRead::Content | FileRead::ContentIfAny => own == Some(Own::Directory),
        };
        is_routine || path.ancestors().any(is_temporary)
    }

    fn spare(&self, path: &Path, explanation: String) {
        self.spared.borrow_mut().entry(path.to_owned()).or_insert(explanation);
    }

    fn record(&self, host: &str, call: FileCall<'_>, path: &Path) {
        let mut unsynced = self.unsynced.borrow_mut();
        let change = || Change { host: host.to_owned(), at: world().now() };
        if let FileCall::Rename(from) = call {
            let data = unsynced.remove(&(from.to_owned(), Part::Data));
            unsynced.extend(data.map(|data| ((path.to_owned(), Part::Data), data)));
            unsynced.insert((from.to_owned(), Part::Name), change());
            let explanation = self.spared.borrow().get(from).cloned();
            explanation.into_iter().for_each(|explanation| self.spare(path, explanation));
        }
        let part = if call == FileCall::Write { Part::Data } else { Part::Name };
        unsynced.insert((path.to_owned(), part), change());
    }
}

impl Observer for RealFiles {
    fn on_file_change(&self, call: FileCall<'_>, path: &Path, follows_another: bool) {
        // A kubelet also writes real files, but only to provide volumes.
        let unit = units().caller().filter(|unit| user_code().runs_in(unit.process().id));
        let is_device = path.parent() == Some(Path::new("/dev")) || path.starts_with("/proc");
        let Some(unit) = unit.filter(|_| !is_device) else { return };
        let own = match call {
            FileCall::Write => Some(Own::File),
            FileCall::MakeDirectory { .. } => Some(Own::Directory),
            _ => None,
        };
        self.own.borrow_mut().extend(own.map(|own| ((unit.process().id, path.to_owned()), own)));
        if call == (FileCall::MakeDirectory { is_new: false }) {
            return;
        }
        match call {
            FileCall::Write | FileCall::Rename(_) => {
                _ = self.written.borrow_mut().insert(path.to_owned())
            }
            FileCall::Append => {
                _ = self.logs.borrow_mut().insert((unit.host.clone(), path.to_owned()))
            }
            _ => {}
        }
        let is_new = matches!(call, FileCall::Create | FileCall::MakeDirectory { .. });
        if is_new && path.parent() == Some(&std::env::temp_dir()) {
            self.temporary.borrow_mut().entry(path.to_owned()).or_insert(unit.process().id);
        }
        self.record(&unit.host, call, path);
        let (label, previous) = (unit.label(), self.previous.replace(path.to_owned()));
        let mut threats = self.threats.borrow_mut();
        threats.retain(|threat| faults().is_active(threat.fault));
        for Threat { target, reach, .. } in threats.iter() {
            match reach {
                Reach::Kill if follows_another && target.covers(&unit) => {
                    let explanation = format!(
                        "a kill cannot land between two `std::fs` calls in the async code of {label}. Use \
                         `tokio::fs`, or run it with `Program::function`"
                    );
                    self.spare(&previous, explanation.clone());
                    self.spare(path, explanation);
                }
                Reach::Kill => {}
                _ if !target.hosts().contains(&unit.host) => {}
                Reach::Errors if call != FileCall::Remove => fail_as_inconclusive(&format!(
                    "{label} writes {} during a disk fault, which cannot reach `std::fs` and `tokio::fs` in an \
                     in-process host. {REMEDY}",
                    directory().shorten(path)
                )),
                Reach::Errors | Reach::Disk => self.spare(
                    path,
                    format!(
                        "power losses and disk faults cannot reach `std::fs` and `tokio::fs` in {label}. {REMEDY}, \
                         or leave those faults out"
                    ),
                ),
            }
        }
    }

    /// As in a file system with a journal, any sync makes the earlier names durable.
    fn on_file_sync(&self, path: &Path) {
        let Some(unit) = units().caller() else { return };
        self.unsynced.borrow_mut().retain(|(own, part), change| match part {
            Part::Data => own != path,
            Part::Name => change.host != unit.host,
        });
    }

    fn on_file_read(&self, path: &Path, read: FileRead) {
        let spared = self.spared.borrow();
        let itself = spared.get_key_value(path).filter(|_| !self.is_routine(path, read));
        let is_listed = |file: &Path| {
            let is_directory =
                self.own.borrow().iter().any(|((_, it), own)| it == file && *own == Own::Directory);
            file.parent() == Some(path) && (is_directory || !self.is_routine(file, read))
        };
        let listed =
            || spared.iter().find(|(file, _)| read == FileRead::Listing && is_listed(file));
        if let Some((file, explanation)) = itself.or_else(listed) {
            let reader = units().caller().map_or("the test".to_owned(), |unit| unit.label());
            let file = directory().shorten(file);
            report().add_gap(format!("{reader} reads {file}, but {explanation}"));
        }
    }

    fn has_faults(&self) -> bool {
        faults().any_is_active()
    }
}
