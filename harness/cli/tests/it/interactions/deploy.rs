//! `--fail-on worse` deploys the change, follows the ports of calls, and says what it has not tested.

use serde_json::{Value, json};

use super::application::deployment;
use super::worse::{application, compare};

const CONTAINER: &str = "/spec/template/spec/containers/0";

/// Returns web and api with their Services. web calls api at this address.
fn shop(address: &str) -> Vec<Value> {
    let mut objects = [deployment("web", 1), deployment("api", 1)].concat();
    objects[0].pointer_mut(CONTAINER).expect("web")["env"] =
        json!([{ "name": "API", "value": address }]);
    objects[3]["spec"]["ports"] = json!([{ "name": "queue", "port": 80, "targetPort": 8080 }, { "name": "admin", "port": 9090 }]);
    objects
}

fn words(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
#[ignore = "slow"]
fn service_that_selects_only_the_new_pods_fails_until_it_is_accepted() {
    let mut web = deployment("web", 2);
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "old" } });
    let shop = application(&[web.clone(), vec![secret]].concat(), &["web"]);
    web[0]["spec"]["template"]["metadata"]["labels"]["track"] = json!("stable");
    web[1]["spec"]["selector"]["track"] = json!("stable");
    shop.change(&web, &["web"]);
    let (page, result) = compare(&shop, "--junit junit.xml", 1);
    assert!(page.contains("shop: the deploy loses requests"), "{page}");
    assert_eq!(result["deploy"]["before"]["loss"], 0.0, "{page}");
    assert_eq!(result["workloads"][0]["verdict"], "deploy-worse", "{page}");
    assert!(shop.folder.read("junit.xml").contains(r#"failures="1""#));
    // The replay embeds the Secret of the earlier version.
    assert_eq!(shop.folder.read(".anatomy/interactions/shop/.gitignore"), "*\n");
    let replay = result["deploy"]["replay"].as_str().expect("a command");
    let run = shop.folder.output(replay.trim_start_matches("anatomy "), 0);
    assert!(!run.contains("all objectives met"), "{run}");

    let scenario = shop.folder.read("shop.toml");
    let accept = |limit: &str| {
        let table = format!(
            "[[accept]]\nexperiment = 'deploy'\nup-to = '{limit}'\nreason = 'Agreed with Sales'"
        );
        shop.folder.write("shop.toml", &format!("{scenario}{table}"));
    };
    accept("2s");
    assert!(words(&compare(&shop, "", 1).0).contains("does not cover the whole regression"));
    accept("30s");
    let (page, _) = compare(&shop, "--markdown comment.md", 0);
    assert!(page.contains("1 regression accepted") && page.contains(" 0 new runs"), "{page}");
    assert!(shop.folder.read("comment.md").contains("Accepted: Agreed with Sales"));
}

#[test]
#[ignore = "slow"]
fn immutable_fields_fail_but_what_kubectl_accepts_does_not() {
    let mut objects = deployment("web", 1);
    objects[0]["spec"]["template"]["metadata"]["labels"]["tier"] = json!("front");
    objects.extend(deployment("batch", 1));
    objects.push(json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "files" },
        "spec": { "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } },
    }));
    let container =
        json!({ "name": "a", "image": "migrate:1", "env": [{ "name": "KEY", "value": "hush" }] });
    objects.push(json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": { "name": "migrate" },
        "spec": { "template": { "spec": { "restartPolicy": "Never", "containers": [container] } } },
    }));
    let shop = application(&objects, &["web"]);
    objects[5].pointer_mut(CONTAINER).expect("migrate")["image"] = json!("migrate:2");
    objects[0]["spec"]["selector"]["matchLabels"]["tier"] = json!("front");
    objects[2]["spec"]["strategy"] = json!({ "type": "Recreate" });
    objects[3]["spec"]["clusterIP"] = json!("None");
    objects[4]["spec"]["resources"]["requests"]["storage"] = json!("2Gi");
    // The report quotes the first rejection.
    objects.rotate_right(1);
    shop.change(&objects, &["web"]);
    let (page, result) = compare(&shop, "", 1);
    assert!(!page.contains("hush") && !result.to_string().contains("hush"), "{page}");
    assert_eq!(
        result["deploy"]["after"]["rejected"],
        json!(["job/migrate", "deployment/web", "service/batch"]),
        "{page}"
    );
    assert!(words(&page).contains("field is immutable"), "{page}");
    assert_eq!(page.matches("to accept").count(), 3, "{page}");
    let workloads = result["workloads"].as_array().expect("a list").iter();
    let changes = workloads.flat_map(|it| it["changes"].as_array().expect("a list"));
    let mut of_rejected = changes.filter(|it| it["object"] == "deployment/web").peekable();
    assert!(of_rejected.peek().is_some(), "{result}");
    assert!(of_rejected.all(|it| it["untested"].is_null()), "{result}");
}

#[test]
#[ignore = "slow"]
fn accepting_a_rejected_object_does_not_accept_its_outage() {
    let mut web = deployment("web", 1);
    let shop = application(&web, &["web"]);
    web[0]["spec"]["template"]["metadata"]["labels"]["track"] = json!("stable");
    web[0]["spec"]["selector"]["matchLabels"]["track"] = json!("stable");
    web[1]["spec"]["selector"]["track"] = json!("stable");
    shop.change(&web, &["web"]);
    let table = "[[accept]]\nexperiment = 'deploy'\nrejected = 'deployment/web'\nreason = 'Known'";
    shop.folder.write("shop.toml", &(shop.folder.read("shop.toml") + table));
    let page = words(&compare(&shop, "", 1).0);
    assert!(page.contains("s lost; the service never came back"), "{page}");
    assert!(page.contains("does not cover the whole regression"), "{page}");
}

#[test]
fn invalid_secret_is_reported_without_its_values() {
    let shop = application(&deployment("web", 1), &["web"]);
    for (field, value) in [("data", json!("hush!4711")), ("stringData", json!(4711))] {
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "keys" }, field: { "a": value } });
        shop.change(&[deployment("web", 1), vec![secret]].concat(), &["web"]);
        let page = shop.folder.output("check shop.toml", 2);
        assert!(
            page.contains(&format!("secret/keys: {field}.a")) && !page.contains("4711"),
            "{page}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn wrong_port_fails_without_any_fault() {
    let policy = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": { "name": "api" },
        "spec": { "podSelector": { "matchLabels": { "app": "api" } }, "ingress": [{ "ports": [{ "port": 9090 }] }] },
    });
    let mut renumbered = shop("http://api:80");
    renumbered[3]["spec"]["ports"][0]["port"] = json!(8080);
    let application = application(&shop("http://api:80"), &["web", "api"]);
    for (objects, expected) in [
        (renumbered, "spec.ports[0].port: 80 → 8080"),
        (shop("http://api.shop.svc:81"), "env[0]: API changed"),
        ([shop("http://api:80"), vec![policy]].concat(), "networkpolicy/api: added"),
    ] {
        application.change(&objects, &["web", "api"]);
        let page = words(&compare(&application, "", 1).0);
        assert!(
            page.contains("this pull request does not start") && page.contains(expected),
            "{page}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn old_pods_keep_calling_the_old_port_during_the_deploy() {
    let application = application(&shop("http://api"), &["web", "api"]);
    let mut moved = shop("http://api:81");
    moved[3]["spec"]["ports"][0]["port"] = json!(81);
    application.change(&moved, &["web", "api"]);
    let (page, result) = compare(&application, "", 1);
    assert_eq!(result["deploy"]["is_worse"], true, "{page}");
    assert_eq!(result["deploy"]["after"]["stays_down"], false, "{page}");
    assert!(words(&page).contains("calls to api go to a closed port"), "{page}");
}

#[test]
#[ignore = "slow"]
fn untested_changes_are_in_every_report_and_never_ok() {
    let mut web = deployment("web", 1);
    web[0].pointer_mut(CONTAINER).expect("web")["resources"] =
        json!({ "requests": { "memory": "8Mi" }, "limits": { "memory": "1Gi" } });
    let shop = application(&web, &["web"]);
    web[0].pointer_mut(CONTAINER).expect("web")["resources"]["limits"]["memory"] = json!("8Mi");
    web.push(json!({
        "apiVersion": "security.istio.io/v1", "kind": "AuthorizationPolicy", "metadata": { "name": "nothing" }, "spec": {},
    }));
    shop.change(&web, &["web"]);
    let (page, result) = compare(&shop, "--junit junit.xml --markdown comment.md", 0);
    assert_eq!(result["workloads"][0]["verdict"], "untested");
    assert_eq!(result["workloads"][0]["experiments"], json!([]), "no run could differ");
    let junit = shop.folder.read("junit.xml");
    assert!(junit.contains(r#"skipped="1""#), "{junit}");
    for report in [page, junit, shop.folder.read("comment.md")].map(|report| words(&report)) {
        for expected in [
            "nothing that changed was tested",
            "limits.memory: 1Gi → 8Mi",
            "authorizationpolicy/nothing: added",
        ] {
            assert!(report.contains(expected), "{expected}: {report}");
        }
    }

    // With a memory usage, the limit is tested.
    shop.folder.write(
        "shop.toml",
        &(shop.folder.read("shop.toml") + "service = [{ name = 'web', memory = '100Mi' }]"),
    );
    assert!(compare(&shop, "", 1).0.contains("this pull request does not start"));
}

#[test]
fn change_that_cannot_start_is_a_finding_with_a_comment() {
    let webhook = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": { "name": "injector" },
        "webhooks": [{
            "name": "inject.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": { "service": { "name": "injector", "namespace": "shop" } },
            "rules": [{ "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"] }],
        }],
    });
    let mut objects = shop("http://api");
    objects[2].pointer_mut(CONTAINER).expect("api")["ports"] = json!([{ "containerPort": 8080 }]);
    let application = application(&objects, &["web", "api"]);
    let [mut moved_target, mut moved_probe] = [objects.clone(), objects.clone()];
    moved_target[3]["spec"]["ports"][0]["targetPort"] = json!(8081);
    moved_probe[2].pointer_mut(CONTAINER).expect("api")["readinessProbe"]["tcpSocket"]["port"] =
        json!(8082);
    for (changed, reason) in [
        (objects[..2].to_vec(), "api"),
        (objects[..3].to_vec(), "api"),
        (moved_target, "uses port 8081"),
        (moved_probe, "uses port 8082"),
        ([objects.clone(), vec![webhook]].concat(), "blocks all new pods"),
    ] {
        application.change(&changed, &["web", "api"]);
        let (page, result) = compare(&application, "--markdown comment.md", 1);
        assert!(result["broken"].as_str().expect(&page).contains(reason), "{page}");
        let comment = application.folder.read("comment.md");
        assert!(comment.contains("this pull request does not start"), "{comment}");
    }
}

/// Replaces one ConfigMap by another, under a service that cannot start with a bad one. Returns the comment.
fn replace_route(before: &str, after: &str, status: i32) -> String {
    let with_route = |name: &str| {
        let route =
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name } });
        [deployment("web", 1), vec![route]].concat()
    };
    let needs = "service = [{ name = 'web', start-parses = 'configmaps', start-accepts = \"!it.metadata.name.startsWith('bad')\" }]";
    let application = application(&with_route(before), &["web"]);
    application.change(&with_route(after), &["web"]);
    application.folder.write("shop.toml", &(application.folder.read("shop.toml") + needs));
    compare(&application, "--markdown comment.md", status);
    application.folder.read("comment.md").replace('\\', "")
}

#[test]
#[ignore = "slow"]
fn object_that_only_new_pods_cannot_parse_fails() {
    let comment = replace_route("good-route", "bad-route", 1);
    assert!(comment.contains("cannot parse configmap/bad-route"), "{comment}");
}

#[test]
#[ignore = "slow"]
fn restart_hazard_fails_only_if_it_is_new() {
    let comment = replace_route("old-route", "good-route", 0);
    assert!(!comment.contains("come back"), "{comment}");
    let comment = replace_route("bad-old-route", "bad-route", 0);
    assert!(comment.contains("neither version would come back"), "{comment}");
}
