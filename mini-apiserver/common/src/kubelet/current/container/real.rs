//! The start and the stop of a container that has a program or a model.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::super::program;
use super::super::program::actions::Target;
use super::Container;
use crate::kubelet::engine::{ContainerConfig, Engine, Instance};
use crate::kubelet::model::Model;
use crate::rest_client::accessors;

/// The time that a program has after `SIGTERM`, also at the end of its grace period (`minimumGracePeriodInSeconds`).
const GRACE_MIN: Duration = Duration::from_secs(2);
/// The time limit of a hook, which has none of its own.
const HOOK_LIMIT: Duration = Duration::from_secs(u32::MAX as u64);
/// The lines and the bytes of a log that stand in for a termination message.
const MESSAGE_LINES: usize = 80;
const MESSAGE_BYTES: usize = 2048;

impl Container<'_> {
    /// Returns the engine, if it has a program for the image.
    pub(super) fn engine(&self) -> Option<Arc<dyn Engine>> {
        let engine = self.shared.node.runtime.engine();
        engine.filter(|engine| engine.has_program(accessors::text(&self.spec, "/image")))
    }

    /// Returns the model, if it covers the container and there is no program.
    pub(super) fn model(&self) -> Option<Arc<dyn Model>> {
        let model = self.shared.node.runtime.model();
        model
            .filter(|model| model.covers(&self.shared.pod(), &self.spec) && self.engine().is_none())
    }

    /// Returns the settings of the program, if there is one, after its volumes are written.
    pub(super) async fn configure(&self, ip: IpAddr) -> Result<Option<ContainerConfig>, String> {
        let (Some(engine), pod) = (self.engine(), self.shared.pod()) else { return Ok(None) };
        if let Some(why) = program::find_unsupported(&pod, &self.spec) {
            engine.refuse(why.clone());
            return Err(why);
        }
        self.shared.write_volumes(&*engine, ip).await;
        program::configure(&self.shared.node, &pod, ip, &self.spec).await.map(Some)
    }

    pub(super) fn follow_program(&mut self, instance: Arc<dyn Instance>) {
        let (env, container) = (self.shared.node.env.clone(), Arc::new(self.spec.clone()));
        let ip = self.shared.facts.lock().pod_ip.unwrap_or(env.ip());
        self.target = Some(Target { env, ip, container, instance });
    }

    /// Takes over the program that an earlier kubelet has started. Returns `false` if it is lost.
    pub(super) fn adopt_program(&mut self) -> bool {
        let pod = self.shared.pod();
        let (uid, name) = (accessors::uid(&pod), self.name());
        let instance = match (self.engine(), self.model()) {
            (Some(engine), _) => engine.instances(uid, name).into_iter().next(),
            (None, Some(model)) => model.instance(uid, name),
            (None, None) => return true,
        };
        instance.map(|instance| self.follow_program(instance)).is_some()
    }

    /// Whether the container has a program, and this hook.
    pub(super) fn has_hook(&self, name: &str) -> bool {
        self.spec["lifecycle"].get(name).is_some() && self.engine().is_some()
    }

    /// Lets the later containers start, and the status show this one. The kubelet does both only after `postStart`.
    pub(super) fn end_start(&self) {
        self.shared.control.send_if_modified(|control| control.starting.remove(&self.index));
        if self.shared.facts.lock().in_hook.remove(&self.index) {
            self.shared.changed.notify_one();
        }
    }

    /// Executes the hook `postStart` or `preStop` of a program, and returns whether it has succeeded.
    pub(super) async fn run_hook(&self, name: &str, title: &str) -> bool {
        let (Some(target), Some(hook)) = (&self.target, self.spec["lifecycle"].get(name)) else {
            return true;
        };
        let Err(failure) = target.perform(name, hook, HOOK_LIMIT).await else { return true };
        // The Event does not have the cause, which can be a secret.
        self.event(true, &format!("Failed{title}Hook"), &format!("{title}Hook failed"));
        let pod = accessors::key(&self.shared.pod());
        tracing::info!(kind = "pod.hook-failed", %pod, "the hook {name} of {pod} fails: {}", failure.message());
        false
    }

    /// Stops a program within its grace period, or within `own`, and returns its exit code.
    pub(super) async fn stop_gracefully(
        &self,
        instance: &dyn Instance,
        own: Option<Duration>,
    ) -> i64 {
        let begun = Instant::now();
        let prepare = async {
            self.run_hook("preStop", "PreStop").await;
            self.shared
                .until(|control| control.kill_at.is_none() || self.is_next_to_stop(control))
                .await;
        };
        let stop = async {
            // Without a grace period, the hook does not begin.
            if self.shared.control.borrow().end_of_grace(begun, own) > begun {
                tokio::select! {
                    biased;
                    () = prepare => {}
                    () = self.await_end_of_grace(begun, own) => {}
                }
            }
            instance.terminate();
            let earliest = Instant::now() + GRACE_MIN;
            self.await_end_of_grace(begun, own).await;
            sleep_until(earliest).await;
            instance.kill();
            std::future::pending().await
        };
        tokio::select! {
            biased;
            code = instance.exited() => code,
            code = stop => code,
        }
    }

    /// A deletion can shorten the grace period of a stop that has `begun`.
    async fn await_end_of_grace(&self, begun: Instant, own: Option<Duration>) {
        let mut changes = self.shared.control.subscribe();
        loop {
            let end = changes.borrow_and_update().end_of_grace(begun, own);
            tokio::select! {
                biased;
                () = sleep_until(end) => return,
                _ = changes.changed() => {}
            }
        }
    }

    /// Returns the termination message of a program that has ended with `code`.
    pub(super) fn last_message(&self, instance: &dyn Instance, code: i64) -> String {
        let message = instance.message();
        let uses_log = self.spec["terminationMessagePolicy"] == "FallbackToLogsOnError";
        if !message.is_empty() || code == 0 || !uses_log {
            return message;
        }
        let log = instance.log();
        let log = log.borrow();
        let last = log.read(log.end().saturating_sub(MESSAGE_LINES));
        let text = Vec::from_iter(last.flat_map(|(_, line)| line));
        String::from_utf8_lossy(&text[text.len().saturating_sub(MESSAGE_BYTES)..]).into()
    }
}
