//! Injects a random plan of faults, which is drawn from the seed and logged before it starts.
//!
//! Any fault may cost the quorum. All faults are healed at the end of the run, and then every
//! invariant must hold.
//!
//! The plan does not consist of scenario steps: it adds and removes members, so a fault picks its
//! target among the members that exist when it starts. `anatomy fuzz` draws steps, and can shrink them.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use harness_env::{Env, Rng};
use harness_sim::Fault;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::StaffContext;
use crate::base::retry::RetryLimit;
use crate::base::wording::log_no_effect;
use crate::steps::faults::{Plan, partition, slow_link};

/// The mean time between two faults.
const MEAN_INTERVAL: Duration = Duration::from_millis(2500);
/// The probability that a fault targets the leader, on which most invariants depend.
const LEADER_PROBABILITY: f64 = 0.3;
/// The latency of a disk before its machine loses power in the middle of the third write. By then a
/// write contains several sectors, so the power loss can tear it.
const SLOW_WRITE: Duration = Duration::from_millis(400);
/// How long a member runs without its data until an engineer replaces it.
const UNTIL_REPLACEMENT: Duration = Duration::from_secs(8);
/// How often a rejected replacement is repeated.
const REPLACEMENT_RETRIES: RetryLimit = RetryLimit::Count(3);
/// The timeout of a change of the members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The kind of a fault.
#[derive(Clone, Copy, Debug)]
enum ChaosFault {
    Kill,
    PowerLoss,
    /// A power loss during a write, which is lost or torn.
    LostWrite,
    Pause,
    Isolate,
    Partition {
        one_way: bool,
    },
    SlowLink(Duration),
    SlowDisk(Duration),
    FullDisk,
    FailingDisk,
    /// A power loss after which the member has an empty disk. It must not take part any more, and is
    /// replaced.
    LostDisk,
    /// The wall clock is ahead by this many milliseconds.
    Skew(i64),
    Add,
    /// Two changes at once, so that the second one starts before the first is applied.
    AddTwo,
    Remove,
    /// Keeps this many revisions.
    Compact(i64),
}

/// A fault with its time and its targets, as indices of the members that exist when it starts.
#[derive(Clone, Debug)]
struct PlannedFault {
    at: Duration,
    duration: Duration,
    fault: ChaosFault,
    member: usize,
    /// The other side of a partition or a link.
    other: usize,
    /// Whether the fault targets the current leader instead of `member`.
    on_leader: bool,
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [member, other] = [self.member, self.other].map(|n| format!("member {}", n + 1));
        let what = match self.fault {
            ChaosFault::Kill => format!("kill {member}"),
            ChaosFault::PowerLoss => format!("power loss of {member}"),
            ChaosFault::LostWrite => format!("power loss of {member} while it writes"),
            ChaosFault::Pause => format!("pause {member}"),
            ChaosFault::Isolate => format!("isolate {member}"),
            ChaosFault::Partition { one_way: true } => {
                format!("partition from {member} to {other}")
            }
            ChaosFault::Partition { .. } => format!("partition between {member} and {other}"),
            ChaosFault::SlowLink(by) => format!("latency of {by:?} between {member} and {other}"),
            ChaosFault::SlowDisk(by) => format!("disk of {member} slower by {by:?}"),
            ChaosFault::FullDisk => format!("disk of {member} full"),
            ChaosFault::FailingDisk => format!("disk of {member} failing"),
            ChaosFault::LostDisk => format!("replaced disk of {member}"),
            ChaosFault::Skew(millis) => format!("clock of {member} off by {millis} ms"),
            ChaosFault::Add => "add a member".to_owned(),
            ChaosFault::AddTwo => "add two members at once".to_owned(),
            ChaosFault::Remove => format!("remove {member}"),
            ChaosFault::Compact(kept) => format!("compact all but {kept} revisions"),
        };
        let (at, duration) = (self.at.as_secs_f64(), self.duration.as_secs_f64());
        let instead = if self.on_leader { ", on the leader instead" } else { "" };
        write!(f, "+{at:.3} s for {duration:.3} s: {what}{instead}")
    }
}

/// Draws a plan for a cluster of `members`.
fn plan(rng: &mut Rng, within: Duration, members: usize) -> Vec<PlannedFault> {
    let mut plan = Vec::new();
    let mut at = rng.exponential(MEAN_INTERVAL);
    while at < within {
        let duration = rng.duration(Duration::from_millis(300)..Duration::from_secs(12));
        let [member, other] = [(); 2].map(|()| rng.below(members as u64) as usize);
        let millis = |rng: &mut Rng, max: u64| Duration::from_millis(1 + rng.below(max));
        let fault = match rng.below(30) {
            0..3 => ChaosFault::Kill,
            3..6 => ChaosFault::PowerLoss,
            6..8 => ChaosFault::LostWrite,
            8..10 => ChaosFault::Pause,
            10..14 => ChaosFault::Isolate,
            14..17 => ChaosFault::Partition { one_way: rng.chance(0.5) },
            17 => ChaosFault::SlowLink(millis(rng, 500)),
            18..20 => ChaosFault::SlowDisk(millis(rng, 1500)),
            20 => ChaosFault::FullDisk,
            21 => ChaosFault::FailingDisk,
            22 => ChaosFault::Skew(rng.below(7_200_000) as i64 - 3_600_000),
            23 => ChaosFault::Add,
            24 => ChaosFault::AddTwo,
            25 => ChaosFault::Remove,
            26..28 => ChaosFault::LostDisk,
            _ => ChaosFault::Compact(rng.below(100) as i64),
        };
        let on_leader = rng.chance(LEADER_PROBABILITY);
        plan.push(PlannedFault { at, duration, fault, member, other, on_leader });
        at += rng.exponential(MEAN_INTERVAL);
    }
    plan
}

/// Draws a plan and executes it until the next `heal`. Other luck replaces the faults that have not
/// begun: their gaps are exponential, so the new ones have the same distribution.
pub async fn run(env: &Env, context: &StaffContext, within: Duration) {
    let members = context.etcd.size();
    let mut rng = context.world.rng("chaos");
    let first = plan(&mut rng, within, members.max(1));
    if first.is_empty() {
        return log_no_effect("chaos", "the seed draws no fault in this time");
    }
    tracing::info!(
        kind = "step.chaos",
        "injects {} random faults into {members} members within {within:?}",
        first.len()
    );
    let (began, right, tasks) = (Instant::now(), context.faults.plan(), env.tasks());
    let latest = Arc::new(AtomicUsize::new(0));
    // No message is ever sent: the channel closes when the last fault of the plan has ended.
    let start = |plan: Vec<PlannedFault>| {
        let number = latest.fetch_add(1, Ordering::Relaxed) + 1;
        for planned in &plan {
            tracing::info!(kind = "step.chaos.planned", "{planned}");
        }
        let (done, running) = mpsc::channel::<()>(1);
        for planned in plan {
            let (env, context, done) = (env.clone(), context.clone(), done.clone());
            let (right, latest) = (right.clone(), latest.clone());
            tasks.spawn(async move {
                if right.holds_until(began + planned.at).await
                    && latest.load(Ordering::Relaxed) == number
                {
                    inject(&env, &context, planned, &right).await;
                }
                drop(done);
            });
        }
        running
    };
    let mut plans = vec![start(first)];
    loop {
        let finished = async {
            for running in &mut plans {
                running.recv().await;
            }
            right.holds_until(began + within).await;
        };
        tokio::select! {
            biased;
            () = finished => return,
            () = context.world.luck_changed() => {}
        }
        let past = began.elapsed();
        if past < within {
            tracing::info!(kind = "step.chaos.planned", "other luck replaces the remaining faults");
            let rest = plan(&mut rng, within - past, members.max(1)).into_iter();
            plans.push(start(rest.map(|one| PlannedFault { at: past + one.at, ..one }).collect()));
        }
    }
}

async fn inject(env: &Env, context: &StaffContext, planned: PlannedFault, right: &Plan) {
    let (etcd, faults, duration) = (&context.etcd, &context.faults, planned.duration);
    let (members, hosts) = (etcd.members(), etcd.hosts());
    if members.is_empty() {
        return;
    }
    let leader = faults.leader().filter(|_| planned.on_leader);
    let leader = leader.and_then(|machine| faults.host_index(&machine));
    let member = leader.unwrap_or(members[planned.member % members.len()]);
    let machine = hosts[member].name.clone();
    let targets = [machine.clone()];
    let other = [hosts[members[planned.other % members.len()]].name.clone()];
    tracing::info!(kind = "chaos", "{planned}");
    let new = match planned.fault {
        ChaosFault::Kill => return faults.kill(&targets),
        ChaosFault::Pause => return faults.pause(&targets, duration).await,
        ChaosFault::PowerLoss | ChaosFault::LostWrite => {
            if let ChaosFault::LostWrite = planned.fault {
                let slow = Fault::SlowDisk { machine, by: SLOW_WRITE };
                faults.inject_for(vec![slow], Some(SLOW_WRITE * 5 / 2)).await;
            }
            if right.holds_until(Instant::now()).await {
                faults.power_off(&targets);
                restore_power(context, &targets, duration, right).await;
            }
            return;
        }
        ChaosFault::LostDisk => return replace_member(env, context, member, duration, right).await,
        ChaosFault::Add => return log_rejection(etcd.add(env, RetryLimit::Count(0))).await,
        ChaosFault::AddTwo => {
            let add = || log_rejection(etcd.add(env, RetryLimit::Count(0)));
            tokio::join!(add(), add());
            return;
        }
        // Removing one of two members is not safe. The other one may not learn that the change is
        // committed, and then needs both to commit it (etcd's raft, README, "Implementation
        // notes").
        ChaosFault::Remove if members.len() <= 2 => return,
        ChaosFault::Remove => {
            return log_rejection(etcd.remove(env, member, RetryLimit::Count(0))).await;
        }
        ChaosFault::Compact(kept) => return log_rejection(compact(env, context, kept)).await,
        ChaosFault::Isolate => {
            let all: Vec<String> = members.iter().map(|n| hosts[*n].name.clone()).collect();
            partition(&targets, &all, false)
        }
        ChaosFault::Partition { one_way } => partition(&targets, &other, one_way),
        ChaosFault::SlowLink(by) => slow_link(&targets, &other, by),
        ChaosFault::SlowDisk(by) => vec![Fault::SlowDisk { machine, by }],
        ChaosFault::FullDisk => vec![Fault::FullDisk { machine }],
        ChaosFault::FailingDisk => vec![Fault::FailingDisk { machine }],
        ChaosFault::Skew(millis) => vec![Fault::Skew { machine, nanos: millis * 1_000_000 }],
    };
    faults.inject_for(new, Some(duration)).await;
}

/// Restores the power of machines after a time, unless `heal` has done so.
async fn restore_power(context: &StaffContext, machines: &[String], after: Duration, right: &Plan) {
    if right.holds_until(Instant::now() + after).await {
        context.faults.power_on(machines);
    }
}

/// Lets a member start with an empty disk after `without_power`. Later, an engineer replaces it.
async fn replace_member(
    env: &Env,
    context: &StaffContext,
    n: usize,
    without_power: Duration,
    right: &Plan,
) {
    let etcd = &context.etcd;
    if !etcd.lose_disk(n) {
        tracing::info!(kind = "chaos.refused", "the member could not be replaced");
        return;
    }
    restore_power(context, &[etcd.hosts()[n].name.clone()], without_power, right).await;
    sleep(UNTIL_REPLACEMENT).await;
    log_rejection(async {
        etcd.remove(env, n, REPLACEMENT_RETRIES).await?;
        etcd.add(env, REPLACEMENT_RETRIES).await
    })
    .await;
}

/// Waits for a change of etcd and logs its rejection.
async fn log_rejection<T>(change: impl Future<Output = Result<T, String>>) {
    match timeout(CHANGE_TIMEOUT, change).await {
        Ok(Ok(_)) => {}
        Ok(Err(why)) => tracing::info!(kind = "chaos.refused", "{why}"),
        Err(_) => tracing::info!(kind = "chaos.refused", "no member answers"),
    }
}

/// Compacts all but the last `kept` revisions.
async fn compact(env: &Env, context: &StaffContext, kept: i64) -> Result<(), String> {
    let client = context.etcd.client(env);
    let now = client.range(pb::RangeRequest { key: "lookup".into(), ..Default::default() });
    let now = now.await.map_err(|error| error.to_string())?;
    let revision = now.header.map_or(0, |header| header.revision) - kept;
    if revision < 2 {
        return Ok(());
    }
    let latest = context.history.data().compacted.max(revision);
    context.history.data().compacted = latest;
    let request = pb::CompactionRequest { revision, ..Default::default() };
    client.compact(request).await.map(|_| ()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_depends_only_on_the_seed_and_contains_every_fault() {
        let minute = Duration::from_secs(60);
        let described = |seed| {
            let plan = plan(&mut Rng::from_key(seed), minute, 5);
            assert!(plan.iter().all(|planned| planned.at < minute));
            plan.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(described(1), described(1));
        assert_ne!(described(1), described(2));
        let all: Vec<String> = (0..40).flat_map(described).collect();
        for fault in [
            "kill",
            "power loss",
            "while it writes",
            "pause",
            "isolate",
            "partition from",
            "partition between",
            "latency",
            "slower",
            "full",
            "failing",
            "replaced disk",
            "clock",
            "add a member",
            "add two",
            "on the leader instead",
            "remove",
            "compact",
        ] {
            assert!(all.iter().any(|planned| planned.contains(fault)), "{fault}");
        }
    }
}
