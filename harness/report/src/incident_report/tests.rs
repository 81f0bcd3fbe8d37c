//! Tests of reports on the sample run and on empty runs.

mod arrows;
mod degradation;
mod escaping;
mod numbers;
mod summary;
mod text;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use super::*;
use harness_explore::counterfactual;
use harness_explore::response::policy;
use harness_explore::runs::RunStats;
use harness_explore::scenario_cutsets::CutSetAnalysis;
use harness_scenario::outcome::{RunRecord, Severity, TimelineEntry, fixtures};

fn alert(at: f64, kind: &str, journey: &str) -> Event {
    let fields = BTreeMap::from([("journey".to_owned(), journey.to_owned())]);
    Event { at, kind: kind.to_owned(), fields, ..Event::default() }
}

fn with_report<T>(test: impl FnOnce(&Report) -> T) -> T {
    let request = fixtures::request();
    let outcome = fixtures::outcome(&request);
    let mut events = vec![
        alert(65.0, "alarm.raised", "current-payment"),
        alert(4900.0, "alarm.cleared", "current-payment"),
    ];
    events.extend((0..90).map(|n| Event {
        at: f64::from(n) * 20.0,
        kind: "apiserver.timeout".to_owned(),
        ..Event::default()
    }));
    let analyses = Analyses::default();
    test(&Report {
        scenario: &request.scenario,
        outcome: &outcome,
        events: &events,
        analyses: &analyses,
        build: "",
    })
}

#[test]
fn post_mortem_of_the_sample_run() {
    insta::assert_snapshot!(with_report(|report| report.markdown(&[])));
}

#[test]
fn long_pages_list_the_named_causes() {
    let pages = with_report(|report| {
        let outcome = &crate::headline::with_triggers(report.outcome.clone());
        [
            Report { outcome, ..*report }.markdown(&[]),
            crate::terminal::render_run(report.scenario, outcome),
        ]
    });
    for page in pages {
        assert!(page.contains("according to the scenario's author (an input to the run"), "{page}");
        assert!(
            page.contains("a race in grpc-go 1.0.4") && !page.contains("human error"),
            "{page}"
        );
    }
}

#[test]
fn report_loads_no_other_files() {
    let page = with_report(|report| report.html(None, &[]));
    for reference in ["src=", "href=\"http", "@import", "url(http", "fetch("] {
        assert!(!page.contains(reference), "{reference}");
    }
    assert!(page.len() < 2_000_000, "{} bytes", page.len());
    for id in ["summary", "impact", "timeline", "recorded", "indicators", "reproduction"] {
        assert!(page.contains(&format!("<section id=\"{id}\"")), "{id}");
    }
}

#[test]
fn report_contains_the_outcome_as_json() {
    let page = with_report(|report| report.html(None, &[]));
    let start = page.find("id=\"outcome\">").expect("the JSON is there") + "id=\"outcome\">".len();
    let json = &page[start..start + page[start..].find("</script>").expect("and ends")];
    let back: Outcome = serde_json::from_str(json).expect("an outcome");
    let request = fixtures::request();
    assert_eq!(back.timeline, fixtures::outcome(&request).timeline);
}

#[test]
fn texts_of_a_run_are_escaped() {
    let request = fixtures::request();
    let mut outcome = fixtures::outcome(&request);
    outcome.timeline.push(TimelineEntry {
        at: 1.0,
        actor: "<b>mallory</b>".into(),
        kind: "step.deploy".into(),
        text: "</script><script>alert(1)</script>".into(),
        because: vec!["\"><img onerror=alert(1)>".into()],
        ..TimelineEntry::default()
    });
    let analyses = Analyses::default();
    let report = Report {
        scenario: &request.scenario,
        outcome: &outcome,
        events: &[],
        analyses: &analyses,
        build: "",
    };
    let page = report.html(None, &[]);
    for injected in ["<b>mallory", "<script>alert", "<img"] {
        assert!(!page.contains(injected), "{injected}");
    }
    assert!(!report.markdown(&[]).contains("<b>"));
}

#[test]
fn availability_table_has_the_time_without_an_alert() {
    let rows = with_report(|report| health::health(report).rows);
    let row = rows.iter().find(|row| row.name == "current-payment").expect("it is a journey");
    assert_eq!(row.detected.as_deref(), Some("1 min 5 s"));
    // Seven buckets before the alert.
    assert_eq!(row.undetected, "1 min 5 s");
    let unmonitored = rows.iter().find(|row| row.name == "app-feed").expect("it is a journey");
    assert_eq!(unmonitored.missed, unmonitored.undetected);
    assert_eq!(unmonitored.detected, None);
}

#[test]
fn timeline_marks_do_not_overlap() {
    let marks = with_report(|report| timeline::timeline(report).marks);
    for (n, one) in marks.iter().enumerate() {
        for other in &marks[..n] {
            let apart = (one.x - other.x).abs() >= 13.0 || (one.y - other.y).abs() >= 13.0;
            assert!(apart, "{} and {}", one.text, other.text);
        }
    }
}

#[test]
fn report_of_an_empty_run_is_rendered() {
    let request = fixtures::request();
    let empty = Outcome::of(&request, RunRecord::default());
    let analyses = Analyses::default();
    let report = Report {
        scenario: &request.scenario,
        outcome: &empty,
        events: &[],
        analyses: &analyses,
        build: "",
    };
    assert!(report.html(None, &[]).contains("all objectives met"));
    assert!(report.markdown(&[]).contains("severity **ok**"));
}

/// Returns the analyses of synthetic incidents with known causes.
fn found() -> Analyses {
    static FOUND: OnceLock<Analyses> = OnceLock::new();
    FOUND.get_or_init(find).clone()
}

fn find() -> Analyses {
    let explained =
        |plan: &mut harness_explore::explain::Plan| (plan.pairs, plan.timing) = (3, true);
    let mut explanation = harness_explore::fixtures::counterfactual::explained(explained);
    let mut analysis = harness_explore::fixtures::cutsets::Search::new(Severity::Total, None).run();
    let policies = policy::built_in(&fixtures::request().scenario);
    let mut comparison =
        harness_explore::fixtures::response::compare(&policies).expect("a comparison");
    // The cost depends on the machine.
    for stats in [&mut explanation.stats, &mut analysis.stats, &mut comparison.stats] {
        *stats = RunStats::default();
    }
    // The results do not depend on the version of the scenario.
    for text in [&mut explanation.text, &mut analysis.text, &mut comparison.text] {
        "0123456789abcdef".clone_into(text);
    }
    let (explanation, comparison, cut_sets) = (Some(explanation), Some(comparison), vec![analysis]);
    Analyses { explanation, cut_sets, comparison, remarks: Vec::new() }
}

fn page_of(analyses: &Analyses) -> String {
    let request = fixtures::request();
    let outcome = fixtures::outcome(&request);
    Report { scenario: &request.scenario, outcome: &outcome, events: &[], analyses, build: "" }
        .html(None, &[])
}

/// The browser tests read this snapshot, too.
#[test]
#[ignore = "slow"]
fn analyses_are_parsed_from_their_json() {
    let analyses = found();
    let text = serde_json::to_string_pretty(&analyses).expect("JSON");
    insta::assert_snapshot!("findings", text);
    let back: Analyses = serde_json::from_str(&text).expect("the same again");
    // Only the JSON at the end of the page contains all digits.
    let drawn = |analyses: &Analyses| {
        let page = page_of(analyses);
        page.split("id=\"analyses\"").next().map(str::to_owned)
    };
    assert_eq!(drawn(&back), drawn(&analyses));
}

#[test]
fn report_has_a_section_for_each_analysis() {
    let ids = ["cutsets", "counterfactuals", "fixes", "policies"];
    let sections = |analyses: &Analyses| -> Vec<&str> {
        let page = page_of(analyses);
        let has = |id: &&str| page.contains(&format!("<section id=\"{id}\">"));
        ids.into_iter().filter(has).collect()
    };
    let all = found();
    assert_eq!(sections(&all), ids);
    assert!(page_of(&all).len() < 2_000_000);
    assert_eq!(sections(&Analyses::default()), [""; 0]);
    let only = |analyses: Analyses| sections(&analyses);
    assert_eq!(
        only(Analyses { comparison: None, cut_sets: Vec::new(), ..all.clone() }),
        ["counterfactuals"]
    );
    assert_eq!(only(Analyses { comparison: all.comparison, ..Analyses::default() }), ["policies"]);
}

/// Returns the matrices of the synthetic incident.
fn matrices() -> Vec<cutsets::Matrix> {
    let request = fixtures::request();
    let outcome = fixtures::outcome(&request);
    let (scenario, analyses) = (&request.scenario, &found());
    let report = Report { scenario, outcome: &outcome, events: &[], analyses, build: "" };
    cutsets::matrices(&report)
}

#[test]
fn matrix_marks_conditions_of_cut_sets_and_safe_sets() {
    let [react, forced] = &matrices()[..] else { panic!("two searches") };
    assert_eq!((react.columns[0].label.as_str(), forced.columns[0].label.as_str()), ("A1", "B1"));
    assert_eq!((react.columns[0].marks.len(), forced.columns[0].marks.len()), (7, 3));
    for column in react.columns.iter().filter(|column| column.safe) {
        assert_eq!(column.marks.len(), 1, "removing any of the seven conditions is enough");
        assert!(column.marks.iter().all(|mark| mark.class == "off"));
    }
    assert_eq!(react.interactions.orders, [(7, 1, 1)]);
}

#[test]
fn diagram_of_combinations_is_limited_to_six_conditions() {
    let [react, forced] = &matrices()[..] else { panic!("two searches") };
    assert_eq!((react.relevant, react.hasse.is_none()), (7, true));
    let nodes = |matrix: &cutsets::Matrix| matrix.hasse.as_ref().map_or(0, |one| one.nodes.len());
    assert_eq!((forced.relevant, nodes(forced)), (3, 8));
    let page = page_of(&found());
    assert!(page.contains("7 conditions are relevant"));
    assert_eq!(page.matches("<svg class=\"hasse\"").count(), 1);
    assert_eq!(page.matches("<g class=\"node ").count(), 8);
    let interactions = "by order: 1 of order 7 (sum 1)\"";
    assert_eq!(page.matches(interactions).count(), 1, "the label for screen readers");
    // The cut set, and the three sets without one of its conditions.
    assert_eq!(page.matches("<g class=\"node fails tested outlined\"").count(), 1);
    assert_eq!(page.matches("<g class=\"node safe tested outlined\"").count(), 3);
}

#[test]
fn names_of_several_searches_contain_the_target_severity() {
    let mut analyses = found();
    let mut other = analyses.cut_sets[0].clone();
    other.target = Severity::Partial;
    analyses.cut_sets.push(other);
    let request = fixtures::request();
    let outcome = fixtures::outcome(&request);
    let (scenario, analyses) = (&request.scenario, &analyses);
    let matrices = cutsets::matrices(&Report {
        scenario,
        outcome: &outcome,
        events: &[],
        analyses,
        build: "",
    });
    let heads: Vec<_> = matrices.iter().map(|one| (&*one.columns[0].label, &*one.name)).collect();
    assert_eq!(heads[0], ("A1", "total: the staff react to symptoms"));
    assert_eq!(heads[2], ("C1", "partial: the staff react to symptoms"));
    assert_eq!(heads.len(), 4);
}

/// A directory with the results of analyses.
struct AnalysisDir(tempfile::TempDir);

impl AnalysisDir {
    fn new() -> Self {
        AnalysisDir(tempfile::tempdir().expect("a directory"))
    }

    fn put(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).expect("written");
    }

    fn cut_sets(&self) -> Result<Analyses, analysis_files::AnalysisFileError> {
        let scenario = fixtures::request().scenario;
        let cut_sets = Some(self.0.path().to_owned());
        let dirs =
            analysis_files::AnalysisDirs { cut_sets, ..analysis_files::AnalysisDirs::default() };
        Analyses::read(&scenario, "this build", &dirs)
    }
}

/// Returns cut sets of this build and this version of the scenario.
fn own_analysis() -> CutSetAnalysis {
    let factors: &[&str] = &["linkerd", "ledger-deploy"];
    let mut analysis =
        harness_explore::fixtures::cutsets::Search::new(Severity::Total, Some(factors)).run();
    "this build".clone_into(&mut analysis.build);
    analysis
}

fn json(analysis: &CutSetAnalysis) -> String {
    serde_json::to_string(analysis).expect("JSON")
}

#[test]
fn missing_or_foreign_analysis_files_are_rejected_by_name() {
    let folder = AnalysisDir::new();
    let error = || folder.cut_sets().expect_err("wrong").to_string();
    folder.put("lattice.txt", "notes");
    let missing = error();
    assert!(missing.contains("--cutsets") && missing.contains("anatomy cutsets"), "{missing}");
    folder.put("lattice-total.json", "{\n1}");
    assert!(error().contains("lattice-total.json: ") && error().contains("line 2"), "{}", error());
    let mut analysis = own_analysis();
    folder.put("lattice-total.json", &json(&analysis));
    assert!(folder.cut_sets().is_ok());
    "zone-loss-9".clone_into(&mut analysis.scenario);
    folder.put("lattice-partial.json", &json(&analysis));
    let other = error();
    let expected = "lattice-partial.json: the scenario is zone-loss-9, not monzo-2017";
    assert!(other.contains(expected), "{other}");
}

#[test]
fn analyses_of_another_build_or_scenario_version_are_marked() {
    let folder = AnalysisDir::new();
    let mut analysis = own_analysis();
    folder.put("lattice-total.json", &json(&analysis));
    let own = folder.cut_sets().expect("analyses");
    assert!(own.cut_sets.len() == 1 && own.remarks.is_empty(), "{:?}", own.remarks);
    assert!(!page_of(&own).contains("Limits of the analyses"));
    "0".clone_into(&mut analysis.text);
    "that build".clone_into(&mut analysis.build);
    folder.put("lattice-partial.json", &json(&analysis));
    let found = folder.cut_sets().expect("analyses");
    let [text, build] = &found.remarks[..] else { panic!("{:?}", found.remarks) };
    let of_text = "lattice-partial.json: scenario version 0, not ";
    let of_build = "program build that build, not this build";
    assert!(text.contains(of_text) && build.contains(of_build), "{:?}", found.remarks);
    let page = page_of(&found);
    assert!(page.contains("Limits of the analyses") && page.contains("that build, not this build"));
}
