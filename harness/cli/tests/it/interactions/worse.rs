//! `--fail-on worse`: regressions fail, and changes that mean nothing do not.

use harness_env::Rng;
use serde_json::{Value, json};

use super::application::{Application, budget, deployment};
use crate::small::parse;

const CHECK: &str =
    "interactions shop.toml --fail-on worse --window 30s --confirm 1 --jobs 1 --json=result";

/// Compares an application with `before.yaml`, and returns the output and the result.
pub fn compare(application: &Application, options: &str, status: i32) -> (String, Value) {
    let line = format!("{CHECK} --against before.yaml {options}");
    let page = application.folder.output(line.trim_end(), status);
    (page, parse(&application.folder.read("result")))
}

/// Returns an application whose manifests are also the earlier ones.
pub fn application(objects: &[Value], path: &[&str]) -> Application {
    let application = Application::new(objects, path);
    application.folder.write("before.yaml", &application.folder.read("shop.yaml"));
    application
}

/// Returns the operations that are worse, as `WORKLOAD OPERATION`.
fn regressions(result: &Value) -> Vec<String> {
    let mut all = Vec::new();
    for workload in result["workloads"].as_array().expect("a list") {
        for experiment in workload["experiments"].as_array().expect("a list") {
            if experiment["is_worse"] == true {
                all.push(
                    format!("{} {}", workload["name"], experiment["operation"]).replace('"', ""),
                );
            }
        }
    }
    all
}

#[test]
#[ignore = "slow"]
fn fewer_replicas_fail_with_the_field_in_every_report() {
    let mut batch = deployment("batch", 1);
    batch[0]["spec"]["template"]["spec"]["containers"][0]["image"] = json!("postgres:17");
    let shop = application(&[deployment("web", 3), batch.clone()].concat(), &["web"]);
    // Neither the new name nor --only may hide it.
    shop.change(&[deployment("front", 1), batch].concat(), &["front"]);
    let (page, result) = compare(&shop, "--only cordon --junit junit.xml --markdown comment.md", 1);
    assert!(regressions(&result).contains(&"front power-off".to_owned()), "{page}");
    assert_eq!(result["workloads"][0]["renamed_from"], "web");
    assert_eq!(result["workloads"][0]["shares_node"], false);
    assert_eq!(result["workloads"][1]["verdict"], "unreached");
    let junit = shop.folder.read("junit.xml");
    assert!(junit.contains(r#"tests="4" skipped="2" failures="1" errors="0""#), "{junit}");
    let markdown = shop.folder.read("comment.md");
    assert!(
        markdown.contains(r"| batch | \- | \- | \- | \- | unchecked: not called |"),
        "{markdown}"
    );
    for report in [&page, &junit, &markdown] {
        assert!(report.contains("deployment/front spec.replicas: 3 → 1 (shop.yaml:1)"), "{report}");
        assert!(report.contains("has no persistent volume for its data"), "{report}");
    }
    assert!(markdown.contains("- **worst run**: node lost: "), "{markdown}");
    assert!(markdown.contains("- **replay**: `anatomy run "), "{markdown}");
    let replay = result["workloads"][0]["experiments"][3]["replay"].as_str().expect("a command");
    shop.folder.output(&format!("{} --json run", replay.trim_start_matches("anatomy ")), 0);
    assert_ne!(parse(&shop.folder.read("run"))["severity"], "ok");

    shop.folder.output(&format!("{CHECK} --against missing.yaml --markdown comment.md"), 2);
    let comment = shop.folder.read("comment.md");
    assert!(comment.contains("did not complete") && comment.contains("missing.yaml"), "{comment}");
    for text in ["", "# nothing\n", "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"] {
        shop.folder.write("empty.yaml", text);
        let error = shop.folder.output(&format!("{CHECK} --against empty.yaml"), 2);
        assert!(error.contains("have no workloads"), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn shuffled_renamed_and_labelled_objects_pass() {
    let mut api = deployment("api", 1);
    api[0]["kind"] = json!("StatefulSet");
    let shop = application(&[deployment("web", 2), api.clone()].concat(), &["web", "api"]);
    for (seed, name) in ["a-front", "z-front"].into_iter().enumerate() {
        let mut objects = [deployment(name, 2), api.clone(), deployment("docs", 2)].concat();
        for object in &mut objects {
            object["metadata"]["labels"]["team"] = json!("shop");
            if let Some(template) = object.pointer_mut("/spec/template") {
                template["metadata"]["labels"]["team"] = json!("shop");
            }
        }
        Rng::from_key(seed as u64).shuffle(&mut objects);
        shop.change(&objects, &[name, "api"]);
        let (page, result) = compare(&shop, &format!("--seed {seed}"), 0);
        assert!(page.contains("nothing is worse in 2 compared workloads"), "{page}");
        assert_eq!(result["workloads"][2]["verdict"], "new");
    }
}

#[test]
#[ignore = "slow"]
fn wait_for_a_volume_does_not_magnify_a_small_change() {
    let with_pre_stop = |seconds: u32| {
        let mut web = deployment("web", 1);
        web[0]["spec"]["strategy"] = json!({ "type": "Recreate" });
        let pod = &mut web[0]["spec"]["template"]["spec"];
        pod["volumes"] =
            json!([{ "name": "files", "persistentVolumeClaim": { "claimName": "files" } }]);
        pod["containers"][0]["volumeMounts"] = json!([{ "name": "files", "mountPath": "/files" }]);
        pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"] = json!(seconds);
        web.push(json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "files" },
            "spec": { "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } },
        }));
        web
    };
    // With one start time for all seeds, the longer hook misses a status report, and a drain loses 9 s more.
    let shop = application(&with_pre_stop(3), &["web"]);
    shop.change(&with_pre_stop(5), &["web"]);
    compare(&shop, "", 0);
}

#[test]
#[ignore = "slow"]
fn operations_that_no_longer_finish_fail_with_their_reasons() {
    let web = deployment("web", 2);
    let shop = application(&web, &["web"]);
    let quota = json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": { "name": "pods" },
        "spec": { "hard": { "pods": "2" } },
    });
    shop.change(&[web, vec![budget("web", 2), quota]].concat(), &["web"]);
    let (page, result) = compare(&shop, "", 1);
    assert_eq!(regressions(&result), ["web rollout", "web drain"], "{page}");
    let reason =
        |n: usize| result["workloads"][0]["experiments"][n]["after"]["blocked"].to_string();
    assert!(
        reason(0).contains("exceeded quota") && reason(2).contains("disruption budget"),
        "{page}"
    );
    assert!(page.contains("poddisruptionbudget/web: added"), "{page}");
    assert_eq!(page.matches("to accept").count(), 2, "{page}");
}

#[test]
#[ignore = "slow"]
fn removed_pre_stop_hook_fails() {
    let mut web = deployment("web", 2);
    let shop = application(&web, &["web"]);
    web[0]["spec"]["template"]["spec"]["containers"][0]["lifecycle"].take();
    shop.change(&web, &["web"]);
    let (page, result) = compare(&shop, "", 1);
    assert!(regressions(&result).contains(&"web rollout".to_owned()), "{page}");
}

#[test]
#[ignore = "slow"]
fn lower_autoscaler_minimum_fails_although_the_deployment_is_the_same() {
    let with_minimum = |minimum: u32| {
        let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" });
        let autoscaler = json!({
            "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": { "name": "web" },
            "spec": { "minReplicas": minimum, "maxReplicas": 5, "scaleTargetRef": target },
        });
        [deployment("web", 3), vec![autoscaler]].concat()
    };
    let shop = application(&with_minimum(3), &["web"]);
    shop.change(&with_minimum(1), &["web"]);
    assert!(compare(&shop, "", 1).0.contains("spec.minReplicas: 3 → 1"));
}

#[test]
#[ignore = "slow"]
fn workload_that_cannot_have_its_own_worker_is_still_compared() {
    let mut web = deployment("web", 2);
    let shop = application(&web, &["web"]);
    web[0]["spec"]["template"]["spec"]["nodeSelector"] =
        json!({ "kubernetes.io/hostname": "node-1" });
    shop.change(&web, &["web"]);
    let (page, result) = compare(&shop, "", 1);
    assert!(regressions(&result).contains(&"web drain".to_owned()), "{page}");
    assert_eq!(result["workloads"][0]["shares_node"], true);
}

#[test]
#[ignore = "slow"]
fn comparison_that_checks_nothing_does_not_pass() {
    let mut web = deployment("web", 1);
    let shop = application(&web, &["web"]);
    shop.folder
        .write("healthy.toml", &shop.folder.read("shop.toml").replace("shop.yaml", "before.yaml"));
    web[1]["spec"]["selector"] = json!({ "app": "other" });
    shop.change(&web, &["web"]);
    let page = shop.folder.output(&format!("{CHECK} --against healthy.toml --junit junit.xml"), 1);
    assert!(
        page.contains("this pull request does not start")
            && page.contains("service/web: no longer"),
        "{page}"
    );
    assert!(shop.folder.read("junit.xml").contains(r#"failures="1""#));

    let reversed = format!("{} --against shop.yaml", CHECK.replace("shop.toml", "healthy.toml"));
    assert!(shop.folder.output(&reversed, 2).contains("the earlier manifests are unhealthy"));

    let mut other = deployment("other", 1);
    other[0]["spec"]["template"]["spec"]["containers"][0]["image"] = json!("nginx:1");
    shop.change(&other, &["other"]);
    std::fs::create_dir(shop.folder.path("base")).expect("a directory");
    shop.folder.write("base/web.yaml", &shop.folder.read("before.yaml"));
    assert!(
        shop.folder.output(&format!("{CHECK} --against base"), 2).contains("nothing was compared")
    );
}

#[test]
#[ignore = "slow"]
fn result_of_release_0_5_supplies_the_earlier_manifests() {
    let folder = super::stored_shop("0be81dd9");
    super::replace(&folder, "fragile-shop.yaml", "replicas: 2", "replicas: 1");
    let line =
        format!("{} --against against.json", CHECK.replace("shop.toml", "fragile-shop.toml"));
    assert!(folder.output(&line, 1).contains("deployment/web spec.replicas: 2 → 1"));
}

#[test]
fn check_that_cannot_run_still_writes_its_comment() {
    let shop = application(&deployment("web", 1), &["web"]);
    shop.folder.output(&format!("{CHECK} --against missing.yaml --markdown new.md"), 2);
    let comment = shop.folder.read("new.md");
    assert!(comment.contains("did not complete") && comment.contains("missing.yaml"), "{comment}");
}

#[test]
fn one_file_in_place_of_several_gets_a_warning() {
    let shop = application(&deployment("web", 1), &["web"]);
    shop.folder.write("budget.yaml", &budget("web", 1).to_string());
    shop.folder.write("empty.yaml", "");
    super::replace(&shop.folder, "shop.toml", "'shop.yaml'", "['shop.yaml', 'budget.yaml']");
    let page = shop.folder.output(&format!("{CHECK} --against empty.yaml"), 2);
    assert!(page.contains("replaces all of shop.yaml, budget.yaml"), "{page}");
}

#[test]
fn wrong_use_has_status_2() {
    let shop = application(&deployment("web", 1), &["web"]);
    shop.folder.write("broken.yaml", "apiVersion: v1\nkind: Servise\nmetadata: {name: web}\n");
    for (options, expected) in [
        ("--fail-on worse", "--against"),
        ("--fail-on worse --against broken.yaml", "broken.yaml, line 2"),
        ("--fail-on worse --against small.toml", "both versions must have some"),
        ("--fail-on worse --against before.yaml --html page.html", "use --markdown"),
        ("--fail-on worse --against before.yaml --markdown a --junit a", "refusing to overwrite"),
        ("--markdown comment.md", "needs --fail-on worse"),
        ("--fail-on worse --against before.yaml --markdown shop.yaml", "refusing to overwrite"),
    ] {
        let page = shop.folder.output(&format!("interactions shop.toml {options}"), 2);
        assert!(page.contains(expected), "{options}: {page}");
    }
}
