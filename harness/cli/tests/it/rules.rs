//! Rules in scenario files.

use super::program::assert_rejected;
use super::shop::{Shop, step};

const HEALER: &str = r#"
[[rule]]
name = "healer"
for-each = "objects.pods.filter(p, p.metadata.labels.app == 'cart')"
when = "services.cart.latency > 0.5"
for = "5s"
times = 1
action = "power-off"
on = "$(it.spec.nodeName)"
"#;

#[test]
fn rule_acts_on_what_matched_and_is_a_cause() {
    let services = "service = [{ name = 'web', calls = ['cart'] }]\n";
    let slow = step("+0s", "action = 'configure'\nservice = 'cart'\nset = { delay = '1s' }");
    let shop = Shop::with("healer", &format!("{services}{slow}{HEALER}"));
    let because = "assumed rule: services.cart.latency > 0.5 for 5 s, of cart-";
    shop.prints("run", &[], &["is without power", because, "alert fires"]);
    shop.prints("run", &["--set", "step.2=off"], &["all objectives met"]);
    shop.prints("run", &["--set", "step.1=off"], &["its condition never held"]);
}

#[test]
fn rules_that_undo_each_other_are_stopped() {
    let rule = |not: &str, labels: &str| {
        format!(
            "[[rule]]\nwhen = \"objects.services.exists(it, it.metadata.name == 'cart' && {not}has(it.metadata.labels))\"\n\
             action = 'patch'\nobject = 'service/cart'\npatch = 'metadata: {{labels: {labels}}}'\n"
        )
    };
    let shop = Shop::with("loop", &(rule("!", "{a: b}") + &rule("", "null")));
    let expected =
        ["stopped rule at 12:01:0", "is stopped after 30 activations", "and 29 more like it"];
    let page = shop.prints("run", &[], &expected);
    assert_eq!(page.matches("patches service/cart").count(), 2, "{page}");
}

#[test]
fn rule_does_not_begin_while_its_until_holds() {
    let rule = "[[rule]]\nwhen = 'true'\nevery = '10s'\nuntil = 'services.cart.pods >= 3'\naction = 'patch'\n\
                object = 'deployment/cart'\npatch = 'spec: {replicas: $(services.cart.pods + 1)}'\n";
    let page = Shop::with("until", rule).prints("run", &["--full-timeline"], &[]);
    assert_eq!(page.matches("patches deployment/cart").count(), 2, "{page}");
}

#[test]
fn placeholder_in_a_number_is_refused_with_the_way_around_it() {
    let rule =
        "[[rule]]\nwhen = 'true'\naction = 'scale'\nservice = 'web'\nreplicas = '$(1 + 1)'\n";
    assert_rejected(
        &["check", &Shop::with("number", rule).file],
        &["line 14", "the `patch` action"],
    );
}

#[test]
fn check_refuses_a_wrong_expression_with_its_line() {
    for (when, message) in [
        ("journeys.visits.success <", "invalid expression"),
        ("services.carts.pods == 0", "did you mean `cart`?"),
        ("journeys.visits.sucess < 0.5", "did you mean `success`?"),
        ("objects.pots.size() == 0", "`pots`"),
        ("objects.pods.exists(p, p.status.phaze == 1)", "did you mean `phase`?"),
        ("services.cart.memory > 100Mi", "asInteger()"),
        ("it.power", "undeclared reference to 'it'"),
    ] {
        let shop = Shop::with("wrong", &format!("[[rule]]\nwhen = '{when}'\naction = 'heal'\n"));
        assert_rejected(&["check", &shop.file], &["shop.toml, line 11", message]);
    }
}

#[test]
fn rule_follows_the_leader_of_etcd_and_restores_its_power() {
    let shop = Shop::with("leader", "");
    let scenario = r#"
        title = "Leaders"
        world = "etcd"
        time-zero = 2026-01-05T12:00:00Z
        cluster = { zones = ["a"], etcd-members = 3 }
        act = [{ name = "day", starts = "12:00", ends = "+40s" }]
        workload.patience = "3s"
        workload.journey = [{ name = "writes", entry = "write", rate = 1, objective = 0.9 }]
        [[rule]]
        when = "etcd.leader != '' && machines.all(m, m.power)"
        for = "5s"
        until = "machines.exists(m, m.name == etcd.leader && m.power) && machines.exists(m, !m.power)"
        times = 2
        action = "power-off"
        on = "$(etcd.leader)"
    "#;
    shop.write("shop.toml", scenario);
    let page = shop.prints("run", &[], &[]);
    let (_, timeline) = page.split_once("· day").expect("the act");
    assert_eq!(timeline.matches("ends its power-off").count(), 2);
}
