//! Corrects the services' restart counts with the recorded pods.

use std::collections::BTreeMap;

use harness_scenario::Outcome;
use harness_scenario::outcome::{ServiceFigures, ServiceOutcome};

use super::states::objects::Objects;
use super::telemetry::{Record, bucket, is_during};

/// Adds the metrics of the services to an outcome.
pub fn add_services(outcome: &mut Outcome, record: &mut Record, objects: &Objects) {
    let created =
        |name: &str, at| objects.pod_of_process(name, at).map(|n| objects.pods[n].created());
    record.figures.correct_restarts(created);
    outcome.services = record.figures.services(&outcome.acts);
    add_restarts(outcome, objects);
}

/// Counts the restarts that only Kubernetes has seen: those of containers without a simulated program.
fn add_restarts(outcome: &mut Outcome, objects: &Objects) {
    let mut restarts: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for pod in &objects.pods {
        for two in pod.states.windows(2).filter(|two| is_during(&outcome.acts, two[1].at)) {
            (two[0].restarts..two[1].restarts)
                .for_each(|_| restarts.entry(&pod.service).or_default().push(bucket(two[1].at)));
        }
    }
    let is_looping = |name: &str| {
        objects.pods.iter().any(|pod| {
            pod.service == name && pod.states.iter().any(|it| it.reason == "CrashLoopBackOff")
        })
    };
    for (name, buckets) in restarts.into_iter().filter(|(name, _)| is_looping(name)) {
        let all = &mut outcome.services;
        let n = all.binary_search_by(|it| it.name.as_str().cmp(name)).unwrap_or_else(|n| {
            let total = ServiceFigures { start: buckets[0], ..ServiceFigures::default() };
            all.insert(
                n,
                ServiceOutcome { name: name.to_owned(), total, ..ServiceOutcome::default() },
            );
            n
        });
        let service = &mut all[n];
        if service.total.restarts > 0 {
            continue;
        }
        service.total.restarts = buckets.len() as u64;
        for start in buckets {
            let n =
                service.buckets.binary_search_by_key(&start, |it| it.start).unwrap_or_else(|n| {
                    service
                        .buckets
                        .insert(n, ServiceFigures { start, ..ServiceFigures::default() });
                    n
                });
            service.buckets[n].restarts += 1;
        }
    }
}
