//! The way of a container to its start: back-off, volumes, image and variables.

use std::time::Duration;

use tokio::time::Instant;

use super::super::references;
use super::super::shared::Control;
use super::{Container, rules_of};
use crate::kubelet::pod::{self, RESTART_BACKOFF, RESTART_BACKOFF_MAX};
use crate::kubelet::pod_spec;
use crate::rest_client::accessors;

/// The time until the real kubelet looks at a pod again after a container has changed, in which the pod
/// shows `Error` or `ErrImagePull` before its back-off.
const SYNC: Duration = Duration::from_secs(1);
/// The exit code of a program that could not start.
const START_ERROR: i64 = 128;

impl Container<'_> {
    /// Shows why the container cannot start.
    fn refuse(&self, reason: &str, message: &str) {
        self.end_start();
        self.event(true, "Failed", &format!("Error: {reason}"));
        self.change(|record| record.wait(reason, message));
    }

    /// Sleeps, and returns early and `true` if the container gets another image.
    async fn rest(&self, pause: Duration) -> bool {
        let has_changed =
            |control: &Control| control.container(self.index)["image"] != self.spec["image"];
        tokio::time::timeout(pause, self.shared.until(has_changed)).await.is_ok()
    }

    /// Starts the container after the back-off `wait`, and returns whether its program started.
    pub(super) async fn start(&mut self, wait: Option<Duration>) -> bool {
        let (shared, index) = (self.shared, self.index);
        if let Some(wait) = wait {
            self.back_off(wait).await;
        }
        shared.until(|control| control.initialized >= index.min(control.init_count())).await;
        shared.until(|control| control.starting.first().is_none_or(|first| *first >= index)).await;
        let (ip, files) = shared.sandbox().await;
        let (mut pause, node) = (RESTART_BACKOFF, &shared.node);
        let config = loop {
            let rules = {
                let control = shared.control.borrow();
                self.spec = control.container(index).clone();
                rules_of(&control, index)
            };
            self.effects.set(rules);
            if !self.pull(pause).await {
                let is_same =
                    shared.control.borrow().container(index)["image"] == self.spec["image"];
                pause =
                    if is_same { (pause * 2).min(RESTART_BACKOFF_MAX) } else { RESTART_BACKOFF };
                continue;
            }
            let config = match references::check_config(node, &shared.pod(), &self.spec).await {
                Ok(()) => self.configure(*ip).await,
                Err(why) => Err(why),
            };
            let (reason, why) = match config {
                Ok(config) => match config.as_ref().and_then(|it| self.engine()?.obstacle(it)) {
                    Some(obstacle) => obstacle,
                    None => break config,
                },
                Err(why) => ("CreateContainerConfigError", why),
            };
            self.end_start();
            self.event(true, "Failed", &format!("Error: {why}"));
            self.change(|record| record.wait(reason, &why));
            self.rest(RESTART_BACKOFF).await;
        };
        self.event(false, "Created", "Container created");
        self.effects.start(Instant::now());
        let (pod, mut result) = (shared.pod(), Ok(()));
        if self.is_program {
            // An earlier kubelet can have started a program that no status shows.
            self.stop_program(Duration::ZERO).await;
            let mut sandbox = pod_spec::sandbox(&pod, *ip, files.clone());
            sandbox.is_task &= !self.effects.decides_the_end() && config.is_none();
            self.is_runtime_task = sandbox.is_task;
            result = pod::start(node, &pod, sandbox).await;
        }
        let model = self.model().filter(|_| result.is_ok());
        let is_real = config.is_some() || model.is_some();
        if let Some(model) = model {
            let started = model.start(pod.clone(), self.spec.clone(), *ip).await;
            result = started.map(|instance| self.follow_program(instance));
        }
        if let Some((engine, config)) = self.engine().zip(config).filter(|_| result.is_ok()) {
            result = engine.start(config).await.map(|instance| self.follow_program(instance));
        }
        if result.is_ok() && self.has_hook("postStart") {
            shared.facts.lock().in_hook.insert(index);
        }
        let now = shared.now();
        self.change(|record| record.start(&pod, accessors::text(&self.spec, "/image"), &now));
        match &result {
            Ok(()) => self.event(false, "Started", "Container started"),
            Err(why) => {
                self.event(true, "Failed", &format!("Error: {why}"));
                self.change(|record| record.end(START_ERROR, "StartError", &now));
                if is_real {
                    self.change(|record| record.explain_end(why));
                }
            }
        }
        result.is_ok()
    }

    async fn back_off(&mut self, wait: Duration) {
        let mut has_changed = self.rest(SYNC).await;
        if !has_changed && wait > SYNC {
            let (pod, name) = (self.shared.pod(), self.name());
            let (namespace, uid) = (accessors::namespace(&pod), accessors::uid(&pod));
            let pod = format!("{}_{namespace}({uid})", accessors::name(&pod));
            self.event(
                true,
                "BackOff",
                &format!("Back-off restarting failed container {name} in pod {pod}"),
            );
            let time = match wait.as_secs() {
                seconds @ ..60 => format!("{seconds}s"),
                seconds => format!("{}m{}s", seconds / 60, seconds % 60),
            };
            let message = format!("back-off {time} restarting failed container={name} pod={pod}");
            self.change(|record| record.wait("CrashLoopBackOff", &message));
            has_changed = self.rest(wait - SYNC).await;
        }
        if has_changed {
            self.pause = Duration::ZERO;
        }
    }

    /// Returns whether the image is on the node. After a failure it waits for `pause`, or for another image.
    async fn pull(&mut self, pause: Duration) -> bool {
        let is_missing = self.effects.fails_pull();
        let (name, policy) = (accessors::text(&self.spec, "/image"), &self.spec["imagePullPolicy"]);
        if !self.shared.node.runtime.accepts_image(name) {
            let why = format!(
                "Failed to apply default image tag {name:?}: couldn't parse image name {name:?}: \
                 invalid reference format"
            );
            self.event(true, "InspectFailed", &why);
            self.refuse("InvalidImageName", &why);
            self.rest(Duration::MAX).await;
            return false;
        }
        if is_missing && policy == "Never" {
            let why = format!("Container image {name:?} is not present with pull policy of Never");
            self.event(true, "ErrImageNeverPull", &why);
            self.refuse("ErrImageNeverPull", &why);
            self.rest(RESTART_BACKOFF).await;
            return false;
        }
        let model = self.shared.node.runtime.model().filter(|_| !is_missing);
        let refusal = model.and_then(|model| model.pull(&self.shared.pod(), &self.spec).err());
        let is_missing = is_missing || refusal.is_some();
        let is_new = !is_missing && self.shared.node.images.lock().insert(name.to_string());
        if !is_missing && (policy == "Never" || policy != "Always" && !is_new) {
            let present = "already present on machine and can be accessed by the pod";
            self.event(false, "Pulled", &format!("Container image {name:?} {present}"));
            return true;
        }
        self.event(false, "Pulling", &format!("Pulling image {name:?}"));
        if !is_missing {
            self.event(false, "Pulled", &format!("Successfully pulled image {name:?} in 0s"));
            return true;
        }
        let why = refusal.unwrap_or_else(|| {
            format!(
                "rpc error: code = NotFound desc = failed to pull and unpack image {name:?}: not found"
            )
        });
        self.event(true, "Failed", &format!("Failed to pull image {name:?}: {why}"));
        self.refuse("ErrImagePull", &why);
        if !self.rest(SYNC).await {
            let message = format!("Back-off pulling image {name:?}");
            self.event(false, "BackOff", &message);
            self.refuse("ImagePullBackOff", &format!("{message}: ErrImagePull: {why}"));
            self.rest(pause - SYNC).await;
        }
        false
    }
}
