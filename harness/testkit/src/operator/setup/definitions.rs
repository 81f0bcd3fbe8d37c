//! Installs large CustomResourceDefinitions once for all runs of a test.
//!
//! To validate megabytes of schemas and to write their status costs more than the rest of a run. So one run of its own
//! installs them through the API, and every other run copies what that has stored into its etcd. Its apiserver then
//! finds them as it would after a restart. All runs do the same, so none depends on its place in the test.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anatomy_proto::etcdserverpb::{PutRequest, RangeRequest};
use apimachinery::items;
use bytes::Bytes;
use harness_env::Env;
use mini_apiserver::rest_client::accessors::text;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::api::{Api, start_idle};
use super::case::Operator;
use super::{installer, webhooks};
use crate::cluster::{CONTROL_PLANE, Cluster, ClusterConfig};
use crate::operator::state::mirror::{PREFIX, PREFIX_END};
use crate::service::{ClientSettings, HttpService};

/// The number of bytes of all definitions from which the further run pays.
const SIZE_MIN: usize = 50_000;
/// The seed of that run, and so of the uids. No test is likely to have it.
const SEED: u64 = 0x6465_6669_6e65_6421;
/// The interval at which a run asks whether they are served.
const INTERVAL: Duration = Duration::from_millis(20);
const ATTEMPTS: usize = 500;

/// The keys and values in etcd. Without any, each run installs its definitions itself.
pub(crate) type Stored = Vec<(Bytes, Bytes)>;

/// The stored definitions of a test, after its first run. The second are those of the old version in an upgrade.
#[derive(Clone, Default)]
pub(crate) struct Definitions(Arc<[OnceLock<Arc<Stored>>; 2]>);

/// Returns whether an object is a definition that is the same in every run. A webhook has a certificate of its run.
pub(crate) fn is_shared(object: &Value) -> bool {
    object["kind"] == "CustomResourceDefinition" && !webhooks::is_configuration(object)
}

/// Returns a definition without its schemas.
pub(crate) fn outline(definition: &Value) -> Value {
    let spec =
        json!({ "group": definition["spec"]["group"], "names": definition["spec"]["names"] });
    let metadata = json!({ "name": definition["metadata"]["name"] });
    json!({ "apiVersion": definition["apiVersion"], "kind": definition["kind"], "metadata": metadata, "spec": spec })
}

impl Definitions {
    /// Returns those with which a run begins. The first call executes their run.
    pub fn get(&self, case: &Operator, cluster: &ClusterConfig) -> Arc<Stored> {
        let objects = case.first_manifests();
        let is_upgraded = case.old.is_some();
        let prepare = || {
            let shared = Vec::from_iter(objects.iter().filter(|it| is_shared(it)).cloned());
            // A real apiserver stores them elsewhere.
            if cluster.real.apiserver.is_some()
                || shared.iter().map(|it| it.to_string().len()).sum::<usize>() < SIZE_MIN
            {
                return Arc::default();
            }
            let mut config = ClusterConfig::default().without_controllers();
            config.date = cluster.date;
            Arc::new(
                config
                    .run(SEED, move |cluster| install(cluster, shared, is_upgraded))
                    .result
                    .unwrap_or_default(),
            )
        };
        self.0[usize::from(is_upgraded)].get_or_init(prepare).clone()
    }
}

/// Returns nothing after an error or a warning, which the run that installs them itself then reports.
async fn install(cluster: Cluster, definitions: Vec<Value>, applies: bool) -> Option<Stored> {
    let env = start_idle(cluster.world(), CONTROL_PLANE, "installer").await;
    let api = Api(HttpService::new(&env, cluster.apiserver(), &ClientSettings::default(), None));
    installer::install(&api, &definitions, true, applies).await.ok().filter(Vec::is_empty)?;
    let (etcd, mut stored) = (cluster.etcd_client(&env, "installer"), Stored::new());
    let all = RangeRequest {
        key: PREFIX.into(),
        range_end: PREFIX_END.into(),
        keys_only: true,
        ..Default::default()
    };
    for key in etcd.range(all).await.ok()?.kvs.into_iter().map(|it| it.key) {
        if String::from_utf8_lossy(&key).contains("/customresourcedefinitions/") {
            let mut found = etcd.range(RangeRequest { key, ..Default::default() }).await.ok()?.kvs;
            stored.extend(found.pop().map(|it| (it.key, it.value)));
        }
    }
    Some(stored)
}

/// Copies the definitions into the etcd of a run, and waits until the apiserver serves `objects`, which are the same.
pub(crate) async fn restore(
    stored: &Stored,
    objects: &[Value],
    (env, cluster, api): (&Env, &Cluster, &Api),
) -> Result<(), String> {
    let etcd = cluster.etcd_client(env, "installer");
    for (key, value) in stored.iter().cloned() {
        etcd.put(PutRequest { key, value, ..Default::default() })
            .await
            .map_err(|it| it.to_string())?;
    }
    for spec in objects.iter().filter(|it| is_shared(it)).map(|it| &it["spec"]) {
        let Some(version) = items(&spec["versions"]).find(|it| it["served"] == true) else {
            continue;
        };
        let (path, plural) = (
            format!("/apis/{}/{}", text(spec, "/group"), text(version, "/name")),
            &spec["names"]["plural"],
        );
        let mut attempts = 0..ATTEMPTS;
        while !api
            .get(&path)
            .await
            .is_ok_and(|list| items(&list["resources"]).any(|it| it["name"] == *plural))
        {
            attempts
                .next()
                .ok_or_else(|| format!("the custom resource {plural} is not served after 10 s"))?;
            sleep(INTERVAL).await;
        }
    }
    Ok(())
}
