//! A real machine: TCP, a directory as the disk, the system's clock and entropy.
//!
//! Programs run on a `current_thread` tokio runtime, as in the simulator.

mod disk;
mod hangup;
mod modes;
mod net;
mod replacement;
#[cfg(test)]
mod tests;
mod unix;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::task::AbortHandle;

use crate::disk::Disk;
use crate::env::Env;
use crate::host::{BoxFuture, Host, Identity};
use crate::net::{Listener, Stream};
use crate::rng::derive;
use crate::wall_time::WallTime;

pub use hangup::{HANGUP_THREAD, end_on_hangup};
pub use replacement::{Replacement, replace_file};

/// A process on a real machine.
pub struct Machine {
    identity: Identity,
    root: PathBuf,
    key: u64,
}

impl Machine {
    /// Creates a process with `root` as its disk, where only its user can read new files and
    /// directories. It listens on all addresses.
    pub fn new(process: &str, root: impl Into<PathBuf>) -> Self {
        let identity = Identity {
            machine: "localhost".into(),
            zone: String::new(),
            process: process.into(),
            incarnation: 0,
            ip: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        };
        Machine { identity, root: root.into(), key: entropy() }
    }

    /// Sets the address of the process.
    #[must_use]
    pub fn with_ip(mut self, ip: IpAddr) -> Self {
        self.identity.ip = ip;
        self
    }

    /// Returns the handle for the program.
    pub fn env(self) -> Env {
        Env::new(Arc::new(self))
    }
}

/// Returns 64 bits that differ between starts.
fn entropy() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    std::hash::RandomState::new().build_hasher().finish()
}

impl Host for Machine {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    #[expect(clippy::disallowed_methods, reason = "Tasks::spawn ends here")]
    fn spawn(&self, future: BoxFuture<'static, ()>) -> AbortHandle {
        tokio::spawn(future).abort_handle()
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(net::listen(addr))
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(net::connect(addr))
    }

    fn listen_unix(&self, path: &Path) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(unix::listen(path.to_owned()))
    }

    fn connect_unix(&self, path: &Path) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(unix::connect(path.to_owned()))
    }

    fn disk(&self) -> Arc<dyn Disk> {
        Arc::new(disk::Directory::new(self.root.clone()))
    }

    #[expect(clippy::disallowed_methods, reason = "a real machine has a real clock")]
    fn wall(&self) -> WallTime {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        WallTime(since.as_nanos() as i64)
    }

    fn stream(&self, name: &str) -> u64 {
        derive(self.key, name)
    }

    fn use_cpu(&self, _cpu: Duration) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    fn preemption(&self) -> f64 {
        0.0
    }

    fn descriptors_max(&self) -> Option<u64> {
        rlimit::Resource::NOFILE.get_soft().ok()
    }
}
