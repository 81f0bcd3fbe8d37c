//! The causes in words. Without an explanation of this run, there are only candidates.

use super::Report;
use crate::terminal;
use harness_explore::counterfactual::{Cause, Explanation};
use harness_explore::scenario_cutsets::{CutSetAnalysis, CutSetSearchReport, condition};
use harness_scenario::outcome::Severity;

/// Returns the explanation of this run, if there is one.
pub fn explanation<'r>(report: &Report<'r>) -> Option<&'r Explanation> {
    report.analyses.explanation.as_ref().filter(|_| report.is_explained())
}

/// Returns the heading for [`lines`].
pub fn title(report: &Report) -> &'static str {
    if explanation(report).is_some() { "Causes" } else { "Untested candidates" }
}

/// Describes each cause with its evidence or, without an explanation, each candidate.
pub fn lines(report: &Report) -> Vec<String> {
    let Some(found) = explanation(report) else {
        return terminal::causal_chain(report.scenario, report.outcome);
    };
    let causes = found.causes.iter().filter(|it| it.same_as.is_none()).map(|cause| {
        format!("{}: {}", found.describe_cause(cause), cause.describe_evidence(found.target))
    });
    let of_one = |subject: String, short: &str, causes: &[Cause], limits: Vec<&str>| {
        let causes = causes.iter().filter(|it| it.same_as.is_none()).map(|cause| {
            format!("{}: {}", found.describe_cause(cause), cause.describe_evidence_for(short))
        });
        let lines = causes.chain(limits.into_iter().map(str::to_owned));
        lines.map(|line| format!("{subject}. {line}")).collect::<Vec<_>>()
    };
    let violations = found.violations.iter().flat_map(|one| {
        let subject = format!("The violation of “{}”", one.first.checker);
        of_one(subject, "this violation", &one.causes, one.describe_limits().collect())
    });
    let outages = found.distinct_outages().iter().flat_map(|one| {
        let subject = format!("The outage of {}", one.outage.describe(&report.scenario.calendar));
        let worse = found.describe_worsening(one);
        let mut remarks: Vec<&str> = one.describe_limits().collect();
        remarks.extend(worse.iter().map(String::as_str));
        of_one(subject, "this outage", &one.causes, remarks)
    });
    violations.chain(outages).chain(causes).chain(found.describe_limits()).collect()
}

/// States how the entries of [`lines`] were found.
pub fn method(report: &Report) -> String {
    match explanation(report) {
        Some(_) => {
            "A cause is a step or factor whose removal prevented the failure in a repeated run."
        }
        None => {
            "This run recorded these steps and states. No experiment has tested them: run \
                 \"anatomy explain\", and then \"anatomy report --explanation\"."
        }
    }
    .to_owned()
}

/// Summarizes the analyses of the severity that the run reached, if there are any.
pub fn summary(report: &Report) -> Option<String> {
    let severity = report.outcome.severity;
    let reached = report
        .analyses
        .cut_sets
        .iter()
        .filter(|analysis| analysis.outage.is_none() && severity >= analysis.target);
    // Of several searches for one severity, the widest says most.
    let width = |analysis: &CutSetAnalysis| analysis.searches.first().map(|it| it.factors.len());
    let search =
        reached.max_by_key(|analysis| (analysis.target, width(analysis))).and_then(|analysis| {
            let first = analysis.searches.first().filter(|search| !search.cuts.is_empty())?;
            Some((first, analysis.target))
        });
    let found = explanation(report);
    let sentences = [
        search.map(|(search, target)| of_search(search, target)),
        found.and_then(of_run),
        search.zip(found).and_then(|((search, target), found)| difference(search, target, found)),
    ];
    let sentences: Vec<String> = sentences.into_iter().flatten().collect();
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn count(n: usize) -> String {
    match n {
        1 => "1 condition".to_owned(),
        n => format!("{n} conditions"),
    }
}

fn of_search(search: &CutSetSearchReport, target: Severity) -> String {
    let target = target.noun();
    let orders = || search.cuts.iter().map(|cut| cut.order);
    let (least, most) = (orders().min().unwrap_or(0), orders().max().unwrap_or(0));
    let mut text = match &search.cuts[..] {
        [cut] => {
            let conditions = match cut.order {
                0 => "Without any of the searched factors".to_owned(),
                1 => format!("With only {}", search.describe_conditions(&cut.conditions)),
                n => format!("With {} together", count(n)),
            };
            format!("{conditions}, {} of new seeds had {target}.", cut.fresh)
        }
        cuts => {
            let sizes = match least == most {
                true => format!("{} each", count(least)),
                false => format!("{least} to {}", count(most)),
            };
            let weakest = cuts.iter().map(|cut| cut.fresh).min_by(|a, b| a.low.total_cmp(&b.low));
            let weakest = weakest.map_or_default(|share| share.to_string());
            format!(
                "{} minimal cut sets of {sizes} lead to {target}, the least certain one for \
                 {weakest} of new seeds.",
                cuts.len()
            )
        }
    };
    if let Some(share) = search.weakest_safe_share() {
        text += &format!(" Without a complete cut set, the least certain failure rate is {share}.");
    }
    if search.cuts.iter().any(|cut| !cut.unproven.is_empty()) {
        text += " Some conditions are not proven necessary.";
    }
    if search.result.open != Some(0) {
        text += " Some combinations are undecided.";
    }
    text
}

/// Summarizes the counterfactuals of this run.
fn of_run(found: &Explanation) -> Option<String> {
    let established =
        || found.causes.iter().filter(|it| it.is_established() && it.same_as.is_none());
    let single = established().filter(|cause| cause.conditions.len() == 1).count();
    let target = found.target.noun();
    let alone = match single {
        0 => None,
        1 => Some(format!("Removing one condition alone prevents {target} in this run.")),
        n => Some(format!("Removing any one of {n} conditions prevents {target} in this run.")),
    };
    let redundant = (established().count() > single).then(|| {
        format!("Some causes are redundant: only removing them together prevents {target}.")
    });
    alone.into_iter().chain(redundant).reduce(|one, other| format!("{one} {other}"))
}

/// Names the causes of this run that the search over seeds has in no cut set.
fn difference(
    search: &CutSetSearchReport,
    target: Severity,
    found: &Explanation,
) -> Option<String> {
    let is_in_cut_set =
        |name: &str| search.cuts.iter().any(|cut| condition::of(&cut.conditions, name).is_some());
    let causes = found.changes().filter(|one| found.target == target && one.role.is_cause());
    let names: Vec<&str> = causes
        .map(|one| one.factor.as_str())
        .filter(|name| search.factors.iter().any(|axis| axis.name == *name) && !is_in_cut_set(name))
        .collect();
    (!names.is_empty()).then(|| {
        format!(
            "This run needs {}, but the search's seeds and levels reached {} without it.",
            names.join(", "),
            target.noun()
        )
    })
}
