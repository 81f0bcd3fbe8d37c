//! The comparison of operator policies, ordered by impact.
//!
//! A curve shows the share of outages that are not over yet (Kaplan-Meier estimate) with its 95 %
//! confidence interval. Each policy has a panel of its own, because seven curves in one panel would
//! hide each other. The reference policy is behind every curve.

use std::fmt::Write as _;

use serde::Serialize;

use super::axis::{Tick, round};
use super::share_bar::{ShareBar, share_bar};
use super::{DRAWING_WIDTH, Report};
use crate::terminal::{duration, p_value};
use harness_analysis::stats::Curve;
use harness_explore::response::PolicyResult;

const LEFT: f64 = 230.0;
const ROW: f64 = 64.0;
const TOP: f64 = 24.0;

/// The panels and the tables.
#[derive(Serialize)]
pub struct PolicyPanels {
    pub width: f64,
    pub height: f64,
    pub ticks: Vec<Tick>,
    pub panels: Vec<Panel>,
    /// The name of the reference policy.
    pub against: String,
    pub seeds: String,
    pub variants: Vec<Variant>,
    /// The impact of the real response, divided by that of the reference policy.
    pub escalation: Option<String>,
}

/// A policy.
#[derive(Serialize)]
pub struct Panel {
    pub name: String,
    pub doc: String,
    pub y: f64,
    pub base: f64,
    /// The share of outages that are not over.
    pub curve: String,
    /// Its confidence interval.
    pub band: String,
    /// The curve of the reference policy.
    pub reference: String,
    pub lost: String,
    pub ratio: String,
    pub total: ShareBar,
    pub median: String,
    pub p: String,
    pub total_p: String,
    /// The command that repeats the run of the first seed.
    pub replay: String,
}

/// An unsafe control action.
#[derive(Serialize)]
pub struct Variant {
    pub factor: String,
    pub how: &'static str,
    pub what: String,
    pub same_as: Vec<String>,
    pub ratio: String,
    pub total: String,
}

/// Returns the comparison, if there is one.
pub fn policy_panels(report: &Report) -> Option<PolicyPanels> {
    let comparison = report.analyses.comparison.as_ref()?;
    let longest = comparison.standings.iter().map(|one| one.watched).fold(60.0, f64::max);
    let x =
        |seconds: f64| round(LEFT + (DRAWING_WIDTH - 24.0 - LEFT) * (seconds / longest).min(1.0));
    let first = comparison.standings.iter().find(|one| one.policy.name == comparison.against);
    let panel = |(n, one): (usize, &PolicyResult)| {
        let y = TOP + ROW * n as f64;
        let base = y + ROW - 10.0;
        let steps = |curve: &Curve, watched: f64| {
            let share = |share: f64| round(base - share * (ROW - 16.0));
            let (mut line, mut low) = (format!("M{} {}", x(0.0), share(1.0)), String::new());
            let mut high = format!("M{} {}", x(0.0), share(1.0));
            for step in &curve.steps {
                let at = x(step.time);
                let _ = write!(line, "H{at}V{}", share(step.waiting));
                let _ = write!(high, "H{at}V{}", share(step.high));
                low = format!("V{}H{at}{low}", share(step.low));
            }
            let end = x(watched);
            let _ = write!(line, "H{end}");
            let _ = write!(high, "H{end}{low}V{}Z", share(1.0));
            (line, high)
        };
        let (curve, band) = steps(&one.recovery, one.watched);
        let compared = one.policy.name != comparison.against;
        Panel {
            name: one.policy.name.clone(),
            doc: one.policy.doc.clone(),
            y,
            base,
            curve,
            band,
            reference: first.map_or_default(|f| steps(&f.recovery, f.watched).0),
            lost: format!(
                "{} ({} to {})",
                duration(one.lost_seconds),
                duration(one.lost_range.0),
                duration(one.lost_range.1)
            ),
            ratio: one.describe_escalation().filter(|_| compared).unwrap_or_else(|| "–".to_owned()),
            total: share_bar(&one.total),
            median: one.describe_median(duration),
            p: one.recovery_p.filter(|_| compared).map_or("–".to_owned(), p_value),
            total_p: if compared { p_value(one.total_p) } else { "–".to_owned() },
            replay: one.replay.clone(),
        }
    };
    let variant = |one: &harness_explore::response::VariantResult| Variant {
        factor: one.factor.clone(),
        how: one.control_action.name(),
        what: one.what.clone(),
        same_as: one.same_as.clone(),
        ratio: one.describe_ratio().unwrap_or_else(|| "–".to_owned()),
        total: one.total.to_string(),
    };
    let minutes = [1.0, 5.0, 10.0, 15.0, 30.0, 60.0, 120.0, 360.0];
    let step = minutes.into_iter().find(|m| longest / 60.0 / m <= 12.0).unwrap_or(1440.0);
    let ticks = (0..)
        .map(|n| f64::from(n) * step * 60.0)
        .take_while(|at| *at <= longest)
        .map(|at| Tick { x: x(at), label: format!("{:.0} min", at / 60.0) });
    let real = comparison.standings.iter().find(|one| report.analyses.is_real(report, one));
    Some(PolicyPanels {
        width: DRAWING_WIDTH,
        height: TOP + ROW * comparison.standings.len() as f64 + 4.0,
        ticks: ticks.collect(),
        panels: comparison.standings.iter().enumerate().map(panel).collect(),
        against: comparison.against.clone(),
        seeds: format!("{} seeds ({})", comparison.seeds.len(), comparison.chosen),
        variants: comparison.variants.iter().map(variant).collect(),
        escalation: real
            .filter(|one| one.policy.name != comparison.against)
            .and_then(PolicyResult::describe_escalation),
    })
}
