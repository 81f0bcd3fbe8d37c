//! What a search says about stalls, and what it must not blame on them.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::{Mutex, RwLock};
use std::time::Duration;

use anatomy_cluster::{Chaos, Program, Redis, Result, Sim, sim};
use tokio::time::sleep;

use super::races::{self, get, serve};
use super::{VIOLATION, build, c, command, compiled, find, go, is_fixed, python};
use crate::warm::{assert_warm, verify};
use crate::{REDIS, assert_contains, secs};

#[test]
fn report_names_the_function_its_line_and_what_has_overtaken_it() {
    require!("cc");
    let failure = find(&compiled(&["cc", "-std=c2x", "-g", "-pthread"], "seats.c"), command);
    assert_eq!(
        failure.schedule().to_string(),
        "stall a thread of app at its 2nd lock in sell, for 10ms"
    );
    for part in [
        "in sell at ",
        "seats.c:16",
        "in clerk at ",
        "another thread of app passes its lock in sell",
    ] {
        assert_contains(&failure, part);
    }
}

#[test]
fn pin_survives_a_rebuild_and_fails_without_its_function() {
    require!("cc");
    let replay = |pin: &str, flags: &[&str]| {
        let program = compiled(&[&["cc", "-std=c2x", "-pthread"], flags].concat(), "seats.c");
        sim().schedule(pin).try_run(async |sim| command(sim, program.clone()).await).map(drop)
    };
    let pin = "stall a thread of app at its 2nd lock in sell, for 20ms";
    for flags in
        [&["-no-pie"][..], &["-O1", "-fno-inline", "-fno-plt"], &["-fcf-protection", "-Wl,-z,now"]]
    {
        assert_contains(replay(pin, flags).unwrap_err().message, VIOLATION);
    }
    let program = c("seats.c");
    let gone = sim()
        .schedule(&pin.replace("sell", "buy"))
        .try_search(async |sim| command(sim, program.clone()).await);
    assert_contains(gone.unwrap_err().message, "did not occur");
}

#[test]
fn race_in_a_shared_library_is_found() {
    require!("cc");
    let library = build(&["cc", "-std=c2x", "-shared", "-fPIC", "-pthread"], "seats.c");
    let library = library.to_str().unwrap();
    // The program takes even `main` from the library.
    let flags = ["cc", "-std=c2x", "-Dmain=unused", "-Wl,--no-as-needed", library];
    assert_contains(find(&compiled(&flags, "seats.c"), command), "at its 2nd lock in sell");
}

#[test]
fn python_stalls_at_a_call_and_keeps_its_own_customization() {
    require!("python3");
    let pin = "stall a thread of app at its 2nd call in wallet.deposit, for 20ms";
    let program = Program::new("python3")
        .args(["-c", "import sitecustomize, sys; sys.exit(sitecustomize.NAME)"]);
    let program =
        program.file("own/sitecustomize.py", "NAME = 'mine'").env("PYTHONPATH", "/data/own");
    let run = |program: Program| {
        sim().schedule(pin).try_run(async |sim| command(sim, program.clone()).await)
    };
    assert_contains(run(program).unwrap_err().message, "mine");
    let failure = find(&python("wallet.py"), command);
    assert_contains(failure.schedule(), "call in wallet.deposit");
    assert_contains(&failure, "wallet.py:22");
}

#[test]
#[ignore = "slow"]
fn warm_runs_with_stalls_equal_cold_ones() {
    require!("go");
    let programs = [Program::function(races::counter), go("sessions.go")];
    verify(|| {
        for program in &programs {
            let search = sim().budget(12).search(async |sim| {
                sim.program("api", program.clone().env("FIXED", "1")).await;
                sim.chaos("api", &[Chaos::Stall]);
                let (first, second) = tokio::join!(get(sim, "/a"), get(sim, "/b"));
                sim.note("replies", format!("{} {}", first?, second?));
                Ok(())
            });
            assert_warm(&search, 6);
            assert_contains(&search, "(api at locks and atomics, system calls)");
        }
    });
}

#[test]
fn stack_has_the_caller_of_a_function_without_a_frame_and_the_text_of_a_write() {
    require!("go");
    let program = go("frames.go");
    for (point, lines) in [
        ("atomic in main.leaf", ["in main.leaf at", "in main.middle at", "in main.main at"]),
        ("write", ["in write(1, \"password=***", "in main.main at", "exit status 1"]),
    ] {
        let pin = format!("stall a thread of app at its 1st {point}, for 10ms");
        let failure = sim()
            .schedule(&pin)
            .try_run(async |sim| command(sim, program.clone()).await)
            .unwrap_err();
        lines.iter().for_each(|line| assert_contains(&failure, line));
    }
}

#[test]
fn heal_ends_a_stall() {
    require!();
    let pin = "stall a thread of api at its 1st sendto, for 45s";
    let run = sim().schedule(pin).run(async |sim| {
        sim.program("api", Program::function(races::booking)).await;
        sim.chaos("api", &[Chaos::Stall]);
        let heal = async {
            sleep(secs(2)).await;
            sim.heal();
        };
        Ok((tokio::join!(get(sim, "/a"), heal).0?, sim.elapsed().as_secs()))
    });
    assert_eq!(run.value, ("booked".to_owned(), 2));
}

/// Only the thread that reconnects takes the two locks in the other order.
fn gateway() -> io::Result<()> {
    static LINK: Mutex<Option<TcpStream>> = Mutex::new(None);
    static RECONNECTS: RwLock<u64> = RwLock::new(0);
    *LINK.lock().unwrap() = Some(TcpStream::connect("redis:6379")?);
    std::thread::spawn(|| {
        loop {
            std::thread::sleep(Duration::from_millis(700));
            let is_broken = LINK.lock().unwrap().is_none();
            if is_broken && let Ok(stream) = TcpStream::connect("redis:6379") {
                let link = is_fixed().then(|| LINK.lock().unwrap());
                let mut count = RECONNECTS.write().unwrap();
                *link.unwrap_or_else(|| LINK.lock().unwrap()) = Some(stream);
                *count += 1;
            }
        }
    });
    serve(|key| {
        let mut link = LINK.lock().unwrap();
        let generation = *RECONNECTS.read().unwrap();
        let (mut stream, mut reply) =
            (link.take().ok_or(io::ErrorKind::NotConnected)?, String::new());
        stream.write_all(format!("SET {key} {generation}\r\n").as_bytes())?;
        BufReader::new(&stream).read_line(&mut reply)?;
        *link = (!reply.is_empty()).then_some(stream);
        Ok(reply)
    })
}

async fn gateway_recovers(sim: Sim, program: Program) -> Result {
    sim.program("redis", Redis::new()).await;
    sim.program("api", program).await;
    sim.chaos("redis", &[Chaos::Kill, Chaos::ConnectionReset]);
    sim.chaos("api", &[Chaos::Stall]);
    for _ in 0..12 {
        _ = get(sim, "/a").await;
        sleep(Duration::from_millis(150)).await;
    }
    sim.heal();
    sleep(secs(2)).await;
    sim.eventually(secs(20), async || get(sim, "/last").await).await.map(drop)
}

#[test]
#[ignore = "slow"]
fn deadlock_behind_a_fault_is_found_and_named() {
    require!(REDIS);
    let failure = find(&Program::function(gateway), gateway_recovers);
    assert_eq!(failure.schedule().fault_count(), 2, "{failure}");
    assert_contains(&failure, "api seems deadlocked");
    assert_contains(&failure, "waits in it::threads::reports::gateway");
}

#[test]
fn program_whose_threads_all_wait_is_deadlocked() {
    fn main() {
        static LOCKS: [Mutex<()>; 2] = [const { Mutex::new(()) }; 2];
        let take = |[first, second]: [usize; 2]| {
            let _first = LOCKS[first].lock();
            std::thread::sleep(secs(1));
            let _second = LOCKS[second].lock();
        };
        std::thread::spawn(move || take([0, 1]));
        take([1, 0]);
    }
    require!();
    let run = sim().try_run(async |sim| {
        let program = Program::function(main);
        tokio::time::timeout(secs(9), sim.client("app", async move |env| program.run(&env).await))
            .await?
    });
    assert_contains(run.unwrap_err(), "app is deadlocked: all its threads wait for each other");
}
