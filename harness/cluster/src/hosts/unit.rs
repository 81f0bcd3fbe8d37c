//! A unit: a program that faults can select.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use harness_sim::{Exit, Process};

use super::services::services;
use crate::model::naming::process_label;
use crate::model::pod::Pod;

/// A program on a host, and its latest process.
pub(crate) struct Unit {
    pub host: String,
    /// The name that selects it in a fault. Replicas share it.
    pub name: String,
    pub pod: Option<Pod>,
    /// Whether the test has asked the latest process to stop.
    pub is_stopping: Cell<bool>,
    /// Whether the latest process has returned an error after a fault had failed a call on its disk.
    pub(super) has_met_disk_error: Cell<bool>,
    /// The longest wait for the end of a fault before the next start.
    pub(super) patience: Cell<Duration>,
    pub(super) process: RefCell<Process>,
    /// `None` for a client, which runs once, and for a pod, which its kubelet restarts.
    pub(super) launch: Option<Box<dyn Fn() -> Process>>,
}

impl Unit {
    pub fn new(host: &str, name: &str, process: Process, pod: Option<Pod>) -> Self {
        Unit {
            host: host.to_owned(),
            name: name.to_owned(),
            pod,
            is_stopping: Cell::new(false),
            has_met_disk_error: Cell::new(false),
            patience: Cell::default(),
            process: process.into(),
            launch: None,
        }
    }

    pub fn process(&self) -> Process {
        self.process.borrow().clone()
    }

    pub fn label(&self) -> String {
        match &self.pod {
            Some(pod) => pod.alias.clone(),
            None => process_label(&self.host, &self.name),
        }
    }

    /// Returns whether it has done its work and returned.
    pub fn has_finished(&self) -> bool {
        self.process().exit() == Some(Exit::Returned(Ok(()))) && !self.is_stopping.get()
    }

    pub fn has_returned_an_error(&self) -> bool {
        matches!(self.process().exit(), Some(Exit::Returned(Err(_))))
    }

    pub fn is_client(&self) -> bool {
        self.launch.is_none() && self.pod.is_none()
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        let of_pod =
            self.pod.iter().flat_map(|pod| pod.image.iter().chain([&pod.name, &pod.alias]));
        of_pod.chain([&self.name])
    }

    /// Returns whether `name` is one of its own names, or a Service that selects it.
    pub fn has_name(&self, name: &str) -> bool {
        self.pod.as_ref().is_some_and(|pod| services().selects(name, pod))
            || self.names().any(|own| own == name)
    }

    pub fn belongs_to(&self, name: &str) -> bool {
        self.host == name || self.has_name(name)
    }
}
