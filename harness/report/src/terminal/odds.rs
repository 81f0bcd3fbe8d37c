//! Renders the probability of a failure.

use super::evidence::note;
use super::text::{command, heading, paragraph};
use harness_explore::fuzz::Failure;
use harness_explore::fuzz::odds::Odds;

/// Renders the page.
pub fn odds(found: &Odds) -> String {
    let (mut page, estimate) = (String::new(), &found.estimate);
    heading(&mut page, &format!("Probability of {} or of a violation", found.target.name()));
    let all = estimate.populations.len();
    let failing = estimate.populations.iter().filter(|one| **one > 0.0).count();
    let result = match estimate.interval {
        _ if found.inconclusive > 0 => {
            format!("at least {:.1e}; inconclusive runs leave no upper bound", estimate.probability)
        }
        Some((low, high)) => format!(
            "{:.1e} ({low:.1e} to {high:.1e}); {failing} of {all} populations have a failure",
            estimate.probability
        ),
        None if failing == 0 => "no failures, so no bound can be estimated".to_owned(),
        None => format!(
            "{:.1e} in all populations, so no interval can be estimated",
            estimate.probability
        ),
    };
    paragraph(&mut page, "  with copies  ", 15, &format!("{result} ({} copies)", found.copies));
    paragraph(&mut page, "  seeds alone  ", 15, &found.plain.to_string());
    let limit = "The first confidence interval (99 %) is based on the variation between \
                 populations. If few of them have a failure, it is too narrow, so use more seeds. \
                 The second is a 95 % interval.";
    if estimate.interval.is_some() && found.inconclusive == 0 {
        note(&mut page, limit);
    }
    for example in &found.examples {
        let what = match &example.failure {
            Failure::Checkers(names) => {
                format!("violates {}", Vec::from_iter(names.clone()).join(", "))
            }
            Failure::Severity(severity) | Failure::Lasting(severity) => {
                format!("reaches {}", severity.name())
            }
        };
        paragraph(&mut page, "  ", 2, &format!("A run that {what}:"));
        command(&mut page, 4, &example.replay);
    }
    page
}
