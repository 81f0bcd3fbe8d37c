//! Divides a run into phases: healthy, partial, total, recovered.
//!
//! A phase lasts at least a minute. Shorter ones, such as one good bucket while proxies restart,
//! belong to the previous phase. Only the last phase can be shorter, because the run ended in it.

use serde::{Deserialize, Serialize};

use super::buckets::{MINUTE, WIDTH};
use super::severity::{BucketSeverity, Severity};

/// A period with the same severity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phase {
    /// `healthy`, `partial`, `total` or `recovered`.
    pub name: String,
    /// Its start, in seconds from the scenario's zero, rounded to ten.
    pub start: i64,
    /// Its end.
    pub end: i64,
}

impl Phase {
    /// Whether the phase is a partial or total outage.
    pub fn is_outage(&self) -> bool {
        self.name == "partial" || self.name == "total"
    }

    /// Returns the duration in seconds.
    pub fn seconds(&self) -> f64 {
        (self.end - self.start) as f64
    }
}

/// An outage: `partial` or worse.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    /// When the outage began.
    pub began: i64,
    /// When the outage finally ended, or `None` if it did not. For an end between two acts, it is
    /// the end of the first.
    pub ended: Option<i64>,
    /// When the run ended.
    pub watched_until: i64,
}

impl Outage {
    /// Returns the outage of a run with these phases, if there was one.
    pub(super) fn of(phases: &[Phase]) -> Option<Self> {
        let began = phases.iter().find(|phase| phase.is_outage())?.start;
        let last = phases.last()?;
        let last_outage = phases.iter().rfind(|phase| phase.is_outage())?;
        let ended = (last.name == "recovered").then_some(last_outage.end);
        Some(Outage { began, ended, watched_until: last.end })
    }

    /// Returns the duration in seconds, until the end of the run if the outage did not end.
    pub fn seconds(&self) -> f64 {
        (self.ended.unwrap_or(self.watched_until) - self.began) as f64
    }
}

/// Returns the phases of a run.
pub(super) fn phases(severities: &[BucketSeverity]) -> Vec<Phase> {
    let mut runs: Vec<(Severity, i64, i64, usize)> = Vec::new();
    for (start, severity) in severities {
        match runs.last_mut() {
            Some(last) if last.0 == *severity => {
                last.2 = start + WIDTH;
                last.3 += 1;
            }
            _ => runs.push((*severity, *start, start + WIDTH, 1)),
        }
    }
    let mut merged: Vec<(Severity, i64, i64)> = Vec::new();
    let count = runs.len();
    for (n, (severity, start, end, buckets)) in runs.into_iter().enumerate() {
        let short = buckets < MINUTE && n + 1 < count;
        match merged.last_mut() {
            Some(last) if short || last.0 == severity => last.2 = end,
            _ => merged.push((severity, start, end)),
        }
    }
    let mut outage = false;
    let name = |(severity, start, end): (Severity, i64, i64)| {
        outage |= severity > Severity::Ok;
        let name = match severity {
            Severity::Total => "total",
            Severity::Partial => "partial",
            _ if outage => "recovered",
            _ => "healthy",
        };
        Phase { name: name.to_owned(), start, end }
    };
    merged.into_iter().map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The phases of buckets in text: `.` ok, `p` partial, `t` total.
    fn phases_of(buckets: &str) -> Vec<(String, i64, i64)> {
        let severity = |(n, c): (usize, char)| {
            let severity = match c {
                'p' => Severity::Partial,
                't' => Severity::Total,
                _ => Severity::Ok,
            };
            (n as i64 * WIDTH, severity)
        };
        let severities: Vec<BucketSeverity> = buckets.chars().enumerate().map(severity).collect();
        phases(&severities).into_iter().map(|phase| (phase.name, phase.start, phase.end)).collect()
    }

    fn phase(name: &str, start: i64, end: i64) -> (String, i64, i64) {
        (name.to_owned(), start, end)
    }

    #[test]
    fn outage_has_partial_total_and_recovered_phases() {
        assert_eq!(
            phases_of("......pppppppttttttt......"),
            [
                phase("healthy", 0, 60),
                phase("partial", 60, 130),
                phase("total", 130, 200),
                phase("recovered", 200, 260),
            ]
        );
    }

    #[test]
    fn short_recovery_belongs_to_the_outage() {
        assert_eq!(
            phases_of("......pppppp..pppppp......"),
            [phase("healthy", 0, 60), phase("partial", 60, 200), phase("recovered", 200, 260)]
        );
    }

    #[test]
    fn last_phase_can_be_shorter_than_a_minute() {
        assert_eq!(
            phases_of("......tttttt."),
            [phase("healthy", 0, 60), phase("total", 60, 120), phase("recovered", 120, 130)]
        );
    }

    #[test]
    fn run_without_outage_has_one_healthy_phase() {
        assert_eq!(phases_of("........"), [phase("healthy", 0, 80)]);
        assert_eq!(phases_of(""), []);
    }
}
