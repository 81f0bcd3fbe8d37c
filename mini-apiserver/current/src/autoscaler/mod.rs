//! The horizontal pod autoscaler, for the CPU and the memory of pods. Follows `pkg/controller/podautoscaler`.
//!
//! The caller provides what the metrics server would report, so only a cluster whose containers have a usage runs it.

mod history;
mod proposal;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use apimachinery::{Resource, autoscaling};
use harness_env::Env;
use mini_apiserver_common::election::format_time;
use mini_apiserver_common::rest_client::accessors::{self, items, number, text};
use mini_apiserver_common::rest_client::informer::{Informer, Store};
use mini_apiserver_common::rest_client::{Client, Error};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use history::History;

/// `--horizontal-pod-autoscaler-sync-period`.
const PERIOD: Duration = Duration::from_secs(15);
const PATH: &str = "/apis/autoscaling/v2/horizontalpodautoscalers";

/// What the containers of a pod use, by their names: billionths of a core, and bytes.
pub type Usage = BTreeMap<String, [u64; 2]>;

/// Scales the targets of all HorizontalPodAutoscalers forever. `metrics` returns the usage of a pod that has one.
pub async fn run(
    env: Env,
    client: Client,
    metrics: impl Fn(&Value) -> Option<Usage> + Send + Sync,
) -> Infallible {
    let tasks = env.tasks();
    let [scalers, pods] =
        [PATH, "/api/v1/pods"].map(|path| Informer::start(&env, &tasks, &client, path));
    pods.synced().await;
    let mut histories: BTreeMap<String, History> = BTreeMap::new();
    loop {
        sleep(PERIOD).await;
        let all = scalers.store.all();
        histories.retain(|uid, _| all.iter().any(|scaler| accessors::uid(scaler) == uid));
        for scaler in &all {
            // Kubernetes stops all autoscalers whose pods overlap, apart from their bounds.
            let is_ambiguous = autoscaling::has_rival(scaler, all.iter().map(|it| &**it));
            let history = histories.entry(accessors::uid(scaler).to_owned()).or_default();
            let metrics = |pod: &Value| if is_ambiguous { None } else { metrics(pod) };
            let result = reconcile(&env, &client, scaler, &pods.store, history, &metrics).await;
            if let Err(error) = result {
                let key = accessors::key(scaler);
                tracing::debug!(kind = "autoscaler.failed", "cannot scale for {key}: {error}");
            }
        }
    }
}

fn pod_resource() -> &'static Resource {
    Resource::builtin().iter().find(|it| it.id() == ("", "pods")).expect("a built-in resource")
}

/// Returns the path of the scale of a target, if its kind has one.
async fn scale_path(
    client: &Client,
    namespace: &str,
    target: &Value,
) -> Result<Option<String>, Error> {
    let (version, name) = (text(target, "/apiVersion"), text(target, "/name"));
    if let Some(resource) = autoscaling::built_in_target(target) {
        return Ok(Some(format!("{}/scale", resource.path(namespace, name))));
    }
    let discovery = client.get(&format!("/apis/{version}")).await?;
    let mut resources = items(&discovery, "/resources").iter();
    let plural =
        resources.find(|it| it["kind"] == target["kind"] && !text(it, "/name").contains('/'));
    Ok(plural.map(|it| {
        format!("/apis/{version}/namespaces/{namespace}/{}/{name}/scale", text(it, "/name"))
    }))
}

async fn reconcile(
    env: &Env,
    client: &Client,
    scaler: &Value,
    pods: &Store,
    history: &mut History,
    metrics: &(impl Fn(&Value) -> Option<Usage> + Sync),
) -> Result<(), Error> {
    let (namespace, spec) = (accessors::namespace(scaler), &scaler["spec"]);
    let name = text(spec, "/scaleTargetRef/name");
    let Some(path) = scale_path(client, namespace, &spec["scaleTargetRef"]).await? else {
        return Ok(());
    };
    let scale = client.get(&path).await?;
    let current = number(&scale, "/spec/replicas").unwrap_or(0);
    let min = number(spec, "/minReplicas").unwrap_or(1);
    let max = number(spec, "/maxReplicas").unwrap_or(min).max(min);
    let desired = if current == 0 {
        // A target without pods has turned its autoscaler off.
        0
    } else if !(min..=max).contains(&current) {
        current.clamp(min, max)
    } else {
        let selector = text(&scale, "/status/selector");
        let labels = apimachinery::selector::Selector::parse(selector, "", pod_resource());
        let mut own = pods.namespace(namespace);
        own.retain(|pod| {
            !selector.is_empty()
                && labels.as_ref().is_ok_and(|it| it.matches_labels(&pod["metadata"]["labels"]))
        });
        let own: Vec<_> = own.iter().map(|pod| (&**pod, metrics(pod))).collect();
        match proposal::of_all(spec, &own, current, env.wall().unix()) {
            Some(proposed) => {
                history.limit(&spec["behavior"], current, proposed, Instant::now()).clamp(min, max)
            }
            None => current,
        }
    };
    let mut status = json!({ "currentReplicas": current, "desiredReplicas": desired });
    if desired != current {
        client.patch_merge(&path, &json!({ "spec": { "replicas": desired } })).await?;
        history.record_change(desired - current, Instant::now());
        status["lastScaleTime"] = format_time(env.wall()).into();
        tracing::info!(
            kind = "pod.autoscaled",
            service = name,
            "the autoscaler scales {name} from {current} to {desired} pods"
        );
    } else if ["/status/currentReplicas", "/status/desiredReplicas"]
        .iter()
        .all(|field| number(scaler, field).unwrap_or(0) == current)
    {
        return Ok(());
    }
    let name = accessors::name(scaler);
    let path = format!(
        "/apis/autoscaling/v2/namespaces/{namespace}/horizontalpodautoscalers/{name}/status"
    );
    client.patch_merge(&path, &json!({ "status": status })).await.map(drop)
}
