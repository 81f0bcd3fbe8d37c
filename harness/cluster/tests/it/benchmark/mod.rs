//! Compares `search` and `sweep` on ten programs with typical bugs, and checks their fixed versions.
//!
//! ```text
//! cargo test -p anatomy-cluster --test it benchmark -- --ignored --nocapture
//! ```

mod one_fault;
mod two_faults;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use anatomy_cluster::{Builder, Chaos, Etcd, Result, Sim, Target, sim};
use tokio::time::sleep;

use crate::lines::serve;
use crate::secs;

/// The same as the default budget of a search.
const SEEDS: u64 = 500;
/// Every program gets all of these, so that the kinds are no hint.
const KINDS: &[Chaos] =
    &[Chaos::Kill, Chaos::Pause, Chaos::PowerLoss, Chaos::Partition, Chaos::LostReply];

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

fn compare(builder: Builder, faults: usize, program: impl AsyncFn(Sim, Version) -> Result + Sync) {
    let faulty = async |sim| program(sim, Version::Faulty).await;
    let failure = builder.try_search(faulty).unwrap_err();
    let report = failure.to_string();
    let found = report.lines().find(|line| line.starts_with("minimal schedule")).expect(&report);
    assert_eq!(failure.schedule().fault_count(), faults, "{report}");
    builder.search(async |sim| program(sim, Version::Fixed).await);
    let sweep = builder.try_sweep(0..SEEDS, faulty).err().map(|it| format!("run {}", it.seed + 1));
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    println!(
        "{name}\nsweep: {}\nsearch: {found}\n{}\n",
        sweep.as_deref().unwrap_or("not found"),
        failure.schedule()
    );
}

#[test]
#[ignore = "slow"]
fn transfer_without_transaction() {
    compare(sim().etcd(Etcd::members(1)), 1, one_fault::transfer_without_transaction);
}

#[test]
#[ignore = "slow"]
fn retry_without_idempotency_key() {
    compare(sim(), 1, one_fault::retry_without_idempotency_key);
}

#[test]
#[ignore = "slow"]
fn acknowledgement_before_sync() {
    compare(sim(), 1, one_fault::acknowledgement_before_sync);
}

#[test]
#[ignore = "slow"]
fn lease_without_fencing() {
    compare(sim(), 1, one_fault::lease_without_fencing);
}

#[test]
#[ignore = "slow"]
fn request_without_timeout() {
    compare(sim(), 1, one_fault::request_without_timeout);
}

#[test]
#[ignore = "slow"]
fn offset_committed_before_processing() {
    compare(sim(), 1, one_fault::offset_committed_before_processing);
}

#[test]
#[ignore = "slow"]
fn one_read_per_message() {
    compare(sim(), 0, one_fault::one_read_per_message);
}

#[test]
#[ignore = "slow"]
fn recovery_clears_its_journal_first() {
    compare(sim(), 2, two_faults::recovery_clears_its_journal_first);
}

#[test]
#[ignore = "slow"]
fn outer_retry_changes_the_key() {
    compare(sim(), 2, two_faults::outer_retry_changes_the_key);
}

#[test]
#[ignore = "slow"]
fn failover_to_a_lagging_backup() {
    compare(sim(), 2, two_faults::failover_to_a_lagging_backup);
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
        .map(|it| it.tv_sec as f64 + it.tv_usec as f64 / 1e6)
        .sum();
    println!(
        "{:.0} runs per CPU minute, if this test ran alone",
        60.0 * search.runs as f64 / seconds
    );
}
