//! A ReadWriteOnce volume is attached to one node at a time.

use harness_scenario::Outcome;
use harness_scenario::outcome::{Reference, State, StateKind};

use crate::program::anatomy;
use crate::shop::{Shop, step};

const CLAIM: &str = "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}";
const VOLUME: &str = "volumes: [{name: files, persistentVolumeClaim: {claimName: files}}]";
/// One pod, which starts on node-1. A second pod cannot run beside it.
const WEB: &str = "
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      VOLUME
      tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}]
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]}
      containers:
        - name: web
          image: web:1
          resources: {requests: {cpu: 600m}}
          volumeMounts: [{name: files, mountPath: /files}]
";
const DEPLOY: &str = "action = 'deploy'\nservice = 'web'\nversion = '2'";
const DRAIN: &str = "action = 'drain'\non = 'node-1'";
const POWER_OFF: &str = "action = 'power-off'\non = 'node-1'";

fn deployment() -> String {
    let claim = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: files}";
    format!("{claim}\nspec: {CLAIM}\n---{}", WEB.replace("VOLUME", VOLUME))
}

fn stateful_set() -> String {
    let claims = format!("volumeClaimTemplates: [{{metadata: {{name: files}}, spec: {CLAIM}}}]");
    WEB.replace("Deployment", "StatefulSet").replace("replicas: 1", &claims).replace("VOLUME", "")
}

/// Runs steps on a manifest in an act of this length.
fn run(name: &str, manifest: &str, length: &str, steps: &str) -> Outcome {
    let shop = Shop::with(name, steps);
    let scenario = std::fs::read_to_string(&shop.file).expect("the scenario");
    shop.write("shop.toml", &scenario.replace("+90s", length).replace("rate = 2", "rate = 0.5"));
    shop.write("shop.yaml", manifest);
    let json = shop.folder.join("outcome.json");
    shop.prints("run", &["--json", &json.to_string_lossy()], &[]);
    Outcome::from_json(&std::fs::read_to_string(json).expect("a file")).expect("an outcome")
}

fn state(outcome: &Outcome, kind: StateKind) -> Option<&State> {
    outcome.states.iter().flatten().find(|state| state.kind == kind && state.subject == "web")
}

/// Returns the seconds from the start of the act until `web` has a ready pod again.
fn recovery(outcome: &Outcome) -> Option<f64> {
    let end = state(outcome, StateKind::NoReadyPod).expect("an outage").end?;
    Some(end - outcome.steps[0].decided_at())
}

fn assert_does_not_start(shop: &Shop, reason: &str) {
    let output = anatomy(&["run", &shop.file]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("the cluster does not start"), "{error}");
    assert!(error.contains(reason), "{error}");
}

fn reports_multi_attach(outcome: &Outcome) -> bool {
    let reason = "Multi-Attach error: the volume of claim files";
    let mut texts = outcome.timeline.iter().map(|entry| &entry.text);
    texts.any(|text| text.contains(reason) && text.ends_with("is attached to node-1"))
}

#[test]
#[ignore = "slow"]
fn replicas_on_two_nodes_cannot_share_a_volume() {
    let shop = Shop::with("two-writers", "");
    let manifest = deployment().replace("replicas: 1", "replicas: 2");
    shop.write("shop.yaml", &manifest);
    assert_does_not_start(&shop, "Volume is already used by pod(s) web-");
    for shared in [manifest.replace("Once", "Many"), manifest.replace("600m", "10m")] {
        shop.write("shop.yaml", &shared);
        shop.prints("run", &[], &["all objectives met"]);
    }
    shop.write("shop.yaml", &manifest.replace("600m", "10m").replace("Once", "OncePod"));
    assert_does_not_start(&shop, "ReadWriteOncePod");
}

#[test]
#[ignore = "slow"]
fn static_volume_is_exclusive_only_if_it_is_a_disk() {
    let driver = "{apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: files}, \
                  spec: {attachRequired: false}}";
    for (source, is_disk) in [
        ("csi: {driver: disks, volumeHandle: a}", true),
        ("csi: {driver: files, volumeHandle: a}", false),
        ("csi: {driver: efs.csi.aws.com, volumeHandle: a}", false),
        ("nfs: {server: a, path: /a}", false),
    ] {
        let manifest = format!(
            "{}---\n{driver}\n---\n{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: a}}, \
             spec: {{accessModes: [ReadWriteOnce], capacity: {{storage: 1Gi}}, {source}}}}}",
            deployment().replace("{accessModes", "{storageClassName: '', accessModes")
        );
        let outcome = run("static-volume", &manifest, "+30s", &step("+0s", DEPLOY));
        assert_eq!(reports_multi_attach(&outcome), is_disk, "{source}");
        assert_eq!(state(&outcome, StateKind::PodsDeleted).is_none(), is_disk, "{source}");
    }
}

#[test]
#[ignore = "slow"]
fn placeholder_class_is_a_disk_with_a_warning_until_it_says_what_it_is() {
    for (parameters, is_disk, is_assumed) in [
        ("", true, true),
        ("attachRequired: 'true'", true, false),
        ("attachRequired: 'false'", false, false),
    ] {
        let manifest = format!(
            "{}---\n{{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{name: own}}, \
             provisioner: mini-apiserver/simulated, parameters: {{{parameters}}}}}",
            deployment().replace("{accessModes", "{storageClassName: own, accessModes")
        );
        let outcome = run("own-class", &manifest, "+30s", &step("+0s", DEPLOY));
        assert_eq!(reports_multi_attach(&outcome), is_disk, "{parameters}");
        let shop = Shop::with("own-class", "");
        shop.write("shop.yaml", &manifest);
        let warnings =
            String::from_utf8_lossy(&anatomy(&["check", &shop.file]).stderr).into_owned();
        assert_eq!(warnings.contains("Multi-Attach"), is_assumed, "{warnings}");
    }
}

#[test]
#[ignore = "slow"]
fn rolling_update_to_another_node_waits_but_recreate_finishes() {
    let stuck = run("rolling-volume", &deployment(), "+1m", &step("+0s", DEPLOY));
    assert!(stuck.steps[0].why.contains("Multi-Attach error"), "{:?}", stuck.steps);
    assert_eq!(state(&stuck, StateKind::MountFailing).expect("a waiting pod").end, None);
    assert!(state(&stuck, StateKind::NoReadyPod).is_none());

    let recreate = deployment().replace("replicas: 1", "strategy: {type: Recreate}");
    let done = run("recreated-volume", &recreate, "+1m", &step("+0s", DEPLOY));
    assert!(recovery(&done).is_some_and(|seconds| seconds < 20.0), "{:?}", done.states);
}

#[test]
#[ignore = "slow"]
fn drain_moves_the_volume_after_its_pod_has_ended() {
    let hook = "image: web:1\n          lifecycle: {preStop: {sleep: {seconds: 20}}}";
    for manifest in [deployment(), stateful_set()] {
        let manifest = manifest.replace("image: web:1", hook);
        let outcome = run("drained-volume", &manifest, "+1m", &step("+0s", DRAIN));
        assert!(reports_multi_attach(&outcome), "{:?}", outcome.timeline);
        let seconds = recovery(&outcome).expect("a new pod");
        assert!((20.0..40.0).contains(&seconds), "{seconds}");
    }
}

#[test]
#[ignore = "slow"]
fn node_upgrade_lets_the_volume_detach_before_it_cuts_the_power() {
    // The kubelet reports every 10 s, so one of these drains ends more than 4 s before a report.
    for at in ["+0s", "+5s"] {
        let outcome =
            run("upgraded-volume", &deployment(), "+40s", &step(at, "action = 'upgrade-nodes'"));
        assert!(recovery(&outcome).is_some_and(|seconds| seconds < 25.0), "{:?}", outcome.states);
    }
}

/// As in digitalocean/csi-digitalocean#186.
#[test]
#[ignore = "slow"]
fn lost_node_keeps_the_volume_while_its_pod_is_terminating() {
    let outcome = run("lost-volume", &deployment(), "+10m", &step("+0s", POWER_OFF));
    assert_eq!(recovery(&outcome), None);
    let waiting = state(&outcome, StateKind::MountFailing).expect("a waiting pod");
    assert_eq!(
        waiting.detail,
        "Multi-Attach error: the volume of claim files is attached to node-1"
    );
    let mut states = outcome.states.iter().flatten();
    let lost = states.position(|state| state.kind == StateKind::NodeLost).expect("a lost node");
    assert_eq!(waiting.references, [Reference::State(lost)]);
}

#[test]
#[ignore = "slow"]
fn lost_node_releases_the_volume_when_it_returns_is_tainted_or_is_deleted() {
    let taint = "action = 'patch'\nobject = 'node/node-1'\n\
                 patch = 'spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}'";
    // For a deleted Node, the forced detach follows 40 s of quarantine and six minutes.
    for (manifest, action, length, expected) in [
        (deployment(), "action = 'power-on'\non = 'node-1'", "+3m", 120.0..150.0),
        (deployment(), taint, "+3m", 120.0..135.0),
        (stateful_set(), taint, "+3m", 120.0..135.0),
        (deployment(), "action = 'delete'\nobject = 'node/node-1'", "+10m", 520.0..535.0),
    ] {
        let steps = step("+0s", POWER_OFF) + &step("12:02", action);
        let seconds = recovery(&run("released-volume", &manifest, length, &steps));
        assert!(
            seconds.is_some_and(|seconds| expected.contains(&seconds)),
            "{action}: {seconds:?}"
        );
    }
}
