//! A container runtime whose images are the user's functions.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_env::host::BoxFuture;
use harness_sim::Process;
use mini_apiserver::kubelet::{Runtime, Sandbox};

use crate::Sim;

pub(super) struct Functions {
    sim: Sim,
    node: String,
    /// By pod UID.
    pods: Lock<BTreeMap<String, Process>>,
    /// Handles all other images, whose pods become ready without running anything.
    default: Arc<dyn Runtime>,
}

impl Functions {
    pub fn new(sim: Sim, node: &str, default: Arc<dyn Runtime>) -> Self {
        Functions { sim, node: node.to_owned(), pods: Lock::default(), default }
    }
}

impl Runtime for Functions {
    fn start(&self, pod: Sandbox) -> BoxFuture<'static, Result<(), String>> {
        let image = self.sim.state().kubernetes.images.borrow().get(&pod.image).cloned();
        let Some((service, main)) = image else { return self.default.start(pod) };
        let process = self.sim.start_user_process(
            &self.node,
            &pod.name,
            pod.ip,
            Box::new(move |env| main(env)),
        );
        self.sim.register(&self.node, &service, process.clone(), None);
        self.pods.lock().insert(pod.uid, process);
        Box::pin(ready(Ok(())))
    }

    fn stop(&self, uid: &str, grace: Duration) -> BoxFuture<'static, ()> {
        // A function has no SIGTERM handler, so it stops immediately.
        if let Some(process) = self.pods.lock().remove(uid) {
            self.sim.world.kill(&process);
            self.sim.state().units.borrow_mut().retain(|unit| unit.process().id != process.id);
        }
        self.default.stop(uid, grace)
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
