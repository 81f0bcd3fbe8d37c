//! A TCP load balancer like the classic AWS ELB: a new connection goes to the next backend that
//! passed its last health check.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock, Stream};
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

/// The interval of the health check: the documented minimum of the classic ELB.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for connecting to a backend: the documented minimum.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of consecutive checks that change the state of a backend: the default.
const CHECK_THRESHOLD: i32 = 2;
/// Bytes in transit in each direction. The idle timeout of the real load balancer is not modelled.
const BUFFER: usize = 4 * 1024;

struct Backend {
    address: SocketAddr,
    healthy: bool,
    /// Consecutive checks that contradict `healthy`.
    against: i32,
}

/// Whether a healthy backend gets new connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It does.
    Preferred,
    /// Only while no preferred backend is healthy.
    LastResort,
    /// It does not.
    Excluded,
}

struct Balance {
    standing: Box<dyn Fn(usize) -> Standing + Send>,
    backends: Vec<Backend>,
    next: usize,
    /// The client and the backend of each open connection, the oldest first.
    open: Vec<(SocketAddr, SocketAddr)>,
}

/// The backends of a load balancer with their health. Clones share them.
#[derive(Clone)]
pub struct Backends(Arc<Lock<Balance>>);

impl Backends {
    /// Returns backends that count as healthy until checks fail.
    pub fn new(addresses: &[SocketAddr]) -> Self {
        let backend =
            |address: &SocketAddr| Backend { address: *address, healthy: true, against: 0 };
        let backends = addresses.iter().map(backend).collect();
        let standing = Box::new(|_| Standing::Preferred);
        Backends(Arc::new(Lock::new(Balance { standing, backends, next: 0, open: Vec::new() })))
    }

    /// Sets the function that ranks the backend with an index, for each new connection.
    pub fn with_standing(self, standing: impl Fn(usize) -> Standing + Send + 'static) -> Self {
        self.0.lock().standing = Box::new(standing);
        self
    }

    /// Whether the backend `n` has an open connection.
    pub fn is_in_use(&self, n: usize) -> bool {
        let balance = self.0.lock();
        balance.open.iter().any(|(_, backend)| *backend == balance.backends[n].address)
    }

    /// Returns the backend of the oldest open connection from an address.
    pub fn first_of(&self, client: IpAddr) -> Option<usize> {
        let balance = self.0.lock();
        let (_, backend) = balance.open.iter().find(|(from, _)| from.ip() == client)?;
        balance.backends.iter().position(|it| it.address == *backend)
    }

    /// Whether the backend `n` passes its health checks.
    pub fn is_healthy(&self, n: usize) -> bool {
        self.0.lock().backends[n].healthy
    }
}

/// Balances the connections to `port` over `backends` until dropped.
///
/// # Errors
/// The port is in use.
pub async fn serve(env: Env, port: u16, Backends(balance): Backends) -> Result<(), String> {
    let tasks = env.tasks();
    let count = balance.lock().backends.len();
    (0..count).for_each(|n| tasks.spawn(check(env.clone(), balance.clone(), n)));
    let listener = env.listen_port(port).await.map_err(|e| e.to_string())?;
    loop {
        let client = listener.accept().await.map_err(|e| e.to_string())?;
        let Some(address) = balance.lock().next_healthy() else { continue };
        let (env, balance, connection) =
            (env.clone(), balance.clone(), (client.peer_addr(), address));
        tasks.spawn(async move {
            if let Ok(Ok(server)) = timeout(CONNECT_TIMEOUT, env.connect(address)).await {
                balance.lock().open.push(connection);
                copy_both_ways(client, server).await;
                balance.lock().open.retain(|it| *it != connection);
            }
        });
    }
}

impl Balance {
    fn next_healthy(&mut self) -> Option<SocketAddr> {
        let count = self.backends.len();
        let turn = (self.next..self.next + count).map(|n| n % count);
        let first = |wanted| {
            turn.clone().find(|n| self.backends[*n].healthy && (self.standing)(*n) == wanted)
        };
        let chosen = first(Standing::Preferred).or_else(|| first(Standing::LastResort))?;
        self.next = chosen + 1;
        Some(self.backends[chosen].address)
    }
}

async fn copy_both_ways(mut client: Box<dyn Stream>, mut server: Box<dyn Stream>) {
    // On an error both connections are dropped, and both peers see it.
    let _ =
        tokio::io::copy_bidirectional_with_sizes(&mut client, &mut server, BUFFER, BUFFER).await;
}

/// Checks backend `n`. The checks of all backends begin at the same instants.
async fn check(env: Env, balance: Arc<Lock<Balance>>, n: usize) {
    let address = balance.lock().backends[n].address;
    let mut ticks = interval_at(Instant::now() + CHECK_INTERVAL, CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        let passed = matches!(timeout(CONNECT_TIMEOUT, env.connect(address)).await, Ok(Ok(_)));
        let backend = &mut balance.lock().backends[n];
        backend.against = if passed == backend.healthy { 0 } else { backend.against + 1 };
        if backend.against >= CHECK_THRESHOLD {
            backend.healthy = passed;
            backend.against = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balancer_alternates_backends_and_skips_unhealthy_ones() {
        let backend =
            |n| Backend { address: ([10, 0, 0, 1], n).into(), healthy: n != 1, against: 0 };
        let standing = Box::new(|n| match n {
            3 => Standing::Excluded,
            4 => Standing::LastResort,
            _ => Standing::Preferred,
        });
        let mut balance = Balance {
            standing,
            backends: (0..5).map(backend).collect(),
            next: 0,
            open: Vec::new(),
        };
        let chosen = [(); 4].map(|()| balance.next_healthy().map(|address| address.port()));
        assert_eq!(chosen, [0, 2, 0, 2].map(Some));
        balance.backends[..3].iter_mut().for_each(|backend| backend.healthy = false);
        assert_eq!(balance.next_healthy().map(|address| address.port()), Some(4));
        balance.backends[4].healthy = false;
        assert_eq!(balance.next_healthy(), None);
    }
}
