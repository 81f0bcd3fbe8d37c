//! Starts the program with the command lines of test suites.

use std::process::Stdio;

use anatomy_proto::etcdserverpb::watch_request::RequestUnion;
use anatomy_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use harness_env::real::Machine;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};

use super::port;
use super::world::{Client, Dir};

const READY: &str = "ready to serve client requests";

fn command(dir: &Dir, flags: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mini-etcd"));
    command.args(["-listen-peer-urls", "http://127.0.0.1:0"]).args(flags.split_whitespace());
    command.current_dir(dir).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// Returns the line of standard output with which a member becomes ready.
async fn ready(member: &mut Child) -> String {
    let mut lines = BufReader::new(member.stdout.as_mut().unwrap()).lines();
    loop {
        let line = lines.next_line().await.unwrap().expect("the member runs");
        if line.contains(READY) {
            return line;
        }
    }
}

async fn start(dir: &Dir, flags: &str) -> Child {
    let mut member = command(dir, &format!("-log-outputs stdout {flags}")).spawn().unwrap();
    ready(&mut member).await;
    member
}

/// Returns the status of a page at a Unix socket, or `None` if nothing listens there.
async fn status(dir: &Dir, socket: &str, page: &str) -> Option<u16> {
    let mut stream = UnixStream::connect(dir.as_ref().join(socket)).await.ok()?;
    let request = format!("GET {page} HTTP/1.1\r\nHost: e\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response.split(' ').nth(1)?.parse().ok()
}

async fn etcdctl(dir: &Dir, words: &str) -> String {
    let mut command = Command::new("etcdctl");
    command.args(["--dial-timeout=60s", "--command-timeout=60s"]).args(words.split(' '));
    let output = command.env("ETCDCTL_API", "3").current_dir(dir).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn socket_is_replaced_only_if_a_killed_member_has_left_it() {
    let dir = Dir::new("socket");
    // As test/integration/framework/etcd.go of Kubernetes 1.35, which has the socket in the data directory.
    let socket = dir.as_ref().join("etcd.sock");
    let flags = format!(
        "--data-dir . --listen-client-urls unix://{} --advertise-client-urls http://127.0.0.111:0 \
         --quota-backend-bytes 8589934592",
        socket.display()
    );
    let refusal = async |flags: &str| {
        let output = command(&dir, flags).output().await.unwrap();
        assert_eq!(output.status.code(), Some(1));
        String::from_utf8(output.stderr).unwrap()
    };
    std::fs::write(&socket, "notes").unwrap();
    assert!(refusal(&flags).await.contains("cannot listen on unix://"));
    assert_eq!(std::fs::read_to_string(&socket).unwrap(), "notes");
    std::fs::remove_file(&socket).unwrap();

    let mut member = start(&dir, &flags).await;
    assert!(refusal(&format!("{flags} --data-dir other")).await.contains("in use"));
    assert_eq!(status(&dir, "etcd.sock", "/version").await, Some(200));
    member.kill().await.unwrap();
    assert!(socket.exists());
    let mut member = start(&dir, &flags).await;
    assert_eq!(status(&dir, "etcd.sock", "/version").await, Some(200));
    let stop = format!("kill {}", member.id().unwrap());
    assert!(Command::new("sh").args(["-c", &stop]).status().await.unwrap().success());
    assert!(member.wait().await.unwrap().success() && !socket.exists());
}

#[tokio::test]
async fn members_replicate_and_serve_etcdctl_over_sockets() {
    if !test_support::requires("etcdctl") {
        return;
    }
    let dir = Dir::new("socket-cluster");
    let mut members = [1, 2].map(|n| {
        let flags = format!(
            "-name m{n} -listen-client-urls unix://c:{n} -advertise-client-urls unix://c:{n} \
             -listen-peer-urls unix://p:{n} -initial-advertise-peer-urls unix://p:{n} \
             -initial-cluster m1=unix://p:1,m2=unix://p:2 -unsafe-no-fsync -log-outputs stdout"
        );
        command(&dir, &flags).spawn().unwrap()
    });
    for member in &mut members {
        ready(member).await;
    }
    etcdctl(&dir, "--endpoints unix://c:1 put a b").await;
    assert_eq!(etcdctl(&dir, "--endpoints unix://c:2 get a").await, "a\nb\n");
    let list = etcdctl(&dir, "--endpoints unix://c:2 member list").await;
    assert!(list.contains("m1, unix://p:1, unix://c:1"), "{list}");
}

#[tokio::test]
async fn each_listener_serves_its_own_pages() {
    let dir = Dir::new("pages");
    let flags = "--listen-client-urls unix://calls --advertise-client-urls unix://calls \
                 --listen-client-http-urls unix://pages --listen-metrics-urls unix://metrics";
    let mut member = start(&dir, flags).await;
    for (socket, expected) in
        [("calls", [404, 404]), ("pages", [200, 200]), ("metrics", [200, 404])]
    {
        let found =
            [status(&dir, socket, "/metrics").await, status(&dir, socket, "/version").await];
        assert_eq!(found, expected.map(Some), "{socket}");
    }
    member.kill().await.unwrap();
    // A member without a quorum is never ready.
    let cluster = "--initial-cluster default=http://localhost:2380,absent=unix://absent";
    let _member = command(&dir, &format!("{flags} {cluster} --data-dir other")).spawn().unwrap();
    let health = loop {
        match status(&dir, "metrics", "/health").await {
            Some(health) => break health,
            None => tokio::time::sleep(std::time::Duration::from_millis(20)).await,
        }
    };
    assert_eq!(health, 503);
}

#[tokio::test]
async fn idle_watch_gets_progress_at_the_given_interval() {
    let (dir, addr) = (Dir::new("progress"), port::free());
    let flags = format!(
        "--listen-client-urls http://{addr} --advertise-client-urls http://{addr} \
         --experimental-watch-progress-notify-interval 100ms"
    );
    let _member = start(&dir, &flags).await;
    let env = Machine::new("client", dir.as_ref()).env();
    let tasks = env.tasks();
    let client = Client::connect(&env, &tasks, addr).await;
    let revision = client.put("other", "1").await.unwrap();
    let create =
        WatchCreateRequest { key: "a".into(), progress_notify: true, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut responses =
        client.watch().watch(tokio_stream::once(request)).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    // The default interval is ten minutes.
    let next = tokio::time::timeout(std::time::Duration::from_mins(2), responses.message());
    let progress = next.await.unwrap().unwrap().unwrap();
    assert_eq!((progress.events.len(), progress.header.unwrap().revision), (0, revision));
}

#[tokio::test]
async fn log_goes_to_each_output_in_its_format_and_level() {
    let dir = Dir::new("log-outputs");
    let urls = "--listen-client-urls unix://c --advertise-client-urls unix://c";
    let file = dir.as_ref().join("etcd.log");
    std::fs::write(&file, "earlier\n").unwrap();
    for level in ["--debug", "--log-package-levels *=INFO"] {
        let flags = format!(
            "{urls} --log-outputs etcd.log,stdout --log-format json --log-level error {level}"
        );
        let mut member = command(&dir, &flags).spawn().unwrap();
        let line = ready(&mut member).await;
        member.start_kill().unwrap();
        assert_eq!(member.wait_with_output().await.unwrap().stderr, b"");
        let log = std::fs::read_to_string(&file).unwrap();
        assert!(
            line.starts_with('{') && log.starts_with("earlier\n") && log.contains(&line),
            "{log}"
        );
    }
    for (flags, expected) in [
        ("--log-outputs absent/etcd.log", "--log-outputs absent/etcd.log: No such file"),
        ("--log-outputs systemd/journal", "does not write to the journal"),
        ("-enable-v2", "--enable-v2=true is not supported: mini-etcd has no v2 API"),
    ] {
        let output = command(&dir, flags).output().await.unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && message.contains(expected), "{message}");
    }
}
