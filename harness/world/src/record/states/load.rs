//! Why the pods of a service are slow, wrong or out of memory.
//!
//! These states follow from the settings of the pods, their number and their requests together. So the link is the last
//! change of one of them before the failures began, and only a run without it can confirm that.

use harness_scenario::outcome::{FailureReason, Link};
use harness_scenario::outcome::{event_kind as kinds, meta};
use harness_scenario::platform::Role;
use harness_scenario::{Action, ChangeAction};
use serde_json::Value;

use super::changes::LAG;
use super::{Finding, Tracer, state};

/// A surge below this share of the usual requests of a service does not count.
const SURGE_MIN: f64 = 0.25;

/// Returns the parts of a workload that decide what its pods do with a request.
fn settings(spec: &Value) -> Vec<&Value> {
    let template = &spec["template"];
    let annotations = template["metadata"]["annotations"].as_object().into_iter().flatten();
    let keys = annotations.filter(|(name, _)| name.starts_with("settings.")).map(|it| it.1);
    let containers = template["spec"]["containers"].as_array().into_iter().flatten();
    keys.chain(containers.flat_map(|it| [&it["resources"], &it["env"]])).collect()
}

impl Tracer<'_> {
    /// Returns why a request that has reached a service fails there.
    pub(super) fn within(
        self,
        service: &str,
        reason: FailureReason,
        period: (f64, f64),
    ) -> Option<Finding> {
        let time = period.1;
        if let Some(link) = self.series_of(kinds::API_FORGOTTEN, service, time) {
            let grace =
                self.scenario.platform.profile(service).api_grace.unwrap_or_default().as_secs_f64();
            let period = (link.at - grace, link.at);
            return Some(Finding::of(link).after(self.control_plane(period)));
        } else if let Some(found) = self.out_of_memory(service, time) {
            return Some(found);
        } else if reason == FailureReason::Error {
            let (earlier, later) = self.configured(service);
            return Some(
                Finding::state(
                    earlier.as_ref()?.at,
                    "errors",
                    format!("{service} answers with errors"),
                )
                .after(earlier.map(Finding::of))
                .relieved_by(later),
            );
        }
        let cause = self.load(service);
        // A report before the change is that of an earlier, harmless peak.
        let is_later = |it: &harness_sim::Event| self.time_of(it) >= cause.latest();
        let overload = self
            .series(kinds::POD_OVERLOADED, time, |it| is_later(it) && self.is_about(it, service));
        let retries = self.series(kinds::CALL_RETRIED, time, |it| {
            is_later(it)
                && it
                    .fields
                    .get("service")
                    .is_some_and(|it| self.callers(service).contains(&it.as_str()))
        });
        Some(Finding::of_all(overload.into_iter().chain(retries).collect()).after([cause]))
    }

    /// Returns the kills of a service for memory, if they are going on.
    pub(super) fn out_of_memory(self, service: &str, time: f64) -> Option<Finding> {
        let is_own = |it: &harness_sim::Event| self.is_about(it, service);
        // The back-off of a container lasts up to five minutes.
        let is_waiting = self
            .pods_of(service)
            .any(|pod| pod.at(time).is_some_and(|it| !it.is_deleted && !it.reason.is_empty()));
        let last = self.event(
            kinds::POD_OUT_OF_MEMORY,
            (time - if is_waiting { 11.0 * LAG } else { LAG }, time + 1.0),
            is_own,
        )?;
        let first = self.series(kinds::POD_OUT_OF_MEMORY, last.0, is_own)?;
        let count = self
            .all(kinds::POD_OUT_OF_MEMORY)
            .iter()
            .filter(|(at, it)| (first.at..self.end).contains(at) && is_own(it))
            .count();
        let why = last.1.fields.get(meta::DETAIL).map_or("", String::as_str);
        let text = match count {
            ..2 => format!("a pod of {service} is killed for memory ({why})"),
            _ => format!("pods of {service} are killed for memory, {count} times ({why})"),
        };
        let tracer = Tracer { onset: self.onset.min(first.at), ..self };
        Some(Finding::of(Link { text, ..first }).after([tracer.load(service)]))
    }

    /// Returns the last change of the settings of a service before the onset, and those after it.
    fn configured(self, service: &str) -> (Option<Link>, Vec<Link>) {
        let all = self.changes(service, |old, new| settings(old) != settings(new));
        let (earlier, later): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.0 <= self.onset);
        (earlier.into_iter().next_back().map(|it| it.1), later.into_iter().map(|it| it.1).collect())
    }

    /// Returns the services that send requests or look-ups to a service.
    fn callers(&self, service: &str) -> Vec<&str> {
        let is_dns = self.scenario.platform.profile(service).role == Role::Dns;
        let hosts = Vec::from_iter(self.scenario.manifests.hosts(service).map(|it| &*it.service));
        let hops = self.scenario.workload.journeys.iter().flat_map(|it| self.calls.hops(&it.name));
        let mut all = Vec::from_iter(
            hops.filter(|it| is_dns || it.to == service || hosts.contains(&&*it.to))
                .filter_map(|it| it.from.as_deref()),
        );
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Returns the changes that have last raised the load of a pod of a service, and those that lower it.
    fn load(self, service: &str) -> Finding {
        let (own, mut reliefs) = self.configured(service);
        let mut others: Vec<Finding> = Vec::new();
        for caller in self.callers(service) {
            let (earlier, later) = self.configured(caller);
            others.extend(earlier.map(Finding::of));
            reliefs.extend(later);
        }
        let (resource, key, versions) = self.workload(service);
        let replicas = |n: usize| versions[n].object["spec"]["replicas"].as_u64().unwrap_or(1);
        let scaled = (1..versions.len()).filter(|n| replicas(*n) != replicas(n - 1));
        let present = versions.iter().rposition(|it| it.at <= self.onset).map_or(0, replicas);
        let last = scaled.clone().rfind(|n| {
            versions[*n].at <= self.onset && replicas(n - 1) > present.max(replicas(*n))
        });
        others.extend(last.map(|n| {
            let text =
                format!("{service} shrinks from {} to {} pods", replicas(n - 1), replicas(n));
            Finding::state(versions[n].at, "fewer-pods", text)
                .after(self.change(resource, &key, versions, n).map(Finding::of))
        }));
        reliefs.extend(
            scaled
                .filter(|n| replicas(*n) > replicas(n - 1))
                .filter_map(|n| self.change(resource, &key, versions, n)),
        );
        let journeys = self
            .scenario
            .workload
            .journeys
            .iter()
            .filter(|it| self.calls.can_reach(&[service], &it.name));
        let usual: f64 = journeys.clone().map(|it| it.rate).sum();
        let is_surge = |action: &Action| {
            matches!(action, Action::Change(ChangeAction::Surge { journey, millirate, .. })
                if f64::from(*millirate) / 1e3 >= SURGE_MIN * usual && journeys.clone().any(|it| it.name == *journey))
        };
        others.extend(self.running(self.onset, LAG, is_surge));
        // Requests pile up for a pod that is paused, and those of a lost pod go to the others.
        let before = (self.onset - 2.0 * LAG, self.onset);
        let ready = |time| {
            self.pods_of(service)
                .filter(|pod| pod.at(time).is_some_and(|it| it.is_endpoint()))
                .count()
        };
        for pod in
            self.pods_of(service).filter(|pod| pod.at(before.0).is_some_and(|it| it.is_endpoint()))
        {
            let lost = || {
                self.power_loss(&pod.at(before.1)?.node, before).or_else(|| {
                    self.removal(pod, before.1)
                        .filter(|_| last.is_none() && ready(before.1) < ready(before.0))
                })
            };
            others.extend(self.pause(pod, before).or_else(lost));
        }
        let began = |found: &Finding| found.links.first().map_or(f64::MIN, |it| it.at);
        let other = others.into_iter().max_by(|one, other| began(one).total_cmp(&began(other)));
        let other = other.filter(|it| {
            // A change of the settings takes time, but not if the service has coped until the other change.
            let has_coped =
                |own: &Link| self.onset - own.at > LAG && self.onset - began(it) < LAG / 2.0;
            own.as_ref().is_none_or(|own| {
                began(it) > own.at + 2.0 * LAG || began(it) == own.at || has_coped(own)
            })
        });
        let found =
            Finding::default().after(other).after(own.map(Finding::of)).relieved_by(reliefs);
        let added = self
            .pods_of(service)
            .filter(|pod| pod.created() > self.onset)
            .filter_map(|pod| pod.first(self.onset, |it| it.is_endpoint()));
        let added = added
            .filter(|at| {
                (self.end - LAG..self.end + LAG / 3.0).contains(at)
                    && ready(*at) > ready(self.onset)
            })
            .max_by(f64::total_cmp);
        let added =
            added.map(|at| state(at, "ready", format!("{service} has {} ready pods", ready(at))));
        Finding { is_inferred: !found.links.is_empty(), ..found }.until(added)
    }
}
