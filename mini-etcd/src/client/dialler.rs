//! Opens the connections of a client and names its random streams.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use harness_env::host::BoxFuture;
use harness_env::{Env, Preemption, Rng};

use super::generation::Generation;
use super::options::Options;
use super::quota::Label;
use super::transport::Transport;

pub(super) struct Dialler {
    pub env: Env,
    /// The name of the client.
    pub name: Arc<str>,
    pub generation: Generation,
    pub options: Options,
}

/// How far a dial has come. It outlives a dial that times out.
#[derive(Default)]
pub(super) struct Stage(AtomicBool);

impl Stage {
    /// Whether the dial has begun a TLS handshake and not completed it.
    pub fn is_handshake(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Dialler {
    /// Returns the client's random stream for `what`.
    pub fn rng(&self, what: &str) -> Rng {
        self.env.rng(&format!("etcd-client {} {what}", self.name))
    }

    /// Returns the client's scheduling points for `what`.
    pub fn points(&self, what: &str) -> Preemption {
        self.env.preemption(&format!("etcd-client {}", self.name), what)
    }

    /// Connects to an endpoint. Boxed, so that the crates of callers do not compile h2 again.
    pub fn dial<'a>(
        &'a self,
        endpoint: SocketAddr,
        settings: Preemption,
        stage: &'a Stage,
    ) -> BoxFuture<'a, io::Result<Arc<Transport>>> {
        let label = Label { client: self.name.clone(), endpoint };
        Box::pin(async move {
            let mut stream = self.env.connect(endpoint).await?;
            if let Some(tls) = &self.options.tls {
                stage.0.store(true, Ordering::Relaxed);
                stream = tls.secure(&self.env, stream).await?;
                stage.0.store(false, Ordering::Relaxed);
            }
            let pings = self.options.pings;
            Transport::start(&self.env, stream, label, self.generation, pings, settings).await
        })
    }
}
