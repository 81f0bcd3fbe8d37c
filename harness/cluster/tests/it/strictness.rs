//! Mistakes fail the test, with a message that names the cause.

use std::future::pending;
use std::panic::catch_unwind;
use std::rc::Rc;

use anatomy_cluster::{Etcd, Result, Sim, connect, sim, zone};
use tokio::task::{spawn_blocking, spawn_local, yield_now};
use tokio::time::sleep;

use crate::{secs, server};

#[track_caller]
fn assert_fails(expected: &str, setup: fn(Sim)) {
    let test = async |sim: Sim| {
        sim.host_in("east", "web", server);
        setup(sim);
        sleep(secs(1)).await;
        Ok(())
    };
    let failure = sim().max_hosts(2).try_run(test).unwrap_err();
    assert!(failure.message.contains(expected), "{failure}");
}

async fn broken() -> Result {
    panic!("two leaders")
}

#[test]
fn panic_fails_the_test_wherever_it_happens() {
    let expected = "a panicked: two leaders (harness/cluster/tests/it/strictness.rs:";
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
    let expected = "a returned an error: bad (harness/cluster/tests/it/strictness.rs:";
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
    let cases: [(&str, fn()); 5] = [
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
