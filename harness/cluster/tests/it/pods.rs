//! Functions as the pods of manifests, and faults on single pods.

use std::env::var;
use std::fs;
use std::future::pending;

use anatomy_cluster::{Chaos, Env, Result, Sim, sim};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};
use tokio::time::{sleep, timeout};

use crate::lines::{call, echo, retry, serve};
use crate::secs;

const MANIFESTS: &str = include_str!("pods.yaml");

async fn wait_for_shop(sim: Sim) -> Result<TcpStream> {
    sim.eventually(secs(90), async || Ok(TcpStream::connect("front.store.svc:8000").await?)).await
}

#[test]
fn pod_gets_its_variables_volumes_account_and_service() {
    async fn shop(env: Env) -> Result {
        assert_eq!(var("POD")?, var("HOSTNAME")?);
        let files = ["/etc/shop/colour", "/shop-colour"].map(|it| fs::read_to_string(it).unwrap());
        assert_eq!([var("COLOUR")?, var("EXTRA")?], files);
        assert_eq!(fs::read_dir("/etc/shop")?.count(), 1);
        assert!(fs::metadata("/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")?.len() > 0);
        let client = kube::Client::try_default().await?;
        kube::Api::<ConfigMap>::default_namespaced(client.clone()).get("settings").await?;
        let denied = kube::Api::<Secret>::default_namespaced(client).get("any").await;
        std::assert_matches!(&denied, Err(kube::Error::Api(status)) if status.code == 403);
        assert_eq!(
            lookup_host("front:0").await?.next().unwrap().ip().to_string(),
            var("FRONT_SERVICE_HOST")?
        );
        sleep(secs(20)).await;
        echo(env).await
    }
    let runs = sim().nodes(1).sweep(0..1, async |sim| {
        sim.image("shop-server", shop);
        sim.image("sidecar", async move |_| {
            sim.note("over loopback", retry("localhost", "hello").await);
            pending().await
        });
        sim.set_var("shop-server", "EXTRA", "green");
        sim.kubectl().apply(MANIFESTS).await?;
        sleep(secs(15)).await;
        let pods = sim.kubectl().get("/api/v1/namespaces/store/pods").await?;
        assert_eq!(pods["items"][0]["status"]["containerStatuses"][0]["ready"], false);
        let service = sim.kubectl().get("/api/v1/namespaces/store/services/front").await?;
        assert_eq!(
            service["spec"]["clusterIP"],
            wait_for_shop(sim).await?.peer_addr()?.ip().to_string()
        );
        assert!(call("front.store", "the pod's port").await.is_err());
        for name in ["front", "shop", "shop-server", "shop#1"] {
            assert_eq!(sim.pods(name), [pods["items"][0]["metadata"]["name"].clone()]);
        }
        sleep(secs(1)).await;
        Ok(())
    });
    assert!(runs[0].to_string().contains("over loopback") && runs[0].warnings().is_empty());
}

#[test]
fn container_restarts_after_an_error_and_keeps_its_volume() {
    let test = async |sim: Sim| {
        sim.image("example.com/acme/shop-server", async |env| {
            match fs::create_dir("/shop-data/started") {
                Ok(()) => Err("first start".into()),
                Err(_) => echo(env).await,
            }
        });
        if sim.seed() == 0 {
            sim.restart_on_error("shop");
        }
        sim.kubectl().apply(MANIFESTS).await?;
        wait_for_shop(sim).await?;
        sim.power_off("node-1");
        sim.power_on("node-1");
        wait_for_shop(sim).await?;
        Ok(sim.kubectl().get("/api/v1/namespaces/store/pods").await?["items"][0]["status"].take())
    };
    let run = sim().nodes(1).run(test);
    assert_eq!(run.value["containerStatuses"][0]["restartCount"], 2);
    assert_eq!(run.to_string().matches("shop#1 exited: first start").count(), 1);
    assert!(sim().nodes(1).seed(1).try_run(test).unwrap_err().message.contains("first start"));
}

#[test]
fn deployed_pod_restarts_after_an_error_and_drains() {
    for version in ["1.7", "1.35"] {
        let run = sim().kubernetes(version).nodes(1).run(async |sim| {
            sim.restart_on_error("app");
            sim.deploy("app", 1, async move |env| {
                env.identity().incarnation.checked_sub(1).ok_or("first start")?;
                env.terminated().await;
                sleep(secs(3)).await;
                sim.note("drained", true);
                Ok(())
            })
            .await?;
            sleep(secs(30)).await;
            sim.deploy("app", 1, echo).await?;
            sleep(secs(5)).await;
            Ok(())
        });
        let expected = "deploy app:v1, replicas=1\napp#1 exited: first start\ndeploy app:v2, replicas=1\ndrained: true\n";
        assert_eq!(run.to_string(), expected, "{version}");
    }
}

/// Answers pings over TCP and UDP, and pings the address in each other request.
async fn prober(_: Env) -> Result {
    let _private = TcpListener::bind("127.0.0.1:9090").await?;
    let udp = UdpSocket::bind("0.0.0.0:80").await?;
    tokio::spawn(async move {
        while let Ok((_, sender)) = udp.recv_from(&mut [0]).await {
            _ = udp.send_to(b"x", sender).await;
        }
    });
    serve(
        async |address| {
            if address.is_empty() { address } else { probe(&address).await.to_string() }
        },
    )
    .await
}

async fn probe(host: &str) -> bool {
    let udp = UdpSocket::bind("0.0.0.0:0").await.unwrap();
    udp.send_to(b"x", (host, 80)).await.unwrap();
    let over_udp = timeout(secs(1) / 2, udp.recv(&mut [0])).await.is_ok();
    assert_eq!(timeout(secs(1) / 2, call(host, "")).await.is_ok(), over_udp);
    over_udp
}

#[test]
fn network_faults_hit_pods_on_a_shared_node() {
    sim().nodes(1).run(async |sim| {
        sim.deploy("db", 2, prober).await?;
        sim.deploy("app", 1, prober).await?;
        let reachable = async || {
            let pods = sim
                .pods("db")
                .into_iter()
                .map(async |pod| retry("app", &sim.ip(&pod).to_string()).await);
            futures_util::future::join_all(pods).await.join(" ")
        };
        assert_eq!(reachable().await, "true true");
        let one_pod = sim.isolate(&sim.pods("db")[0]);
        assert_eq!(reachable().await, "false true");
        one_pod.end();
        let partition = sim.partition("app", "db");
        assert_eq!(reachable().await, "false false");
        assert!(probe("db").await);
        partition.end();
        sim.isolate("db");
        sim.deploy("db", 2, prober).await?;
        assert_eq!(reachable().await, "false false");
        assert!(!probe("db").await);
        sim.heal();
        sim.pause(&sim.pods("db")[1]);
        assert_eq!(reachable().await, "true false");
        sim.isolate(sim.hosts("db"));
        assert!(!probe("app").await);
        Ok(())
    });
}

#[test]
fn chaos_and_search_hit_one_pod_at_a_time() {
    let test = async |sim: Sim| {
        sim.deploy("db", 2, echo).await?;
        sim.chaos("db", &[Chaos::Partition]);
        for _ in 0..15 {
            let calls = sim
                .pods("db")
                .into_iter()
                .map(async |pod| call(&sim.ip(&pod).to_string(), "").await);
            match futures_util::future::join_all(calls).await.iter().flatten().count() {
                2 => sleep(secs(1)).await,
                count => Err(format!("{count} of 2 pods respond"))?,
            }
        }
        Ok(())
    };
    for failure in [
        sim().nodes(1).try_sweep(0..9, test).unwrap_err(),
        sim().nodes(1).budget(40).try_search(test).unwrap_err(),
    ] {
        assert!(
            failure.message.contains("1 of 2 pods")
                && failure.to_string().contains("isolation of db#"),
            "{failure}"
        );
    }
}

#[test]
fn hosts_and_the_test_find_the_apiserver() {
    let namespace = async || -> Result<_> {
        let api = kube::Api::<ConfigMap>::default_namespaced(kube::Client::try_default().await?);
        Ok(api.get("settings").await?.metadata.namespace)
    };
    sim().nodes(0).run(async |sim| {
        assert_eq!(
            sim.kubectl().get("configmaps/settings").await.unwrap_err().http_status(),
            Some(404)
        );
        let invalid =
            sim.kubectl().apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: A}}").await;
        assert_eq!(invalid.unwrap_err().http_status(), Some(422));
        sim.kubectl()
            .apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}")
            .await?;
        assert_eq!(namespace().await?.as_deref(), Some("default"));
        sim.client("laptop", async move |_| namespace().await).await
    });
}

#[test]
fn what_is_not_modelled_is_reported() {
    let run_with = |image, container: &str, others: &str| {
        let pod = "apiVersion: v1, kind: Pod, metadata: {name: app, labels: {a: b}}";
        let manifests = format!(
            "{others}\n---\n{{{pod}, spec: {{containers: [{{name: a, image: app, {container}}}]}}}}"
        );
        sim().nodes(1).try_run(async move |sim| {
            sim.image(image, echo);
            sim.kubectl().apply(&manifests).await?;
            sleep(secs(15)).await;
            Ok(())
        })
    };
    let policy = |selector| {
        let kind = "apiVersion: networking.k8s.io/v1, kind: NetworkPolicy";
        format!("{{{kind}, metadata: {{name: deny}}, spec: {{podSelector: {{{selector}}}}}}}")
    };
    let run = |image| run_with(image, "args: [-v], workingDir: /", &policy("matchLabels: {a: c}"));
    insta::assert_snapshot!(run("app").unwrap().warnings().join("\n"), @r"
    the function for app does not receive its container's arguments
    the function for app does not run in its `workingDir`
    ");
    for (container, others, expected) in [
        ("", policy(""), "inconclusive: the NetworkPolicy deny selects app#1"),
        ("", policy("matchLabels: {a: b}"), "inconclusive: the NetworkPolicy deny selects app#1"),
        ("prots: []", String::new(), "unknown field \"spec.containers[0].prots\""),
        (
            "readinessProbe: {exec: {command: [ls]}}",
            String::new(),
            "cannot run the Readiness command `ls`",
        ),
    ] {
        let message = run_with("app", container, &others).unwrap_err().message;
        assert!(message.contains(expected), "{message}");
    }
    assert!(run("ap").unwrap_err().message.contains("no container has run the image \"ap\""));
}

#[test]
fn failure_says_why_pods_are_not_ready() {
    const MANIFESTS: &str = "
{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: app, envFrom: [{secretRef: {name: keys}}]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: b}, spec: {nodeSelector: {disk: ssd}, containers: [{name: a, image: app}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: c}
spec:
  selector: {matchLabels: {app: c}}
  template: {metadata: {labels: {app: c}}, spec: {serviceAccountName: nobody, containers: [{name: a, image: app}]}}
";
    let failure = sim().nodes(1).try_run(async |sim| -> Result {
        sim.image("app", echo);
        sim.kubectl().apply(MANIFESTS).await?;
        sleep(secs(5)).await;
        Err("no response".into())
    });
    let report = failure.unwrap_err().to_string();
    for cause in ["no container has run", "\"keys\"", "b is not ready: Unschedulable", "\"nobody\""]
    {
        assert!(report.contains(cause), "{cause}: {report}");
    }
}

#[test]
fn pod_resolves_the_names_in_its_hosts_file() {
    const POD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: db-0}
spec:
  hostname: db-0
  subdomain: db
  hostAliases: [{ip: 127.0.0.1, hostnames: [cache]}]
  containers: [{name: a, image: db}]
";
    sim().nodes(1).run(async |sim| {
        sim.image("db", async |env| {
            let own = TcpListener::bind("db-0.db.default.svc.cluster.local:80").await?;
            assert_eq!(own.local_addr()?.ip(), env.ip());
            assert!(lookup_host("cache:0").await?.all(|it| it.ip().is_loopback()));
            pending().await
        });
        sim.kubectl().apply(POD).await?;
        sleep(secs(5)).await;
        Ok(())
    });
}
