//! Compares `search` and `sweep` on programs with typical bugs, and checks their fixed versions.
//!
//! ```text
//! cargo test -p anatomy-cluster --test it benchmark -- --ignored --nocapture
//! ```

#![allow(unsafe_code, reason = "calls C functions")]

mod network_faults;
mod one_fault;
mod process_faults;
mod rare_calls;
mod two_faults;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use anatomy_cluster::{Builder, Chaos, Etcd, Result, Sim, Target, sim};
use tokio::time::sleep;

use crate::lines::serve;
use crate::{millis, secs};

/// The same as the default budget of a search.
const SEEDS: u64 = 500;
/// Every program gets all kinds, so that they are no hint.
const KINDS: &[Chaos] = Chaos::ANY;

/// What `search_finds_the_bug` has printed in each release. Never edit these files.
const STORED: [&str; 4] = [
    include_str!("../../stored/0be81dd9/benchmark.txt"),
    include_str!("../../stored/f07761f2/benchmark.txt"),
    include_str!("../../stored/bcf7ca48/benchmark.txt"),
    include_str!("../../stored/2bf18f98/benchmark.txt"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    Faulty,
    Fixed,
}

type Shared<T> = Rc<RefCell<T>>;

async fn minute_of_chaos(sim: Sim, target: impl Into<Target>) {
    sim.chaos(target, KINDS);
    sleep(secs(60)).await;
    sim.heal();
    sleep(secs(15)).await;
}

/// Adds a durable store of facts. `PREFIX?` counts facts, and any other request adds one.
fn store(sim: Sim, name: &str) -> Shared<BTreeSet<String>> {
    let facts = Shared::<BTreeSet<String>>::default();
    let shared = facts.clone();
    sim.host(name, async move |_| {
        let facts = shared.clone();
        serve(async move |request| match request.strip_suffix('?') {
            Some(prefix) => count(&facts, prefix).to_string(),
            None => facts.borrow_mut().insert(request).to_string(),
        })
        .await
    });
    facts
}

fn count(facts: &Shared<BTreeSet<String>>, prefix: &str) -> usize {
    facts.borrow().iter().filter(|fact| fact.starts_with(prefix)).count()
}

/// Defines a module of tests for each program, given its cluster and the number of faults that its bug needs.
macro_rules! programs {
    ($($file:ident::$program:ident: $builder:expr, $faults:literal;)*) => {$(
        mod $program {
            use super::*;

            #[test]
            #[ignore = "slow"]
            fn search_finds_the_bug() {
                find(stringify!($program), &$builder, $faults, $file::$program);
            }

            #[test]
            #[ignore = "slow"]
            fn fixed_version_passes_the_search() {
                $builder.search(async |sim| $file::$program(sim, Version::Fixed).await);
                print_sweep(stringify!($program), &$builder, $file::$program);
            }
        }
    )*

        #[test]
        fn schedules_of_earlier_releases_show_their_bugs() {
            for line in BTreeSet::from_iter(STORED.iter().flat_map(|file| file.lines())) {
                match line.split_once(": ").expect("a name and a schedule") {
                    $((stringify!($program), schedule) => replay(schedule, &$builder, $file::$program),)*
                    (name, _) => panic!("there is no program {name}"),
                }
            }
        }
    };
}

programs! {
    one_fault::one_read_per_message: sim(), 0;
    one_fault::transfer_without_transaction: sim().etcd(Etcd::members(1)), 1;
    one_fault::retry_without_idempotency_key: sim(), 1;
    one_fault::acknowledgement_before_sync: sim(), 1;
    one_fault::lease_without_fencing: sim(), 1;
    one_fault::request_without_timeout: sim(), 1;
    one_fault::offset_committed_before_processing: sim(), 1;
    two_faults::recovery_clears_its_journal_first: sim(), 2;
    two_faults::outer_retry_changes_the_key: sim(), 2;
    two_faults::failover_to_a_lagging_backup: sim(), 2;
    rare_calls::segment_listed_after_its_first_record: sim(), 1;
    rare_calls::compaction_forgets_the_latest_key: sim(), 1;
    network_faults::failover_without_a_witness: sim(), 1;
    network_faults::heartbeats_hide_an_unreachable_worker: sim(), 1;
    network_faults::reconnect_loses_the_session_state: sim(), 1;
    network_faults::failed_lookup_treated_as_permanent: sim(), 1;
    network_faults::duplicate_datagram_billed_twice: sim(), 1;
    network_faults::late_datagram_replaces_a_newer_one: sim(), 1;
    process_faults::shutdown_commits_unfinished_work: sim(), 1;
    process_faults::write_error_ignored: sim(), 1;
    process_faults::job_dropped_after_three_attempts: sim(), 3;
    process_faults::retries_end_during_a_long_outage: sim().fault_durations(millis(500)..=secs(300)).time_limit(secs(3600)), 1;
    process_faults::pause_between_lease_check_and_write: sim(), 1;
}

trait Program: AsyncFn(Sim, Version) -> Result + Sync {}

impl<F: AsyncFn(Sim, Version) -> Result + Sync> Program for F {}

fn find(name: &str, builder: &Builder, faults: usize, program: impl Program) {
    let failure = builder.try_search(async |sim| program(sim, Version::Faulty).await).unwrap_err();
    let report = failure.to_string();
    let found = report.lines().find(|line| line.starts_with("minimal schedule")).expect(&report);
    assert_eq!(failure.schedule().fault_count(), faults, "{report}");
    let schedule = failure.schedule().to_string().replace('\n', "; ");
    println!("\n{found}\n{name}: {schedule}");
}

/// Prints how soon random chaos finds the bug.
fn print_sweep(name: &str, builder: &Builder, program: impl Program) {
    match builder.try_sweep(0..SEEDS, async |sim| program(sim, Version::Faulty).await) {
        Ok(_) => println!("\nsweep does not find {name}"),
        Err(failure) => println!("\nsweep finds {name} in run {}", failure.seed + 1),
    }
}

fn replay(schedule: &str, builder: &Builder, program: impl Program) {
    let pinned = builder.clone().schedule(schedule);
    let failure = pinned.try_run(async |sim| program(sim, Version::Faulty).await).unwrap_err();
    assert!(!failure.message.contains("pinned fault"), "{schedule}: {failure}");
}

#[test]
#[ignore = "slow"]
fn runs_per_cpu_minute() {
    let search = sim().etcd(Etcd::members(3)).budget(200).search(async |sim| {
        sim.host("bank", async |env| one_fault::transfers(env, Version::Fixed).await);
        sim.chaos("bank", KINDS);
        sleep(secs(60)).await;
        Ok(())
    });
    assert_eq!(search.runs, 200);
    // SAFETY: all zeros are a valid `rusage`, and the call writes only to it.
    let usage = unsafe {
        let mut usage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };
    let seconds: f64 = [usage.ru_utime, usage.ru_stime]
        .iter()
        .map(|time| time.tv_sec as f64 + time.tv_usec as f64 / 1e6)
        .sum();
    println!(
        "{:.0} runs per CPU minute, if this test ran alone",
        60.0 * search.runs as f64 / seconds
    );
}
