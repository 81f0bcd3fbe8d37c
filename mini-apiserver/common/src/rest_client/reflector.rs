//! Lists and watches a collection.
//!
//! Follows client-go v4 `tools/cache/reflector.go`. A reflector lists from the apiserver's watch
//! cache (`resourceVersion=0`) and watches from the version of the list. It requests watches of 5
//! to 10 minutes, so it recovers from a stalled watch within 10 minutes; linkerd's client did not.
//! After an error it lists again a second later; a watch that only ends is reopened at once.

use std::convert::Infallible;
use std::time::Duration;

use harness_env::Rng;
use serde_json::Value;
use tokio::time::Instant;

use super::throttle::Throttle;
use super::watch::{EventType, WatchStream};
use super::{Client, Error, accessors};

/// The pause before the next list (`period` of `NewReflector`).
const RELIST_PAUSE: Duration = Duration::from_secs(1);
/// The shortest watch to request (`minWatchTimeout`); the longest is twice as long.
const WATCH_MIN_SECONDS: f64 = 300.0;
/// A watch that ends sooner than this without an event is an error.
const WATCH_MIN: Duration = Duration::from_secs(1);

/// A change that a reflector observes.
#[derive(Clone, Debug, PartialEq)]
pub enum Delta {
    /// The complete collection.
    Replace(Vec<Value>),
    /// A new or changed object.
    Upsert(Value),
    /// A deleted object.
    Delete(Value),
}

/// Follows one collection.
pub struct Reflector {
    client: Client,
    path: String,
    rng: Rng,
    throttle: Throttle,
}

/// Why a reflector lists again.
#[derive(Debug)]
enum RestartReason {
    Request(Error),
    ErrorEvent(String),
    TooShort,
}

impl Reflector {
    /// Creates a reflector of the collection at `path` (`/api/v1/pods`, optionally with a selector
    /// as its query). `rng` varies the duration of the watches.
    pub fn new(client: Client, path: &str, rng: Rng) -> Self {
        Reflector { client, path: path.to_string(), rng, throttle: Throttle::default() }
    }

    /// Follows the collection forever and passes each change to `on`, in order.
    pub async fn run(mut self, mut on: impl FnMut(Delta) + Send) -> Infallible {
        loop {
            let Err(reason) = self.list_and_watch(&mut on).await;
            self.log_restart(&reason);
            tokio::time::sleep(RELIST_PAUSE).await;
        }
    }

    async fn list_and_watch(
        &mut self,
        on: &mut (impl FnMut(Delta) + Send),
    ) -> Result<Infallible, RestartReason> {
        let mut list = self.client.list(&self.query("resourceVersion=0")).await?;
        let mut version = accessors::resource_version(&list).to_string();
        let items = match list.get_mut("items").map(Value::take) {
            Some(Value::Array(items)) => items,
            _ => Vec::new(),
        };
        self.throttle.clear(&self.path);
        on(Delta::Replace(items));
        loop {
            let seconds = (WATCH_MIN_SECONDS * (1.0 + self.rng.unit())) as u64;
            let query = self
                .query(&format!("watch=true&resourceVersion={version}&timeoutSeconds={seconds}"));
            let begun = Instant::now();
            match self.client.watch(&query).await {
                Ok(stream) => {
                    let events = follow(stream, &mut version, on).await?;
                    if events == 0 && begun.elapsed() < WATCH_MIN {
                        return Err(RestartReason::TooShort);
                    }
                }
                // The apiserver is restarting: keep the known objects and retry.
                Err(error) if error.is_connection_refused() => {
                    tokio::time::sleep(RELIST_PAUSE).await
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn query(&self, parameters: &str) -> String {
        let joint = if self.path.contains('?') { '&' } else { '?' };
        format!("{}{joint}{parameters}", self.path)
    }

    fn log_restart(&self, reason: &RestartReason) {
        let path = &self.path;
        match reason {
            RestartReason::Request(error) => {
                if let Some(times) = self.throttle.admit(path) {
                    tracing::info!(
                        kind = "watch.failed", %path, times, %error,
                        "cannot list or watch {path}: {error}"
                    );
                }
            }
            RestartReason::ErrorEvent(reason) => {
                tracing::debug!(kind = "watch.lost", %path, "watch of {path} ended: {reason}");
            }
            RestartReason::TooShort => {
                tracing::debug!(kind = "watch.lost", %path, "watch of {path} ended at once");
            }
        }
    }
}

impl From<Error> for RestartReason {
    fn from(error: Error) -> Self {
        RestartReason::Request(error)
    }
}

/// Passes the events of one watch to `on` until it ends, and returns their number. A broken
/// connection counts as a normal end: client-go's `StreamWatcher` logs it and closes its channel.
async fn follow(
    mut stream: WatchStream,
    version: &mut String,
    on: &mut (impl FnMut(Delta) + Send),
) -> Result<usize, RestartReason> {
    let mut events = 0;
    while let Some(Ok((kind, object))) = stream.next().await {
        if kind == EventType::Error {
            return Err(RestartReason::ErrorEvent(
                accessors::text(&object, "/message").to_string(),
            ));
        }
        events += 1;
        *version = accessors::resource_version(&object).to_string();
        on(if kind == EventType::Deleted { Delta::Delete(object) } else { Delta::Upsert(object) });
    }
    Ok(events)
}
