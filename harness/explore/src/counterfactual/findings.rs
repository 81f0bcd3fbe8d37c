//! The roles of the changes of an explanation, and their descriptions.

use super::but_for::{ButFor, by_impact, is_removal};
use super::causes::Cause;
use super::explanation::{Explanation, OutageCauses, REDUNDANCY_OPEN};
use super::role::Role;
use crate::attribution::Attribution;
use crate::runs::RunSummary;
use harness_scenario::{Scenario, Step, describe_duration};

impl Explanation {
    /// Returns the story as data. It is `None` for a healthy run and for files of earlier releases.
    pub fn attribution(&self) -> Option<&Attribution> {
        self.story.first()?.attribution.as_deref()
    }

    /// Returns the changes of all factors, and then those of single steps.
    pub fn changes(&self) -> impl Iterator<Item = &ButFor> {
        self.but_for.iter().chain(&self.steps)
    }

    /// Returns the changes of the factors and step switches with these names.
    pub(crate) fn changes_named(&self, names: &[String]) -> Vec<&ButFor> {
        self.changes().filter(|it| names.contains(&it.factor)).collect()
    }

    /// Returns the change that leaves out a step: its own, or else that of its factor.
    pub(crate) fn removal_of(&self, step: &Step) -> Option<&ButFor> {
        let switch = step.switch();
        let of_factor =
            |one: &&ButFor| Some(&one.factor) == step.factor.as_ref() && one.to == "off";
        let own = self.steps.iter().find(|one| one.factor == switch);
        own.or_else(|| self.but_for.iter().find(of_factor))
    }

    /// Describes a condition of a cause: `linkerd=0.9.1`, or a step with its time and action.
    pub fn describe_condition(&self, name: &str) -> String {
        match self.changes().find(|one| one.factor == name) {
            Some(one) if one.what.is_empty() => format!("{name}={}", one.from),
            Some(one) => format!("{name}, {}", one.what),
            None => name.to_owned(),
        }
    }

    /// Describes the conditions of a cause.
    pub fn describe_cause(&self, cause: &Cause) -> String {
        let conditions = cause.conditions.iter().map(|name| self.describe_condition(name));
        conditions.collect::<Vec<_>>().join("; or ")
    }

    /// Whether a factor or the switch of a step is a cause of the severity, of an outage or of a violation.
    pub fn is_cause(&self, change: &ButFor) -> bool {
        change.role.is_cause()
            || self.outages.iter().any(|one| one.has_cause(&change.factor))
            || self.violated_by(change).is_some()
    }

    /// Returns the steps of `run` whose removal changes nothing, alone or with others.
    pub(crate) fn refuted_steps(&self, scenario: &Scenario, run: &RunSummary) -> Vec<usize> {
        let planned = |n: usize| run.steps[n].planned_in(scenario).filter(|_| run.steps[n].taken);
        (0..run.steps.len()).filter(|n| planned(*n).is_some_and(|it| self.refutes(it))).collect()
    }

    fn refutes(&self, step: &Step) -> bool {
        let of_outages = self.outages.iter().flat_map(|it| &it.causes);
        let of_violations = self.violations.iter().flat_map(|it| &it.causes);
        let causes = self.causes.iter().chain(of_outages).chain(of_violations);
        let others = self.outages.iter().flat_map(|it| it.worsened_by.iter().chain(&it.ended_by));
        let mut relevant = causes.clone().flat_map(|it| &it.conditions).chain(others);
        // Without any cause, a failure that remains may only hide what the step does.
        causes.count() > 0
            && self
                .removal_of(step)
                .is_some_and(|it| it.role == Role::Unchanged && !it.rare_event_differs)
            && !relevant.any(|name| step.is_switched_by(name))
    }

    /// Describes each removal that makes an outage shorter or milder.
    pub fn describe_worsening(&self, outage: &OutageCauses) -> Vec<String> {
        let describe = |change: &ButFor| {
            let (what, lost) =
                (self.describe_condition(&change.factor), describe_duration(change.lost_seconds));
            format!(
                "Makes it longer or worse: {what}; without it the run loses {lost}, with this seed"
            )
        };
        self.changes().filter(|it| outage.worsened_by.contains(&it.factor)).map(describe).collect()
    }

    /// Returns the first checker of whose violations a change is an established cause.
    fn violated_by(&self, change: &ButFor) -> Option<&str> {
        let is_own =
            |cause: &Cause| cause.is_established() && cause.conditions.contains(&change.factor);
        self.violations
            .iter()
            .find(|one| one.causes.iter().any(is_own))
            .map(|one| &*one.first.checker)
    }

    /// Returns the outages that need a list of their own: all, unless the only one has the causes of
    /// the severity.
    pub fn distinct_outages(&self) -> &[OutageCauses] {
        let names = |causes: &[Cause]| -> Vec<(Vec<String>, bool)> {
            causes.iter().map(|cause| (cause.conditions.clone(), cause.is_established())).collect()
        };
        match &self.outages[..] {
            [only] if names(&only.causes) == names(&self.causes) => &[],
            all => all,
        }
    }

    /// Returns the sentences that limit the list of causes, or explain why it is empty.
    pub fn describe_limits(&self) -> Vec<String> {
        let target = self.target.noun();
        if !self.reaches {
            return vec![format!(
                "The run's severity is below `{}`. Only journeys and checkers are compared; \
                 `anatomy run` also shows when the control plane is down.",
                self.target.name()
            )];
        }
        let none = self
            .causes
            .iter()
            .all(|cause| !cause.tested)
            .then(|| format!("No tested removal of steps or factors prevents {target}."));
        let open = REDUNDANCY_OPEN;
        none.into_iter().chain((!self.redundancy_searched).then(|| open.to_owned())).collect()
    }

    /// Describes the role of a change.
    pub fn describe_role(&self, change: &ButFor) -> String {
        let (target, is_off) = (self.target.noun(), change.to == "off");
        let numbers = (1..).zip(&self.outages).filter(|(_, one)| one.has_cause(&change.factor));
        let numbers: Vec<String> = numbers.map(|(n, _): (usize, _)| n.to_string()).collect();
        if let Some(checker) =
            self.violated_by(change).filter(|_| !change.role.is_cause() && numbers.is_empty())
        {
            return format!("cause of the violation of {checker}");
        }
        match change.role {
            role if !role.is_cause() && !numbers.is_empty() => {
                format!("cause of outage {}", numbers.join(" and "))
            }
            Role::Cause => format!("cause of {target}"),
            Role::RedundantCause => "redundant cause".to_owned(),
            Role::Undecided => format!("undecided: prevents {target}, perhaps by chance"),
            Role::Barrier => format!("the change prevents {target}"),
            Role::Worsens if change.reaches && !self.reaches => {
                format!("leads to {}", change.severity.noun())
            }
            Role::Worsens if change.never_ends && is_off => {
                "ends the outage, which otherwise outlasts the run".to_owned()
            }
            Role::Worsens if is_off => "limits the outage, which is worse without it".to_owned(),
            Role::Worsens => "the change makes it worse".to_owned(),
            Role::Improves if is_off => "only adds to the outage".to_owned(),
            Role::Improves => "the change makes it milder".to_owned(),
            Role::Unchanged => "same outcome".to_owned(),
            Role::Inconclusive => "unknown: a check has no result".to_owned(),
        }
    }

    /// Adds the causes that follow from single changes, and gives each change its role. Files of
    /// earlier releases have neither.
    pub fn assign_roles(&mut self, scenario: &Scenario) {
        let (reaches, severity) = (self.reaches, self.severity);
        let lost: f64 = self.impact.iter().map(|impact| impact.lost_seconds).sum();
        for change in self.but_for.iter_mut().chain(&mut self.steps) {
            let prevents = reaches && change.passes();
            let contains = |cause: &&Cause| cause.conditions.contains(&change.factor);
            let is_listed = self.causes.iter().any(|cause| contains(&cause));
            if prevents && !is_listed && is_removal(scenario, change) {
                self.causes.push(Cause::single(change));
            }
            let tested = self.causes.iter().filter(contains).filter(|cause| cause.tested);
            change.role = match tested.min_by_key(|cause| cause.undecided) {
                Some(cause) if cause.undecided => Role::Undecided,
                Some(cause) if cause.conditions.len() > 1 => Role::RedundantCause,
                Some(_) => Role::Cause,
                None if change.role == Role::Inconclusive => Role::Inconclusive,
                None if prevents => Role::Barrier,
                None => by_impact(change, severity, lost),
            };
        }
    }
}
