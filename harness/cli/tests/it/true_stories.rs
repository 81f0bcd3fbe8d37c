//! Stories at the threshold of an outage, and outages in which only new pods fail.

use crate::program::anatomy;
use crate::shop::{MANIFEST, Shop, step};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples");
const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scenarios/outages");

/// Returns the screen, with a single space between words.
fn screen(arguments: &[&str]) -> String {
    let output = anatomy(arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    Vec::from_iter(String::from_utf8_lossy(&output.stdout).split_whitespace()).join(" ")
}

fn explain(file: &str) -> String {
    screen(&["explain", file, "--cache", concat!(env!("CARGO_TARGET_TMPDIR"), "/true-stories")])
}

#[track_caller]
fn assert_says(page: &str, parts: &[&str], false_parts: &[&str]) {
    parts.iter().for_each(|part| assert!(page.contains(part), "it lacks {part:?}: {page}"));
    false_parts.iter().for_each(|part| assert!(!page.contains(part), "it says {part:?}: {page}"));
}

#[test]
#[ignore = "slow"]
fn half_of_the_requests_failing_is_no_recovery() {
    let errors = |at, share| {
        step(at, &format!("action = 'configure'\nservice = 'web'\nset = {{ errors = '{share}' }}"))
    };
    for (last, parts, false_parts) in [
        ("40%", &["STILL FAILING", "requests still fail at the end"][..], &["RECOVERED"][..]),
        ("10%", &["STILL FAILING"], &["RECOVERED"]),
        ("0%", &["RECOVERED"], &["STILL FAILING"]),
    ] {
        let shop = Shop::with("half", &(errors("+5s", "95%") + &errors("+80s", last)));
        // A rollout needs a free worker.
        shop.write("shop.yaml", &MANIFEST.replacen("replicas: 2", "replicas: 1", 1));
        shop.write(
            "shop.toml",
            &std::fs::read_to_string(&shop.file).expect("a file").replace("+90s", "+170s"),
        );
        assert_says(&screen(&["run", &shop.file]), parts, false_parts);
    }
}

#[test]
#[ignore = "slow"]
fn later_step_does_not_take_the_start_of_an_outage() {
    assert_says(
        &screen(&["run", &format!("{CASES}/webhooks.toml")]),
        &["TOTAL OUTAGE 09:00:20"],
        &[],
    );
}

#[test]
#[ignore = "slow"]
fn simultaneous_steps_have_their_own_names() {
    assert_says(
        &explain(&format!("{CASES}/shared-disk.toml")),
        &["05:26:00 (step.1) and", "05:26:00 (step.2)"],
        &[],
    );
}

#[test]
#[ignore = "slow"]
fn deleted_nodes_return_only_with_their_kubelets() {
    let page = explain(&format!("{EXAMPLES}/dfds-2019.toml"));
    assert_says(
        &page,
        &["patches daemonset/kiam", "the node has no pod of it"],
        &["are without power, which"],
    );
    let shop = Shop::with("deleted-nodes", &step("+1s", "action = 'delete'\nobject = 'nodes'"));
    shop.write(
        "shop.toml",
        &std::fs::read_to_string(&shop.file).expect("a file").replace("+90s", "+150s"),
    );
    assert_says(&screen(&["run", &shop.file]), &["to the end"], &["RECOVERED"]);
}

#[test]
#[ignore = "slow"]
fn object_that_new_proxies_cannot_parse_is_a_total_outage() {
    let page = screen(&["run", &format!("{EXAMPLES}/dfds-2021.toml")]);
    assert_says(
        &page,
        &["TOTAL OUTAGE", "cannot parse configmap/bad-route", "(exit code 1)", "RECOVERED"],
        &[],
    );
}

#[test]
#[ignore = "slow"]
fn start_needs_matter_only_to_new_containers() {
    let restart = step("+10s", "action = 'kill'\non = 'service web'");
    for (keys, fault, reason) in [
        (
            "start-calls = ['cart']",
            "action = 'scale'\nservice = 'cart'\nreplicas = 0",
            "it needs cart",
        ),
        (
            "start-needs-api = true",
            "action = 'partition'\nfrom = 'service web'\nto = 'api-load-balancer'",
            "the Kubernetes API",
        ),
    ] {
        let scenario = format!("service = [{{ name = 'web', {keys} }}]\n{}", step("+1s", fault));
        assert_says(&screen(&["run", &Shop::with("needs", &scenario).file]), &["OK"], &[reason]);
        assert_says(
            &screen(&["run", &Shop::with("needs", &(scenario + &restart)).file]),
            &["OUTAGE", reason],
            &[],
        );
    }
}

#[test]
#[ignore = "slow"]
fn faulty_condition_is_shown_with_its_error() {
    for (condition, error) in
        [("it.metdata.name != 'a'", "metdata"), ("it.metadata.name", "the value is")]
    {
        let service = format!(
            "service = [{{ name = 'web', start-parses = 'configmaps', start-accepts = {condition:?} }}]\n"
        );
        let shop = Shop::with(
            "condition",
            &(service + &step("+1s", "action = 'delete'\nobject = 'pods'")),
        );
        assert_says(&screen(&["run", &shop.file]), &["`start-accepts` fails", error], &[]);
    }
}

#[test]
#[ignore = "slow"]
fn search_names_a_cycle_of_start_needs() {
    let services = "service = [{ name = 'web', start-calls = ['cart'] }, { name = 'cart', start-calls = ['web'] }]";
    let shop = Shop::with("cycle", services);
    // Old pods that linger must not hide it.
    let hook = "lifecycle: {preStop: {sleep: {seconds: 5}}}";
    let manifest = MANIFEST.replace("image: web:1", &format!("image: web:1\n          {hook}"));
    shop.write("shop.yaml", &manifest.replace(r#""cart:1","#, &format!(r#""cart:1", {hook},"#)));
    let cache = shop.folder.to_string_lossy();
    let page = screen(&[
        "interactions",
        &shop.file,
        "--only",
        "rollout:web",
        "--no-fixes",
        "--cache",
        &cache,
    ]);
    assert_says(&page, &["would not come back", "in the cycle web → cart → web"], &["crashes;"]);
}
