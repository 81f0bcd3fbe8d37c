//! The story, the verdict and the graph of causes say only what a run shows.

use super::claims::scenario;
use super::shop::{MANIFEST, Shop, prints, step};
use super::small::Folder;

/// Returns the report of a scenario without its data, with a single space between words.
fn report(file: &str, path: &str, options: &[&str]) -> String {
    prints(&[&["report", "--run", file, "-o", path], options].concat(), &[]);
    let html = std::fs::read_to_string(path).expect("a page");
    Vec::from_iter(html.split("<script").next().expect("the page").split_whitespace()).join(" ")
}

/// Returns the nodes of the graph of causes, each with the numbers of those that lead to it.
fn graph(report: &str) -> Vec<String> {
    let (_, section) = report.split_once("<section id=\"causes\">").expect("the section");
    let items = section.split("</ol>").next().expect("the list").split("<li ").skip(1);
    let text =
        |item: &str| item.split('<').filter_map(|part| Some(part.split_once('>')?.1)).collect();
    items.map(text).map(|text: String| text.replace("&#x2f;", "/")).collect()
}

#[test]
#[ignore = "slow"]
fn each_outage_has_its_own_candidate_end_and_node() {
    let file = scenario("later-outage");
    let expected = [
        "for pay failed, a partial outage;",
        "input At 12:00:10 ops scales bank to 0. observed Then bank has no ready pod;",
        "to bank. input At 12:02:00 the pods of find are paused for 90 s.",
        "input At 12:01:20 ops scales bank to 1.",
        "bank has a ready pod",
        "At 12:03:30 the pause fault ends",
        "candidates 12:00:10: ops scales bank to 0 12:02:00: the pods of find are paused",
        "later steps 12:01:20: ops scales bank to 1",
    ];
    prints(&["run", &file], &expected);

    let page = report(&file, &Folder::new("later-outage").path("report.html"), &[]);
    let expected = [
        "1. 12:00:10 ops scales bank to 0",
        "2. 12:00:10 bank has no ready pod ← 1",
        "3. 12:00:10 requests find no route to bank ← 2",
        "4. 12:01:20, repair ops scales bank to 1",
        "5. 12:01:22 bank has a ready pod ← 4",
        "6. 12:02:00 the pods of find are paused for 90 s",
        "7. 12:02:00 requests to find time out ← 6",
        "8. 12:03:20, untested the pods of idle are paused for 11 s",
        "9. 12:00:10–12:01:20 Outage of 1 min 10 s for pay ← 3",
        "10. 12:02:00–12:03:30 Outage of 1 min 30 s for find ← 7",
    ];
    assert_eq!(graph(&page), expected);
    for text in [
        "<dt>2 outages</dt><dd>2 min 40 s</dd>",
        "<dd>2 of 2 journeys</dd>",
        "<span class=\"outage\" style=\"left: 50",
        "id=\"path-pay-bank\"",
        "<strong>bank</strong> <small>service</small>",
    ] {
        assert!(page.contains(text), "`{text}` is missing in {page}");
    }
}

#[test]
#[ignore = "slow"]
fn rule_that_prolongs_an_outage_is_in_the_story_and_follows_its_trigger() {
    let pause = step("+10s", "action = 'pause'\non = 'service cart'\nduration = '25s'");
    let rule = "[[rule]]\nname = 'bot'\nwhen = 'journeys.visits.success < 0.2'\nfor = '8s'\ntimes = 1\n\
                action = 'patch'\nobject = 'service/cart'\npatch = 'spec: {selector: {app: none}}'\n";
    let shop = Shop::with(
        "prolongs",
        &format!("service = [{{ name = 'web', calls = ['cart'] }}]\n{pause}{rule}"),
    );
    let path = |name: &str| shop.folder.join(name).to_string_lossy().into_owned();
    let expected = [
        ", but in the first 10 s,",
        "timed out at cart, after 3 s.",
        "tested input At 12:00:10 the pods of cart are paused for 25 s",
        "rule bot triggers (journeys.visits.success < 0.2 for 8 s)",
        "assumed rule bot patches service/cart to set spec.selector.app = none (worsens the outage \
         in this run). tested Then the cart Service",
        "without rule bot (step.2=off)",
        "Makes it longer or worse: step.2",
        "12:00:10 team: pause does not run",
    ];
    shop.prints("explain", &["--cache", &path("cache")], &expected);

    let page = report(&shop.file, &path("report.html"), &["--explanation", &path("cache")]);
    let expected = [
        "1. 12:00:10 the pods of cart are paused for 25 s",
        "2. 12:00:10 requests to cart time out ← 1",
        "3. 12:00:19 rule bot triggers (journeys.visits.success &lt; 0.2 for 8 s) ← 2",
        "4. 12:00:27 assumed rule bot patches service/cart to set spec.selector.app = none (worsens the outage in this run) ← 3",
        "5. 12:00:27 the cart Service has no endpoints ← 4",
        "6. 12:00:28 requests find no route to cart ← 5",
        "7. 12:00:10–12:01:30 Outage of 1 min 20 s for visits ← 6",
        "8. 12:00:10–12:01:30 Longer or worse outage for visits ← 4",
        "9. result The run has a total outage ← 4",
    ];
    assert_eq!(graph(&page), expected);
    assert!(page.contains("id=\"service-cart\" data-state=\"down\""), "{page}");
}

#[test]
fn fault_that_recurs_is_not_named_as_the_end_of_its_failures() {
    let rule = "[[rule]]\nname = 'reaper'\nwhen = 'true'\nevery = '20s'\ntimes = 3\n\
                action = 'delete'\nobject = 'pods'\nselector = 'app=cart'\n";
    let services =
        "service = [{ name = 'web', calls = ['cart'] }, { name = 'cart', start-time = '4s' }]\n";
    let expected = ["the first of 3 actions until 12:00:40", "cart has finished starting"];
    Shop::with("recurs", &format!("{services}{rule}")).prints("run", &[], &expected);
}

#[test]
fn outage_that_outlasts_a_pull_error_by_the_back_off_ends_with_a_ready_pod() {
    let fault = step("+5s", "action = 'pull-error'\nduration = '80s'");
    let patch = "spec: {strategy: {type: Recreate, rollingUpdate: null}, \
                 template: {spec: {containers: [{name: cart, image: \"cart:2\"}]}}}";
    let deploy =
        step("+10s", &format!("action = 'patch'\nobject = 'deployment/cart'\npatch = '{patch}'"));
    let services = "service = [{ name = 'web', calls = ['cart'] }]\n";
    let shop = Shop::with("back-off", &format!("{services}{fault}{deploy}"));
    let text = std::fs::read_to_string(&shop.file).expect("the scenario");
    shop.write("shop.toml", &text.replace("+90s", "+200s"));
    let expected = [
        "to 12:02:42",
        "input At 12:00:05 node-1, node-2 cannot pull any image",
        "cart pods cannot pull their image",
        "cart has a ready pod",
    ];
    shop.prints("run", &[], &expected);
}

#[test]
#[ignore = "slow"]
fn story_has_pod_states_with_a_real_etcd() {
    if !super::real_programs::can_run() || !test_support::requires("etcd") {
        return;
    }
    let scale = step("+5s", "action = 'scale'\nservice = 'cart'\nreplicas = 0");
    let expected = ["team scales cart to 0. observed Then cart has no ready pod"];
    Shop::with("real-etcd", &[CALLS, &scale].concat()).prints(
        "run",
        &["--program", "etcd=etcd"],
        &expected,
    );
}

#[test]
fn rule_follows_the_write_that_made_its_condition_true() {
    let label = |at, object| step(at, &patch(object, "metadata: {labels: {old: here}}"));
    let rule = "[[rule]]\nname = 'bot'\naction = 'scale'\nservice = 'cart'\nreplicas = 0\n\
                when = \"objects.nodes.exists(n, n.metadata.name == 'node-1' && 'old' in n.metadata.labels)\"\n";
    let steps = [CALLS, &label("+5s", "node/node-1"), &label("+5s", "node/node-2"), rule].concat();
    let story = linked(&Shop::with("trigger", &steps).prints("run", &[], &["rule bot triggers"]));
    assert!(story.contains("patches node/node-1") && !story.contains("node/node-2"), "{story}");
}

#[test]
#[ignore = "slow"]
fn startup_error_quotes_the_failing_probe() {
    let shop = Shop::with("never-ready", "service = [{ name = 'web', delay = '2s' }]\n");
    shop.write("shop.yaml", &MANIFEST.replace("liveness", "readiness"));
    let output = crate::program::anatomy(&["run", &shop.file]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("Readiness probe failed: context deadline exceeded"), "{error}");
}

pub const CALLS: &str = "service = [{ name = 'web', calls = ['cart'] }]\n";

#[test]
#[ignore = "slow"]
fn short_fault_before_a_mistake_is_no_cause_of_its_outage() {
    let pause = step("+2s", "action = 'pause'\non = 'service cart'\nduration = '8s'");
    let scale = step("+20s", "action = 'scale'\nservice = 'cart'\nreplicas = 0");
    let shop = Shop::with("blip", &format!("{CALLS}{pause}{scale}"));
    let cache = shop.folder.join("cache").to_string_lossy().into_owned();
    let page = shop.prints(
        "explain",
        &["--cache", &cache],
        &["team scales cart to 0. tested Then cart has no ready pod"],
    );
    assert!(!page.contains("does not happen without the pause step"), "{page}");
}

#[test]
fn network_policy_and_local_traffic_drop_calls() {
    let policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, \
                  spec: {podSelector: {matchLabels: {app: cart}}}}";
    let deny = step("+10s", &format!("action = 'apply'\nmanifest = '{policy}'"));
    let allow = step("+40s", "action = 'delete'\nobject = 'networkpolicy/deny'");
    let expected = [
        "input At 12:00:10 team applies networkpolicy/deny. observed",
        "a NetworkPolicy drops the packets to cart",
        "the last dropped request to cart times out",
        "to the failures: at 12:00:40 team deletes networkpolicy/deny",
    ];
    Shop::with("policy", &format!("{CALLS}{deny}{allow}")).prints("run", &[], &expected);

    let patch = |object: &str, patch: &str| {
        step("+5s", &format!("action = 'patch'\nobject = '{object}'\npatch = '{patch}'"))
    };
    let place = |name: &str, node: &str| {
        let spec = format!(
            "spec: {{template: {{spec: {{nodeSelector: {{kubernetes.io/hostname: {node}}}}}}}}}"
        );
        patch(&format!("deployment/{name}"), &spec)
    };
    let steps = [
        place("web", "node-1"),
        place("cart", "node-2"),
        patch("service/cart", "spec: {internalTrafficPolicy: Local}"),
    ];
    let expected = ["on the way to cart (its traffic policy is Local"];
    Shop::with("local", &format!("{CALLS}{}", steps.concat())).prints("run", &[], &expected);
}

#[test]
fn rule_acts_in_the_warm_up_and_reads_containers_and_nodes() {
    let rule = "[[rule]]\nname = 'watcher'\nwarm-up = true\nfor-each = 'containers'\ntimes = 1\n\
                when = \"it.service == 'web' && it.rate > 0.0 && machines.exists(m, m.name == it.node && m.rate >= it.rate)\"\n\
                action = 'patch'\nobject = 'service/web'\npatch = 'metadata: {labels: {seen: here}}'\n";
    let shop = Shop::with("early-rule", rule);
    let json = shop.folder.join("run.json").to_string_lossy().into_owned();
    shop.prints("run", &["--json", &json], &["all objectives met"]);
    let outcome =
        harness_scenario::Outcome::from_json(&std::fs::read_to_string(json).expect("a file"))
            .expect("an outcome");
    assert!(outcome.steps[0].taken && outcome.steps[0].decided_at() < 0.0, "{:?}", outcome.steps);
}

#[test]
fn new_follows_the_kustomization_keeps_braces_and_gives_workers_storage() {
    let shop = Shop::with("literal", "");
    let manifest = std::fs::read_to_string(shop.folder.join("shop.yaml")).expect("the manifest");
    let job = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: batch}, spec: {selector: {matchLabels: {a: b}}, \
               template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a, args: ['${workers}'], \
               resources: {requests: {ephemeral-storage: 1Gi}}}]}}}}";
    shop.write("shop.yaml", &format!("{manifest}\n---\n{job}\n"));
    shop.write("retired.yaml", &job.replace("batch", "retired"));
    shop.write("kustomization.yaml", "resources: [shop.yaml]\n");
    let (folder, file) = (shop.folder.to_string_lossy(), shop.file.replace(".toml", "-2.toml"));
    let said = |arguments: &[&str]| {
        String::from_utf8_lossy(&crate::program::anatomy(arguments).stderr).into_owned()
    };
    let guesses = said(&["new", &file, "--from-manifests", &folder]);
    assert!(
        guesses.contains("guessed entry points: web")
            && guesses.contains("batch")
            && !guesses.contains("retired"),
        "{guesses}"
    );
    let text = std::fs::read_to_string(&file).expect("the scenario").replace("12:08", "12:01");
    shop.write("shop-2.toml", &text);
    assert!(!said(&["check", &file]).contains("workers}"));
    prints(&["run", &file], &["all objectives met"]);
    shop.write("shop-2.toml", &text.replace("literal-manifests = true\n", ""));
    let warnings = said(&["check", &file]);
    assert!(warnings.contains("`${workers}`"), "{warnings}");
}

#[test]
fn tiny_delay_on_the_path_is_a_candidate_but_not_linked() {
    let path = "from = 'service web'\nto = 'service cart'";
    let slow =
        step("+5s", &format!("action = 'slow-link'\n{path}\namount = '2ms'\nduration = '40s'"));
    let drop = step("+10s", &format!("action = 'drop-connections'\n{path}"));
    let expected = [
        "to the failures: at 12:00:05 there is 2 ms",
        "; at 12:00:10 the connections between",
        "candidates 12:00:05: 2 ms more latency between the pods of web and the pods of cart for 40 s",
    ];
    let page = Shop::with("delay", &[CALLS, &slow, &drop].concat()).prints("run", &[], &expected);
    assert!(!linked(&page).contains("2 ms"), "{page}");
}

#[test]
fn selector_that_runs_ahead_of_its_pods_ends_with_the_first_of_them() {
    let patch = |at, object: &str, patch: &str| {
        step(at, &format!("action = 'patch'\nobject = '{object}'\npatch = '{patch}'"))
    };
    let template = "spec: {template: {metadata: {labels: {team: a}}, \
                    spec: {containers: [{name: cart, readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 2}}]}}}";
    let steps = [
        patch("+10s", "deployment/cart", template),
        patch("+11s", "service/cart", "spec: {selector: {team: a}}"),
    ];
    let services =
        "service = [{ name = 'web', calls = ['cart'] }, { name = 'cart', start-time = '30s' }]\n";
    let shop = Shop::with("selector", &format!("{services}{}", steps.concat()));
    shop.prints("run", &[], &["the cart Service has endpoints again"]);
}

#[test]
fn new_pod_of_a_stateful_set_is_no_restart() {
    let delete = step("+10s", "action = 'delete'\nobject = 'pod/db-0'");
    let kill = step("+50s", "action = 'kill'\non = 'service db'");
    let shop = Shop::with("stateful", &format!("{delete}{kill}"));
    let set = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}}, \
               template: {metadata: {labels: {app: db}}, spec: {nodeName: node-1, containers: [{name: db, image: db}]}}}}";
    shop.write("shop.yaml", &format!("{}\n---\n{set}\n", super::shop::MANIFEST));
    shop.prints("run", &[], &["db 0 0 – – 0 – 1 web"]);
}

/// Returns a shop in which a step lowers the DNS server's memory limit too far.
pub fn shop_with_failing_dns(name: &str) -> Shop {
    let services = "service = [{ name = 'web', calls = ['cart'] }, \
                    { name = 'dns', role = 'dns', memory = '10Mi', memory-per-request = '100Mi' }]\n";
    let patch = "spec: {template: {spec: {containers: [{name: dns, resources: {limits: {memory: 50Mi}}}]}}}";
    let limit =
        step("+10s", &format!("action = 'patch'\nobject = 'deployment/dns'\npatch = '{patch}'"));
    let shop = Shop::with(name, &format!("{services}{limit}"));
    let dns = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: dns}, spec: {selector: {matchLabels: {app: dns}}, \
               template: {metadata: {labels: {app: dns}}, spec: {containers: [{name: dns, image: dns}]}}}}\n---\n\
               {apiVersion: v1, kind: Service, metadata: {name: dns}, spec: {selector: {app: dns}, ports: [{port: 80}]}}";
    shop.write("shop.yaml", &format!("{}\n---\n{dns}\n", super::shop::MANIFEST));
    shop
}

#[test]
fn report_of_a_failing_dns_has_its_row_and_its_kills() {
    let shop = shop_with_failing_dns("dns");
    let path = |name: &str| shop.folder.join(name).to_string_lossy().into_owned();
    let page = report(&shop.file, &path("report.html"), &["--markdown", &path("report.md")]);
    let nodes = graph(&page);
    assert!(nodes.iter().any(|it| it.contains("dns pods are OOM-killed")), "{nodes:?}");
    assert!(page.contains("<strong>dns</strong> <small>service</small>"), "{page}");
    assert!(!page.contains(">mesh</text>"), "{page}");
    let markdown = std::fs::read_to_string(path("report.md")).expect("a post-mortem");
    assert!(!markdown.contains("No acknowledged"), "{markdown}");
}

#[test]
#[ignore = "slow"]
fn failing_probe_is_blamed_on_a_slow_callee_only_if_the_program_has_started() {
    let story = |start: &str, expected: &str| {
        let services = format!(
            "service = [{{ name = 'web', liveness-calls = ['cart'], start-time = '{start}' }}]\n"
        );
        let slow = step("+5s", "action = 'configure'\nservice = 'cart'\nset = { delay = '2s' }");
        let page = Shop::with("slow-probe", &(services + &slow)).prints("run", &[], &[expected]);
        assert!(!page.contains("that have stopped"), "{page}");
        page
    };
    let slow_callee = "the kubelet kills web (its liveness probe fails: context deadline exceeded";
    story("4s", slow_callee);
    let page = linked(&story("20s", "the kubelet kills web (its liveness probe fails"));
    assert!(!page.contains(slow_callee) && !page.contains("delay = 2s"), "{page}");
}

#[test]
fn list_shows_the_race_only_of_a_scenario_with_a_rare_event() {
    prints(&["list", "monzo-2017"], &["race chance | directed"]);
    assert!(!prints(&["list", "quiet-etcd"], &[]).contains("directed"));
}

#[test]
fn chain_has_the_state_of_most_failures_and_not_the_gap_of_its_rollout() {
    let patch = "spec: {strategy: {type: Recreate, rollingUpdate: null}}";
    let recreate =
        step("+2s", &format!("action = 'patch'\nobject = 'deployment/cart'\npatch = '{patch}'"));
    let errors = step("+10s", "action = 'configure'\nservice = 'cart'\nset = { errors = '90%' }");
    let shop = Shop::with("usual", &[CALLS, &recreate, &errors].concat());
    shop.prints(
        "run",
        &[],
        &["got an error at cart", "input At 12:00:10 team rolls out errors = 90% to cart."],
    );
}

/// Returns the [`linked`] story of the shop with these steps, after checking that the output has some texts.
pub fn story_of(name: &str, steps: &[(&str, String)], expected: &[&str]) -> String {
    let steps = String::from_iter(steps.iter().map(|(at, action)| step(at, action)));
    let page = Shop::with(name, &format!("{CALLS}{steps}")).prints("run", &[], expected);
    linked(&page)
}

/// Returns the story on a page, without the untested steps.
pub fn linked(page: &str) -> String {
    let end = page.find("input No record links").or(page.find("not tested No run has tested"));
    page[..end.expect(page)].to_owned()
}

pub fn patch(object: &str, patch: &str) -> String {
    format!("action = 'patch'\nobject = '{object}'\npatch = '{patch}'")
}

#[test]
fn policy_of_another_service_is_neither_the_cause_nor_the_end() {
    let apply = |name: &str, app: &str, spec: &str| {
        format!(
            "action = 'apply'\nmanifest = '{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, \
             metadata: {{name: {name}}}, spec: {{podSelector: {{matchLabels: {{app: {app}}}}}, {spec}}}}}'"
        )
    };
    let delete = |name: &str| format!("action = 'delete'\nobject = 'networkpolicy/{name}'");
    for (app, spec) in [("cart", "policyTypes: [Ingress]"), ("web", "policyTypes: [Egress]")] {
        let steps = [
            ("+5s", apply("typo", app, spec)),
            ("+6s", apply("good", "web", "ingress: [{}]")),
            ("+60s", delete("typo")),
            ("+61s", delete("good")),
        ];
        let texts = [
            "input At 12:00:05 team applies networkpolicy/typo",
            "the last dropped request to cart times out",
        ];
        let story = story_of("policies", &steps, &texts);
        assert!(!story.contains("networkpolicy/good"), "{story}");
    }
}

#[test]
#[ignore = "slow"]
fn pod_that_waits_is_helped_by_what_it_lacks_and_not_by_more_replicas() {
    let broken = |spec: &str| {
        let spec = format!(
            "spec: {{strategy: {{type: Recreate, rollingUpdate: null}}, template: {{spec: {spec}}}}}"
        );
        patch("deployment/cart", &spec)
    };
    let map = "action = 'apply'\nmanifest = '{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}'";
    for (spec, repair, lack) in [
        (
            "{nodeSelector: {disk: ssd}}",
            patch("node/node-2", "metadata: {labels: {disk: ssd}}"),
            "new cart pods do not fit on any node",
        ),
        (
            "{containers: [{name: cart, envFrom: [{configMapRef: {name: settings}}]}]}",
            map.to_owned(),
            "cart containers cannot start (configmap \"settings\" not found)",
        ),
    ] {
        let scale = "action = 'scale'\nservice = 'cart'\nreplicas = 2".to_owned();
        let story =
            story_of("lacks", &[("+5s", broken(spec)), ("+20s", scale), ("+55s", repair)], &[]);
        assert!(
            story.contains(lack)
                && story.contains("cart has a ready pod")
                && !story.contains("scales"),
            "{story}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn container_that_restarts_in_its_pod_is_no_new_pod() {
    let refuse = step("+5s", "action = 'pull-error'\nimage = 'cart:*'\nduration = '60s'");
    let power = |at, action| step(at, &format!("action = '{action}'\non = 'node-1, node-2'"));
    let reboot = power("+10s", "power-off") + &power("+15s", "power-on");
    let kill = step("+10s", "action = 'kill'\non = 'service cart'");
    let rollout = step("+10s", &patch("deployment/cart", "spec: {replicas: 0}"))
        + &step("+15s", &patch("deployment/cart", "spec: {replicas: 1}"));
    for (steps, told) in
        [(&kill, "are killed."), (&reboot, "are without power"), (&rollout, "spec.replicas = 0.")]
    {
        let shop = Shop::with("pulls-again", &format!("{CALLS}{refuse}{steps}"));
        let always = r#""cart:1", imagePullPolicy: Always"#;
        shop.write("shop.yaml", &MANIFEST.replace(r#""cart:1""#, always));
        let story = linked(&shop.prints("run", &[], &["cart pods cannot pull their image"]));
        assert!(story.contains(told) && story.contains("cannot pull cart:*"), "{story}");
        assert!(!story.contains("new cart pods"), "{story}");
    }
}

#[test]
#[ignore = "slow"]
fn step_that_loses_its_effect_is_not_the_first_difference() {
    let refuse = step("+5s", "action = 'pull-error'\nimage = 'cart:*'\nduration = '80s'");
    let factor =
        "[[factor]]\nname = 'policy'\nkind = 'environment'\nlevels = ['Always', 'IfNotPresent']\n";
    let kill = step("+10s", "action = 'kill'\non = 'service cart'");
    let shop = Shop::with("idle-fault", &format!("{CALLS}{refuse}{kill}{factor}"));
    let policy = r#""cart:1", imagePullPolicy: "{policy}""#;
    shop.write("shop.yaml", &MANIFEST.replace(r#""cart:1""#, policy));
    let cache = shop.folder.join("cache").to_string_lossy().into_owned();
    let first = "no longer: a pod of cart cannot pull its image";
    let page = shop.prints("explain", &["--cache", &cache], &[first]);
    assert!(!page.contains("12:00:05 no longer"), "{page}");
}
