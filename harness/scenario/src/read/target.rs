//! Checks that the target of an action exists.

use std::ops::Range;

use toml::Spanned;

use super::inventory::{Inventory, Reach};
use super::values::Named;
use crate::action::target::with_level;
use crate::error::{Problem, not_among, problem};
use crate::{Factor, Programs, ResolvedTarget, SystemKind, Target, placeholder};

const FORMS: &str = "\"all\", \"all members\", \"zone NAME\", \"the largest zone\", \"member N\", \"N running \
     members\", \"the leader\", \"a follower\", or a comma-separated list";

/// Checks the text of a file with every level of its factor.
pub(super) fn resolve(
    written: &Spanned<String>,
    reach: Reach,
    factors: &Named<Factor>,
    inventory: &Inventory,
) -> Result<Target, Problem> {
    let target = Target::unchecked(written.get_ref().clone());
    if placeholder::is_in(target.text()) {
        // The run checks the parts with a placeholder.
        let masked = placeholder::fill(target.text(), &mut |_| Ok("$".to_owned()));
        let masked = masked.map_err(|why| problem(written.span(), why))?;
        for part in masked.split(',').filter(|part| !part.contains('$')) {
            check(part.trim(), reach, written.span(), inventory)?;
        }
        return Ok(target);
    }
    let factor = target.factor().map(|name| factors.find(name, written.span())).transpose()?;
    for part in target.text().split(',') {
        let Some(factor) = factor.filter(|_| part.contains('{')) else {
            check(part.trim(), reach, written.span(), inventory)?;
            continue;
        };
        // Many steps can use a factor with many levels.
        let key = (factor.name.clone(), part.trim().to_owned(), reach);
        if !inventory.checked.borrow_mut().insert(key) {
            continue;
        }
        for level in &factor.levels {
            for one in with_level(part, &factor.name, level).split(',') {
                check(one.trim(), reach, written.span(), inventory)?;
            }
        }
    }
    Ok(target)
}

/// Checks that one target without commas exists and that an action can affect it.
fn check(
    text: &str,
    reach: Reach,
    span: Range<usize>,
    inventory: &Inventory,
) -> Result<(), Problem> {
    let has = |kind: &str, n: u32| {
        inventory.machines.iter().any(|(known, max)| *known == kind && n <= *max)
    };
    let exists = match ResolvedTarget::parse_one(text, &inventory.zones) {
        _ if inventory.named.iter().any(|name| name == text) => true,
        Some(ResolvedTarget::All | ResolvedTarget::Zone(_)) => true,
        Some(ResolvedTarget::NodeOf(service) | ResolvedTarget::ZoneOf(service))
            if has("node", 1) =>
        {
            return check(&Programs::Service(service).to_string(), Reach::Program, span, inventory);
        }
        Some(ResolvedTarget::Named(_) | ResolvedTarget::NodeOf(_) | ResolvedTarget::ZoneOf(_)) => {
            false
        }
        _ if !inventory.has_etcd => false,
        Some(ResolvedTarget::Machine(kind, n) | ResolvedTarget::Machines(kind, _, n)) => {
            has(kind, n)
        }
        Some(ResolvedTarget::Programs(..)) if !has("master", 1) => false,
        Some(ResolvedTarget::Programs(..)) if reach == Reach::Machine => {
            let message = "this action needs machines: only `kill`, `pause` and faults with `from` and \
                           `to` can select programs";
            return Err(problem(span, message));
        }
        Some(ResolvedTarget::Programs(Programs::Service(name), _))
            if !inventory.services.contains(&name) =>
        {
            return Err(not_among(
                span,
                "the service",
                &name,
                inventory.services.iter().map(String::as_str),
            ));
        }
        Some(ResolvedTarget::Programs(_, on)) => {
            return check(&on.to_string(), Reach::Machine, span, inventory);
        }
        Some(ResolvedTarget::AllMasters | ResolvedTarget::Holder(_)) => has("master", 1),
        Some(ResolvedTarget::AllNodes) => has("node", 1),
        Some(ResolvedTarget::LoadBalancer | ResolvedTarget::UsersLoadBalancer)
            if reach != Reach::Path && has("master", 1) =>
        {
            let message = format!(
                "`{text}` is a cloud provider service, not a machine: only faults with `from` and \
                 `to` can affect it"
            );
            return Err(problem(span, message));
        }
        Some(ResolvedTarget::LoadBalancer | ResolvedTarget::UsersLoadBalancer) => has("master", 1),
        Some(ResolvedTarget::Member(n)) => n <= inventory.member_machines(),
        other => other.is_some(),
    };
    if exists { Ok(()) } else { Err(unknown_target(text, span, inventory)) }
}

fn unknown_target(text: &str, span: Range<usize>, inventory: &Inventory) -> Problem {
    let zones = format!("zones: {}", inventory.zones.join(", "));
    let machines = inventory.machines.iter().map(|(kind, max)| format!("{kind}-1 to {kind}-{max}"));
    let machines = machines.filter(|_| inventory.has_etcd).chain(inventory.named.iter().cloned());
    let machines = machines.collect::<Vec<_>>().join(", ");
    let kinds = match inventory.system {
        SystemKind::Kubernetes => "\"all nodes\", \"all masters\", ",
        SystemKind::Standalone => "",
    };
    let forms = match inventory.has_etcd {
        true => format!("a machine's name, {kinds}{FORMS}"),
        false => "a machine's name, \"all\", \"zone NAME\", or a comma-separated list".to_owned(),
    };
    let mut help = format!("machines: {machines}; {zones}");
    if inventory.system == SystemKind::Kubernetes {
        help += "; programs, also with \"on MACHINES\": apiservers, controller-managers, schedulers, \
                 kubelets, proxies, pods, service NAME, pod NAME; the holder of NAMESPACE/LEASE; \
                 the node that runs SERVICE, the zone that runs SERVICE; \
                 in `from` and `to`: api-load-balancer, users-load-balancer";
    }
    let message = format!("the target `{text}` does not exist; allowed: {forms}");
    Problem { span, message, help: Some(help) }
}
