//! Repeatability, and the end of the real processes.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::process::Stdio;
use std::time::Duration;

use anatomy_cluster::{Chaos, Program, Result, Sim, sim};
use tokio::time::sleep;

use crate::{REDIS, assert_contains, ledger, postgres, redis, rerun, secs, shell};

/// Returns a hash of the programs' output. The digest has their packets.
async fn all_three_under_chaos(sim: Sim) -> Result<u64> {
    sim.program("db", postgres::server());
    sim.program("cache", redis::server("everysec"));
    sim.program("ledger", ledger::ledger());
    for host in ["db", "cache", "ledger"] {
        sim.restart_on_error(host);
        sim.chaos(host, Chaos::ANY);
    }
    while sim.elapsed() < secs(30) {
        // tokio-postgres numbers prepared statements with a static, so they differ between runs of one process.
        let query = "insert into orders (item) values (random() || ' ' || gen_random_uuid())
                     returning item, now(), pg_backend_pid()";
        let insert = async { Ok(postgres::connect().await?.simple_query(query).await?) };
        let _: (Result<Result<_>, _>, _, _, _) = tokio::join!(
            tokio::time::timeout(secs(2), insert),
            redis::connect("cache"),
            ledger::get("/transfer"),
            ledger::get("/transfer"),
        );
        sleep(secs(3)).await;
    }
    let mut hasher = DefaultHasher::new();
    crate::output(sim).hash(&mut hasher);
    Ok(hasher.finish())
}

fn fingerprint(seed: u64) -> String {
    let run = sim().seed(seed).run(all_three_under_chaos);
    assert_eq!(run.warnings(), [""; 0]);
    format!("seed {seed}: {} {:x}", run.digest, run.value)
}

#[test]
#[ignore = "slow"]
fn seed_repeats_in_another_process_with_an_empty_cache() {
    require!(postgres::installed(), REDIS);
    if let Ok(seed) = std::env::var("CHILD") {
        return println!("\n{}", fingerprint(seed.parse().unwrap()));
    }
    let [first, other, again] = [1, 2, 1].map(fingerprint);
    assert_eq!(first, again);
    assert_ne!(first[7..], other[7..]);
    let cache = tempfile::tempdir().unwrap();
    let mut child = rerun("processes::seed_repeats_in_another_process_with_an_empty_cache", "1");
    let output = child.env("ANATOMY_DISKS", cache.path()).output().unwrap();
    let output = String::from_utf8_lossy(&output.stdout);
    assert!(output.contains(&first), "{first} is not in {output}");
}

#[test]
#[ignore = "slow"]
fn parallel_runs_equal_single_ones() {
    require!(postgres::installed(), REDIS);
    let runs = sim().sweep(1..=2, all_three_under_chaos);
    assert!(fingerprint(2).contains(&runs[1].digest.to_string()));
}

#[test]
fn sweep_rejects_the_static_counter_of_tokio_postgres() {
    require!(postgres::installed());
    let sweep = sim().try_sweep([0], async |sim| {
        sim.program("db", postgres::server()).await;
        postgres::order(None).await
    });
    assert_contains(sweep.unwrap_err().message, "such as tokio-postgres; use `search`");
}

/// Counts the processes that have this text in their command line.
fn count_marked(mark: &str) -> usize {
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let texts = processes.filter_map(|it| std::fs::read(it.path().join("cmdline")).ok());
    texts.filter(|it| String::from_utf8_lossy(it).contains(mark)).count()
}

/// Waits until that many processes have the mark.
pub fn reaches(mark: &str, count: usize) -> bool {
    (0..12_000).any(|_| {
        count_marked(mark) == count || {
            std::thread::sleep(Duration::from_millis(10));
            false
        }
    })
}

/// A shell, and two children that have detached from it.
fn marked_tree(mark: &str) -> Program {
    let script = "for i in 1 2; do setsid sh -c 'sleep 9999; :' $0 & done; wait";
    Program::new("sh").args(["-c", script, mark])
}

#[test]
fn no_process_outlives_a_kill_or_a_run() {
    require!();
    let mark = format!("mark-of-run-{}", std::process::id());
    let failure = sim().try_run(async |sim| {
        sim.program("tree", marked_tree(&mark));
        sleep(secs(1)).await;
        assert_eq!(count_marked(&mark), 3);
        sim.kill("tree");
        sleep(Duration::from_millis(1)).await;
        assert_eq!(count_marked(&mark), 0);
        sim.restart("tree");
        sleep(secs(1)).await;
        Err::<(), _>(format!("{} run", count_marked(&mark)).into())
    });
    assert!(failure.unwrap_err().message.contains("3 run"));
    assert_eq!(count_marked(&mark), 0);
}

#[test]
fn no_process_outlives_a_killed_search() {
    require!();
    if let Ok(mark) = std::env::var("CHILD") {
        sim().time_limit(secs(1 << 24)).search(async |sim| {
            sim.program("tree", marked_tree(&mark));
            sim.program("busy", shell("while sleep 0.01; do :; done"));
            sleep(secs(9000)).await;
            Ok(())
        });
    }
    let mark = format!("mark-of-search-{}", std::process::id());
    let mut child = rerun("processes::no_process_outlives_a_killed_search", &mark);
    let directory = tempfile::tempdir().unwrap();
    let mut child = child.env("TMPDIR", directory.path()).stdout(Stdio::null()).spawn().unwrap();
    let has_started = reaches(&mark, 3);
    child.kill().and_then(|()| child.wait()).unwrap();
    assert!(has_started && reaches(&mark, 0));
}

#[test]
fn faults_can_follow_each_other_in_one_instant() {
    require!();
    for simulates_os in [true, false] {
        sim().simulate_os(simulates_os).run(async |sim| {
            let count = "echo >> starts; sync; echo $(wc -l < starts) starts; sleep 9999";
            sim.program("a", shell(count));
            sim.power_off("a");
            sim.power_on("a");
            for _ in 0..3 {
                sleep(secs(1)).await;
                sim.pause("a");
                sim.restart("a");
                sim.restart("a");
            }
            sleep(secs(1)).await;
            assert_eq!(sim.events().last().unwrap().message, "4 starts");
            Ok(())
        });
    }
}

#[test]
fn program_without_a_handler_ends_at_once_and_one_with_a_handler_gets_its_grace() {
    require!();
    sim().run(async |sim| {
        sim.program("plain", Program::new("sleep").arg("9999"));
        sim.program("careful", shell("trap 'sleep 3; exit 143' TERM; sleep 9999 & wait"));
        sleep(secs(1)).await;
        for (host, seconds) in [("plain", 0), ("careful", 3)] {
            let start = sim.elapsed();
            sim.terminate(host, secs(30)).await;
            assert_eq!((sim.elapsed() - start).as_secs(), seconds, "{host}");
        }
        Ok(())
    });
}

#[test]
fn program_gets_its_own_variables_and_none_of_the_tests() {
    require!();
    let mut command = std::process::Command::new("sh");
    command.args(["-c", "echo $A $B $HOSTNAME $HOME $(id -un) $PWD ${CARGO_PKG_NAME-unset}"]);
    command.env("A", "own").env("B", "own").current_dir("/usr");
    let program = Program::from(command);
    let run = sim().run(async |sim| {
        sim.set_var("box", "B", "assigned");
        let program = program.clone();
        sim.client("box", async move |env| program.output(&env).await).await
    });
    assert_eq!(run.value, "own assigned box /data nobody /usr unset\n");
}

#[test]
fn program_in_a_zone_loses_power_with_it() {
    require!();
    sim().run(async |sim| {
        sim.program_in("a", "ledger", ledger::ledger()).await;
        sim.power_off(anatomy_cluster::zone("a"));
        assert!(ledger::get("/balances").await.is_err());
        Ok(())
    });
}
