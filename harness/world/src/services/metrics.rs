//! Request counters by journey and outcome, in Prometheus' text format.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use harness_env::Lock;
/// The successful and failed requests of a journey since the program started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Successful requests.
    pub ok: u64,
    /// All other requests.
    pub failed: u64,
}

/// The counters of a program. Clones share them.
#[derive(Clone, Default)]
pub struct Metrics(Arc<Lock<BTreeMap<String, Count>>>);

impl Metrics {
    /// Counters that start at zero for these journeys.
    pub fn of<'a>(journeys: impl IntoIterator<Item = &'a str>) -> Self {
        let counts = journeys.into_iter().map(|name| (name.to_owned(), Count::default()));
        Metrics(Arc::new(Lock::new(counts.collect())))
    }

    /// Starts a request. It counts as failed if it is dropped, because then the client has given
    /// up.
    pub fn begin(&self, journey: &str) -> Pending {
        Pending { metrics: self.clone(), journey: journey.to_owned(), ok: false }
    }

    /// Counts a request.
    pub fn count(&self, journey: &str, ok: bool) {
        let mut counts = self.0.lock();
        let count = counts.entry(journey.to_owned()).or_default();
        *(if ok { &mut count.ok } else { &mut count.failed }) += 1;
    }

    /// The response of `/metrics`.
    pub fn render(&self) -> String {
        let mut text = String::from("# TYPE requests_total counter\n");
        for (journey, count) in self.0.lock().iter() {
            for (outcome, n) in [("ok", count.ok), ("failed", count.failed)] {
                let labels = format!("journey=\"{journey}\",outcome=\"{outcome}\"");
                writeln!(text, "requests_total{{{labels}}} {n}").expect("a string takes all");
            }
        }
        text
    }
}

/// An active request: see [`Metrics::begin`].
pub struct Pending {
    metrics: Metrics,
    journey: String,
    ok: bool,
}

impl Pending {
    /// Counts the request.
    pub fn end(mut self, ok: bool) {
        self.ok = ok;
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.metrics.count(&self.journey, self.ok);
    }
}

/// Reads the counters from a text of [`Metrics::render`] and ignores other metrics.
pub fn parse(text: &str) -> BTreeMap<String, Count> {
    let mut counts: BTreeMap<String, Count> = BTreeMap::new();
    for line in text.lines() {
        let Some((labels, value)) =
            line.strip_prefix("requests_total{").and_then(|rest| rest.split_once("} "))
        else {
            continue;
        };
        let label = |name: &str| {
            let mut labels = labels.split(',').filter_map(|label| label.split_once('='));
            labels.find(|(key, _)| *key == name).map(|(_, value)| value.trim_matches('"'))
        };
        let (Some(journey), Ok(n)) = (label("journey"), value.trim().parse()) else { continue };
        let count = counts.entry(journey.to_owned()).or_default();
        match label("outcome") {
            Some("ok") => count.ok = n,
            Some("failed") => count.failed = n,
            _ => {}
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rendered_counters_are_parsed_back() {
        let metrics = Metrics::of(["idle", "pay"]);
        metrics.begin("pay").end(true);
        metrics.begin("pay").end(false);
        drop(metrics.begin("pay"));
        let counts = parse(&metrics.render());
        assert_eq!(counts["idle"], Count { ok: 0, failed: 0 });
        assert_eq!(counts["pay"], Count { ok: 1, failed: 2 });
    }

    #[test]
    fn parser_ignores_other_lines() {
        let text = "# HELP x\nup 1\nrequests_total{journey=\"a\"} 3\nrequests_total{x} y\n}{\n\
                    requests_total{outcome=\"ok\",journey=\"b\"} 4\n";
        let counts = parse(text);
        assert_eq!(counts["a"], Count::default());
        assert_eq!(counts["b"].ok, 4);
        assert_eq!(counts.len(), 2);
    }
}
