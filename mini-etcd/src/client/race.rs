//! Dictates the interleaving of grpc-go#1005, as a failpoint does.
//!
//! It only delays goroutines. The idle lease stream is not reopened until two calls have overlapped, and later calls
//! wait until it is. The client's own pool then loses the quota or keeps it, depending on its release.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Lock, Preemption};
use tokio::sync::{mpsc, watch};

/// How long a call is held for a second one.
const OVERLAP_WAIT: Duration = Duration::from_secs(1);

/// What the clients with one name do when they reopen their lease stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Direction {
    /// They wait for another direction.
    Hold,
    /// The first one whose calls overlap goes through the race, which ends the direction.
    Once,
    /// The client on this machine goes through the race each time.
    Always(String),
}

/// The directions for clients, by their names. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Race {
    directions: Arc<watch::Sender<BTreeMap<String, Direction>>>,
    clients: Arc<Lock<BTreeSet<String>>>,
}

// No method panics while it changes the directions.
impl std::panic::UnwindSafe for Race {}
impl std::panic::RefUnwindSafe for Race {}

impl Race {
    /// Returns the names of the clients that can be directed.
    pub fn clients(&self) -> BTreeSet<String> {
        self.clients.lock().clone()
    }

    pub(super) fn register(&self, client: &str) {
        self.clients.lock().insert(client.to_owned());
    }

    /// Gives the clients with a name a direction, or leaves them to chance again.
    pub fn direct(&self, client: &str, direction: Option<Direction>) {
        self.directions.send_modify(|all| {
            all.remove(client);
            all.extend(direction.map(|it| (client.to_owned(), it)));
        });
    }

    /// Waits until the direction of a client is not `direction`.
    pub async fn changed(&self, client: &str, direction: &Direction) {
        drop(self.directions.subscribe().wait_for(|all| all.get(client) != Some(direction)).await);
    }

    /// Returns when a client may reopen its lease stream. The caller has to do so without yielding.
    pub(super) async fn conduct(&self, (machine, client): (&str, &str), calls: &Calls) {
        loop {
            let Some(direction) = self.directions.borrow().get(client).cloned() else { return };
            if matches!(&direction, Direction::Always(only) if only != machine) {
                return;
            }
            tokio::select! {
                biased;
                () = self.changed(client, &direction) => {}
                () = calls.overlap(), if direction != Direction::Hold => {
                    if direction == Direction::Once {
                        self.direct(client, None);
                    }
                    let summary = format!(
                        "two calls of the etcd client for {client} overlap before it reopens its \
                         lease stream"
                    );
                    let detail = "an input of the scenario";
                    tracing::info!(
                        kind = "etcd-client.race.directed",
                        client,
                        meta.summary = summary,
                        meta.detail = detail,
                        "{summary} ({detail})"
                    );
                    return;
                }
            }
        }
    }
}

/// A scheduling point at which a call can be held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// It has taken the whole quota, and has not returned the rest.
    Window,
    /// It has its response, and has not closed its stream.
    Answered,
}

/// The unary calls of a client, while they are directed.
#[derive(Default)]
pub(super) struct Calls(Lock<Option<mpsc::UnboundedSender<HeldCall>>>);

/// A call that waits. Dropping it releases the call.
struct HeldCall {
    proceed: mpsc::UnboundedSender<()>,
    reached: mpsc::UnboundedReceiver<Place>,
}

impl HeldCall {
    /// Lets the call run to a place, or else to its end. Returns whether it is at the place.
    async fn run_to(&mut self, place: Option<Place>) -> bool {
        loop {
            let _ = self.proceed.send(());
            match self.reached.recv().await {
                None => return false,
                reached if reached == place => return true,
                Some(_) => {}
            }
        }
    }
}

impl Calls {
    /// Returns the points of a new call, when it may begin.
    pub async fn begin(&self, preemption: Preemption) -> Points {
        let Some(calls) = self.0.lock().clone() else { return preemption.into() };
        let ((proceed, mut turns), (places, reached)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        drop(calls.send(HeldCall { proceed, reached }));
        turns.recv().await;
        Points { preemption, cues: Some((places, turns)) }
    }

    /// Returns when one call has closed its stream within the window of another, and both have ended.
    async fn overlap(&self) {
        let (sender, mut calls) = mpsc::unbounded_channel();
        *self.0.lock() = Some(sender);
        while let Some(mut first) = calls.recv().await {
            let attempt = async {
                first.run_to(Some(Place::Answered)).await.then_some(())?;
                let mut second = calls.recv().await?;
                // Without a limit of streams there is no window, and nothing to lose.
                second.run_to(Some(Place::Window)).await;
                first.run_to(None).await;
                second.run_to(None).await;
                Some(())
            };
            if tokio::time::timeout(OVERLAP_WAIT, attempt).await == Ok(Some(())) {
                return;
            }
        }
    }
}

/// The scheduling points of one call or stream.
pub(super) struct Points {
    preemption: Preemption,
    cues: Option<(mpsc::UnboundedSender<Place>, mpsc::UnboundedReceiver<()>)>,
}

impl From<Preemption> for Points {
    fn from(preemption: Preemption) -> Self {
        Points { preemption, cues: None }
    }
}

impl Points {
    pub async fn pass(&mut self, name: &'static str, chances: usize) {
        self.preemption.points(name, chances).await;
    }

    /// Waits at a place while the call is held there.
    pub async fn reach(&mut self, place: Place) {
        if let Some((places, turns)) = &mut self.cues {
            let _ = places.send(place);
            turns.recv().await;
        }
    }
}
