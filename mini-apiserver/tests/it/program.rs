//! Starts the program `mini-apiserver`, as a user does.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use harness_env::Env;
use harness_env::real::Machine;
use mini_apiserver::rest_client::{Client, Identity};
use serde_json::Value;

const PATH: &str = env!("CARGO_BIN_EXE_mini-apiserver");

/// Runs the program with arguments that it must refuse, and returns its message.
pub fn refusal(arguments: &[&str]) -> String {
    let mut command = Command::new(PATH);
    command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the program starts");
    let mut line = String::new();
    BufReader::new(child.stdout.take().expect("a pipe")).read_line(&mut line).expect("its output");
    if !line.is_empty() {
        let _ = child.kill();
    }
    let output = child.wait_with_output().expect("the program ends");
    assert_eq!(output.status.code(), Some(1), "{line}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// A running control plane, and a folder for its clients. Dropping it stops the program.
pub struct Program {
    child: Child,
    /// The folder with the kubeconfig.
    pub dir: PathBuf,
}

impl Program {
    /// Starts the program with its default, TLS, on a free port. `name` is that of its folder.
    pub fn start(name: &str, arguments: &[&str]) -> Self {
        Program::spawn(name, "--port=0", arguments, None)
    }

    /// As [`Program::start`], with plain HTTP, which [`Program::client`] needs.
    pub fn plain(name: &str, arguments: &[&str]) -> Self {
        Program::plain_with_files(name, arguments, None)
    }

    /// As [`Program::plain`], with a limit on its open files.
    pub fn plain_with_files(name: &str, arguments: &[&str], files: Option<u32>) -> Self {
        Program::spawn(name, "--insecure-port=0", arguments, files)
    }

    fn spawn(name: &str, port: &str, arguments: &[&str], files: Option<u32>) -> Self {
        let dir = std::env::temp_dir().join(format!("{name}-{}", std::process::id()));
        std::fs::create_dir_all(&dir).expect("a folder for the clients");
        let limit = files.map_or_default(|files| format!("ulimit -n {files} && "));
        let mut child = Command::new("sh")
            .args(["-c", &format!(r#"{limit}exec "$@""#), "sh", PATH])
            .args([port, "--kubeconfig"])
            .arg(dir.join("kubeconfig"))
            .args(arguments)
            .stdout(Stdio::piped())
            .spawn()
            .expect("the program starts");
        // It writes the kubeconfig before it prints where the file is.
        let output = child.stdout.take().expect("a pipe");
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line).expect("one line");
        assert!(line.starts_with("export KUBECONFIG="), "{line}");
        Program { child, dir }
    }

    /// Returns the path of the kubeconfig.
    pub fn kubeconfig(&self) -> PathBuf {
        self.dir.join("kubeconfig")
    }

    /// Returns the address of the server.
    pub fn address(&self) -> SocketAddr {
        let text = std::fs::read_to_string(self.kubeconfig()).expect("a kubeconfig");
        let config: Value = serde_json::from_str(&text).expect("JSON");
        let url = config["clusters"][0]["cluster"]["server"].as_str().expect("a server");
        url.split_once("://").expect("a URL").1.parse().expect("an address")
    }

    /// Waits until the server responds, and returns a client with its machine.
    pub async fn client(&self) -> (Env, Client) {
        let machine = Machine::new("test", &self.dir).with_ip(Ipv4Addr::LOCALHOST.into());
        let env = machine.env();
        let client = Client::new(&env, "test", self.address(), Identity::User("admin".into()));
        while client.get("/api/v1/namespaces").await.is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        (env, client)
    }

    /// Returns the program's process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the CPU time of the program's main thread.
    #[allow(dead_code, reason = "only the benchmark `growth` uses it")]
    pub fn cpu(&self) -> Duration {
        let times = std::fs::read_to_string(format!("/proc/{}/schedstat", self.child.id()));
        let times = times.expect("the program runs");
        Duration::from_nanos(
            times.split(' ').next().and_then(|it| it.parse().ok()).expect("a number"),
        )
    }

    /// Returns the memory of the program in bytes.
    pub fn memory(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id()));
        let status = status.expect("the program runs");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kilobytes = line.and_then(|line| line.split_whitespace().next()).expect("a number");
        kilobytes.parse::<usize>().expect("a number") * 1024
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}
