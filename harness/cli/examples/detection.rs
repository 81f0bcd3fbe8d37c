//! Measures how many random runs find each planted defect. Prints a Markdown table.
//!
//! `detection [STARTS] [SEEDS] [DEFECT]...` runs `etcd-chaos` with one defect in every member until
//! a checker reports a violation. It repeats this for `STARTS` ranges of at most `SEEDS` seeds.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;

use harness_env::Lock;
use harness_explore::sweep::pool;
use harness_scenario as scenario;
use harness_scenario::{Request, Scenario};
use mini_etcd::defects::Defect;

/// The allocator of the program `anatomy`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The distance between the ranges of seeds, so that they do not overlap.
const DISTANCE: u64 = 10_000;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let mut number = |default: u64| arguments.next().map_or(Ok(default), |text| text.parse());
    let (Ok(starts), Ok(seeds)) = (number(5), number(200)) else {
        eprintln!("detection [STARTS] [SEEDS] [DEFECT]...");
        return ExitCode::from(2);
    };
    let named: Result<Vec<Defect>, String> = arguments.map(|name| name.parse()).collect();
    let defects = match named {
        Ok(named) if named.is_empty() => Defect::ALL.to_vec(),
        Ok(named) => named,
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::from(2);
        }
    };
    let scenario = Arc::new(scenario::find("etcd-chaos").expect("a built-in scenario"));
    println!("| defect | median | worst | checkers |\n|---|---|---|---|");
    let mut all_found = true;
    for defect in defects {
        let (line, found) = measure(&scenario, defect, starts, seeds);
        println!("{line}");
        all_found &= found;
    }
    ExitCode::from(u8::from(!all_found))
}

/// Returns the row of a defect, and whether every range of seeds finds it.
fn measure(scenario: &Arc<Scenario>, defect: Defect, starts: u64, seeds: u64) -> (String, bool) {
    let found = Lock::new((Vec::new(), BTreeMap::<String, u64>::new()));
    let search = |start: u64| {
        for n in 0..seeds {
            let checkers = violated_checkers(scenario, defect, start * DISTANCE + n);
            if checkers.is_empty() {
                continue;
            }
            let mut found = found.lock();
            found.0.push(n + 1);
            for checker in checkers {
                *found.1.entry(checker).or_default() += 1;
            }
            return;
        }
    };
    harness_env::run_parallel(pool::default_jobs(), 0..starts, search, |()| {});
    let (mut needed, checkers) = found.into_inner();
    needed.sort_unstable();
    // Ranges that did not find the defect sort last.
    let runs = |n: usize| needed.get(n).map_or(format!("> {seeds}"), u64::to_string);
    let (median, worst) = (runs(starts as usize / 2), runs(starts as usize - 1));
    let checkers: Vec<_> =
        checkers.iter().map(|(name, times)| format!("{name} ({times}×)")).collect();
    let line = format!("| `{defect}` | {median} | {worst} | {} |", checkers.join(", "));
    (line, needed.len() == starts as usize)
}

/// Returns the checkers that report a violation in a run.
fn violated_checkers(scenario: &Arc<Scenario>, defect: Defect, seed: u64) -> Vec<String> {
    let mut settings = scenario.defaults();
    settings.set(scenario, &format!("defect={defect}")).expect("every defect is a level");
    let outcome = pool::execute(harness_world::run, Request::new(scenario.clone(), settings, seed));
    let mut oracles = match outcome {
        Ok(outcome) => outcome.violations.into_iter().map(|found| found.checker).collect(),
        Err(why) => vec![why.to_string()],
    };
    oracles.sort_unstable();
    oracles.dedup();
    oracles
}
