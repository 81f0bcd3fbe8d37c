//! Programs with their own addresses on the simulated network.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use harness_sim::Side;
use harness_vtime::{Base, Launch, Record, Root, Store};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

use crate::cluster::*;
use crate::driver::*;

/// Prepares a function of `addresses.py`.
fn program(function: &str) -> Launch {
    launch(&["python3", "-u", &source("addresses.py"), function])
}

fn text(lines: Vec<(u64, String)>) -> Vec<String> {
    lines.into_iter().map(|(second, line)| format!("{second} {line}")).collect()
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

#[test]
fn programs_see_the_addresses_of_their_pods_and_of_a_service() {
    if !has_python() {
        return;
    }
    let lines = simulate(|cluster| async move {
        cluster.start(B, program("echo")).await;
        cluster.run(A, program("visit")).await;
    });
    let expected = [
        "1 10.1.0.1 reaches 10.2.0.1 and is seen as ::ffff:10.1.0.1",
        "1 10.1.0.1 reaches 10.96.0.80 and is seen as ::ffff:10.1.0.1",
        "1 ECONNREFUSED",
        "1 ECONNREFUSED",
        "1 ECONNREFUSED",
        "1 ENETUNREACH",
        "1 EADDRNOTAVAIL",
    ];
    assert_eq!(text(lines), expected);
}

#[test]
fn megabytes_arrive_whole_after_a_partition_that_blocks_the_writer() {
    if !has_python() {
        return;
    }
    let lines = simulate(|cluster| async move {
        cluster.start(B, program("echo")).await;
        let client = cluster.start(A, program("flood")).await;
        sleep(seconds(5)).await;
        let fault = cluster.world.partition(Side::Machine("a".into()), Side::Machine("b".into()));
        sleep(seconds(20)).await;
        cluster.world.end(fault);
        client.exited().await;
    });
    let lines: Vec<_> = lines.iter().map(|(second, line)| (*second >= 25, line.as_str())).collect();
    assert_eq!(lines, [(false, "blocked"), (true, "equal: True")]);
}

/// Returns the output of a client that loses its path to the server after 5 s.
fn partitioned(client: &'static str) -> Vec<String> {
    text(simulate(move |cluster| async move {
        cluster.start(B, program("echo")).await;
        let client = cluster.start(A, program(client)).await;
        sleep(seconds(5)).await;
        cluster.world.partition(Side::Machine("a".into()), Side::Machine("b".into()));
        client.exited().await;
    }))
}

#[test]
fn partition_ends_attempts_by_their_limits_and_connections_by_keepalive() {
    if !has_python() {
        return;
    }
    assert_eq!(partitioned("cut_off"), ["13 timed out", "101 ETIMEDOUT", "228 ETIMEDOUT"]);
}

#[test]
fn user_timeout_limits_retransmissions() {
    if !has_python() {
        return;
    }
    assert_eq!(partitioned("impatient"), ["15 ETIMEDOUT"]);
}

#[test]
fn killed_program_resets_what_it_has_not_read_and_frees_its_port() {
    if !has_python() {
        return;
    }
    let lines = simulate(|cluster| async move {
        let server = cluster.start(B, program("deaf")).await;
        let client = cluster.start(A, program("unheard")).await;
        sleep(seconds(5)).await;
        cluster.world.kill(&server);
        sleep(seconds(5)).await;
        cluster.start(B, program("echo")).await;
        client.exited().await;
    });
    assert_eq!(text(lines), ["5 ECONNRESET", "5 ECONNREFUSED", "15 ::ffff:10.1.0.1"]);
}

#[test]
fn programs_of_one_pod_share_loopback_and_wake_each_other() {
    if !has_namespaces() || !has_python() {
        return;
    }
    let store = Arc::new(Store::new().unwrap());
    store.create_folder("volume", 0o755).unwrap();
    let programs = ["sidecar", "main"].map(|name| {
        let mut launch = program(name);
        let python = launch.find_program().unwrap();
        let base = Base::of_machine(&[python.clone(), source("").into()]).unwrap();
        let mut root = Root::new(store.clone(), name, &base).unwrap();
        root.mount(Path::new("volume"), Path::new("/volume"), false).unwrap();
        launch.root(Arc::new(root), [0, 0], python).directory("/volume");
        launch
    });
    let lines = simulate(|cluster| async move {
        let [sidecar, main] = programs;
        cluster.start(A, sidecar).await;
        cluster.run(A, main).await;
    });
    assert_eq!(text(lines), ["1 EADDRINUSE", "1 by TCP", "1 by a Unix socket"]);
}

#[test]
fn simulated_programs_reach_a_real_one_and_know_its_connections() {
    if !has_python() {
        return;
    }
    let lines = simulate(|cluster| async move {
        let network = cluster.network.clone();
        let server = cluster.world.start("a", "server", |env| async move {
            let began = Instant::now();
            let mut stream = env.listen_port(80).await.unwrap().accept().await.unwrap();
            assert_eq!(stream.read_u8().await.unwrap(), b'!');
            let peer = stream.peer_addr();
            assert_eq!(network.origin(peer), Some(SocketAddr::from((B, 32_768))));
            assert_eq!(network.sender(peer), Some(0));
            assert_eq!((network.sent(peer).unwrap() - began).as_secs(), 3);
            let mut back = env.connect((B, 8080).into()).await.unwrap();
            back.write_all(b"hello").await.unwrap();
            back.shutdown().await.unwrap();
            let mut answer = String::new();
            back.read_to_string(&mut answer).await.unwrap();
            assert_eq!(answer, format!("::ffff:{}\nhello", env.ip()));
            Ok(())
        });
        let mut launch = program("call_and_echo");
        launch.env("SERVER", cluster.world.ip("a").to_string());
        cluster.start(B, launch).await;
        assert_eq!(server.exited().await, harness_sim::Exit::Returned(Ok(())));
        let interface = cluster.interfaces.lock()[&B].clone();
        assert!(interface.connect(8081).is_err());
        let mut line = [0; 17];
        interface.connect(8080).unwrap().read_exact(&mut line).await.unwrap();
        assert_eq!(&line, b"::ffff:127.0.0.1\n");
    });
    assert_eq!(lines, []);
}

/// Runs a program that asks for names, and connects to one that appears after 30 s.
fn assert_names_resolve(command: &[&str]) {
    if !has_namespaces() || !["python3", "unshare", "mount"].into_iter().all(test_support::requires)
    {
        return;
    }
    // The surroundings of a pod. The nested namespace gives an ordinary user the right to mount.
    let script = r#"file=$(readlink -m /etc/resolv.conf); [ -e "$file" ] || install -D /dev/null "$file"
        mount --bind "$RESOLVER" "$file" && exec "$@""#;
    let mut launch = launch(
        &[
            &["unshare", "--map-current-user", "--keep-caps", "--mount", "sh", "-c", script, "sh"],
            command,
        ]
        .concat(),
    );
    let settings = "nameserver 10.96.0.10\nsearch shop.svc.test svc.test\noptions ndots:5\n";
    let path = launch.file("resolv.conf", settings);
    launch.env("RESOLVER", path).env_remove("JAVA_TOOL_OPTIONS");
    let lines = simulate(|cluster| async move {
        let add = |name: &str, records| cluster.names.0.lock().insert(name.to_owned(), records);
        add(
            "many.shop.svc.test",
            (1..=100).map(|n| Record::Address(Ipv4Addr::new(10, 3, 0, n))).collect(),
        );
        let service = Record::Service { port: 8080, target: "late.shop.svc.test".to_owned() };
        add("_web._tcp.many.shop.svc.test", vec![service]);
        add("alias.other.svc.test", vec![Record::Alias("many.shop.svc.test".to_owned())]);
        add("1.0.2.10.in-addr.arpa", vec![Record::Pointer("late.shop.svc.test".to_owned())]);
        cluster.start(B, program("echo")).await;
        let client = cluster.start(A, launch).await;
        sleep(seconds(30)).await;
        add("late.shop.svc.test", vec![Record::Address(B)]);
        client.exited().await;
    });
    assert_eq!(
        text(lines),
        ["0 100", "0 100", "0 unknown", "60 ::ffff:10.1.0.1", "60 late.shop.svc.test"]
    );
}

#[test]
fn names_resolve_for_the_c_library() {
    assert_names_resolve(&["python3", "-u", &source("addresses.py"), "names"]);
}

#[test]
fn names_resolve_for_java() {
    if test_support::requires("java") {
        assert_names_resolve(&["java", "-XX:TieredStopAtLevel=1", &source("Names.java")]);
    }
}

#[test]
fn names_resolve_for_go() {
    if let Some(program) = go() {
        assert_names_resolve(&[program, "names"]);
    }
}

#[test]
fn real_etcd_members_that_start_together_elect_a_leader_and_repeat_their_logs() {
    if !(test_support::requires("etcd") && test_support::requires("etcdctl") && can_trace()) {
        return;
    }
    let member = |ip: Ipv4Addr| {
        let script = format!(
            "exec etcd --name {ip} --data-dir $TMPDIR/data --initial-cluster {A}=http://{A}:2380,{B}=http://{B}:2380 \
             --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://{ip}:2380 \
             --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{ip}:2379"
        );
        launch(&["sh", "-c", &script])
    };
    let play = || {
        let members = [A, B].map(|ip| (ip, member(ip)));
        let script =
            format!("sleep 8; etcdctl put key value; etcdctl --endpoints {B}:2379 get key");
        let client = launch(&["sh", "-c", &script]);
        text(simulate(|cluster| async move {
            for (ip, launch) in members {
                cluster.start(ip, launch).await;
            }
            cluster.run(A, client).await;
        }))
    };
    let first = play();
    assert_eq!(first[first.len() - 3..], ["8 OK", "8 key", "8 value"]);
    // Without namespaces, the logs name different folders.
    if has_namespaces() {
        assert_eq!(play(), first);
    }
}

#[test]
fn datagrams_reach_other_pods_and_are_lost_in_a_partition() {
    if !has_python() {
        return;
    }
    let lines = simulate(|cluster| async move {
        cluster.start(B, program("echo_datagrams")).await;
        let client = cluster.start(A, program("send_datagrams")).await;
        sleep(seconds(5)).await;
        let fault = cluster.world.partition(Side::Machine("a".into()), Side::Machine("b".into()));
        sleep(seconds(2)).await;
        cluster.world.end(fault);
        client.exited().await;
    });
    let expected = [
        "1 16 ping of 10.1.0.1 from 10.2.0.1",
        "1 60012 ping of 10.1.0.1 from 10.2.0.1",
        "1 16 ping of 10.1.0.1 from 10.96.0.80",
        "1 16 ping of 10.1.0.1 from 10.2.0.1",
        "1 ECONNREFUSED",
        "1 ECONNREFUSED",
        "8 timed out",
        "13 16 ping of 10.1.0.1 from 10.2.0.1",
    ];
    assert_eq!(text(lines), expected);
}

#[test]
fn programs_find_their_address_and_route_through_netlink() {
    if !test_support::requires("ip") || !can_trace() {
        return;
    }
    let script = "hostname -I; ip -br address; ip -br link show eth0; ip route; ip route get 10.2.0.1; \
                  ! ip link set eth0 down";
    let lines =
        simulate(move |cluster| async move { cluster.run(A, launch(&["sh", "-c", script])).await });
    let expected = [
        "10.1.0.1",
        "lo UNKNOWN 127.0.0.1/8 ::1/128",
        "eth0 UP 10.1.0.1/32",
        "eth0 UP 02:00:0a:01:00:01 <BROADCAST,MULTICAST,UP,LOWER_UP>",
        "default via 169.254.1.1 dev eth0 src 10.1.0.1",
    ];
    let lines = words(lines);
    assert_eq!(lines[..5], expected);
    assert!(lines[5].starts_with("10.2.0.1 via 169.254.1.1 dev eth0 src 10.1.0.1"), "{lines:?}");
    assert!(lines.last().unwrap().ends_with("Operation not permitted"), "{lines:?}");
}

/// Returns lines with one space between their words.
fn words(lines: Vec<(u64, String)>) -> Vec<String> {
    lines.iter().map(|(_, line)| Vec::from_iter(line.split_whitespace()).join(" ")).collect()
}

#[test]
fn ss_lists_the_sockets_of_its_pod() {
    if !test_support::requires("ss") || !has_python() {
        return;
    }
    let lines = simulate(|cluster| async move {
        cluster.start(B, program("echo")).await;
        cluster.start(B, program("echo_datagrams")).await;
        let script = "sleep 1; exec 3<> /dev/tcp/127.0.0.1/8080; sleep 1; ss -Hatun; tail -n 1 /proc/net/route";
        cluster.run(B, launch(&["bash", "-c", script])).await;
    });
    let expected = [
        "udp UNCONN 0 0 0.0.0.0:8080 0.0.0.0:*",
        "udp UNCONN 0 0 0.0.0.0:53 0.0.0.0:*",
        "tcp ESTAB 0 0 127.0.0.1:32768 127.0.0.1:8080",
        "tcp LISTEN 0 0 *:8080 *:*",
        "tcp ESTAB 0 0 [::ffff:127.0.0.1]:8080 [::ffff:127.0.0.1]:32768",
        "eth0 00000000 0101FEA9 0003 0 0 0 00000000 0 0 0",
    ];
    assert_eq!(words(lines), expected);
}

#[test]
fn proc_names_the_owner_of_a_socket() {
    if !test_support::requires("ss") || !has_namespaces() || !has_python() {
        return;
    }
    let script = r#"
import os, socket, subprocess
sockets = [socket.create_server(('', 80)), socket.socket(type=socket.SOCK_DGRAM)]
sockets[1].bind(('', 81))
subprocess.run('ss -Hlntup | grep -o "pid=.*"', shell=True)
listed = int(open('/proc/net/tcp').readlines()[1].split()[9])
paths = ['/proc/1/fd/3', '/proc/self/fd/3', '/proc/1/task/1/fd/3', '/dev/fd/3']
links = [*map(os.readlink, paths), os.readlink('3', dir_fd=os.open('/proc/1/fd', 0))]
assert set(links) == {f'socket:[{listed}]'}, links
assert {os.stat(it).st_ino for it in [3, *paths]} == {listed}
print(os.readlink('/proc/1/fd/0'))
"#;
    let owner = launch(&["/usr/bin/python3", "-c", script]);
    let lines = simulate(|cluster| async move { cluster.run(A, owner).await });
    assert_eq!(words(lines), ["pid=1,fd=4))", "pid=1,fd=3))", "/dev/null"]);
}
