//! Starts `etcd` and `kube-apiserver` with the steps and the flags of envtest (controller-runtime
//! pkg/internal/testing/controlplane). The benchmark starts the real programs in the same way.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use http::Request;
use mini_apiserver::control_plane::secure_kubeconfig;
use mini_apiserver::tls::{Authority, Connector};
use tempfile::TempDir;

use super::https::Client;

/// The pause between two questions whether a program is ready.
const POLL: Duration = Duration::from_millis(5);
const POLLS_MAX: usize = 36_000;

/// Runs `mini-apiserver envtest` with a folder below `parent`, and returns the printed path.
pub fn assets(parent: &Path, arguments: &[&str]) -> PathBuf {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mini-apiserver"));
    let output = command.arg("envtest").args(arguments).env("XDG_CACHE_HOME", parent).output();
    let output = output.expect("the program starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim_end_matches('\n').into()
}

/// The running programs. Dropping it kills them.
pub struct Environment {
    /// etcd and the apiserver.
    pub programs: Vec<Child>,
    /// A client with a certificate of `system:masters`.
    pub admin: Client,
    /// The folder with the certificates, the file `log`, and the kubeconfigs `admin` and `ann`. The
    /// user ann is in the group dev.
    pub dir: TempDir,
}

impl Environment {
    /// Starts the programs of a folder, or with an empty path those on the `PATH`.
    pub async fn start(assets: &Path, more: &[&str]) -> Self {
        let listeners =
            [(); 3].map(|()| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port"));
        let [clients, peers, secure] = listeners.map(|it| it.local_addr().expect("an address"));
        let dir = tempfile::tempdir().expect("a folder");
        let admin = Client::new(secure, Some(write_certificates(dir.path(), secure)));
        let mut environment = Environment { programs: Vec::new(), admin, dir };
        let flags = format!(
            "--advertise-client-urls=http://{clients} --data-dir=etcd \
             --listen-client-urls=http://{clients} --listen-peer-urls=http://{peers}"
        );
        environment.spawn(&assets.join("etcd"), &flags, "--unsafe-no-fsync=true", &[]);
        wait_for(&environment, &Client::new(clients, None), "/health").await;
        let flags = format!(
            "--allow-privileged=true --authorization-mode=RBAC --bind-address=127.0.0.1 --cert-dir=. \
             --client-ca-file=client-cert-auth-ca.crt --disable-admission-plugins=ServiceAccount \
             --etcd-servers=http://{clients} --secure-port={} \
             --service-account-issuer=https://{secure}/ --service-account-key-file=sa-signer.crt \
             --service-account-signing-key-file=sa-signer.key --service-cluster-ip-range=10.0.0.0/24",
            secure.port()
        );
        environment.spawn(&assets.join("kube-apiserver"), &flags, "--insecure-port=0", more);
        // envtest asks without a certificate, and trusts any server.
        let server = std::fs::read(environment.dir.path().join("apiserver.crt")).expect("written");
        let anonymous = Client::new(secure, Some(Connector::new(&server).expect("a certificate")));
        wait_for(&environment, &anonymous, "/healthz").await;
        wait_for(&environment, &environment.admin, "/api/v1/namespaces/default").await;
        environment
    }

    /// Returns what the programs have written.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).expect("a log")
    }

    /// Starts a program, with the flag `optional` if its help lists that.
    fn spawn(&mut self, program: &Path, flags: &str, optional: &str, more: &[&str]) {
        let help = Command::new(program).arg("--help").output().expect("the program starts");
        assert!(help.status.success(), "{help:?}");
        let help = String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).into_owned();
        let (name, _) = optional.split_once('=').expect("a flag with a value");
        let is_listed = help.lines().any(|line| line.trim_start().starts_with(name));
        let log = File::options().create(true).append(true).open(self.dir.path().join("log"));
        let log = log.expect("a log");
        let mut command = Command::new(program);
        command.args(flags.split(' ')).args(is_listed.then_some(optional)).args(more);
        command.current_dir(self.dir.path()).stdout(log.try_clone().expect("a handle")).stderr(log);
        self.programs.push(command.spawn().expect("the program starts"));
    }
}

impl Drop for Environment {
    fn drop(&mut self) {
        for program in self.programs.iter_mut().rev() {
            let _ = program.kill();
            let _ = program.wait();
        }
    }
}

/// Returns the settings of the administrator's client.
fn write_certificates(dir: &Path, address: SocketAddr) -> Connector {
    let [servers, users] = ["servers", "users"].map(|name| Authority::new(name).expect("a key"));
    let server = servers.server(&["localhost", "127.0.0.1"]).expect("valid");
    let signer = servers.client("signer", None).expect("valid");
    let [admin, ann] = [("admin", "system:masters"), ("ann", "dev")]
        .map(|(name, group)| users.client(name, Some(group)).expect("valid"));
    for (name, text) in [
        ("apiserver.crt", server.certificate.as_str()),
        ("apiserver.key", &server.key),
        ("sa-signer.crt", &signer.certificate),
        ("sa-signer.key", &signer.key),
        ("client-cert-auth-ca.crt", users.certificate()),
        ("admin", &secure_kubeconfig(address, &server, &admin)),
        ("ann", &secure_kubeconfig(address, &server, &ann)),
    ] {
        std::fs::write(dir.join(name), text).expect("the folder can be written");
    }
    let connector = Connector::new(servers.certificate().as_bytes()).expect("a certificate");
    connector.with_certificate(&admin).expect("a pair")
}

async fn wait_for(environment: &Environment, client: &Client, path: &str) {
    for _ in 0..POLLS_MAX {
        if matches!(client.send(Request::get(path), String::new()).await, Ok((200, _))) {
            return;
        }
        tokio::time::sleep(POLL).await;
    }
    panic!("no answer to {path}:\n{}", environment.log());
}
