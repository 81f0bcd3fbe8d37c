//! A search starts its runs from a snapshot, if that gives the same results as a cold start.

use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::time::Duration;

use anatomy_cluster::{Chaos, Program, Result, Search, Sim, sim};
use tokio::time::{sleep, timeout};

use crate::postgres::{connect, installed};
use crate::processes::reaches;
use crate::{assert_contains, ledger, rerun, secs, shell};

const PYTHON: &str = "python3";
const PATIENCE: Duration = Duration::from_secs(200);

/// Calls `test` in a process in which each warm run is repeated cold, and compared.
pub fn verify(test: impl FnOnce()) {
    if std::env::var("CHILD").is_ok() {
        return test();
    }
    let mut child = rerun(std::thread::current().name().unwrap(), "");
    let output = child.env("ANATOMY_WARM", "verify").env("ANATOMY_JOBS", "2").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_contains(String::from_utf8_lossy(&output.stdout), "1 passed");
}

#[track_caller]
pub fn assert_warm(search: &Search, runs_min: usize) {
    let summary = search.to_string();
    let count = summary.lines().find_map(|line| line.strip_prefix("  warm starts: "));
    let is_verified = std::env::var("ANATOMY_WARM").is_ok_and(|setting| setting == "verify");
    let suffix = if is_verified { ", each equal to its cold run" } else { "" };
    let count = count.and_then(|count| count.strip_suffix(suffix));
    assert!(count.is_some_and(|count| count.parse::<usize>().unwrap() >= runs_min), "{summary}");
}

fn python(script: &str) -> Program {
    Program::new(PYTHON).file("server.py", include_str!("server.py")).args(["-S", "-c", script])
}

/// Adds the response to the notes, which a warm and a cold run have to share.
async fn note_response(sim: Sim, path: &str) -> Result {
    let get = async || timeout(secs(60), sim.get(&format!("http://app{path}"))).await?;
    sim.note(path, sim.eventually(PATIENCE, get).await?.body());
    Ok(())
}

#[test]
fn copy_has_the_kernel_state_of_its_original() {
    require!(PYTHON);
    verify(|| {
        let search = sim().budget(10).search(async |sim| {
            sim.program("app", python(include_str!("kernel.py"))).await;
            sim.chaos("app", &[Chaos::Pause, Chaos::Kill]);
            note_response(sim, "/use/once").await?;
            note_response(sim, "/use/twice").await
        });
        assert_warm(&search, 6);
    });
}

#[test]
fn copy_of_a_grandchild_has_its_listeners_watches_and_children() {
    require!(PYTHON);
    verify(|| {
        let search = sim().budget(10).search(async |sim| {
            let program = shell("(\"$0\" -S family.py; echo $?); true").arg(which(PYTHON));
            let program = program.file("server.py", include_str!("server.py"));
            sim.program("app", program.file("family.py", include_str!("family.py"))).await;
            sim.chaos("app", &[Chaos::Pause, Chaos::Kill, Chaos::Terminate]);
            note_response(sim, "/use/once").await?;
            note_response(sim, "/use/twice").await
        });
        assert_warm(&search, 6);
    });
}

#[test]
fn program_starts_warm_after_a_daemon_or_a_removed_segment_and_in_its_project() {
    require!(PYTHON, "setsid", "ipcmk");
    let project = tempfile::tempdir().unwrap();
    std::fs::copy(which("sleep"), project.path().join("sleep")).unwrap();
    let serve = "import ctypes, sys; sys.path.append('/data'); from server import serve
c = ctypes.CDLL(None); c.shmat(c.shmget(0, 4096, 0o600), None, 0)
serve({'use': lambda _: open('new', 'a').write('x')})";
    verify(|| {
        for before in [
            "setsid sh -c 'sleep 1000 & sleep 1000 &'",
            "ipcmk -M 1; ipcmk -M 1; ipcrm -a",
            "./sleep 1000 & sleep 1",
        ] {
            let script = format!("{before}; exec {} -S -c \"$0\"", which(PYTHON).display());
            let program = Program::new("sh")
                .args(["-c", &script, serve])
                .file("server.py", include_str!("server.py"));
            let search = sim().budget(6).search(async |sim| {
                sim.program("app", program.clone().current_dir(project.path())).await;
                sim.chaos("app", &[Chaos::Pause]);
                note_response(sim, "/use/once").await
            });
            assert_warm(&search, 3);
        }
    });
}

#[test]
fn listener_in_a_directory_that_a_boot_removes_starts_warm() {
    require!(PYTHON);
    let script = "import os, select, socket, threading; from server import serve
os.makedirs('/tmp/own', exist_ok=True)
listener = socket.socket(socket.AF_UNIX); listener.bind('/tmp/own/socket'); listener.listen()
threading.Thread(target=select.select, args=([listener], [], [])).start()
serve({'use': lambda _: os.listdir('/tmp/own')})";
    verify(|| {
        let search = sim().budget(6).search(async |sim| {
            sim.program("app", python(script)).await;
            sim.chaos("app", &[Chaos::PowerLoss]);
            note_response(sim, "/use/once").await
        });
        assert_warm(&search, 3);
    });
}

fn which(name: &str) -> std::path::PathBuf {
    let path = std::env::var_os("PATH").unwrap();
    std::env::split_paths(&path).map(|it| it.join(name)).find(|it| it.exists()).unwrap()
}

#[test]
fn files_that_the_test_has_written_before_chaos_are_restored() {
    require!();
    verify(|| {
        let search = sim().budget(10).search(async |sim| {
            let (directory, mut single) = (tempfile::tempdir()?, tempfile::NamedTempFile::new()?);
            let paths =
                [directory.path(), &sim.dir("app"), &sim.dir("test")].map(|it| it.join("a"));
            paths.iter().try_for_each(|path| fs::write(path, "old"))?;
            single.write_all(b"old")?;
            sim.program("app", ledger::ledger()).await;
            sim.chaos("app", &[Chaos::Pause]);
            note_response(sim, "/balances").await?;
            single.write_all(b"new")?;
            assert_eq!(fs::read(single.path())?, b"oldnew");
            for path in paths {
                assert!(fs::read(&path)? == b"old" && !path.with_extension("new").exists());
                sim.note("age", path.metadata()?.modified()?.elapsed()?);
                fs::write(&path, "new")
                    .and_then(|()| fs::rename(&path, path.with_extension("new")))?;
            }
            Ok(())
        });
        assert_warm(&search, 6);
    });
}

#[test]
#[ignore = "slow"]
fn ordinary_servers_start_warm() {
    require!(installed(), "nginx", "npm", "gunicorn", "pytest");
    let nginx = "daemon off; pid pid; error_log stderr; worker_processes 2; events {}
        http { access_log off; client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp;
        uwsgi_temp_path /tmp; scgi_temp_path /tmp; server { listen 80; return 200 ok; } }";
    let node = "require('fs').watch('.', () => {}); require('http').createServer((_, it) => it.end('ok')).listen(80)";
    let package = r#"{"scripts": {"start": "node app.js; true"}}"#;
    let wsgi = "def app(_, start):\n    start('200 OK', [])\n    return [b'ok']";
    let suite = "from server import serve\ndef test_it():\n    serve({'use': print})";
    verify(|| {
        for program in [
            Program::new("nginx")
                .args(["-e", "stderr", "-p", "/data", "-c", "conf"])
                .file("conf", nginx),
            Program::new("npm")
                .args(["start", "--offline"])
                .file("package.json", package)
                .file("app.js", node),
            Program::new("gunicorn").args(["-b", ":80", "-w", "2", "app:app"]).file("app.py", wsgi),
            Program::new("pytest")
                .file("test_a.py", suite)
                .file("server.py", include_str!("server.py")),
        ] {
            let search = sim().budget(6).search(async |sim| {
                let postgres =
                    anatomy_cluster::Postgres::new().set("unix_socket_directories", "/tmp");
                sim.program("db", postgres).await;
                sim.program("app", program.clone()).await;
                sleep(secs(5)).await;
                sim.chaos("app", &[Chaos::Pause, Chaos::Terminate]);
                note_response(sim, "/use/it").await
            });
            assert_warm(&search, 3);
        }
    });
}

#[test]
#[ignore = "slow"]
fn no_change_of_a_file_reaches_the_next_run() {
    require!(PYTHON);
    verify(|| {
        // Without any fault point, all runs try other inputs.
        let search = sim().budget(40).search(async |sim| {
            sim.program("app", python(include_str!("files.py"))).await;
            note_response(sim, "/show/before").await?;
            sim.chaos("app", &[Chaos::DnsFailure]);
            let change = sim.input("change", 0..1400);
            note_response(sim, "/show/unchanged").await?;
            note_response(sim, &format!("/change/{change}")).await?;
            note_response(sim, "/show/changed").await?;
            sim.heal();
            sim.chaos("app", &[Chaos::ClockSkew]);
            sleep(secs(1)).await;
            Ok(())
        });
        assert_warm(&search, 10);
    });
}

#[test]
fn files_outside_the_disk_keep_their_times_over_a_restart() {
    require!(PYTHON);
    verify(|| {
        let search = sim().budget(4).search(async |sim| {
            let times = async || Ok(sim.get("http://app/show/all").await?.into_body());
            sim.program("app", python(include_str!("times.py"))).await;
            let before = times().await?;
            sim.chaos("app", &[Chaos::Pause]);
            note_response(sim, "/show/all").await?;
            sim.heal();
            sim.kill("app");
            // Its mounts take the device numbers that have become free.
            sim.program("other", shell("sleep 9999"));
            sleep(secs(2)).await;
            sim.restart("app");
            assert_eq!(sim.eventually(PATIENCE, times).await?, before);
            Ok(())
        });
        assert_warm(&search, 2);
    });
}

#[test]
#[ignore = "slow"]
fn postgres_and_an_open_connection_recover_as_in_a_cold_run() {
    require!(installed());
    verify(|| {
        let search = sim().budget(16).search(async |sim| {
            let postgres = anatomy_cluster::Postgres::new().sql("create table t (id serial)");
            sim.program("db", postgres).await;
            let client = connect().await?;
            client.batch_execute("begin; insert into t default values").await?;
            sim.chaos("db", &[Chaos::Kill, Chaos::PowerLoss, Chaos::FailingDisk]);
            let commit = timeout(secs(5), client.batch_execute("commit")).await;
            sim.heal();
            let count = async || Ok(connect().await?.execute("select from t", &[]).await?);
            let count = sim.eventually(PATIENCE, count).await?;
            assert!(count == 1 || !matches!(commit, Ok(Ok(()))));
            sim.note("rows", count);
            Ok(())
        });
        assert_warm(&search, 10);
    });
}

#[test]
fn most_random_schedules_are_warm_and_some_have_another_seed() {
    require!();
    verify(|| {
        // There are few single faults, so most of the budget goes to random schedules.
        let search = sim().budget(60).start_date("2027-06-01").search(async |sim| {
            sim.program("app", shell("sleep 999"));
            sleep(secs(1)).await;
            sim.chaos("app", &[Chaos::Pause]);
            sleep(secs(1)).await;
            sim.sometimes("another seed", sim.seed() != 0);
            Ok(())
        });
        assert_warm(&search, 45);
    });
}

#[test]
fn input_before_chaos_gets_its_own_snapshot() {
    require!();
    verify(|| {
        let search = sim().budget(12).search(async |sim| {
            let word = sim.input("word", 0..1_000_000);
            sim.program("app", ledger::ledger()).await;
            sim.note("word", word);
            sim.chaos("app", &[Chaos::Kill, Chaos::PowerLoss]);
            note_response(sim, "/transfer").await
        });
        assert_warm(&search, 5);
    });
}

#[test]
fn state_that_cannot_be_copied_makes_the_search_cold_and_says_why() {
    require!();
    let search = sim().budget(4).search(async |sim| {
        sim.program("app", shell("exec sleep 9999 3</proc/version"));
        sleep(secs(1)).await;
        sim.chaos("app", &[Chaos::Kill, Chaos::Pause]);
        sleep(secs(5)).await;
        Ok(())
    });
    assert_eq!(search.runs, 4);
    assert_contains(search, "no warm starts, because sleep on app has opened /proc/version");
}

/// A cold run is a child of the search's worker, and a warm one is a grandchild.
fn is_warm_run(worker: u32) -> bool {
    ![std::process::id(), std::os::unix::process::parent_id()].contains(&worker)
}

#[test]
fn difference_in_the_baseline_makes_the_search_cold() {
    require!();
    let worker = std::process::id();
    let search = sim().budget(4).search(async |sim| {
        sim.program("app", ledger::ledger()).await;
        sim.chaos("app", &[Chaos::Kill]);
        sim.note("warm", is_warm_run(worker));
        note_response(sim, "/balances").await
    });
    assert_contains(search, "no warm starts, because a warm run of the baseline differs");
}

#[test]
fn failure_or_crash_of_only_a_warm_run_is_not_reported() {
    require!();
    let worker = std::process::id();
    for (crashes, reason) in [(false, "differs from the cold one"), (true, "has crashed")] {
        let search = sim().budget(6).search(async |sim| {
            sim.program("app", ledger::ledger()).await;
            sim.chaos("app", &[Chaos::Kill]);
            let is_served =
                matches!(timeout(secs(1), sim.get("http://app/balances")).await, Ok(Ok(_)));
            if is_served || !is_warm_run(worker) {
                return Ok(());
            }
            if crashes { std::process::abort() } else { Err("only warm".into()) }
        });
        assert_eq!(search.runs, 6);
        assert_contains(search, reason);
    }
}

#[test]
fn no_snapshot_outlives_a_killed_search() {
    require!();
    if let Ok(mark) = std::env::var("CHILD") {
        let worker = std::process::id();
        sim().time_limit(secs(1 << 24)).search(async |sim| {
            sim.program("app", shell("sleep 9999; true").arg(&mark));
            sleep(secs(1)).await;
            sim.chaos("app", &[Chaos::Pause]);
            if is_warm_run(worker) {
                sim.program(
                    "busy",
                    shell("while sleep 0.01; do :; done").arg(format!("busy-{mark}")),
                );
                sleep(secs(9000)).await;
            }
            sleep(secs(1)).await;
            Ok(())
        });
    }
    let mark = format!("mark-of-snapshot-{}", std::process::id());
    let mut child = rerun("warm::no_snapshot_outlives_a_killed_search", &mark);
    let directory = tempfile::tempdir().unwrap();
    child.env("TMPDIR", directory.path()).env("ANATOMY_JOBS", "1").stdout(Stdio::null());
    let mut child = child.spawn().unwrap();
    let has_started = reaches(&format!("busy-{mark}"), 1);
    child.kill().and_then(|()| child.wait()).unwrap();
    assert!(has_started && reaches(&mark, 0));
}
