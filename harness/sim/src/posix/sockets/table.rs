//! The sockets and descriptors of a run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};
use std::os::fd::RawFd;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

use rustc_hash::FxHashMap;

use super::addresses::Addresses;
use super::socket::Socket;
use crate::model::ids::ProcessId;
use crate::posix::Result;
use crate::posix::socket_abi::Kind;
use crate::state::{postponed, with_state};

/// The epoll instance and the eventfd of the run's I/O driver. Sockets get the numbers above it.
/// No real descriptor is this large, so a raw system call on them fails with `EBADF`.
pub(crate) const DRIVER: RawFd = 1 << 30;

/// Marks the real descriptors that stand for a simulated socket. Any thread can close one.
static ADOPTED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];

thread_local! {
    static TABLE: RefCell<Table> = RefCell::default();
}

/// Identifies a socket. Several descriptors can refer to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Id(u64);

#[derive(Default)]
pub(crate) struct Table {
    sockets: FxHashMap<Id, Socket>,
    descriptors: BTreeMap<RawFd, Id>,
    pub(super) created_sockets: u64,
    pub(super) addresses: Addresses,
}

pub(super) fn with_table<T>(f: impl FnOnce(&mut Table) -> T) -> T {
    postponed::without_yielding(|| TABLE.with_borrow_mut(f))
}

#[inline(always)]
pub(crate) fn is_simulated(fd: RawFd) -> bool {
    fd >= DRIVER || ADOPTED.get(fd as usize).is_some_and(|flag| flag.load(Relaxed))
}

/// Closes a simulated descriptor. Returns whether the C library has to close it too.
pub(crate) fn close(fd: RawFd) -> bool {
    // This fails for a socket that has outlived its run.
    _ = super::call(fd, |table, id| {
        table.remove_descriptor(fd, id);
        Ok(())
    });
    ADOPTED.get(fd as usize).is_some_and(|flag| flag.swap(false, Relaxed))
}

pub(crate) fn close_all() {
    drop(TABLE.take());
}

impl Table {
    pub(super) fn id(&self, fd: RawFd) -> Result<Id> {
        self.descriptors.get(&fd).copied().ok_or(libc::EBADF)
    }

    pub(super) fn contains(&self, id: Id) -> bool {
        self.sockets.contains_key(&id)
    }

    pub(super) fn create(&mut self, process: ProcessId, kind: Kind) -> Result<Id> {
        let ip = with_state(|state| state.processes[process].ip).ok_or(libc::ENETDOWN)?;
        self.created_sockets += 1;
        let id = Id(self.created_sockets);
        self.sockets.insert(id, Socket::new(id, process, ip, kind));
        Ok(id)
    }

    pub fn add_descriptor(&mut self, id: Id) -> RawFd {
        // A static can keep a socket after its run, and close it in a later one. So runs share no numbers.
        static CREATED: AtomicU32 = AtomicU32::new(0);
        let number = CREATED.fetch_add(1, Relaxed) % (RawFd::MAX - DRIVER) as u32;
        self.link(DRIVER + 1 + number as RawFd, id)
    }

    pub(super) fn adopt(&mut self, fd: RawFd, id: Id) -> Result<RawFd> {
        ADOPTED.get(fd as usize).ok_or(libc::EMFILE)?.store(true, Relaxed);
        Ok(self.link(fd, id))
    }

    fn link(&mut self, fd: RawFd, id: Id) -> RawFd {
        self[id].descriptors += 1;
        self.descriptors.insert(fd, id);
        fd
    }

    fn remove_descriptor(&mut self, fd: RawFd, id: Id) {
        self.descriptors.remove(&fd);
        self[id].watchers.deregister(fd);
        self[id].descriptors -= 1;
        if self[id].descriptors == 0 {
            self.unbind(id);
            self.sockets.remove(&id).expect("the socket is open").close();
        }
    }
}

impl Index<Id> for Table {
    type Output = Socket;

    fn index(&self, id: Id) -> &Socket {
        &self.sockets[&id]
    }
}

impl IndexMut<Id> for Table {
    fn index_mut(&mut self, id: Id) -> &mut Socket {
        self.sockets.get_mut(&id).expect("the socket is open")
    }
}
