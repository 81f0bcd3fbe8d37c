//! Tests of the arrows between timeline entries.

use super::*;
use harness_explore::counterfactual::latent_timeline::lasting_conditions;
use harness_scenario::outcome::{Account, Chain, Link, StepOutcome};

fn entry(at: f64, actor: &str, kind: &str, text: &str, fields: &[(&str, &str)]) -> TimelineEntry {
    let (actor, kind, text) = (actor.to_owned(), kind.to_owned(), text.to_owned());
    let fields = fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    TimelineEntry { at, actor, kind, text, fields: fields.collect(), ..TimelineEntry::default() }
}

/// A step that was taken: the last one of the scenario with this action.
fn step(due: f64, action: &str, evidence: Option<(&str, &str)>, ended: f64) -> StepOutcome {
    let scenario = fixtures::request().scenario;
    let place = |act: &harness_scenario::Act| {
        let index = act.steps.iter().position(|step| step.action.name() == action)?;
        Some((act.name.clone(), index))
    };
    let (act, index) = scenario.acts.iter().rev().find_map(place).expect("a step");
    let (symptoms, subjects): (Vec<_>, Vec<_>) = evidence.into_iter().unzip();
    StepOutcome {
        act,
        index,
        due,
        actor: "on-call".to_owned(),
        action: action.to_owned(),
        symptom: symptoms.first().map(|symptom| (*symptom).to_owned()),
        seen: subjects.iter().map(|subject| format!("failure of {subject}")).collect(),
        subjects: subjects.iter().map(|subject| vec![(*subject).to_owned()]).collect(),
        taken: true,
        ended: Some(ended),
        ..StepOutcome::default()
    }
}

/// Returns an outcome with the timeline of the real outage. The alert and the rollback are not in
/// the causal chain.
fn outcome() -> Outcome {
    let request = fixtures::request();
    let on = "kube-apiserver on master-1";
    let service = |name| [("service", name)];
    let quota = |client| [("client", client), ("endpoint", "10.1.0.1:2379")];
    let pod = [("pod", "default/ledger-3208161613-9v29j")];
    let alarm = [("journey", "current-payment")];
    let mut timeline = vec![
        entry(
            -9000.0,
            "etcd on etcd-1",
            "etcd.ready",
            "serves clients with a limit of streams",
            &[],
        ),
        entry(-8000.0, "accounts-team", "step.scale", "scales savings-pots to 0", &[]),
        entry(-7000.0, on, "etcd-client.quota.lost", "lost it", &quota("endpoints")),
        entry(-6900.0, on, "etcd-client.quota.lost", "lost it", &quota("secrets")),
        entry(-130.0, "controllers", "endpoints.update-failed", "504", &service("default/account")),
        entry(0.0, "payments-team", "step.deploy", "deploys ledger v2", &[]),
        entry(45.0, "pager", "alarm.raised", "alert fires: current-payment, 36 %", &alarm),
        entry(61.0, "kubelet", "pod.mount-failed", "it cannot start", &pod),
        entry(120.0, "on-call", "step.rollback", "rolls ledger back", &[]),
        entry(960.0, "on-call", "step.restart-mesh", "begins to restart all proxies", &[]),
        entry(1620.0, "on-call", "step.restart-apiservers", "restarts the apiservers", &[]),
        entry(1621.0, "linkerd on node-2", "mesh.namer.frozen", "it is frozen", &[]),
        entry(1627.0, "linkerd on node-5", "mesh.namer.failed", "it failed", &[]),
        entry(4860.0, "on-call", "step.delete-empty-services", "deletes empty Services", &[]),
    ];
    let steps = vec![
        step(-8000.0, "scale", None, -7999.0),
        step(0.0, "deploy", None, 1.0),
        step(120.0, "rollback", Some(("journeys-failing", "current-payment")), 121.0),
        step(960.0, "restart-mesh", Some(("mesh-stale", "node-1")), 3800.0),
        step(1620.0, "restart-apiservers", Some(("pods-not-starting", "linkerd-6zt4h")), 1632.0),
        step(4860.0, "delete-empty-services", Some(("discovery-failing", "node-5")), 4861.0),
    ];
    for entry in &mut timeline {
        entry.step = steps.iter().position(|step| step.due == entry.at);
    }
    let is_link =
        |entry: &&TimelineEntry| entry.kind != "alarm.raised" && entry.kind != "step.rollback";
    let causal_chain = timeline.iter().filter(is_link).cloned().collect();
    let record = RunRecord {
        steps,
        timeline,
        acts: fixtures::outcome(&request).acts,
        ..RunRecord::default()
    };
    Outcome { causal_chain, ..Outcome::of(&request, record) }
}

/// Returns that outcome with an outage and its recorded links.
fn linked() -> Outcome {
    let sample = fixtures::outcome(&fixtures::request());
    let outcome = Outcome { phases: sample.phases, journeys: sample.journeys, ..outcome() };
    // The lost quota and the deploy lead to a state without an entry, and so does the service without pods.
    let chain = |entries: &[Option<usize>], arrows: &[(usize, usize)]| Chain {
        links: entries.iter().map(|entry| link(&outcome, *entry)).collect(),
        arrows: arrows.to_vec(),
        ..Chain::default()
    };
    let mut stale = chain(&[Some(0), Some(2), Some(5), None], &[(0, 1), (1, 3), (2, 3)]);
    stale.links[3].text = "stale Endpoints".to_owned();
    let chains = vec![
        stale,
        chain(&[Some(3), Some(5), Some(7)], &[(0, 2), (1, 2)]),
        chain(&[Some(1), None, Some(10), Some(11)], &[(0, 1), (1, 3), (2, 3)]),
        chain(&[Some(1), None, Some(9), Some(12)], &[(0, 1), (1, 3), (2, 3)]),
    ];
    let journey = "current-payment".to_owned();
    Outcome { accounts: vec![Account { chains, journey, ..Account::default() }], ..outcome }
}

fn link(outcome: &Outcome, entry: Option<usize>) -> Link {
    let Some(n) = entry else { return Link::default() };
    let TimelineEntry { at, kind, step, .. } = outcome.timeline[n].clone();
    Link {
        at,
        kind,
        text: format!("entry {n}"),
        entry,
        step,
        state: entry.filter(|_| step.is_none()),
        repair: None,
    }
}

fn with_outcome<T>(analyses: &Analyses, test: impl FnOnce(&Report) -> T) -> T {
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, linked());
    test(&Report { scenario, outcome: &outcome, events: &[], analyses, build: "" })
}

#[test]
fn arrows_join_causes_and_evidence_with_their_effects() {
    let links = with_outcome(&Analyses::default(), timeline_arrows::causal_links);
    let of = |evidence: bool| -> Vec<(usize, usize)> {
        let links = links.iter().filter(|link| link.is_evidence == evidence);
        links.map(|link| (link.from, link.to)).collect()
    };
    // No arrow joins the lost quota and the deploy, which only follows it in its chain.
    let causes = [(0, 2), (3, 7), (5, 7), (1, 11), (10, 11), (1, 12), (9, 12)];
    assert_eq!(of(false), causes);
    assert_eq!(of(true), [(6, 8), (4, 9), (7, 10), (12, 13)]);
    assert!(links.iter().all(|link| !link.necessary), "no explanation");
}

#[test]
#[ignore = "slow"]
fn arrow_to_an_event_that_a_counterfactual_prevents_is_necessary() {
    let mut analyses = Analyses { explanation: found().explanation, ..Analyses::default() };
    let explanation = analyses.explanation.as_mut().expect("an explanation");
    explanation.story.clear();
    let cause = explanation.but_for.iter_mut().find(|one| !one.reaches).expect("a but-for cause");
    cause.gone = vec!["mesh.namer.failed".to_owned()];
    let necessary = |analyses: &Analyses| -> Vec<(usize, usize)> {
        let links = with_outcome(analyses, timeline_arrows::causal_links).into_iter();
        links.filter(|link| link.necessary).map(|link| (link.from, link.to)).collect()
    };
    assert!(necessary(&analyses).is_empty(), "the explanation of another run");
    analyses.explanation.as_mut().expect("an explanation").digest = outcome().digest;
    assert_eq!(necessary(&analyses), [(1, 12), (9, 12)]);
}

#[test]
fn timeline_has_long_activities_and_causes_of_entries() {
    with_outcome(&Analyses::default(), |report| {
        let timeline = timeline::timeline(report);
        let [restart] = &timeline.activities[..] else { panic!("one long activity") };
        assert!(restart.text.contains("47 min 20 s"), "{}", restart.text);
        let mark = &timeline.marks[7];
        assert!(mark.link && mark.causes.len() == 2, "{:?}", mark.causes);
        assert!(mark.causes.iter().any(|line| line.ends_with("deploys ledger v2")));
        let page = report.html(None, &[]);
        assert_eq!(page.matches("class=\"arrow cause\"").count(), 7);
        assert_eq!(page.matches("class=\"arrow evidence\"").count(), 4);
    });
}

#[test]
fn arrows_and_latent_conditions_do_not_depend_on_texts() {
    let request = fixtures::request();
    let (scenario, analyses) = (&request.scenario, Analyses::default());
    let drawn = |outcome: &Outcome| {
        let latent = lasting_conditions(scenario, &outcome.timeline, &outcome.steps, 5700.0);
        let at = |moment: Option<(f64, String)>| moment.map(|(at, _)| at);
        let latent = latent.into_iter();
        let times = latent.map(|one| (one.since, at(one.revealed), at(one.noticed), at(one.ended)));
        let times: Vec<_> = times.collect();
        let report = Report { scenario, outcome, events: &[], analyses: &analyses, build: "" };
        (times, timeline_arrows::causal_links(&report))
    };
    let outcome = linked();
    let mut blank = outcome.clone();
    for entry in blank.timeline.iter_mut().chain(&mut blank.causal_chain) {
        "x".clone_into(&mut entry.text);
        entry.because.iter_mut().for_each(|text| "x".clone_into(text));
    }
    blank.steps.iter_mut().flat_map(|step| &mut step.seen).for_each(|text| "x".clone_into(text));
    let (times, links) = drawn(&outcome);
    assert_eq!((times.len(), links.len()), (4, 11));
    assert_eq!(drawn(&blank), (times, links));
}

/// Tests the report of the same timeline with the phases and requests of the real outage.
fn with_outage<T>(test: impl FnOnce(&Report) -> T) -> T {
    let request = fixtures::request();
    let sample = fixtures::outcome(&request);
    let outcome = Outcome { phases: sample.phases, journeys: sample.journeys, ..outcome() };
    let (scenario, analyses) = (&request.scenario, &Analyses::default());
    let events = [alert(65.0, "alarm.raised", "current-payment")];
    test(&Report { scenario, outcome: &outcome, events: &events, analyses, build: "" })
}

#[test]
fn graph_without_an_explanation_leads_to_each_outage_only_from_earlier_entries() {
    let graph = with_outage(cause_graph::causes).expect("the outage has causes");
    assert_eq!((graph.tested, graph.title), (false, "Untested candidates"));
    let (others, outages) = graph.nodes.split_at(graph.nodes.len() - 2);
    assert_eq!(outages[0].text, "14:10:00–15:31:00 Outage of 1 h 21 min for current-payment");
    assert!(outages[1].text.starts_with("15:13:10–15:31:00 Outage of 17 min 50 s for app-feed"));
    for (outage, begins) in outages.iter().zip(["14:10:00", "15:13:10"]) {
        let mut before = outage.after.iter().map(|n| &others[n - 1]).peekable();
        assert!(before.peek().is_some(), "{}", outage.text);
        assert!(before.all(|it| &it.time[..8] <= begins && it.y < outage.y));
    }
    assert!(others.iter().all(|node| !node.text.contains("deletes")), "the repair is no cause");
    for (n, one) in graph.nodes.iter().enumerate() {
        let overlaps = |other: &&cause_graph::Node| {
            one.x == other.x && one.y < other.y + other.height && other.y < one.y + one.height
        };
        assert!(!graph.nodes[..n].iter().any(|other| overlaps(&other)), "{}", one.text);
    }
}

#[test]
fn graph_with_an_explanation_has_its_causes_and_no_other_step() {
    let request = fixtures::request();
    let sample = fixtures::outcome(&request);
    let outcome = Outcome { phases: sample.phases, journeys: sample.journeys, ..outcome() };
    let mut explanation = found().explanation.expect("an explanation");
    explanation.digest.clone_from(&outcome.digest);
    explanation.outages.clear();
    // Like the file of an earlier release, it has no story lines.
    explanation.story.clear();
    let analyses = &Analyses { explanation: Some(explanation), ..Analyses::default() };
    let scenario = &request.scenario;
    let report = Report { scenario, outcome: &outcome, events: &[], analyses, build: "" };
    let graph = cause_graph::causes(&report).expect("a graph");
    let texts: Vec<&str> = graph.nodes.iter().map(|node| node.text.as_str()).collect();
    let expected = [
        "14:10:00–15:31:00 Outage of 1 h 21 min for current-payment",
        "15:13:10–15:31:00 Outage of 17 min 50 s for app-feed, prepaid-payment, customer-ops and health-check",
        "11:56:40 accounts-team scales savings-pots to 0",
        "condition linkerd=0.9.1",
        "14:10:00 payments-team deploys ledger v2",
        "14:26:00 on-call begins to restart all proxies",
        "result The run has a total outage",
    ];
    assert_eq!(texts, expected);
    assert_eq!((graph.title, graph.lines.len(), graph.edges.len()), ("Causes", 4, 4));
}

#[test]
fn arrow_that_the_explanation_lacks_is_not_drawn() {
    use harness_explore::story::{lines, summarize};
    let scenario = fixtures::request().scenario;
    let mut lines = lines(&scenario, &summarize(&scenario, &linked()));
    let restart = lines.iter().position(|it| it.step == Some(4)).expect("the apiserver restart");
    lines.iter_mut().for_each(|it| it.causes.retain(|n| *n != restart));
    let mut explanation = found().explanation.expect("an explanation");
    explanation.digest = linked().digest;
    let mut first = serde_json::json!(explanation.story[0]);
    first["attribution"]["lines"] = serde_json::json!(lines);
    explanation.story[0] = serde_json::from_value(first).expect("a sentence");
    let analyses = Analyses { explanation: Some(explanation), ..Analyses::default() };
    let links = with_outcome(&analyses, timeline_arrows::causal_links);
    assert_eq!(Vec::from_iter(links.iter().filter(|it| it.to == 11).map(|it| it.from)), [1]);
}

#[test]
fn overview_describes_the_outage_in_five_sentences_and_four_figures() {
    let overview = with_outage(overview::overview);
    let sentences = [
        "The first alert fired after 1 min 5 s.",
        "From 15:13:10 to 15:31:00, every journey through the mesh was down.",
    ];
    assert_eq!(overview.sentences, sentences);
    // The sample has no recorded states, so its story has two losses, untested steps and the prevention.
    assert_eq!(overview.story.len(), 4);
    assert!(overview.story[0].1.starts_with("From 14:10:00 to 15:31:00, for 1 h 21 min, 4,859 of"));
    let figures: Vec<&str> = overview.figures.iter().map(|(_, value)| value.as_str()).collect();
    assert_eq!(figures[..3], ["1 h 21 min", "1 min 5 s", "1 h 21 min"]);
    assert!(overview.figures[3].0.starts_with("Failed requests, "));
}
