//! Scenarios with manifests.

mod import;
mod releases;
mod volumes;

use test_support::requires;

use super::program::{anatomy, assert_rejected};
use super::real_programs::can_run;
use super::shop::{MANIFEST, Shop, prints, step};

fn apply(manifest: &str) -> String {
    step("+0s", &format!("action = 'apply'\nmanifest = \"\"\"\n{manifest}\n\"\"\""))
}

#[test]
#[ignore = "slow"]
fn liveness_probe_fails_with_a_dependency_that_requests_do_not_need() {
    let service = "service = [{ name = 'web', optional-calls = ['cart'], liveness-calls = '{asks}' }]\n\
                   factor = [{ name = 'asks', kind = 'environment', levels = ['cart', 'none'] }]\n";
    let delete = step("+0s", "action = 'delete'\nobject = 'deployment/cart'");
    let shop = Shop::with("liveness", &format!("{service}{delete}"));
    shop.prints("run", &[], &["is killed: its liveness probe fails"]);
    shop.prints("run", &["--set", "asks=none"], &["all objectives met"]);
}

#[test]
fn custom_resource_may_have_empty_keys() {
    let definition = apply(
        "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: farms.example.com},\n\
         spec: {group: example.com, scope: Namespaced, names: {kind: Farm, plural: farms}, versions: [{name: v1,\n\
         served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: string}}}}}]}}",
    );
    let farm = apply("apiVersion: example.com/v1\nkind: Farm\nmetadata: {name: one}\nspec:");
    let delete = step("+20s", "action = 'delete'\nobject = 'farm/one'");
    let shop = Shop::with("empty-keys", &(definition + &farm + &delete));
    let text = shop.prints("run", &[], &["all objectives met"]);
    assert!(!text.contains("no such object") && !text.contains("is invalid"), "{text}");
}

#[test]
fn step_can_empty_a_map_of_a_custom_resource() {
    let definition = apply(
        "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: farms.example.com},\n\
         spec: {group: example.com, scope: Namespaced, names: {kind: Farm, plural: farms}, versions: [{name: v1,\n\
         served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object,\n\
         properties: {pens: {type: object, additionalProperties: {type: string}}}}}}}}]}}",
    );
    let farms = [(10, "{a: b}"), (20, "{}"), (30, "{a: b}"), (40, "null")].map(|(second, pens)| {
        let head = "apiVersion: example.com/v1, kind: Farm, metadata: {name: one}";
        let action = format!("action = 'apply'\nmanifest = '{{{head}, spec: {{pens: {pens}}}}}'");
        step(&format!("12:00:{second}"), &action)
    });
    let shop = Shop::with("emptied-map", &(definition + &farms.concat()));
    let text = shop.prints("run", &[], &["all objectives met"]);
    assert!(!text.contains("no effect") && !text.contains("is invalid"), "{text}");
}

#[test]
fn disruption_budget_holds_a_drain() {
    let budget = apply(
        "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web},\n\
         spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}}",
    );
    let drain = step("+10s", "action = 'drain'\non = 'all nodes'");
    let shop = Shop::with("budget", &(budget + &drain));
    shop.prints(
        "run",
        &[],
        &["all objectives met", "drain by team", "was the disruption budget web"],
    );
    shop.prints("run", &["--set", "step.1=off"], &["alert fires"]);
}

#[test]
fn autoscaler_follows_the_cost_of_requests_and_affinity_limits_it() {
    let autoscaler = apply(
        "{apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {name: web},\n\
         spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}",
    );
    let service = "service = [{ name = 'web', cpu-per-request = '150ms' }]\n";
    let shop = Shop::with("autoscaler", &format!("{service}{autoscaler}"));
    shop.prints("run", &[], &["scales web from 2 to 3 pods", "didn't match pod anti-affinity"]);
}

#[test]
fn pods_of_a_higher_priority_take_the_room() {
    let agent = apply(
        "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 9}\n---\n\
         {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}, spec: {\n\
         selector: {matchLabels: {app: agent}}, template: {metadata: {labels: {app: agent}}, spec: {\n\
         priorityClassName: high, containers: [{name: a, image: a, resources: {requests: {cpu: 1}}}]}}}}",
    );
    Shop::with("priority", &agent).prints("run", &[], &["is preempted by", "alert fires"]);
}

#[test]
fn mistake_in_a_manifest_has_its_file_and_line() {
    let shop = Shop::with("mistake", "");
    shop.write("shop.yaml", &MANIFEST.replace("replicas: 2", "replicas: two"));
    assert_rejected(&["check", &shop.file], &["shop.yaml, line 5", "replicas"]);
    shop.write("shop.yaml", &MANIFEST.replace("cpu: 500m", "cpu: 5MB"));
    assert_rejected(
        &["check", &shop.file],
        &["line 17", "containers[0].resources.limits.cpu is \"5MB\""],
    );
    shop.write("shop.yaml", &MANIFEST.replace("periodSeconds: 5", "periodSeconds: 5s"));
    assert_rejected(&["check", &shop.file], &["line 18"]);
}

#[test]
#[ignore = "slow"]
fn port_that_a_step_brings_and_no_container_declares_is_closed() {
    let patch = |object: &str, path: &str| {
        let patch = format!("[{{op: add, path: {path}, value: 9090}}]");
        step("+0s", &format!("action = 'patch'\nobject = '{object}'\npatch = '{patch}'"))
    };
    let steps = patch("service/web", "/spec/ports/0/targetPort")
        + &patch("deployment/web", "/spec/template/spec/containers/0/livenessProbe/httpGet/port");
    let shop = Shop::with("ports", &steps);
    // The first manifest uses the port 80 without declaring it, and the new pod needs no free node.
    let manifest =
        MANIFEST.replace("image: web:1", "image: web:1\n          ports: [{containerPort: 81}]");
    shop.write("shop.yaml", &manifest.replace("replicas: 2", "replicas: 1"));
    shop.prints(
        "run",
        &["--set", "step.2=off"],
        &["its pods do not listen on the targetPort 9090"],
    );
    shop.prints("run", &["--set", "step.1=off"], &["probe fails: port 9090: connection refused"]);
    shop.prints("run", &["--set", "step.1=off", "--set", "step.2=off"], &["all objectives met"]);
}

#[test]
fn check_warns_of_keys_and_references_that_cannot_act() {
    let more = "service = [{ name = 'cart', retries = 2 }, { name = 'web', readiness-calls = ['cart'] }]\n\
                [[rule]]\nwhen = 'true'\nfor = '2m'\naction = 'delete'\nobject = 'deploy/carts'\n";
    let objects = "---\n{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {selector: {a: b}, ports: [{port: 1}]}}\n\
                   ---\n{apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {name: b},\n\
                   spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: c}}}\n";
    let warnings =
        |shop: &Shop| String::from_utf8_lossy(&anatomy(&["check", &shop.file]).stderr).into_owned();
    let shop = Shop::with("warnings", more);
    let manifest = MANIFEST.replace("port: 80}, period", "port: htp}, period");
    let manifest =
        manifest.replace("image: web:1", "image: web:1\n          ports: [{containerPort: 81}]");
    shop.write("shop.yaml", &(manifest + objects));
    let found = warnings(&shop);
    let expected = [
        "line 10: `retries` has no effect: cart calls no other service",
        "line 10: `readiness-calls` has no effect: web has no HTTP, gRPC or exec readiness probe",
        "line 13: `for` is never reached",
        "line 15: `object` selects nothing: no manifest has the Deployment `carts`; did you mean `cart`?",
        "deployment/web does not declare the port 80 of service/web",
        "deployment/web has no port named `htp`",
        "service/a selects no pod",
        "horizontalpodautoscaler/b has no effect",
    ];
    assert!(expected.iter().all(|it| found.contains(it)) && found.lines().count() == 8, "{found}");

    assert_eq!(warnings(&Shop::with("no-warning", "")), "");
    let shop = Shop::with("images", "image = [{ name = 'wep', command = './none' }]");
    assert_rejected(
        &["check", &shop.file],
        &["[[image]] `wep` has no effect", "cannot start `./none`"],
    );
}

#[test]
fn restarts_in_the_warm_up_are_shown() {
    let services = "service = [{ name = 'web', leak-per-request = '1Mi' }]";
    let shop = Shop::with("warm-up", services);
    shop.write("shop.yaml", &MANIFEST.replace("cpu: 500m", "cpu: 500m, memory: 8Mi"));
    shop.prints("run", &[], &[" in the warm-up)"]);
}

#[test]
#[ignore = "slow"]
fn stored_runs_belong_to_the_content_of_the_manifests() {
    let shop = Shop::with("identity", "");
    let out = shop.folder.join("runs.jsonl").to_string_lossy().into_owned();
    let has_stale_runs = || {
        let output = anatomy(&["sweep", &shop.file, "--seeds", "0..1", "--out", &out]);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).contains("from a different scenario")
    };
    assert_eq!([has_stale_runs(), has_stale_runs()], [false, false]);
    shop.write("shop.yaml", &MANIFEST.replace("replicas: 2", "replicas: 1"));
    assert!(has_stale_runs());
}

#[test]
#[ignore = "slow"]
fn new_writes_a_scenario_that_runs_at_once() {
    let shop = Shop::with("new", "");
    let variable = "image: web:1\n          env: [{name: CART, value: 'http://cart.shop:80'}]";
    shop.write("shop.yaml", &MANIFEST.replace("image: web:1", variable));
    let (folder, file) = (shop.folder.to_string_lossy(), shop.file.replace(".toml", "-2.toml"));
    prints(&["new", &file, "--from-manifests", &folder], &[]);
    let text = std::fs::read_to_string(&file).expect("the scenario");
    assert!(text.contains("path = [\"web\"]") && text.contains("calls = [\"cart\"]"), "{text}");
    prints(&["run", &file], &["all objectives met"]);
}

#[test]
#[ignore = "slow"]
fn real_program_of_an_image_causes_an_outage() {
    if !requires("kubectl") || !can_run() {
        return;
    }
    let image = "image = [{ name = 'kubectl', command = 'kubectl' }]\n";
    let job = apply(
        "{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: job},\n\
         roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin},\n\
         subjects: [{kind: ServiceAccount, name: default, namespace: shop}]}\n---\n\
         {apiVersion: v1, kind: Pod, metadata: {name: job}, spec: {restartPolicy: Never,\n\
         containers: [{name: a, image: kubectl, args: [delete, deployment, web]}]}}",
    );
    let shop = Shop::with("image", &format!("{image}{job}"));
    let [first, second] =
        [(); 2].map(|()| shop.prints("run", &[], &["alert fires", "job deletes deployment/web"]));
    assert_eq!(first.rsplit_once("--digest").unzip().1, second.rsplit_once("--digest").unzip().1);
}

#[test]
fn steps_change_the_workloads_of_manifests() {
    let steps = [
        "action = 'deploy'\nservice = 'cart'\nversion = '2'",
        "action = 'rollback'\nservice = 'cart'",
        "action = 'patch'\nobject = 'deploy/cart'\npatch = '[{op: replace, path: /spec/replicas, value: 2}]'",
        "action = 'delete'\nmanifest = '{apiVersion: v1, kind: Service, metadata: {name: web}}'",
    ];
    let steps = steps.iter().enumerate().map(|(n, action)| step(&format!("+{n}0s"), action));
    let rule = "[[rule]]\naction = 'heal'\n\
                when = \"objects.pods.filter(p, p.spec.containers[0].image == 'cart:1').size() == 2\"\n";
    let shop = Shop::with("steps", &(steps.collect::<String>() + rule));
    let page = shop.prints(
        "run",
        &[],
        &["heal by rule at 12:00:2", "deletes service/web", "it has no Service"],
    );
    assert!(!page.contains("by team at"), "{page}");
}

#[test]
fn cluster_has_the_database_only_if_a_service_books() {
    for books in [false, true] {
        let shop = Shop::with("books", &format!("service = [{{ name = 'web', books = {books} }}]"));
        let outcome = shop.prints("run", &["--json", "-"], &[]);
        let outcome: serde_json::Value = serde_json::from_str(&outcome).expect("an outcome");
        let machines = outcome["machines"].to_string();
        assert_eq!(machines.contains("\"database\""), books, "{machines}");
        assert!(!machines.contains("card"), "{machines}");
        assert_eq!(outcome["severity"], "ok");
    }
}
