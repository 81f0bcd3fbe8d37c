//! Limits the connections of a port, and prints a warning when they reach the limit.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use harness_env::{Listener, Lock, Stream};
use mini_apiserver::control_plane::Limited;
use tokio::time::Instant;

use super::process::{raise_files_limit, warn};

/// The open files for the connections and the storage of etcd.
const RESERVED: u64 = 100;
/// The time between two warnings of a port.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Lets a listener use the open files that the storage does not need.
pub fn limit(listener: Box<dyn Listener>) -> Box<dyn Listener> {
    let files = raise_files_limit();
    let max = usize::try_from(files - RESERVED.min(files / 2)).unwrap_or(usize::MAX);
    let counter = Counter { listener, max, open: Arc::default(), warned: Lock::default() };
    Box::new(Limited::new(Box::new(counter), max))
}

/// A listener that warns about the connections that [`Limited`] then closes.
struct Counter {
    listener: Box<dyn Listener>,
    max: usize,
    /// Each open connection has a clone.
    open: Arc<()>,
    warned: Lock<Option<Instant>>,
}

#[async_trait]
impl Listener for Counter {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        let (stream, max) = (self.listener.accept().await?, self.max);
        let mut warned = self.warned.lock();
        if Arc::strong_count(&self.open) > max
            && warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            *warned = Some(Instant::now());
            warn(&format!(
                "reached the limit of {max} connections to {}: closing new ones (see `ulimit -n`)",
                self.local_addr()
            ));
        }
        Ok(Box::new(Counted { stream, _open: self.open.clone() }))
    }

    fn local_addr(&self) -> SocketAddr {
        self.listener.local_addr()
    }
}

struct Counted {
    stream: Box<dyn Stream>,
    _open: Arc<()>,
}

impl Stream for Counted {
    fn local_addr(&self) -> SocketAddr {
        self.stream.local_addr()
    }

    fn peer_addr(&self) -> SocketAddr {
        self.stream.peer_addr()
    }
}

harness_env::forward_io!(Counted, stream);
