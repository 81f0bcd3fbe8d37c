//! Freezes the programs of a run, so that forks of this process can continue with copies of them, one after another.
//!
//! | kernel state | a copy gets | refused |
//! |---|---|---|
//! | processes (`program`) | their numbers and the next one, parents, groups, sessions, working directories, a new `/proc`; handlers, limits and the seccomp filter through `fork` | zombies, namespaces of their own, POSIX message queues, a grandchild with `PR_SET_PDEATHSIG` |
//! | `threads` | numbers, registers, signal masks and stacks, robust lists, names, priorities, policies, timer slack, capabilities, their waits | pending signals, ambient capabilities, a thread that is stopped or spins, or is blocked other than for a child or a signal |
//! | `memory` | private and shared mappings, advice, locks, System V segments | Linux AIO, System V semaphores and queues |
//! | `descriptors`, `objects` | shared descriptions with their flags, positions, locks and owners; pipes, `eventfd`, `timerfd`, `signalfd`, files without a name | pidfds, terminals, FIFOs, files in `/proc`, half-read directories, leases |
//! | `sockets`, `listeners` | Unix connections with their unread data, its memory charge, shutdowns and errors; listeners with a path | abstract and datagram Unix sockets, waiting connections, descriptors in flight |
//! | `inotify` | watches with their numbers | unread events, watches of moved files |
//! | `epoll` | members, and unreported events in their order | nested instances, a spent `EPOLLONESHOT` |
//! | `files`, `content`, `stamp` | contents, holes, links, listing order, modes, times and extended attributes | a run that changes a file or a directory from which a program has loaded code |
//!
//! Timers, futex queues, clocks and random streams are in our own memory. [`identity`](crate::identity) hides new
//! inodes and times, and `remote` makes the calls that a process can only make itself.
//!
//! A copy can still tell that it is one from `d_ino`, `SO_PEERCRED`, its `uid_map`, `getsid` in a session with
//! several processes, the names and files of Unix sockets, and from what `/proc` says about grandchildren.

mod content;
mod descriptors;
mod epoll;
pub(crate) mod error;
mod files;
mod inotify;
mod listeners;
mod memory;
mod objects;
mod program;
mod remote;
mod sockets;
mod stamp;
mod threads;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use harness_env::Lock;

use crate::container::Root;
use crate::container::files::names;
use crate::scheduler::{Scheduler, Stopped};
use crate::task::read;
pub use descriptors::Inherited;
use descriptors::{Descriptors, Holder};
pub use error::SnapshotError;
use error::{Result, about, refuse};
use files::{Files, Overlay};
use program::Program;

thread_local! {
    /// The programs that this thread [drives](crate::Child::enter_run).
    static DRIVEN: RefCell<Vec<Weak<Lock<Scheduler>>>> = const { RefCell::new(Vec::new()) };
}

pub(crate) fn register(scheduler: &Arc<Lock<Scheduler>>) {
    DRIVEN.with_borrow_mut(|driven| {
        driven.retain(|other| other.strong_count() > 0 && other.as_ptr() != Arc::as_ptr(scheduler));
        driven.push(Arc::downgrade(scheduler));
    });
}

/// The programs that this thread drives, and their files. They end with this process.
pub struct Snapshot {
    programs: Vec<Frozen>,
    descriptors: Descriptors,
    files: Files,
    /// The real time of the last repair.
    repaired: Duration,
}

/// The references are weak, because their owners decide in a copy when a program ends.
struct Frozen {
    name: String,
    scheduler: Weak<Lock<Scheduler>>,
    root: Weak<Root>,
    program: Program,
}

/// A program whose threads are stopped.
struct Halted {
    name: String,
    scheduler: Arc<Lock<Scheduler>>,
    root: Arc<Root>,
    threads: Vec<Stopped>,
    watched: BTreeSet<PathBuf>,
}

impl Snapshot {
    /// Returns whether this thread drives any program.
    pub fn has_programs() -> bool {
        !driven().is_empty()
    }

    /// Freezes all programs, and saves `others`: real files and directories of this process. This process cannot continue its run afterwards, even after an error.
    ///
    /// # Errors
    /// They have something that cannot be copied exactly.
    pub fn take(inherited: &Inherited, others: &[PathBuf]) -> Result<Self> {
        let maps = read("/proc/self/maps")?;
        if let Some(path) = others.iter().find(|path| maps.contains(&*path.to_string_lossy())) {
            return about(
                "the test or a host",
                refuse(format!("has mapped a file in {}", path.display())),
            );
        }
        let halted = driven().into_iter().map(Halted::new).collect::<Result<Vec<_>>>()?;
        let Some(store) = halted.first().map(|first| first.root.store.clone()) else {
            return about("no program", refuse("is running"));
        };
        assert!(halted.iter().all(|it| Arc::ptr_eq(&it.root.store, &store)), "a run has one store");
        if count_children()? > halted.len() {
            return about("the test", refuse("has started a process outside the simulation"));
        }
        let holders = Vec::from_iter(halted.iter().flat_map(Halted::holders));
        let descriptors = Descriptors::save(&holders, inherited)?;
        let programs = halted.iter().map(Halted::freeze).collect::<Result<Vec<_>>>()?;
        let mut overlays = Vec::new();
        for (index, frozen) in programs.iter().enumerate() {
            overlays.extend(frozen.overlays(index)?);
        }
        let mapped = programs.iter().flat_map(|frozen| frozen.program.private_files());
        let mapped = BTreeSet::from_iter(mapped.map(|(file, _)| file));
        store.keep();
        let mut files =
            Files::save(store, others, descriptors.nameless_files(), overlays, &mapped)?;
        files.finish()?;
        Ok(Snapshot { programs, descriptors, files, repaired: stamp::now() })
    }

    /// In a fork of this process, on the same thread: gives each program's driver a copy to continue with.
    ///
    /// # Errors
    /// The kernel refuses a step. Neither the fork nor the snapshot can be used then.
    pub fn resume(mut self) -> Result<()> {
        let mut originals = std::mem::take(&mut self.files.originals);
        let opened = about("a descriptor", self.descriptors.open(&mut originals))?;
        for Frozen { name, scheduler, program, .. } in &self.programs {
            let scheduler = scheduler.upgrade().expect("the run has not gone on");
            let mut scheduler = scheduler.lock();
            let descriptors = (&self.descriptors, &opened);
            let copies = program.copy(scheduler.listener(), descriptors, &mut originals);
            about(
                name,
                copies.and_then(|(copies, stand_ins)| scheduler.adopt(&copies, stand_ins)),
            )?;
        }
        originals.install();
        stamp::wait_until_after(self.repaired);
        // Freeing the saved files would only make the kernel copy their pages.
        std::mem::forget(self);
        Ok(())
    }

    /// Undoes what a fork has done to the files. It must have ended normally, after all of its programs.
    ///
    /// # Errors
    /// It has changed something that the snapshot depends on, which cannot be used again.
    pub fn repair(&mut self) -> Result<()> {
        self.programs.iter().try_for_each(|frozen| frozen.root().take_back())?;
        for overlay in self.files.repair()? {
            self.programs[overlay.program].program.refresh(&overlay.point)?;
        }
        self.files.finish()?;
        self.repaired = stamp::now();
        Ok(())
    }
}

impl Halted {
    fn new(scheduler: Arc<Lock<Scheduler>>) -> Result<Self> {
        let mut locked = scheduler.lock();
        let shared = locked.shared();
        let name = format!("{} on {}", locked.name(), shared.hostname);
        let watched = std::mem::take(&mut locked.watched);
        let root = shared.root.and_then(|root| root.upgrade());
        let threads = match locked.obstacle() {
            Some(obstacle) => refuse(obstacle),
            None => locked.stop_threads(),
        };
        drop(locked);
        let threads = about(&name, threads)?;
        let root = about(&name, root.map_or_else(|| refuse("has no container"), Ok))?;
        Ok(Halted { name, scheduler, root, threads, watched })
    }

    fn holders(&self) -> impl Iterator<Item = Holder<'_>> {
        let root = format!("/proc/{}/root", self.threads[0].pid);
        let leaders = self.threads.iter().filter(|thread| thread.tid == thread.pid);
        leaders.map(move |it| Holder {
            pid: it.pid,
            number: it.number,
            name: &self.name,
            root: root.clone().into(),
            watched: &self.watched,
        })
    }

    fn freeze(&self) -> Result<Frozen> {
        let program = Program::save(&self.threads, self.scheduler.lock().listener());
        self.root.hold();
        Ok(Frozen {
            name: self.name.clone(),
            scheduler: Arc::downgrade(&self.scheduler),
            root: Arc::downgrade(&self.root),
            program: about(&self.name, program)?,
        })
    }
}

impl Frozen {
    fn root(&self) -> Arc<Root> {
        self.root.upgrade().expect("the run has not gone on")
    }

    /// `index` is its own.
    fn overlays(&self, index: usize) -> Result<Vec<Overlay>> {
        let mut pinned = BTreeSet::from_iter(self.program.mount_points()?);
        pinned.extend(self.program.private_files().map(|(_, path)| path));
        let root = self.root();
        let overlays = root.overlays().map(|(point, upper)| Overlay {
            upper: upper.to_owned(),
            top: self.program.root().join(point.strip_prefix("/").expect("it is absolute")),
            pinned: pinned
                .iter()
                .flat_map(|path| path.strip_prefix(point))
                .map(Into::into)
                .collect(),
            program: index,
            point: point.to_owned(),
        });
        Ok(overlays.collect())
    }
}

pub(crate) fn driven() -> Vec<Arc<Lock<Scheduler>>> {
    DRIVEN.with_borrow(|driven| driven.iter().filter_map(Weak::upgrade).collect())
}

fn count_children() -> io::Result<usize> {
    let count = |thread: &std::ffi::OsString| {
        let children = read(&format!("/proc/self/task/{}/children", thread.display()))?;
        Ok(children.split_whitespace().count())
    };
    names("/proc/self/task".as_ref())?.iter().map(count).sum()
}
