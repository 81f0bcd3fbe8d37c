//! The laws of an outage's figures: all views show the same, and no outage ends before its fix.

use harness_scenario::outcome::buckets::{Bucket, MINUTE, WIDTH};
use harness_scenario::outcome::{OutagePeriod, Period, Severity};
use harness_scenario::{Outcome, Scenario, describe_duration};

use super::Finding;
use super::views::{HTML, MARKDOWN, Passage, SCREEN, VERBOSE};
use crate::story::{Basis, Line, LineKind, thousands};

const LONG_PAGES: [&str; 3] = [VERBOSE, MARKDOWN, HTML];
/// Every view lists at least this many periods or outages before it only counts the rest.
const LISTED: usize = 2;

/// A figure as the views word it, and the views that must show it.
struct Figure {
    text: String,
    views: &'static [&'static str],
}

/// Checks that each page has the times, durations and counts that follow from the outcome.
pub(super) fn views_agree(scenario: &Scenario, outcome: &Outcome, pages: &[Passage]) -> Finding {
    let mut figures = of_periods(scenario, outcome);
    figures.extend(of_requests(scenario, outcome));
    for Figure { text, views } in &figures {
        let mut own = pages.iter().filter(|page| views.contains(&page.view));
        if let Some(page) = own.find(|page| !page.text.contains(text)) {
            return Err(format!("{} lacks \"{text}\"", page.view));
        }
    }
    Ok(outcome.severity != Severity::Ok)
}

fn of_periods(scenario: &Scenario, outcome: &Outcome) -> Vec<Figure> {
    let calendar = &scenario.calendar;
    let mut figures = Vec::new();
    if !matches!(outcome.severity, Severity::Partial | Severity::Total) {
        return figures;
    }
    let periods = outcome.periods(scenario);
    for whole in Period::join(periods.clone()).into_iter().filter(Period::is_severe).take(LISTED) {
        let text = format!(" ({}", describe_duration(whole.seconds()));
        figures.push(Figure { text, views: &[SCREEN, VERBOSE, MARKDOWN, HTML] });
    }
    let totals = periods.iter().filter(|period| period.severity == Severity::Total);
    for (n, total) in totals.take(LISTED).enumerate() {
        let from = calendar.time_and_day(total.start as f64);
        let to = calendar.time(total.end as f64);
        let text = format!("for {} from {from} to {to}", describe_duration(total.seconds()));
        figures.push(Figure { text, views: &[SCREEN, VERBOSE, MARKDOWN, HTML] });
        if n == 0 && total.has_ended {
            figures.push(Figure { text: format!("From {from} to {to}, every"), views: &[HTML] });
        }
    }
    let text = describe_duration(periods.iter().map(Period::seconds).sum());
    figures.push(Figure { text: format!("<dd>{text}</dd>"), views: &[HTML] });
    figures.push(Figure { text: format!("| {text} |"), views: &[MARKDOWN] });
    figures
}

fn of_requests(scenario: &Scenario, outcome: &Outcome) -> Vec<Figure> {
    let mut figures = Vec::new();
    let all = Bucket::sum(outcome.journeys.iter().flat_map(|journey| &journey.buckets));
    let text =
        format!("{} of {} in the whole run", thousands(all.failed()), thousands(all.requests));
    figures.push(Figure { text, views: &[MARKDOWN, HTML] });
    // With more journeys, the screen sums some of them.
    for journey in outcome.journeys.iter().filter(|_| outcome.journeys.len() <= 6) {
        let own = Bucket::sum(&journey.buckets);
        let text = format!(" {} of {} ", thousands(own.failed()), thousands(own.requests));
        figures.extend((own.requests > 0).then_some(Figure { text, views: &[SCREEN] }));
    }
    for outage in outcome.outages().iter().take(LISTED) {
        let times = outage.times();
        let from = scenario.calendar.time_and_day(times.start as f64);
        let to = match outage.has_ended {
            true => scenario.calendar.time(times.end as f64),
            false => "the end".to_owned(),
        };
        figures.push(Figure { text: format!(" from {from} to {to}"), views: &LONG_PAGES });
        let text = format!("for {}", describe_duration((times.end - times.start) as f64));
        figures.push(Figure { text, views: &LONG_PAGES });
        figures.extend(of_failures(outcome, outage));
    }
    figures
}

/// Counts the requests of the period that is shown, to compare them with both places that show them.
fn of_failures(outcome: &Outcome, outage: &OutagePeriod) -> [Figure; 2] {
    let times = outage.times();
    let own = outcome.journeys.iter().filter(|journey| outage.has_journey(&journey.name));
    let overlaps =
        |bucket: &&Bucket| bucket.start < times.end && bucket.start + WIDTH > times.start;
    let sum = Bucket::sum(own.flat_map(|journey| &journey.buckets).filter(overlaps));
    let failed = thousands(sum.failed());
    let is_whole = times.start % WIDTH == 0 && times.end % WIDTH == 0;
    let listed =
        if is_whole { format!("{failed} of {}", thousands(sum.requests)) } else { failed.clone() };
    let told = if is_whole && sum.ok == 0 { format!("all {failed}") } else { listed.clone() };
    [
        Figure { text: format!(", {told} request"), views: &LONG_PAGES },
        Figure { text: format!(": {listed} request"), views: &[MARKDOWN, HTML] },
    ]
}

/// Checks each outage's end against its buckets, the steps among its recorded ends, and the tested
/// ones among `lines`.
pub(super) fn ends_after_its_fix(
    scenario: &Scenario,
    outcome: &Outcome,
    lines: &[Line],
) -> Finding {
    let time = |at: f64| scenario.calendar.time(at);
    let outlasts = |outage: &OutagePeriod, at: f64| outage.times().end >= at.floor() as i64;
    let outages = outcome.outages_or_degradation(scenario);
    let periods = Period::join(outcome.periods(scenario));
    let mut applies = false;
    for outage in outages.iter().filter(|outage| outage.has_ended) {
        // The first good request begins within a minute, and waits at most until its user gives up.
        let latest =
            outage.end + MINUTE as i64 * WIDTH + scenario.workload.patience.as_secs() as i64 + 1;
        if !(outage.end..=latest).contains(&outage.times().end) {
            let [end, last] = [outage.times().end, outage.end].map(|at| time(at as f64));
            return Err(format!(
                "an outage ends at {end}, and its last failing interval at {last}"
            ));
        }
        applies = true;
        let links = outage.account.iter().flat_map(|account| &account.end);
        for link in links.filter(|link| link.step.is_some()) {
            let whole = periods.iter().find(|whole| whole.end > outage.times().start);
            let end = whole.map_or(i64::MAX, |whole| whole.end).min(outage.times().end);
            if end < link.at.floor() as i64 {
                let [end, fix] = [end as f64, link.at].map(time);
                return Err(format!(
                    "an outage ends at {end}, and the step that ends it is at {fix}"
                ));
            }
        }
    }
    let tested =
        lines.iter().filter(|line| line.kind == LineKind::End && line.basis == Basis::Tested);
    for line in tested.filter(|line| line.step.is_some()) {
        if line.at.is_some_and(|at| !outages.iter().any(|outage| outlasts(outage, at))) {
            return Err(format!("every outage is over before this end: {}", line.text));
        }
    }
    Ok(applies)
}

/// Checks the start and the recovery of each outage against its buckets.
pub(super) fn edges_are_true(scenario: &Scenario, outcome: &Outcome) -> Finding {
    let time = |at: i64| scenario.calendar.time(at as f64);
    let buckets = || {
        let journeys = scenario.workload.journeys.iter().zip(&outcome.journeys);
        journeys.flat_map(|(journey, result)| result.buckets.iter().map(move |it| (journey, it)))
    };
    let patience = scenario.workload.patience.as_secs() as i64;
    for outage in outcome.outages().iter().filter(|it| it.times().start >= it.start + WIDTH) {
        // A request that begins late in the interval can fail because of a step in the next one.
        let mut first = buckets()
            .filter(|(journey, it)| outage.has_journey(&journey.name) && it.start == outage.start);
        if 2 * patience < WIDTH && first.any(|(_, it)| it.failed() >= WIDTH as u64) {
            return Err(format!(
                "an outage starts at {}, after its first interval",
                time(outage.times().start)
            ));
        }
    }
    let periods = Period::join(outcome.periods(scenario));
    for at in periods.iter().filter_map(Period::recovered_at) {
        let mut minute =
            buckets().filter(|(_, it)| (at..at + (MINUTE as i64 - 1) * WIDTH).contains(&it.start));
        if let Some((journey, _)) =
            minute.find(|(journey, it)| it.ratio().is_some_and(|ratio| ratio < journey.objective))
        {
            return Err(format!(
                "{} misses its objective within a minute of the recovery at {}",
                journey.name,
                time(at)
            ));
        }
    }
    Ok(outcome.severity != Severity::Ok)
}

#[cfg(test)]
mod tests {
    use harness_scenario::outcome::{Account, Edge, Edges, Link, fixtures};

    use super::*;

    #[test]
    fn step_after_the_end_breaks_the_law_until_the_end_is_exact() {
        let request = fixtures::request();
        let mut outcome = fixtures::outcome(&request);
        let end = vec![Link { at: 4867.5, step: Some(0), ..Link::default() }];
        let journey = "current-payment".to_owned();
        outcome.accounts = vec![Account { start: 0, journey, end, ..Account::default() }];
        assert!(ends_after_its_fix(&request.scenario, &outcome, &[]).is_err());
        let ends = vec![Edge { boundary: 4860, at: 4867 }];
        outcome.set_edges(&request.scenario, Edges { ends, ..Edges::default() });
        assert_eq!(ends_after_its_fix(&request.scenario, &outcome, &[]), Ok(true));
        let late = Line::new(LineKind::End, Some(4868.0), 0, "a fix".to_owned(), Basis::Tested);
        let late = Line { step: Some(0), ..late };
        assert!(ends_after_its_fix(&request.scenario, &outcome, &[late]).is_err());
    }

    #[test]
    fn page_with_another_time_or_count_breaks_the_law() {
        let request = fixtures::request();
        let outcome = fixtures::outcome(&request);
        let mut figures = of_periods(&request.scenario, &outcome);
        figures.extend(of_requests(&request.scenario, &outcome));
        let text = String::from_iter(figures.into_iter().map(|figure| figure.text));
        let [time, count] = [text.replace("15:13:10", "15:13:00"), text.replace("4,859", "4,858")];
        for (text, agrees) in [(time, false), (count, false), (text, true)] {
            let pages = [Passage { view: MARKDOWN, text }];
            assert_eq!(views_agree(&request.scenario, &outcome, &pages).is_ok(), agrees);
        }
    }
}
