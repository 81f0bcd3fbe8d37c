//! Tests of what the kubelet does with the fields of a pod.

use mini_apiserver::rest_client::accessors;
use serde_json::json;

use super::cluster::{DEFAULT, pause, simulate, yaml};

const MOUNTS: &str =
    "containers: [{name: app, image: i, volumeMounts: [{name: v, mountPath: /v}]}]";

#[test]
fn mistakes_of_a_manifest_hold_a_pod_but_an_unused_volume_does_not() {
    simulate(1, &[], |cluster| async move {
        let container = |field: &str| format!("containers: [{{name: app, image: i, {field}}}]");
        let root = container("securityContext: {runAsUser: 0}");
        let probe = "readinessProbe: {httpGet: {port: web}}";
        let named = format!("{probe}, ports: [{{name: web, containerPort: 80}}]");
        for (name, spec, row) in [
            ("unused", "volumes: [{name: v, secret: {secretName: s}}]", "1/1 Running 0"),
            (
                "root",
                &format!("securityContext: {{runAsNonRoot: true}}, {root}"),
                "0/1 CreateContainerConfigError 0",
            ),
            ("unnamed", &container(probe), "0/1 Running 0"),
            ("named", &container(&named), "1/1 Running 0"),
        ] {
            cluster.pod(name, "", spec).await;
            pause(15).await;
            assert_eq!(cluster.row(name).await, row, "{name}");
        }
        let events = cluster.events("unnamed").await;
        assert!(events.iter().any(|it| it.contains("Readiness probe errored")), "{events:#?}");
    });
}

#[test]
fn pod_on_a_node_that_does_not_exist_is_deleted_after_a_minute() {
    simulate(1, &[], |cluster| async move {
        cluster.pod("p", "", "nodeName: absent").await;
        pause(55).await;
        assert_eq!(cluster.row("p").await, "0/1 Pending 0");
        pause(10).await;
        assert_eq!(cluster.row("p").await, "gone");
    });
}

#[test]
fn missing_reference_holds_a_pod_unless_it_is_optional() {
    simulate(1, &[], |cluster| async move {
        cluster.create("configmaps", "other", "data: {a: b}").await;
        let volume = |source: &str| format!("volumes: [{{name: v, {source}}}], {MOUNTS}");
        let variable = |field: &str| format!("containers: [{{name: app, image: i, {field}}}]");
        let key = |from: &str| variable(&format!("env: [{{name: V, valueFrom: {{{from}}}}}]"));
        let mount = "FailedMount: MountVolume.SetUp failed for volume \"v\" :";
        let cases = [
            (
                volume("secret: {secretName: s, OPTIONAL}"),
                format!("{mount} secret \"s\" not found"),
            ),
            (
                volume("configMap: {name: c, OPTIONAL}"),
                format!("{mount} configmap \"c\" not found"),
            ),
            (
                volume("projected: {sources: [{secret: {name: s, OPTIONAL}}]}"),
                format!("{mount} secret \"s\" not found"),
            ),
            (
                volume("configMap: {name: other, items: [{key: k, path: p}], OPTIONAL}"),
                format!("{mount} configmap references non-existent config key: k"),
            ),
            (
                variable("envFrom: [{configMapRef: {name: c, OPTIONAL}}]"),
                "Failed: Error: configmap \"c\" not found".to_string(),
            ),
            (
                key("secretKeyRef: {name: s, key: k, OPTIONAL}"),
                "Failed: Error: secret \"s\" not found".to_string(),
            ),
            (
                key("configMapKeyRef: {name: other, key: k, OPTIONAL}"),
                "Failed: Error: couldn't find key k in ConfigMap default/other".to_string(),
            ),
        ];
        for (index, (spec, event)) in cases.iter().enumerate() {
            let (name, optional) = (format!("p{index}"), format!("optional{index}"));
            cluster.pod(&name, "", &spec.replace("OPTIONAL", "optional: false")).await;
            cluster.pod(&optional, "", &spec.replace("OPTIONAL", "optional: true")).await;
            pause(2).await;
            let (reason, message) = event.split_once(':').expect("a reason");
            let state =
                if reason == "Failed" { "CreateContainerConfigError" } else { "ContainerCreating" };
            assert_eq!(cluster.row(&name).await, format!("0/1 {state} 0"), "{spec}");
            assert_eq!(cluster.row(&optional).await, "1/1 Running 0", "{spec}");
            let events = cluster.events(&name).await;
            let is_expected =
                |event: &String| event.starts_with(reason) && event.ends_with(message);
            assert!(events.iter().any(is_expected), "{spec}: {events:#?}");
        }
        cluster.create("secrets", "s", "stringData: {k: v}").await;
        cluster.create("configmaps", "c", "{}").await;
        let patch = yaml("binaryData: {k: AA==}");
        let path = format!("{DEFAULT}/configmaps/other");
        cluster.client.patch_merge(&path, &patch).await.expect("it exists");
        pause(30).await;
        for (index, (spec, _)) in cases.iter().enumerate() {
            assert_eq!(cluster.row(&format!("p{index}")).await, "1/1 Running 0", "{spec}");
        }
    });
}

#[test]
fn pod_waits_for_its_claim_with_and_without_the_scheduler() {
    simulate(1, &[], |cluster| async move {
        let claim = "spec: {storageClassName: late, accessModes: [ReadWriteOnce], \
                     resources: {requests: {storage: 1Gi}}}";
        cluster.create("persistentvolumeclaims", "c", claim).await;
        let volumes =
            &format!("volumes: [{{name: v, persistentVolumeClaim: {{claimName: c}}}}], {MOUNTS}");
        cluster.pod("free", "", volumes).await;
        cluster.pod("placed", "", &format!("{volumes}, nodeName: node-1")).await;
        pause(5).await;
        assert_eq!(cluster.row("free").await, "0/1 Pending 0");
        assert_eq!(cluster.row("placed").await, "0/1 ContainerCreating 0");
        assert!(cluster.events("placed").await[0].ends_with("PVC default/c: PVC is not bound"));
        let class = yaml(
            "{metadata: {name: late}, provisioner: mini-apiserver/simulated, \
             volumeBindingMode: WaitForFirstConsumer}",
        );
        let classes = "/apis/storage.k8s.io/v1/storageclasses";
        cluster.client.create(classes, &class).await.expect("it is valid");
        pause(20).await;
        assert_eq!([cluster.row("free").await, cluster.row("placed").await], ["1/1 Running 0"; 2]);
    });
}

#[test]
fn init_containers_run_in_order_and_sidecars_stop_last() {
    simulate(1, &[], |cluster| async move {
        let spec = "initContainers: [{name: a, image: i}, {name: side, image: i, restartPolicy: Always, \
                    startupProbe: {exec: {command: [ok]}, initialDelaySeconds: 3}}, {name: b, image: i}], \
                    containers: [{name: app, image: i, lifecycle: {preStop: {sleep: {seconds: 4}}}}]";
        cluster.pod("p", "slow-stop container=side after=2s", spec).await;
        let expected = ["0: 0/2 Init:0/3 0", "1: 0/2 Init:1/3 0", "4: 1/2 Init:2/3 0"];
        assert_eq!(cluster.rows("p", 5).await, expected);
        let incomplete = "ContainersNotInitialized: containers with incomplete status: [b]";
        assert_eq!(cluster.condition("p", "Initialized").await, incomplete);
        pause(1).await;
        cluster.delete("p").await;
        let expected = ["0: 2/2 Terminating 0", "4: 1/2 Terminating 0", "6: gone"];
        assert_eq!(cluster.rows("p", 8).await, expected);
    });
}

#[test]
fn readiness_waits_for_successes_of_the_probe_and_for_gates() {
    simulate(1, &[], |cluster| async move {
        let spec = "readinessGates: [{conditionType: example.com/open}], containers: [{name: app, \
                    image: i, readinessProbe: {tcpSocket: {port: 1}, initialDelaySeconds: 5, \
                    periodSeconds: 2, successThreshold: 3}}]";
        cluster.pod("p", "", spec).await;
        assert_eq!(cluster.rows("p", 12).await, ["0: 0/1 Running 0", "9: 1/1 Running 0"]);
        assert!(
            cluster.condition("p", "Ready").await.starts_with("ReadinessGatesNotReady: corresp")
        );
        for is_open in [true, false] {
            let mut conditions =
                accessors::items(&cluster.get("p").await, "/status/conditions").to_vec();
            conditions.retain(|condition| condition["type"] != "example.com/open");
            let status = if is_open { "True" } else { "False" };
            conditions.push(json!({ "type": "example.com/open", "status": status }));
            cluster.patch("p/status", &json!({ "status": { "conditions": conditions } })).await;
            pause(1).await;
            assert_eq!(accessors::is_ready(&cluster.get("p").await), is_open);
        }
    });
}

#[test]
fn new_image_restarts_a_container_and_a_deadline_fails_its_pod() {
    simulate(1, &[], |cluster| async move {
        cluster.pod("p", "", "restartPolicy: Never, activeDeadlineSeconds: 20").await;
        pause(5).await;
        cluster.set_image("p", "app:2").await;
        let expected = ["0: 1/1 Running 1", "15: 0/1 Error 1"];
        assert_eq!(cluster.rows("p", 20).await, expected);
        let status = cluster.get("p").await["status"].take();
        assert_eq!([&status["phase"], &status["reason"]], ["Failed", "DeadlineExceeded"]);
        assert_eq!(status["containerStatuses"][0]["image"], "app:2");
        assert_eq!(status["observedGeneration"], 2);
        cluster
            .expect_events("p", &["Killing x1: Container app definition changed", "Deadline"])
            .await;
    });
}

#[test]
fn deleted_pod_ends_within_its_grace_period_with_a_last_phase() {
    simulate(1, &[], |cluster| async move {
        for (name, rules) in [("quick", ""), ("stuck", "slow-stop"), ("unborn", "pull-error")] {
            cluster.pod(name, rules, "terminationGracePeriodSeconds: 7").await;
            cluster.patch(name, &yaml("metadata: {finalizers: [example.com/keep]}")).await;
            pause(1).await;
            cluster.delete(name).await;
        }
        assert_eq!(cluster.rows("stuck", 8).await, ["0: 1/1 Terminating 0", "6: 0/1 Error 0"]);
        for (name, phase, code) in
            [("quick", "Succeeded", 0), ("stuck", "Failed", 137), ("unborn", "Failed", 137)]
        {
            assert_eq!(cluster.get(name).await["status"]["phase"], phase, "{name}");
            assert_eq!(
                cluster.container(name).await["state"]["terminated"]["exitCode"],
                code,
                "{name}"
            );
            cluster.patch(name, &yaml("metadata: {finalizers: []}")).await;
            assert_eq!(cluster.row(name).await, "gone");
        }
    });
}

#[test]
#[ignore = "slow"]
fn hundred_deleted_pods_leave_one_node_in_three_seconds() {
    simulate(1, &[], |cluster| async move {
        for index in 0..100 {
            cluster.pod(&format!("p{index}"), "", "").await;
        }
        pause(10).await;
        let (client, pods) = (&cluster.client, format!("{DEFAULT}/pods"));
        client.delete(&pods).await.expect("the pods are deleted");
        pause(3).await;
        assert_eq!(accessors::items(&client.list(&pods).await.expect("a list"), "/items").len(), 0);
    });
}

#[test]
fn new_kubelet_continues_its_pods_without_a_write() {
    simulate(0, &[], |mut cluster| async move {
        let program = cluster.description.kubelet_program(1);
        cluster.start_kubelet(program.clone(), false).await;
        let spec = "initContainers: [{name: a, image: i}, {name: b, image: i, restartPolicy: Always}], \
                    containers: [{name: app, image: i, \
                    readinessProbe: {tcpSocket: {port: 1}, initialDelaySeconds: 5}}]";
        cluster.pod("p", "", spec).await;
        pause(20).await;
        let before = cluster.get("p").await;
        assert!(accessors::is_ready(&before), "{before:#}");
        cluster.start_kubelet(program, true).await;
        pause(20).await;
        assert_eq!(cluster.get("p").await, before);
    });
}

#[test]
fn stored_node_gets_the_labels_and_resources_that_it_lacks() {
    simulate(0, &[], |mut cluster| async move {
        let old = yaml("{metadata: {name: node-1}, status: {capacity: {cpu: '2', pods: '9'}}}");
        cluster.client.create("/api/v1/nodes", &old).await.expect("it is valid");
        cluster.start_kubelet(cluster.description.kubelet_program(1), false).await;
        let node = cluster.client.get("/api/v1/nodes/node-1").await.expect("it exists");
        let labels = [
            "kubernetes.io/hostname",
            "kubernetes.io/os",
            "kubernetes.io/arch",
            accessors::ZONE_LABEL,
        ];
        assert_eq!(
            labels.map(|key| &node["metadata"]["labels"][key]),
            ["node-1", "linux", "amd64", "zone-a"]
        );
        let capacity = &node["status"]["capacity"];
        assert_eq!([&capacity["cpu"], &capacity["ephemeral-storage"]], ["2", "1Ti"]);
    });
}

#[test]
fn taint_of_a_user_evicts_a_pod_when_its_toleration_ends() {
    simulate(1, &[], |cluster| async move {
        let spec =
            "tolerations: [{key: k, operator: Exists, effect: NoExecute, tolerationSeconds: 30}]";
        cluster.pod("p", "slow-stop", spec).await;
        pause(5).await;
        let taint = yaml("spec: {taints: [{key: k, effect: NoExecute}]}");
        cluster.client.patch_merge("/api/v1/nodes/node-1", &taint).await.expect("it exists");
        pause(25).await;
        assert_eq!(cluster.row("p").await, "1/1 Running 0");
        pause(15).await;
        assert_eq!(cluster.row("p").await, "1/1 Terminating 0");
        assert!(
            cluster.condition("p", "DisruptionTarget").await.starts_with("DeletionByTaintManager")
        );
    });
}
