//! [`Env`], the handle of a program on its machine.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::disk::Disk;
use crate::host::{Host, Identity};
use crate::luck::Purpose;
use crate::net::{DatagramPort, Listener, Stream};
use crate::preemption::Preemption;
use crate::rng::Rng;
use crate::tasks::Tasks;
use crate::wall_time::WallTime;

/// The machine as a program sees it. Clones are cheap and belong to the same process.
#[derive(Clone)]
pub struct Env {
    host: Arc<dyn Host>,
}

impl Env {
    /// Wraps the host of an engine.
    pub fn new(host: Arc<dyn Host>) -> Self {
        Env { host }
    }

    /// Returns the names and the address of this process.
    pub fn identity(&self) -> &Identity {
        self.host.identity()
    }

    /// Returns the address of this process.
    pub fn ip(&self) -> IpAddr {
        self.host.identity().ip
    }

    /// Returns an empty set of tasks. Dropping the set stops them.
    pub fn tasks(&self) -> Tasks {
        Tasks::new(self.host.clone())
    }

    /// Listens on `port` of the process's address. 0 selects a free port.
    ///
    /// # Errors
    /// As `bind(2)` and `listen(2)`.
    pub async fn listen_port(&self, port: u16) -> io::Result<Box<dyn Listener>> {
        self.listen(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), port)).await
    }

    /// Listens on `addr`. The unspecified address means the process's own.
    ///
    /// # Errors
    /// As `bind(2)` and `listen(2)`.
    pub async fn listen(&self, mut addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
        if addr.ip().is_unspecified() {
            addr.set_ip(self.ip());
        }
        self.host.listen(addr).await
    }

    /// Opens a TCP connection to `addr`.
    ///
    /// # Errors
    /// As `connect(2)`. The only timeout is that of the network: about 127 s on Linux.
    pub async fn connect(&self, addr: SocketAddr) -> io::Result<Box<dyn Stream>> {
        self.host.connect(addr).await
    }

    /// Listens on a Unix socket, whose file lasts as long as the listener.
    ///
    /// # Errors
    /// As `bind(2)` and `listen(2)`, or the machine is not a real one.
    #[doc(hidden)]
    pub async fn listen_unix(&self, path: &Path) -> io::Result<Box<dyn Listener>> {
        self.host.listen_unix(path).await
    }

    /// Connects to a Unix socket.
    ///
    /// # Errors
    /// As `connect(2)`, or the machine is not a real one.
    #[doc(hidden)]
    pub async fn connect_unix(&self, path: &Path) -> io::Result<Box<dyn Stream>> {
        self.host.connect_unix(path).await
    }

    /// Takes a port of UDP at the address of the process.
    ///
    /// # Errors
    /// As `bind(2)`, or the machine is not one of `harness-sim`.
    #[doc(hidden)]
    pub fn bind_datagrams(&self, port: u16) -> io::Result<Box<dyn DatagramPort>> {
        self.host.bind_datagrams(port)
    }

    /// Returns the machine's disk.
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.host.disk()
    }

    /// Returns how many files and sockets the process may have open (`ulimit -n`), if its sockets
    /// count towards such a limit.
    pub fn descriptors_max(&self) -> Option<u64> {
        self.host.descriptors_max()
    }

    /// Returns a future that completes when the simulator asks this process to stop, as with `SIGTERM`.
    ///
    /// Calling this method is like installing a signal handler: a process that has never called it
    /// is killed immediately instead. Outside the simulator, the future never completes.
    pub fn terminated(&self) -> impl Future<Output = ()> + Send + Unpin + use<> {
        self.host.terminated()
    }

    /// Returns the time of the machine's wall clock.
    pub fn wall(&self) -> WallTime {
        self.host.wall()
    }

    /// Returns the random stream called `name`. Its numbers do not depend on other streams.
    pub fn rng(&self, name: &str) -> Rng {
        self.stream(name, Purpose::Program)
    }

    fn stream(&self, name: &str, purpose: Purpose) -> Rng {
        let key = self.host.stream(name);
        self.host.luck(purpose).map_or_else(|| Rng::from_key(key), |luck| Rng::with_luck(key, luck))
    }

    /// Waits for a free core and occupies it for `cpu`.
    pub async fn use_cpu(&self, cpu: Duration) {
        self.host.use_cpu(cpu).await;
    }

    /// Returns the scheduling points of one simulated goroutine, the `task` of a `client`. Only the
    /// tasks of one client can race. Both names together select its random stream.
    pub fn preemption(&self, client: &str, task: &str) -> Preemption {
        let rng = self.stream(&format!("{client} {task}"), Purpose::Preemption);
        Preemption::new(self.host.clone(), [client, task], rng)
    }
}
