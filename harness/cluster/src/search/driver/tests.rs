//! Tests the division of a search on made-up runs.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_env::Lock;
use harness_env::rng::derive;

use super::stages::{Task, search};
use super::trial::{Executor, Trial};
use crate::model::config::Config;
use crate::model::kinds::Action;
use crate::model::observed::Drawn;
use crate::model::schedule::{Call, Moment, Schedule};
use crate::runner::settings::{Shard, WarmStarts};
use crate::search::shared::origin::Order;
use crate::search::shared::points::{Content, Point, Ranker};
use crate::search::shared::trace::{Start, Trace};

/// Each schedule leads to other calls and timeouts, so later stages depend on which runs a shard has seen.
fn run(schedule: &Schedule, calls: u32, has_input: bool) -> Trial {
    let input = schedule.inputs.seed.unwrap_or_default();
    let key = derive(input, &format!("{:?}", schedule.faults));
    let (mut ranker, call) = (Ranker::default(), Call::WriteTo("db".to_owned()));
    let count = if schedule.faults.is_empty() { calls } else { key as u32 % 3 };
    let points = (1..=count).map(|nth| Point {
        victim: "api".to_owned(),
        is_pod: false,
        moment: Moment::Call(nth, call.clone()),
        actions: vec![Action::Kill, Action::Pause, Action::Isolate, Action::Hold],
        peers: Vec::new(),
        operations: Vec::new(),
        spots: Vec::new(),
        damages: Vec::new(),
        at: Duration::from_millis(nth.into()),
        rank: {
            let size = (key % 50) as usize + nth as usize % 9;
            ranker.rank("api", Some(&call), Some(Content { size, head: b"" }))
        },
    });
    let start = Start {
        at: Duration::ZERO,
        lasted: None,
        allowances: Vec::new(),
        has_effect: true,
        anchor: None,
        last_transfer: None,
    };
    let mut trace = Trace {
        starts: vec![Some(start); schedule.faults.len()],
        points: points.collect(),
        reactions: [0, key % 9, 9].map(Duration::from_secs).into(),
        length: Duration::from_secs(1),
        ..Trace::default()
    };
    let drawn = Drawn { name: "a".to_owned(), checksum: input as u32 };
    trace.observed.inputs.extend(has_input.then_some(drawn));
    Trial { trace, ..Trial::default() }
}

/// Returns the schedules with faults that a search has tried, and the number of its runs.
fn tried(budget: usize, shard: Option<Shard>, test: (u32, bool)) -> (BTreeSet<String>, usize) {
    let task =
        Task { budget, shard, warm_starts: WarmStarts::Off, ..Task::new(&Config::default(), 0) };
    let tried = Lock::new(BTreeSet::new());
    let run = &|Order { schedule, .. }: &Order| {
        let is_new = schedule.faults.is_empty() || tried.lock().insert(schedule.one_line());
        assert!(is_new, "{schedule} runs twice");
        run(schedule, test.0, test.1)
    };
    let executor = Executor {
        run,
        pool: None,
        show_status: &drop,
        on_failure: &|_, _, _| (),
        on_finding: &|_| false,
        memory: Lock::default(),
    };
    let outcome = search(&task, &executor);
    assert!(outcome.findings.is_empty());
    (tried.lock().clone(), outcome.summary.runs)
}

#[test]
fn shards_share_the_budget_and_no_fault() {
    for (budget, count, test) in
        [(500, 8, (200, false)), (300, 2, (9, false)), (60, 3, (40, false)), (400, 4, (60, true))]
    {
        let (whole, runs) = tried(budget, None, test);
        assert!(runs == budget && whole.len() > budget * 2 / 3, "{runs} {}", whole.len());
        let mut all = BTreeSet::new();
        for index in 0..count {
            let (own, runs) = tried(budget, Some(Shard { index, count }), test);
            assert_eq!(runs, 1 + (budget - 1).div_ceil(count));
            assert_eq!(all.intersection(&own).next(), None);
            all.extend(own);
        }
        assert!(all.len() > budget / 2, "{} of {budget} runs have faults", all.len());
    }
}
