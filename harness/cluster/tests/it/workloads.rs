//! Generated inputs, concurrent clients, and the checks of their history.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use anatomy_cluster::{Chaos, Error, Failure, Result, Sim, sim};
use proptest::collection::{hash_set, vec};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::{is_child, millis, rerun, secs};

#[derive(Clone, Debug, PartialEq)]
enum Op {
    Add(u8),
    Read,
}

fn step(sum: &mut u32, op: &Op) -> u32 {
    let Op::Add(amount) = op else { return *sum };
    *sum += u32::from(*amount);
    0
}

fn operations() -> impl Strategy<Value = Vec<Op>> {
    vec(prop_oneof![(1..100_u8).prop_map(Op::Add), Just(Op::Read)], 1..10)
}

/// Its sum survives every fault. The amount 0 reads it.
fn start_counter(sim: Sim) {
    let sum = Rc::new(Cell::new(0_u32));
    sim.host("counter", async move |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let mut stream = listener.accept().await?.0;
            if let Ok(Ok(amount)) = timeout(secs(1), stream.read_u8()).await {
                sum.set(sum.get() + u32::from(amount));
                _ = stream.write_u32(if amount == 0 { sum.get() } else { 0 }).await;
            }
        }
    });
}

async fn send(op: &Op) -> Result<u32> {
    let exchange = async {
        let mut stream = TcpStream::connect("counter:80").await.map_err(Error::no_effect)?;
        stream.write_u8(if let Op::Add(amount) = op { *amount } else { 0 }).await?;
        Ok(stream.read_u32().await?)
    };
    timeout(secs(5), exchange).await?
}

/// The client repeats an addition of at least `repeated_from`, which is wrong if the first one has arrived.
async fn counter(sim: Sim, strategy: impl Strategy<Value = Vec<Op>>, repeated_from: u8) -> Result {
    start_counter(sim);
    sleep(millis(1)).await;
    sim.chaos("counter", &[Chaos::LostReply, Chaos::Pause]);
    let call = async |op: &Op| match (send(op).await, op) {
        (Err(_), Op::Add(amount)) if *amount >= repeated_from => {
            send(op).await.map_err(|error| error.message().into())
        }
        (result, _) => result,
    };
    let history = sim.workload(2, sim.input("operations", strategy), call).await;
    sim.heal();
    history.read(Op::Read).await?;
    history.check(0, step)
}

fn first_lines(failure: &Failure) -> String {
    let text = failure.to_string();
    let text = text.split_once("\nfaults and notes").unwrap().0;
    text.lines().map(|line| line.split(" (harness/").next().unwrap().to_owned() + "\n").collect()
}

#[test]
fn search_shrinks_the_input_and_the_faults_and_its_pin_replays_them() {
    let test = async |sim| counter(sim, operations(), 60).await;
    let failure = sim().try_search(test).unwrap_err();
    insta::assert_snapshot!(first_lines(&failure), @r"
    the test returned an error: no order of these calls explains their replies
        0.001s client 1  |-|        Add(60) -> 0
        0.508s client 1      |-|  * Read -> 120
    the model replies 60 to the call with the *

    minimal schedule (1 fault, found in run 16):
      lose the replies of counter after its 1st read from test, for 500ms

    input operations: [Add(60)]
    ");

    let pinned = sim().schedule(&failure.schedule().to_string());
    assert_eq!(pinned.try_run(test).unwrap_err().message, failure.message);
    pinned.search(async |sim| counter(sim, operations(), u8::MAX).await);

    let changed = async |sim| counter(sim, vec((1..9_u8).prop_map(Op::Add), 1..10), 60).await;
    let message = pinned.try_search(changed).unwrap_err().message;
    assert!(message.contains("no longer produces the pinned value"), "{message}");
    let message = pinned.try_run(async |_| Ok(())).unwrap_err().message;
    assert!(message.contains("did not draw the pinned input \"operations\""), "{message}");
}

#[test]
fn passing_search_says_what_its_calls_have_met() {
    let search = sim().budget(200).search(async |sim| counter(sim, operations(), u8::MAX).await);
    insta::assert_snapshot!(search, @r"
    no failure in 200 runs
      different inputs: 28; also with faults: 18
      covered requests: 25 of 32
      not tried; raise `budget` or ANATOMY_SCHEDULES, or aim with `only_at`:
        counter: %
        counter: +
        counter: J
        counter: X
        counter: _
        and 2 more
      reads, writes and syncs in the baseline: 16; distinct moments for a fault: 14
      single faults: 113 of 824; pairs: 32 of 1722; triples: 6 of 8; random schedules: 7
      without faults, but with split reads and in other orders: 3; across midnight and other dates: 11 of 12
      calls: 1229; overlapping a fault: 502; succeeded: 814; without effect: 0; unknown: 415
      could not read: test -> counter (an unknown protocol)
    ");
}

#[test]
fn inputs_shrink_without_chaos_also_if_the_first_one_fails() {
    for limit in [3, 900] {
        let test = async |sim: Sim| {
            let length = sim.input("length", 1..9_usize);
            let numbers = sim.input("the numbers", hash_set(0..1000_u32, length));
            assert!(numbers.iter().all(|number| *number < limit), "too large");
            Ok(())
        };
        let failure = sim().try_search(test).unwrap_err();
        let pinned = sim().schedule(&failure.schedule().to_string());
        assert_eq!(pinned.try_run(test).unwrap_err().message, failure.message);
        assert!(failure.to_string().contains(&format!("{limit}")), "{failure}");
        assert!(failure.message.contains("too large"), "{failure}");
    }
    let search = sim().budget(40).search(async |sim| Ok(sim.input("flag", any::<bool>())));
    assert!(search.runs == 40 && search.to_string().contains("different inputs: 2;"), "{search}");
}

#[test]
fn input_depends_only_on_the_seed_and_its_name() {
    let draw = |names: &'static [&str]| {
        let test = async |sim: Sim| {
            Ok(Vec::from_iter(names.iter().map(|it| sim.input(it, any::<u64>()))).pop())
        };
        Vec::from_iter(sim().sweep(0..2, test).into_iter().map(|run| run.value))
    };
    assert_eq!(draw(&["a"]), draw(&["b", "a"]));
    assert!(draw(&["a"])[0] != draw(&["a"])[1] && draw(&["a"]) != draw(&["b"]));
    for (names, cause) in [(["a", "a"], "twice"), (["a", "it's; b"], "a pin cannot name")] {
        let failure =
            sim().try_run(async |sim| Ok(names.map(|it| sim.input(it, 0..9)))).unwrap_err();
        assert!(failure.message.contains(cause), "{failure}");
    }
}

#[test]
fn unknown_call_may_take_effect_late_but_a_failed_one_never() {
    for (error, is_accepted) in [(Error::from("timeout"), true), (Error::no_effect("409"), false)] {
        let result = sim().try_run(async |sim| {
            let sums = RefCell::new([0, 7].into_iter());
            let call = async |op: &Op| match op {
                Op::Add(_) => Err(error.clone()),
                Op::Read => Ok(sums.borrow_mut().next().unwrap()),
            };
            sim.workload(1, [Op::Add(7), Op::Read, Op::Read], call).await.check(0, step)
        });
        assert_eq!(result.is_ok(), is_accepted, "{result:?}");
    }
}

#[test]
fn chart_shows_the_clients_over_time_without_needless_reads() {
    let failure = sim().try_run(async |sim| {
        let sum = Cell::new(0);
        let call = async |op: &Op| {
            let mut copy = sum.get();
            let reply = step(&mut copy, op);
            sleep(millis(10)).await;
            match op {
                Op::Add(9) => return Err("timeout".into()),
                Op::Add(_) => sum.set(copy),
                Op::Read => {}
            }
            Ok(reply)
        };
        let operations = [Op::Read, Op::Read, Op::Add(1), Op::Add(2), Op::Add(9)];
        let history = sim.workload(2, operations, call).await;
        history.read(Op::Read).await?;
        history.check(0, step)
    });
    insta::assert_snapshot!(first_lines(&failure.unwrap_err()), @r"
    the test returned an error: no order of these calls explains their replies
        0.010s client 1  |---|            Add(1) -> 0
        0.010s client 2    |-----|        Add(2) -> 0
        0.020s client 1        |------>   Add(9) -> unknown (timeout)
        0.030s client 1            |-|  * Read -> 2
    the model replies 3 or 12 to the call with the *
    ");
}

#[test]
fn items_must_be_stored_once_if_acknowledged_and_at_most_once_if_unknown() {
    for (found, expected) in [
        ("aab", ""),
        ("baau", ""),
        ("ab", "an acknowledged item is lost ['a']: found 1, acknowledged 2, unknown 0"),
        ("aabb", "an item is duplicated ['b']: found 2, acknowledged 1, unknown 0"),
        ("aabuu", "an item is duplicated ['u']: found 2, acknowledged 0, unknown 1"),
        ("aabf", "although no call can have added it ['f']"),
        ("aabx", "although no call can have added it ['x']"),
    ] {
        let result = sim().try_run(async |sim| {
            let call = async |item: &char| match item {
                'u' => Err("timeout".into()),
                'f' => Err(Error::no_effect("rejected")),
                _ => Ok(()),
            };
            let history = sim.workload(2, "abufa-".chars(), call).await;
            history.check_exactly_once(found.chars(), |item| Some(*item).filter(|it| *it != '-'))
        });
        let message = result.err().map_or_default(|failure| failure.message);
        assert!(
            message.contains(expected) && message.is_empty() == expected.is_empty(),
            "{message}"
        );
    }
}

#[test]
fn workload_without_a_successful_call_is_inconclusive() {
    let test = async |sim: Sim| {
        start_counter(sim);
        sim.chaos("counter", &[Chaos::Kill]);
        sleep(secs(20)).await;
        sim.workload(2, [Op::Read], async |_| Err("wrong port".into())).await.check(0, step)
    };
    let sim = sim().budget(9);
    for failure in [
        sim.try_run(test).unwrap_err(),
        sim.try_sweep(0..3, test).unwrap_err(),
        sim.try_search(test).unwrap_err(),
        sim.clone().schedule("no faults").try_run(test).unwrap_err(),
        sim.clone().schedule("no faults").try_search(test).unwrap_err(),
    ] {
        assert!(failure.message.starts_with("inconclusive: none of the"), "{failure}");
        assert!(failure.to_string().contains("Read -> unknown (wrong port)"), "{failure}");
    }
}

#[test]
fn working_calls_do_not_hide_a_broken_workload_or_operation() {
    let only_reads = async |op: &Op| if *op == Op::Read { Ok(0) } else { Err("404".into()) };
    let verdict = |workloads: [Vec<Op>; 2], is_rejected: bool| {
        let call = async |op: &Op| match only_reads(op).await {
            Err(error) if is_rejected => Err(Error::no_effect(error)),
            result => result,
        };
        let run = sim().try_run(async |sim| {
            sim.workload(1, workloads[0].clone(), &call).await.check(0, step)?;
            sim.workload(1, workloads[1].clone(), &call).await.check(0, step)
        });
        run.map_or_else(|failure| failure.message, |_| "passes".to_owned())
    };
    let mixed = |adds| Vec::from_iter(std::iter::repeat_n(Op::Add(1), adds).chain([Op::Read]));
    for (second, is_rejected, expected) in [
        (vec![Op::Add(1)], false, "none of the 1 calls of the workload at harness/"),
        (Vec::new(), false, "has no operations"),
        (mixed(11), false, "all 11 `Add` calls"),
        (mixed(11), true, "passes"),
        (mixed(3), false, "passes"),
    ] {
        let found = verdict([vec![Op::Read], second], is_rejected);
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
#[ignore = "slow"]
fn check_that_exceeds_its_budget_is_inconclusive() {
    let failure = sim().try_run(async |sim| {
        let call = async |op: &Op| if *op == Op::Read { Ok(1) } else { Err("timeout".into()) };
        let operations = (1..60).map(|half| Op::Add(2 * half)).chain([Op::Read]);
        sim.workload(3, operations, call).await.check(0, step)
    });
    let message = failure.unwrap_err().message;
    assert!(
        message.starts_with("inconclusive: the check found no order for 60 calls"),
        "{message}"
    );
}

async fn conditions(sim: Sim, limit: u64) -> Result {
    start_counter(sim);
    sleep(millis(1)).await;
    sim.chaos("counter", &[Chaos::Pause]);
    _ = send(&Op::Read).await;
    sim.sometimes("slow", sim.elapsed() > secs(limit));
    Ok(())
}

#[test]
fn search_and_sweep_fail_if_no_run_meets_a_condition() {
    let (possible, impossible) =
        (async |sim| conditions(sim, 1).await, async |sim| conditions(sim, 9).await);
    let sim = sim().budget(20);
    assert!(sim.search(possible).to_string().contains("runs that met `slow`: "));
    sim.sweep(0..20, possible);
    for failure in [sim.try_search(impossible).err(), sim.try_sweep(0..20, impossible).err()] {
        assert!(failure.unwrap().message.starts_with("no run met `slow`"));
    }
    sim.run(impossible);
    sim.schedule("no faults").search(impossible);
}

#[test]
fn shard_says_what_it_covered_and_only_reports_a_condition() {
    if is_child() {
        sim().budget(40).search(async |sim| conditions(sim, 9).await);
        return;
    }
    let output = |shard| {
        let mut child = rerun("workloads::shard_says_what_it_covered_and_only_reports_a_condition");
        let output = child.env("ANATOMY_SHARD", shard).output().unwrap();
        (
            output.status.success(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    };
    let (has_passed, text) = output("1/4");
    assert!(has_passed && text.contains("shard 1/4;") && text.contains("met `slow`: 0"), "{text}");
    assert!(output("999/1000").0, "a shard can be left without a fault");
    for wrong in ["4/4", "1", "a/b"] {
        let (has_passed, text) = output(wrong);
        assert!(!has_passed && text.contains("expected I/N with I from 0 to N-1"), "{text}");
    }
}

/// One of 20 inputs has a request that is repeated wrongly. Nothing else tells it from the others.
#[test]
fn rare_condition_decides_which_input_gets_the_faults() {
    let search = |has_condition: bool| {
        sim().budget(150).try_search(async |sim| {
            let noise = sim.input("noise", 0..1000_u32);
            let is_rare = noise % 20 == 7;
            if has_condition {
                sim.sometimes("rare", is_rare);
            }
            counter(sim, Just(vec![Op::Add(1)]), if is_rare { 0 } else { u8::MAX }).await
        })
    };
    let run = |result: Result<_, Failure>| {
        let report = result.err()?.to_string();
        report.split_once("found in run ")?.1.split_once(')')?.0.parse::<u32>().ok()
    };
    // The inputs and the variations take 27 runs. Later, a random schedule can draw the rare input.
    assert!(run(search(true)).unwrap() < 35 && run(search(false)).is_none_or(|run| run > 35));
}
