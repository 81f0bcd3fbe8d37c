//! Runs a control plane, or an apiserver of a historical release, on a real machine.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Parser;
use harness_env::real::Machine;
use harness_env::{Env, Listener};
use mini_apiserver::cluster::stored::Choice;
use mini_apiserver::cluster::{Description, Local};
use mini_apiserver::{Version, control_plane};
use mini_etcd::client::Generation;

/// A Kubernetes control plane for tests: etcd, apiserver, controllers, scheduler and simulated nodes
/// in one process. Pods become ready without containers. It speaks plain HTTP and trusts its clients,
/// so it listens on the loopback interface by default.
#[derive(Parser)]
#[command(name = "mini-apiserver", version)]
struct Arguments {
    /// The address to listen on
    #[arg(long, alias = "insecure-bind-address", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST), value_name = "IP")]
    bind_address: IpAddr,

    /// The port to listen on [default: 8080, or any free port if it is in use]
    #[arg(long, alias = "insecure-port", value_name = "PORT")]
    port: Option<u16>,

    /// The number of simulated nodes
    #[arg(long, default_value_t = 3, value_name = "N")]
    nodes: u8,

    /// Without nodes: pods stay pending
    #[arg(long, conflicts_with = "nodes")]
    no_nodes: bool,

    /// Keep the data of the embedded etcd in this directory [default: in memory]
    #[arg(long, value_name = "DIR", conflicts_with = "etcd_servers")]
    data_dir: Option<PathBuf>,

    /// Use these etcd members instead: HOST:PORT, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "ADDR", value_parser = address)]
    etcd_servers: Vec<SocketAddr>,

    /// Write the kubeconfig to this file [default: a file in the temporary directory]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,

    /// The Kubernetes release: 1.35, or 1.2, 1.5, 1.7, 1.8 and 1.10, which are apiservers alone
    /// [default: the release of the stored data; 1.35 for an empty etcd]
    #[arg(long, value_name = "VERSION")]
    version_profile: Option<Version>,

    /// The etcd client generation of a historical release: grpc-1.0.4 or grpc-1.0.5
    #[arg(long, default_value = "grpc-1.0.4", value_name = "GENERATION")]
    etcd_client: Generation,
}

fn address(text: &str) -> Result<SocketAddr, String> {
    let text = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    text.parse().map_err(|_| format!("expected IP:PORT, found {text:?}"))
}

async fn stopped() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

async fn listen(env: &Env, port: Option<u16>) -> Result<Box<dyn Listener>, String> {
    let error = match env.listen_port(port.unwrap_or(8080)).await {
        Ok(listener) => return Ok(listener),
        Err(error) => error,
    };
    match port {
        None => env.listen_port(0).await.map_err(|error| error.to_string()),
        Some(port) => Err(format!("cannot listen on port {port}: {error}")),
    }
}

/// Allows as many open files as the system does, like programs in Go, and returns the number of
/// connections that this leaves.
fn connections_max() -> usize {
    /// For the connections and files of etcd.
    const RESERVED: u64 = 100;
    let files = rlimit::increase_nofile_limit(u64::MAX).unwrap_or(1024);
    usize::try_from(files - RESERVED.min(files / 2)).unwrap_or(usize::MAX)
}

/// Writes the kubeconfig, and prints the command that makes clients use it.
fn publish(file: &Path, address: SocketAddr) -> Result<(), String> {
    let written = std::fs::write(file, control_plane::kubeconfig(address));
    written.map_err(|error| format!("{}: {error}", file.display()))?;
    println!("export KUBECONFIG={}", file.display());
    Ok(())
}

async fn run(arguments: Arguments) -> Result<(), String> {
    let env = Machine::new("apiserver", ".").with_ip(arguments.bind_address).env();
    let listener = listen(&env, arguments.port).await?;
    let listener = Box::new(control_plane::Limited::new(listener, connections_max()));
    let address = listener.local_addr();
    let file = arguments.kubeconfig.unwrap_or_else(|| {
        std::env::temp_dir().join(format!("mini-apiserver-{}.kubeconfig", address.port()))
    });
    let mut local = Local::new();
    local.data_dir = arguments.data_dir;
    local.cluster.nodes = if arguments.no_nodes { 0 } else { arguments.nodes };
    match arguments.version_profile {
        Some(release) => local.cluster = local.cluster.release(release),
        None => local.follows_data = true,
    }
    let is_embedded = arguments.etcd_servers.is_empty();
    if !is_embedded {
        local.cluster = local.cluster.etcd_servers(arguments.etcd_servers.clone());
        // A script may wait for this line before it starts etcd.
        publish(&file, address)?;
    }
    let has_started = AtomicBool::new(false);
    let prepare = |choice: Choice, cluster: &mut Description| {
        has_started.store(true, Ordering::Relaxed);
        eprintln!("apiserver {} on {address}: serving {choice}", choice.release);
        if choice.release < Version::V1_35 {
            *cluster = cluster.clone().apiserver_alone();
            cluster.apiserver.etcd_client = arguments.etcd_client;
        }
        // Only now: a program that is refused must not replace the kubeconfig of one that runs.
        if is_embedded { publish(&file, address) } else { Ok(()) }
    };
    let report_wait = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if !is_embedded && !has_started.load(Ordering::Relaxed) {
            let members: Vec<String> =
                arguments.etcd_servers.iter().map(ToString::to_string).collect();
            eprintln!("waiting for etcd at {}", members.join(", "));
        }
        std::future::pending().await
    };
    tokio::select! {
    result = local.run_with(listener, prepare, stopped()) => result.map_err(|error| error.to_string()),
    result = report_wait => result,
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result =
        runtime.map_err(|error| error.to_string()).and_then(|it| it.block_on(run(arguments)));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mini-apiserver: {error}");
            ExitCode::FAILURE
        }
    }
}
