//! `explain`, `cutsets` and `report` claim no more than their runs show. The first line of each
//! scenario in this folder states the right result.

use std::process::Command;

use serde_json::{Value, json};

use super::small::{Folder, parse, succeed};

pub fn scenario(name: &str) -> String {
    format!("{}/tests/claims/{name}.toml", env!("CARGO_MANIFEST_DIR"))
}

/// Executes an analysis. Returns its page, with single spaces between words, and its JSON.
pub fn analyze(folder: &Folder, arguments: &[&str]) -> (String, Value) {
    let cache = folder.path("cache");
    let arguments = [arguments, &["--cache", &cache]].concat();
    let page = succeed(&super::program::verbose(&arguments))
        .0
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    (page, parse(&succeed(&[&arguments[..], &["--json"]].concat()).0))
}

pub fn column(list: &Value, key: &str) -> Value {
    list.as_array().expect("a list").iter().map(|one| one[key].clone()).collect()
}

/// Returns the text of the section `causes` in the report of a scenario.
fn causes_in_report(folder: &Folder, scenario: &str, analyses: &[&str]) -> String {
    let page = folder.path("report.html");
    succeed(&[&["report", "--run", scenario, "-o", &page], analyses].concat());
    let page = std::fs::read_to_string(page).expect("a page");
    let (_, section) = page.split_once("<section id=\"causes\">").expect("the section");
    section.split("</section>").next().expect("its text").to_owned()
}

#[test]
#[ignore = "slow"]
fn both_necessary_steps_are_causes_and_the_clock_is_none() {
    let (folder, file) = (Folder::new("causes-herring"), scenario("causes-herring"));
    let (page, found) = analyze(&folder, &["explain", &file]);
    assert_eq!(column(&found["causes"], "conditions"), json!([["step.1"], ["step.2"]]), "{page}");
    assert_eq!(column(&found["causes"], "tested"), json!([true, true]));
    let roles = json!(["cause", "cause", "unchanged", "worsens", "worsens"]);
    assert_eq!(column(&found["steps"], "role"), roles, "{page}");

    let replay = found["causes"][1]["replay"].as_str().expect("a command");
    let replay = replay.replacen("anatomy", "\"$0\"", 1);
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &replay, env!("CARGO_BIN_EXE_anatomy")])
        .env("ANATOMY_STATE", folder.path("state"));
    let output = shell.output().expect("a shell");
    assert!(output.stdout.starts_with(b"the same run"), "{output:?}");

    let tested = causes_in_report(&folder, &file, &["--explanation", &folder.path("cache")]);
    let has = |text: &str| tested.contains(text);
    assert!(has("<h2>Causes</h2>") && has("auth") && has("catalogue") && !has("clock"), "{tested}");
}

#[test]
#[ignore = "slow"]
fn harmless_clock_has_neither_an_order_nor_an_effect() {
    let (folder, file) = (Folder::new("order-herring"), scenario("order-herring"));
    let (page, found) = analyze(&folder, &["explain", &file]);
    assert_eq!(column(&found["causes"], "conditions"), json!([["power"]]), "{page}");
    assert_eq!(column(&found["order"], "controls_reach"), json!([false]), "{page}");
    assert!(!page.contains("the order matters"), "{page}");
    // The loss of power has symptoms at once, and the run without the clock is the same.
    assert_eq!(found["armed"], json!([]), "{page}");

    let untested = causes_in_report(&folder, &file, &[]);
    assert!(untested.contains("<h2>Untested candidates</h2>"), "{untested}");
}

#[test]
#[ignore = "slow"]
fn two_sufficient_faults_are_redundant_causes_and_two_cut_sets() {
    let folder = Folder::new("redundant");
    let text = std::fs::read_to_string(scenario("two-seeds")).expect("a scenario");
    let fault = |action: &str| {
        format!("[[step]]\nact = 'a'\nat = '+10s'\nactor = 'ops'\non = 'all members'\n{action}\n")
    };
    let head = text.split("[[step]]").next().expect("the text before the steps");
    let steps = fault("action = 'pause'\nduration = '100s'") + &fault("action = 'power-off'");
    let file = folder.path("it's mine.toml");
    std::fs::write(&file, head.to_owned() + &steps).expect("a file");
    let (page, found) = analyze(&folder, &["explain", &file]);
    assert_eq!(column(&found["causes"], "conditions"), json!([["step.1", "step.2"]]), "{page}");
    assert!(page.contains("total remains as long as one of these 2"), "{page}");
    let (page, found) = analyze(&folder, &["cutsets", &file]);
    let cuts = column(&found["families"][0]["cuts"], "conditions");
    assert_eq!(cuts, json!([["step.1"], ["step.2"]]), "{page}");
}

#[test]
#[ignore = "slow"]
fn fault_that_fails_with_a_part_of_the_seeds_is_reported_with_that_share() {
    for name in ["two-seeds", "refuted-cut-set"] {
        let (page, found) = analyze(&Folder::new(name), &["cutsets", &scenario(name)]);
        let search = &found["families"][0];
        assert_eq!(column(&search["cuts"], "conditions"), json!([["power"]]), "{page}");
        let fresh = &search["cuts"][0]["fresh"];
        let [hits, runs] = ["hits", "runs"].map(|key| fresh[key].as_u64().expect("a number"));
        assert!(search["varies"] == true && runs >= 20 && (4..=16).contains(&hits), "{page}");
        assert!(page.contains("but not sufficient"), "{page}");
        assert_eq!(search["cuts"][0]["held"], "confirmed", "{page}");
        assert!(page.contains("varies between seeds") && !page.contains("irrelevant"), "{page}");
    }
}
