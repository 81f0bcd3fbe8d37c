//! What goes wrong in a real program fails the test, even if its exit status does not show it.

use std::time::Duration;

use anatomy_cluster::{Chaos, Postgres, Program, sim};
use tokio::time::sleep;

use crate::{assert_contains, postgres, rerun, secs, shell, shell_on};

fn failure(program: &Program, restarts: bool) -> Option<String> {
    let result = sim().try_run(async |sim| {
        sim.program("app", program);
        if restarts {
            sim.restart_on_error("app");
        }
        sleep(secs(3)).await;
        Ok(())
    });
    result.err().map(|failure| failure.message)
}

fn panic_in_a_thread() {
    match std::env::var("HOOK").as_deref() {
        Ok("own") => std::panic::set_hook(Box::new(|_| eprintln!("we are sorry"))),
        Ok("silent") => std::panic::set_hook(Box::new(|_| ())),
        _ => {}
    }
    _ = std::thread::spawn(|| panic!("the ledger does not balance")).join();
}

#[test]
fn panic_in_a_thread_fails_the_test_with_any_hook() {
    if std::env::var_os("HOOK").is_some() {
        return panic_in_a_thread();
    }
    require!();
    let test = "incidents::panic_in_a_thread_fails_the_test_with_any_hook";
    let binary =
        Program::new(std::env::current_exe().unwrap()).args(["--exact", test, "--nocapture"]);
    let child = shell("\"$0\" \"$@\"; sleep 9").arg(std::env::current_exe().unwrap());
    let child = child.args(["--exact", test, "--nocapture"]);
    for program in [Program::function(panic_in_a_thread), binary, child] {
        for (hook, expected) in [
            (
                "default",
                "app panicked: the ledger does not balance (tests/programs/it/incidents.rs:",
            ),
            ("own", "we are sorry"),
            ("silent", "app panicked"),
        ] {
            for restarts in [false, true] {
                let message = failure(&program.clone().env("HOOK", hook), restarts);
                assert_contains(message.unwrap_or_default(), expected);
            }
        }
    }
}

#[test]
fn restart_on_error_excuses_an_exit_but_no_crash() {
    require!();
    for exits in [shell("exit 3"), Program::function(|| -> () { panic!("no database") })] {
        assert_eq!(failure(&exits, true), None);
    }
    let overflows = Program::function(|| {
        #[expect(unconditional_recursion, reason = "it is meant to crash")]
        fn descend(depth: u64) -> u64 {
            std::hint::black_box(descend(depth + 1)) + depth
        }
        descend(0);
    });
    for (crashes, expected) in [
        (overflows, "SIGSEGV"),
        (Program::function(|| -> () { std::process::abort() }), "SIGABRT"),
        (shell("sh -c 'kill -SEGV $$'; sleep 9"), "a subprocess of sh has ended with signal 11"),
        (shell("sh -c 'kill -BUS $$'"), "SIGBUS"),
    ] {
        assert_contains(failure(&crashes, true).unwrap_or_default(), expected);
    }
}

#[test]
fn hook_that_ends_the_program_does_not_hide_a_panic() {
    require!();
    let exits = Program::function(|| -> () {
        std::panic::set_hook(Box::new(|_| std::process::exit(0)));
        panic!("no database")
    });
    // This is what `panic = "abort"` does.
    let aborts = Program::function(|| {
        std::panic::set_hook(Box::new(|_| std::process::abort()));
        assert!(std::env::var_os("IN_MAIN").is_none());
        panic_in_a_thread();
    });
    for program in [&exits, &aborts] {
        assert_contains(failure(program, true).unwrap_or_default(), "app panicked");
    }
    assert_eq!(failure(&aborts.env("IN_MAIN", "1"), true), None);
}

#[test]
fn text_counts_as_a_panic_only_in_a_stripped_rust_program() {
    const TEXT: &str = "thread 'main' panicked at src/main.rs:2:5:";
    require!("rustc");
    for quotes in [shell(&format!("echo \"{TEXT}\"")), Program::function(|| eprintln!("{TEXT}"))] {
        assert_eq!(failure(&quotes, false), None);
    }
    let source = "fn main() { _ = std::thread::spawn(|| panic!(\"no luck\")).join() }";
    let (_directory, stripped) = compile(&["rustc", "-Cstrip=symbols"], "main.rs", source);
    assert_contains(failure(&stripped, true).unwrap_or_default(), "app panicked: no luck");
}

fn compile(compiler: &[&str], name: &str, source: &str) -> (tempfile::TempDir, Program) {
    let directory = tempfile::tempdir().unwrap();
    let [input, output] = [name, "app"].map(|name| directory.path().join(name));
    std::fs::write(&input, source).unwrap();
    let mut command = std::process::Command::new(compiler[0]);
    command.args(&compiler[1..]).arg("-o").args([&output, &input]);
    assert!(command.status().unwrap().success());
    (directory, Program::new(output))
}

#[test]
fn nil_dereference_in_go_is_a_crash_unless_it_recovers() {
    require!("go");
    let source = "package main\nimport \"os\"\nvar p *int
        func main() { if len(os.Args) > 1 { defer func() { recover(); os.Exit(1) }() }; println(*p) }";
    let (_directory, program) = compile(&["go", "build"], "main.go", source);
    assert_contains(failure(&program, true).unwrap_or_default(), "SIGSEGV");
    assert_eq!(failure(&program.arg("recover"), true), None);
}

#[test]
#[expect(unsafe_code, reason = "it is meant to crash")]
fn crash_of_a_client_fails_the_test_even_if_its_error_is_ignored() {
    require!();
    // SAFETY: nothing is mapped there, so the write only ends its own process.
    let crashes = Program::function(|| unsafe { std::ptr::dangling_mut::<u8>().write_volatile(0) });
    let result = sim().try_run(async |sim| {
        let crashes = crashes.clone();
        sim.client("app", async move |env| Ok(crashes.run(&env).await.is_ok())).await
    });
    assert_contains(result.unwrap_err().message, "SIGSEGV");
}

#[test]
fn exit_status_after_sigterm_is_not_a_failure() {
    require!();
    sim().budget(5).search(async |sim| {
        sim.program("app", shell("trap 'exit 1' TERM; sleep 999 & wait"));
        sleep(secs(1)).await;
        sim.chaos("app", &[Chaos::Terminate]);
        sleep(secs(5)).await;
        Ok(())
    });
}

#[test]
fn daemon_is_not_killed_silently() {
    require!();
    for script in ["sleep 999 &", "(sleep 1; echo alive) & sleep 0.5", "setsid -f sleep 999"] {
        let message = failure(&shell(script), false).unwrap_or_default();
        assert_contains(message, "inconclusive: sh on app has left a process running");
    }
    for script in ["sleep 1 & wait", "sleep 999 & kill $!; wait", "echo a | cat"] {
        assert_eq!(failure(&shell(script), false), None, "{script}");
    }
}

#[test]
fn signal_to_the_server_of_a_host_is_refused() {
    require!(postgres::installed());
    let result = sim().try_run(async |sim| {
        sim.program("db", Postgres::new()).await;
        shell_on(sim, "db", "kill -0 $(head -1 postgres/postmaster.pid)").await?;
        sim.note("asked", true);
        shell_on(sim, "db", "kill -HUP $(head -1 postgres/postmaster.pid)").await
    });
    let failure = result.unwrap_err();
    assert_contains(&failure.message, "inconclusive: sh on db has sent a signal that cannot reach");
    assert_contains(failure, "asked: true");
}

#[test]
fn output_is_complete_or_an_error() {
    require!();
    sim().run(async |sim| {
        shell_on(sim, "app", "seq 30000; head -c 50000 /dev/zero | tr '\\0' x").await?;
        let events = sim.events();
        assert!(events.iter().any(|event| event.message == "1"));
        assert!(events.iter().any(|event| event.message.len() == 50_000));
        Ok(())
    });
    let result = sim().try_run(async |sim| {
        assert_eq!(shell_on(sim, "app", "head -c 20000000 /dev/zero").await?.len(), 20_000_000);
        Ok(sim.events().len())
    });
    assert_contains(result.unwrap_err().message, "a program has printed a line above 1 MiB");
}

#[test]
fn kill_loses_no_line() {
    require!();
    let pin = "kill app before its 1st change of file, for 45s";
    sim().schedule(pin).search(async |sim| {
        sim.program("app", shell("sleep 1; echo whole; printf part; echo > file"));
        sim.chaos("app", Chaos::ANY);
        sleep(secs(2)).await;
        assert_contains(crate::output(sim), "whole");
        assert_contains(crate::output(sim), "part");
        Ok(())
    });
}

#[test]
#[ignore = "slow"]
fn passing_calls_to_the_simulator_does_not_count_as_being_busy() {
    require!();
    // In a process of its own, the children of other tests do not count.
    if std::env::var_os("CHILD").is_none() {
        let output = rerun(std::thread::current().name().unwrap(), "").output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        return assert_contains(String::from_utf8_lossy(&output.stdout), "1 passed");
    }
    let copy_within = |limit| {
        sim().cpu_limit(limit).run(async |sim| {
            shell_on(sim, "app", "dd if=/dev/zero of=f bs=64 count=100000").await?;
            assert_eq!(sim.dir("app").join("f").metadata()?.len(), 6_400_000);
            Ok(())
        })
    };
    // The limit is relative, because the cost of a traced call depends on the machine.
    copy_within(secs(3600));
    copy_within(cpu_time_of_children() / 2);
}

#[expect(unsafe_code, reason = "the standard library lacks this call")]
fn cpu_time_of_children() -> Duration {
    // SAFETY: all zeros are a valid `rusage`, and the call writes only to it.
    let usage = unsafe {
        let mut usage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };
    let micros =
        [usage.ru_utime, usage.ru_stime].map(|time| time.tv_sec * 1_000_000 + time.tv_usec);
    Duration::from_micros(micros.iter().sum::<i64>().cast_unsigned())
}

#[test]
fn device_and_inode_numbers_do_not_depend_on_earlier_runs() {
    require!();
    let numbers = || {
        let script = "touch a /tmp/b; stat -c %d:%i a /tmp/b /etc/passwd /dev/null a";
        sim().run(async |sim| shell_on(sim, "app", script).await).value
    };
    let first = numbers();
    assert_eq!(first, numbers());
    let lines = Vec::from_iter(first.lines());
    assert_eq!(std::collections::BTreeSet::from_iter(&lines).len(), 4, "{first}");
    assert_eq!(lines[0], lines[4]);
}

#[test]
fn exec_probe_runs_in_the_container() {
    require!();
    let pod = |command: &str| {
        format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: web}}, spec: {{containers: [{{name: web, image: web,
            env: [{{name: MARK, value: /tmp/up}}], readinessProbe: {{exec: {{command: {command}}}, periodSeconds: 1}}}}]}}}}"
        )
    };
    let readiness = |command: &str| {
        sim().nodes(1).try_run(async |sim| {
            sim.program_image("web", shell("sleep 20; touch /tmp/up; sleep 999"));
            sim.kubectl().apply(&pod(command)).await?;
            let mut seen = Vec::new();
            for _ in 0..2 {
                sleep(secs(15)).await;
                let pods = sim.kubectl().get("pods").await?;
                seen.push(pods["items"][0]["status"]["containerStatuses"][0]["ready"] == true);
            }
            Ok(seen)
        })
    };
    assert_eq!(readiness("[/image/bin/sh, -c, 'test -e $MARK']").unwrap().value, [false, true]);
    assert_eq!(readiness("['false']").unwrap().value, [false, false]);
    assert_eq!(readiness("[sh, -c, 'sleep 5; true']").unwrap().value, [false, false]);
    assert_contains(
        readiness("[missing]").unwrap_err().message,
        "inconclusive: web#1 cannot run `missing`",
    );
}
