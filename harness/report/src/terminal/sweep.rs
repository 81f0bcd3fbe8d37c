//! Renders the summary of a sweep.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::evidence::{assumed, note, seeds};
use super::{counted, severity_style, thousands};
use harness_analysis::stats::wilson;
use harness_explore::assumptions::assumptions;
use harness_explore::sweep::SweepLine;
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, escape};

/// Counts over the runs of a sweep. Lost stream quotas are counted only if the scenario has a rare
/// event that consists of them. A share leaves out the runs for which its property is unknown.
pub fn summary(scenario: &Scenario, rows: &[SweepLine]) -> String {
    let lines = Vec::from_iter(rows.iter().filter(|it| !it.shows_nothing()));
    let runs = lines.len() as u64;
    let count =
        |hit: &dyn Fn(&SweepLine) -> bool| lines.iter().filter(|line| hit(line)).count() as u64;
    let mut page = counted(rows.len(), "run") + "\n";
    for severity in Severity::ALL {
        let hits = count(&|line| line.severity == severity);
        if hits > 0 {
            let style = severity_style(severity);
            let name = format!("{:12}", severity.name());
            let _ = writeln!(page, "  {style}{name}{style:#}{}", wilson(hits, runs));
        }
    }
    if scenario.rare_event.is_some() {
        let stuck = wilson(count(&|line| !line.stuck.is_empty()), runs);
        let _ = writeln!(page, "  lost stream quota: {stuck}");
        for ((act, resource), hits) in stuck_clients(&lines) {
            let _ = writeln!(page, "    {resource} after the act {act}: {}", wilson(hits, runs));
        }
    }
    // The checkers need complete runs.
    let complete =
        rows.iter().filter(|it| it.key.until.is_none() && !it.is_unchecked()).count() as u64;
    let violated = count(&|line| !line.violations.is_empty());
    let share = match complete {
        0 if rows.iter().any(SweepLine::is_unchecked) => {
            "not checked, because no run was conclusive".to_owned()
        }
        0 => "not checked in incomplete runs".to_owned(),
        _ => wilson(violated, complete).to_string(),
    };
    let label = if complete == 0 { "invariants" } else { "violated invariant" };
    let _ = writeln!(page, "  {label}: {share}");
    for line in lines.iter().filter(|line| !line.violations.is_empty()) {
        for violation in &line.violations {
            let text = escape::terminal(&violation.text);
            let _ = writeln!(page, "    seed {}: {}: {text}", line.seed, violation.checker);
        }
    }
    let simulated: f64 = lines.iter().map(|line| line.sim_seconds).sum();
    let wall: f64 = lines.iter().map(|line| line.wall_seconds).sum();
    if wall > 0.0 {
        let (seconds, speed) =
            (thousands(simulated.round() as u64), super::speedup(simulated / wall));
        let _ = writeln!(page, "  {seconds} simulated s, {speed} real time per core");
    }
    if let Some(first) = lines.first() {
        let seeds = seeds(&lines.iter().map(|line| line.seed).collect::<Vec<_>>());
        note(&mut page, &format!("seeds {seeds}; 95 % confidence intervals"));
        assumed(&mut page, &assumptions(scenario, &first.key.settings));
    }
    page
}

/// In how many runs a client of each resource had lost its quota at the end of each act.
fn stuck_clients(lines: &[&SweepLine]) -> BTreeMap<(String, String), u64> {
    let mut clients = BTreeMap::new();
    for line in lines {
        let stuck: BTreeSet<(String, String)> =
            line.stuck.iter().map(|pool| (pool.act.clone(), pool.resource.clone())).collect();
        for client in stuck {
            *clients.entry(client).or_insert(0) += 1;
        }
    }
    clients
}

#[cfg(test)]
mod tests {
    use anstream::adapter::strip_str;

    use super::*;
    use harness_explore::sweep::RunKey;
    use harness_scenario::outcome::fixtures;

    #[test]
    fn severities_and_lost_quotas_are_counted() {
        let request = fixtures::request();
        let bad = SweepLine::of(RunKey::of(&request, "b"), &fixtures::outcome(&request));
        let mut good = bad.clone();
        (good.severity, good.stuck) = (Severity::Ok, Vec::new());
        let lines = [good.clone(), good.clone(), bad, good];
        let mut scenario = (*request.scenario).clone();
        let text = strip_str(&summary(&scenario, &lines)).to_string();
        assert!(text.starts_with("4 runs\n  ok          75.0 % (3/4;"), "{text}");
        assert!(text.contains("total       25.0 % (1/4;"), "{text}");
        assert!(text.contains("endpoints after the act morning: 25.0 % (1/4;"), "{text}");
        assert!(text.contains("violated invariant: ≤"), "{text}");
        scenario.rare_event = None;
        assert!(!summary(&scenario, &lines).contains("quota"));
    }

    #[test]
    fn summary_of_no_runs_is_rendered() {
        assert!(summary(&fixtures::request().scenario, &[]).starts_with("0 runs"));
    }
}
