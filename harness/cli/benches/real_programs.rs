//! The CPU time of a virtual minute of three real members, beside a real minute of the same cluster, and the
//! share of anatomy in the CPU time of three systems.
//!
//! It needs the programs of `.ci/programs` on the `PATH`, and the ports 23791 to 23796 of the loopback interface.

#![expect(clippy::disallowed_methods, reason = "the second cluster runs in real time")]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

const SCENARIO: &str = include_str!("../../../docs/real-programs/three-members.toml");
const SYSTEMS: [(&str, &str); 3] = [
    ("etcd", "docs/real-programs/three-members.toml --program etcd=etcd"),
    ("ZooKeeper", "docs/real-programs/zookeeper.toml"),
    ("Kubernetes", "harness/cli/benches/smallest-plane.toml --program kubernetes=FOLDER"),
];
const WRITES_PER_SECOND: u32 = 12;
/// The unit of the times in /proc (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns the sum of two fields of a process's `stat`, from the one with this number on, in seconds.
fn cpu_time(process: &str, field: usize) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).expect("the process");
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(field - 3);
    fields.take(2).map(|it| it.parse::<f64>().expect("a number")).sum::<f64>() / TICKS_PER_SECOND
}

/// Returns the CPU time of a run with its programs. `more` is added to the scenario.
fn simulated(folder: &Path, seconds: u32, more: &str) -> f64 {
    let text = SCENARIO.replace("rate = 5", &format!("rate = {WRITES_PER_SECOND}"));
    let path = folder.join("cluster.toml");
    std::fs::write(&path, text.replace("+30s", &format!("+{seconds}s")) + more).expect("a file");
    let before = cpu_time("self", 16);
    let mut run = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    run.arg("run").arg(path).args(["--program", "etcd=etcd"]).env("ANATOMY_STATE", folder);
    let output = run.output().expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    cpu_time("self", 16) - before
}

/// Returns the CPU time of anatomy itself in a run, and that of its programs.
fn shares(folder: &Path, arguments: &[String]) -> [f64; 2] {
    let mut run = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    run.args(["run", "--quiet"]).args(arguments).env("ANATOMY_STATE", folder);
    run.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let mut run = run.stdout(Stdio::null()).spawn().expect("the program starts");
    let process = run.id().to_string();
    // A process keeps its times until it is reaped.
    while !std::fs::read_to_string(format!("/proc/{process}/stat")).expect("it").contains(") Z ") {
        sleep(Duration::from_millis(100));
    }
    let times = [14, 16].map(|field| cpu_time(&process, field));
    assert!(run.wait().expect("it has ended").success(), "{arguments:?}");
    times
}

struct Member(Child);

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Returns the CPU time of the members in a real minute.
fn real(folder: &Path) -> f64 {
    let url = |port: u32| format!("http://127.0.0.1:{}", 23790 + port);
    let cluster = [1, 2, 3].map(|n| format!("{n}={}", url(3 + n))).join(",");
    let members = [1, 2, 3].map(|n| {
        let mut etcd = Command::new("etcd");
        etcd.args(["--name", &n.to_string(), "--initial-cluster", &cluster]);
        etcd.args(["--listen-client-urls", &url(n), "--advertise-client-urls", &url(n)]);
        etcd.args([
            "--listen-peer-urls",
            &url(3 + n),
            "--initial-advertise-peer-urls",
            &url(3 + n),
        ]);
        Member(etcd.current_dir(folder).stderr(Stdio::null()).spawn().expect("etcd starts"))
    });
    let used = || members.iter().map(|it| cpu_time(&it.0.id().to_string(), 14)).sum::<f64>();
    // These members run in real time. Their start and first election are not measured.
    sleep(Duration::from_secs(5));
    let before = used();
    for _ in 0..60 * WRITES_PER_SECOND {
        let (body, mut status) = (r#"{"key": "a2V5", "value": "dmFsdWU="}"#, String::new());
        let mut stream = TcpStream::connect("127.0.0.1:23791").expect("the member listens");
        let request =
            format!("POST /v3/kv/put HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes()).expect("a request");
        BufReader::new(stream).read_line(&mut status).expect("an answer");
        assert!(status.contains(" 200 "), "{status}");
        sleep(Duration::from_secs(1) / WRITES_PER_SECOND);
    }
    used() - before
}

fn main() {
    let folder = tempfile::tempdir().expect("a folder");
    let minute = |more| simulated(folder.path(), 70, more) - simulated(folder.path(), 10, more);
    let trap = "[[step]]\nact = 'work'\nat = '+1s'\nactor = 'a'\naction = 'trap'\non = 'a follower'\npoint = 1";
    let (plain, with_points, real) = (minute(""), minute(trap), real(folder.path()));
    println!(
        "| three members, {WRITES_PER_SECOND} writes a second | CPU time of a minute | ratio |\n|---|---|---|"
    );
    for (name, time) in
        [("in real time", real), ("in virtual time", plain), ("the same with points", with_points)]
    {
        println!("| {name} | {time:.1} s | {:.2} |", time / real);
    }
    println!("\n| system | CPU time of a run | share of anatomy |\n|---|---|---|");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let plane = std::env::split_paths(&path).find(|it| it.join("kube-apiserver").is_file());
    let plane = plane.expect("kube-apiserver is on the PATH");
    for (name, arguments) in SYSTEMS {
        let arguments =
            arguments.split(' ').map(|it| it.replace("FOLDER", &plane.to_string_lossy()));
        let [own, programs] = shares(folder.path(), &Vec::from_iter(arguments));
        println!("| {name} | {:.1} s | {:.0} % |", own + programs, 100.0 * own / (own + programs));
    }
}
