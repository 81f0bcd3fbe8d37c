//! Renders the templates.

use std::sync::OnceLock;

use minijinja::value::Serde;
use minijinja::{Environment, Error, Output, State, Value, context, escape_formatter};

use super::{
    Report, but_for, cause_graph, cutsets, health, impact, indicators, markdown, overview,
    policies, replay, sealing, summary_card, timeline,
};
use crate::map_view;
use harness_explore::sealing::Sealing;
use harness_explore::sweep::RecoveryMap;
use harness_scenario::{Format, escape};

/// The templates. Their extensions turn on escaping.
const TEMPLATES: [(&str, &str); 10] = [
    ("findings.html", include_str!("findings.html")),
    ("opening.html", include_str!("opening.html")),
    ("operations.html", include_str!("operations.html")),
    ("violation_logs.html", include_str!("violation_logs.html")),
    ("page.html", include_str!("page.html")),
    ("replay.html", include_str!("replay.html")),
    ("sealing.html", include_str!("sealing.html")),
    ("recovery_map.html", include_str!("recovery_map.html")),
    ("cluster.xml", include_str!("cluster.xml")),
    ("picture.xml", include_str!("picture.xml")),
];

/// Renders the page.
pub fn html(report: &Report, found: Option<&Sealing>, maps: &[RecoveryMap]) -> String {
    let replay = replay::replay(report);
    let with_time = |(at, text, effects)| (report.scenario.calendar.time(at), text, effects);
    let faults: Vec<_> = report.outcome.effects_of_steps().into_iter().map(with_time).collect();
    render(
        "page.html",
        context! {
            title => report.scenario.title.as_str(),
            summary => report.scenario.summary.trim(),
            scenario => report.outcome.scenario.as_str(),
            seed => report.outcome.seed,
            digest => report.outcome.digest.as_str(),
            build => report.build,
            later_act => later_act(report),
            faults => Value::from(Serde(faults)),
            settings => Value::from(Serde(&report.outcome.settings)),
            opening => Value::from(Serde(super::opening::opening(report))),
            overview => Value::from(Serde(overview::overview(report))),
            causes => Value::from(Serde(cause_graph::causes(report))),
            card => Value::from(Serde(summary_card::card(report))),
            sealing => Value::from(Serde(found.and_then(|found| sealing::chart(report, found)))),
            maps => Value::from(Serde(map_view::views(report.scenario, maps))),
            map_legend => map_view::LEGEND,
            timeline => Value::from(Serde(timeline::timeline(report))),
            operations => Value::from(Serde(super::operations::chart(report))),
            violation_logs => Value::from(Serde(super::violation_logs::moments(report))),
            health => Value::from(Serde(health::health(report))),
            explained => Value::from(Serde(but_for::explained(report))),
            matrices => Value::from(Serde(cutsets::matrices(report))),
            without_cut_sets => cutsets::without_cut_sets(report),
            policies => Value::from(Serde(policies::policy_panels(report))),
            remarks => report.analyses.remarks.clone(),
            skipped => report.analyses.skipped(),
            analyses => Value::from_safe_string(embedded(report.analyses)),
            indicators => Value::from(Serde(indicators::indicators(report))),
            replay => Value::from(Serde(&replay)),
            replay_data =>
                replay.as_ref().map(|one| Value::from_safe_string(embedded(&one.script()))),
            replay_script => asset(include_str!("replay.js")),
            colors => asset(include_str!("colors.css")),
            replay_style => asset(include_str!("replay.css")),
            style => asset(include_str!("page.css")),
            script => asset(include_str!("page.js")),
            postmortem => Value::from_safe_string(embedded(&markdown::markdown(report, maps))),
            outcome => Value::from_safe_string(embedded(&Format::OUTCOME.stamp(report.outcome))),
            impact => Value::from_safe_string(embedded(&impact::impact(report))),
        },
    )
}

/// Returns the first act of the charts over time, if they leave out earlier ones.
fn later_act(report: &Report) -> Option<String> {
    let (first, main) = report.outcome.acts.first().zip(report.outcome.main_period())?;
    (first.start < main.start).then_some(main.name)
}

/// Renders the initial frame of the replay as SVG; none if the run has no replay.
pub fn picture(report: &Report) -> Option<String> {
    let replay = replay::replay(report)?;
    Some(render(
        "picture.xml",
        context! {
            title => report.scenario.title.as_str(),
            replay => Value::from(Serde(&replay)),
            colors => asset(include_str!("colors.css")),
            replay_style => asset(include_str!("replay.css")),
        },
    ))
}

/// Renders the findings of `anatomy test`.
pub fn findings_page(test: &serde_json::Value) -> String {
    render(
        "findings.html",
        context! {
            test => Value::from(Serde(test)),
            colors => asset(include_str!("colors.css")),
            style => asset(include_str!("page.css")),
            own_style => asset(include_str!("findings.css")),
        },
    )
}

fn render(template: &str, values: Value) -> String {
    let template = environment().get_template(template).expect("the template exists");
    template.render(values).expect("the template uses only these variables")
}

fn environment() -> &'static Environment<'static> {
    static ENVIRONMENT: OnceLock<Environment> = OnceLock::new();
    ENVIRONMENT.get_or_init(|| {
        let mut environment = Environment::new();
        environment.set_undefined_behavior(minijinja::UndefinedBehavior::Strict);
        environment.set_formatter(escape_markup);
        for (name, text) in TEMPLATES {
            environment.add_template(name, text).expect("a valid template");
        }
        environment
    })
}

/// Escapes a value for HTML and XML. XML has no notation for control characters, so visible ones
/// replace them.
fn escape_markup(out: &mut Output, state: &mut State, value: &Value) -> Result<(), Error> {
    let Some(text) = value.as_str().filter(|_| !value.is_safe()) else {
        return escape_formatter(out, state, value);
    };
    let visible = |c| if matches!(c, '\n' | '\t') { c } else { escape::visible(c) };
    escape_formatter(out, state, &Value::from(text.chars().map(visible).collect::<String>()))
}

/// Returns a style sheet or a script, which is inserted as it is.
fn asset(text: &str) -> Value {
    Value::from_safe_string(text.to_owned())
}

/// Returns JSON for a `script` element. Without `<` it cannot end the element.
fn embedded(data: &impl serde::Serialize) -> String {
    let mut escaped = String::new();
    for c in serde_json::to_string(data).expect("JSON").chars() {
        match c == '<' || escape::visible(c) != c {
            true => escaped += &format!("\\u{:04x}", u32::from(c)),
            false => escaped.push(c),
        }
    }
    escaped
}
