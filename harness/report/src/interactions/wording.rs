//! The text that the terminal page and the HTML report share.

use crate::headline::Headline;
use harness_explore::interactions::{Cell, Finding, FixVerdict, Interactions};
use harness_scenario::lists::shorten;
use harness_scenario::outcome::Severity;

use super::finding;
use crate::terminal::counted;

/// The items of a list that are named before the rest is counted.
const NAMED_MAX: usize = 5;

pub fn seconds(loss: f64) -> String {
    format!("{} s", loss.round() as i64)
}

pub fn list(items: impl IntoIterator<Item = String>) -> String {
    let mut items = Vec::from_iter(items);
    shorten(&mut items, NAMED_MAX, |count| format!("and {count} more"));
    items.join(", ")
}

pub fn headline(found: &Interactions) -> String {
    let singles = found.weaknesses.iter().filter(|it| it.case.faults.len() == 1).count();
    let mut parts = Vec::new();
    if found.rechecked.is_some() {
        let mut statuses = Vec::from_iter(found.statuses());
        statuses.sort();
        for same in statuses.chunk_by(|a, b| a == b) {
            parts.push(format!("{} {}", same.len(), same[0].map_or("failing", finding::status)));
        }
    } else if !found.weaknesses.is_empty() {
        let counts = [(singles, "single fault"), (found.findings.len(), "pair")];
        let kinds = counts
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, noun)| counted(count, noun));
        let total = counted(found.weaknesses.len(), "finding");
        parts.push(format!("{total} ({})", Vec::from_iter(kinds).join(", ")));
        let fixes = found.weaknesses.iter().flat_map(|it| &it.fix);
        let fixed = fixes.filter(|it| it.verdict == FixVerdict::Fixed).count();
        parts.extend((fixed > 0).then(|| format!("{fixed} with a tested fix")));
    }
    parts.extend(found.restart_hazard.as_ref().map(|_| "a restart hazard".to_owned()));
    let result = if parts.is_empty() { "no findings".to_owned() } else { parts.join(", ") };
    format!("{}: {result}", found.scenario)
}

pub fn method(found: &Interactions) -> String {
    format!(
        "Ran {} alone and {} with seed {}. The second of a pair starts {} s after the first, and the \
         run ends {} s later. Losses are lost time, summed over the journeys.",
        counted(found.candidates.len(), "candidate"),
        counted(found.cells.len(), "pair"),
        found.seed,
        found.timing.gap,
        found.timing.window
    )
}

pub fn pair(cell: &Cell) -> String {
    format!("{}, then {}", cell.first, cell.second)
}

pub fn severity(severity: Severity, inconclusive: &[String]) -> &'static str {
    Headline::new(severity, &[], inconclusive).name()
}

pub fn losses(cell: &Cell) -> String {
    let trial = &cell.trial;
    let [excess, both, first, second] =
        [trial.excess, trial.loss_both, trial.loss_first, trial.loss_second].map(seconds);
    let severity = severity(trial.severity, &trial.inconclusive);
    format!(
        "excess loss {excess}: {both} together (severity: {severity}), {first} and {second} alone"
    )
}

fn seeds(finding: &Finding) -> String {
    format!(
        "{} of {}",
        finding.confirmed_seeds(),
        counted(finding.conclusive_seeds(), "fresh seed")
    )
}

/// Describes what all fixes achieve together, with each finding's rank. For one finding, that is its own fix.
pub fn combination(found: &Interactions) -> Option<String> {
    let combination = found.combination.as_ref().filter(|_| found.weaknesses.len() > 1)?;
    let results = combination.findings.iter().zip(1..).map(|(recheck, rank)| {
        let now = recheck
            .loss_now
            .map(|loss| format!(", {} → {}", seconds(recheck.case.loss), seconds(loss)));
        format!("{rank}: {}{}", finding::status(recheck.status), now.unwrap_or_default())
    });
    let rejected =
        combination.rejected.iter().map(|why| format!("not saved as a whole, because {why}"));
    Some(Vec::from_iter(rejected.chain(results)).join("; "))
}

/// Returns what is unconfirmed, unchecked or untried, each with a label.
pub fn gaps(found: &Interactions) -> Vec<(&'static str, String)> {
    let mut gaps = Vec::new();
    let mut add = |label, n: usize, noun: &str, rest: &str| {
        gaps.extend((n > 0).then(|| (label, counted(n, noun) + rest)));
    };
    let short = |cell: &Cell| format!("{} then {}", cell.first, cell.second);
    let refuted =
        list(found.unconfirmed.iter().map(|it| format!("{} ({})", short(&it.cell), seeds(it))));
    add("unconfirmed", found.unconfirmed.len(), "pair", &format!(": {refuted}"));
    let more = format!(
        " with this seed, unconfirmed or beyond --top: {}",
        list(found.unreported.iter().map(|it| it.replace(',', "")))
    );
    add("not reported", found.unreported.len(), "more failure", &more);
    let open = Vec::from_iter(
        found.cells.iter().filter(|it| !it.trial.inconclusive.is_empty()).map(short),
    );
    add("inconclusive", open.len(), "pair", &format!(" could not be checked: {}", list(open)));
    let violating = found.cells.iter().filter(|it| !it.trial.unattributed_violations.is_empty());
    let violating = Vec::from_iter(violating.map(short));
    add(
        "violations",
        violating.len(),
        "pair",
        &format!(" failed a check, but one half alone is inconclusive: {}", list(violating)),
    );
    let singles = || found.candidates.iter();
    let outages = Vec::from_iter(singles().filter(|it| it.is_outage).map(|it| it.candidate.name()));
    add(
        "not paired",
        outages.len(),
        "candidate",
        &format!(" caused an outage or a violation alone: {}", list(outages)),
    );
    let contrived = singles().filter(|single| single.candidate.is_contrived);
    let contrived = Vec::from_iter(contrived.map(|single| single.candidate.name()));
    add(
        "not paired",
        contrived.len(),
        "candidate",
        &format!(" unlikely in production, unless --only selects it: {}", list(contrived)),
    );
    let expected =
        Vec::from_iter(singles().filter(|it| it.is_expected).map(|it| it.candidate.name()));
    add(
        "expected",
        expected.len(),
        "candidate",
        &format!(" failed by definition: {}", list(expected)),
    );
    let unchecked =
        singles().filter(|it| !it.inconclusive.is_empty()).map(|it| it.candidate.name());
    let unchecked = Vec::from_iter(unchecked);
    add(
        "inconclusive",
        unchecked.len(),
        "candidate",
        &format!(" could not be checked: {}", list(unchecked)),
    );
    let idle = Vec::from_iter(singles().filter(|it| !it.has_effect).map(|it| it.candidate.name()));
    add("no effect", idle.len(), "candidate", &format!(" changed nothing alone: {}", list(idle)));
    let left = &found.not_tried;
    let kinds = match left.kind_pairs.len() {
        0 => "every pair of kinds was tried with some targets".to_owned(),
        n => format!("this leaves out {} of kinds", counted(n, "pair")),
    };
    add("not tried", left.pairs.len(), "pair", &format!(" beyond --budget; {kinds}"));
    let over = format!(" beyond --targets: {}", list(left.over_limit.clone()));
    add("not tried", left.over_limit.len(), "candidate", &over);
    add("not tried", left.excluded.len(), "candidate", " excluded by --only or --skip");
    gaps
}

pub(super) fn restart_hazard(why: &str) -> String {
    format!("the application would not come back after a restart of all pods: {why}")
}
