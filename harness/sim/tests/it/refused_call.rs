//! Calls that do not work in the simulator end the process with an explanation.

use std::net::SocketAddr;
use std::time::Duration;

use harness_sim::{Exit, run};

use crate::support::*;

/// Returns the explanation of a program's end.
fn explanation<F>(program: impl FnOnce() -> F + Send + 'static) -> String
where
    F: Future<Output = ()> + Send + 'static,
{
    let report = run(machines(1, &["a"]), |world| async move {
        let program = world.start("a", "program", |_| async {
            program().await;
            std::future::pending().await
        });
        program.exited().await
    });
    assert!(report.events.iter().any(|event| event.kind == "process.crashed"));
    match report.result {
        Exit::Unsupported(explanation) => explanation,
        exit => panic!("unexpected end: {exit:?}"),
    }
}

#[track_caller]
fn assert_explained(explanation: &str, call: &str, alternative: &str) {
    for part in [call, "` (tests/it/refused_call.rs:", alternative] {
        assert!(explanation.contains(part), "{part:?} is not in {explanation:?}");
    }
}

fn somewhere() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 1))
}

#[test]
fn sockets_of_the_operating_system_are_refused() {
    let connect = explanation(|| async {
        let _ = tokio::net::TcpStream::connect(somewhere()).await;
    });
    assert_explained(&connect, "TcpStream::connect(", "a `Connector`");
    let by_name = explanation(|| async {
        let _ = tokio::net::TcpStream::connect("etcd:2379").await;
    });
    assert_explained(&by_name, "TcpStream::connect(", "no name service");
    let listen = explanation(|| async {
        let _ = tokio::net::TcpListener::bind("127.0.0.1:0").await;
    });
    assert_explained(&listen, "TcpListener::bind(", "the `Env`");
    let datagram = explanation(|| async {
        let _ = tokio::net::UdpSocket::bind("127.0.0.1:0").await;
    });
    assert_explained(&datagram, "UdpSocket::bind(", "the `Env`");
    let blocking = explanation(|| async {
        let _ = std::net::TcpStream::connect(somewhere());
    });
    assert_explained(&blocking, "std::net::TcpStream::connect(", "the `Env`");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the simulator refuses them")]
fn threads_are_refused() {
    let pool = explanation(|| async {
        let _ = tokio::task::spawn_blocking(|| ()).await;
    });
    assert_explained(&pool, "spawn_blocking(", "Call the function directly");
    let file = explanation(|| async {
        let _ = tokio::fs::read("file").await;
    });
    assert_explained(&file, "tokio::fs::read(", "use `std::fs`");
    let thread = explanation(|| async {
        let _ = std::thread::Builder::new().spawn(|| ());
    });
    assert_explained(&thread, "Builder::new().spawn(", "Call the function directly");
    let sleep = explanation(|| async { std::thread::sleep(Duration::from_millis(1)) });
    assert_explained(&sleep, "thread::sleep(", "`tokio::time::sleep`");
}

#[test]
fn thread_that_ends_within_the_call_is_allowed() {
    let report = run(machines(1, &["a"]), |world| async move {
        on(world, "a", |_| async {
            std::thread::scope(|scope| scope.spawn(|| 42).join().expect("no panic"))
        })
        .await
    });
    assert_eq!(report.result, 42);
}

#[test]
fn other_programs_are_refused() {
    let command = explanation(|| async {
        let _ = std::process::Command::new("true").status();
    });
    assert_explained(&command, "Command::new(", "no other programs");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "libraries do this")]
fn call_of_a_spawned_task_ends_the_process() {
    let hidden = explanation(|| async {
        tokio::spawn(async {
            while tokio::net::TcpStream::connect(somewhere()).await.is_err() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        });
    });
    assert_explained(&hidden, "TcpStream::connect(", "the `Env`");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the call is refused")]
fn tokio_spawn_is_refused_if_the_configuration_says_so() {
    let report = run(machines(1, &["a"]).refuse_tokio_spawn(), |world| async move {
        let program = world.start("a", "program", |_| async {
            tokio::spawn(async {});
            std::future::pending().await
        });
        program.exited().await
    });
    let Exit::Crashed(message) = report.result else { panic!("{:?}", report.result) };
    assert!(message.contains(file!()) && message.contains("`Env::tasks`"), "{message}");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test makes the refused call")]
fn thread_is_refused_even_if_the_program_returns_in_the_same_poll() {
    let report = run(machines(1, &["a"]), |world| async move {
        let program = |_| async {
            drop(tokio::task::spawn_blocking(|| ()));
            Ok(())
        };
        world.start("a", "program", program).exited().await
    });
    std::assert_matches!(report.result, Exit::Unsupported(_), "{:?}", report.result);
}
