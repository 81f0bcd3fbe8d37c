//! The journeys of engineers and their tools, which use the apiservers. Like the health check, they export
//! their results for the pager.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use harness_env::Env;
use harness_scenario::outcome::event_kind::API_REQUEST_FAILED;
use harness_scenario::outcome::{Failure, FailureReason};
use harness_scenario::{EntryPoint, Journey, Workload};
use http::StatusCode;
use mini_apiserver::rest_client::throttle::Throttle;
use mini_apiserver::rest_client::{Client, Error, Identity, ignore_not_found};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::customers::Arrivals;
use super::generated_objects;
use super::metrics::Metrics;
use crate::base::http::{Answer, listen, serve};
use crate::base::topology::port;
use crate::record::samples::Samples;
use crate::record::telemetry::POD_START;

/// The pause between two looks at a Deployment.
const POLL: Duration = Duration::from_secs(1);
/// The pause between two attempts to delete one.
const CLEANUP_PAUSE: Duration = Duration::from_secs(60);

pub struct Config {
    pub server: SocketAddr,
    pub namespace: String,
    pub workload: Arc<Workload>,
    pub samples: Samples,
}

struct Engineers {
    env: Env,
    config: Config,
    api: Client,
    deployments: String,
    metrics: Metrics,
    throttle: Throttle,
}

/// Sends requests until dropped.
pub async fn run(env: Env, config: Config) -> Result<(), String> {
    let (tasks, workload) = (env.tasks(), config.workload.clone());
    let journeys = workload.journeys.iter().filter(|journey| journey.entry.is_api());
    let metrics = Metrics::of(journeys.clone().map(|journey| journey.name.as_str()));
    let api = Client::new(&env, "kubectl", config.server, Identity::User("engineers".to_owned()));
    let engineers = Arc::new(Engineers {
        env: env.clone(),
        api: api.with_timeout(workload.patience),
        deployments: generated_objects::path("apps/v1", &config.namespace, "deployments"),
        metrics: metrics.clone(),
        throttle: Throttle::default(),
        config,
    });
    for journey in journeys {
        let (engineers, journey, requests) =
            (engineers.clone(), Arc::new(journey.clone()), env.tasks());
        let arrivals = Arrivals::of(&env, &journey);
        tasks.spawn(arrivals.run(move |request| {
            requests.spawn(engineers.clone().send(journey.clone(), request.id))
        }));
    }
    let answer = move |_| std::future::ready(Answer::text(StatusCode::OK, metrics.render()));
    serve(&tasks, listen(&env, port::WEB).await?, answer).await;
    Ok(())
}

impl Engineers {
    async fn send(self: Arc<Self>, journey: Arc<Journey>, id: String) {
        let (began, start, name) = (self.env.wall(), Instant::now(), format!("journey-{id}"));
        let awaits_pod = AtomicBool::new(false);
        let request = async {
            match journey.entry {
                EntryPoint::ApiDeploy => self.deploy(&name, &awaits_pod).await,
                EntryPoint::ApiScale => self.scale(&format!("journey-{}-0", journey.name)).await,
                _ => self.api.get_as::<IgnoredAny>("/api/v1/pods").await.map(drop),
            }
        };
        let result = timeout(self.config.workload.patience, request).await;
        let service = journey.name.as_str();
        if let Ok(Err(error)) = &result
            && self.throttle.admit(service).is_some()
        {
            tracing::info!(kind = API_REQUEST_FAILED, service, "{service} fails: {error}");
        }
        let is_pending = result.is_err() && awaits_pod.load(Ordering::Relaxed);
        let pending = is_pending.then(|| Failure::at(POD_START, FailureReason::TimedOut, ""));
        let failure = pending.or_else(|| failure(&journey, result.ok(), start.elapsed()));
        self.metrics.count(service, failure.is_none());
        let failure = failure.map(|failure| (failure, String::new()));
        self.config.samples.record(&service.into(), began, self.env.wall(), failure);
        let path = format!("{}/{name}", self.deployments);
        while journey.entry == EntryPoint::ApiDeploy
            && ignore_not_found(self.api.delete(&path).await).is_err()
        {
            sleep(CLEANUP_PAUSE).await;
        }
    }

    /// `awaits_pod` says whether the control plane has done its part: it answers, and has created the pod.
    async fn deploy(&self, name: &str, awaits_pod: &AtomicBool) -> Result<(), Error> {
        self.api.create(&self.deployments, &deployment(name)).await?;
        loop {
            let status =
                self.api.get(&format!("{}/{name}", self.deployments)).await?["status"].take();
            if status["availableReplicas"].as_i64() >= Some(1) {
                return Ok(());
            }
            awaits_pod.store(status["replicas"] == 1, Ordering::Relaxed);
            sleep(POLL).await;
        }
    }

    /// Changes between one and two replicas.
    async fn scale(&self, name: &str) -> Result<(), Error> {
        let path = format!("{}/{name}", self.deployments);
        let current = match self.api.get(&path).await {
            Err(error) if error.is_not_found() => {
                match self.api.create(&self.deployments, &deployment(name)).await {
                    Err(error) if error.is_already_exists() => deployment(name),
                    other => other?,
                }
            }
            other => other?,
        };
        let replicas = if current["spec"]["replicas"] == 1 { 2 } else { 1 };
        let scaled =
            self.api.patch_merge(&path, &json!({ "spec": { "replicas": replicas } })).await?;
        let generation = scaled["metadata"]["generation"].as_i64().unwrap_or_default();
        self.await_status(name, "observedGeneration", generation).await
    }

    async fn await_status(&self, name: &str, field: &str, at_least: i64) -> Result<(), Error> {
        let path = format!("{}/{name}", self.deployments);
        while self.api.get(&path).await?["status"][field].as_i64() < Some(at_least) {
            sleep(POLL).await;
        }
        Ok(())
    }
}

/// Explains a request that took this time. It has no `result` if its engineer gave up.
fn failure(
    journey: &Journey,
    result: Option<Result<(), Error>>,
    took: Duration,
) -> Option<Failure> {
    let (reason, detail) = match result {
        Some(Ok(())) if journey.is_in_time(took) => return None,
        Some(Ok(())) => (FailureReason::Late, String::new()),
        None | Some(Err(Error::Timeout)) => (FailureReason::TimedOut, String::new()),
        Some(Err(Error::Io(_))) => (FailureReason::Refused, "the connection fails".to_owned()),
        Some(Err(Error::Status { code, reason, .. })) => match code {
            429 => (FailureReason::Refused, format!("{code} {reason}")),
            _ => (FailureReason::Error, format!("{code} {reason}")),
        },
        Some(Err(_)) => (FailureReason::Error, "an invalid answer".to_owned()),
    };
    Some(Failure::at("the control plane", reason, detail))
}

fn deployment(name: &str) -> Value {
    let (labels, image) = (json!({ "app": name }), generated_objects::image(name, "v1"));
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": { "name": name },
        "spec": {
            "replicas": 1,
            "selector": { "matchLabels": labels },
            "template": {
                "metadata": { "labels": labels },
                "spec": { "containers": [{ "name": "main", "image": image }] },
            },
        },
    })
}
