//! Fails a test whose objects are broken without faults. Every comparison would otherwise be with a broken state.

use std::collections::BTreeSet;

use harness_containers::Selector;
use serde_json::Value;

use super::health::{bad_condition, describe_condition, is_unhealthy};
use crate::operator::checks::{self, HEALTH, RACES, REQUESTS};
use crate::operator::compare::end_state::{Difference, EndState, Kind, describe};
use crate::operator::run::single_run::Evidence;
use crate::operator::setup::api::{items, text};
use crate::operator::setup::case::Operator;
use crate::operator::state::fields::dotted;
use crate::operator::state::mirror::Change;
use crate::operator::state::objects::without_group;
use crate::search::{Basis, Remedy, RunResult, Violation};

/// What programs log if they ask for a host outside of the cluster.
const UNREACHABLE: [&str; 6] = [
    "network is unreachable",
    "enetunreach",
    "no such host",
    "name or service not known",
    "name resolution",
    "unknownhostexception",
];

fn violation(check: &str, title: String, found: Vec<(&str, String)>) -> Option<Violation> {
    let (keys, details): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let about = checks::about(check, title, details, keys.iter().map(|key| (*key, None)));
    let remedies = vec![Remedy::SkipCheck(check.into())];
    (!keys.is_empty()).then_some(Violation { remedies, basis: Basis::Object, ..about })
}

/// Returns the containers of one list of a pod that have no program.
fn simulated<'a>(
    pod: &'a Value,
    list: &str,
    programs: &'a [Selector],
) -> impl Iterator<Item = &'a Value> {
    items(&pod["spec"][list])
        .filter(|it| !programs.iter().any(|own| own.matches(text(it, "/image"))))
}

fn is_real(pod: &Value, programs: &[Selector]) -> bool {
    ["initContainers", "containers"].iter().all(|it| simulated(pod, it, programs).next().is_none())
}

/// Names the simulated init containers of pods with a program. That program may lack their files.
pub(crate) fn simulated_preparations(end: &EndState, programs: &[Selector]) -> BTreeSet<String> {
    let has_program = |pod: &&Value| {
        simulated(pod, "containers", programs).count() < items(&pod["spec"]["containers"]).count()
    };
    let pods = end.objects.list("pods").filter(has_program);
    let describe = |it: &Value| {
        let (name, image) = (text(it, "/name"), Selector::of(text(it, "/image")));
        format!(
            "the init container `{name}` was only simulated, and has written no files; give it a program with \
             --image {image}=COMMAND"
        )
    };
    pods.flat_map(|pod| simulated(pod, "initContainers", programs)).map(describe).collect()
}

/// Says why a pod that should run does not.
fn describe_pod(pod: &Value) -> Option<String> {
    let is_task = items(&pod["metadata"]["ownerReferences"]).any(|it| it["kind"] == "Job");
    (!is_task && pod["status"]["phase"] != "Succeeded").then_some(())?;
    let mut statuses = items(&pod["status"]["initContainerStatuses"])
        .filter(|it| it["state"]["terminated"]["exitCode"] != 0)
        .chain(items(&pod["status"]["containerStatuses"]));
    let status = statuses.find(|it| it["ready"] == false)?;
    let exit =
        ["state", "lastState"].iter().find_map(|it| status[it]["terminated"]["exitCode"].as_i64());
    let how = match (exit, status["state"]["waiting"]["reason"].as_str()) {
        (Some(code), _) => format!("is not ready, and has ended with the exit status {code}"),
        (None, Some(reason)) => format!("does not start: {reason}"),
        (None, None) => "is not ready".to_owned(),
    };
    Some(format!("the container `{}` {how}", text(status, "/name")))
}

fn describe_resource(object: &Value) -> Option<String> {
    let phase = text(object, "/status/phase");
    let has_failed = ["Fail", "Error"].iter().any(|it| phase.starts_with(it));
    let condition = bad_condition(object, false).map(describe_condition);
    condition.or_else(|| has_failed.then(|| format!("the phase is {phase}")))
}

/// Returns whether an object waits for a node, or for a controller that the cluster does not have.
fn waits_for_others(key: &str, object: &Value, is_created: bool) -> bool {
    let lacks_address = object["status"]["loadBalancer"]["ingress"].is_null();
    match key.split('/').next().unwrap_or_default() {
        "pods" => object["spec"]["nodeName"].is_null(),
        "services" => object["spec"]["type"] == "LoadBalancer" && lacks_address,
        "ingresses" => lacks_address,
        _ => key != without_group(key) && is_created && object["status"].is_null(),
    }
}

/// Finds the pods and the program's own resources that stay broken, unless something simulated or absent can be the
/// cause. [`health`](crate::operator::checks::health) warns in either case.
pub(crate) fn find_broken(
    case: &Operator,
    run: &RunResult,
    evidence: &Evidence,
) -> Option<Violation> {
    let (end, programs) = (&evidence.last, &evidence.programs);
    (case.has(HEALTH) && case.has(REQUESTS) && !evidence.lacks_parts).then_some(())?;
    let has_written = |key: &str, fits: fn(&Change) -> bool| {
        let mut changes = evidence.changes.iter().filter(|it| it.key == key && fits(it));
        changes.any(|it| it.is_by_program(&run.history))
    };
    let is_whole = || end.objects.list("pods").all(|pod| is_real(pod, programs));
    let broken = end.written().filter_map(|(key, stored)| {
        let object = stored.value();
        let why = match key.starts_with("pods/") {
            true => describe_pod(object).filter(|_| is_real(object, programs)),
            false if key == without_group(key) => None,
            false => describe_resource(object).filter(|_| has_written(key, |_| true) && is_whole()),
        };
        Some((key.as_str(), format!("{key}: {}", why?)))
    });
    let title = "objects stay broken in the run without faults".to_owned();
    let found = violation(HEALTH, title, broken.collect())?;
    let is_waiting = end.written().any(|(key, it)| {
        waits_for_others(key, it.value(), has_written(key, |change| change.before.is_none()))
    });
    // The names of pods do not resolve while they are broken.
    let is_cut_off = run
        .log
        .iter()
        .map(|(_, line)| line.to_lowercase())
        .any(|line| UNREACHABLE.iter().any(|it| line.contains(it)) && !line.contains(".svc"));
    (!is_waiting && !is_cut_off).then_some(found)
}

/// Returns the place of a field that is healthy in only one of two runs.
pub(crate) fn racy_place(difference: &Difference) -> Option<&str> {
    let Kind::Field { place, actual, expected } = &difference.kind else { return None };
    let [one, two] = [actual, expected].map(|all| all.iter().any(|it| is_unhealthy(place, it)));
    (one != two && !actual.is_empty() && !expected.is_empty()).then_some(place)
}

/// Finds the fields in which one of two runs without faults is less healthy. `how` says how the second one differs.
pub(crate) fn find_race(differences: &[Difference], how: &str) -> Option<Violation> {
    let found = differences.iter().filter(|it| racy_place(it).is_some()).filter_map(|it| {
        let Kind::Field { place, actual, expected } = &it.kind else { return None };
        let (group, actual, expected) = (it.group.as_str(), describe(actual), describe(expected));
        Some((
            group,
            format!("{group}: {} is {actual} {how}, and otherwise {expected}", dotted(place)),
        ))
    });
    let title =
        "two runs without faults end differently, and one of them is less healthy".to_owned();
    violation(RACES, title, found.collect())
}
