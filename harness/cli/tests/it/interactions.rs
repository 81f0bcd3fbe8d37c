//! `anatomy interactions` with the simulator.

pub mod application;
mod deploy;
mod findings;
mod worse;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::program::assert_rejected;
use crate::small::{Folder, parse, succeed};

const SHOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/healthy-shop.toml");

#[test]
#[ignore = "slow"]
fn harmful_pair_is_found_explained_saved_and_cached() {
    let folder = Folder::new("interactions");
    let (cache, html) = (folder.path("my cache"), folder.path("map.html"));
    let options = "--only cordon,pod-deletion:web --gap 10s --window 30s --confirm 1 --seed 4 \
                   --no-fixes --top 1 --budget 2 --min-excess 12s --through env --jobs 1";
    let mut search = vec!["interactions", SHOP, "--cache", &cache, "--html", &html];
    search.extend(options.split(' '));
    let (page, _) = succeed(&search);
    assert!(page.contains("1  cordon, then pod-deletion:web\n"), "{page}");
    assert!(page.contains("only with both: "), "{page}");
    assert!(std::fs::read_to_string(&html).expect("a report").contains("#finding-1"));

    search.push("--json");
    let (result, messages) = succeed(&search);
    assert!(messages.contains("0 new runs"), "{messages}");
    let result = parse(&result);
    let (finding, cells) = (&result["findings"][0], &result["cells"]);
    assert_eq!(finding["confirmations"][0]["seed"], 5);
    assert_eq!(finding["excess"], cells[0]["excess"], "the file differs from the forked run");
    assert_eq!(cells[1]["interacts"], false);
    succeed(&["check", cells[1]["file"].as_str().expect("a path")]);
    let replay = shlex::split(finding["replay"].as_str().expect("a command")).expect("words");
    succeed(&Vec::from_iter(replay[1..].iter().map(String::as_str)));
}

#[test]
fn list_shows_the_selected_candidates() {
    let list = ["interactions", SHOP, "--list", "--only=drain", "--skip=node-1", "--targets=1"];
    assert!(succeed(&list).0.contains("drain:node-2  drain on=node-2\n"));
    let result = parse(&succeed(&[&list[..], &["--set=workers=4", "--json"]].concat()).0);
    assert_eq!(result["over_limit"], json!(["drain:node-3", "drain:node-4"]));
}

#[test]
#[ignore = "slow"]
fn cluster_that_does_not_start_has_status_2() {
    let folder = Folder::new("interactions-start");
    let (file, cache) = (folder.path("slow.toml"), folder.path("cache"));
    let manifest = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {
        selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: {
        containers: [{name: db, image: db, readinessProbe: {tcpSocket: {port: 80}}}]}}}}";
    let shop = SHOP.replace("healthy-shop.toml", "shop.yaml");
    let text = format!(
        "include = {SHOP:?}
        manifests = [{shop:?}, {manifest:?}]
        service = [{{ name = 'db', start-time = '30m' }}]"
    );
    std::fs::write(&file, text).expect("a file");
    assert_rejected(&["interactions", &file, "--cache", &cache], &["unhealthy", "does not start"]);
}

#[test]
fn unhealthy_scenario_and_wrong_options_have_status_2() {
    let folder = Folder::new("interactions");
    let (small, cache) = (folder.path("small.toml"), folder.path("cache"));
    folder.write("other.json", "{}");
    for (option, expected) in [
        ("--set=power-loss=on", "unhealthy without injected faults: its severity is at least"),
        ("--only=kil", "did you mean `kill`?"),
        ("--fail-on=worse", "--against"),
        ("--against=missing.json", "--against missing.json"),
        (&format!("--against={}", folder.path("other.json")), "not a result of"),
        (&format!("--junit={small}"), "refusing to overwrite"),
        ("--window=5s", "from 10s to 1h"),
        ("--gap=1500ms", "whole seconds"),
        (&format!("--html={small}/map.html"), "--html"),
    ] {
        assert_rejected(&["interactions", &small, "--cache", &cache, option], &[expected]);
    }
}

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");
const SHORT: &str = "interactions fragile-shop.toml --gap 5s --window 25s --confirm 1 --jobs 1";

fn fragile_shop() -> Folder {
    let folder = Folder::new("fragile-shop");
    for name in ["fragile-shop.toml", "fragile-shop.yaml"] {
        std::fs::copy(format!("{DOCS}/examples/{name}"), folder.path(name)).expect(name);
    }
    folder
}

fn replace(folder: &Folder, file: &str, old: &str, new: &str) {
    assert!(folder.read(file).contains(old), "{file}: {old}");
    folder.write(file, &folder.read(file).replace(old, new));
}

/// Runs a short search, checks its status, and returns the result that it writes to `file`.
fn search(folder: &Folder, options: &str, file: &str, status: i32) -> Value {
    folder.output(&format!("{SHORT} {options} --json={file}"), status);
    parse(&folder.read(file))
}

#[test]
#[ignore = "slow"]
fn finding_gets_a_role_and_a_fix_and_the_check_follows_the_manifests() {
    let folder = fragile_shop();
    let drains = "--only drain --budget 0 --junit junit.xml";
    let weak = search(&folder, &format!("{drains} --fail-on any"), "weak", 1);
    let finding = &weak["weaknesses"][0];
    assert_eq!(finding["title"], "drain of the node that runs api");
    assert_eq!(finding["fix"]["verdict"], "fixed");
    let edits = finding["fix"]["edits"].as_array().expect("a list");
    let edits = Vec::from_iter(edits.iter().map(|it| json!([it["service"], it["text"]])));
    assert_eq!(edits, [json!(["api", "replicas: 2"])]);
    assert!(folder.read(finding["file"].as_str().expect("a path")).contains("embeds a copy"));
    assert!(folder.read("junit.xml").contains(r#"tests="2" skipped="0" failures="1""#));

    let same = search(&folder, &format!("{drains} --against weak"), "same", 0);
    assert_eq!(same["weaknesses"][0]["status"], "still-failing");
    assert_eq!(same["weaknesses"][0]["loss_before"], finding["loss"]);
    assert_eq!(same["rechecked"][0]["reason"], "api has no ready pod");

    replace(&folder, "fragile-shop.yaml", "replicas: 1", "replicas: 2 # fixed");
    let fixed = search(&folder, &format!("{drains} --against weak --fail-on any"), "fixed", 0);
    assert_eq!(fixed["rechecked"][0]["status"], "fixed");

    replace(&folder, "fragile-shop.yaml", "replicas: 2 # fixed", "replicas: 1");
    let options = format!("{drains} --against fixed --fail-on any --no-fixes");
    let broken = search(&folder, &options, "broken", 1);
    assert_eq!(broken["weaknesses"][0]["status"], "new");
    assert_eq!(broken["weaknesses"][0]["fix"], Value::Null);
}

#[test]
#[ignore = "slow"]
fn budget_for_pods_that_cannot_move_is_blocked_and_no_fix() {
    let folder = fragile_shop();
    replace(&folder, "fragile-shop.yaml", "replicas: 1", "replicas: 2");
    let pod = "{labels: {app: api}}\n    spec:";
    let pinned = format!("{pod}\n      nodeSelector: {{kubernetes.io/hostname: node-1}}");
    replace(&folder, "fragile-shop.yaml", pod, &pinned);
    let found = search(&folder, "--only drain:node-1 --budget 0", "found", 0);
    let fix = &found["weaknesses"][0]["fix"];
    assert_eq!(fix["verdict"], "blocked", "{fix:#}");
    assert_eq!(fix["edits"][0]["remedy"], "disruption-budget");
    assert_eq!(found["all_fixes"], Value::Null);
}

#[test]
#[ignore = "slow"]
fn explanation_of_a_pair_omits_services_that_no_journey_reaches() {
    let folder = fragile_shop();
    let unused = "---\n{apiVersion: apps/v1, kind: Deployment, metadata: {name: a-batch}, spec: {
        replicas: 6, selector: {matchLabels: {app: batch}}, template: {metadata: {labels: {app: batch}},
        spec: {containers: [{name: batch, image: 'batch:1'}]}}}}\n";
    folder.write("fragile-shop.yaml", &(folder.read("fragile-shop.yaml") + unused));
    replace(&folder, "fragile-shop.yaml", "initialDelaySeconds: 30", "periodSeconds: 1");
    let found = search(&folder, "--only cordon,drain --no-fixes", "found", 0);
    assert!(found["findings"][0]["mechanism"].to_string().contains("a-batch"), "{found:#}");
    let why = found["weaknesses"][0]["why"].to_string();
    assert!(why.contains("do not fit") && !why.contains("a-batch"), "{why}");
}

#[test]
#[ignore = "slow"]
fn blocked_drain_is_not_fixed_and_an_older_weakness_is_not_new() {
    let folder = fragile_shop();
    replace(&folder, "fragile-shop.toml", "pair-budget = 200", "pair-budget = 0");
    assert_eq!(search(&folder, "--only drain --no-fixes", "weak", 0)["cells"], json!([]));
    let budget = "---\n{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: api},
        spec: {minAvailable: 1, selector: {matchLabels: {app: api}}}}\n";
    folder.write("fragile-shop.yaml", &(folder.read("fragile-shop.yaml") + budget));
    let now = search(&folder, "--only rollout:api --no-fixes --against weak", "now", 0);
    assert_eq!(now["rechecked"][0]["status"], "blocked");
    assert_eq!(now["weaknesses"][0]["status"], "still-failing");
}

#[test]
fn result_of_an_earlier_release_is_rechecked_but_cannot_show_what_is_new() {
    let folder = Folder::new("old-check");
    for name in ["healthy.toml", "interactions.json"] {
        let stored = format!("{}/tests/stored/d660433d/{name}", env!("CARGO_MANIFEST_DIR"));
        std::fs::copy(stored, folder.path(name)).expect(name);
    }
    folder.write("interactions.json", &format!("\u{feff}{}", folder.read("interactions.json")));
    let check = "interactions healthy.toml --only kill:etcd-1 --confirm 1 --junit xml --against interactions.json";
    let page = folder.output(&format!("{check} --fail-on any"), 1);
    assert!(page.contains("still failing power-loss:etcd-1, then pause:etcd-2"), "{page}");
    assert!(!page.contains("this result is for"), "{page}");
    folder.write("other.toml", &folder.read("healthy.toml"));
    let other = folder.output(&check.replace("healthy.toml", "other.toml"), 0);
    assert!(other.contains("this result is for `healthy`, not `other`"), "{other}");
    assert!(folder.output(&format!("{check} --fail-on worse"), 2).contains("embeds no manifests"));
    assert!(folder.read("xml").contains(r#"errors="1""#));
    assert!(folder.output(&format!("{check} --skip kill"), 2).contains("no candidate is selected"));
}

/// Returns the fragile shop with the result that a release wrote for it.
fn stored_shop(release: &str) -> Folder {
    let folder = Folder::new("old-against");
    for name in ["fragile-shop.toml", "fragile-shop.yaml", "against.json"] {
        let stored = format!("{}/tests/stored/{release}/{name}", env!("CARGO_MANIFEST_DIR"));
        std::fs::copy(stored, folder.path(name)).expect(name);
    }
    folder
}

#[test]
#[ignore = "slow"]
fn stored_result_with_manifests_shows_what_is_fixed() {
    for release in ["0be81dd9", "f07761f2", "bcf7ca48", "2bf18f98"] {
        let folder = stored_shop(release);
        let check = "--only rollout:api --no-fixes --against against.json";
        assert_eq!(search(&folder, check, "same", 0)["rechecked"][0]["status"], "still-failing");
        replace(&folder, "fragile-shop.yaml", "Recreate", "RollingUpdate");
        assert_eq!(search(&folder, check, "fixed", 0)["rechecked"][0]["status"], "fixed");
    }
}

#[test]
fn kustomization_selects_the_files_and_must_change_no_object() {
    let folder = fragile_shop();
    std::fs::create_dir(folder.path("deploy")).expect("a directory");
    folder.write("deploy/shop.yaml", &folder.read("fragile-shop.yaml"));
    folder.write("deploy/unlisted.yaml", "spec: {replicas: 0}");
    let scenario = folder.read("fragile-shop.toml").replace("\"fragile-shop.yaml\"", "'deploy'");
    for literal in [true, false] {
        folder.write("own.toml", &format!("literal-manifests = {literal}\n{scenario}"));
        folder.write("deploy/kustomization.yaml", "resources: [shop.yaml]");
        folder.output("check own.toml", 0);
        for key in ["patches", "replicas", "components", "images"] {
            folder
                .write("deploy/kustomization.yaml", &format!("resources: [shop.yaml]\n{key}: [a]"));
            for line in [
                "check own.toml",
                "new other --from-manifests deploy",
                "interactions fragile-shop.toml --against deploy --fail-on worse",
            ] {
                let message = folder.output(line, 2);
                assert!(message.contains("needs kustomize") && message.contains(key), "{message}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn saved_secrets_are_hidden_from_other_users_and_from_git() {
    let folder = fragile_shop();
    let secret =
        "---\n{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {key: hush}}\n";
    folder.write("fragile-shop.yaml", &(folder.read("fragile-shop.yaml") + secret));
    folder.output("interactions fragile-shop.toml --only cordon --budget 0 --window 10s", 0);
    folder.output("fuzz fragile-shop.toml --seeds 1", 0);
    assert!(folder.read(".anatomy/interactions/fragile-shop/result.json").contains("hush"));
    for directory in [".anatomy/interactions/fragile-shop", ".anatomy/hunt"] {
        let metadata = std::fs::metadata(folder.path(directory)).expect(directory);
        assert_eq!(metadata.permissions().mode() & 0o777, 0o700, "{directory}");
        assert_eq!(folder.read(&format!("{directory}/.gitignore")), "*\n");
    }
}

#[test]
fn required_callee_is_a_target_before_an_optional_one() {
    let folder = fragile_shop();
    let ads = folder.read("fragile-shop.yaml").replace("web", "ads").replace(": api", ": aaa");
    folder.write("fragile-shop.yaml", &format!("{ads}---\n{}", folder.read("fragile-shop.yaml")));
    replace(&folder, "fragile-shop.toml", "calls =", "optional-calls = ['ads']\ncalls =");
    let list = search(&folder, "--list --only rollout --targets 2", "list", 0);
    assert_eq!(list["over_limit"], json!(["rollout:ads", "rollout:aaa"]));
}

#[test]
fn zone_that_runs_a_service_loses_and_regains_its_power() {
    let folder = fragile_shop();
    let steps = [("+1s", "power-off"), ("+9s", "power-on")].map(|(at, action)| {
        format!("[[step]]\nact = 'day'\nactor = 'a'\nat = '{at}'\naction = '{action}'\non = 'the zone that runs api'\n")
    });
    folder.write("zone.toml", &(folder.read("fragile-shop.toml") + &steps.concat()));
    folder.output("run zone.toml --json run", 0);
    let run = parse(&folder.read("run"));
    assert_eq!(run["steps"][0]["machines"], run["steps"][1]["machines"]);
    let mut states = run["states"].as_array().expect("a list").iter();
    assert!(states.any(|it| it["kind"] == "no-pod" && it["subject"] == "api"));
    replace(&folder, "zone.toml", "runs api", "runs apo");
    assert!(folder.output("check zone.toml", 2).contains("the service `apo`"));
}

#[test]
#[ignore = "slow"]
fn hardening_tutorial_prints_what_it_shows() {
    let folder = fragile_shop();
    let page = std::fs::read_to_string(format!("{DOCS}/outages/hardening.md")).expect("a page");
    let blocks = test_support::manual::blocks(&page);
    folder.write(
        "kustomization.yaml",
        blocks.iter().find(|it| it.language == "yaml").expect("a block").text,
    );
    let binaries = Path::new(env!("CARGO_BIN_EXE_anatomy")).parent().expect("a directory");
    let path = format!("{}:{}", binaries.display(), std::env::var("PATH").expect("a PATH"));
    test_support::manual::follow(&page, |line| {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(folder.path("")).env_clear();
        let output = shell
            .env("PATH", &path)
            .env("ANATOMY_STATE", folder.path(""))
            .output()
            .expect("a shell");
        let status = i32::from(line.contains("--fail-on worse"));
        assert_eq!(output.status.code(), Some(status), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    });
}
