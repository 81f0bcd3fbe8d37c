//! Tests of many connections, clients that read or write slowly, and bodies that are too large.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use harness_env::local::LocalNet;
use harness_env::{Env, Listener, Stream, Tasks};
use harness_http::Pool;
use http::Request;
use http_body_util::{BodyExt, Full};
use mini_apiserver::cluster::Local;
use mini_apiserver::control_plane::Limited;
use mini_apiserver::rest_client::{Client, Identity};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::program::Program;

const NAMESPACE: &str = "/api/v1/namespaces/default";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// An apiserver that accepts two reads and two writes at a time.
struct Server {
    env: Env,
    address: SocketAddr,
    client: Client,
    _tasks: Tasks,
}

impl Server {
    async fn start() -> Self {
        let (net, ip) = (LocalNet::default(), IpAddr::from([10, 0, 0, 1]));
        let env = net.env("client", IpAddr::from([10, 0, 0, 2]), None);
        let tasks = env.tasks();

        let (machine, address) = (net.env("apiserver", ip, None), SocketAddr::new(ip, 80));
        let listener = machine.listen_port(80).await.expect("a free port");
        let listener = Box::new(Limited::new(listener, 100));
        let mut local = Local::new();
        local.cluster = local.cluster.apiserver_alone();
        let config = &mut local.cluster.apiserver;
        (config.max_in_flight, config.max_mutating_in_flight) = (2, 2);
        tasks.spawn(
            async move { local.run(listener, std::future::pending()).await.expect("it runs") },
        );
        let client = Client::new(&env, "test", address, Identity::User("admin".into()));
        while client.get(NAMESPACE).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Server { env, address, client, _tasks: tasks }
    }

    /// Sends the text of a request on a new connection.
    async fn send(&self, request: &str) -> Box<dyn Stream> {
        let mut stream = self.env.connect(self.address).await.expect("it listens");
        stream.write_all(request.as_bytes()).await.expect("it reads");
        stream
    }

    /// Sends a request without a body, and returns the status of the response.
    async fn status(&self, method: &str, path: &str) -> String {
        read_status(&mut self.send(&request(method, path, 0)).await).await
    }
}

fn request(method: &str, path: &str, length: usize) -> String {
    format!("{method} {path} HTTP/1.1\r\nhost: 10.0.0.1\r\ncontent-length: {length}\r\n\r\n")
}

/// Reads the beginning of a response.
async fn read_status(stream: &mut (impl AsyncReadExt + Unpin)) -> String {
    let mut line = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut line).await.expect("a response");
    String::from_utf8_lossy(&line[9..]).into_owned()
}

/// Returns a ConfigMap with a long text.
fn long_map(number: usize) -> Value {
    let text = "x".repeat(1_000_000);
    json!({ "metadata": { "name": format!("long-{number}") }, "data": { "text": text } })
}

#[tokio::test(start_paused = true)]
async fn slow_readers_are_in_flight_until_they_are_disconnected() {
    let server = Server::start().await;
    for number in 0..2 {
        server.client.create(MAPS, &long_map(number)).await.expect("it is valid");
    }
    let mut readers = Vec::new();
    for _ in 0..2 {
        let mut reader = server.send(&request("GET", MAPS, 0)).await;
        assert_eq!(read_status(&mut reader).await, "200");
        readers.push(reader);
    }
    assert_eq!(server.status("GET", NAMESPACE).await, "429");
    assert_eq!(server.status("GET", &format!("{MAPS}?watch=true")).await, "200");
    tokio::time::sleep(Duration::from_secs(61)).await;
    assert_eq!(server.status("GET", NAMESPACE).await, "200");
    let mut rest = Vec::new();
    let _ = readers[0].read_to_end(&mut rest).await;
    assert!(rest.len() < 1_000_000, "the response ends early");
}

#[tokio::test(start_paused = true)]
async fn slow_writers_are_in_flight_until_their_requests_time_out() {
    let server = Server::start().await;
    let unfinished = request("POST", MAPS, 100);
    let mut writers = [server.send(&unfinished).await, server.send(&unfinished).await];
    let mut refused = 0;
    for _ in 0..100 {
        refused += usize::from(server.status("POST", MAPS).await == "429");
    }
    assert!(refused > 0, "no request is refused");
    for writer in &mut writers {
        assert_eq!(read_status(writer).await, "504");
    }
    assert_eq!(server.status("POST", MAPS).await, "400", "an object is missing");
}

#[tokio::test(start_paused = true)]
async fn body_above_3_mb_is_refused_before_its_end() {
    let server = Server::start().await;
    let stream = server.send(&request("POST", MAPS, 1 << 40)).await;
    let (mut reader, mut writer) = tokio::io::split(stream);
    let endless = async {
        while writer.write_all(&[b' '; 4096]).await.is_ok() {}
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = endless => {}
        status = read_status(&mut reader) => assert_eq!(status, "413"),
    }
}

#[tokio::test]
async fn connection_above_the_maximum_is_closed() {
    let env = LocalNet::default().env("test", IpAddr::from([10, 0, 0, 1]), None);
    let listener = Limited::new(env.listen_port(80).await.expect("a free port"), 2);
    let connect = || env.connect(listener.local_addr());
    let _clients = [connect().await.expect("a queue"), connect().await.expect("a queue")];
    let accepted = [listener.accept().await.expect("it"), listener.accept().await.expect("it")];
    let mut third = connect().await.expect("a queue");
    let mut text = Vec::new();
    tokio::select! {
        _ = listener.accept() => panic!("a third connection is accepted"),
        end = third.read_to_end(&mut text) => assert_eq!(end.expect("the end"), 0),
    }
    drop(accepted);
    let _fourth = connect().await.expect("a queue");
    listener.accept().await.expect("the others are closed");
}

#[tokio::test]
#[ignore = "slow"]
async fn ten_thousand_watches_need_little_memory() {
    let files = rlimit::increase_nofile_limit(u64::MAX).expect("a limit");
    // The program has the same limit. Both need some files for themselves.
    let count = usize::try_from(files.saturating_sub(500)).unwrap_or(usize::MAX).min(10_000);
    let program = Program::plain("watches", &["--no-nodes"]);
    let (env, client) = program.client().await;
    let (address, before) = (program.address(), program.memory());
    let pool = Pool::new(&env, 0, Duration::ZERO);
    let mut watches = Vec::new();
    for _ in 0..count {
        let mut connection = pool.connect(address).await.expect("it is accepted");
        let request =
            Request::get(format!("{MAPS}?watch=true&resourceVersion=0&labelSelector=new"));
        let request = request.header("host", "localhost").body(Full::<Bytes>::default());
        let request = request.expect("a request");
        let response = connection.sender.send_request(request).await.expect("a watch");
        watches.push((response.into_body(), connection));
    }
    let map = json!({ "metadata": { "name": "news", "labels": { "new": "" } } });
    client.create(MAPS, &map).await.expect("the server responds");
    for (events, _) in &mut watches {
        let event = events.frame().await.expect("the watch goes on").expect("an event");
        assert!(event.data_ref().is_some_and(|event| event.starts_with(br#"{"type":"ADDED""#)));
    }
    let each = (program.memory() - before) / count;
    println!("{count} watches, {each} bytes each");
    assert!(each < 50_000, "each of {count} watches needs {each} bytes");
}

#[tokio::test]
async fn unread_responses_need_little_memory() {
    const READERS: usize = 50;
    const OBJECTS: usize = 5;
    let program = Program::plain("readers", &["--no-nodes"]);
    let (env, client) = program.client().await;
    for number in 0..OBJECTS {
        client.create(MAPS, &long_map(number)).await.expect("it is valid");
    }
    client.list(MAPS).await.expect("the server responds");
    let before = program.memory();
    let mut readers = Vec::new();
    for _ in 0..READERS {
        let mut reader = env.connect(program.address()).await.expect("it is accepted");
        reader.write_all(request("GET", MAPS, 0).as_bytes()).await.expect("it reads");
        assert_eq!(read_status(&mut reader).await, "200");
        readers.push(reader);
    }
    let growth = program.memory().saturating_sub(before);
    println!("{growth} bytes for {READERS} readers");
    assert!(growth < READERS * OBJECTS * 1_000_000 / 2, "{growth} bytes");
}

#[tokio::test]
#[ignore = "slow"]
async fn memory_levels_off_under_updates_of_one_object() {
    /// After these updates, the history of watches and the log of etcd are full.
    const FIRST: usize = 1_000;
    const UPDATES: usize = 3_000;
    const BYTES: usize = 100_000;
    let program = Program::plain("updates", &["--no-nodes"]);
    let (_env, client) = program.client().await;
    client.create(MAPS, &json!({ "metadata": { "name": "busy" } })).await.expect("it is valid");
    let (mut before, text) = (0, "x".repeat(BYTES));
    for number in 0..FIRST + UPDATES {
        if number == FIRST {
            before = program.memory();
        }
        let map = json!({ "metadata": { "name": "busy" }, "data": { "text": text, "n": number.to_string() } });
        client.update(&format!("{MAPS}/busy"), &map).await.expect("it exists");
    }
    let growth = program.memory().saturating_sub(before);
    println!("{growth} bytes for {UPDATES} updates");
    assert!(growth < UPDATES * BYTES / 2, "{growth} bytes");
}

#[tokio::test]
async fn idle_connections_leave_descriptors_for_the_storage() {
    let dir = std::env::temp_dir().join(format!("mini-apiserver-idle-{}", std::process::id()));
    let arguments = ["--no-nodes", "--data-dir", dir.to_str().expect("UTF-8")];
    let program = Program::plain_with_files("idle", &arguments, Some(300));
    let (env, client) = program.client().await;
    let mut idle = Vec::new();
    for _ in 0..400 {
        idle.push(env.connect(program.address()).await.expect("the kernel accepts it"));
    }
    // The last connection is above the limit.
    let mut text = Vec::new();
    let _ = idle[399].read_to_end(&mut text).await;
    // More writes than lie between two snapshots, on the connection that the client has already.
    for number in 0..2_200 {
        let map = json!({ "metadata": { "name": format!("map-{number}") } });
        client.create(MAPS, &map).await.expect("the storage works");
    }
    drop(program);
    std::fs::remove_dir_all(&dir).expect("the data is there");
}
