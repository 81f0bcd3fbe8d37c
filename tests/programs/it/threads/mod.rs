//! A benchmark of `Chaos::Stall`: small programs, each with a race between threads. The variable `FIXED` removes it.
//! No test names a point or a thread.
//!
//! ```text
//! cargo test -p example-programs --test it threads:: -- --include-ignored --nocapture
//! ```

pub mod races;
mod reports;

use std::path::{Path, PathBuf};
use std::process::Command;

use anatomy_cluster::{Chaos, Failure, Program, Result, Sim, sim};

use crate::{assert_contains, stored_pins};

/// Starts the message of each invariant, so that another failure does not count as a find.
const VIOLATION: &str = "violation:";
const BUDGET: usize = 100;
/// The pins that `search_finds_the_race` has printed in each release. Never edit these files.
const STORED: [&str; 1] = [include_str!("../../stored/2bf18f98/threads.txt")];

fn is_fixed() -> bool {
    std::env::var_os("FIXED").is_some()
}

fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("it/threads").join(name)
}

/// Compiles a file of this directory, unless that is done. A search calls this again in each of its processes.
fn build(compiler: &[&str], name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(compiler.concat());
    std::fs::create_dir_all(&directory).unwrap();
    let program =
        directory.join(name).with_extension(if compiler.contains(&"-shared") { "so" } else { "" });
    let modified = |path: &Path| path.metadata().and_then(|it| it.modified()).ok();
    let lock = std::fs::File::create(program.with_added_extension("lock")).unwrap();
    lock.lock().unwrap();
    if modified(&program) < modified(&source(name)) {
        let mut command = Command::new(compiler[0]);
        assert!(
            command
                .args(&compiler[1..])
                .arg("-o")
                .arg(&program)
                .arg(source(name))
                .status()
                .unwrap()
                .success()
        );
    }
    program
}

fn compiled(compiler: &[&str], name: &str) -> Program {
    Program::new(build(compiler, name))
}

fn c(name: &str) -> Program {
    compiled(&["cc", "-std=c2x", "-O2", "-g", "-Wall", "-Wextra", "-Werror", "-pthread"], name)
}

fn rust(name: &str) -> Program {
    compiled(&["rustc", "--edition=2024", "-Dwarnings"], name)
}

fn java(name: &str) -> Program {
    Program::new("java").args(["-XX:TieredStopAtLevel=1", "-Xshare:auto"]).arg(source(name))
}

fn go(name: &str) -> Program {
    compiled(&["go", "build"], name)
}

fn python(name: &str) -> Program {
    Program::new("python3").arg(source(name))
}

/// Every kind but those that end a process, for a test whose invariant is about a service's memory.
fn without_restarts() -> Vec<Chaos> {
    let ends = [Chaos::Kill, Chaos::PowerLoss, Chaos::Terminate];
    Chaos::ANY.iter().copied().filter(|kind| !ends.contains(kind)).collect()
}

/// The test of a command that checks itself.
async fn command(sim: Sim, program: Program) -> Result {
    let command = sim.client("app", async move |env| program.run(&env).await);
    sim.chaos("app", &[Chaos::Stall]);
    command.await
}

fn find(program: &Program, test: impl AsyncFn(Sim, Program) -> Result + Sync) -> Failure {
    let search = sim().budget(BUDGET).try_search(async |sim| test(sim, program.clone()).await);
    search.expect_err("the search has missed the race")
}

/// Each race has what it requires, its program, and its test.
macro_rules! races {
    ($($race:ident [$($required:expr),*] $program:expr => $test:path;)*) => {$(
        mod $race {
            use super::*;

            #[test]
            #[ignore = "slow"]
            fn search_finds_the_race() {
                require!($($required),*);
                let failure = find(&$program, $test);
                println!("{failure}");
                assert_contains(&failure.message, VIOLATION);
                assert!(failure.schedule().kinds().contains(&Chaos::Stall), "{failure}");
            }

            #[test]
            #[ignore = "slow"]
            fn pins_of_earlier_releases_show_the_race() {
                require!($($required),*);
                let program = $program;
                for pin in stored_pins(&STORED, stringify!($race)) {
                    let test = async |sim| $test(sim, program.clone()).await;
                    let failure = sim().schedule(pin).try_run(test).expect_err(pin);
                    assert_contains(&failure.message, VIOLATION);
                }
            }

            #[test]
            #[ignore = "slow"]
            fn fixed_version_passes_the_search() {
                require!($($required),*);
                let program = $program.env("FIXED", "1");
                sim().search(async |sim| $test(sim, program.clone()).await);
            }
        }
    )*};
}

races! {
    double_booking [] Program::function(races::booking) => races::seats_are_booked_once;
    lost_update_on_tokio [] Program::function(races::counter) => races::each_count_is_new;
    oversold_seats_in_c ["cc"] c("seats.c") => command;
    second_session_in_go ["go"] go("sessions.go") => races::user_keeps_a_session;
    lost_deposit_in_python ["python3"] python("wallet.py") => command;

    stale_cache_fill ["rustc"] rust("stale_cache_fill.rs") => command;
    lost_wakeup_in_c ["cc"] c("lost_wakeup_mailer.c") => command;
    dropped_job_in_go ["go"] go("shutdown_drops_job.go") => command;
    shared_connection_in_python ["python3"] python("pool_shares_connection.py") => command;
    second_start_in_java ["java"] java("LazyStartTwice.java") => command;
}
