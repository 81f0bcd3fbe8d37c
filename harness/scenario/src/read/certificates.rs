//! Checks the `certificate-*` keys of services and steps.

use std::collections::{BTreeMap, BTreeSet};

use super::file::File;
use super::keys;
use super::services::{all_keys, check_callee, reaches};
use crate::Scenario;
use crate::error::{Problem, problem};
use crate::platform::{Profile, Role, Schema};

pub(super) fn check(file: &File, scenario: &Scenario) -> Result<(), Problem> {
    let manifests = &scenario.manifests;
    let mut issuers: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (name, written) in all_keys(file) {
        let Some(key) = written.keys().find(|key| key.get_ref().starts_with("certificate-")) else {
            continue;
        };
        let wrong = |why: &str| Err(problem(key.span(), format!("`{}` {why}", key.get_ref())));
        if manifests.has_service(name) && manifests.workload(name).is_none() {
            return wrong("is set on a sidecar; set it on its pod's service");
        }
        if matches!(scenario.platform.profile(name).role, Role::Dns | Role::Webhook) {
            return wrong("is not modelled for the roles `dns` and `webhook`");
        }
        let profile = Profile::of(&keys::read::<Profile>(written)?);
        let Some(issuer) = profile.certificate_from else { continue };
        let span = written["certificate-from"].span();
        check_callee(scenario, &issuer, span.clone())?;
        if reaches(&issuers, &issuer, name) {
            let why = format!("`{name}` would get its certificate from itself, through `{issuer}`");
            return Err(problem(span, why));
        }
        issuers.entry(name).or_default().insert(issuer);
    }
    Ok(())
}
