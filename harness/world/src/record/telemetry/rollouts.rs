//! Finds when the pods of a service had a change that a step wrote to the API.
//!
//! An engineer that polled for it would send packets, and so change the run. A rollout is done when
//! all running containers have the new template, and as many of them serve as it asks for.

use harness_scenario::outcome::{StepOutcome, StepResult};
use harness_scenario::platform::Profile;
use harness_scenario::{Action, ChangeAction, Scenario};
use serde_json::Value;

use super::figures::Life;
use super::{Record, with};

/// A change of a workload that the API has accepted.
pub(super) struct Rollout {
    service: String,
    at: f64,
    /// The image and the profile of the new pods; none if only their number changes.
    template: Option<(String, Profile)>,
    replicas: usize,
}

/// Records that the API has accepted a Deployment or a DaemonSet, whose pods have `profile`.
pub(crate) fn rollout_began(workload: &Value, profile: Profile) {
    let text = |text: &Value| text.as_str().unwrap_or_default().to_owned();
    let template = (text(&workload["spec"]["template"]["spec"]["containers"][0]["image"]), profile);
    let replicas = workload["spec"]["replicas"].as_u64().unwrap_or(1) as usize;
    add(text(&workload["metadata"]["name"]), Some(template), replicas);
}

/// Records that the API has accepted another number of pods.
pub(crate) fn scaling_began(service: &str, replicas: u32) {
    add(service.to_owned(), None, replicas as usize);
}

fn add(service: String, template: Option<(String, Profile)>, replicas: usize) {
    with(|record| {
        let at = record.now();
        record.rollouts.push(Rollout { service, at, template, replicas });
    });
}

fn changed_service<'s>(step: &StepOutcome, scenario: &'s Scenario) -> Option<&'s str> {
    match step.action_in(scenario).filter(|_| step.result.may_matter())? {
        Action::Deploy { service, .. }
        | Action::Rollback { service }
        | Action::Scale { service, .. }
        | Action::Change(ChangeAction::Configure(service, _) | ChangeAction::Remove(service)) => {
            Some(service)
        }
        _ => None,
    }
}

/// Ends each step with its rollout, or with the next step that changes the same service. `end` is
/// that of the last act.
pub(super) fn finish(record: &Record, steps: &mut [StepOutcome], end: f64, scenario: &Scenario) {
    let accepted = |step: &StepOutcome| Some((changed_service(step, scenario)?, step.ended?));
    let changes: Vec<(&str, f64)> = steps.iter().filter_map(accepted).collect();
    for step in steps.iter_mut().filter(|step| step.result == StepResult::Effect) {
        let Some((service, accepted)) = accepted(step) else { continue };
        let during = step.decided_at()..accepted + 1e-3;
        let is_own = |one: &&Rollout| one.service == service && during.contains(&one.at);
        let Some(rollout) = record.rollouts.iter().rfind(is_own) else { continue };
        let lives = record.figures.containers.iter().filter(|life| *life.service == *service);
        let lives: Vec<&Life> = lives.collect();
        let moments = lives.iter().flat_map(|life| [Some(serves_from(life)), life.ended]).flatten();
        let moments = moments.filter(|at| *at > accepted).chain([accepted]);
        let done = moments.filter(|at| rollout.is_done(&lives, *at));
        let later = changes.iter().filter(|(other, at)| *other == service && *at > accepted);
        step.ended = done.chain(later.map(|(_, at)| *at)).min_by(f64::total_cmp);
        if step.ended.is_none_or(|at| at > end) {
            let why = match rollout.count(&lives, end) {
                (ready, _) if ready < rollout.replicas => format!(
                    "the API has the change, but at the end {ready} of {} pods of {service} serve with it",
                    rollout.replicas
                ),
                _ => format!("the new pods of {service} serve, but at the end old ones still run"),
            };
            (step.ended, step.result, step.why) = (None, StepResult::Unfinished, why);
        }
    }
}

fn serves_from(life: &Life) -> f64 {
    life.started + life.profile.start_time.as_secs_f64()
}

impl Rollout {
    /// Returns the number of new containers that serve at a time, and that of old ones that run.
    fn count(&self, lives: &[&Life], at: f64) -> (usize, usize) {
        let is_new = |life: &Life| {
            let template = self.template.as_ref();
            template.is_none_or(|(image, profile)| (image, profile) == (&life.image, &life.profile))
        };
        let running =
            lives.iter().filter(|life| life.started <= at && life.ended.is_none_or(|end| end > at));
        let ready = running.clone().filter(|life| is_new(life) && serves_from(life) <= at);
        (ready.count(), running.filter(|life| !is_new(life)).count())
    }

    fn is_done(&self, lives: &[&Life], at: f64) -> bool {
        let (ready, old) = self.count(lives, at);
        ready >= self.replicas && old == 0
    }
}
