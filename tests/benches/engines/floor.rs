//! The benchmark without an engine: the same streams over pipes in memory.

use std::time::Duration;

use anatomy_tests::rpc::{Exec, Service, connect, serve};
use tokio::sync::watch;

use crate::Load;
use crate::clock::Measured;
use crate::load::{assert_received, lead};

/// The size of a socket's buffer.
const PIPE_BYTES: usize = 64 * 1024;

#[expect(clippy::disallowed_methods, reason = "there is no engine here")]
pub fn run(n: usize, load: Load, budget: Duration) -> Measured {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime without I/O always builds");
    runtime.block_on(async {
        let service = Service::default();
        let mut channels = Vec::new();
        for _ in 1..n {
            let (near, far) = tokio::io::duplex(PIPE_BYTES);
            tokio::spawn(serve(far, Exec::Runtime, service.clone()));
            channels.push(connect(near, Exec::Runtime).await.expect("an open pipe"));
        }
        let (ready, mut is_ready) = watch::channel(false);
        tokio::spawn(async move { lead(channels, load, &ready).await });
        is_ready.wait_for(|ready| *ready).await.expect("the leader runs");
        let measured = Measured::while_sleeping(budget).await;
        assert_received(&service.counters, n, load, measured.simulated);
        measured
    })
}
