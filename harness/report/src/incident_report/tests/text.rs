//! Tests of texts in the summary card and in the post-mortem.

use super::*;

fn with_analyses<T>(analyses: &Analyses, test: impl FnOnce(&Report) -> T) -> T {
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, fixtures::outcome(&request));
    test(&Report { scenario, outcome: &outcome, events: &[], analyses, build: "0123" })
}

#[test]
fn summary_of_causes_needs_the_analyzed_severity() {
    let all = found();
    let summary = |analyses: &Analyses| with_analyses(analyses, cause_text::summary);
    assert_eq!(summary(&Analyses::default()), None);
    let analysis = Analyses { cut_sets: all.cut_sets.clone(), ..Analyses::default() };
    let jointly = "With 7 conditions together, ≥ 43.8 % (3/3) of new seeds had a total outage. Without a \
                   complete cut set, the least certain failure rate is ≤ 43.5 % (0/5).";
    assert_eq!(summary(&analysis).as_deref(), Some(jointly));
    let mut this = all.clone();
    let explanation = this.explanation.as_mut().expect("an explanation");
    let causes = explanation.but_for.iter().filter(|one| !one.reaches).count();
    explanation.digest = with_analyses(&all, |report| report.outcome.digest.clone());
    let text = summary(&this).expect("a summary");
    let but_for =
        format!("Removing any one of {causes} conditions prevents a total outage in this run.");
    assert_eq!(text, format!("{jointly} {but_for}"));

    let request = fixtures::request();
    let harmless = Outcome::of(&request, RunRecord::default());
    let (scenario, outcome) = (&request.scenario, &harmless);
    let report = Report { scenario, outcome, events: &[], analyses: &analysis, build: "" };
    assert_eq!(cause_text::summary(&report), None, "no total outage");
}

#[test]
fn summary_card_has_probabilities_and_the_impact_of_the_response() {
    let all = with_analyses(&found(), |report| summary_card::card(report).probabilities);
    let value = |name: &str| {
        let found = all.iter().find(|(known, _)| known.starts_with(name));
        found.unwrap_or_else(|| panic!("{name} in {all:?}")).1.clone()
    };
    assert_eq!(value("P(total) with the real response"), "≥ 72.2 % (10/10)");
    assert_eq!(value("P(total | A1)"), "≥ 43.8 % (3/3)");
    assert!(value("impact compared with").starts_with("1.92 (1."));
    let duration = value("outage duration");
    assert!(duration.contains(" to ") && !duration.contains("not over"), "{duration}");
    let none = |report: &Report| summary_card::card(report).probabilities;
    assert!(with_analyses(&Analyses::default(), none).is_empty());
}

#[test]
fn post_mortem_has_all_analyses_with_their_replay_commands() {
    let analyses = found();
    let page = with_analyses(&analyses, |report| report.markdown(&[]));
    let headings: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("## ")).collect();
    for (one, other) in [
        ("Impact", "Untested candidates"),
        ("Untested candidates", "Minimal cut sets"),
        ("Minimal cut sets", "Counterfactuals"),
        ("Counterfactuals", "Fixes"),
        ("Fixes", "Response policies"),
        ("What went wrong", "Timeline"),
        ("Timeline", "Reproduction"),
    ] {
        let place = |name: &str| {
            let found = headings.iter().position(|heading| *heading == name);
            found.unwrap_or_else(|| panic!("{name} in {headings:?}"))
        };
        assert!(place(one) < place(other), "{one}, {other}");
    }
    let contains = |command: &str| assert!(page.contains(&format!("`{command}`")), "{command}");
    let searches = analyses.cut_sets.iter().flat_map(|analysis| &analysis.searches);
    searches.flat_map(|search| &search.cuts).for_each(|cut| contains(&cut.replay));
    let comparison = analyses.comparison.expect("a comparison");
    comparison.standings.iter().for_each(|one| contains(&one.replay));
    let explanation = analyses.explanation.expect("an explanation");
    explanation.but_for.iter().filter(|one| !one.reaches).for_each(|one| contains(&one.replay));
    assert!(page.contains("Interactions (Möbius): 1 of order 7 (sum 1)."));
    assert!(page.contains("Over 10 seeds, the response lost 1.92 (1."));
    assert!(!page.to_lowercase().contains("root cause"));
}

#[test]
fn tables_of_the_post_mortem_have_rows_of_equal_length() {
    let page = with_analyses(&found(), |report| report.markdown(&[]));
    let columns = |line: &str| line.replace("\\|", "").matches('|').count();
    let lines: Vec<&str> = page.lines().collect();
    let rows = lines.windows(2).filter(|two| two.iter().all(|line| line.starts_with('|')));
    let mut count = 0;
    for two in rows {
        assert_eq!(columns(two[0]), columns(two[1]), "{two:?}");
        count += 1;
    }
    assert!(count > 40, "{count} rows");
}

#[test]
fn report_has_the_program_hash_and_no_missing_numbers() {
    let page = with_analyses(&found(), |report| report.html(None, &[]));
    assert!(page.contains("<code>0123</code>"));
    let start =
        page.find("id=\"impact-data\">").expect("the JSON is there") + "id=\"impact-data\">".len();
    let json = &page[start..start + page[start..].find("</script>").expect("and ends")];
    let numbers: serde_json::Value = serde_json::from_str(json).expect("and is JSON");
    assert_eq!(numbers["outage"], 4860.0);
    let drawn = page.split("<script").next().expect("the page");
    assert!(!drawn.contains("NaN"));
}

#[test]
fn fault_without_effects_is_marked() {
    let request = fixtures::request();
    let mut outcome = fixtures::outcome(&request);
    outcome.faults[0].effects = 0;
    let analyses = Analyses::default();
    let scenario = &request.scenario;
    let report =
        Report { scenario, outcome: &outcome, events: &[], analyses: &analyses, build: "" };
    assert!(report.html(None, &[]).contains("<strong class=\"inert\">none</strong>"));
}

#[test]
fn runs_excluded_by_constraints_are_listed() {
    let mut analyses = found();
    let excluded = "mesh-restart at another time: kubernetes=1.7 and mesh-restart=forced together";
    analyses.cut_sets[0].skipped.push(excluded.to_owned());
    let (page, text) =
        with_analyses(&analyses, |report| (report.html(None, &[]), report.markdown(&[])));
    assert!(page.contains(&format!("<li>{excluded}</li>")));
    assert!(text.contains(&format!("- {excluded}\n")));
    assert!(
        !with_analyses(&found(), |report| report.html(None, &[]))
            .contains("Excluded by constraints")
    );
}
