//! Programs as the containers of pods.

use anatomy_cluster::{Program, Result, Sim, sim};
use tokio::time::sleep;

use crate::ledger::{get, ledger};
use crate::{assert_contains, output, postgres, secs};

/// Returns a Deployment and its Service. `pod` continues the container, which is indented by 8 spaces.
fn manifests(name: &str, port: u16, pod: &str) -> String {
    format!(
        "
apiVersion: v1
kind: Service
metadata: {{name: {name}}}
spec: {{selector: {{app: {name}}}, ports: [{{port: {port}}}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: data}}
spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}}}
spec:
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      containers:
      - name: main
        image: example.com/{name}
{pod}"
    )
}

async fn transfer(sim: Sim) -> Result<String> {
    sim.eventually(secs(120), async || get("/transfer").await).await
}

#[test]
fn own_binary_keeps_its_disk_when_its_container_restarts() {
    require!();
    sim().nodes(1).run(async |sim| {
        sim.image("ledger", async |env| ledger().run(&env).await);
        let probe = "        readinessProbe: {httpGet: {path: /balances, port: 80}}";
        sim.kubectl().apply(&manifests("ledger", 80, probe)).await?;
        assert_eq!(transfer(sim).await?, "99 1");
        sim.kill("ledger");
        assert_eq!(transfer(sim).await?, "98 2");
        Ok(())
    });
}

#[test]
fn power_loss_undoes_the_unsynced_writes_to_a_persistent_volume() {
    require!();
    let after_power_loss = |synchronous: &str| {
        let pod = format!(
            "        workingDir: /var/lib/ledger
        env: [{{name: SYNCHRONOUS, value: {synchronous}}}]
        volumeMounts: [{{name: data, mountPath: /var/lib/ledger, subPath: inner}}]
      volumes: [{{name: data, persistentVolumeClaim: {{claimName: data}}}}]"
        );
        let run = sim().nodes(1).schedule("no faults").run(async |sim| {
            sim.program_image("ledger", ledger());
            sim.kubectl().apply(&manifests("ledger", 80, &pod)).await?;
            transfer(sim).await?;
            let node = sim.hosts("ledger").remove(0);
            sim.power_off(&node);
            sim.power_on(&node);
            transfer(sim).await
        });
        run.value
    };
    assert_eq!(["full", "normal"].map(after_power_loss), ["98 2", "99 1"]);
}

#[test]
fn container_gets_its_arguments_volumes_and_service_account() {
    require!();
    let pod = r#"        command: [/app/server, --first]
        args: ["$(GREETING)"]
        env: [{name: GREETING, value: hello}]
        volumeMounts: [{name: settings, mountPath: /etc/settings}]
      initContainers:
      - name: init
        image: example.com/app
        command: [/bin/sh, -c, "echo init; echo > /etc/settings/color || echo refused"]
        volumeMounts: [{name: settings, mountPath: /etc/settings}]
      volumes: [{name: settings, configMap: {name: settings}}]"#;
    let settings = |color| {
        format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: settings}}, data: {{color: {color}}}}}"
        )
    };
    let script = r#"#!/bin/sh
        echo "$@" $(cat /var/run/secrets/kubernetes.io/serviceaccount/namespace) $(grep -c tokenFile $KUBECONFIG)
        getent hosts app.default.svc.cluster.local > /dev/null && echo resolved
        while sleep 20; do cat /etc/settings/color; echo; done"#;
    let run = sim().nodes(1).run(async |sim| {
        sim.program_image("app", Program::new("/bin/sh").args(["-c", script, "server", "--own"]));
        sim.kubectl().apply(&settings("red")).await?;
        sim.kubectl().apply(&manifests("app", 80, pod)).await?;
        sleep(secs(40)).await;
        sim.kubectl().apply(&settings("blue")).await?;
        sleep(secs(120)).await;
        Ok(output(sim))
    });
    for line in ["init", "refused", "--own --first hello default 1", "resolved", "red", "blue"] {
        assert_contains(&run.value, &format!(" {line}\n"));
    }
    assert_eq!(run.warnings(), [""; 0]);
}

#[test]
fn postgres_keeps_its_rows_on_a_volume_when_its_pod_is_replaced() {
    require!(postgres::installed());
    let pod = "        volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  strategy: {type: Recreate}";
    sim().nodes(1).run(async |sim| {
        sim.program_image("db", postgres::server());
        sim.kubectl().apply(&manifests("db", 5432, pod)).await?;
        sim.eventually(secs(60), async || postgres::order(Some("k")).await).await?;
        let changed = format!("        env: [{{name: VERSION, value: two}}]\n{pod}");
        sim.kubectl().apply(&manifests("db", 5432, &changed)).await?;
        sleep(secs(30)).await;
        assert_eq!(postgres::count().await?, 1);
        assert_eq!(output(sim).matches("ready to accept connections").count(), 2);
        Ok(())
    });
}
