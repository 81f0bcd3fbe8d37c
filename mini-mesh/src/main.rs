//! `mini-mesh`: the proxy on a real machine.

use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;

use clap::Parser;
use harness_env::real::Machine;
// It has no code, and only selects features.
use harness_features as _;
use mini_mesh::{Config, Server, Version};

/// A small linkerd 1.x: forwards HTTP requests to the Kubernetes service named in their Host
/// header.
#[derive(Parser)]
#[command(version)]
struct Options {
    /// Address of the apiserver or of a `kubectl proxy` (plain HTTP).
    #[arg(long, default_value = "127.0.0.1:8001")]
    apiserver: SocketAddr,
    /// Service-account token for the apiserver.
    #[arg(long)]
    token: Option<String>,
    /// Namespace of the services.
    #[arg(long, default_value = "default")]
    namespace: String,
    /// Name of the services' port.
    #[arg(long, default_value = "http")]
    port_name: String,
    /// Address on which both ports listen. Neither has authentication.
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    bind_address: IpAddr,
    /// Port for requests to services.
    #[arg(long, default_value_t = 4140)]
    port: u16,
    /// Administration port (/admin/ping, /admin/routes.json, /admin/clients.json).
    #[arg(long, default_value_t = 9990)]
    admin_port: u16,
    /// Emulated release: 0.9.1 or 1.0.0.
    #[arg(long, default_value = "0.9.1")]
    emulate: Version,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let options = Options::parse();
    tracing_subscriber::fmt().init();
    let config = Config {
        listen_port: options.port,
        admin_port: Some(options.admin_port),
        token: options.token,
        namespace: options.namespace,
        port_name: options.port_name,
        ..Config::new(options.apiserver, options.emulate)
    };
    let env = Machine::new("mini-mesh", ".").with_ip(options.bind_address).env();
    let server = match Server::bind(env, &config).await {
        Ok(server) => server,
        Err(error) => {
            eprintln!("mini-mesh: {error}");
            return ExitCode::from(2);
        }
    };
    tracing::info!("linkerd {} listens on {}", config.version, server.proxy_addr());
    if let Some(admin) = server.admin_addr() {
        tracing::info!("the administration port listens on {admin}");
    }
    if !options.bind_address.to_canonical().is_loopback() {
        tracing::warn!("every client that reaches {} can use both ports", options.bind_address);
    }
    server.serve().await;
    ExitCode::SUCCESS
}
