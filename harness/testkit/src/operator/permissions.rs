//! Finds the permissions that the operator lacks.

use super::checks::{self, PERMISSIONS};
use super::tolerance::Tolerance;
use crate::search::{History, Remedy, Violation};

/// Finds a request that the roles of the operator do not allow.
pub(crate) fn find_denial(history: &History, tolerance: &Tolerance) -> Option<Violation> {
    history.denied.iter().map(|index| &history.entries[*index]).find_map(|entry| {
        let (denial, object) = (entry.api()?.denial.clone()?, entry.moment.object.as_str());
        let title = format!("the program lacks the permission for {}", entry.name());
        let violation = checks::about(PERMISSIONS, title, vec![denial], [(object, None)]);
        let remedies = vec![Remedy::SkipCheck(PERMISSIONS.into())];
        (!tolerance.ignores_object(object)).then_some(Violation { remedies, ..violation })
    })
}
