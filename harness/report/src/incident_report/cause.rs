//! A summary of the causes in one or two sentences.

use super::Report;
use harness_explore::scenario_cutsets::CutSetSearchReport;
use harness_scenario::outcome::Severity;

/// Summarizes the analyses of the severity that the run reached, if there are any.
pub fn summary(report: &Report) -> Option<String> {
    let severity = report.outcome.severity;
    let reached = report.analyses.cut_sets.iter().filter(|analysis| severity >= analysis.target);
    let analysis = reached.max_by_key(|analysis| analysis.target);
    let of_cut_sets = analysis.and_then(|analysis| {
        let first = analysis.searches.first().filter(|search| !search.cuts.is_empty())?;
        Some(of_search(first, analysis.target))
    });
    let sentences: Vec<String> = of_cut_sets.into_iter().chain(of_run(report)).collect();
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn of_search(search: &CutSetSearchReport, target: Severity) -> String {
    let target = target.name();
    let count = |n: usize| match n {
        1 => "1 condition".to_owned(),
        n => format!("{n} conditions"),
    };
    let orders = || search.cuts.iter().map(|cut| cut.order);
    let (least, most) = (orders().min().unwrap_or(0), orders().max().unwrap_or(0));
    let mut text = match &search.cuts[..] {
        [cut] if cut.order == 1 => {
            format!(
                "One condition was necessary and sufficient for {target}: {}.",
                cut.conditions[0]
            )
        }
        [cut] => format!("{} were jointly necessary for {target}", count(cut.order)),
        cuts => {
            let sizes = if least == most {
                format!("{} each", count(least))
            } else {
                format!("{least} to {}", count(most))
            };
            let mut shared = cuts[0].conditions.clone();
            shared.retain(|one| cuts.iter().all(|cut| cut.conditions.contains(one)));
            let shared = match shared.len() {
                0 => "no condition".to_owned(),
                n => count(n),
            };
            let sets = cuts.len();
            format!("{sets} minimal cut sets of {sizes} lead to {target}; they share {shared}")
        }
    };
    if most == 1 && search.cuts.len() > 1 {
        text.push('.');
    } else if most > 1 {
        let proven = search.cuts.iter().all(|cut| cut.unproven.is_empty());
        text += match (proven, least > 1) {
            (true, true) => "; none was sufficient alone.",
            (true, false) => "; one of them is sufficient alone.",
            (false, _) => "; some conditions are not proven necessary.",
        };
    }
    if let Some(test) = search.test {
        let share = test.p0 * 100.0;
        text += &format!(
            " A condition counts as necessary if at most {share:.0} % of the runs without it fail."
        );
    }
    if search.result.open != Some(0) {
        text += " The search did not cover all combinations.";
    }
    text
}

/// Summarizes the counterfactuals of this run.
fn of_run(report: &Report) -> Option<String> {
    let found = report.analyses.explanation.as_ref().filter(|_| report.is_explained())?;
    let causes = found.but_for.iter().filter(|one| found.reaches && !one.reaches).count();
    let target = found.target.name();
    match causes {
        0 => None,
        1 => Some(format!("Removing one condition alone prevents {target} in this run.")),
        n => Some(format!("Removing any one of {n} conditions prevents {target} in this run.")),
    }
}
