//! The processes of one program.
//!
//! Each original becomes a *template*: it keeps only its memory and its first thread, and stays stopped. A copy is a
//! fork of the template in a new PID namespace, where it gets its old number. That needs capabilities, so the templates
//! move to a user namespace of their own, in which their user has the same number.
//!
//! A fork is a child of the process whose memory it has. Only an orphan can get another parent, which is the first
//! process of its namespace. The copy of any other stays a child of its template, and has a
//! [stand-in](crate::scheduler::stand_ins).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use syscalls::x86_64::Sysno;

use super::descriptors::{Descriptors, Opened};
use super::error::{Deadline, Result, refuse};
use super::memory::{Memory, Saved, Segment};
use super::remote::{FIRST_DESCRIPTOR, Remote, SCRATCH_SIZE, call_at};
use super::threads::Thread;
use crate::identity::{FileId, Originals};
use crate::kernel::{self, Listener, Tracee};
use crate::scheduler::Stopped;
use crate::scheduler::stand_ins::StandIn;
use crate::task::read;

const THREAD: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM;
/// The namespaces that each copy has for itself.
const NAMESPACES: i32 = libc::CLONE_NEWPID | libc::CLONE_NEWIPC;
/// `CLONE_CLEAR_SIGHAND`. A stand-in needs no memory of its own, and must not run a handler.
const STAND_IN: i64 = libc::CLONE_VM as i64 | 1 << 32;
/// The numbers of stand-ins go down from this one, the highest on any machine.
const NUMBER_MAX: i32 = 32_767;
/// The most bytes that a template reads from a file of the kernel.
const TEXT_MAX: usize = 16 * 1024;

pub(super) struct Program {
    /// In the order of their creation.
    processes: Vec<Process>,
    /// The container's user and mount namespaces.
    namespaces: [OwnedFd; 2],
    segments: Vec<Segment>,
    /// The number that the last new thread has got.
    last_number: i32,
    /// The device of the original `/proc`, which that of a copy covers.
    proc_device: u64,
}

struct Process {
    pid: i32,
    /// The address of its temporary memory.
    scratch: u64,
    /// The first one comes first.
    threads: Vec<Thread>,
    memory: Memory,
    directory: PathBuf,
    session: i32,
    group: i32,
    is_subreaper: u64,
    /// The original's parent, unless it is the first process or a child of that.
    parent: Option<i32>,
    /// Its `struct sigaction` for `SIGCHLD`.
    child_action: [u64; 4],
}

/// The stopped copies of a program's threads by the IDs of their originals, and the stand-ins among its processes.
pub(super) type Copies = (BTreeMap<i32, i32>, Vec<StandIn>);

impl Program {
    /// Turns stopped threads into templates. Their descriptors have to be saved before.
    pub fn save(threads: &[Stopped], listener: &Listener) -> Result<Self> {
        let leaders = Vec::from_iter(threads.iter().filter(|thread| thread.tid == thread.pid));
        let first = leaders[0].pid;
        let parents = find_parents(threads)?;
        let namespaces = [namespace(first, "user")?, namespace(first, "mnt")?];
        let mut saved = Saved::new();
        let save = |leader: &&Stopped| {
            let parent = parents.get(&leader.pid).copied().filter(|it| *it != first);
            Process::save(leader, parent, threads, listener, &mut saved)
        };
        let processes = leaders.iter().map(save).collect::<Result<Vec<_>>>()?;
        let template = processes[0].template(listener);
        for table in ["/proc/sysvipc/sem", "/proc/sysvipc/msg"] {
            if read_inside(template, table)?.lines().count() > 1 {
                return refuse("uses System V semaphores or message queues");
            }
        }
        let segments = Segment::parse_all(&read_inside(template, "/proc/sysvipc/shm")?)?;
        let last_number = read_inside(template, "/proc/sys/kernel/ns_last_pid")?;
        let last_number = last_number.trim().parse().map_err(io::Error::other)?;
        processes.iter().try_for_each(|process| process.release(listener))?;
        gain_capabilities(&processes, &namespaces[0], listener)?;
        processes.iter().for_each(|process| Tracee(process.pid).detach_stopped());
        let proc_device = proc_device(first)?;
        Ok(Program { processes, namespaces, segments, last_number, proc_device })
    }

    /// Returns the path at which we reach the container's root directory.
    pub fn root(&self) -> PathBuf {
        format!("/proc/{}/root", self.processes[0].pid).into()
    }

    pub fn mount_points(&self) -> io::Result<Vec<PathBuf>> {
        crate::container::mount_points(&self.processes[0].pid.to_string())
    }

    /// See [`Memory::private_files`].
    pub fn private_files(&self) -> impl Iterator<Item = (FileId, PathBuf)> {
        self.processes.iter().flat_map(|process| process.memory.private_files())
    }

    /// Makes an overlay notice that its upper directory has changed.
    pub fn refresh(&self, overlay: &Path) -> io::Result<()> {
        kernel::drop_cached_names(&self.namespaces, overlay)
    }

    /// Creates stopped copies of all threads.
    pub fn copy(
        &self,
        listener: &Listener,
        descriptors: (&Descriptors, &Opened),
        originals: &mut Originals,
    ) -> Result<Copies> {
        for process in &self.processes {
            let template = Tracee(process.pid);
            template.seize()?;
            Deadline::of_step().stop_of(template)?;
        }
        let forks = self.fork_all(listener)?;
        self.processes.iter().for_each(|process| Tracee(process.pid).detach_stopped());
        originals.devices.insert(proc_device(forks[0].0)?, self.proc_device);
        let (mut copies, mut stand_ins) = Copies::default();
        for (process, fork) in self.processes.iter().zip(forks) {
            let fork = process.template(listener).beside(fork);
            let threads = self.furnish(process, fork, descriptors, &mut stand_ins)?;
            copies.extend(process.threads.iter().zip(threads).map(|(old, new)| (old.tid, new.0)));
        }
        Ok((copies, stand_ins))
    }

    fn fork_all(&self, listener: &Listener) -> Result<Vec<Tracee>> {
        let (first, others) = self.processes.split_first().expect("a program has a process");
        let template = first.template(listener);
        let mut batch = template.batch();
        first.memory.reset(template, &mut batch)?;
        // The copy of the last run has ended.
        batch.attempt(Sysno::wait4, &[u64::MAX, 0, (libc::WNOHANG | libc::__WALL) as u64, 0]);
        let call = batch.create(NAMESPACES, None);
        let results = batch.run()?;
        let mut forks = results.created.clone();

        let [user, mount] = &self.namespaces;
        let entered = [user.try_clone()?, mount.try_clone()?, namespace(forks[0].0, "pid")?];
        let is_covered = proc_device(first.pid)? != self.proc_device;
        kernel::renew_processes(&entered, is_covered, self.last_number)?;
        for process in others {
            forks.push(self.fork_other(process, listener, results.of(call))?);
        }
        Ok(forks)
    }

    /// `first` is the copy of the first process, as the templates number it.
    fn fork_other(&self, process: &Process, listener: &Listener, first: u64) -> Result<Tracee> {
        let template = process.template(listener);
        let mut batch = template.batch();
        process.memory.reset(template, &mut batch)?;
        batch.call(Sysno::pidfd_open, &[first, 0]);
        batch.call(Sysno::setns, &[FIRST_DESCRIPTOR, NAMESPACES as u64]);
        batch.call(Sysno::close, &[FIRST_DESCRIPTOR]);
        if process.parent.is_some() {
            batch.create(0, Some(process.threads[0].number));
            return Ok(batch.run()?.created[0]);
        }
        batch.create(libc::CLONE_VM, Some(self.last_number + 1));
        let mut batch = template.beside(batch.run()?.created[0]).batch();
        batch.create(0, Some(process.threads[0].number));
        let Some(orphan) = batch.run_and_exit()?.pop() else {
            return refuse("cannot be copied, because `clone3` fails");
        };
        let mut batch = template.batch();
        batch.attempt(Sysno::wait4, &[u64::MAX, 0, libc::__WALL as u64, 0]);
        batch.run().map(|_| orphan)
    }

    /// Makes a fork equal to the original process. Returns its threads.
    fn furnish(
        &self,
        process: &Process,
        fork: Remote<'_>,
        (descriptors, opened): (&Descriptors, &Opened),
        stand_ins: &mut Vec<StandIn>,
    ) -> Result<Vec<Tracee>> {
        let (leader, others) = process.threads.split_first().expect("a process has a thread");
        let mut batch = fork.batch();
        if leader.number == 1 {
            Segment::create_all(&self.segments, &mut batch);
        }
        // A process can only inherit a session. So one with several members stays that of the templates.
        let members = self.processes.iter().filter(|other| other.session == process.session);
        if process.session == leader.number && members.count() == 1 {
            batch.call(Sysno::setsid, &[]);
        } else {
            // Only its leader can found a group. If that has ended, as after a daemon's start, the oldest member does.
            let oldest = self.processes.iter().find(|other| other.group == process.group);
            let founder = oldest.map(|it| it.threads[0].number).filter(|_| {
                process.group != 0
                    && self.processes.iter().all(|it| it.threads[0].number != process.group)
            });
            batch.call(Sysno::setpgid, &[0, founder.unwrap_or(process.group) as u64]);
        }
        batch.call(Sysno::prctl, &[libc::PR_SET_CHILD_SUBREAPER as u64, process.is_subreaper]);
        if process.parent.is_some() {
            let action = batch.put_words(&process.child_action);
            batch.call(Sysno::rt_sigaction, &[libc::SIGCHLD as u64, action, 0, 8]);
        }
        let earlier = stand_ins.len();
        for child in self.processes.iter().filter(|child| child.parent == Some(process.pid)) {
            let (number, child) = (NUMBER_MAX - stand_ins.len() as i32, child.threads[0].number);
            batch.create(STAND_IN, Some(number));
            stand_ins.push(StandIn { tracee: None, number, child, site: leader.registers.rip });
        }
        let directory = batch.put_path(&process.directory);
        batch.call(Sysno::chdir, &[directory]);
        process.memory.restore(&mut batch);
        descriptors.give(process.pid, opened, &mut batch);
        for thread in others {
            batch.create(THREAD, Some(thread.number));
        }
        let mut created = batch.run()?.created.into_iter();
        stand_ins[earlier..].iter_mut().for_each(|stand_in| stand_in.tracee = created.next());
        let copies = Vec::from_iter([fork.tracee].into_iter().chain(created));
        process.memory.fill_segments(fork)?;
        for (thread, copy) in process.threads.iter().zip(&copies) {
            thread.restore(fork.beside(*copy), thread.tid == process.pid)?;
        }
        let scratch = [process.scratch, SCRATCH_SIZE, 0, 0, 0, 0];
        call_at(fork.tracee, leader.registers.rip, Sysno::munmap, scratch)?;
        for (thread, copy) in process.threads.iter().zip(&copies) {
            thread.restore_registers(*copy)?;
        }
        Ok(copies)
    }
}

impl Process {
    /// Also ends all threads but the first, and closes all descriptors.
    fn save(
        leader: &Stopped,
        parent: Option<i32>,
        all: &[Stopped],
        listener: &Listener,
        saved: &mut Saved,
    ) -> Result<Self> {
        let (pid, tracee) = (leader.pid, Tracee(leader.pid));
        let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
        let arguments = [0, SCRATCH_SIZE, protection, flags, u64::MAX, 0];
        let scratch = call_at(tracee, leader.registers.rip, Sysno::mmap, arguments)?;
        let remote = Remote { tracee, scratch, listener };
        let own = all.iter().filter(|thread| thread.pid == pid);
        let threads = own.map(|it| Thread::save(it, remote)).collect::<Result<Vec<_>>>()?;
        if parent.is_some() && threads.iter().any(|thread| thread.parent_death_signal != 0) {
            return refuse("has a subprocess that asks for a signal when its parent ends");
        }
        threads[1..].iter().try_for_each(|thread| thread.discard(remote))?;

        let directory = fs::read_link(format!("/proc/{pid}/cwd"))?;
        let mut batch = remote.batch();
        let is_subreaper = batch.put_words(&[0]);
        batch.call(Sysno::prctl, &[libc::PR_GET_CHILD_SUBREAPER as u64, is_subreaper]);
        let [session, group] = [Sysno::getsid, Sysno::getpgid].map(|it| batch.call(it, &[0]));
        // A namespace ends only when all of its processes are reaped, and a template never runs.
        let [ignore, child_action] =
            [libc::SIG_IGN as u64, 0].map(|it| batch.put_words(&[it, 0, 0, 0]));
        if parent.is_some() {
            batch.call(Sysno::rt_sigaction, &[libc::SIGCHLD as u64, ignore, child_action, 8]);
        }
        batch.call(Sysno::close_range, &[0, u32::MAX.into(), 0]);
        let results = batch.run()?;
        Ok(Process {
            pid,
            scratch,
            threads,
            memory: Memory::save(remote, saved)?,
            directory,
            session: results.of(session) as i32,
            group: results.of(group) as i32,
            is_subreaper: results.words::<1>(is_subreaper)?[0],
            parent,
            child_action: results.words(child_action)?,
        })
    }

    /// Lets go of the files that a run may replace.
    fn release(&self, listener: &Listener) -> Result<()> {
        let mut batch = self.template(listener).batch();
        self.memory.release(&mut batch);
        let root = batch.put_path("/");
        batch.call(Sysno::chdir, &[root]);
        batch.run().map(drop)
    }

    fn template<'a>(&self, listener: &'a Listener) -> Remote<'a> {
        Remote { tracee: Tracee(self.pid), scratch: self.scratch, listener }
    }
}

/// Returns the parent of each subprocess. All of them have to be alive, and to share the container.
fn find_parents(threads: &[Stopped]) -> Result<BTreeMap<i32, i32>> {
    let mut parents = BTreeMap::new();
    for Stopped { tid, pid, .. } in threads {
        for child in read(&format!("/proc/{pid}/task/{tid}/children"))?
            .split_whitespace()
            .flat_map(str::parse)
        {
            if threads.iter().all(|thread| thread.tid != child) {
                let name = read(&format!("/proc/{child}/comm"))?;
                return refuse(format!(
                    "has not waited for its subprocess {}, which has ended",
                    name.trim()
                ));
            }
            parents.insert(child, *pid);
        }
        let users = |id: i32| fs::read_link(format!("/proc/{id}/ns/user"));
        if users(*tid)? != users(threads[0].pid)? {
            return refuse("has namespaces of its own");
        }
    }
    Ok(parents)
}

/// Moves the templates from the user namespace `old` to a new one.
fn gain_capabilities(processes: &[Process], old: &OwnedFd, listener: &Listener) -> Result<()> {
    let mut batch = processes[0].template(listener).batch();
    let ids = [Sysno::geteuid, Sysno::getegid].map(|call| batch.call(call, &[]));
    batch.call(Sysno::unshare, &[libc::CLONE_NEWUSER as u64]);
    // Nothing traces a template between runs, so only this ends it if we are killed.
    batch.call(Sysno::prctl, &[libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64]);
    let results = batch.run()?;
    kernel::map_ids(old, processes[0].pid, ids.map(|call| results.of(call)))?;
    for process in &processes[1..] {
        let mut batch = process.template(listener).batch();
        let arguments = [FIRST_DESCRIPTOR, libc::CLONE_NEWUSER as u64];
        batch.with_file("/proc/1/ns/user".as_ref(), libc::O_RDONLY, Sysno::setns, &arguments);
        batch.run()?;
    }
    Ok(())
}

/// Reads a file whose content depends on the reader's namespaces.
fn read_inside(template: Remote<'_>, path: &str) -> Result<String> {
    let mut batch = template.batch();
    let buffer = batch.put(&[0; TEXT_MAX]);
    let arguments = [FIRST_DESCRIPTOR, buffer, TEXT_MAX as u64];
    let call = batch.with_file(path.as_ref(), libc::O_RDONLY, Sysno::read, &arguments);
    let results = batch.run()?;
    Ok(String::from_utf8_lossy(&results.bytes(buffer, results.of(call) as usize)?).into_owned())
}

fn namespace(pid: i32, kind: &str) -> io::Result<OwnedFd> {
    File::open(format!("/proc/{pid}/ns/{kind}")).map(OwnedFd::from)
}

fn proc_device(pid: i32) -> io::Result<u64> {
    Ok(fs::metadata(format!("/proc/{pid}/root/proc"))?.dev())
}
