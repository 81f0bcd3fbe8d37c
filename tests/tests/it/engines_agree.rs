//! Checks that etcd has the same history on `harness-sim` and on `harness-classic`.
//!
//! Five members run in three zones. A client writes before, during and after the loss of a zone,
//! and then reads from every member. The test compares acknowledgements, revisions and contents,
//! but not times and leaders.
//!
//! In a partition, `harness-sim` retransmits the packets. Classic turmoil would drop the messages
//! for good, so it holds them and delivers them later. In a power loss, machines restart with their
//! disks.

use std::sync::Arc;
use std::time::Duration;

use harness_classic::{Settings, Sim};
use harness_env::{Env, Lock};
use harness_sim::{Config, MachineSpec, Side, World};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::etcd_cluster::{Member, Session, config, members, run_member};

const ZONES: &str = "aabbc";
const LOST: &str = "a";
const WRITES: usize = 10;
/// The timeout of an act.
const ACT_TIMEOUT: Duration = Duration::from_mins(5);

/// The fault that affects the zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    Partition,
    PowerLoss,
}

/// State that the director and the client share: the current act, the last completed act and the
/// history of the client.
#[derive(Clone)]
struct Script {
    act: Arc<watch::Sender<usize>>,
    done: Arc<watch::Sender<usize>>,
    history: Arc<Lock<Vec<String>>>,
}

impl Script {
    fn new() -> Script {
        let channel = || Arc::new(watch::channel(0).0);
        Script { act: channel(), done: channel(), history: Arc::default() }
    }

    fn record(&self, line: String) {
        self.history.lock().push(line);
    }

    async fn await_act(&self, act: usize) {
        let mut current = self.act.subscribe();
        current.wait_for(|current| *current >= act).await.expect("the script exists");
    }

    fn is_done(&self, act: usize) -> bool {
        *self.done.borrow() >= act
    }
}

/// Runs the client.
async fn client(env: Env, members: Vec<Member>, loss: Loss, script: Script) -> Result<(), String> {
    let mut session = Session::new(&env, &members);
    for act in 1..=3 {
        script.await_act(act).await;
        for n in 0..WRITES {
            let key = format!("act{act}-{n}");
            let revision = session.create(&key, &format!("value {n}")).await;
            script.record(format!("{key} acknowledged at revision {revision}"));
        }
        if act == 2 && loss == Loss::Partition {
            let linearizable = session.pairs("a1", false).await.map(|pairs| pairs.len());
            script.record(format!("isolated a1, linearizable read: {linearizable:?}"));
            let serializable = session.pairs("a1", true).await.map(|pairs| pairs.len());
            script.record(format!("isolated a1, serializable read: {serializable:?}"));
        }
        script.done.send_replace(act);
    }
    for member in &members {
        // A member of the lost zone may still be catching up.
        let pairs = loop {
            match session.pairs(&member.name, true).await {
                Ok(pairs) if pairs.len() == 3 * WRITES => break pairs,
                _ => sleep(Duration::from_millis(100)).await,
            }
        };
        script.record(format!("{} has {pairs:?}", member.name));
    }
    script.done.send_replace(4);
    std::future::pending().await
}

fn on_harness_sim(seed: u64, loss: Loss) -> Vec<String> {
    let mut world = Config::new(seed).machine(MachineSpec::new("client").zone("client"));
    for member in members(ZONES, |_| [0, 0, 0, 0].into()) {
        world = world.machine(MachineSpec::new(member.name).zone(member.zone));
    }
    let direct = move |world: World| async move {
        let members = members(ZONES, |name| world.ip(name));
        let start = |member: &Member| {
            let config = config(member, &members);
            world.start(&member.name, "etcd", |env| run_member(env, config));
        };
        members.iter().for_each(start);
        let script = Script::new();
        let (shared, all) = (script.clone(), members.clone());
        world.start("client", "client", move |env| client(env, all, loss, shared));
        let lost: Vec<&Member> = members.iter().filter(|m| m.zone == LOST).collect();
        let act = async |act: usize| {
            script.act.send_replace(act);
            let mut done = script.done.subscribe();
            let done = done.wait_for(|done| *done >= act);
            tokio::time::timeout(ACT_TIMEOUT, done)
                .await
                .expect("the act ends in time")
                .expect("the script exists");
        };
        act(1).await;
        let mut partitions = Vec::new();
        match loss {
            Loss::Partition => {
                for other in ["b", "c"] {
                    partitions
                        .push(world.partition(Side::Zone(LOST.into()), Side::Zone(other.into())));
                }
            }
            Loss::PowerLoss => lost.iter().for_each(|member| world.power_off(&member.name)),
        }
        act(2).await;
        match loss {
            Loss::Partition => partitions.into_iter().for_each(|partition| world.end(partition)),
            Loss::PowerLoss => {
                for member in lost {
                    world.power_on(&member.name);
                    start(member);
                }
            }
        }
        act(3).await;
        act(4).await;
        script.history.lock().clone()
    };
    let report = harness_sim::run(world, direct);
    assert!(report.faults.iter().all(|fault| fault.effects > 0), "{:?}", report.faults);
    report.result
}

fn on_classic(seed: u64, loss: Loss) -> Vec<String> {
    let mut sim = Sim::new(Settings::new(seed));
    let members = members(ZONES, |name| sim.ip(name));
    for member in &members {
        let config = config(member, &members);
        sim.start(&member.name, &member.zone, "etcd", move |env| run_member(env, config.clone()));
    }
    let script = Script::new();
    let (shared, all) = (script.clone(), members.clone());
    sim.start("client", "client", "client", move |env| {
        client(env, all.clone(), loss, shared.clone())
    });
    let act = |sim: &mut Sim, act: usize| {
        script.act.send_replace(act);
        assert_eq!(sim.run_until(ACT_TIMEOUT, || script.is_done(act)), Ok(true), "act {act}");
    };
    act(&mut sim, 1);
    match loss {
        Loss::Partition => ["b", "c"].iter().for_each(|other| sim.hold(LOST, other)),
        Loss::PowerLoss => ["a1", "a2"].iter().for_each(|member| sim.crash(member)),
    }
    act(&mut sim, 2);
    match loss {
        Loss::Partition => ["b", "c"].iter().for_each(|other| sim.release(LOST, other)),
        Loss::PowerLoss => ["a1", "a2"].iter().for_each(|member| sim.bounce(member)),
    }
    act(&mut sim, 3);
    act(&mut sim, 4);
    script.history.lock().clone()
}

/// Checks that the history contains every acknowledged write and the contents of every member.
fn assert_complete(history: &[String]) {
    let acknowledged = history.iter().filter(|line| line.contains("acknowledged"));
    for (n, line) in acknowledged.enumerate() {
        let (act, nth, revision) = (n / WRITES + 1, n % WRITES, n + 2);
        assert_eq!(line, &format!("act{act}-{nth} acknowledged at revision {revision}"));
    }
    assert_eq!(history.iter().filter(|line| line.contains(" has [")).count(), ZONES.len());
}

#[test]
#[ignore = "slow"]
fn etcd_has_the_same_history_on_both_engines_after_a_partition() {
    for seed in [1, 2] {
        let ours = on_harness_sim(seed, Loss::Partition);
        assert_complete(&ours);
        let isolated = ours.iter().filter(|line| line.starts_with("isolated a1"));
        assert_eq!(
            isolated.collect::<Vec<_>>(),
            [
                "isolated a1, linearizable read: Err(\"no answer\")",
                "isolated a1, serializable read: Ok(10)",
            ]
        );
        assert_eq!(ours, on_classic(seed, Loss::Partition), "seed {seed}");
    }
}

#[test]
fn etcd_has_the_same_history_on_both_engines_after_a_power_loss() {
    for seed in [1, 2] {
        let ours = on_harness_sim(seed, Loss::PowerLoss);
        assert_complete(&ours);
        assert_eq!(ours, on_classic(seed, Loss::PowerLoss), "seed {seed}");
    }
}
