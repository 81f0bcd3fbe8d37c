//! A container runtime that runs the functions of [`Sim::deploy`](crate::Sim::deploy), on every Kubernetes release.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_env::host::BoxFuture;
use harness_sim::Process;
use mini_apiserver::kubelet::engine::Engine;
use mini_apiserver::kubelet::{Runtime, Sandbox};

use super::cluster::{Kubernetes, kubernetes};
use super::engine::NodeEngine;
use crate::faults::process::{Stopper, stop_gracefully};
use crate::hosts::launch::{Address, start_user_process};
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::model::pod::Pod;
use crate::state;

pub(super) struct Functions {
    node: String,
    /// By pod UID.
    pods: Lock<BTreeMap<String, Process>>,
    /// Handles all other images, whose pods become ready without running anything.
    default: Arc<dyn Runtime>,
    engine: Arc<NodeEngine>,
}

impl Functions {
    pub fn new(node: &str, default: Arc<dyn Runtime>) -> Self {
        Functions {
            node: node.to_owned(),
            pods: Lock::default(),
            default,
            engine: Arc::new(NodeEngine::new(node)),
        }
    }
}

impl Runtime for Functions {
    fn start(&self, pod: Sandbox) -> BoxFuture<'static, Result<(), String>> {
        let image = kubernetes().images.borrow().get(&pod.image).cloned();
        let Some((service, main)) = image else { return self.default.start(pod) };
        let process = start_user_process(
            &self.node,
            &pod.name,
            Address::Own(pod.ip),
            Box::new(move |env| main(env)),
        );
        let details = Pod {
            alias: kubernetes().alias(&service, &pod.name),
            image: None,
            namespace: pod.namespace,
            labels: [("app".to_owned(), service.clone())].into(),
            hostname: pod.name.clone(),
            hosts: String::new(),
            name: pod.name,
            uid: pod.uid.clone(),
            ip: pod.ip,
            variables: pod.env,
            mounts: Vec::new(),
            command: Default::default(),
        };
        units().register(Unit::new(&self.node, &service, process.clone(), Some(details)));
        super::policies::check();
        self.pods.lock().insert(pod.uid, process);
        Box::pin(ready(Ok(())))
    }

    fn stop(&self, uid: &str, grace: Duration) -> BoxFuture<'static, ()> {
        let Some(process) = self.pods.lock().get(uid).cloned() else {
            return self.default.stop(uid, grace);
        };
        let stopped = stop_gracefully(process.clone(), grace, Stopper::Kubelet);
        Box::pin(async move {
            stopped.await;
            units().retire(&process);
        })
    }

    fn engine(&self) -> Option<Arc<dyn Engine>> {
        state::find::<Kubernetes>()?.has_functions().then(|| self.engine.clone() as _)
    }

    fn running(&self) -> Vec<String> {
        let mut pods = self.pods.lock();
        pods.retain(|_, process| process.is_alive());
        pods.keys().cloned().chain(self.default.running()).collect()
    }

    fn accepts_image(&self, name: &str) -> bool {
        self.default.accepts_image(name)
    }
}
