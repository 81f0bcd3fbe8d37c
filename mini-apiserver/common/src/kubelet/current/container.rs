//! The life of one container: wait for its turn, pull, start, probe, stop, back off, and again.
//!
//! The first regular container is the program of the [`Runtime`](super::super::Runtime); the others exist
//! only here, unless an engine has a [`real`] program for their image. Reasons, messages and pauses follow `pkg/kubelet/{kuberuntime,images}`.

mod real;
mod start;

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until};

use super::super::pod::{self, RESTART_BACKOFF, RESTART_BACKOFF_MAX, RESTART_RESET};
use super::super::pod_spec;
use super::super::rules::Rule;
use super::effects::{Effects, RUN_TIME};
use super::probes::{Probe, Probes, seconds};
use super::program::actions::Target;
use super::record::{self, KILLED, LOST, Record, Role, TERMINATED};
use super::shared::{Control, Shared};
use crate::controller::events::Subject;
use crate::rest_client::accessors;

pub(super) struct Container<'a> {
    shared: &'a Shared,
    index: usize,
    role: Role,
    /// Whether it is the program of the runtime.
    is_program: bool,
    /// Whether the runtime is expected to end that program.
    is_runtime_task: bool,
    /// The spec with which it last started.
    spec: Value,
    effects: Effects,
    /// The real program of this run.
    target: Option<Target>,
    /// The back-off after its next exit.
    pause: Duration,
}

/// Why a run has ended.
enum End {
    /// It exited with a code and a reason.
    Exit(i64, &'static str),
    /// The program of the runtime has ended by itself.
    ProgramExit,
    /// It has failed its `postStart`, or a probe, which can have a grace period of its own.
    Unhealthy(Option<Duration>),
    /// Its spec has changed.
    Changed,
    PodStops,
}

/// Sleeps until `time`; forever without one.
pub(super) async fn sleep_if(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}

fn rules_of(control: &Control, index: usize) -> Vec<Rule> {
    let (spec, is_init) = (control.container(index), index < control.init_count());
    control.rules.iter().filter(|rule| rule.selects(&control.pod, spec, is_init)).cloned().collect()
}

impl<'a> Container<'a> {
    pub(super) fn new(shared: &'a Shared, index: usize) -> Self {
        let (control, record) = (shared.control.borrow(), shared.record(index));
        let mut spec = control.container(index).clone();
        if record.is_running() {
            spec["image"] = record.status["image"].clone();
        }
        let runs = record.restarts().saturating_add(record.exit_code().is_some().into());
        let container = Container {
            shared,
            index,
            role: record.role,
            is_program: index == control.init_count(),
            is_runtime_task: false,
            spec,
            effects: Effects::new(rules_of(&control, index), runs),
            target: None,
            pause: Duration::ZERO,
        };
        drop(control);
        if !record.has_run() && container.has_hook("postStart") {
            shared.control.send_modify(|control| _ = control.starting.insert(index));
        }
        container
    }

    /// Runs the container until it has stopped for good.
    pub(super) async fn run(mut self) {
        let (shared, index) = (self.shared, self.index);
        let mut wait = None;
        while !self.is_done() || wait.is_some() {
            let is_new = !shared.record(index).is_running();
            if !is_new {
                self.effects.start(Instant::now());
                if !self.adopt_program() {
                    wait = self.finish(End::Exit(LOST, "Unknown")).await;
                    continue;
                }
            } else {
                let is_started = tokio::select! {
                    biased;
                    () = shared.until(|control| control.kill_at.is_some()) => break,
                    is_started = self.start(wait.take()) => is_started,
                };
                if !is_started {
                    self.end_start();
                    wait = (!self.is_done()).then(|| self.next_pause().max(RESTART_BACKOFF));
                    continue;
                }
            }
            let begun = Instant::now();
            let instance = self.target.as_ref().map(|target| target.instance.clone());
            let exit = async move {
                let Some(instance) = instance else { return std::future::pending().await };
                let code = instance.exited().await;
                End::Exit(code, if instance.is_out_of_memory() { "OOMKilled" } else { "" })
            };
            let end = tokio::select! {
                biased;
                end = exit => end,
                end = self.monitor(is_new) => end,
            };
            self.end_start();
            if begun.elapsed() >= RESTART_RESET {
                self.pause = Duration::ZERO;
            }
            wait = self.finish(end).await;
            if shared.control.borrow().kill_at.is_some() {
                break;
            }
        }
        // A start that was given up can have left a program.
        self.stop_program(Duration::ZERO).await;
        let is_initialized = shared.record(index).is_initialized();
        shared.control.send_modify(|control| {
            control.active.remove(&index);
            if self.role == Role::Init && is_initialized {
                control.initialized = control.initialized.max(index + 1);
            } else if self.role == Role::Init || control.active.last() < Some(&control.init_count())
            {
                control.stop();
            }
        });
    }

    /// Whether the container has exited, and its policy does not restart it.
    fn is_done(&self) -> bool {
        let restarts =
            |code| record::restarts_after(&self.shared.pod(), &self.spec, self.role, code);
        self.shared.record(self.index).exit_code().is_some_and(|code| !restarts(code))
    }

    fn next_pause(&mut self) -> Duration {
        let next = (self.pause * 2).clamp(RESTART_BACKOFF, RESTART_BACKOFF_MAX);
        std::mem::replace(&mut self.pause, next)
    }

    fn name(&self) -> &str {
        accessors::text(&self.spec, "/name")
    }

    fn change(&self, change: impl FnOnce(&mut Record)) {
        self.shared.change(|facts| change(&mut facts.records[self.index]));
    }

    fn event(&self, is_warning: bool, reason: &str, message: &str) {
        let list = if self.role == Role::Regular { "containers" } else { "initContainers" };
        let (pod, field_path) = (self.shared.pod(), &format!("spec.{list}{{{}}}", self.name()));
        let subject = Subject { field_path, ..Subject::pod(&pod) };
        match is_warning {
            true => self.shared.events.warn(&subject, reason, message),
            false => self.shared.events.record(&subject, reason, message),
        }
    }

    /// Follows a run until it ends.
    async fn monitor(&mut self, is_new: bool) -> End {
        let (shared, index, begun) = (self.shared, self.index, Instant::now());
        if is_new && self.target.is_some() {
            tokio::select! {
                biased;
                is_fine = self.run_hook("postStart", "PostStart") => if !is_fine {
                    self.event(false, "Killing", "FailedPostStartHook");
                    return End::Unhealthy(None);
                },
                () = shared.until(|control| control.kill_at.is_some()) => {}
            }
            self.end_start();
        }
        let (pod, record) = (shared.pod(), shared.record(index));
        let mut probes = Probes::new(&self.spec, &record, begun, self.target.as_ref());
        let mut health = (record.is_started(), record.is_ready());
        let is_task =
            self.role == Role::Regular && pod_spec::is_task(&pod) && !self.is_runtime_task;
        let mut changes = shared.control.subscribe();
        loop {
            let now = Instant::now();
            let has_program_ended = {
                let control = changes.borrow_and_update();
                // The hook of a sidecar does not wait for its turn.
                if control.kill_at.is_some()
                    && (self.is_next_to_stop(&control) || self.has_hook("preStop"))
                {
                    return End::PodStops;
                }
                if needs_restart(&self.spec, control.container(index)) {
                    return End::Changed;
                }
                self.effects.set(rules_of(&control, index));
                control.has_program_ended && self.role == Role::Regular
            };
            self.effects.arm(now, Duration::ZERO);
            if let Some((code, reason)) = self.effects.exit(now) {
                return End::Exit(code, reason);
            }
            let ends = is_task || has_program_ended || self.role == Role::Init;
            let ends = ends && self.target.is_none();
            let end = (ends && !self.effects.decides_the_end()).then(|| begun + RUN_TIME);
            if end.is_some_and(|end| end <= now) {
                return End::Exit(0, "");
            }
            let probe = (self.role != Role::Init).then(|| self.probe(&mut probes, now)).flatten();
            let new = (probes.is_started() || self.role == Role::Init, probes.is_ready());
            if health.1 && !new.1 {
                self.log_failed_probe(&probes, "Readiness", "is not ready");
            }
            if std::mem::replace(&mut health, new) != new {
                self.change(|record| record.set_health(new.0, new.1));
            }
            if let Some(probe) = probes.fatal() {
                self.log_failed_probe(&probes, probe.name, "is killed");
                let grace = probe.spec["terminationGracePeriodSeconds"].as_i64().map(seconds);
                let (name, probe) = (self.name(), probe.name.to_lowercase());
                let more = if self.survives_probes() { ", will be restarted" } else { "" };
                self.event(
                    false,
                    "Killing",
                    &format!("Container {name} failed {probe} probe{more}"),
                );
                return End::Unhealthy(grace);
            }
            if self.role == Role::Sidecar && new.0 && changes.borrow().initialized == index {
                shared.control.send_modify(|control| control.initialized += 1);
            }
            let due = [end, probe, self.effects.due(now)].into_iter().flatten().min();
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                () = shared.node.pleg.exited(accessors::uid(&pod)), if self.is_program => {
                    return End::ProgramExit;
                }
                () = probes.await_result() => {}
                () = sleep_if(due) => {}
            }
        }
    }

    /// Sidecars stop after the other containers, the last one first.
    fn is_next_to_stop(&self, control: &Control) -> bool {
        self.role != Role::Sidecar || control.active.last() == Some(&self.index)
    }

    fn probe(&self, probes: &mut Probes, now: Instant) -> Option<Instant> {
        let on_failure = |probe: &Probe| {
            let ip = self.shared.facts.lock().pod_ip.unwrap_or(self.shared.node.env.ip());
            self.event(true, "Unhealthy", &probe.failure(ip));
        };
        probes.run(now, |effect| self.effects.has(effect, now), on_failure)
    }

    /// Logs the result of a probe that the container itself has failed.
    fn log_failed_probe(&self, probes: &Probes, name: &str, result: &str) {
        let Some(error) = probes.error(name) else { return };
        let (pod, probe) = (accessors::key(&self.shared.pod()), name.to_lowercase());
        let summary = format!("{pod} {result}");
        let detail = format!("its {probe} probe fails: {error}");
        tracing::info!(
            kind = "pod.unhealthy", %pod, %probe, meta.summary = summary, meta.detail = detail,
            "{summary}: {detail}"
        );
    }

    fn survives_probes(&self) -> bool {
        record::restarts_after(&self.shared.pod(), &self.spec, self.role, KILLED)
    }

    /// Records the end of a run, and returns the back-off if another run follows.
    async fn finish(&mut self, end: End) -> Option<Duration> {
        let (pod, name) = (self.shared.pod(), self.name());
        // A server handles SIGTERM and succeeds; a task that is interrupted has failed.
        let is_server = record::restarts_after(&pod, &self.spec, self.role, 0);
        let on_signal = if is_server { 0 } else { TERMINATED };
        let (code, reason) = match end {
            End::Exit(code, reason) => {
                self.stop_program(Duration::ZERO).await;
                (code, reason)
            }
            // A runtime reports no exit code.
            End::ProgramExit => (is_server.into(), ""),
            End::Unhealthy(grace) => (self.kill(KILLED, grace).await, ""),
            End::Changed => {
                let message = format!("Container {name} definition changed, will be restarted");
                self.event(false, "Killing", &message);
                (self.kill(on_signal, None).await, "")
            }
            End::PodStops => {
                self.event(false, "Killing", &format!("Stopping container {name}"));
                (self.kill(on_signal, None).await, "")
            }
        };
        let now = self.shared.now();
        self.change(|record| record.end(code, reason, &now));
        if let Some(Target { instance, .. }) = self.target.take() {
            // A rule can have ended the run.
            instance.kill();
            let message = self.last_message(&*instance, code);
            self.change(|record| record.explain_end(&message));
        }
        match end {
            End::PodStops => {
                if self.is_program {
                    pod::log_stop(&self.shared.node, &pod);
                }
                None
            }
            End::Changed => {
                self.pause = Duration::ZERO;
                Some(Duration::ZERO)
            }
            End::ProgramExit if is_server => {
                let restarts = self.shared.record(self.index).restarts().saturating_add(1);
                pod::log_exit(&self.shared.node, &pod, restarts);
                self.pause = self.pause.max(RESTART_BACKOFF);
                Some(self.next_pause())
            }
            End::ProgramExit => {
                self.shared.control.send_modify(|control| control.has_program_ended = true);
                None
            }
            End::Exit(..) | End::Unhealthy(_) => (!self.is_done()).then(|| self.next_pause()),
        }
    }

    /// Stops the container within its grace period, or within `own`. Returns `code`, or [`KILLED`] if that was too
    /// short.
    async fn kill(&self, code: i64, own: Option<Duration>) -> i64 {
        if let Some(target) = &self.target {
            let code = self.stop_gracefully(&*target.instance, own).await;
            self.stop_program(Duration::ZERO).await;
            return code;
        }
        let (begun, mut changes) = (Instant::now(), self.shared.control.subscribe());
        let hook = accessors::number(&self.spec, "/lifecycle/preStop/sleep/seconds").unwrap_or(0);
        let needed = seconds(hook).saturating_add(self.effects.stop_time());
        loop {
            let grace = changes
                .borrow_and_update()
                .end_of_grace(begun, own)
                .saturating_duration_since(begun);
            let left = needed.min(grace).saturating_sub(begun.elapsed());
            if left.is_zero() {
                self.stop_program(grace.saturating_sub(needed)).await;
                return if needed > grace { KILLED } else { code };
            }
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                () = sleep(left) => {}
            }
        }
    }

    async fn stop_program(&self, grace: Duration) {
        let (node, pod) = (&self.shared.node, self.shared.pod());
        if self.is_program && node.pleg.is_running(accessors::uid(&pod)) {
            node.runtime.stop(accessors::uid(&pod), grace).await;
        }
    }
}

/// Whether a container has another image, or other resources that it takes only at its start.
fn needs_restart(old: &Value, new: &Value) -> bool {
    let is_resized = |policy: &Value| {
        let name = accessors::text(policy, "/resourceName");
        let differs = |kind: &&str| old["resources"][*kind][name] != new["resources"][*kind][name];
        policy["restartPolicy"] == "RestartContainer" && ["requests", "limits"].iter().any(differs)
    };
    old["image"] != new["image"] || accessors::items(new, "/resizePolicy").iter().any(is_resized)
}
