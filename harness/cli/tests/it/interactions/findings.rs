//! Blocked operations are findings, and fixes hold when they are applied.

use std::process::Command;

use serde_json::{Value, json};

use super::application::{Application, budget, deployment};
use crate::small::parse;

const SEARCH: &str = "interactions shop.toml --budget 0 --gap 5s --window 25s --jobs 1";
const CONTAINER: &str = "/spec/template/spec/containers/0";

/// Searches with one fresh seed, and returns the output and the result, which stays in `file`.
fn search(shop: &Application, options: &str, file: &str, status: i32) -> (String, Value) {
    let page = shop.folder.output(&format!("{SEARCH} --confirm 1 {options} --json={file}"), status);
    (page, parse(&shop.folder.read(file)))
}

fn container(objects: &mut [Value]) -> &mut Value {
    objects[0].pointer_mut(CONTAINER).expect("a container")
}

/// Returns a workload whose only pod is away for 20 s during a rollout.
fn recreated(name: &str) -> Vec<Value> {
    let mut objects = deployment(name, 1);
    objects[0]["spec"]["strategy"] = json!({ "type": "Recreate" });
    container(&mut objects)["readinessProbe"]["initialDelaySeconds"] = json!(20);
    objects
}

fn edits(weakness: &Value) -> Vec<String> {
    let edits = weakness["fix"]["edits"].as_array().expect("a list").iter();
    edits.map(|edit| format!("{} {}", edit["service"], edit["remedy"]).replace('"', "")).collect()
}

#[test]
#[ignore = "slow"]
fn blocked_drain_is_one_finding_with_its_reason_until_it_is_fixed() {
    let web = deployment("web", 2);
    let shop = Application::new(&web, &["web"]);
    shop.folder.write("before.yaml", &shop.folder.read("shop.yaml"));
    shop.change(&[web.clone(), vec![budget("web", 2)]].concat(), &["web"]);
    let options = "--only drain,node-upgrade --against before.yaml --fail-on any";
    let (page, found) = search(&shop, options, "blocked", 1);
    assert!(page.contains("1  [new] drain of the node that runs web\n"), "{page}");
    assert!(found["weaknesses"][0]["blocked"].to_string().contains("disruption budget"), "{page}");
    assert_eq!(found["weaknesses"][0]["similar"], json!(["drain:node-2", "node-upgrade"]));

    let check = "--only cordon --against blocked --fail-on any";
    assert_eq!(search(&shop, check, "same", 1).1["rechecked"][0]["status"], "still-failing");
    shop.change(&[web, vec![budget("web", 1)]].concat(), &["web"]);
    assert_eq!(search(&shop, check, "fixed", 0).1["rechecked"][0]["status"], "fixed");
}

#[test]
#[ignore = "slow"]
fn stuck_rollout_is_a_finding_with_its_reason() {
    let mut web = deployment("web", 2);
    let term = json!({ "labelSelector": web[0]["spec"]["selector"], "topologyKey": "kubernetes.io/hostname" });
    web[0]["spec"]["template"]["spec"]["affinity"] =
        json!({ "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": [term] } });
    let (page, found) =
        search(&Application::new(&web, &["web"]), "--only rollout --fail-on any", "found", 1);
    assert!(page.contains("never finishes"), "{page}");
    assert!(found["weaknesses"][0]["blocked"].to_string().contains("anti-affinity"), "{page}");
}

#[test]
#[ignore = "slow"]
fn order_of_objects_does_not_change_a_search() {
    let mut objects = [deployment("web", 1), deployment("docs", 1), deployment("api", 1)].concat();
    let shop = Application::new(&objects, &["web", "api"]);
    let options = "--only drain --no-fixes --min-excess 3s";
    let (_, first) = search(&shop, options, "first", 0);
    objects.rotate_left(3);
    shop.change(&objects, &["web", "api"]);
    let (_, second) = search(&shop, options, "second", 0);
    assert!(first["weaknesses"][0].is_object());
    assert_eq!(first["weaknesses"], second["weaknesses"]);
}

#[test]
#[ignore = "slow"]
fn fixes_apply_in_an_overlay_and_the_check_measures_what_they_promise() {
    let shop = Application::new(&recreated("api"), &["prod-api"]);
    let folder = &shop.folder;
    std::fs::create_dir(folder.path("base")).expect("a directory");
    folder.write("base/api.yaml", &folder.read("shop.yaml"));
    folder.write("base/kustomization.yaml", "resources: [api.yaml]\n");
    render_overlay(&shop, "");
    let (page, found) = search(&shop, "--only rollout,drain", "found", 0);
    assert!(page.contains("all together  1: fixed"), "{page}");
    let directory = found["all_fixes"].as_str().expect("a directory");

    render_overlay(&shop, directory);
    let (_, checked) = search(&shop, "--only cordon --against found --fail-on any", "checked", 0);
    assert_eq!(checked["rechecked"].as_array().map(Vec::len), Some(2));
    assert_eq!(checked["rechecked"], found["combination"]["findings"]);
}

/// Renders `base` with a namespace, a name prefix and these components into `shop.yaml`.
fn render_overlay(shop: &Application, components: &str) {
    let overlay = format!(
        "namespace: shop\nnamePrefix: prod-\nresources: [base]\ncomponents: [{components}]\n"
    );
    shop.folder.write("kustomization.yaml", &overlay);
    let mut kubectl = Command::new("kubectl");
    let output =
        kubectl.arg("kustomize").current_dir(shop.folder.path("")).output().expect("kubectl");
    assert!(output.status.success(), "{output:?}");
    shop.folder.write("shop.yaml", &String::from_utf8_lossy(&output.stdout));
}

#[test]
#[ignore = "slow"]
fn edit_is_judged_on_all_seeds() {
    let mut web = deployment("web", 1);
    let mut db = deployment("db", 1);
    db[0]["kind"] = json!("StatefulSet");
    for objects in [&mut web, &mut db] {
        container(objects)["lifecycle"].take();
    }
    container(&mut web)["readinessProbe"]["initialDelaySeconds"] = json!(15);
    container(&mut db)["readinessProbe"]["initialDelaySeconds"] = json!(4);
    let shop = Application::new(&[web, db].concat(), &["web", "db"]);
    shop.folder.output(&format!("{SEARCH} --only drain --top 1 --confirm 2 --json=found"), 0);
    let weakness = &parse(&shop.folder.read("found"))["weaknesses"][0];
    assert_eq!(edits(weakness), ["web replica"], "{weakness:#}");
    assert_eq!(weakness["fix"]["tried"][0]["loss"], weakness["fix"]["loss"]);
}

#[test]
#[ignore = "slow"]
fn database_without_a_disk_gets_a_warning_and_no_edit() {
    let mut db = deployment("db", 1);
    db[0]["spec"]["template"]["spec"]["volumes"] = json!([{ "name": "data", "emptyDir": {} }]);
    let mounts = json!([{ "name": "data", "mountPath": "/var/lib/postgresql/data" }]);
    *container(&mut db) = json!({ "name": "db", "image": "postgres:17", "volumeMounts": mounts });
    container(&mut db)["readinessProbe"] =
        json!({ "tcpSocket": { "port": 8080 }, "initialDelaySeconds": 5 });
    let shop = Application::new(&db, &["db"]);
    let (page, found) = search(&shop, "--only drain --min-excess 1s", "found", 0);
    let fix = &found["weaknesses"][0]["fix"];
    assert_eq!(fix["verdict"], "none", "{page}");
    assert_eq!(fix["tried"], json!([]));
    assert!(page.contains("   warning  db keeps its data in the emptyDir `data`"), "{page}");
}

#[test]
#[ignore = "slow"]
fn probe_is_a_fix_if_the_service_targets_a_sidecar() {
    let mut api = deployment("api", 1);
    let proxy = json!({ "name": "proxy", "image": "proxy:1", "ports": [{ "name": "http", "containerPort": 8080 }] });
    api[0]["spec"]["template"]["spec"]["containers"] =
        json!([{ "name": "api", "image": "api:1" }, proxy]);
    api[1]["spec"]["ports"][0]["targetPort"] = json!("http");
    let shop = Application::new(&api, &["api"]);
    let slow = "service = [{ name = 'api', start-time = '20s' }]\n";
    shop.folder.write("shop.toml", &(shop.folder.read("shop.toml") + slow));
    assert_eq!(
        edits(&search(&shop, "--only rollout", "found", 0).1["weaknesses"][0]),
        ["api readiness-probe"]
    );
}

#[test]
#[ignore = "slow"]
fn saved_objects_keep_a_control_character_escaped() {
    let mut api = recreated("api");
    api[0]["metadata"]["annotations"] = json!({ "keys": "a?b" });
    let shop = Application::new(&api, &["api"]);
    super::replace(&shop.folder, "shop.yaml", "?", r"\u007f");
    let (_, found) = search(&shop, "--only rollout", "found", 0);
    let directory = found["all_fixes"].as_str().expect("a directory");
    assert!(shop.folder.read(&format!("{directory}/objects.yaml")).contains(r#"keys: "a\u007fb""#));
}

#[test]
#[ignore = "slow"]
fn full_disk_hides_neither_the_findings_nor_the_other_outputs() {
    let shop = Application::new(&recreated("api"), &["api"]);
    for outputs in ["--junit /dev/full --html page", "--html /dev/full --junit page"] {
        let (page, found) =
            search(&shop, &format!("--only rollout --no-fixes {outputs}"), "found", 2);
        assert!(page.contains("1  rollout:api") && page.contains("/dev/full"), "{page}");
        assert_eq!(found["weaknesses"][0]["title"], "rollout:api");
        assert!(shop.folder.read("page").contains("rollout:api"));
        for name in ["found", "page"] {
            std::fs::remove_file(shop.folder.path(name)).expect(name);
        }
    }
}
