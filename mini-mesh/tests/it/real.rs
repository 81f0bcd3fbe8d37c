//! A test of the proxy over real TCP on the loopback interface.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};

use harness_env::real::Machine;
use harness_env::{Env, Listener, Tasks};
use mini_mesh::{Config, Server, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Sends `response` to the first request of each connection and closes the connection.
fn serve(tasks: &Tasks, listener: Box<dyn Listener>, response: String) {
    tasks.spawn(async move {
        while let Ok(mut stream) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
}

fn http(body: &str) -> String {
    format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len())
}

async fn get(env: &Env, to: SocketAddr, host: &str) -> String {
    let mut stream = env.connect(to).await.unwrap();
    let request = format!("GET / HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

#[tokio::test]
async fn proxy_forwards_a_request_to_its_pod_over_real_tcp() {
    let local = Ipv4Addr::LOCALHOST.into();
    let env = Machine::new("mesh", std::env::temp_dir()).with_ip(local).env();
    let tasks = env.tasks();

    let pod = env.listen_port(0).await.unwrap();
    let port = pod.local_addr().port();
    serve(&tasks, pod, http("balance: 7"));
    let items = format!(
        r#"[{{"metadata":{{"name":"ledger"}},"subsets":[{{"addresses":[{{"ip":"127.0.0.1"}}],
            "ports":[{{"name":"http","port":{port}}}]}}]}},
            {{"metadata":{{"name":"new"}},"subsets":null}}]"#
    );
    let list = format!(r#"{{"metadata":{{"resourceVersion":"5"}},"items":{items}}}"#);
    let apiserver = env.listen_port(0).await.unwrap();
    let apiserver_addr = apiserver.local_addr();
    // The watch gets the list too, cannot parse it, and does not change the cache.
    serve(&tasks, apiserver, http(&list));

    let config = Config {
        listen_port: 0,
        admin_port: Some(0),
        ..Config::new(apiserver_addr, Version::V1_0_0)
    };
    let server = Server::bind(env.clone(), &config).await.unwrap();
    let (proxy, admin) = (server.proxy_addr(), server.admin_addr().unwrap());
    tasks.spawn(server.serve());

    assert!(get(&env, proxy, "ledger").await.ends_with("balance: 7"));
    assert!(get(&env, proxy, "new").await.starts_with("HTTP/1.1 502"));
    assert!(get(&env, admin, "ledger").await.starts_with("HTTP/1.1 404"));
}

#[test]
fn both_ports_are_on_loopback_unless_another_address_is_given() {
    for (flag, address) in [(None, "127.0.0.1"), (Some("--bind-address=127.0.0.3"), "127.0.0.3")] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mini-mesh"));
        command.args(["--port=0", "--admin-port=0"]).args(flag);
        let mut proxy = command.stdout(Stdio::piped()).spawn().unwrap();
        let log = BufReader::new(proxy.stdout.take().unwrap());
        let lines = Vec::from_iter(log.lines().map_while(Result::ok).take(2));
        proxy.kill().unwrap();
        proxy.wait().unwrap();
        let there = lines.iter().filter(|line| line.contains(&format!("listens on {address}:")));
        assert_eq!(there.count(), 2, "{lines:?}");
    }
}
