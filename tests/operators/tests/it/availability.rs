//! The check `availability`, and the gaps in summaries.

use std::time::Duration;

use anatomy::{Manifests, OperatorTest};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{from_value, json};

use crate::findings::TIMEOUT;
use crate::pause;

const LOST_NODE: &str = "lost-node@PATCH pods/default/db-0";

async fn label(pods: &Api<Pod>, name: &str, role: Option<&str>) -> kube::Result<()> {
    let patch = Patch::Merge(json!({ "metadata": { "labels": { "role": role } } }));
    pods.patch(name, &PatchParams::default(), &patch).await.map(drop)
}

fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|it| it.conditions.iter().flatten());
    conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}

/// Promotes a ready pod, `delay` seconds after the primary has failed. It takes a failed read for such a failure.
async fn run(client: Client, delay: u64) -> kube::Result<()> {
    let spec = json!({ "selector": { "role": "primary" }, "ports": [{ "port": 1 }] });
    let service = from_value(json!({ "metadata": { "name": "db" }, "spec": spec })).expect("valid");
    Api::<Service>::default_namespaced(client.clone())
        .create(&Default::default(), &service)
        .await?;
    let (pods, mut primary) = (Api::<Pod>::default_namespaced(client), None::<String>);
    loop {
        pause(10).await;
        let Some(name) = &primary else {
            primary = pods
                .list(&Default::default())
                .await?
                .iter()
                .find(|it| is_ready(it))
                .map(Pod::name_any);
            if let Some(name) = &primary {
                label(&pods, name, Some("primary")).await?;
            }
            continue;
        };
        if !pods.get(name).await.is_ok_and(|it| is_ready(&it)) {
            label(&pods, name, None).await?;
            pause(delay).await;
            primary = None;
        }
    }
}

fn test(replicas: u8, delay: u64) -> OperatorTest {
    let set = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {replicas: N, selector: {matchLabels: {app: db}},
        template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: db}]}}}}";
    let set = Manifests::parse("set", set.replace('N', &replicas.to_string()).as_bytes());
    anatomy::operator(move |client| run(client, delay))
        .apply(set.expect("a manifest"))
        .nodes(2)
        .timeout(TIMEOUT)
}

#[test]
#[ignore = "slow"]
fn failover_has_to_be_faster_than_the_limit() {
    let failure = test(2, 150).try_replay(LOST_NODE).expect("a schedule").expect_err("too slow");
    assert_eq!(failure.differences(), ["availability: services/default/db"], "{failure}");
    assert!(failure.details()[0].ends_with("pod db-1 is ready"), "{failure}");
    test(2, 150).max_unavailable(Duration::from_mins(3)).replay(LOST_NODE);
    test(2, 150).skip_check("availability").replay(LOST_NODE);
}

#[test]
#[ignore = "slow"]
fn single_replica_that_is_down_is_measured_and_passes() {
    let coverage = test(1, 0).faults(["lost-node"]).schedules(1).coverage().expect("no replica");
    let gap = &coverage.availability["services/default/db"];
    assert!(gap.longest.as_secs() > 300 && gap.baseline.is_zero(), "{coverage}");
    assert!(
        coverage.to_string().contains(&format!("(baseline 0 s), after {LOST_NODE}")),
        "{coverage}"
    );
}

#[test]
#[ignore = "slow"]
fn operator_that_is_down_need_not_fail_over() {
    test(2, 0)
        .max_unavailable(Duration::from_secs(30))
        .replay(&format!("{LOST_NODE}, pause@PATCH pods/default/db-0#2"));
}

#[test]
fn failed_read_must_not_empty_a_service() {
    let replayed =
        test(1, 0).skip_check("written-once").try_replay("server-error@GET pods/default/db-0");
    let failure = replayed.expect("a schedule").expect_err("a needless failover");
    assert!(failure.title().ends_with("a fault that touched no pod"), "{failure}");
}

/// Labels the first pod, and removes the label for 100 ms after a failed read.
async fn relabel(client: Client) -> kube::Result<()> {
    let pods = Api::<Pod>::default_namespaced(client);
    pause(10).await;
    label(&pods, "db-0", Some("primary")).await?;
    pause(10).await;
    if pods.get("db-0").await.is_err() {
        label(&pods, "db-0", None).await?;
        tokio::time::sleep(Duration::from_millis(100)).await;
        label(&pods, "db-0", Some("primary")).await?;
    }
    std::future::pending().await
}

#[test]
fn brief_gap_passes_only_while_pods_are_starting() {
    let objects = "{apiVersion: v1, kind: List, items: [
        {apiVersion: v1, kind: Service, metadata: {name: db},
         spec: {selector: {role: primary}, ports: [{port: 1}], publishNotReadyAddresses: true}},
        {apiVersion: v1, kind: Pod, metadata: {name: db-0}, spec: {containers: [
         {name: db, image: db, readinessProbe: {tcpSocket: {port: 1}, initialDelaySeconds: DELAY}}]}}]}";
    for (delay, check) in [("25", None), ("1", Some("availability"))] {
        let objects = Manifests::parse("db", objects.replace("DELAY", delay).as_bytes());
        let test = anatomy::operator(relabel).apply(objects.expect("a manifest")).nodes(1);
        let test = test.timeout(Duration::from_secs(10)).skip_check("written-once");
        let failure =
            test.try_replay("server-error@GET pods/default/db-0").expect("a schedule").err();
        assert_eq!(failure.as_ref().map(|it| it.check()), check, "{failure:?}");
    }
}
