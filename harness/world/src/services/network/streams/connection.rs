//! Keeps a subscriber connected to one pod of its source.
//!
//! The subscriber never writes, so TCP cannot tell it that the source is gone. Only `routes-keepalive` and
//! `routes-failover` take it off a silent stream.

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use harness_env::{Env, Rng};
use harness_scenario::platform::RouteStream;
use mini_apiserver::rest_client::informer::Store;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::update::{Origin, Update};
use super::{HEARTBEAT, PORT_OFFSET, Placement};
use crate::services::network::routes::{Routes, ServicePort};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The least time between the starts of two connection attempts.
const RETRY_INTERVAL: Range<Duration> = Duration::from_millis(500)..Duration::from_millis(1500);

pub enum Notice {
    /// The stream's routes after an update, or after a heartbeat, which has no origin.
    Message(Store, Option<Origin>),
    Closed,
}

pub struct Connection<'c> {
    pub env: &'c Env,
    pub routes: &'c Routes,
    pub settings: &'c RouteStream,
    pub notices: UnboundedSender<Notice>,
}

impl Connection<'_> {
    pub async fn run(self) -> Infallible {
        let mut rng = self.env.rng("route-stream");
        loop {
            let next_attempt = Instant::now() + rng.duration(RETRY_INTERVAL);
            if let Some(source) = self.choose(&mut rng) {
                tokio::select! {
                    biased;
                    _ = self.read(source) => {}
                    () = self.await_failover(source) => {}
                }
                // The receiver polls this future, so it exists.
                let _ = self.notices.send(Notice::Closed);
            }
            sleep_until(next_attempt).await;
        }
    }

    fn placement(&self) -> Option<Placement> {
        self.routes.directory.streams.sources.get(&self.settings.source).copied()
    }

    fn choose(&self, rng: &mut Rng) -> Option<SocketAddr> {
        let (routes, source) = (self.routes, &self.settings.source);
        match self.placement()? {
            Placement::SameNode => routes.tables.lock().local_sources.get(source).copied(),
            Placement::BehindService => {
                let (port, from) = (ServicePort::Http(0), Some(self.env.ip()));
                let pod = routes.pick_in(routes.table(), source, port, from, rng).ok()?;
                Some((pod.ip(), pod.port().checked_add(PORT_OFFSET)?).into())
            }
        }
    }

    /// Reads one stream to its end.
    async fn read(&self, source: SocketAddr) -> Option<()> {
        let stream = timeout(CONNECT_TIMEOUT, self.env.connect(source)).await.ok()?.ok()?;
        let (mut stream, store) = (BufReader::new(stream), Store::default());
        loop {
            let mut line = Vec::new();
            let reading = stream.read_until(b'\n', &mut line);
            match self.settings.keepalive {
                Some(limit) => timeout(limit, reading).await.ok()?.ok()?,
                None => reading.await.ok()?,
            };
            let (json, mut origin) = (line.strip_suffix(b"\n")?, None);
            if !json.is_empty() {
                let update: Update = serde_json::from_slice(json).ok()?;
                origin = Some(update.origin.clone());
                update.apply_to(&store);
            }
            self.notices.send(Notice::Message(store.clone(), origin)).ok()?;
        }
    }

    /// With `routes-failover`, returns once the source has ready pods and this pod is not among them.
    async fn await_failover(&self, pod: SocketAddr) {
        if !self.settings.fails_over || self.placement() != Some(Placement::BehindService) {
            return pending().await;
        }
        loop {
            sleep(HEARTBEAT).await;
            let Some(backends) = self.routes.backends(&self.settings.source) else { continue };
            let mut ready = backends.serving();
            ready.retain(|it| it.is_ready);
            if !ready.is_empty() && ready.iter().all(|it| it.ip != pod.ip()) {
                return;
            }
        }
    }
}
