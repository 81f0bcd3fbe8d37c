//! `anatomy interactions` with the simulator.

use serde_json::json;

use crate::program::assert_rejected;
use crate::small::{Folder, parse, succeed};

const SHOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/healthy-shop.toml");

#[test]
#[ignore = "slow"]
fn harmful_pair_is_found_explained_saved_and_cached() {
    let folder = Folder::new("interactions");
    let (cache, html) = (folder.path("my cache"), folder.path("map.html"));
    let options = "--only cordon,pod-deletion:web --gap 10s --window 30s --confirm 1 --seed 4 \
                   --top 1 --budget 2 --min-excess 12s --through env --jobs 1";
    let mut search = vec!["interactions", SHOP, "--cache", &cache, "--html", &html];
    search.extend(options.split(' '));
    let (page, _) = succeed(&search);
    assert!(page.contains("1  cordon, then pod-deletion:web\n"), "{page}");
    assert!(page.contains("only with both: "), "{page}");
    assert!(std::fs::read_to_string(&html).expect("a report").contains("#pair-1"));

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
    for (option, expected) in [
        ("--set=power-loss=on", "unhealthy without injected faults: its severity is at least"),
        ("--only=kil", "did you mean `kill`?"),
        ("--only=kill", "fewer than two candidates"),
        ("--window=5s", "from 10s to 1h"),
        ("--gap=1500ms", "whole seconds"),
        (&format!("--html={small}/map.html"), "--html"),
    ] {
        assert_rejected(&["interactions", &small, "--cache", &cache, option], &[expected]);
    }
}
