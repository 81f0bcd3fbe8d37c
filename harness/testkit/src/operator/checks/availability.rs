//! Checks that Services keep serving. The end state cannot show an outage that has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::{Baseline, BaselineRun, Evidence, Finished, Purpose, Timing};
use super::gaps::{Gap, Gaps, pod_of};
use super::violations;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::setup::case::Operator;
use crate::search::{Entry, Fault, RunResult, ServiceGap, ServiceGaps, Violation};
use crate::text::seconds;

pub(crate) const NAME: &str = "availability";
pub(super) const RULE: &str = "A fault that touches no pod does not empty a Service that the baseline keeps serving. No \
    Service stays empty for more than `--max-unavailable` (2 min) while a ready replica could take over.";

/// Operators move labels between pods while a cluster forms. A gap shorter than this is then not an outage.
const RELABELLING: Duration = Duration::from_secs(1);

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Availability {
    services: BTreeMap<String, Usual>,
}

/// How a Service behaves in the baseline.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
struct Usual {
    /// The longest gap of the first run, and the longest avoidable part of one.
    longest: Duration,
    avoidable: Duration,
    /// Whether any baseline run has a gap that ends.
    has_gaps: bool,
    /// False if the workload deletes it or scales it to zero. Its last gap is then intended.
    serves_at_end: bool,
}

impl Check for Availability {
    fn learn(&mut self, baseline: &Baseline<'_>) {
        // A late start is a fault, whose harm the search finds.
        for run in baseline.runs.iter().filter(|it| it.purpose != Purpose::Variation(Timing::Late))
        {
            for (key, gaps) in
                Gaps::measure(baseline.case, &run.result, &run.evidence, Duration::MAX).services()
            {
                let closed = || gaps.iter().filter(|it| it.is_closed);
                let usual = self.services.entry(key).or_insert_with(|| Usual {
                    longest: closed().map(|it| it.length).max().unwrap_or_default(),
                    avoidable: closed().map(|it| it.avoidable).max().unwrap_or_default(),
                    has_gaps: false,
                    serves_at_end: closed().count() == gaps.len(),
                });
                usual.has_gaps |= closed().next().is_some();
            }
        }
    }

    fn in_baseline(&self, case: &Operator, run: &BaselineRun) -> Option<Violation> {
        (run.purpose == Purpose::First).then_some(())?;
        let gaps = Gaps::measure(case, &run.result, &run.evidence, Duration::MAX);
        let tolerance = Tolerance { ignored: case.ignored.clone(), ..Tolerance::default() };
        self.find(&gaps, &tolerance, &slow_failover(case), |gap, _| {
            gap.avoidable > case.max_unavailable
        })
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        let mut faults = run.history.iter().filter(|it| it.fault.is_some()).peekable();
        let (start, limit) = (faults.peek()?.at, run.case.max_unavailable);
        let gaps = Gaps::measure(run.case, run.result, run.evidence, run.until);
        let slow = self.find(&gaps, run.tolerance, &slow_failover(run.case), |gap, usual| {
            // A slow failover of the baseline is a finding of its own.
            let known = usual.map(|it| it.avoidable).filter(|it| *it > limit).unwrap_or_default();
            gap.avoidable.saturating_sub(known) > limit
        });
        if slow.is_some() || faults.any(|it| touches_pod(it, run, &gaps)) {
            return slow;
        }
        let title = "a Service loses all its endpoints after a fault that touched no pod";
        self.find(&gaps, run.tolerance, title, |gap, usual| {
            let is_relabelling = gap.is_during_startup && gap.is_closed && gap.length < RELABELLING;
            gap.start >= start && !is_relabelling && usual.is_some_and(|it| !it.has_gaps)
        })
    }
}

fn slow_failover(case: &Operator) -> String {
    format!(
        "a Service stays empty for more than {} although a replica is ready",
        seconds(case.max_unavailable)
    )
}

/// A managed pod that uses the API can be the target of a fault, or share the node that it affects.
fn touches_pod(entry: &Entry, run: &Finished<'_>, gaps: &Gaps) -> bool {
    let is_managed =
        |it: &String| run.case.hosting.is_deployed() && !gaps.operators.contains_key(pod_of(it));
    match entry.fault {
        Some(fault) if fault.changes_objects() => true,
        Some(Fault::Partition | Fault::DroppedConnections | Fault::SlowClock) => {
            run.result.machines.iter().any(is_managed)
        }
        _ => run.result.machines.get(entry.sender.replica).is_some_and(is_managed),
    }
}

impl Availability {
    fn unintended<'a>(
        &self,
        key: &str,
        gaps: &'a [Gap],
    ) -> impl Iterator<Item = &'a Gap> + use<'a> {
        let serves_at_end = self.services.get(key).is_some_and(|it| it.serves_at_end);
        gaps.iter().filter(move |it| it.is_closed || serves_at_end)
    }

    fn find(
        &self,
        gaps: &Gaps,
        tolerance: &Tolerance,
        title: &str,
        is_wrong: impl Fn(&Gap, Option<&Usual>) -> bool,
    ) -> Option<Violation> {
        let found = gaps.services().filter(|it| !tolerance.ignores_object(&it.0)).filter_map(
            |(key, gaps)| {
                let wrong =
                    self.unintended(&key, gaps).filter(|it| is_wrong(it, self.services.get(&key)));
                let gap = wrong.max_by_key(|it| it.length)?;
                let end = if gap.is_closed { "" } else { " to the end of the run" };
                let replica: String =
                    gap.replica.iter().map(|it| format!("; pod {it} is ready")).collect();
                let (length, start) = (seconds(gap.length), gap.start.as_secs_f64());
                let line = format!(
                    "{key} has no ready endpoint for {length}, from {start:.3} s{end}{replica}"
                );
                Some((key, line))
            },
        );
        let found = Vec::from_iter(found);
        let found = found.iter().map(|(key, line)| (key.as_str(), line.clone())).collect();
        violations::unhealthy(NAME, title.to_owned(), found).map(Violation::newest)
    }

    /// Returns the longest gap of each Service, for the summary.
    pub fn summarize(
        &self,
        case: &Operator,
        run: &RunResult,
        evidence: &Evidence,
        schedule: &str,
    ) -> ServiceGaps {
        let summary = |(key, gaps): (String, &[Gap])| {
            let longest = self.unintended(&key, gaps).map(|it| it.length).max().unwrap_or_default();
            let baseline = self.services.get(&key).map_or_default(|it| it.longest);
            (key, ServiceGap { longest, baseline, schedule: schedule.to_owned() })
        };
        Gaps::measure(case, run, evidence, Duration::MAX).services().map(summary).collect()
    }
}
