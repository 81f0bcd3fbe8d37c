//! A story tells inputs from results, has what the cluster did, and claims no more than its runs show.

use super::cause_graph::words;
use super::claims::scenario;
use super::shop::{Shop, step};
use super::small::Folder;
use super::stories::CALLS;

fn explained(name: &str) -> String {
    words(&["explain", &scenario(name), "--cache", &Folder::new(name).path("cache")])
}

/// Returns the mark of the summary's row that begins with `text`.
fn mark_in<'h>(html: &'h str, text: &str) -> &'h str {
    let (_, rows) = html.split_once("class=\"links\"").expect("the summary");
    let (_, row) = rows.split_once(text).expect(text);
    row.split_once("data-basis=\"").and_then(|(_, rest)| rest.split('"').next()).expect("a mark")
}

#[test]
fn cause_repair_expiry_and_bystander_are_all_inputs() {
    let scale =
        |at, count| step(at, &format!("action = 'scale'\nservice = 'cart'\nreplicas = {count}"));
    let steps = [
        CALLS,
        &scale("+5s", 0),
        &step("+20s", "action = 'clock-skew'\non = 'node-1'\namount = '1s'"),
        &step("+30s", "action = 'pause'\non = 'service web'\nduration = '20s'"),
        &scale("+50s", 1),
    ];
    let shop = Shop::with("inputs", &steps.concat());
    let [html, markdown] = ["a.html", "a.md"].map(|it| shop.folder.join(it).display().to_string());
    words(&["report", &shop.file, "-o", &html, "--markdown", &markdown]);
    let [html, markdown] = [html, markdown].map(|it| std::fs::read_to_string(it).expect("a file"));
    let (_, story) = markdown.split_once("## Story").expect(&markdown);
    for (text, mark) in [
        ("scales cart to 0", "input"),
        ("cart has no ready pod", "observed"),
        ("the clock of node-1", "input"),
        ("the pods of web are paused", "input"),
        ("the pause fault ends", "input"),
        ("scales cart to 1", "input"),
        ("cart has a ready pod", "observed"),
    ] {
        assert_eq!(mark_in(&html, text), mark, "{text}");
        let sentence = story.lines().find(|line| line.contains(text)).expect(text);
        assert!(sentence.ends_with(&format!("({mark})")), "{sentence}");
    }
    let repair = ["[B] team scales cart to 1", "cart has a ready pod (from B)"];
    assert!(repair.iter().all(|text| html.contains(text)), "{html}");
}

#[test]
#[ignore = "slow"]
fn explain_has_the_start_of_run_and_its_tested_steps_stay_inputs() {
    let (folder, file) = (Folder::new("same-start"), scenario("deleted-while-cordoned"));
    let (cache, report) = (folder.path("cache"), folder.path("report.html"));
    assert!(words(&["run", &file]).contains("TOTAL OUTAGE 09:00:21 to"));
    for (target, start) in
        [("degraded", "degraded since 09:00:21"), ("total", "total since 09:00:21")]
    {
        let page = words(&["explain", &file, "--cache", &cache, "--target", target]);
        assert!(page.contains(start), "{page}");
    }
    words(&["report", &file, "--explanation", &cache, "-o", &report]);
    assert_eq!(mark_in(&folder.read("report.html"), "descheduler deletes pods"), "tested input");
}

#[test]
#[ignore = "slow"]
fn nodes_that_the_autoscaler_adds_are_in_the_story() {
    let page = explained("new-nodes-start-the-load");
    let order = ["cron scales runner", "the autoscaler adds node-4", "without which", "crashes"];
    assert!(order.map(|text| page.find(text).expect(&page)).is_sorted(), "{page}");
}

#[test]
#[ignore = "slow"]
fn node_that_escapes_by_chance_is_not_what_needs_both_causes() {
    let page = explained("node-escapes-by-chance");
    let (_, rest) = page.split_once("only with both: ").expect(&page);
    let (claim, _) = rest.split_once(" next ").expect(&page);
    assert!(claim.contains("rejects new cni pods") && !claim.contains("stops receiving"), "{page}");
    assert!(page.contains("this run still fails when it ends at 09:05:00"), "{page}");
}
