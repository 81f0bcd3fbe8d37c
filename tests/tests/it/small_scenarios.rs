//! Small scenarios with one act that begins at 14:00: an etcd cluster, and a shop with three services.

use harness_report::terminal;
use harness_scenario::outcome::StepResult;
use harness_scenario::{Outcome, Scenario};

/// A step: its offset in seconds, its action, and its further keys as in an inline table.
pub type Step<'a> = (u32, &'a str, &'a str);

const ETCD: &str = "
    world = 'etcd'
    cluster = { zones = ['a', 'b', 'c'], etcd-members = 3 }
    workload.patience = '1s'
    workload.journey = [
        { name = 'writes', entry = 'write', rate = 4.0, objective = 0.99, critical = true },
    ]";

const SHOP: &str = "
    cluster = { zones = ['a', 'b', 'c'], namespace = 'default', etcd-members = 3, apiservers = 2 }
    number = [
        { name = 'services', default = 3, min = 3, max = 4 },
        { name = 'workers', default = 3, min = 3, max = 4 },
    ]
    service = [{ name = 'edge' }, { name = 'catalogue', replicas = 2 }, { name = 'auth', replicas = 2 }]
    workload.patience = '10s'
    workload.journey = [
        { name = 'browse', entry = 'app', path = ['edge', 'catalogue'], rate = 2.0, objective = 0.99, critical = true },
        { name = 'login', entry = 'app', path = ['edge', 'auth'], rate = 1.0, objective = 0.99, critical = true },
    ]";

/// A scenario with its outcome.
pub struct Run {
    pub scenario: Scenario,
    pub outcome: Outcome,
}

/// Runs three members and a writer for some minutes.
pub fn etcd(minutes: u32, steps: &[Step]) -> Run {
    run(ETCD, minutes, steps)
}

/// Runs [`etcd`] with one text of its definition replaced.
pub fn etcd_with((old, new): (&str, &str), minutes: u32, steps: &[Step]) -> Run {
    assert!(ETCD.contains(old), "{old}");
    run(&ETCD.replace(old, new), minutes, steps)
}

/// Runs [`etcd`] for a minute, and for another one at 15:00.
pub fn etcd_in_two_acts(steps: &[Step]) -> Run {
    let later = "{ name = 'later', starts = 2024-05-14T15:00:00Z, ends = 2024-05-14T15:01:00Z }";
    run_acts(ETCD, 1, later, steps)
}

/// Runs the shop for some minutes.
pub fn shop(minutes: u32, steps: &[Step]) -> Run {
    run(SHOP, minutes, steps)
}

/// Runs the system that a part of a scenario file defines.
pub fn run(system: &str, minutes: u32, steps: &[Step]) -> Run {
    run_acts(system, minutes, "", steps)
}

fn run_acts(system: &str, minutes: u32, later_acts: &str, steps: &[Step]) -> Run {
    let step = |(at, action, keys): &Step| {
        let keys = if keys.is_empty() { String::new() } else { format!(", {keys}") };
        format!("{{ act = 'day', at = '+{at}s', actor = 'ops', action = '{action}'{keys} }},\n")
    };
    let steps: String = steps.iter().map(step).collect();
    let text = format!(
        "title = 'A test'
         time-zero = 2024-05-14T14:00:00Z
         {system}
         act = [{{ name = 'day', starts = 2024-05-14T14:00:00Z, ends = 2024-05-14T14:{minutes:02}:00Z }}, {later_acts}]
         step = [{steps}]"
    );
    let scenario = Scenario::parse("test", "test.toml", &text);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    Run { outcome: crate::short_incident::run(scenario.clone(), &[], 0), scenario }
}

impl Run {
    /// Returns the page of the terminal without styles and line breaks.
    pub fn page(&self) -> String {
        let page = terminal::render_run(&self.scenario, &self.outcome);
        let page = anstream::adapter::strip_str(&page).to_string();
        page.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Returns the result of each step, in the order of the file.
    pub fn results(&self) -> Vec<StepResult> {
        let mut steps: Vec<_> = self.outcome.steps.iter().collect();
        steps.sort_by_key(|step| step.index);
        steps.into_iter().map(|step| step.result).collect()
    }

    /// Returns the indexes of the steps that are candidates.
    pub fn candidates(&self) -> Vec<usize> {
        self.outcome.candidates().map(|step| step.index).collect()
    }

    /// Returns the whole seconds at which the timeline has a kind of event.
    pub fn times(&self, kind: &str) -> Vec<u32> {
        let entries = self.outcome.timeline.iter();
        let entries = entries.filter(|entry| entry.kind == kind && entry.at >= 0.0);
        entries.map(|entry| entry.at as u32).collect()
    }

    /// Returns the number of failed requests that began at `from` or later.
    pub fn failures_since(&self, from: i64) -> u64 {
        let buckets = self.outcome.journeys.iter().flat_map(|journey| &journey.buckets);
        buckets.filter(|bucket| bucket.start >= from).map(|bucket| bucket.failed()).sum()
    }
}
