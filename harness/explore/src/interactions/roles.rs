//! Replaces a candidate's node or zone with a role, such as "the node that runs web".
//!
//! Another seed or another manifest places the pods differently. A role follows them, and `node-1` does not.

use harness_scenario::ResolvedTarget;

use super::candidates::{Candidate, first_target};
use super::stage::Stage;

/// Aims a candidate at the node or zone that runs `service`. One with another kind of target stays as it is.
pub(super) fn aim(stage: &Stage, candidate: &Candidate, service: &str) -> Candidate {
    let mut aimed = candidate.clone();
    let Some(old) = first_target(stage, &candidate.steps[0].1) else { return aimed };
    let role = match old {
        ResolvedTarget::Machine("node", _) => ResolvedTarget::NodeOf(service.to_owned()),
        ResolvedTarget::Zone(_) => ResolvedTarget::ZoneOf(service.to_owned()),
        _ => return aimed,
    };
    for (_, action) in &mut aimed.steps {
        if first_target(stage, action).as_ref() == Some(&old) {
            *action.targets_mut().swap_remove(0) = role.clone().into();
        }
    }
    aimed.role = Some(role.to_string());
    aimed
}
