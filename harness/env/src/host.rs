//! The interface that an engine implements, so that programs can run on it.

use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::AbortHandle;

use crate::disk::Disk;
use crate::luck::{Luck, Purpose};
use crate::net::{DatagramPort, Listener, Stream};
use crate::wall_time::WallTime;

/// A boxed future. [`Host`] needs it to be usable as a trait object.
///
/// Programs and clients return it too: every crate that awaits an `async fn` compiles its body again,
/// with everything below it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The names and the address of a process. They identify its events and its random streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The name of the machine, for example `node-a1`. Unique in the run.
    pub machine: String,
    /// The availability zone of the machine, for example `a`. Empty if there is none.
    pub zone: String,
    /// The name of the process, for example `etcd`. Unique on its machine.
    pub process: String,
    /// The number of earlier processes with this name on this machine.
    pub incarnation: u64,
    /// The address of the process: that of its pod or of its machine.
    pub ip: IpAddr,
}

/// A machine as an engine provides it. Programs use [`crate::Env`], which wraps it.
pub trait Host: Send + Sync + 'static {
    /// Returns the names and the address of the process.
    fn identity(&self) -> &Identity;

    /// Starts a task of this process. The engine drops the task when the process ends. In a
    /// simulation, a panic of the task crashes the process.
    fn spawn(&self, future: BoxFuture<'static, ()>) -> AbortHandle;

    /// Listens on `addr`. Port 0 selects a free port.
    ///
    /// # Errors
    /// As `bind(2)` and `listen(2)`.
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Listener>>>;

    /// Opens a TCP connection.
    ///
    /// # Errors
    /// As `connect(2)`. The only timeout is that of the network: about 127 s of SYN retries on
    /// Linux.
    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Stream>>>;

    /// Listens on a Unix socket. Only a real machine has them.
    ///
    /// # Errors
    /// As `bind(2)` and `listen(2)`.
    #[doc(hidden)]
    fn listen_unix(&self, _path: &Path) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::Unsupported.into())))
    }

    /// Connects to a Unix socket. Only a real machine has them.
    ///
    /// # Errors
    /// As `connect(2)`.
    #[doc(hidden)]
    fn connect_unix(&self, _path: &Path) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::Unsupported.into())))
    }

    /// Takes a port of UDP at the address of the process. Only `harness-sim` has them.
    ///
    /// # Errors
    /// As `bind(2)`.
    #[doc(hidden)]
    fn bind_datagrams(&self, _port: u16) -> io::Result<Box<dyn DatagramPort>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns the machine's disk. Paths are relative to the directory of the process.
    fn disk(&self) -> Arc<dyn Disk>;

    /// Returns the time of the machine's wall clock, with its skew.
    fn wall(&self) -> WallTime;

    /// Returns the key of the random stream `name` of this process.
    fn stream(&self, name: &str) -> u64;

    /// Returns the luck of this process's streams for a purpose, if the engine can change it.
    fn luck(&self, _purpose: Purpose) -> Option<Luck> {
        None
    }

    /// Waits for a free core and occupies it for `cpu`. On a real machine this does nothing: there
    /// the work itself uses the core.
    fn use_cpu(&self, cpu: Duration) -> BoxFuture<'static, ()>;

    /// Returns the probability that a [`crate::Preemption::point`] sleeps. 0 on a real machine.
    fn preemption(&self) -> f64;

    /// Returns what a task has to wait for at a scheduling point, if the engine stalls it there.
    fn stall(&self, _point: SchedulingPoint<'_>) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// See [`Env::terminated`](crate::Env::terminated).
    #[doc(hidden)]
    fn terminated(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// Returns how many files and sockets the process may have open, if its sockets count towards
    /// such a limit.
    fn descriptors_max(&self) -> Option<u64> {
        None
    }
}

/// A task's visit of a [`crate::Preemption::point`].
#[derive(Clone, Copy, Debug)]
pub struct SchedulingPoint<'a> {
    /// What the task shares its data with, such as `etcd-client endpoints`.
    pub client: &'a str,
    /// It is unique within that client.
    pub task: &'a str,
    /// The place in the code.
    pub name: &'static str,
}
