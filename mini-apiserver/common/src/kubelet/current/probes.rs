//! The startup, liveness and readiness probes of one run of a container. Follows `pkg/kubelet/prober`.
//!
//! Without a program, a probe passes unless a rule says otherwise, so one that has passed needs no timer. Each
//! probe first runs at the earliest time that a real one can.

use std::net::IpAddr;
use std::task::Poll;
use std::time::Duration;

use harness_env::host::BoxFuture;
use serde_json::Value;
use tokio::time::Instant;

use super::super::rules::Effect;
use super::program::actions::{Failure, Target};
use super::record::Record;

/// Converts seconds of the API, which can be negative or too many for a clock.
pub(super) fn seconds(seconds: i64) -> Duration {
    Duration::from_secs(seconds.clamp(0, u32::MAX.into()) as u64)
}

pub(super) struct Probe {
    /// `Startup`, `Liveness` or `Readiness`.
    pub(super) name: &'static str,
    /// The effect that makes it fail.
    effect: Effect,
    /// Null if the container has no such probe. A rule then still applies, with a threshold of one.
    pub(super) spec: Value,
    /// The name of its port, if the container has no such port. The probe then has no result.
    unknown_port: Option<String>,
    next: Instant,
    /// The number of equal results in a row.
    failures: i64,
    successes: i64,
    is_passing: bool,
    /// The program that answers it.
    target: Option<Target>,
    /// Its action on the program, until that has a result.
    action: Option<BoxFuture<'static, Result<(), Failure>>>,
    result: Option<Result<(), Failure>>,
    /// Why the last action has failed.
    error: Option<Failure>,
}

impl Probe {
    fn is_idle(&self, is_failing: bool) -> bool {
        self.is_passing
            && self.failures == 0
            && !is_failing
            && self.unknown_port.is_none()
            && self.target.is_none()
    }

    fn has_failed(&self) -> bool {
        self.failures >= self.spec["failureThreshold"].as_i64().unwrap_or(1).max(1)
    }

    /// Runs the probe if it is due, and returns whether it ran and failed.
    fn run(&mut self, now: Instant, mut is_failing: bool) -> bool {
        if let Some(result) = self.result.take() {
            self.error = result.err();
            if matches!(self.error, Some(Failure::NotRun(_))) && !is_failing {
                return true;
            }
            is_failing |= self.error.is_some();
        } else {
            if now < self.next || self.action.is_some() || self.is_idle(is_failing) {
                return false;
            }
            self.next = now + seconds(self.spec["periodSeconds"].as_i64().unwrap_or(10).max(1));
            if self.unknown_port.is_some() {
                return true;
            }
            if let Some(target) = &self.target {
                let limit = seconds(self.spec["timeoutSeconds"].as_i64().unwrap_or(1).max(1));
                self.action = Some(target.perform(self.name, &self.spec, limit));
                return false;
            }
        }
        (self.failures, self.successes) =
            if is_failing { (self.failures + 1, 0) } else { (0, self.successes + 1) };
        if self.has_failed() {
            self.is_passing = false;
        } else if self.successes >= self.spec["successThreshold"].as_i64().unwrap_or(1).max(1) {
            self.is_passing = true;
        }
        is_failing
    }

    /// Returns the message of the Event `Unhealthy`.
    pub(super) fn failure(&self, ip: IpAddr) -> String {
        let errored =
            |why: &str| format!("{} probe errored and resulted in unknown state: {why}", self.name);
        let output = if let Some(port) = &self.unknown_port {
            return errored(&format!("strconv.Atoi: parsing {port:?}: invalid syntax"));
        } else if let Some(Failure::NotRun(why)) = &self.error {
            return errored(why);
        } else if let Some(error) = &self.error {
            error.message().to_owned()
        } else if self.spec["httpGet"].is_object() {
            "HTTP probe failed with statuscode: 500".to_string()
        } else if let Some(port) = self.spec["tcpSocket"].get("port") {
            let port = port.as_str().map_or_else(|| port.to_string(), str::to_string);
            format!("dial tcp {ip}:{port}: connect: connection refused")
        } else {
            String::new()
        };
        format!("{} probe failed: {output}", self.name)
    }
}

fn unknown_port(container: &Value, probe: &Value) -> Option<String> {
    let name = probe["httpGet"]["port"].as_str().or(probe["tcpSocket"]["port"].as_str())?;
    let mut ports = container["ports"].as_array().into_iter().flatten();
    (!ports.any(|port| port["name"] == name)).then(|| name.to_string())
}

pub(super) struct Probes {
    startup: Probe,
    liveness: Probe,
    readiness: Probe,
}

impl Probes {
    /// Returns the probes of a container that has run since `start`, and has the health of `record`.
    pub(super) fn new(
        container: &Value,
        record: &Record,
        start: Instant,
        target: Option<&Target>,
    ) -> Self {
        let probe = |name, field: &str, effect, is_passing| Probe {
            name,
            effect,
            spec: container[field].clone(),
            unknown_port: unknown_port(container, &container[field]),
            next: start + seconds(container[field]["initialDelaySeconds"].as_i64().unwrap_or(0)),
            failures: 0,
            successes: 0,
            is_passing,
            target: target.filter(|_| container[field].is_object()).cloned(),
            action: None,
            result: None,
            error: None,
        };
        Probes {
            startup: probe("Startup", "startupProbe", Effect::NotStarted, record.is_started()),
            liveness: probe("Liveness", "livenessProbe", Effect::NotLive, true),
            readiness: probe("Readiness", "readinessProbe", Effect::NotReady, record.is_ready()),
        }
    }

    /// Runs the probes that are due, passes those that fail to `on_failure`, and returns when the next
    /// one is due.
    pub(super) fn run(
        &mut self,
        now: Instant,
        is_failing: impl Fn(Effect) -> bool,
        on_failure: impl Fn(&Probe),
    ) -> Option<Instant> {
        let run = |probe: &mut Probe| {
            let is_failing = is_failing(probe.effect);
            if probe.run(now, is_failing) {
                on_failure(probe);
            }
            (!probe.is_idle(is_failing) && probe.action.is_none()).then_some(probe.next)
        };
        if !self.is_started() {
            let due = run(&mut self.startup);
            if !self.is_started() {
                return due;
            }
        }
        [&mut self.liveness, &mut self.readiness].into_iter().filter_map(run).min()
    }

    /// Waits until an action has a result, which the next [`Probes::run`] counts.
    pub(super) async fn await_result(&mut self) {
        let mut probes = [&mut self.startup, &mut self.liveness, &mut self.readiness];
        std::future::poll_fn(|context| {
            for probe in &mut probes {
                let result = probe.action.as_mut().map(|action| action.as_mut().poll(context));
                if let Some(Poll::Ready(result)) = result {
                    (probe.action, probe.result) = (None, Some(result));
                    return Poll::Ready(());
                }
            }
            Poll::Pending
        })
        .await;
    }

    /// Returns why the last action of a probe has failed.
    pub(super) fn error(&self, name: &str) -> Option<&str> {
        let mut all = [&self.startup, &self.liveness, &self.readiness].into_iter();
        all.find(|probe| probe.name == name)?.error.as_ref().map(Failure::message)
    }

    pub(super) fn is_started(&self) -> bool {
        self.startup.is_passing
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_started() && self.readiness.is_passing
    }

    /// Returns the probe for which the container is killed.
    pub(super) fn fatal(&self) -> Option<&Probe> {
        [&self.startup, &self.liveness].into_iter().find(|probe| probe.has_failed())
    }
}
