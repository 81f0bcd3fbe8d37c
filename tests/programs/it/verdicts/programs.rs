//! How real programs end, and what their threads do.

use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use anatomy_cluster::{Chaos, Failure, Program, Redis, sim};
use tokio::time::sleep;

use crate::{REDIS, assert_contains, rerun, secs, shell};

const PYTHON: &str = "python3";

fn run(program: &Program) -> Result<(), Failure> {
    let run = sim().try_run(async |sim| {
        sim.program("app", program.clone()).await;
        Ok(())
    });
    run.map(drop)
}

fn python(script: &str) -> Program {
    Program::new(PYTHON).file("job.py", script).arg("job.py")
}

#[test]
fn panic_in_a_stripped_program_with_a_hook_fails_the_run() {
    require!("rustc");
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("stripped");
    std::fs::create_dir_all(&directory).unwrap();
    let source = r#"fn main() {
        std::panic::set_hook(Box::new(|_| eprintln!("ERROR a thread has failed")));
        _ = std::thread::spawn(|| assert!(std::env::args().len() == 1)).join();
    }"#;
    std::fs::write(directory.join("main.rs"), source).unwrap();
    for options in [&["-Cstrip=symbols"][..], &["-Cstrip=symbols", "-O", "-Clto"]] {
        assert!(
            Command::new("rustc")
                .arg("main.rs")
                .args(options)
                .current_dir(&directory)
                .status()
                .unwrap()
                .success()
        );
        let program = Program::new(directory.join("main"));
        run(&program).unwrap();
        assert_contains(run(&program.arg("panic")).unwrap_err().message, "app panicked");
    }
}

#[test]
fn exception_that_ends_a_python_thread_fails_the_run() {
    require!(PYTHON);
    let start = "import threading\nthreading.Thread(target=lambda: 1 / 0).start()";
    let message = run(&python(start)).unwrap_err().message;
    assert_contains(
        message,
        "app has lost a thread to ZeroDivisionError: division by zero (/data/job.py:2)",
    );
    run(&python(&format!("import threading\nthreading.excepthook = print\n{start}"))).unwrap();
    run(&python("import sys, threading\nthreading.Thread(target=sys.exit).start()")).unwrap();
}

#[test]
#[ignore = "slow"]
fn exception_that_ends_a_java_thread_fails_the_run() {
    require!("java");
    let source =
        r#"void main() { new Thread(() -> { throw new IllegalStateException("no"); }).start(); }"#;
    let message =
        run(&Program::new("java").file("Main.java", source).arg("Main.java")).unwrap_err().message;
    assert_contains(
        message,
        "app has lost a thread to java.lang.IllegalStateException: no (Main.java:1)",
    );
}

#[test]
fn helpers_of_a_process_pool_are_no_orphans() {
    require!(PYTHON);
    for (import, pool) in
        [("multiprocessing as it", "Pool"), ("concurrent.futures as it", "ProcessPoolExecutor")]
    {
        let body = format!("with it.{pool}(1) as pool: print(list(pool.map(abs, [-1])))");
        run(&python(&format!("import {import}\nif __name__ == '__main__':\n    {body}"))).unwrap();
    }
    let daemon =
        run(&python("import subprocess, time\nsubprocess.Popen(['sleep', '99']), time.sleep(1)"));
    assert_contains(daemon.unwrap_err().message, "has left a process running");
}

#[test]
fn futex_with_an_unknown_flag_is_refused() {
    #[expect(unsafe_code)]
    fn main() {
        const ROBUST_UNLOCK: i32 = 0x200;
        let mut word = 5_u32;
        // SAFETY: the address is that of a word.
        unsafe {
            libc::syscall(
                libc::SYS_futex,
                &raw mut word,
                libc::FUTEX_WAKE | ROBUST_UNLOCK,
                1,
                0,
                0,
                0,
            )
        };
        assert_eq!(std::io::Error::last_os_error().raw_os_error(), Some(libc::ENOSYS));
    }
    require!();
    run(&Program::function(main)).unwrap();
}

#[test]
fn reset_reaches_a_connection_that_was_just_made() {
    fn main() -> std::io::Result<()> {
        let mut server = TcpStream::connect("redis:6379")?;
        let _ready = TcpListener::bind("0.0.0.0:8080")?;
        println!("read: {:?}", server.read(&mut [0]).map_err(|error| error.kind()));
        Ok(())
    }
    require!(REDIS);
    let run =
        sim().schedule("reset the connections of redis at the start of chaos").run(async |sim| {
            sim.program("redis", Redis::new()).await;
            sim.program("api", Program::function(main)).await;
            sim.chaos("redis", Chaos::ANY);
            sleep(secs(1)).await;
            Ok(crate::output(sim))
        });
    assert_contains(run.value, "read: Err(ConnectionReset)");
}

/// A directory with a mount below it is built from its entries, which anatomy lists once.
#[test]
fn file_that_vanishes_beside_a_mount_is_no_error() {
    require!("unshare");
    if let Ok(directory) = std::env::var("CHILD") {
        let (directory, program) = (Path::new(&directory), shell("true").current_dir(&directory));
        run(&program).unwrap();
        std::fs::remove_file(directory.join("file"))
            .and_then(|()| std::fs::remove_dir(directory.join("empty")))
            .unwrap();
        return run(&program).unwrap();
    }
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let child = rerun(std::thread::current().name().unwrap(), "");
    let script = r#"mkdir mounted empty && touch file && mount -t tmpfs none mounted && exec "$@""#;
    let mut command = Command::new("unshare");
    command
        .args(["-Urm", "sh", "-c", script, "sh"])
        .arg(child.get_program())
        .args(child.get_args());
    let output = command.current_dir(&directory).env("CHILD", directory.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
