//! Tests of the editor.

use super::*;
use crate::Action;

fn steps_of(source: &Source, act: &str, factor: &str) -> Vec<usize> {
    let scenario = source.parse().expect("a valid scenario");
    let steps = scenario.act(act).expect(act).steps.iter();
    steps.filter(|step| step.factor.as_deref() == Some(factor)).map(|step| step.number).collect()
}

fn with_action(
    source: &Source,
    step: usize,
    action: &Action,
) -> Result<(Source, Scenario), String> {
    source.edit(|editor| editor.replace_action(step, action))
}

fn without_step(source: &Source, step: usize) -> Result<(Source, Scenario), String> {
    source.edit(|editor| editor.remove_step(step))
}

fn source(name: &str) -> Source {
    crate::source(name).expect("the built-in text")
}

#[test]
fn replaced_action_leaves_the_rest_of_the_scenario_unchanged() {
    let source = source("monzo-2017");
    let before = source.parse().expect("a valid scenario");
    let steps = steps_of(&source, "outage", "ledger-rollback");
    assert_eq!(steps.len(), 1);
    assert!(steps_of(&source, "morning", "ledger-rollback").is_empty());
    let action = Action::Rollback { service: "edge".to_owned() };
    let (changed, after) = with_action(&source, steps[0], &action).expect("a valid scenario");
    assert_eq!((after.name.as_str(), &after.factors), ("monzo-2017", &before.factors));
    assert_eq!(after.acts[..3], before.acts[..3]);
    let both = after.acts[3].steps.iter().zip(&before.acts[3].steps);
    let differing: Vec<_> = both.filter(|(after, before)| after != before).collect();
    assert_eq!(differing.len(), 1);
    assert_eq!(differing[0].0.action, action);
    assert!(changed.text.len() > 1000 && after.hash != before.hash);
}

#[test]
fn removed_step_leaves_the_other_steps_of_its_factor() {
    let source = source("zone-loss-9");
    let before = source.parse().expect("a valid scenario");
    let steps = steps_of(&source, "loss", "remove-silent");
    assert_eq!(steps.len(), 2);
    let (changed, after) = without_step(&source, steps[1]).expect("a valid scenario");
    assert_eq!(steps_of(&changed, "loss", "remove-silent"), steps[..1]);
    assert_eq!(after.acts[0].steps.len(), before.acts[0].steps.len() - 1);
    assert_eq!(after.factors, before.factors);
}

#[test]
fn factor_with_only_a_canary_becomes_reactive_for_another_action() {
    let mut source = source("monzo-2017");
    let levels = r#"levels = ["reactive", "off", "forced", "canary"]"#;
    source.text = source.text.replacen(levels, r#"levels = ["canary"]"#, 1);
    source.text = source.text.replacen(r#"= ["reactive", "forced"]"#, r#"= "canary""#, 1);
    let step = steps_of(&source, "outage", "mesh-restart")[0];
    let (_, after) =
        with_action(&source, step, &Action::RestartApiservers).expect("a valid scenario");
    let factor = after.factors.iter().find(|factor| factor.name == "mesh-restart");
    assert_eq!(factor.expect("the factor").levels, ["reactive"]);
}

#[test]
fn steps_in_other_letter_case_are_edited_too() {
    let mut source = source("zone-loss-9");
    source.text = source.text.replace("[[step]]", "[[Step]]");
    let step = steps_of(&source, "loss", "remove-silent")[0];
    let (changed, _) = without_step(&source, step).expect("a valid scenario");
    assert_eq!(steps_of(&changed, "loss", "remove-silent").len(), 1);
}

#[test]
fn invalid_action_or_missing_step_is_an_error() {
    let source = source("monzo-2017");
    let action = Action::Rollback { service: "nothing".to_owned() };
    let error = with_action(&source, 1, &action).expect_err("an unknown service");
    assert!(error.contains("nothing"), "{error}");
    assert!(with_action(&source, 99, &action).is_err() && without_step(&source, 99).is_err());
}

/// Returns a scenario that names the workload `api` in every possible place.
fn shop(api: &str, more: &str) -> Source {
    let workloads = ["web", api].map(|name| {
        format!(
            "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: {name}}}, spec: {{selector: {{matchLabels: {{app: {name}}}}},
            template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{containers: [{{name: main, image: a}}]}}}}}}}}\n---
            {{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{selector: {{app: {name}}}, ports: [{{port: 80}}]}}}}"
        )
    });
    let step = "act = 'day', at = '+1s', actor = 'ops', action";
    let text = format!(
        "title = 'shop'
        time-zero = 2026-01-05T12:00:00Z
        manifests = {manifests}
        cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}
        act = [{{ name = 'day', starts = '12:00', ends = '12:01' }}]
        nodes = {{ routes-from = '{api}', routes-to = ['web'] }}
        service = [{{ name = 'web', calls = ['{api}'], readiness-calls = 'web, {api}' }}, {{ name = '{api}' }}]
        workload.patience = '3s'
        workload.journey = [{{ name = 'j', entry = 'app', path = ['{api}'], rate = 1, objective = 0.9 }}]
        step = [
            {{ {step} = 'configure', service = 'web', set = {{ optional-calls = ['{api}'] }} }},
            {{ {step} = 'drain', on = 'the node that runs {api}' }},
            {{ {step} = 'partition', from = 'service web,service {api}', to = 'the zone that runs {api}' }},
            {{ {step} = 'delete', object = 'deploy/{api}' }},
        ]
        rule = [{{ when = 'true', action = 'scale', service = '{api}', replicas = 1 }}]
        {more}",
        manifests = Value::from(workloads.to_vec()),
    );
    Source { text, ..source("ordinary-day") }
}

#[test]
fn rename_reaches_lists_targets_objects_and_rules() {
    let accept = |name| {
        format!(
            "accept = [{{ experiment = 'rollout', workload = '{name}', up-to = '5s', reason = 'a' }}]"
        )
    };
    let [old, new] = ["api", "backend"]
        .map(|name| shop(name, &accept(name)).parse().unwrap_or_else(|error| panic!("{error}")));
    let mut renamed = Editor::of(&old);
    renamed.rename_services(&old.manifests, &|name| Some(name.replace("api", "backend")));
    let expected = Editor::of(&new);
    renamed.set_manifests(expected.manifests().into_iter().map(str::to_owned).collect());
    assert_eq!(renamed.text(), expected.text());
}

#[test]
fn acceptance_needs_a_known_workload_a_limit_and_a_reason() {
    let parse = |keys: &str| shop("api", &format!("accept = [{{ {keys} }}]")).parse();
    let accepted = parse(
        "experiment = 'Node drained', workload = 'api', up-to = 'stuck', reason = 'See INC-1'",
    );
    assert_eq!(accepted.expect("a valid scenario").accepted[0].reason, "See INC-1");
    for (keys, expected) in [
        ("experiment = 'drain', reason = 'a'", "node drained"),
        ("experiment = 'rollout', up-to = '5s', reason = 'a'", "missing field `workload`"),
        ("experiment = 'rollout', workload = 'apj', up-to = '5s', reason = 'a'", "`api`"),
        (
            "experiment = 'deploy', workload = 'api', up-to = '5s', reason = 'a'",
            "remove `workload`",
        ),
        ("experiment = 'deploy', reason = 'a'", "missing field `up-to`"),
        ("experiment = 'deploy', up-to = 'soon', reason = 'a'", "expected a duration"),
        ("experiment = 'deploy', up-to = '5s', rejected = 'job/a', reason = 'a'", "no `up-to`"),
        ("experiment = 'deploy', up-to = '5s', reason = ' '", "say why"),
        ("experiment = 'deploy', up-to = '5s'", "missing field `reason`"),
    ] {
        // Its `Display` omits the help.
        let error = format!("{:?}", parse(keys).expect_err(keys));
        assert!(error.contains(expected), "{keys}: {error}");
    }
}
