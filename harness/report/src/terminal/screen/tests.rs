//! Tests the summaries on constructed runs and story lines.

use anstream::adapter::strip_str;

use super::*;
use harness_explore::fixtures::{counterfactual, monzo};
use harness_explore::story::Basis;
use harness_scenario::outcome::{
    ActSpan, ProgramLog, RealPrograms, RunRecord, Sample, StepOutcome, StepResult, Violation,
    fixtures,
};

/// Returns a run with one `current-payment` request per second, which fails during `failing`.
fn outcome(acts: &[(i32, i32)], failing: std::ops::Range<i32>) -> Outcome {
    let sample = |at: i32| Sample {
        journey: "current-payment".into(),
        at: at.into(),
        ok: !failing.contains(&at),
    };
    let act = |it: &(i32, i32)| ActSpan {
        name: "outage".to_owned(),
        start: it.0.into(),
        end: it.1.into(),
    };
    let samples = acts.iter().flat_map(|it| it.0..it.1).map(sample).collect();
    let record =
        RunRecord { samples, acts: acts.iter().map(act).collect(), ..RunRecord::default() };
    Outcome::of(&fixtures::request(), record)
}

fn line(kind: LineKind, at: i32, depth: usize, text: &str, causes: &[usize]) -> Line {
    let mut line = Line::new(kind, Some(at.into()), depth, text.to_owned(), Basis::Observed);
    line.causes = causes.to_vec();
    line
}

fn plain(page: &str) -> String {
    let page = strip_str(page).to_string();
    let mut lines =
        page.lines().filter(|line| !line.contains("anatomy ") && !line.contains("cargo run"));
    assert!(lines.all(|line| line.chars().count() <= width()), "{page}");
    page
}

fn top(outcome: &Outcome, lines: &[Line]) -> String {
    let scenario = Scenario { causes: Vec::new(), ..(*fixtures::request().scenario).clone() };
    let run = summarize(&scenario, outcome);
    let top = top_lines(&scenario, &run, &headline::summary(&scenario, &run));
    plain(&(top + &overview(&scenario, &run, lines, headline::periods(&run))))
}

fn screen(outcome: &Outcome) -> String {
    plain(&run_screen(&fixtures::request().scenario, outcome))
}

#[test]
fn overview_has_a_headline_a_curve_phases_and_a_bracket_per_loop() {
    let mut lines = [
        line(LineKind::Step, 10, 0, "a surge begins", &[]),
        line(LineKind::State, 74, 1, "web retries", &[0, 3]),
        line(LineKind::State, 75, 2, "web is killed", &[1]),
        line(LineKind::State, 79, 2, "db is full", &[1]),
        line(LineKind::State, 80, 1, "api retries", &[0, 5]),
        line(LineKind::State, 81, 2, "dns is full", &[4]),
        line(LineKind::End, 130, 0, "the surge ends", &[]),
        line(LineKind::InForce, 170, 0, "a clock jumps", &[]),
    ];
    for n in [1, 3, 4, 5] {
        (lines[n].in_loop, lines[n].basis) = (true, Basis::Tested);
    }
    let expected = "\
TOTAL OUTAGE  14:11:20 to 14:12:20 (1 min)
  success                  ╷14:11:20   failed
  current-payment  ████████▁▁▁▁▁▁████  60 of 180
  journey: one kind of request · [A] labels a cause · (from A): caused by A · (with A): also by A
  14:10:10   [A] a surge begins
  14:11:14 ✓ └→ web retries      ◄─┐ loop
  14:11:15      ├→ web is killed   │
  14:11:19 ✓    └→ db is full    ──┘
TOTAL OUTAGE
  14:11:20 ✓ api retries (from A) ◄─┐ loop
  14:11:21 ✓ └→ dns is full       ──┘
  14:12:10   the surge ends
RECOVERED at 14:12:20
  14:12:50   a clock jumps

";
    assert_eq!(top(&outcome(&[(0, 180)], 80..140), &lines), expected);
}

#[test]
fn distant_cause_gets_a_letter_and_an_unlinked_step_no_mark() {
    let lines = [
        line(LineKind::Step, 5, 0, "a quota", &[]),
        line(LineKind::InForce, 10, 0, "a delay", &[]),
        line(LineKind::Step, 20, 0, "a deletion", &[]),
        line(LineKind::State, 20, 1, "no pod", &[0, 2]),
    ];
    let page = top(&outcome(&[(0, 60)], 20..30), &lines);
    let expected = "[A] a quota\n  14:10:10  a delay\n  14:10:20  a deletion → no pod (with A)\n";
    assert!(page.contains(expected), "{page}");
    assert!(page.find("[A] labels a cause") < page.find("[A] a quota"), "{page}");
    assert!(
        page.contains("labels")
            && !top(&outcome(&[(0, 60)], 20..30), &lines[..3]).contains("labels")
    );
}

#[test]
fn cause_that_follows_its_state_is_marked_as_later() {
    let lines =
        [line(LineKind::State, 5, 0, "no pod", &[1]), line(LineKind::Step, 25, 0, "a quota", &[])];
    let page = top(&outcome(&[(0, 60)], 20..30), &lines);
    assert!(page.contains("no pod (later from A)\n  14:10:25  [A] a quota"), "{page}");
}

#[test]
fn recovery_is_partial_while_a_journey_still_fails() {
    let failing = |name: &'static str, until: i32| {
        (0..300).map(move |at| Sample {
            journey: name.into(),
            at: at.into(),
            ok: !(60..until).contains(&at),
        })
    };
    let samples = failing("current-payment", 140).chain(failing("app-feed", 260)).collect();
    let acts = outcome(&[(0, 300)], 0..0).acts;
    let record = RunRecord { samples, acts, ..RunRecord::default() };
    let page = top(&Outcome::of(&fixtures::request(), record), &[]);
    let headline = "OUTAGE  14:11:00 to 14:14:20 (3 min 20 s), total from 14:11:00 to 14:12:20\n";
    assert!(page.starts_with(headline), "{page}");
    assert!(page.contains("TOTAL OUTAGE\nPARTLY RECOVERED\nRECOVERED at 14:14:20\n"), "{page}");
}

#[test]
fn named_causes_are_listed_only_if_the_run_has_them_and_fails() {
    let scenario = fixtures::request().scenario;
    let untriggered = outcome(&[(0, 180)], 80..140);
    let mut failed = crate::headline::with_triggers(untriggered.clone());
    let titles = ["ROOT CAUSES", "gRPC client bug", "incompatibility", "human error"];
    let listed = |outcome: &Outcome| titles.map(|title| screen(outcome).contains(title));
    assert_eq!(listed(&untriggered), [false; 4], "neither bug was triggered");
    assert_eq!(listed(&failed), [true, true, true, false], "the mesh was not restarted");
    let factor = Some("mesh-restart".to_owned());
    failed.steps.push(StepOutcome { factor, taken: true, ..StepOutcome::default() });
    assert_eq!(listed(&failed), [true; 4]);
    failed.settings.set(&scenario, "kubernetes=1.5").expect("a level");
    assert_eq!(listed(&failed), [false; 4], "the other causes do not explain this failure");
    assert_eq!(listed(&outcome(&[(0, 180)], 0..0)), [false; 4]);
}

#[test]
fn screen_fits_a_narrow_terminal() {
    for columns in [60, 80, 100] {
        crate::terminal::set_width(columns);
        let page = screen(&fixtures::outcome(&fixtures::request()));
        assert!(width() == columns && page.contains("current-payment"), "{page}");
    }
}

#[test]
fn curve_of_a_long_run_fits_and_keeps_a_short_dip() {
    let page = top(&outcome(&[(0, 14_400)], 7000..7001), &[]);
    assert!(page.contains("█▇█") && page.contains("1 of 14,400"), "{page}");
}

#[test]
fn curve_includes_an_earlier_act_only_if_it_has_failures() {
    let acts = [(-90_000, -89_880), (0, 30)];
    let lines = [-90_010, -89_990].map(|at| line(LineKind::Step, at, 0, "a step", &[]));
    let page = top(&outcome(&acts, -89_990..-89_920), &lines);
    assert!(page.contains(" █▁▁▁▁▁▁▁████┊███ "), "{page}");
    assert!(
        page.contains(" warm-up   a step\nTOTAL OUTAGE\nThu 26 Oct 13:10:10  a step\n"),
        "{page}"
    );
    assert!(top(&outcome(&acts, 10..20), &lines).contains(" █▁█ "));
}

#[test]
fn long_texts_wrap_and_further_unlinked_steps_are_counted() {
    let mut lines = vec![line(LineKind::InForce, 5, 0, "a fault", &[]); 18];
    lines[0] = line(LineKind::State, 5, 80, &"word ".repeat(60), &[]);
    lines[0].in_loop = true;
    let page = top(&outcome(&[(0, 60)], 10..20), &lines);
    assert_eq!(["word", "fault", "5 later steps"].map(|it| page.matches(it).count()), [60, 12, 1]);
    let rows =
        vec![
            ["word ".repeat(20), "1,000".to_owned(), "ok".to_owned(), "prevents it ".repeat(9)];
            14
        ];
    let table = plain(&explanation::table(&rows));
    assert!(table.matches("word").count() == 240 && table.ends_with("and 2 more\n"), "{table}");
}

#[test]
fn lines_for_scripts_equal_those_of_the_verdict() {
    let request = fixtures::request();
    for outcome in [fixtures::outcome(&request), outcome(&[(0, 60)], 0..0), outcome(&[], 0..0)] {
        let (page, verdict) =
            (screen(&outcome), plain(&verdict::verdict(&request.scenario, &outcome)));
        assert!(page.lines().count() <= 30 + request.scenario.causes.len(), "{page}");
        for label in [outcome.severity.name(), "digest", "replay"] {
            let is_own = |line: &&str| line.starts_with(&format!("  {label} "));
            let expected = verdict.lines().find(is_own).expect(label);
            assert_eq!(Vec::from_iter(page.lines().filter(is_own)), [expected]);
        }
    }
}

/// Returns a degraded run with every kind of warning, and the texts that both summaries must show.
fn with_warnings() -> (Outcome, [&'static str; 5]) {
    let mut outcome = outcome(&[(0, 60)], 10..20);
    let step =
        |result| StepOutcome { action: "deploy".to_owned(), result, ..StepOutcome::default() };
    outcome.steps =
        [StepResult::NoEffect, StepResult::Failed, StepResult::Unfinished].map(step).into();
    outcome.violations = vec![Violation {
        checker: "lease".to_owned(),
        text: "it is gone".to_owned(),
        data_loss: false,
    }];
    outcome.inconclusive = vec!["no read succeeded".to_owned()];
    let expected = [
        "no effect   deploy",
        "failed      deploy",
        "unfinished  deploy",
        "violations  lease: it is gone",
        "inconclusive no read succeeded",
    ];
    (outcome, expected)
}

#[test]
fn warnings_stay_visible() {
    let (mut outcome, expected) = with_warnings();
    let lines = (0..50).map(|n| (3.002, format!("line {n}"))).collect();
    outcome.real_programs = Some(RealPrograms {
        not_exact: Some("it used rdrand".to_owned()),
        notes: vec!["a socket option is ignored".to_owned()],
        logs: vec![ProgramLog { of: "db".to_owned(), lines }],
        ..RealPrograms::default()
    });
    let mut scenario = (*fixtures::request().scenario).clone();
    scenario.workload.journeys[0].rate = 0.01;
    let page = plain(&run_screen(&scenario, &outcome));
    let more = ["rdrand", "socket option", "line 49", "too few requests", "assumed ", "try again"];
    for text in expected.into_iter().chain(more) {
        assert_eq!(page.matches(text).count(), 1, "{text}: {page}");
    }
    assert!(!page.contains("line 40"), "{page}");
    assert!(page.contains(".002  line 49"), "{page}");
}

#[test]
fn explanation_keeps_warnings_requested_sections_and_lines_for_scripts() {
    let (scenario, (outcome, expected)) = (monzo(), with_warnings());
    let mut found = counterfactual::explained(|plan| plan.pairs = 1);
    found.skipped.push("etcd-upgrade=off".to_owned());
    let page =
        plain(&explanation_screen(&scenario, &summarize(&scenario, &outcome), &found, "my cache"));
    let more = [
        "Necessity and sufficiency",
        "excluded    etcd-upgrade=off",
        "--explanation 'my cache' --open",
    ];
    for text in expected.into_iter().chain(more) {
        assert!(page.contains(text), "{text}: {page}");
    }
    let long = strip_str(&crate::terminal::explained(&scenario, &found)).to_string();
    assert_eq!(page.lines().next(), long.lines().next());
    assert_eq!(page.lines().next_back(), long.lines().next_back());
}

#[test]
fn next_command_is_one_that_accepts_the_run() {
    let scenario = fixtures::request().scenario;
    let mut failed = outcome(&[(0, 60)], 10..20);
    assert_eq!(
        next_command(&scenario, &failed),
        "anatomy explain monzo-2017-short --seed 7  # this incident, shortened"
    );
    let change = harness_scenario::recipe::Change::parse(&scenario, "14:20=mesh-restart:off");
    failed.settings =
        failed.settings.then(&scenario, &change.expect("a change")).expect("a recipe");
    assert!(
        next_command(&scenario, &failed).starts_with("anatomy report monzo-2017 --seed 7 --then")
    );
    let healthy = Outcome { until: Some("morning".to_owned()), ..outcome(&[(0, 60)], 0..0) };
    assert_eq!(
        next_command(&scenario, &healthy),
        "anatomy report monzo-2017 --seed 7 --until morning --open"
    );
}

#[test]
fn many_violations_of_one_check_do_not_hide_another_check() {
    let (mut outcome, _) = with_warnings();
    outcome.violations = vec![outcome.violations[0].clone(); 40];
    "watch".clone_into(&mut outcome.violations[39].checker);
    let page = screen(&outcome);
    assert_eq!(["lease: ", "watch: ", "and 36 more"].map(|it| page.matches(it).count()), [3, 1, 1]);
    let long = verdict::verdict(&fixtures::request().scenario, &outcome);
    assert_eq!(long.matches("it is gone").count(), 40);
}
