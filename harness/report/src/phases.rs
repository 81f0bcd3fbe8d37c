//! The phases that head the timeline, and that are compared with the recorded incident.

use harness_scenario::outcome::{Period, Severity};

/// A milder period within an outage is a phase of its own from this many seconds on.
const SECONDS_MIN: f64 = 60.0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Partial,
    Total,
    /// Only journeys that are not critical still fail.
    PartlyRecovered,
    /// Too few requests fail for an outage, and too many for the objectives.
    StillFailing,
    Recovered,
}

/// The beginning of a phase, in seconds from the scenario's zero.
#[derive(Clone, Copy)]
pub(crate) struct PhaseStart {
    pub phase: Phase,
    pub at: i64,
}

impl Phase {
    pub fn heading(self) -> &'static str {
        match self {
            Phase::Partial => "PARTIAL OUTAGE",
            Phase::Total => "TOTAL OUTAGE",
            Phase::PartlyRecovered => "PARTLY RECOVERED",
            Phase::StillFailing => "STILL FAILING",
            Phase::Recovered => "RECOVERED",
        }
    }

    pub fn is_outage(self) -> bool {
        matches!(self, Phase::Partial | Phase::Total)
    }
}

/// Returns the phases of each partial or total outage.
pub(crate) fn starts(periods: &[Period]) -> Vec<PhaseStart> {
    let mut all = Vec::new();
    for outage in periods.chunk_by(|one, next| one.end == next.start) {
        let mut current = None;
        for period in outage.iter().skip_while(|period| !period.is_severe()) {
            let phase = match period.severity {
                Severity::Total => Phase::Total,
                _ if current.is_some() && period.seconds() < SECONDS_MIN => continue,
                Severity::Partial => Phase::Partial,
                _ => Phase::PartlyRecovered,
            };
            if current.replace(phase) != Some(phase) {
                all.push(PhaseStart { phase, at: period.start });
            }
        }
        let Some(last) = outage.last().filter(|last| last.has_ended && current.is_some()) else {
            continue;
        };
        // The next outage ends these failures without a recovery.
        let next = periods.iter().find(|next| next.start > last.end && next.is_severe());
        let recovered = last.recovered_at().filter(|at| next.is_none_or(|next| *at <= next.start));
        if recovered.is_none_or(|at| (at - last.end) as f64 >= SECONDS_MIN) {
            all.push(PhaseStart { phase: Phase::StillFailing, at: last.end });
        }
        all.extend(recovered.map(|at| PhaseStart { phase: Phase::Recovered, at }));
    }
    all
}
