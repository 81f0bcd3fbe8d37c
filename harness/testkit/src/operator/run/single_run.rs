//! One run: a cluster, the tested program, the workload, the faults of a schedule, and the checks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use apimachinery::Resource;
use harness_sim::fork;

use super::director::{Director, certain_violation, find_breakdown, guard};
use super::expected::Expected;
use super::stage::{self, INSTALL, Stage, WORKLOAD};
use super::{controls, excuses, writes};
use crate::cluster::{CONTROL_PLANE, ClusterConfig};
use crate::operator::checks::evidence::{Evidence, Finished, Purpose};
use crate::operator::checks::{assertions, end_state, leases};
use crate::operator::compare::steady_state::Rest;
use crate::operator::setup::case::Operator;
use crate::pods::PROXY;
use crate::search::{
    Entry, Fault, HOST, QUIET_TIME, RunResult, SECOND_CONTROL_PLANE, Schedule, Settings, Violation,
};

/// Returns the schedule of a run that has installed its manifests.
pub(crate) type Chooser = Box<dyn FnOnce() -> Schedule + Send>;

/// Executes a run.
pub(crate) fn run(
    case: &Operator,
    settings: &Settings,
    schedule: &Schedule,
    expected: &Arc<Expected>,
    purpose: Purpose,
) -> (RunResult, Evidence) {
    let own = schedule.clone();
    let played = play(case, settings, Box::new(|| own), expected, purpose, |played| played);
    judge(case, settings, schedule, expected, purpose, played)
}

/// Simulates a run, and calls `then` on its thread.
pub(crate) fn play<R: Send>(
    case: &Operator,
    settings: &Settings,
    choose: Chooser,
    expected: &Arc<Expected>,
    purpose: Purpose,
    then: impl FnOnce((RunResult, Evidence)) -> R + Send,
) -> R {
    let mut config =
        settings.cluster.clone().nodes(case.nodes).allow_signals(expected.waits_for_signals);
    config.images = match case.hosting.images(case, settings) {
        Ok(images) => images,
        Err(why) => return then(failure(Violation::new(HOST, why, Vec::new()))),
    };
    let config = stage::machines(case).fold(config, ClusterConfig::machine);
    let stored = expected.definitions.get(case, &settings.cluster);
    let own = (Arc::new(case.clone()), settings.clone(), expected.clone());
    let director = move |cluster| async move {
        let (case, settings, expected) = own;
        match Stage::new(case, cluster, choose, &stored).await {
            Ok(stage) => direct(&stage, &settings, &expected, purpose).await,
            Err(violation) => failure(violation),
        }
    };
    config.run_then(settings.seed, director, |report| then(RunResult::complete(report)))
}

/// Judges a simulated run. That can take further ones.
pub(crate) fn judge(
    case: &Operator,
    settings: &Settings,
    schedule: &Schedule,
    expected: &Arc<Expected>,
    purpose: Purpose,
    (mut run, evidence): (RunResult, Evidence),
) -> (RunResult, Evidence) {
    let annotate = |run: &mut RunResult| {
        let tolerance = expected.tolerance_of_writes();
        writes::annotate(&mut run.history, &evidence.changes, &evidence.last, &tolerance);
        expected.checks.commands.annotate(&mut run.history);
    };
    if schedule.0.is_empty() && !matches!(purpose, Purpose::Variation(_)) {
        annotate(&mut run);
    }
    run.violation = verdict(case, settings, &run, &evidence, expected, purpose);
    if let Some(mut violation) = run.violation.take_if(|_| !schedule.0.is_empty()) {
        let has_further_checks = !violation.newest.is_empty();
        run.tolerated = excuses::find(case, settings, expected, (&run, &evidence), &mut violation);
        run.violation = match run.tolerated {
            // A failover can end correctly and still be too slow.
            Some(_) if has_further_checks => {
                verdict(case, settings, &run, &evidence, expected, purpose)
            }
            Some(_) => None,
            None => Some(violation),
        };
        annotate(&mut run);
    }
    if purpose == Purpose::Test {
        run.gaps =
            expected.checks.availability.summarize(case, &run, &evidence, &schedule.to_string());
    }
    run.state = settings.shows_state.then(|| writes::show(&evidence.last));
    (run, evidence)
}

/// Returns the result of a run that cannot begin.
fn failure(violation: Violation) -> (RunResult, Evidence) {
    (RunResult { violation: Some(violation), ..RunResult::default() }, Evidence::default())
}

async fn direct(
    stage: &Stage,
    settings: &Settings,
    expected: &Expected,
    purpose: Purpose,
) -> (RunResult, Evidence) {
    let rest = Rest::new(QUIET_TIME, expected.tolerance.clone());
    let (start, steps) = (Duration::ZERO, Vec::new());
    let mut director = Director {
        stage,
        settings,
        checks: &expected.checks,
        rest,
        start,
        end: None,
        judged_at: None,
        steps,
        before_deletion: None,
    };
    let course = async {
        director
            .begin(if let Purpose::Variation(timing) = purpose { Some(timing) } else { None })
            .await?;
        if let Some(course) = &expected.course {
            return course.follow(&mut director).await.map(|()| None);
        }
        match purpose {
            Purpose::First => director.observe().await.map(Some),
            _ => director.compare(expected, purpose == Purpose::Test).await.map(|()| None),
        }
    };
    let is_first = purpose == Purpose::First;
    // After a fault, the run goes on to its end: the violation may be accepted, and must hide no other.
    let goes_on = !stage.history.lock().pending().is_empty();
    let certain = || certain_violation(stage, expected, purpose);
    let find_end = || find_breakdown(stage).or_else(|| if goes_on { None } else { certain() });
    let result = tokio::select! {
        biased;
        why = stage.host.drive(&stage.replicas) => Err(Violation::new(HOST, why, Vec::new())),
        violation = guard(find_end) => Err(violation),
        result = course => match (find_end(), certain()) {
            (Some(violation), _) => Err(violation),
            (None, Some(violation)) => Err(result.err().into_iter().fold(violation, Violation::and)),
            (None, None) => result,
        },
    };
    let log = stage.host.finish();
    let (observed, mut violation) = match result {
        Ok(observed) => (observed, None),
        Err(violation) => (None, Some(violation)),
    };
    let missing = missing_definitions(stage);
    if let Some(violation) = violation.as_mut().filter(|_| is_first) {
        violation.details.extend(missing.clone());
        violation.details.extend(stage.host.warnings());
    }
    if let Some(unused) = stage.host.find_unused().filter(|_| is_first && !stage.case.is_shortened)
    {
        // After a failure of the program, its pods may be missing for that reason.
        let is_silent = stage.history.lock().entries.iter().all(|it| it.request().is_none())
            && stage.replicas.exits().is_empty();
        match &mut violation {
            Some(violation) if violation.check == HOST => {}
            Some(violation) if !is_silent => violation.details.push(unused),
            _ => violation = Some(Violation::new(HOST, unused, stage.warnings.lock().clone())),
        }
    }
    let mut run =
        RunResult { log, ..RunResult::new(&mut stage.history.lock(), &stage.replicas, violation) };
    let (until, end_of_faults) =
        director.judged_at.unwrap_or((Duration::MAX, stage.injector.end()));
    let lacks_parts = !(missing.is_empty()
        && stage.host.warnings().is_empty()
        && settings.cluster.is_complete()
        && settings.cluster.container_rules.is_empty());
    run.history.retain(|entry| entry.at <= until);
    run.log.retain(|line| line.at <= until);
    run.exits.retain(|exit| exit.at <= until);
    stage.mirror.lock().changes.retain(|change| change.at <= until);
    leases::mark_locks(&mut run.history, &stage.mirror.lock().changes);
    let answered =
        run.history.iter().filter_map(Entry::api).flat_map(|api| api.warnings.iter().cloned());
    run.warnings = answered
        .chain(stage.warnings.lock().clone())
        .chain(stage.host.warnings())
        .chain(stage.injector.cluster().doubt())
        .chain(missing)
        .chain(unenforced_policies(stage))
        .collect();
    let assertions = stage.host.assertions();
    if stage.case.has(assertions::NAME) {
        assertions::summarize(&assertions, &mut run);
    }
    let untested = if is_first { super::untested::find(stage) } else { Default::default() };
    let evidence = Evidence {
        untested,
        last: director.end.clone().unwrap_or_else(|| director.snapshot()),
        end: director.end,
        before_deletion: director.before_deletion,
        host_warnings: stage.host.warnings(),
        changes: std::mem::take(&mut stage.mirror.lock().changes),
        given: std::mem::take(&mut stage.users.lock().given),
        steps: director.steps,
        end_of_faults,
        programs: stage.pods.iter().flat_map(|it| it.runtime.selectors()).cloned().collect(),
        lacks_parts,
        assertions,
        crashes: stage.host.crashes(),
        judged_at: director.judged_at.map(|(at, _)| at),
        observed,
        periodic: director.rest.tolerance.periodic,
    };
    if fork::is_copy() {
        // The control plane has most of the memory. Whatever owns real processes or files has to release them.
        fork::skip_teardown(|machine, name| {
            [CONTROL_PLANE, SECOND_CONTROL_PLANE].contains(&machine) && name != PROXY
        });
    }
    (run, evidence)
}

/// Names the cluster's NetworkPolicies, which could block traffic that passes here.
fn unenforced_policies(stage: &Stage) -> Vec<String> {
    let mirror = stage.mirror.lock();
    let policies = mirror.seen_keys().filter_map(|key| key.strip_prefix("networkpolicies/"));
    policies.map(|name| format!("the NetworkPolicy {name} is not enforced")).collect()
}

/// Names the resources that were asked for and that the cluster does not serve.
fn missing_definitions(stage: &Stage) -> Vec<String> {
    let (history, users, mirror) = (stage.history.lock(), stage.users.lock(), stage.mirror.lock());
    let requests = history.entries.iter().filter_map(Entry::request);
    let own =
        requests.filter(|it| it.api.is_some() && it.status == Some(404)).map(|it| &it.resource);
    let is_served = |resource: &str| {
        Resource::builtin().iter().any(|builtin| builtin.qualified() == resource)
            || mirror.objects.stored.contains_key(&format!("customresourcedefinitions/{resource}"))
    };
    let missing: BTreeSet<_> = own.chain(&users.not_found).filter(|it| it.contains('.')).collect();
    let missing = missing.into_iter().filter(|resource| !is_served(resource));
    missing
        .map(|resource| format!("the CustomResourceDefinition {resource} is not installed"))
        .collect()
}

/// Adds the checks of a whole history to the violation of the director, which has those of the test first.
fn verdict(
    case: &Operator,
    settings: &Settings,
    run: &RunResult,
    evidence: &Evidence,
    expected: &Arc<Expected>,
    purpose: Purpose,
) -> Option<Violation> {
    let first = run.violation.clone();
    if first.as_ref().is_some_and(|violation| [HOST, INSTALL].contains(&violation.check.as_str())) {
        return first;
    }
    let faults: Vec<_> = run.history.iter().filter_map(|entry| entry.fault).collect();
    let disturbance = faults.iter().find(|fault| fault.changes_objects());
    let is_comparable = !faults.is_empty() && disturbance.is_none();
    let finished = Finished {
        case,
        purpose,
        tolerance: &expected.tolerance,
        result: run,
        evidence,
        until: evidence.judged_at.unwrap_or(Duration::MAX),
        history: &run.history,
        changes: &evidence.changes,
        comparable_end: if is_comparable { evidence.end.as_ref() } else { None },
        values_of_process: &|| controls::values_of_process(case, settings, expected),
    };
    let mut violation = expected.checks.find(case, first, |it| it.after_run(&finished))?;
    expected.checks.explain(&finished, &mut violation);
    if violation.check == WORKLOAD && !faults.is_empty() {
        explain_step(case, settings, expected, evidence, &mut violation);
    } else if let Some(fault @ (Fault::DeletedChild | Fault::ReplacedChild | Fault::ChangedChild)) =
        disturbance
    {
        violation.details.push(format!(
            "if the operator is not expected to repair this, disable the fault {}",
            fault.name()
        ));
    }
    Some(violation)
}

/// Shows what a step that failed after a fault has found, compared with what it finds in the baseline.
fn explain_step(
    case: &Operator,
    settings: &Settings,
    expected: &Expected,
    evidence: &Evidence,
    violation: &mut Violation,
) {
    let step = evidence.steps.len().saturating_sub(1);
    let stages =
        (step > 0).then(|| controls::stages(case, settings, expected, &case.workload[..step]));
    let usual = stages.flatten().and_then(|mut it| it.pop());
    let differences =
        usual.map(|it| evidence.last.differences(&it, &expected.tolerance_of_writes()));
    let Some(differences) = differences.filter(|it| !it.is_empty()) else {
        return violation.details.push(
            "a fault can delay the operator by minutes, so a step must wait for any earlier result that it needs".into(),
        );
    };
    let title = format!(
        "step {} fails, and the operator has not reached the baseline state for that step",
        step + 1
    );
    let Violation { title, details, subjects, damage, omitted, .. } =
        end_state::violation(WORKLOAD, title, &differences);
    let error = std::mem::replace(&mut violation.title, title);
    violation.details.splice(0..0, details.into_iter().chain([error]));
    (violation.subjects, violation.damage, violation.omitted) = (subjects, damage, omitted);
}
