//! Tables and cut sets over the levels of factors.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use anatomy_cluster::{Chaos, CutSets, Etcd, Result, Sim, Study, sim};
use tokio::time::sleep;

use crate::{is_child, ping, rerun, secs, server};

/// Fails if fewer than `quorum` of three hosts answer.
async fn replicas(sim: Sim) -> Result {
    let hosts = ["db-1", "db-2", "db-3"];
    hosts.iter().for_each(|host| sim.host(host, server));
    sim.chaos(hosts, &[Chaos::Kill]);
    sleep(secs(2)).await;
    let mut answers = 0;
    for host in hosts {
        answers += usize::from(ping(&sim.env(), host).await.is_ok());
    }
    if answers < sim.level("quorum") { Err("no quorum".into()) } else { Ok(()) }
}

/// Replays each set and each control.
#[track_caller]
fn check(study: &Study, sets: &CutSets, test: impl AsyncFn(Sim) -> Result + Sync + Copy) {
    for set in &sets.sets {
        let failure = study.replay(&set.schedule.to_string(), test).unwrap_err();
        assert_eq!(failure.message, set.message);
        assert!(set.controls.len() >= set.members.len(), "{set:#}");
        for control in &set.controls {
            study.replay(&control.schedule.to_string(), test).unwrap();
        }
    }
}

#[test]
fn sets_that_differ_only_in_their_hosts_are_folded() {
    let study = sim().budget(60).study().parameter("quorum", [0_usize, 2, 3]);
    let sets = study.cut_sets(replicas);
    insta::assert_snapshot!(sets, @r"
    {quorum=3, kill any 1 of db-1, db-2, db-3}
    {quorum=2, kill any 2 of db-1, db-2, db-3}
    no other set has failed in a sample of the schedules with up to 2 faults
    ");
    check(&study, &sets, replicas);
}

#[test]
fn hosts_that_only_seem_equivalent_are_not_folded() {
    let test = async |sim: Sim| {
        let hosts = ["db-1", "db-2", "db-3"];
        hosts.iter().for_each(|host| sim.host(host, server));
        sim.chaos(hosts, &[Chaos::Kill]);
        sleep(secs(2)).await;
        let mut is_up = Vec::new();
        for host in hosts {
            is_up.push(ping(&sim.env(), host).await.is_ok());
        }
        if is_up[0] || is_up[1] && is_up[2] { Ok(()) } else { Err("down".into()) }
    };
    let study = sim().budget(80).study();
    let sets = study.cut_sets(test);
    check(&study, &sets, test);
    insta::assert_snapshot!(sets, @r"
    {kill db-1, kill db-2}
    {kill db-1, kill db-3}
    no other set has failed in a sample of the schedules with up to 2 faults
    ");
}

/// A restart loses the cache, which matters only after one of two operations, and only without a fallback.
async fn cache(sim: Sim) -> Result {
    sim.host("cache", server);
    sim.chaos("cache", &[Chaos::Kill]);
    let done = std::rc::Rc::new(std::cell::RefCell::new(Vec::new()));
    let operations = ["drop-table", "rename-table", "rotate-logs", "warm-up"].map(|name| {
        let done = done.clone();
        sim.meanwhile(name, async move || {
            done.borrow_mut().push(name);
            Ok(())
        })
    });
    sleep(secs(1)).await;
    sim.heal();
    for operation in operations {
        operation.await;
    }
    sleep(secs(1)).await;
    let has_restarted = ping(&sim.env(), "cache").await? > 0;
    let done = done.borrow();
    assert!(done.contains(&"warm-up"), "the test itself needs this one");
    let has_table = !done.iter().any(|name| name.ends_with("-table"));
    if has_restarted && !has_table && !sim.level::<bool>("fallback") {
        Err("lost".into())
    } else {
        Ok(())
    }
}

#[test]
fn operations_and_levels_are_members_only_if_they_are_needed() {
    let study = sim().budget(30).study().parameter("fallback", [false, true]);
    let study = study.parameter("colour", ["red; or \"blue\"", "green"]);
    let sets = study.cut_sets(cache);
    insta::assert_snapshot!(sets, @r"
    {fallback=false, drop-table, kill cache}
    {fallback=false, rename-table, kill cache}
    no other set has failed in a sample of the schedules with single faults
    ");
    check(&study, &sets, cache);
}

#[test]
fn operations_that_fail_without_a_fault_hide_no_other_set() {
    let test = async |sim: Sim| {
        sim.host("db", server);
        sim.chaos("db", &[Chaos::Kill]);
        let done = std::rc::Rc::new(std::cell::Cell::new(0));
        for (name, bit) in [("one", 1), ("two", 2), ("three", 4)] {
            let done = done.clone();
            sim.meanwhile(name, async move || {
                done.update(|it| it | bit);
                Ok(())
            });
        }
        sleep(secs(1)).await;
        sim.heal();
        sleep(secs(1)).await;
        let has_restarted = ping(&sim.env(), "db").await? > 0;
        if done.get() & 3 == 3 || done.get() >= 4 && has_restarted {
            Err("broken".into())
        } else {
            Ok(())
        }
    };
    let study = sim().budget(20).study();
    let sets = study.cut_sets(test);
    assert_eq!(
        Vec::from_iter(sets.sets.iter().map(ToString::to_string)),
        ["{one, two}", "{three, kill db}"]
    );
    check(&study, &sets, test);
}

#[test]
fn mistakes_in_a_test_are_no_failures_and_missing_numbers_are_counted() {
    let study = sim().study().parameter("load", [1_u32]);
    let remarks = |table: anatomy_cluster::Table| {
        assert_eq!(table.rows[0].failures.runs, 0);
        table.remarks.concat()
    };
    assert!(
        remarks(study.sweep(0..2, async |sim| Ok(sim.level::<u8>("load")))).contains("type u8")
    );
    assert!(remarks(study.sweep(0..2, async |_| Ok(u128::MAX))).contains("no JSON"));
    let sets = study.cut_sets(async |sim| Ok(sim.level::<u32>("laod")));
    assert!(sets.sets.is_empty() && sets.remarks()[0].contains("unknown factor"), "{sets}");
    let table = study.sweep(0..3, async |sim| Ok(1.0 / (sim.seed() / 2) as f64));
    assert!(table.to_string().contains("1 in only 1 of 3 runs"), "{table}");
}

#[test]
fn level_that_fails_without_a_fault_is_a_set_of_its_own() {
    let study = sim().budget(10).study().parameter("quorum", [0_usize, 4, 5]);
    assert_eq!(study.cut_sets(replicas).sets[0].to_string(), "{quorum=4 or 5}");
}

#[test]
fn study_without_an_effective_fault_says_so() {
    let idle = async |sim: Sim| {
        sim.host("a", server);
        sim.chaos("a", &[Chaos::DuplicateDatagrams]);
        sleep(secs(1)).await;
        Ok(())
    };
    let study = sim().budget(10).study();
    assert!(study.cut_sets(idle).remarks()[0].contains("injected no fault"));
    assert_eq!(study.sweep(0..3, idle).remarks, ["no fault of `chaos` had an effect"]);
}

#[test]
fn table_counts_failures_and_summarises_the_numbers_of_the_other_runs() {
    let study = sim().study().parameter("limit", [0_u64, 3, 10]).parameter("name", ["a,b"]);
    let table = study.sweep(0..5, async |sim| {
        assert!(sim.seed() < sim.level("limit"), "too high");
        Ok(BTreeMap::from([("wait", secs(sim.seed()))]))
    });
    insta::assert_snapshot!(table, @r"
    limit  name  failures                      wait
    0      a,b   ≥ 56.5 % (5/5)                -
    3      a,b   40.0 % (2/5; 11.8 to 76.9 %)  1 (0 to 2)
    10     a,b   ≤ 43.5 % (0/5)                2 (0 to 4)
    ");
    let csv = table.to_csv();
    let lines = Vec::from_iter(csv.lines());
    assert_eq!(
        lines[0],
        "limit,name,runs,failures,rate,rate_low,rate_high,wait_median,wait_min,wait_max,wait_count"
    );
    assert!(
        lines[1].ends_with(",1,,,,") && lines[2].starts_with("3,\"a,b\",5,2,0.4,0.117"),
        "{csv}"
    );
    let json: serde_json::Value = serde_json::from_str(&table.to_json()).unwrap();
    assert_eq!(json["rows"][1]["first_failure"]["schedule"], "with limit=3; with name=a,b; seed 3");
    assert_eq!(json["rows"][2]["numbers"]["wait"]["max"], 4.0);
}

#[test]
fn table_has_the_same_runs_as_a_sweep_and_its_runs_share_no_statics() {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    let writes = async |sim: Sim| {
        sim.chaos("etcd", &[Chaos::Kill, Chaos::Pause]);
        _ = sim.etcd().put("key", "value").await;
        Ok((sim.elapsed(), HAS_RUN.swap(true, Ordering::Relaxed)))
    };
    let members = |sim: anatomy_cluster::Builder, count: &usize| sim.etcd(Etcd::members(*count));
    let table = sim().study().factor("members", [1], members).sweep(0..4, writes);
    let runs = sim().etcd(Etcd::members(1)).sweep(0..4, writes);
    let longest = runs.iter().map(|run| run.value.0).max().unwrap();
    assert_eq!(table.rows[0].number("0").unwrap().max, longest.as_secs_f64());
    assert_eq!(table.rows[0].number("1").unwrap().max, 0.0);
}

#[test]
fn variable_replays_one_run_of_a_study_and_shards_divide_its_seeds() {
    const TEST: &str = "studies::variable_replays_one_run_of_a_study_and_shards_divide_its_seeds";
    if is_child() {
        let table = sim().study().parameter("limit", [9_u64, 3]).sweep(0..5, async |sim| {
            if sim.seed() < sim.level("limit") { Ok(()) } else { Err("too high".into()) }
        });
        panic!("{table}");
    }
    for (variable, value, expected) in [
        ("ANATOMY_SCHEDULE", "with limit=3; seed 4", "too high"),
        ("ANATOMY_SCHEDULE", "with limit=9; seed 4", "has passed"),
        ("ANATOMY_SCHEDULE", "with limit=7", "the schedule has limit=7"),
        ("ANATOMY_SHARD", "1/2", "(1/2;"),
    ] {
        let output = rerun(TEST).env(variable, value).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn schedule_with_levels_needs_its_study() {
    let failure = sim().schedule("with quorum=2").try_run(async |_| Ok(())).unwrap_err();
    assert!(failure.message.contains("`replay`"), "{failure}");
    let failure = sim().schedule("skip deploy").try_run(async |_| Ok(())).unwrap_err();
    assert!(failure.message.contains("no operation \"deploy\""), "{failure}");
}

#[test]
#[ignore = "slow"]
fn any_two_of_three_etcd_members_stop_writes() {
    let etcd = sim().etcd(Etcd::members(3)).fault_durations(secs(30)..=secs(45)).budget(100);
    let sets = etcd.study().cut_sets(async |sim| {
        sim.chaos("etcd", &[Chaos::PowerLoss]);
        sleep(secs(1)).await;
        sim.etcd().put("key", "value").await
    });
    assert_eq!(sets.sets.len(), 1, "{sets}");
    assert_eq!(sets.sets[0].to_string(), "{power off etcd on any 2 of etcd-1, etcd-2, etcd-3}");
}
