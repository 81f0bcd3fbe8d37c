//! Links failed handshakes to certificates, and those to their issuers.

use harness_scenario::outcome::StateKind as Kind;

use super::facts::{Fact, Id, Otherwise, Period};
use super::{Run, field};
use crate::record::telemetry::Hop;

/// The kinds of a pod without a valid certificate.
const INVALID: [Kind; 2] = [Kind::CertificateMissing, Kind::CertificateExpired];

impl Run<'_> {
    /// Returns why a pod's issuer gave it no certificate.
    pub(super) fn failing_issuer(&self, fact: &Fact) -> Vec<Id> {
        let at = fact.start;
        let mut reports = self.records.events(fact.kind.name());
        let report = reports.find(|(time, event)| *time == at && event.process == fact.process);
        let issuer = report.map_or("", |(_, event)| field(event, "issuer"));
        let holder = (&*fact.machine, &*self.kinds_of("", fact.pod));
        match issuer {
            "" => Vec::new(),
            _ => self
                .facts
                .of(&INVALID, issuer, (at, at))
                .otherwise(|| self.unavailable(issuer, holder, at)),
        }
    }

    /// Returns the certificate that failed a handshake with pod `callee`, and what made either pod
    /// new, since an older pod could have had an open connection.
    pub(super) fn failed_handshake(
        &self,
        hop: &Hop,
        callee: Option<usize>,
        period: Period,
    ) -> Vec<Id> {
        let pods = &self.records.objects.pods;
        let of_callee =
            self.facts.find(&INVALID, period, |it| it.pod.is_some() && it.pod == callee);
        let invalid = of_callee.otherwise(|| {
            self.facts
                .find(&INVALID, period, |it| it.subject == hop.caller && it.machine == hop.machine)
        });
        let since = invalid.first().map_or(f64::INFINITY, |id| self.facts[*id].start);
        let callers = self
            .pods_of(&hop.caller)
            .into_iter()
            .rfind(|n| pods[*n].at(hop.at).is_some_and(|it| it.node == hop.machine));
        let ends = callee.into_iter().chain(callers).map(|n| &pods[n]);
        let origins = ends.filter(|pod| pod.created() > since).flat_map(|pod| self.origin(pod));
        invalid.iter().copied().chain(origins).collect()
    }
}
