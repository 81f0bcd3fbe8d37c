//! What all pods and containers of a run use: its files, its network, its images, and a way to report problems.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use harness_env::Lock;
use harness_programs::Image;
use harness_sim::World;
use harness_vtime::{Network, Store};
use mini_apiserver::kubelet::engine::Files;

use crate::Assertions;
use crate::selector::Selector;
use crate::volumes;

/// Takes a sentence for the user.
pub(crate) type Report = Arc<dyn Fn(String) + Send + Sync>;

pub(crate) struct Shared {
    pub world: World,
    pub store: Arc<Store>,
    pub network: Network,
    /// The first that matches counts.
    pub images: Vec<(Selector, Arc<Image>)>,
    /// Takes what differs from a real cluster.
    pub on_warning: Report,
    /// Takes why the run cannot go on.
    pub on_failure: Report,
    /// The last number in the name of a folder of the store.
    pub folders: AtomicU64,
    pub assertions: Lock<Assertions>,
}

impl Shared {
    pub fn image(&self, reference: &str) -> Option<Arc<Image>> {
        let mut images = self.images.iter();
        images.find(|(selector, _)| selector.matches(reference)).map(|(_, image)| image.clone())
    }

    pub fn warn(&self, text: String) {
        (self.on_warning)(text);
    }

    /// Reads the report of an assertion.
    pub fn report(&self, program: &str, line: &str) {
        self.assertions.lock().read(line, program, (self.world.now(), self.world.wall().0));
    }

    /// Ends the run.
    pub async fn fail<T>(&self, why: impl ToString) -> T {
        (self.on_failure)(why.to_string());
        std::future::pending().await
    }

    pub fn write_volume(&self, folder: &Path, version: u64, files: &Files) {
        if let Err(error) = volumes::replace(&self.store, folder, version, files) {
            let volume = folder.file_name().unwrap_or_default().display();
            (self.on_failure)(format!("cannot write the volume {volume}: {error}"));
        }
    }

    pub fn next_number(&self) -> u64 {
        self.folders.fetch_add(1, Ordering::Relaxed) + 1
    }
}

/// Returns the warning for a doubt about whether a run repeats.
pub fn not_exact(reason: &str) -> String {
    format!("a program {reason}, and two runs can differ")
}
