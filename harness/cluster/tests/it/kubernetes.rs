//! Functions as pods, manifests and the mesh.

use anatomy_cluster::{Env, Etcd, Result, listen, sim, zone};
use axum::Router;
use axum::routing::get;
use tokio::time::sleep;

use crate::{ping, secs, server};

fn says(text: &'static str) -> impl AsyncFn(Env) -> Result {
    async move |env| {
        Ok(axum::serve(listen(&env, 80).await?, Router::new().route("/", get(text))).await?)
    }
}

#[test]
fn rolling_update_works_in_every_release() {
    for version in ["1.2", "1.5", "1.7", "1.8", "1.10", "1.35"] {
        sim().kubernetes(version).mesh("1.0.0").run(async |sim| {
            for text in ["old", "new"] {
                sim.deploy("shop", 2, says(text)).await?;
                assert_eq!(sim.mesh().get("shop", "/").await?.body(), text, "{version}");
                for url in ["http://shop", "http://shop.default.svc.cluster.local/"] {
                    assert_eq!(sim.get(url).await?.body(), text, "{version}");
                }
            }
            Ok(())
        });
    }
}

#[test]
fn kubelet_restarts_a_pod_after_a_kill_and_a_power_loss() {
    for version in ["1.7", "1.35"] {
        sim().kubernetes(version).nodes(1).run(async |sim| {
            sim.deploy("shop", 1, server).await?;
            sim.kill("shop");
            assert!(ping(&sim.env(), "shop").await.is_err());
            sleep(secs(20)).await;
            assert_eq!(ping(&sim.env(), "shop").await?, 1, "{version}");
            sim.power_off("node-1");
            sim.power_on("node-1");
            sleep(secs(40)).await;
            assert_eq!(ping(&sim.env(), "shop").await?, 2, "{version}");
            Ok(())
        });
    }
}

#[test]
fn service_and_control_plane_survive_a_zone_loss() {
    sim().etcd(Etcd::members(3).zones(3)).nodes(3).run(async |sim| {
        sim.deploy("shop", 3, server).await?;
        assert_eq!(sim.hosts("shop"), ["node-1", "node-2", "node-3"]);
        sim.power_off(zone("a"));
        ping(&sim.env(), "shop").await?;
        sleep(secs(120)).await;
        let endpoints = sim.kubectl().get("endpoints/shop").await?;
        assert_eq!(endpoints["subsets"][0]["addresses"].as_array().map(Vec::len), Some(2));
        Ok(())
    });
}

#[test]
fn failing_pod_and_stuck_rollout_are_reported() {
    let failure =
        sim().nodes(1).try_run(async |sim| sim.deploy("shop", 1, async |_| Err("bad")?).await);
    assert!(failure.unwrap_err().message.contains("on node-1 returned an error: bad"));
    let failure = sim().nodes(0).try_run(async |sim| sim.deploy("shop", 1, server).await);
    assert!(failure.unwrap_err().message.ends_with("0 of 1 pods are updated and ready"));
    let failure = sim().mesh("1.0.0").try_run(async |sim| sim.mesh().get("shpo", "/").await);
    assert!(failure.unwrap_err().message.contains("unknown host \"shpo\""));
}

const MANIFEST: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: mice.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Mouse, plural: mice}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: example.com/v1
kind: Mouse
metadata: {name: jerry}
spec: {colour: brown}
";

#[test]
fn kubectl_creates_updates_and_deletes() {
    sim().nodes(0).run(async |sim| {
        let (kubectl, path) = (sim.kubectl(), "/apis/example.com/v1/namespaces/default/mice/jerry");
        kubectl.apply(MANIFEST).await?;
        let from_windows = format!("\u{feff}{}", MANIFEST.replace('\n', "\r\n"));
        kubectl.apply(&from_windows.replace("brown", "grey")).await?;
        assert_eq!(kubectl.get(path).await?["spec"]["colour"], "grey");
        kubectl.delete(path).await?;
        assert!(kubectl.get(path).await.unwrap_err().message().starts_with("404"));
        for (manifest, expected) in [
            ("# empty", "has no objects"),
            ("kind: [", "manifest line"),
            ("{apiVersion: v1, kind: Cat, metadata: {name: tom}}", "no kind \"Cat\" in v1"),
            ("{apiVersion: v1, kind: Pod, metadata: {name: p}}", "line 1: Pod p: 422"),
        ] {
            let error = kubectl.apply(manifest).await.unwrap_err();
            assert!(error.message().contains(expected), "{error:?}");
        }
        Ok(())
    });
}
