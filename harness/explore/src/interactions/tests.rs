//! Tests of the candidates, the planner and the search, without a simulator.

use std::collections::BTreeSet;

use harness_scenario::StepTrigger;
use harness_scenario::outcome::{Severity, Violation, fixtures};

use super::*;
use crate::fixtures::interactions::{Loss, loss, search};

const TIMING: Timing = Timing { gap: 20, window: 80 };

pub(super) fn stage(name: &str, more: &str, set: &[&str]) -> Stage {
    let mut source = harness_scenario::source(name).expect(name);
    source.text += more;
    let scenario = source.parse().expect(name);
    let mut settings = scenario.defaults();
    set.iter().for_each(|it| settings.set(&scenario, it).expect(it));
    Stage::new(&source, &settings, 0, TIMING).expect(name)
}

pub(super) fn select(
    stage: &Stage,
    only: &str,
    skip: &str,
    targets: usize,
) -> Result<Selection, String> {
    let [only, skip] =
        [only, skip].map(|it| Vec::from_iter(it.split_terminator(',').map(String::from)));
    Selection::of(stage, &only, &skip, targets)
}

fn names(selection: Result<Selection, String>) -> String {
    Vec::from_iter(selection.expect("candidates").candidates.iter().map(Candidate::name)).join(" ")
}

fn pairs(findings: &[Finding]) -> Vec<String> {
    findings.iter().map(|it| format!("{} {}", it.cell.first, it.cell.second)).collect()
}

#[test]
fn baseline_ends_with_the_window() {
    let stage = stage("ordinary-day", "", &[]);
    let baseline = stage.baseline().expect("a valid scenario");
    let length = baseline.acts.last().expect("an act").lasts_at_most();
    assert_eq!(length.as_secs(), stage.time(1) as u64 + TIMING.window);
}

#[test]
#[ignore = "slow"]
fn candidates_are_valid_in_every_kind_of_scenario() {
    let files = ["examples/reddit-2023", "real-programs/redis", "real-programs/postgres"]
        .map(|it| format!("{}/../../docs/{it}.toml", env!("CARGO_MANIFEST_DIR")));
    let built_in = harness_scenario::BUILT_IN.iter().map(|it| it.0);
    for name in built_in.chain(files.iter().map(String::as_str)) {
        let stage = stage(name, "", &[]);
        let all = select(&stage, "", "", 1).expect(name).candidates;
        let catalog = stage.catalog(&all).expect(name);
        for n in 0..all.len() {
            catalog.settings([None, Some(n)]).expect(name);
        }
        stage.four_runs([&all[0], &all[1]]).expect(name);
        stage.baseline().expect(name);
        for fault in &stage.scenario.commands.faults {
            assert!(all.iter().any(|it| it.kind == fault.name), "{name}: {}", fault.name);
        }
    }
}

#[test]
fn patterns_select_kinds_and_targets() {
    let stage = stage("ordinary-day", "", &["workers=3"]);
    let chosen = |only, skip, targets| names(select(&stage, only, skip, targets));
    assert_eq!(chosen("feed", "restart", 6), "rollout:feed scale-down:feed scale-to-zero:feed");
    assert_eq!(chosen("drain,Mesh Restart", "node-2", 6), "drain:node-1 drain:node-3 mesh-restart");
    assert_eq!(
        chosen("kill,kill:node-3", "", 3),
        "kill:etcd-1 kill:node-1 kill:master-1 kill:node-3"
    );
    assert_eq!(select(&stage, "drain", "", 2).expect("a kind").over_limit, ["drain:node-3"]);
    for (only, help) in [("drian", "`drain`"), ("drain:node-4", "drain:node-3"), (":", "--list")] {
        let error = select(&stage, only, "", 6).expect_err(only);
        assert!(error.contains(help), "{error}");
    }
}

#[test]
fn candidates_with_the_same_steps_are_selected_once() {
    let shop = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/healthy-shop.toml");
    let stage = stage(shop, "", &[]);
    let chosen = |only| names(select(&stage, only, "", 6));
    assert_eq!(chosen("restart:web,process-kill:web"), "restart:web");
    assert_eq!(chosen("power-loss:node-1,node-loss:node-1"), "power-loss:node-1");
    assert_eq!(chosen("node-loss:node-1,restart:web"), "restart:web node-loss:node-1");
}

#[test]
fn targets_are_the_single_machines_that_the_settings_give() {
    let path = |file: &str| format!("{}/../../{file}.toml", env!("CARGO_MANIFEST_DIR"));
    let etcd = stage(&path("harness/cli/tests/small"), "", &["members=3"]);
    assert_eq!(names(select(&etcd, "kill", "", 9)), "kill:etcd-1 kill:etcd-2 kill:etcd-3");
    etcd.catalog(&select(&etcd, "", "", 9).expect("candidates").candidates).expect("valid");
    let redis = stage(&path("docs/real-programs/redis"), "", &[]);
    assert_eq!(names(select(&redis, "kill", "", 2)), "kill:redis-1 kill:sentinel-1");
}

#[test]
fn window_follows_the_last_step_and_settings_carry_over() {
    let more = r#"
        [[factor]]
        name = "first"
        kind = "fault"
        levels = ["on", "off"]
        [[step]]
        act = "afternoon"
        at = "+60s"
        actor = "a"
        action = "pause"
        on = "etcd-1"
        duration = "5s"
        factor = "first"
        [[rule]]
        name = "never"
        when = "false"
        action = "restart-apiservers"
    "#;
    let stage = stage("ordinary-day", more, &["linkerd=1.0.0", "step.2=off"]);
    let all = select(&stage, "drain:node-1,power-loss:node-2", "", 6).expect("two").candidates;
    let (scenario, settings) = stage.four_runs([&all[1], &all[0]]).expect("a valid scenario");
    let times = settings.map(|settings| {
        let enabled = scenario.steps().filter(|it| it.trigger(&settings) != StepTrigger::Never);
        Vec::from_iter(enabled.map(|it| it.at.as_secs()))
    });
    assert_eq!(times, [vec![60], vec![60, 100, 160], vec![60, 120], vec![60, 100, 120, 160]]);
    assert_eq!(scenario.acts[0].lasts_at_most().as_secs(), 200);
    assert_eq!(scenario.defaults().level("linkerd"), "1.0.0");
    let recipe = stage.catalog(&all).and_then(|it| it.settings([Some(1), Some(0)])).expect("valid");
    let expected = ["14:01:40=step.3:now", "14:02:00=step.2:now", "14:02:40=step.4:now"];
    assert_eq!(Vec::from_iter(recipe.recipe_texts()), expected);
}

#[test]
fn every_pair_of_kinds_runs_in_both_orders_before_targets_vary() {
    let all = select(&stage("ordinary-day", "", &[]), "", "", 6).expect("candidates").candidates;
    let single = |it: &Candidate| Single {
        loss: if it.target.starts_with("node") { 1.0 } else { 0.0 },
        ..harmless(it)
    };
    let order = planner::order(&Vec::from_iter(all.iter().map(single)));
    assert_eq!(BTreeSet::from_iter(&order.pairs).len(), all.len() * (all.len() - 1));
    assert!(order.pairs.chunks(2).all(|it| it[0] == [it[1][1], it[1][0]]));
    let kinds = |pair: &[usize; 2]| pair.map(|n| all[n].kind.as_str());
    let first_round = &order.pairs[..order.covering];
    let covered = BTreeSet::from_iter(first_round.iter().map(kinds));
    assert_eq!(covered, order.pairs.iter().map(kinds).collect());
    let targets = |wanted: [&str; 2]| {
        let found = Vec::from_iter(first_round.iter().filter(|it| kinds(it) == wanted));
        assert_eq!(found.len(), 1);
        BTreeSet::from(found[0].map(|n| all[n].target.as_str()))
    };
    assert_eq!(targets(["pause", "power-loss"]), ["node-1", "node-2"].into());
    assert_eq!(targets(["scale-down", "restart"]).len(), 1);
}

#[test]
fn search_reports_an_interaction_but_no_sum_and_no_chance_result() {
    let found = search(loss, |_| {}).expect("a result");
    assert_eq!(pairs(&found.findings), ["scale-down:feed surge:app-feed"]);
    assert_eq!(pairs(&found.unconfirmed), ["rollout:feed surge:app-feed"]);
    let seeds = found.findings[0].confirmations.iter().map(|it| (it.seed, it.excess));
    assert_eq!(Vec::from_iter(seeds), [(1, 70.0), (2, 70.0), (3, 70.0)]);
    assert_eq!((found.cells.len(), found.not_tried.pairs.len()), (6 * 5, 0));
    let sum = found.cells.iter().find(|it| it.trial.loss_both == 40.0).expect("a cell");
    assert_eq!((sum.trial.excess, sum.trial.interacts), (0.0, false));
}

#[test]
fn options_limit_the_pairs_and_the_findings() {
    let found = search(loss, |it| (it.budget, it.min_excess) = (Some(4), 100.0)).expect("a result");
    let Coverage { pairs, kind_pairs, .. } = &found.not_tried;
    assert_eq!((found.cells.len(), pairs.len(), kind_pairs.len()), (4, 26, 21 - 4));
    let any_pair: Loss = |actions, _| if actions.len() == 2 { 30 } else { 0 };
    let count = |change| search(any_pair, change).expect("a result").findings.len();
    assert_eq!(count(|it| (it.budget, it.top) = (Some(8), 2)), 2);
    assert_eq!(count(|it| (it.budget, it.min_excess) = (Some(8), 31.0)), 0);
}

#[test]
fn degraded_scenario_is_rejected() {
    let Err(SearchError::Unhealthy(why)) = search(|_, _| 30, |_| {}) else { panic!("healthy") };
    assert!(why.contains("degraded") && why.contains("prepaid-payment"), "{why}");
}

#[test]
fn violation_counts_only_if_neither_candidate_has_it_alone() {
    let request = fixtures::request();
    let key = crate::sweep::RunKey::of(&request, "");
    let mut good =
        crate::runs::RunSummary::of(&request.scenario, key, &fixtures::outcome(&request), None);
    good.violations.clear();
    let mut bad = good.clone();
    bad.violations.push(Violation { checker: "books".to_owned(), ..Violation::default() });
    let new = Trial::of([&good, &good, &good, &bad], 10.0);
    let known = Trial::of([&good, &good, &bad, &bad], 10.0);
    assert!(new.interacts && !known.interacts);
    assert!(new.rank(&Trial { excess: 100.0, ..known }).is_lt());
}

fn titles(found: &Interactions) -> Vec<&str> {
    found.weaknesses.iter().map(|it| it.case.title.as_str()).collect()
}

#[test]
fn findings_are_ranked_by_loss_and_none_fails_by_definition() {
    let found = search(loss, |_| {}).expect("a result");
    assert_eq!(
        titles(&found),
        ["mesh-restart", "scale-down:feed, then surge:app-feed", "drain:node-1"]
    );
    let expected = found.candidates.iter().filter(|it| it.is_expected);
    assert_eq!(Vec::from_iter(expected.map(|it| it.candidate.name())), ["restart:feed"]);
}

#[test]
fn check_reruns_findings_that_the_search_does_not_reach() {
    let only_mesh: Loss = |actions, _| if actions == ["restart-mesh"] { 80 } else { 0 };
    let found = search(only_mesh, |options| {
        let text = serde_json::to_string(&search(loss, |_| {}).expect("a result")).expect("JSON");
        let text = text.replace("drain:node-1", "drain:node-99");
        options.against = Some(Earlier::parse(&text).expect("a result"));
        options.budget = Some(0);
    });
    let statuses = Vec::from_iter(found.expect("a result").statuses().flatten());
    assert_eq!(statuses, [Status::StillFailing, Status::Fixed, Status::CannotRun]);
}

#[test]
fn blocked_recoveries_run_first_and_the_default_budget_still_covers_all_kinds() {
    let shop = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/healthy-shop.toml");
    let all = select(&stage(shop, "", &[]), "", "", 6).expect("candidates").candidates;
    let singles = Vec::from_iter(all.iter().map(harmless));
    let mut order = planner::order(&singles);
    order.promote_blocked_recoveries(&singles);
    let kinds = |pairs: &[[usize; 2]]| {
        BTreeSet::from_iter(pairs.iter().map(|it| it.map(|n| all[n].kind.as_str())))
    };
    for pair in [["registry-outage", "drain"], ["scale-down", "rollout"], ["drain", "drain"]] {
        assert!(kinds(&order.pairs[..60]).contains(&pair), "{pair:?}");
    }
    assert_eq!(kinds(&order.pairs[..order.covering + planner::EXTRA_PAIRS]), kinds(&order.pairs));
}

#[test]
fn cordon_is_paired_only_on_request() {
    let shop = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/healthy-shop.toml");
    for (only, is_paired) in [("", false), ("cordon,drain", true)] {
        let all = select(&stage(shop, "", &[]), only, "", 1).expect("candidates").candidates;
        let cordon = all.iter().position(|candidate| candidate.kind == "cordon").expect("a cordon");
        let order = planner::order(&Vec::from_iter(all.iter().map(harmless)));
        assert_eq!(order.pairs.iter().any(|pair| pair.contains(&cordon)), is_paired);
    }
}

#[test]
fn selection_does_not_change_the_number_of_candidates() {
    let shop = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/healthy-shop.toml");
    let stage = stage(shop, "", &[]);
    let totals = [("", 6), ("", 1), ("drain", 6), ("node-loss,web", 2)].map(|(only, targets)| {
        let selection = select(&stage, only, "", targets).expect("candidates");
        selection.candidates.len() + selection.over_limit.len() + selection.excluded.len()
    });
    assert_eq!(totals, [totals[0]; 4]);
}

fn harmless(candidate: &Candidate) -> Single {
    Single {
        candidate: candidate.clone(),
        loss: 0.0,
        severity: Severity::Ok,
        has_effect: true,
        is_outage: false,
        is_expected: false,
        inconclusive: Vec::new(),
    }
}
