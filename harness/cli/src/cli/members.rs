//! Rejects a step whose target is an etcd member that exists in no run of its scenario.

use harness_scenario::{Action, ResolvedTarget, Scenario};

pub fn check(scenario: &Scenario) -> Result<(), String> {
    let Some(most) = most_members(scenario) else { return Ok(()) };
    for step in scenario.steps().filter(|it| it.rule.is_none()) {
        for target in step.action.clone().targets_mut() {
            let member =
                highest_member(&target.select(&scenario.defaults(), &scenario.cluster.zones));
            if member > most {
                return Err(format!(
                    "step {} names etcd-{member}, but the last member is etcd-{most}; correct the name, or raise `etcd-members`",
                    step.number
                ));
            }
        }
    }
    Ok(())
}

/// Returns the largest size of the cluster, or `None` if it is drawn or members can be replaced.
fn most_members(scenario: &Scenario) -> Option<u32> {
    let levels =
        scenario.factors.iter().filter(|it| it.name == "members").flat_map(|it| &it.levels);
    let mut most = scenario.cluster.etcd_members;
    for level in levels {
        most = most.max(level.parse().ok()?);
    }
    for step in scenario.steps() {
        match &step.action {
            Action::EtcdGrow { members } => most = most.max(*members),
            other if ["etcd-replace", "replace-silent-members"].contains(&other.keyword()) => {
                return None;
            }
            _ => {}
        }
    }
    (most > 0).then_some(most)
}

/// A range counts with its start, because it may deliberately cover clusters of any size.
fn highest_member(target: &ResolvedTarget) -> u32 {
    match target {
        ResolvedTarget::Machine("etcd", n)
        | ResolvedTarget::Machines("etcd", n, _)
        | ResolvedTarget::Member(n) => *n,
        ResolvedTarget::Several(all) => all.iter().map(highest_member).max().unwrap_or(0),
        ResolvedTarget::Programs(_, on) => highest_member(on),
        _ => 0,
    }
}
