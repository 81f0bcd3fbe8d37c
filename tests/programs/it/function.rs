//! Functions of the test binary as real processes.

#![allow(unsafe_code, reason = "calls C functions")]

use std::process::ExitCode;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::{Duration, Instant};

use anatomy_cluster::{Chaos, Program, Result, Sim, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use crate::{assert_contains, secs};

/// Has a static, a thread, a loop on the clock and a signal handler. None of them works in `sim.host`.
#[tokio::main(worker_threads = 4)]
async fn counter() {
    static REQUESTS: AtomicU32 = AtomicU32::new(0);
    let start = Instant::now();
    while start.elapsed() < Duration::from_millis(1) {}
    let mut terminated = signal(SignalKind::terminate()).unwrap();
    let listener = TcpListener::bind("0.0.0.0:7").await.unwrap();
    loop {
        tokio::select! {
            Ok((mut socket, _)) = listener.accept() => {
                let number = std::thread::spawn(|| REQUESTS.fetch_add(1, SeqCst)).join().unwrap();
                _ = socket.write_u32(number).await;
            }
            _ = terminated.recv() => return println!("stopping"),
        }
    }
}

async fn next() -> Result<u32> {
    Ok(timeout(secs(1), async { TcpStream::connect("counter:7").await?.read_u32().await })
        .await??)
}

#[test]
fn restart_resets_statics_and_sigterm_arrives() {
    require!();
    let test = async |sim: Sim| {
        sim.program("counter", Program::function(counter)).await;
        let mut seen = vec![next().await?, next().await?];
        sim.restart("counter");
        seen.push(sim.eventually(secs(10), next).await?);
        sim.terminate("counter", secs(10)).await;
        assert!(sim.events().iter().any(|event| event.message.contains("stopping")));
        Ok(seen)
    };
    let (first, second) = (sim().run(test), sim().run(test));
    assert_eq!(first.value, [0, 1, 0]);
    assert_eq!(first.digest, second.digest);
}

/// Hands out numbers from a file, which it does not sync.
fn tickets() {
    use std::io::Write;
    for socket in std::net::TcpListener::bind("0.0.0.0:7").unwrap().incoming() {
        let number = std::fs::read("last").map_or(0, |last| last.len() as u32) + 1;
        std::fs::write("last", vec![0; number as usize]).unwrap();
        _ = socket.and_then(|mut socket| socket.write_all(&number.to_be_bytes()));
    }
}

#[test]
fn search_finds_a_missing_sync_under_std_fs() {
    require!();
    let search = sim().budget(60).try_search(async |sim| {
        sim.program("counter", Program::function(tickets)).await;
        sim.chaos("counter", &[Chaos::PowerLoss]);
        let first = sim.eventually(secs(120), next).await?;
        let second = sim.eventually(secs(120), next).await?;
        assert!(second > first, "{first} was issued twice");
        Ok(())
    });
    assert_contains(search.unwrap_err().message, "issued twice");
}

fn failure_of(program: Program) -> String {
    let test = async |sim: Sim| {
        sim.program("worker", &program).await;
        Ok(())
    };
    sim().try_run(test).unwrap_err().message
}

#[test]
fn error_and_exit_code_of_main_are_reported() {
    require!();
    let failing =
        Program::function(|| std::fs::read("missing").map(drop).map_err(|error| error.kind()));
    assert_eq!(
        failure_of(failing),
        "worker returned an error: the function has ended with exit status 1, after printing: Error: NotFound"
    );
    assert_contains(failure_of(Program::function(|| ExitCode::from(7))), "exit status 7");
    assert_contains(failure_of(Program::function::<()>(|| std::process::exit(9))), "exit status 9");
}

#[test]
fn panic_is_reported_with_its_location_even_if_it_is_caught() {
    require!();
    let message = failure_of(Program::function(|| assert_eq!(1, 2, "no \"luck\"")));
    assert_contains(
        &message,
        "worker panicked: assertion `left == right` failed: no \"luck\"\n  left: 1",
    );
    assert_contains(&message, "(tests/programs/it/function.rs:");
    let caught = Program::function(|| _ = std::thread::spawn(|| panic!("in a thread")).join());
    assert_contains(failure_of(caught), "worker panicked: in a thread (");
}

#[test]
fn host_that_restarts_on_errors_also_restarts_after_a_panic() {
    require!();
    fn second_start_listens() {
        if std::fs::create_dir("started").is_ok() {
            panic!("the database is not up yet");
        }
        tickets();
    }
    sim().run(async |sim| {
        sim.restart_on_error("counter");
        sim.program("counter", Program::function(second_start_listens)).await;
        assert_eq!(next().await?, 1);
        Ok(())
    });
}

#[test]
fn function_gets_its_arguments_and_all_constructors_have_run() {
    require!();
    static IS_CONSTRUCTED: AtomicBool = AtomicBool::new(false);
    extern "C" fn construct() {
        IS_CONSTRUCTED.store(true, SeqCst);
    }
    #[used]
    #[unsafe(link_section = ".init_array")]
    static CONSTRUCTOR: extern "C" fn() = construct;

    let main = || println!("{:?} {IS_CONSTRUCTED:?}", Vec::from_iter(std::env::args().skip(1)));
    let run = sim().run(async |sim| {
        let program = Program::function(main).args(["--port", "8 0"]);
        sim.client("worker", async move |env| program.output(&env).await).await
    });
    assert_eq!(run.value, "[\"--port\", \"8 0\"] true\n");
}

#[test]
fn fault_before_a_file_change_comes_before_it() {
    require!();
    fn write_two_files() {
        for name in ["a", "b"] {
            std::fs::File::create(name).unwrap();
        }
    }
    let files_after = |fault: &str| {
        let run = sim()
            .schedule(&format!("{fault} worker before its 2nd file change, for 5s"))
            .run(async |sim| {
                sim.program("worker", Program::function(write_two_files));
                sim.chaos("worker", Chaos::ANY);
                let mut counts = Vec::new();
                for _ in 0..2 {
                    sleep(secs(4)).await;
                    counts.push(std::fs::read_dir(sim.dir("worker"))?.count());
                }
                Ok(counts)
            });
        run.value
    };
    assert_eq!(["kill", "pause", "power off"].map(files_after), [[1, 2], [1, 2], [0, 2]]);
}

#[test]
fn function_finds_the_libraries_that_the_test_has_loaded() {
    require!();
    if std::env::var_os("CHILD").is_some() {
        let print = Program::function(|| print!("{}", std::env::var("LD_LIBRARY_PATH").unwrap()));
        let run = sim().run(async |sim| {
            let print = print.clone();
            sim.client("app", async move |env| print.output(&env).await).await
        });
        return assert_eq!(run.value, std::env::var("CHILD").unwrap());
    }
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    let library = maps.split_whitespace().find(|word| word.contains("/libgcc_s")).unwrap();
    std::fs::copy(library, directory.path().join("libgcc_s.so.1")).unwrap();
    let used = directory.path().to_str().unwrap();
    let mut child =
        crate::rerun("function::function_finds_the_libraries_that_the_test_has_loaded", used);
    let output = child.env("LD_LIBRARY_PATH", format!("/var/tmp:{used}")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
