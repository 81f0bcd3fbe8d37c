//! Each outage has its own causes, reasons and story. The first line of each scenario states the
//! right result.

use serde_json::json;

use super::claims::{analyze, column, scenario};
use super::program::anatomy;
use super::small::{Folder, succeed};

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_has(page: &str, expected: &[&str]) {
    for text in expected {
        assert!(page.contains(text), "`{text}` is missing in {page}");
    }
}

#[test]
#[ignore = "slow"]
fn each_outage_has_its_own_causes_and_cut_sets() {
    let (folder, file) = (Folder::new("two-outages"), scenario("two-outages"));
    let (page, found) = analyze(&folder, &["explain", &file]);
    let causes = |n: usize| column(&found["outages"][n]["causes"], "conditions");
    assert_eq!([causes(0), causes(1)], [json!([["step.1"]]), json!([["step.2"]])], "{page}");
    assert_eq!(column(&found["causes"], "conditions"), json!([["step.2"]]), "those of total");
    assert_has(&page, &["The outage of pay from 12:00:10 to the end", "cause of outage 1"]);
    assert!(!page.contains("only adds"), "{page}");

    let (page, _) = analyze(&folder, &["cutsets", &file, "--outage", "1"]);
    assert_has(&page, &["conditions for the outage of pay"]);
    let refused = anatomy(&["cutsets", &file, "--outage", "3", "--cache", &folder.path("cache")]);
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
}

#[test]
#[ignore = "slow"]
fn order_of_levels_decides_no_cause() {
    let (folder, file) = (Folder::new("healthy-level-first"), scenario("healthy-level-first"));
    let (page, found) = analyze(&folder, &["explain", &file, "--set", "cpu=300m"]);
    assert_eq!(column(&found["causes"], "conditions"), json!([["sale"], ["cpu"]]), "{page}");
    assert_has(
        &page,
        &["with cpu-limit = 2 for back (cpu=2)", "12:00:11 no longer: a pod of back"],
    );
    let (page, _) = analyze(&folder, &["cutsets", &file, "--target", "partial"]);
    assert_has(&page, &["sale + cpu=300m", "with cpu=2", "the steps run as written"]);
}

#[test]
#[ignore = "slow"]
fn operator_can_refrain_until_the_action() {
    let (folder, file) = (Folder::new("quick-operator"), scenario("quick-operator"));
    let (page, _) = analyze(&folder, &["explain", &file, "--sealed"]);
    assert_has(&page, &["Sealed between 12:00:41 and 12:00:42"]);
}

#[test]
fn verdict_says_how_and_where_requests_failed() {
    let page = words(&succeed(&["run", &scenario("late-answers"), "--verbose"]).0);
    assert_has(
        &page,
        &["132 j requests were late, with most of their time spent at back, after 1.01 s"],
    );
}

#[test]
fn fuzz_and_run_agree_about_a_run_without_faults() {
    let (folder, file) = (Folder::new("leak-without-a-step"), scenario("leak-without-a-step"));
    let page = words(&succeed(&["run", &file, "--verbose"]).0);
    assert!(page.contains("Verdict") && !page.contains("make it a factor"), "{page}");
    let cache = folder.path("cache");
    let refused = anatomy(&["fuzz", &file, "--lasting", "--seeds", "0..2", "--cache", &cache]);
    assert_has(&String::from_utf8_lossy(&refused.stderr), &["its severity is total"]);
}

#[test]
fn report_tells_and_draws_the_chain_with_one_value_for_each_figure() {
    let (folder, file) = (Folder::new("dns-needs-api"), scenario("dns-needs-api"));
    let path = folder.path("report.html");
    succeed(&["report", "--run", &file, "-o", &path]);
    let html = std::fs::read_to_string(path).expect("a page");
    let page = words(html.split("<script").next().expect("the page"));
    let chain =
        ["no apiserver write reaches etcd", "dns stops serving", "DNS lookups from edge fail"];
    let (story, _) = page.split_once("class=\"figures\"").expect("the summary");
    assert!(chain.map(|link| story.find(link).expect(link)).is_sorted(), "{story}");
    assert_has(
        &page,
        &[
            "<dt>Total outage</dt><dd>4 min 40 s</dd>",
            "<dt>total outage</dt><dd>4 min 40 s</dd>",
            "<dt>Time to detect</dt><dd>31 s</dd>",
            "<dt>time to detect</dt><dd>31 s</dd>",
            "<td>5 min</td><td>41 s</td><td>31 s</td>",
            "id=\"service-dns\" data-state=\"down\"",
            "id=\"machine-master-1\" data-state=\"down\"",
            "id=\"service-web\" data-state=\"ok\"",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn timeline_folds_repeated_lines_unless_it_is_full() {
    let file = scenario("dns-needs-api");
    let count = |options: &[&str]| {
        let page = words(&succeed(&[&["run", &file], options].concat()).0);
        page.matches("no longer leads kube-scheduler").count()
    };
    assert_eq!((count(&["--verbose"]), count(&["--full-timeline"])), (1, 2));
}
