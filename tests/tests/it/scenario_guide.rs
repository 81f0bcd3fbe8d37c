//! The scenario files in the second part of `docs/outages/tutorial.md` and in `docs/outages/scenarios.md`.

use harness_explore::story::{story, summarize};
use harness_report::incident_report::Report;
use harness_report::terminal;
use harness_scenario::Scenario;
use harness_scenario::outcome::Severity;
use test_support::manual;

use crate::short_incident::run;

const TUTORIAL: &str = include_str!("../../../docs/outages/tutorial.md");
const REFERENCE: &str = include_str!("../../../docs/outages/scenarios.md");

/// Returns the blocks of the tutorial's part on Kubernetes, and then those of the reference.
fn guide() -> impl Iterator<Item = manual::Block<'static>> {
    let (_, part) = TUTORIAL.split_once("\n## An outage in Kubernetes\n").expect("the heading");
    manual::blocks(part).into_iter().chain(manual::blocks(REFERENCE))
}

/// Returns the TOML blocks of the guide.
fn blocks() -> Vec<&'static str> {
    guide().filter(|block| block.language == "toml").map(|block| block.text).collect()
}

/// Returns the file of the tutorial after its last step, with `more` at its end.
fn tutorial(more: &str) -> Scenario {
    let blocks = blocks();
    let (file, reaction) = (blocks[0], blocks[1]);
    // The guide says: "Insert these lines between the two steps".
    let second = file.rfind("[[step]]").expect("two steps");
    let text = format!("{}{reaction}\n{}{more}", &file[..second], &file[second..]);
    Scenario::parse("mine", "mine.toml", &text).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn variant_in_the_reference_is_valid() {
    let block = guide().find(|block| block.text.starts_with("include = \"monzo-2017\""));
    let variant = Scenario::parse("mine", "mine.toml", block.expect("the example").text);
    let variant = variant.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(variant.main_act().steps[2].action.keyword(), "restart-apiservers");
}

#[test]
fn every_toml_block_of_the_guide_is_valid() {
    let blocks = blocks();
    Scenario::parse("mine", "mine.toml", blocks[0]).unwrap_or_else(|error| panic!("{error}"));
    let more = &blocks[2..];
    assert!(!more.is_empty());
    more.iter().for_each(|block| drop(tutorial(block)));
}

#[test]
#[ignore = "slow"]
fn first_run_of_the_tutorial_has_the_verdict_that_it_shows() {
    let scenario = Scenario::parse("mine", "mine.toml", blocks()[0]).expect("a valid file");
    let outcome = run(scenario.clone(), &[], scenario.seed);
    let story = story(&scenario, &summarize(&scenario, &outcome), None);
    assert!(story.iter().any(|it| it.text.contains("has a ready pod")), "{story:?}");
    let page = terminal::render_verdict(&scenario, &outcome);
    let page = anstream::adapter::strip_str(&page).to_string();
    let shown = guide().find(|block| block.language == "text");
    assert!(manual::shows(&format!("…{}", shown.expect("a verdict").text), &page), "{page}");
}

#[test]
#[ignore = "slow"]
fn generator_of_the_tutorial_shortens_its_outage() {
    let scenario = tutorial("");
    let seed = scenario.seed;
    let off = run(scenario.clone(), &[], seed);
    let on = run(scenario, &["generator=reactive"], seed);
    assert!(off.severity > Severity::Ok && !off.causal_chain.is_empty(), "{:?}", off.reasons);
    let restored = |outcome: &harness_scenario::Outcome| {
        let step = outcome.timeline.iter().find(|entry| entry.kind == "step.power-on");
        step.map(|entry| entry.at)
    };
    assert!(restored(&on) < restored(&off));
}

#[test]
#[ignore = "slow"]
fn repeated_fault_is_one_candidate_and_does_not_end_the_outage() {
    let head = blocks()[0].split("[[step]]").next().expect("a head").replace("14:20", "14:06");
    let steps = r#"
        [[step]]
        act = "afternoon"
        at = "14:00"
        actor = "switch"
        action = "packet-loss"
        from = "zone a"
        to = "zone b"
        amount = "2%"
        duration = "20s"

        [[step]]
        act = "afternoon"
        at = "14:02"
        actor = "switch"
        action = "partition"
        from = "all nodes"
        to = "all nodes"
        duration = "59999ms"
        every = "60s"
        times = 2
    "#;
    let scenario = &Scenario::parse("mine", "mine.toml", &(head + steps)).expect("a valid file");
    let outcome = &run(scenario.clone(), &[], 0);
    let kinds: Vec<&str> = outcome.causal_chain.iter().map(|entry| entry.kind.as_str()).collect();
    assert_eq!(kinds, ["step.packet-loss", "step.cut"]);
    assert_eq!(outcome.effects_of_steps().len(), 2);
    let page = Report { scenario, outcome, events: &[], analyses: &Default::default(), build: "" }
        .html(None, &[]);
    assert!(page.contains("No run has tested what would have prevented it"), "the summary");
    let titles = Vec::from_iter(page.split("<title>").filter_map(|it| it.split('<').next()));
    assert!(titles.iter().any(|it| it.starts_with("14:02:00 a partition")), "{titles:?}");
}
