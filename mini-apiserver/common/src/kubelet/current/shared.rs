//! The state that the containers of a pod share.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use serde_json::Value;
use tokio::sync::{Mutex, Notify, OnceCell, watch};
use tokio::time::{Instant, sleep, timeout};

use super::super::Node;
use super::super::addresses::Address;
use super::super::engine::Engine;
use super::super::pod::{self, GRACE_SECONDS};
use super::super::rules::Rule;
use super::super::volumes::{self, BACKOFF, BACKOFF_MAX};
use super::probes::seconds;
use super::program::volumes::{SYNC_PERIOD, Volumes};
use super::record::Record;
use super::references::{self, Files};
use super::report::Facts;
use crate::controller::events::{Recorder, Subject};
use crate::election::format_time;
use crate::rest_client::accessors;

pub(super) struct Shared {
    pub(super) node: Arc<Node>,
    pub(super) events: Recorder,
    pub(super) control: watch::Sender<Control>,
    pub(super) facts: Lock<Facts>,
    /// Signals a change of `facts`.
    pub(super) changed: Notify,
    pub(super) address: Lock<Option<Address>>,
    /// The address and the files of the pod, once its volumes are mounted.
    pub(super) sandbox: OnceCell<(IpAddr, Files)>,
    /// The volumes of its programs.
    pub(super) volumes: Mutex<Volumes>,
}

/// What the containers wait for. They are numbered as [`Facts::records`].
pub(super) struct Control {
    pub(super) pod: Arc<Value>,
    /// Those of the kubelet and those of the annotation.
    pub(super) rules: Vec<Rule>,
    /// The number of init containers that have let the next container start.
    pub(super) initialized: usize,
    /// The programs whose first `postStart` has yet to end. The containers behind them wait for that.
    pub(super) starting: BTreeSet<usize>,
    /// The containers that have not stopped for good.
    pub(super) active: BTreeSet<usize>,
    /// When the grace period ends; `None` while the pod does not stop.
    pub(super) kill_at: Option<Instant>,
    /// Whether the program of the runtime has ended by itself and for good.
    pub(super) has_program_ended: bool,
}

impl Control {
    pub(super) fn init_count(&self) -> usize {
        accessors::items(&self.pod, "/spec/initContainers").len()
    }

    /// Returns the spec of a container.
    pub(super) fn container(&self, index: usize) -> &Value {
        match index.checked_sub(self.init_count()) {
            Some(index) => &self.pod["spec"]["containers"][index],
            None => &self.pod["spec"]["initContainers"][index],
        }
    }

    pub(super) fn grace(&self) -> Duration {
        let grace = accessors::number(&self.pod, "/metadata/deletionGracePeriodSeconds")
            .or_else(|| accessors::number(&self.pod, "/spec/terminationGracePeriodSeconds"));
        seconds(grace.unwrap_or(GRACE_SECONDS))
    }

    /// Returns when a container is killed whose stop has `begun`. A failed probe can have its `own` grace period.
    pub(super) fn end_of_grace(&self, begun: Instant, own: Option<Duration>) -> Instant {
        let own = own.map(|grace| begun + grace);
        self.kill_at.into_iter().chain(own).min().unwrap_or(begun + self.grace())
    }

    /// Stops the pod. A later call can only shorten its grace period.
    pub(super) fn stop(&mut self) {
        let end = Instant::now() + self.grace();
        self.kill_at = Some(self.kill_at.map_or(end, |known| known.min(end)));
    }
}

impl Shared {
    pub(super) fn pod(&self) -> Arc<Value> {
        self.control.borrow().pod.clone()
    }

    pub(super) fn now(&self) -> String {
        format_time(self.node.env.wall())
    }

    pub(super) fn record(&self, index: usize) -> Record {
        self.facts.lock().records[index].clone()
    }

    /// Changes what the status of the pod will show.
    pub(super) fn change(&self, change: impl FnOnce(&mut Facts)) {
        change(&mut self.facts.lock());
        self.changed.notify_one();
    }

    /// Waits until `holds` does.
    pub(super) async fn until(&self, holds: impl FnMut(&Control) -> bool) {
        // Cannot fail: `self` owns the sender.
        drop(self.control.subscribe().wait_for(holds).await);
    }

    /// Mounts the volumes and assigns the address when the first container needs them.
    pub(super) async fn sandbox(&self) -> &(IpAddr, Files) {
        self.sandbox.get_or_init(|| self.create_sandbox()).await
    }

    /// Returns when the volumes of the pod's programs show their objects.
    pub(super) async fn write_volumes(&self, engine: &dyn Engine, ip: IpAddr) {
        let mut pause = BACKOFF;
        while !self.sync_volumes(engine, ip).await {
            sleep(pause).await;
            pause = (pause * 2).min(BACKOFF_MAX);
        }
    }

    /// Keeps those volumes up to date while a container runs. It never returns.
    pub(super) async fn follow_volumes(&self) {
        let Some(engine) = self.node.runtime.engine() else { return std::future::pending().await };
        loop {
            let known = self.pod();
            let change = self.until(|control| control.pod["metadata"] != known["metadata"]);
            let _ = timeout(SYNC_PERIOD, change).await;
            let ip = {
                let facts = self.facts.lock();
                facts.pod_ip.filter(|_| facts.records.iter().any(Record::is_running))
            };
            if let Some(ip) = ip {
                self.sync_volumes(&*engine, ip).await;
            }
        }
    }

    async fn sync_volumes(&self, engine: &dyn Engine, ip: IpAddr) -> bool {
        let mut volumes = self.volumes.lock().await;
        let pod = self.pod();
        let errors = volumes.sync(&self.node, engine, &pod, ip).await;
        errors.iter().for_each(|why| self.events.warn(&Subject::pod(&pod), "FailedMount", why));
        errors.is_empty()
    }

    async fn create_sandbox(&self) -> (IpAddr, Files) {
        let (node, pod, mut pause) = (&self.node, self.pod(), BACKOFF);
        let files = loop {
            match references::mount(node, &pod).await {
                Ok(files) => break files,
                Err(errors) => errors.iter().for_each(|why| {
                    volumes::log_failure(node, &pod, why);
                    self.events.warn(&Subject::pod(&pod), "FailedMount", why);
                }),
            }
            sleep(pause).await;
            pause = (pause * 2).min(BACKOFF_MAX);
        };
        let known = self.address.lock().as_ref().map(Address::ip);
        if let Some(ip) = known {
            return (ip, files);
        }
        let address = pod::address(node, &pod, || {
            let why = "Failed to create pod sandbox: no IP addresses available";
            self.events.warn(&Subject::pod(&pod), "FailedCreatePodSandBox", why);
        });
        let address = address.await;
        let ip = address.ip();
        *self.address.lock() = Some(address);
        self.change(|facts| facts.pod_ip = Some(ip));
        (ip, files)
    }
}
