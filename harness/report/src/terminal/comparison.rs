//! Renders the comparison of operator policies.

use std::fmt::Write as _;

use super::evidence::{self, assumed, note};
use super::skipped;
use super::table::Table;
use super::text::{command, duration, heading, p_value, paragraph};
use harness_explore::response::{PolicyComparison, VariantResult};
use harness_scenario::escape;

/// The p-value below which one policy counts as better than another.
const SIGNIFICANCE: f64 = 0.05;

/// Renders the page.
pub fn comparison(found: &PolicyComparison) -> String {
    let mut page = String::new();
    let (name, seeds) = (escape::terminal(&found.scenario), evidence::seeds(&found.seeds));
    let _ = writeln!(page, "{name}: response policies compared on the same seeds");
    paragraph(&mut page, "  ", 2, &format!("seeds {seeds} ({})", found.chosen));
    page.push('\n');
    assumed(&mut page, &found.assumptions);
    heading(&mut page, "Policies by impact");
    let mut losses = Table::new(&["lost", "ratio", "p (lost)", "policy"]);
    let mut outages = Table::new(&["total", "median", "p (duration)", "policy"]);
    for one in &found.standings {
        let compared = one.policy.name != found.against;
        let ratio =
            one.describe_escalation().filter(|_| compared).unwrap_or_else(|| "-".to_owned());
        let differs = if compared { p_value(one.lost_p) } else { String::new() };
        losses.row([duration(one.lost_seconds), ratio, differs, one.policy.name.clone()]);
        let p = one.recovery_p.filter(|_| compared).map_or_default(p_value);
        outages.row([
            one.total.to_string(),
            one.describe_median(duration),
            p,
            one.policy.name.clone(),
        ]);
    }
    page += &format!("{}\n{}", losses.text(), outages.text());
    let legend = format!(
        "lost: mean impact, all journeys' failure ratio integrated over time; ratio: lost \
         compared with \u{201c}{}\u{201d}; p (lost): paired permutation test, adjusted; total: \
         seeds with a total outage; median: from the first outage to the end of the last; p \
         (duration): log-rank test, adjusted; ranges are 95 % confidence intervals",
        found.against
    );
    note(&mut page, &legend);
    if let ([best, second, ..], Some(p)) = (&found.standings[..], found.best_p) {
        let [best, second] = [best, second].map(|one| format!("“{}”", one.policy.name));
        let lead = match p < SIGNIFICANCE {
            true => format!("{best} lost less than {second}: {}", p_value(p)),
            false => format!("undecided whether {best} or {second} loses less: {}", p_value(p)),
        };
        paragraph(&mut page, "  ", 2, &lead);
    }
    for one in &found.standings {
        let _ = writeln!(page, "  {}", escape::terminal(&one.policy.name));
        command(&mut page, 4, &one.replay);
    }
    if !found.variants.is_empty() {
        variants(&mut page, &found.variants);
    }
    if !found.skipped.is_empty() {
        page.push('\n');
        skipped(&mut page, &found.skipped);
    }
    page
}

fn variants(page: &mut String, variants: &[VariantResult]) {
    page.push('\n');
    heading(page, "Unsafe control actions by impact");
    let mut table = Table::new(&["step", "type", "ratio", "total", "change"]);
    for one in variants {
        let ratio = one.describe_ratio().unwrap_or_else(|| "-".to_owned());
        let mut what = one.what.clone();
        if !one.same_as.is_empty() {
            what += &format!(" (same runs: {})", one.same_as.join("; "));
        }
        let (total, how) =
            (format!("{}/{}", one.total.hits, one.total.runs), one.control_action.name());
        table.row([one.factor.clone(), how.to_owned(), ratio, total, what]);
    }
    *page += &table.text();
}
