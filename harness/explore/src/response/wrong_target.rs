//! Variants of an action with other targets.

use harness_scenario::{Action, ResolvedTarget, Scenario, Settings, Target};

use super::unsafe_action::UnsafeControlAction::{self, WrongLength, WrongTarget};
use super::unsafe_action::{ActionVariant, Change, variant};

/// The targets of a step's action in one run.
pub(super) struct StepTarget<'t> {
    /// The scenario.
    pub scenario: &'t Scenario,
    /// The settings of the run.
    pub settings: &'t Settings,
    /// The action.
    pub action: &'t Action,
}

impl StepTarget<'_> {
    fn targets(&self) -> Vec<Target> {
        self.action.clone().targets_mut().into_iter().map(|target| target.clone()).collect()
    }

    fn select(&self, target: &Target) -> ResolvedTarget {
        target.select(self.settings, &self.scenario.cluster.zones)
    }

    /// Returns the action with another last target.
    fn with(&self, control_action: UnsafeControlAction, other: ResolvedTarget) -> ActionVariant {
        let mut action = self.action.clone();
        let mut targets = action.targets_mut();
        let last = targets.last_mut().expect("an action with a target");
        let what = format!("{other} instead of {}", self.select(last));
        **last = other.into();
        variant(control_action, what, action)
    }

    /// Returns the action with a similar target. Of two groups, only the second one changes, and
    /// not to the first one.
    pub fn wrong_target(&self) -> Vec<ActionVariant> {
        let targets = self.targets();
        let Some(last) = targets.last() else { return Vec::new() };
        if let Some(factor) = last.factor() {
            return self.other_level(factor).into_iter().collect();
        }
        let selected: Vec<ResolvedTarget> =
            targets.iter().map(|target| self.select(target)).collect();
        let all = (targets.len() > 1).then_some(ResolvedTarget::All);
        let mut others = self.similar_target(&self.select(last)).into_iter().chain(all);
        let other = others.find(|other| !selected.contains(other));
        other.map(|other| self.with(WrongTarget, other)).into_iter().collect()
    }

    /// If a factor selects the target, the variant sets another level of that factor. Replacing the
    /// text would leave the factor unused, which is an invalid scenario.
    fn other_level(&self, factor: &str) -> Option<ActionVariant> {
        let levels = &self.scenario.factors.iter().find(|known| known.name == factor)?.levels;
        let now = self.settings.level(factor);
        let other = levels.iter().find(|level| *level != now)?;
        let what = format!("{factor} {other} instead of {now}");
        let change = Change::Setting(format!("{factor}={other}"));
        Some(ActionVariant { control_action: WrongTarget, what, change })
    }

    /// Returns a target that an operator could confuse with this one.
    fn similar_target(&self, target: &ResolvedTarget) -> Option<ResolvedTarget> {
        let zones = &self.scenario.cluster.zones;
        let first_other = |n: u32| if n == 1 { 2 } else { 1 };
        Some(match target {
            ResolvedTarget::All
            | ResolvedTarget::AllMembers
            | ResolvedTarget::LoadBalancer
            | ResolvedTarget::UsersLoadBalancer
            | ResolvedTarget::Holder(_)
            | ResolvedTarget::NodeOf(_)
            | ResolvedTarget::ZoneOf(_)
            | ResolvedTarget::Machines(..)
            | ResolvedTarget::Programs(..)
            | ResolvedTarget::Several(_) => return None,
            ResolvedTarget::Named(name) => {
                let machines = &self.scenario.commands.machines;
                let own = machines.iter().find(|it| it.name == *name)?;
                let other = machines.iter().find(|it| it.group == own.group && it.name != *name)?;
                ResolvedTarget::Named(other.name.clone())
            }
            ResolvedTarget::AllMasters => ResolvedTarget::AllNodes,
            ResolvedTarget::AllNodes => ResolvedTarget::AllMasters,
            ResolvedTarget::Zone(zone) => {
                ResolvedTarget::Zone(zones.iter().find(|other| *other != zone)?.clone())
            }
            // Of equally large zones, the first one is selected.
            ResolvedTarget::LargestZone => ResolvedTarget::Zone(zones.get(1..)?.last()?.clone()),
            ResolvedTarget::Machine(kind, n) => ResolvedTarget::Machine(kind, first_other(*n)),
            ResolvedTarget::Member(n) => ResolvedTarget::Member(first_other(*n)),
            ResolvedTarget::FirstRunning(_) | ResolvedTarget::Follower => ResolvedTarget::Leader,
            ResolvedTarget::Leader => ResolvedTarget::Follower,
        })
    }

    /// Returns the action with fewer and with more machines, if it has one target that no factor
    /// selects.
    pub fn other_extents(&self) -> Vec<ActionVariant> {
        let targets = self.targets();
        let [target] = &targets[..] else { return Vec::new() };
        if target.factor().is_some() {
            return Vec::new();
        }
        let others = match self.select(target) {
            ResolvedTarget::All | ResolvedTarget::Zone(_) if !self.scenario.has_etcd() => {
                Vec::new()
            }
            ResolvedTarget::All
            | ResolvedTarget::AllMembers
            | ResolvedTarget::Zone(_)
            | ResolvedTarget::LargestZone => vec![ResolvedTarget::FirstRunning(1)],
            ResolvedTarget::AllMasters => vec![ResolvedTarget::Machine("master", 1)],
            ResolvedTarget::AllNodes => vec![ResolvedTarget::Machine("node", 1)],
            ResolvedTarget::Machines(kind, first, last) => {
                vec![match last - first {
                    1 => ResolvedTarget::Machine(kind, first),
                    _ => ResolvedTarget::Machines(kind, first, last - 1),
                }]
            }
            ResolvedTarget::Several(targets) => targets.first().cloned().into_iter().collect(),
            ResolvedTarget::LoadBalancer
            | ResolvedTarget::Named(_)
            | ResolvedTarget::UsersLoadBalancer
            | ResolvedTarget::Holder(_)
            | ResolvedTarget::NodeOf(_)
            | ResolvedTarget::ZoneOf(_) => Vec::new(),
            ResolvedTarget::Programs(programs, on) => {
                let first = ResolvedTarget::Machine(programs.machine_kind(), 1);
                let other = if *on == ResolvedTarget::All { first } else { ResolvedTarget::All };
                vec![ResolvedTarget::Programs(programs, other.into())]
            }
            ResolvedTarget::FirstRunning(n) => {
                let others = [n - 1, n + 1].into_iter().filter(|n| (1..=20).contains(n));
                others.map(ResolvedTarget::FirstRunning).collect()
            }
            // The machines of a kind are assigned to the zones in turn.
            ResolvedTarget::Machine(_, n) => {
                let zone = self.scenario.cluster.zones.iter().cycle().nth(n as usize - 1);
                zone.cloned().map(ResolvedTarget::Zone).into_iter().collect()
            }
            ResolvedTarget::Member(_) | ResolvedTarget::Leader | ResolvedTarget::Follower => {
                vec![ResolvedTarget::AllMembers]
            }
        };
        others.into_iter().map(|other| self.with(WrongLength, other)).collect()
    }
}
