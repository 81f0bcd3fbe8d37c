//! The disks of a run's programs, and what a power loss does to them.
//!
//! Each disk replaces a host's or a volume's directory, so the test and the kubelet keep using
//! ordinary paths.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use harness_programs::{Machine, new_store};
use harness_sim::posix::unsimulated;
use harness_sim::program_driver::outside;
use harness_sim::{Process, ProcessId};
use harness_vtime::{Child, Damage as DiskDamage, Disk, Interface, Network, Store, export_files};
use tokio::sync::watch;

use super::exec::Requests;
use super::gateway::Gateway;
use super::names::Names;
use super::program::Program;
use super::start::Start;
use crate::hosts::system::ProgramDates;
use crate::hosts::unit::Unit;
use crate::hosts::user_code::user_code;
use crate::model::pod::Mount;
use crate::model::schedule::Damage;
use crate::state::report::{fail, report};
use crate::state::{self, config, world};

/// The share of power losses that leave zeros, in a run without a schedule.
const ZEROS_RATE: f64 = 0.1;

/// What the programs of a run share.
#[derive(Default)]
pub(crate) struct Programs {
    store: OnceCell<Arc<Store>>,
    network: OnceCell<Network>,
    /// By the subdirectory that each replaces.
    drives: RefCell<BTreeMap<PathBuf, Rc<Drive>>>,
    /// The simulated processes whose real processes still exist.
    pub(super) drivers: RefCell<Vec<Weak<Process>>>,
    pub(super) awaited: RefCell<Vec<watch::Receiver<Start>>>,
    pub(super) requests: Requests,
    /// The hosts that have a program.
    pub(crate) hosts: RefCell<BTreeMap<String, Program>>,
    pub(super) starts: RefCell<BTreeMap<String, Rc<watch::Sender<Start>>>>,
    /// Those that are in a failover.
    pub(super) switching: RefCell<BTreeSet<String>>,
    /// Those whose program is running.
    pub(super) servers: RefCell<BTreeMap<String, Weak<Interface>>>,
    /// By their host.
    pub(crate) gateways: RefCell<BTreeMap<String, Rc<Gateway>>>,
    pub(crate) is_suite_running: Cell<bool>,
    /// Shows a program to the search before it runs, until that returns `true`: it then watches its threads.
    pub(crate) attend: Cell<Option<Attend>>,
}

type Attend = fn(ProcessId, &mut Child) -> bool;

pub(crate) fn programs() -> Rc<Programs> {
    state::get()
}

/// A disk, which outlives the programs that use it.
pub(super) struct Drive {
    pub machine: Machine,
    /// The host whose program has last written to it.
    pub host: RefCell<String>,
    /// See [`Program::is_repaired`].
    is_repaired: Cell<bool>,
    /// The hashes of what programs have added to it.
    contents: RefCell<BTreeSet<u64>>,
}

impl Programs {
    pub(super) fn network(&self) -> &Network {
        self.network.get_or_init(|| Network::new(Arc::new(Names)))
    }

    /// Returns the disk for a subdirectory of the run.
    pub(super) fn drive(&self, directory: &Path) -> io::Result<Rc<Drive>> {
        let drive = self.new_drive(directory)?;
        state::directory::directory().move_to(directory, &drive.machine.disk)?;
        Ok(drive)
    }

    /// Returns the disk that a unit's program has at `/data`, with the program's files on it.
    pub(super) fn data_drive(&self, unit: &Unit, program: &Program) -> io::Result<Rc<Drive>> {
        let content = &program.content;
        let directory = self.data_directory(unit);
        let drive = self.new_drive(&directory)?;
        drive.host.replace(unit.host.clone());
        if program.is_repaired {
            drive.is_repaired.set(true);
            drive.machine.disk.cut_dropped_data();
        }
        let is_new = drive.contents.borrow_mut().insert(content.id());
        let now = Duration::from_nanos(world().wall().0 as u64);
        if is_new {
            // A run on another date reuses the disks.
            let moved = config().start().0 - config().usual_start().0;
            let start = world().wall().0 - world().now().as_nanos() as i64 - moved;
            content.add_to(&drive.machine, Duration::from_nanos(start as u64))?;
        }
        // The test's own files come last, so that they replace prepared ones.
        self.drive(&directory)?;
        if is_new {
            unsimulated(|| drive.machine.disk.date_files(now));
        }
        Ok(drive)
    }

    /// Returns the disk of a host whose program has started.
    pub(super) fn disk_of(&self, host: &str) -> Disk {
        self.drives.borrow()[&Path::new("hosts").join(host)].machine.disk.clone()
    }

    fn new_drive(&self, directory: &Path) -> io::Result<Rc<Drive>> {
        if let Some(drive) = self.drives.borrow().get(directory) {
            return Ok(drive.clone());
        }
        if self.store.get().is_none() {
            let store = outside(new_store)?;
            let weak = Arc::downgrade(&store);
            state::add(ProgramDates(Box::new(move |file, is_creation| {
                weak.upgrade()?.date_of(file, is_creation)?.as_nanos().try_into().ok()
            })));
            _ = self.store.set(store);
        }
        let drive = Rc::new(Drive {
            machine: Machine::new(self.store.get().expect("it was just set"))?,
            host: RefCell::default(),
            is_repaired: Cell::new(false),
            contents: RefCell::default(),
        });
        self.drives.borrow_mut().insert(directory.to_owned(), drive.clone());
        Ok(drive)
    }

    fn data_directory(&self, unit: &Unit) -> PathBuf {
        let Some(pod) = &unit.pod else { return Path::new("hosts").join(&unit.host) };
        let writable = || pod.mounts.iter().filter(|mount| !mount.is_read_only);
        let mut persistent = writable().filter(|mount| mount.is_persistent);
        let is_at_data = |mount: &&Mount| mount.path == Path::new(Disk::PATH);
        let Some(data) = writable().find(is_at_data).or(persistent.next()) else {
            return Path::new("containers")
                .join(&pod.uid)
                .join(&user_code().env().identity().process);
        };
        data.volume.clone()
    }

    /// Flushes the disks of one host, or of every host if `None`.
    pub(crate) fn flush(&self, host: Option<&str>) {
        let drives = self.drives.borrow();
        let own =
            drives.values().filter(|drive| host.is_none_or(|host| *drive.host.borrow() == host));
        unsimulated(|| own.flat_map(|drive| drive.machine.disks()).for_each(|disk| disk.flush()));
    }

    /// Damages the disks of hosts that have just lost power.
    pub fn undo_unsynced_writes(&self, hosts: &[String]) {
        let drives = self.drives.borrow().clone();
        for (index, drive) in drives.values().enumerate() {
            let host = drive.host.borrow().clone();
            if hosts.contains(&host)
                && let Err(error) = unsimulated(|| self.lose_power(&host, index, drive))
            {
                fail(format!("cannot undo the unsynced writes of {host}: {error}"));
            }
        }
    }

    fn lose_power(&self, host: &str, index: usize, drive: &Drive) -> io::Result<()> {
        let stream = format!("power loss {} of disk {index} on {host}", world().boot(host));
        let mut rng = world().rng(&stream);
        let losses = drive.machine.lose_power(|disk| {
            // Linux also writes old changes back while the programs are idle.
            disk.set_time(world().now());
            let random = DiskDamage::Random(rng.bits());
            let damage = match &config().schedule {
                None => rng.chance(ZEROS_RATE).then_some(Damage::Zeros),
                // The systematic stages of a search share one seed. If that kept the writes, none of them would lose any.
                Some(schedule) => {
                    schedule.damage.or(schedule.seed.is_none().then_some(Damage::All))
                }
            };
            let damage = match damage {
                Some(Damage::Zeros) if drive.is_repaired.get() => Some(Damage::Data),
                other => other,
            };
            damage.map_or(random, on_disk)
        })?;
        losses.iter().filter_map(|loss| loss.describe(host)).for_each(|text| report().detail(text));
        Ok(())
    }

    /// Returns the damages that would now leave a host's files in another state than a kill or a total loss.
    pub fn distinct_damages(&self, host: &str) -> Vec<Damage> {
        let drives = self.drives.borrow();
        let own = drives.values().filter(|drive| *drive.host.borrow() == host);
        let disks = Vec::from_iter(own.flat_map(|drive| drive.machine.disks()));
        let is_distinct = |damage: &Damage| disks.iter().any(|it| it.is_distinct(on_disk(*damage)));
        Damage::ALL.into_iter().filter(is_distinct).collect()
    }

    /// Copies each program's `/data` into `directory`.
    pub fn export_drives(&self, directory: &Path) -> io::Result<()> {
        for (path, drive) in self.drives.borrow().iter() {
            if !drive.host.borrow().is_empty() {
                let path = directory.join(path.trim_prefix("hosts"));
                export_files(&drive.machine.disk.path(), &path)?;
            }
        }
        Ok(())
    }
}

fn on_disk(damage: Damage) -> DiskDamage {
    match damage {
        Damage::All => DiskDamage::All,
        Damage::Data => DiskDamage::Data,
        Damage::Torn => DiskDamage::Torn,
        Damage::Zeros => DiskDamage::Zeros,
    }
}
