//! A harmless fault or change beside the cause of an outage is not told as that cause, or as its end.

use super::shop::{Shop, prints, step};
use super::small::Folder;
use super::stories::{CALLS, linked, patch, story_of};

#[test]
fn small_packet_loss_on_the_path_gives_way_to_a_worse_fault() {
    let path = "from = 'service web'\nto = 'service cart'";
    let loss = |amount| format!("action = 'packet-loss'\n{path}\namount = '{amount}'");
    let slow = format!("action = 'slow-link'\n{path}\namount = '4s'\nduration = '50s'");
    let cut = format!("action = 'partition'\n{path}\nduration = '50s'");
    for (culprit, amount, told) in [(&slow, "5%", "more latency"), (&cut, "0.1%", "a partition")] {
        let story = story_of("loss", &[("+5s", culprit.clone()), ("+6s", loss(amount))], &[]);
        assert!(story.contains(told) && !story.contains("are lost"), "{story}");
    }
}

/// Writes a scenario with three etcd members and these steps, and returns its path.
pub fn etcd_scenario(folder: &Folder, seed: u64, steps: &[(&str, &str)]) -> String {
    let steps = String::from_iter(steps.iter().map(|(at, action)| step(at, action)));
    let text = format!(
        "title = 'Three members'\nworld = 'etcd'\ntime-zero = 2026-01-05T12:00:00Z\nseed = {seed}\n\
         cluster = {{ zones = ['a', 'b', 'c'], etcd-members = 3 }}\nworkload.patience = '3s'\n\
         workload.journey = [{{ name = 'writes', entry = 'write', rate = 3, objective = 0.99, critical = true }}]\n\
         act = [{{ name = 'day', starts = '12:00', ends = '+130s' }}]\n{steps}"
    );
    std::fs::write(folder.path("three.toml"), text).expect("a file");
    folder.path("three.toml")
}

fn etcd_story(name: &str, seed: u64, steps: &[(&str, &str)]) -> String {
    let folder = Folder::new(name);
    let page = prints(&["run", &etcd_scenario(&folder, seed, steps)], &[]);
    page.split_inclusive("No run has tested").next().expect("a story").to_owned()
}

#[test]
fn small_fault_beside_random_ones_is_not_the_cause() {
    let path = "from = 'etcd-1'\nto = 'etcd-3'";
    for (seed, small, told) in [
        (500, format!("action = 'packet-loss'\n{path}\namount = '0.1%'"), "are lost"),
        (501, format!("action = 'slow-link'\n{path}\namount = '40ms'"), "40 ms"),
    ] {
        let steps = [("+5s", &*small), ("+20s", "action = 'chaos'\nwithin = '70s'")];
        let story = etcd_story("chaos", seed, &steps);
        assert!(story.contains("random faults") && !linked(&story).contains(told), "{story}");
    }
}

#[test]
fn heavy_delay_is_named_beside_a_harmless_stop_or_maintenance() {
    let slow = "action = 'slow-disk'\non = 'etcd-1, etcd-2'\namount = '4s'\nduration = '70s'";
    for other in ["action = 'power-off'\non = 'etcd-1'", "action = 'etcd-rolling-restart'"] {
        let story = etcd_story("heavy", 1, &[("+19s", other), ("+20s", slow)]);
        let (_, chain) = story.split_once("No record links").expect(&story);
        assert!(
            chain.contains("each disk access") && !linked(&story).contains("12:00:19"),
            "{story}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn fault_of_the_path_is_not_the_reason_of_a_request_that_never_took_it_or_has_arrived() {
    let path = "from = 'service web'\nto = 'service cart'";
    let loss = format!("action = 'packet-loss'\n{path}\namount = '3%'");
    let slow = |amount| format!("action = 'slow-link'\n{path}\namount = '{amount}'");
    let selector = patch("service/cart", "spec: {selector: {app: none}}");
    let busy = "action = 'configure'\nservice = 'cart'\nset = { cpu-per-request = '4s' }";
    for (harmless, culprit, told) in [
        (loss.clone(), selector.clone(), "the cart Service has no endpoints"),
        (loss, "action = 'delete'\nobject = 'service/cart'".to_owned(), "cart has no Service"),
        (slow("800ms"), selector, "the cart Service has no endpoints"),
        (slow("50ms"), busy.to_owned(), "lacks CPU"),
    ] {
        let story = story_of("arrived", &[("+5s", harmless), ("+20s", culprit)], &[]);
        assert!(story.contains(told) && !story.contains("between the pods"), "{story}");
    }
}

/// Writes a mesh with a harmless rollout and one that overloads `api`, and returns its path.
pub fn mesh_scenario(folder: &Folder) -> String {
    let deploy = step("+5s", "action = 'deploy'\nservice = 'api'\nversion = 'v2'");
    let busy =
        step("+50s", "action = 'configure'\nservice = 'api'\nset = { cpu-per-request = '4s' }");
    let text = format!(
        "title = 'A mesh'\ntime-zero = 2026-01-05T12:00:00Z\nworkload.patience = '3s'\n\
         cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}\n\
         number = [{{ name = 'workers', default = 2, min = 2, max = 2 }}, {{ name = 'services', default = 2, min = 2, max = 2 }}]\n\
         service = [{{ name = 'web' }}, {{ name = 'api', replicas = 2 }}]\n\
         workload.journey = [{{ name = 'buy', entry = 'app', path = ['web', 'api'], rate = 3, objective = 0.99, critical = true }}]\n\
         act = [{{ name = 'day', starts = '12:00', ends = '+130s' }}]\n{deploy}{busy}"
    );
    std::fs::write(folder.path("mesh.toml"), text).expect("a file");
    folder.path("mesh.toml")
}

#[test]
fn request_that_a_pod_has_got_did_not_go_to_its_predecessor() {
    let folder = Folder::new("predecessor");
    let page = prints(
        &["run", &mesh_scenario(&folder)],
        &[
            "api is overloaded",
            "input At 12:00:50 team rolls out",
            "the failures: at 12:00:05 team deploys api v2.",
        ],
    );
    assert!(!page.contains("that have stopped"), "{page}");
}

#[test]
fn short_loss_of_the_quorum_before_an_outage_is_not_its_cause() {
    let steps = [
        ("+39s", "action = 'pause'\non = 'etcd-1, etcd-2'\nduration = '4s'"),
        ("+50s", "action = 'partition'\nfrom = 'all'\nto = 'all'\nduration = '60s'"),
    ];
    let story = linked(&etcd_story("blip", 1, &steps));
    assert!(story.contains("At 12:00:50 a partition"), "{story}");
}

#[test]
fn small_delay_that_ends_while_the_clients_return_is_not_the_end() {
    let steps = [
        ("+5s", "action = 'slow-disk'\non = 'all'\namount = '60ms'\nduration = '78s'"),
        ("+10s", "action = 'power-off'\non = 'all'"),
        ("+80s", "action = 'power-on'\non = 'all'"),
    ];
    let story = linked(&etcd_story("return", 1, &steps));
    assert!(story.contains("without power") && !story.contains("disk"), "{story}");
}

#[test]
#[ignore = "slow"]
fn dead_connections_are_not_blamed_on_an_earlier_small_fault() {
    let path = "from = 'service web'\nto = 'service cart'";
    let drop = format!("action = 'drop-connections'\n{path}");
    for (small, told) in [
        ("action = 'pause'\non = 'service cart'\nduration = '1s'".to_owned(), "paused"),
        (format!("action = 'packet-loss'\n{path}\namount = '4%'"), "are lost"),
    ] {
        let story = story_of(
            "dead",
            &[("+5s", small), ("+12s", drop.clone())],
            &["; at 12:00:12 the connections between"],
        );
        assert!(!story.contains(told), "{story}");
    }
}

#[test]
#[ignore = "slow"]
fn explain_finds_the_cause_that_no_record_names() {
    let path = "from = 'service web'\nto = 'service cart'";
    let loss = step("+5s", &format!("action = 'packet-loss'\n{path}\namount = '4%'"));
    let drop = step("+12s", &format!("action = 'drop-connections'\n{path}"));
    let shop = Shop::with("unlinked", &[CALLS, &loss, &drop].concat());
    let cache = shop.folder.join("cache").to_string_lossy().into_owned();
    let told = "after 3 s. tested input At 12:00:12 the connections between";
    shop.prints("explain", &["--cache", &cache], &[told]);
}

#[test]
fn harmless_peak_before_a_change_does_not_begin_its_chain() {
    let services = "service = [{ name = 'web', calls = ['cart'] }, { name = 'cart', cpu-per-request = '300ms' }]\n";
    let surge = |at, rate, duration| {
        step(
            at,
            &format!(
                "action = 'surge'\njourney = 'visits'\nrate = {rate}\nduration = '{duration}'"
            ),
        )
    };
    let steps = [services, &surge("+2s", 4, "2s"), &surge("+15s", 12, "70s")].concat();
    let page = Shop::with("peak", &steps).prints(
        "run",
        &[],
        &["cart is overloaded", "; at 12:00:15 a surge"],
    );
    assert!(!linked(&page).contains("surge"), "{page}");
    assert!(page.contains("signs 12:00:05: a pod of cart lacks CPU"), "{page}");
}

#[test]
#[ignore = "slow"]
fn upgrade_of_the_masters_is_named_beside_a_fault_or_other_maintenance() {
    let journey = "entry = \"api-scale\", rate = 0.5";
    let upgrade = step("+20s", "action = 'upgrade-masters'\nduration = '50s'");
    for (before, after) in [
        (step("+12s", "action = 'kill'\non = 'etcd-1'"), String::new()),
        (String::new(), step("+45s", "action = 'restart-apiservers'")),
    ] {
        let shop = Shop::with("masters", &[&*before, &upgrade, &after].concat());
        let text = std::fs::read_to_string(&shop.file).expect("the scenario");
        shop.write(
            "shop.toml",
            &text.replace("entry = \"app\", path = [\"web\"], rate = 2", journey),
        );
        let page = shop.prints("run", &[], &["12:00:20 team begins to upgrade the masters"]);
        assert!(
            linked(&page).contains("upgrade the masters") && !page.contains("which ends"),
            "{page}"
        );
    }
}

#[test]
fn scale_down_deletes_the_pod_of_a_node_without_power_too() {
    let place = |name: &str, node: &str| {
        let spec = format!(
            "spec: {{template: {{spec: {{nodeSelector: {{kubernetes.io/hostname: {node}}}}}}}}}"
        );
        patch(&format!("deployment/{name}"), &spec)
    };
    let steps = [
        ("+1s", place("web", "node-1")),
        ("+1s", place("cart", "node-2")),
        ("+20s", "action = 'power-off'\non = 'node-2'".to_owned()),
        ("+22s", "action = 'scale'\nservice = 'cart'\nreplicas = 0".to_owned()),
    ];
    let story = story_of("scale-lost", &steps, &[]);
    assert!(
        story.contains("team scales cart to 0. observed Then cart has no ready pod"),
        "{story}"
    );
}

#[test]
#[ignore = "slow"]
fn tested_end_keeps_the_fault_for_which_the_repair_has_waited() {
    let scale =
        |at, count| step(at, &format!("action = 'scale'\nservice = 'cart'\nreplicas = {count}"));
    let steps = [
        CALLS,
        &step("+2s", "action = 'pull-error'\nduration = '50s'"),
        &scale("+5s", 0),
        &step("+8s", "action = 'deploy'\nservice = 'cart'\nversion = '2'"),
        &scale("+20s", 1),
    ];
    let shop = Shop::with("waited", &steps.concat());
    let text = std::fs::read_to_string(&shop.file).expect("the scenario");
    shop.write("shop.toml", &text.replace("+90s", "+150s"));
    let cache = shop.folder.join("cache").to_string_lossy().into_owned();
    let told = [
        "tested input At 12:00:20 team scales cart to 1, which lets the outage end",
        "cart pods cannot pull their image",
        "input At 12:00:02 node-1, node-2 cannot pull any image for 50 s",
    ];
    shop.prints("explain", &["--cache", &cache], &told);
}

#[test]
fn change_just_after_the_repair_is_not_the_observed_end() {
    let policy = |name: &str, rules: &str| {
        format!(
            "action = 'apply'\nmanifest = '{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, \
             metadata: {{name: {name}}}, spec: {{podSelector: {{matchLabels: {{app: cart}}}}, ingress: {rules}}}}}'"
        )
    };
    let steps = [
        ("+5s", policy("deny", "[]")),
        ("+60s", policy("allow", "[{}]")),
        ("+62s", "action = 'delete'\nobject = 'networkpolicy/deny'".to_owned()),
    ];
    let story = story_of(
        "rivals",
        &steps,
        &[
            "to the failures: at 12:01:00 team applies networkpolicy/allow; at 12:01:02 team deletes",
        ],
    );
    assert!(story.contains("the last dropped request") && !story.contains("deletes"), "{story}");
}
