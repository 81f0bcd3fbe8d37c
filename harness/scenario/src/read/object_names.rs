//! Checks the names that become names or labels of Kubernetes objects when a bank starts.

use super::file::File;
use crate::error::{Problem, problem};
use crate::{Scenario, SystemKind};

/// Refuses the names that the apiservers of a run with the default settings would refuse.
pub(super) fn check(file: &File, scenario: &Scenario) -> Result<(), Problem> {
    if scenario.world != SystemKind::Kubernetes {
        return Ok(());
    }
    // The simulated older releases validate neither labels nor the first character of a Service.
    let is_strict = scenario.version(&scenario.defaults(), "kubernetes") == "1.35";
    let services = || file.service.iter().map(|service| &service.name);
    let zones = file.cluster.zones.get_ref().iter().filter(|_| is_strict);
    let mut names = services().chain(&file.cluster.namespace).chain(zones);
    if let Some(name) = names.find(|name| name.get_ref().ends_with('-')) {
        return Err(problem(
            name.span(),
            "Kubernetes does not allow a name that ends with a hyphen",
        ));
    }
    match services().find(|name| name.get_ref().starts_with(|c: char| c.is_ascii_digit())) {
        Some(name) if is_strict => {
            Err(problem(name.span(), "a service name must begin with a letter"))
        }
        _ => Ok(()),
    }
}
