//! Mistakes fail the test, with a message that names the cause.

use std::future::pending;
use std::panic::catch_unwind;
use std::rc::Rc;

use anatomy_cluster::{Builder, Etcd, Result, Sim, connect, sim, zone};
use tokio::task::{spawn_blocking, spawn_local, yield_now};
use tokio::time::sleep;

use crate::{secs, server};

#[track_caller]
fn assert_fails(expected: &str, setup: fn(Sim)) {
    assert_fails_with(sim(), expected, setup);
}

#[track_caller]
fn assert_fails_with(builder: Builder, expected: &str, setup: fn(Sim)) {
    let test = async |sim: Sim| {
        sim.host_in("east", "web", server);
        setup(sim);
        sleep(secs(1)).await;
        Ok(())
    };
    let failure = builder.max_hosts(2).try_run(test).unwrap_err();
    assert!(failure.message.contains(expected), "{failure}");
}

async fn broken() -> Result {
    panic!("two leaders")
}

#[test]
fn panic_fails_the_test_wherever_it_happens() {
    let expected = concat!("a panicked: two leaders (", file!(), ":");
    assert_fails(expected, |sim| sim.host("a", async |_| broken().await));
    assert_fails(expected, |sim| drop(sim.client("a", async |_| broken().await)));
    assert_fails(expected, |sim| {
        sim.host("a", async |_| tokio::spawn(broken()).await.unwrap_or(Ok(())))
    });
    assert_fails(expected, |sim| {
        sim.host("a", async |_| spawn_local(broken()).await.unwrap_or(Ok(())))
    });
    assert_fails("the test panicked: two leaders", |_| drop(tokio::spawn(broken())));
    assert_fails("the test panicked: two leaders", |_| drop(spawn_local(broken())));
    assert_fails("the test panicked: wrong", |_| panic!("wrong"));
}

#[test]
fn error_of_any_type_fails_the_test_with_its_location() {
    type Boxed = Box<dyn std::error::Error>;
    type SendBoxed = Box<dyn std::error::Error + Send + Sync>;
    let expected = concat!("a returned an error: bad (", file!(), ":");
    assert_fails(expected, |sim| sim.host("a", async |_| Err("bad")?));
    assert_fails(expected, |sim| sim.host("a", async |_| Err(Boxed::from("bad"))?));
    assert_fails(expected, |sim| sim.host("a", async |_| Err(SendBoxed::from("bad"))?));
    assert_fails(expected, |sim| sim.host("a", async |_| Err(std::io::Error::other("bad"))?));
    assert_fails(expected, |sim| drop(sim.client("a", async |_| -> Result { Err("bad")? })));
}

#[test]
fn client_error_fails_the_test_only_if_nobody_awaits_it() {
    let run = |awaits| {
        sim().try_run(async move |sim| {
            let message = Rc::new("bad");
            let client = sim.client("a", async move |_| -> Result { Err(message)? });
            sleep(secs(1)).await;
            if awaits {
                assert_eq!(client.await.unwrap_err().message(), "bad");
            }
            Ok(())
        })
    };
    run(true).unwrap();
    assert!(run(false).unwrap_err().message.starts_with("a returned an error: bad"));
}

#[test]
fn unknown_name_fails_the_test() {
    assert_fails(r#"unknown zone "eats"; expected one of {"east"}"#, |sim| {
        _ = sim.isolate(zone("eats"))
    });
    assert_fails(r#"program "wbe"; expected one of {"test", "web"}"#, |sim| {
        sim.kill(["web", "wbe"])
    });
    assert_fails("tests/it/strictness.rs:", |sim| _ = sim.partition("web", "wbe"));
    assert_fails(r#"a tried to connect to the unknown host "wbe""#, |sim| {
        sim.host("a", async |env| connect(&env, "wbe:7").await.map(drop).or(Ok(())));
    });
}

#[test]
fn misuse_is_explained() {
    assert_fails("unknown host or program \"wbe\"", |sim| sim.set_var("wbe", "A", 1));
    assert_fails("unknown host or program \"wbe\"", |sim| sim.restart_on_error("wbe"));
    assert_fails("NUL byte", |sim| sim.set_var("web", "A", "\0"));
    assert_fails("invalid name", |sim| _ = sim.dir("../web"));
    assert_fails("needs Kubernetes 1.35", |sim| sim.image("web", server));
    assert_fails("already in use", |sim| sim.host("web", server));
    assert_fails("invalid name", |sim| sim.host("my host", server));
    assert_fails("raise `max_hosts`", |sim| _ = ["a", "b"].map(|it| sim.host(it, server)));
    assert_fails("has no etcd", |sim| _ = sim.etcd());
    assert_fails("has no Kubernetes", |sim| _ = sim.kubectl());
    assert_fails("has no mesh", |sim| _ = sim.mesh());
    assert_fails("cannot lose power", |sim| sim.power_off("test"));
    assert_fails("targets is empty", |sim| sim.kill(Vec::<String>::new()));
    assert_fails("at least one kind", |sim| _ = sim.chaos("web", &[]));
    assert_fails("between 0 and 1, not 30", |sim| _ = sim.packet_loss("web", "test", 30.0));
    assert_fails("less than 1e9", |sim| _ = sim.clock_skew("web", f64::NAN));
}

#[test]
fn call_that_cannot_be_simulated_is_explained() {
    fn in_host(sim: Sim, call: fn()) {
        sim.host("a", async move |_| {
            call();
            pending().await
        });
    }
    fn in_job(sim: Sim, call: fn()) {
        sim.host("a", async move |_| Ok(spawn_blocking(call).await?));
    }
    assert_fails("a thread that it joins", |sim| in_host(sim, || drop(std::thread::spawn(|| ()))));
    assert_fails("Program::function", |sim| in_job(sim, || drop(std::thread::spawn(|| ()))));
    assert_fails("second runtime", |sim| in_job(sim, || drop(tokio::runtime::Runtime::new())));
    assert_fails("no `block_in_place`", |sim| in_host(sim, || tokio::task::block_in_place(|| ())));
    assert_fails("Unix sockets", |sim| in_host(sim, || drop(tokio::net::UnixDatagram::unbound())));
    assert_fails("Unix sockets", |sim| in_host(sim, || drop(tokio::net::UnixStream::pair())));
    assert_fails("cannot start programs", |sim| {
        in_job(sim, || drop(std::process::Command::new("true").status()))
    });
    assert_fails("a blocking socket", |sim| {
        in_host(sim, || drop(std::net::TcpStream::connect("web:7")))
    });
    assert_fails("a blocking socket", |_| drop(std::net::TcpStream::connect("web:7")));
    assert_fails("a panicked: boom", |sim| in_job(sim, || panic!("boom")));
    // This is the function's name without debug information, and its file with it.
    assert_fails("strictness", |sim| in_host(sim, || std::thread::sleep(secs(1))));
}

#[test]
fn sockets_and_jobs_are_refused_without_simulate_os() {
    let assert_fails =
        |expected, setup| assert_fails_with(sim().simulate_os(false), expected, setup);
    assert_fails("needs `simulate_os", |sim| sim.set_var("web", "A", 1));
    assert_fails("no threads", |sim| sim.host("a", async |_| Ok(spawn_blocking(|| ()).await?)));
    assert_fails("the test used `spawn_blocking`", |_| drop(spawn_blocking(|| ())));
    assert_fails("no sockets", |sim| {
        sim.host("a", async |_| {
            Ok(tokio::net::TcpListener::bind("127.0.0.1:0").await.map(drop)?)
        });
    });
}

#[test]
fn invalid_configuration_lists_the_alternatives() {
    let cases: [(&str, fn()); 8] = [
        ("YYYY-MM-DD", || _ = sim().start_date("1/6/2026")),
        ("YYYY-MM-DD", || _ = sim().start_date("2026-02-30")),
        ("invalid schedule item \"kill\"", || _ = sim().schedule("kill")),
        ("1 to 3 zones", || _ = Etcd::members(3).zones(4)),
        ("3.2.9", || _ = Etcd::members(3).version("2")),
        ("grpc-1.0.5", || _ = Etcd::members(3).client("new")),
        ("1.35", || _ = sim().kubernetes("2.0")),
        ("0.9.1", || _ = sim().mesh("2")),
    ];
    for (expected, case) in cases {
        let message = catch_unwind(case).unwrap_err().downcast::<String>().unwrap();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn stuck_test_ends_at_the_time_limit() {
    let stuck = async |_| pending::<Result>().await;
    assert!(sim().try_run(stuck).unwrap_err().message.contains("within 600s"));
    let short = sim().etcd(Etcd::members(3)).time_limit(secs(5));
    assert!(short.try_run(stuck).unwrap_err().message.contains("within 5s"));
}

#[test]
fn busy_loop_ends() {
    assert_fails("without virtual time passing", |sim| {
        sim.host("a", async |_| {
            loop {
                yield_now().await;
            }
        });
    });
}

#[test]
fn late_host_and_unawaited_client_still_run() {
    let setups: [fn(Sim); 2] = [
        |sim| sim.host("a", async |_| broken().await),
        |sim| {
            drop(sim.client("a", async |_| {
                sleep(secs(60)).await;
                broken().await
            }))
        },
    ];
    for setup in setups {
        let failure = sim().try_run(async |sim| {
            setup(sim);
            Ok(())
        });
        assert!(failure.unwrap_err().message.contains("two leaders"));
    }
}

#[test]
fn run_does_not_wait_for_a_client_that_the_test_gave_up_on() {
    sim().run(async |sim| {
        let stuck = sim.client("a", async |_| pending::<Result>().await);
        assert!(tokio::time::timeout(secs(1), stuck).await.is_err());
        Ok(())
    });
}

#[test]
fn stuck_test_says_who_waits_for_whom() {
    let failure = sim().try_run(async |sim| {
        sim.host("server", async |_| {
            let _listener = tokio::net::TcpListener::bind("0.0.0.0:80").await?;
            pending().await
        });
        sim.client("laptop", async move |_| sim.get("http://server/").await).await
    });
    let message = failure.unwrap_err().message;
    assert!(
        message.contains("the client on laptop is running, and connected to server"),
        "{message}"
    );
}

#[test]
fn race_for_an_unknown_resource_fails() {
    for (version, resource, known) in
        [("1.7", "endpoint", "\"endpoints\""), ("1.35", "endpoints", "\"registry\"")]
    {
        let failure = sim().kubernetes(version).nodes(0).try_run(async |sim| {
            sim.restart_etcd_with_race(resource).await;
            Ok(())
        });
        let message = failure.unwrap_err().message;
        assert!(message.contains("has no etcd client for") && message.contains(known), "{message}");
    }
}
