//! Opens the ports, writes the kubeconfig and runs the control plane.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use harness_env::Listener;
use harness_env::real::Machine;
use mini_apiserver::cluster::apiserver::SecurePort;
use mini_apiserver::cluster::stored::Choice;
use mini_apiserver::cluster::{Description, Local, local};
use mini_apiserver::current::selection::Controllers;
use mini_apiserver::tls::Acceptor;
use mini_apiserver::{Version, control_plane};
use mini_etcd::flags::Logger;

use super::certificates::Store;
use super::flags::Flags;
use super::process::{stopped, warn};
use super::{certificates, connections, secrets, settings};

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// The default port of kube-apiserver.
const SECURE_PORT: u16 = 6443;

/// Tests that use envtest often read from a cache right after a write. That mostly works with kube-apiserver, whose
/// watches deliver the event before the write has its answer.
const WATCH_LEAD: Duration = Duration::from_millis(1);

/// The use of the program, which decides its defaults.
#[derive(Clone, Copy, PartialEq)]
pub enum Role {
    /// A whole cluster.
    ControlPlane,
    /// The `kube-apiserver` of envtest: TLS, no nodes, few controllers and no kubeconfig.
    Envtest,
}

/// The open ports.
struct Ports {
    plain: Option<Box<dyn Listener>>,
    secure: Option<SecurePort>,
    /// The address of the secure port, or else of the plain one.
    address: SocketAddr,
    /// The text of the kubeconfig for that address.
    kubeconfig: Option<String>,
}

async fn listen(ip: IpAddr, port: u16) -> Result<Box<dyn Listener>, String> {
    let env = Machine::new("apiserver", ".").with_ip(ip).env();
    let listener = env.listen_port(port).await;
    listener.map(connections::limit).map_err(|why| format!("cannot listen on port {port}: {why}"))
}

async fn open_plain(flags: &Flags) -> Result<Ports, String> {
    let ip = flags.plain.insecure_bind_address.or(flags.bind_address).unwrap_or(LOOPBACK);
    let listener = listen(ip, flags.plain.insecure_port.expect("plain HTTP is explicit")).await?;
    let address = listener.local_addr();
    let kubeconfig = Some(control_plane::kubeconfig(address));
    Ok(Ports { plain: Some(listener), secure: None, address, kubeconfig })
}

async fn open_secure(
    flags: &Flags,
    role: Role,
    cluster: &mut Description,
) -> Result<Ports, String> {
    // Before anything is written. `Local` refuses a release that it finds in the data.
    if let Some(release) = flags.version_profile.filter(|release| *release < Version::V1_35) {
        return Err(explain(local::Error::NoTls(release)));
    }
    let (tls, ip) = (&flags.tls, flags.bind_address.unwrap_or(LOOPBACK));
    let store = Store::of(flags);
    if let Some(dir) = store.dir() {
        secrets::make_private(dir, certificates::is_key).await;
    }
    let server = certificates::server(tls, &store, ip)?;
    let has_kubeconfig = role == Role::ControlPlane || flags.kubeconfig.is_some();
    let administrator = has_kubeconfig.then(|| certificates::administrator(&store)).transpose()?;
    let clients = certificates::clients(tls, administrator.as_ref())?;
    let acceptor = Acceptor::new(&server).map_err(|error| error.to_string())?;
    cluster.root_certificate = Some(server.bundle());
    // First, so that the default port yields to it.
    let plain = match flags.plain.insecure_port {
        None | Some(0) => None,
        Some(port) => {
            Some(listen(flags.plain.insecure_bind_address.unwrap_or(LOOPBACK), port).await?)
        }
    };
    let port = tls.secure_port.or(flags.port);
    let listener = match listen(ip, port.unwrap_or(SECURE_PORT)).await {
        Err(_) if port.is_none() => listen(ip, 0).await?,
        listener => listener?,
    };
    let address = listener.local_addr();
    let reachable = match ip {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => LOOPBACK,
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    let reachable = SocketAddr::new(reachable, address.port());
    let kubeconfig =
        administrator.map(|it| control_plane::secure_kubeconfig(reachable, &server, &it));
    let secure = Some(SecurePort::new(listener, acceptor, clients));
    Ok(Ports { plain, secure, address, kubeconfig })
}

/// Returns the message of an error, with the flag that fixes it.
fn explain(error: local::Error) -> String {
    match error {
        local::Error::NoTls(_) => format!(
            "{error}; to serve plain HTTP, where every client is an administrator, pass \
             --insecure-port 8080 without --port or a TLS flag"
        ),
        error => error.to_string(),
    }
}

fn describe(flags: &Flags, role: Role) -> Result<Local, String> {
    let (nodes, controllers) = match role {
        Role::ControlPlane => (3, Controllers::ALL),
        Role::Envtest => (0, Controllers::ENVTEST),
    };
    let mut local = Local::new();
    local.data_dir.clone_from(&flags.data_dir);
    local.follows_data = flags.version_profile.is_none();
    let mut cluster = local.cluster.release(flags.version_profile.unwrap_or(Version::V1_35));
    cluster.nodes = if flags.no_nodes { 0 } else { flags.nodes.unwrap_or(nodes) };
    cluster.container_rules.clone_from(&flags.containers);
    cluster.has_scheduler = role == Role::ControlPlane || cluster.nodes > 0;
    cluster.controllers = flags.controllers.unwrap_or(controllers);
    if !flags.etcd_servers.is_empty() {
        cluster = cluster.etcd_servers(flags.etcd_servers.clone());
    }
    if let Some(member) = &mut cluster.etcd {
        member.fit_quota_to_address_space();
    }
    settings::apply(flags, &mut cluster)?;
    cluster.settings.watch_lead = (role == Role::Envtest).then_some(WATCH_LEAD);
    local.cluster = cluster;
    Ok(local)
}

/// Prints the warnings about the data directory, and the events and requests that a verbosity asks for.
fn start_log(verbosity: usize) {
    mini_etcd::logging::start_with(Logger::Capnslog, move |event| match event.target() {
        "mini_etcd::storage::directory" => true,
        _ if verbosity == 0 => false,
        "mini_apiserver::requests" => true,
        "mini_apiserver::own_requests" => verbosity > 1,
        "mini_apiserver_legacy::apiserver::filters" => true,
        target => target.starts_with("mini_apiserver") && *event.level() <= tracing::Level::INFO,
    });
}

/// Runs a control plane until a signal stops it.
pub async fn run(flags: Flags, role: Role) -> Result<(), String> {
    start_log(flags.verbosity);
    let mut local = describe(&flags, role)?;
    if let Some(dir) = flags.data_dir.as_ref().filter(|dir| !dir.join("etcd").is_file()) {
        // The member restricts its own directory.
        secrets::make_private(dir, |name| name == "etcd" || name == certificates::IN_DATA).await;
    }
    let Ports { plain, secure, address, kubeconfig } =
        match role == Role::ControlPlane && flags.is_plain_only() {
            true => open_plain(&flags).await?,
            false => open_secure(&flags, role, &mut local.cluster).await?,
        };
    if let Some(open) = plain.as_ref().map(|listener| listener.local_addr()) {
        warn(&format!(
            "--insecure-port: {open} has no authentication, so every client that reaches it is an \
             administrator"
        ));
    }
    let is_secure = secure.is_some();
    let publish = || {
        let Some(text) = &kubeconfig else { return Ok(()) };
        let file = secrets::write_kubeconfig(flags.kubeconfig.as_deref(), address.port(), text)?;
        // Users paste the line into a shell that may be in another folder.
        let file = std::path::absolute(&file).unwrap_or(file).display().to_string();
        let word = shlex::try_quote(&file).map_err(|error| format!("{file}: {error}"))?;
        println!("export KUBECONFIG={word}");
        Ok::<(), String>(())
    };
    let is_embedded = flags.etcd_servers.is_empty();
    if !is_embedded {
        // A script may wait for this line before it starts etcd.
        publish()?;
    }
    let has_started = AtomicBool::new(false);
    let prepare = |choice: Choice, cluster: &mut Description| {
        has_started.store(true, Ordering::Relaxed);
        let scheme = if is_secure { "https://" } else { "" };
        eprintln!("apiserver {} on {scheme}{address}: serving {choice}", choice.release);
        if choice.release < Version::V1_35 {
            *cluster = cluster.clone().apiserver_alone();
            cluster.apiserver.etcd_client = flags.etcd_client;
        }
        // Only now: a program that is refused must not replace the kubeconfig of one that runs.
        if is_embedded { publish() } else { Ok(()) }
    };
    let report_wait = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if !is_embedded && !has_started.load(Ordering::Relaxed) {
            let members: Vec<String> = flags.etcd_servers.iter().map(ToString::to_string).collect();
            eprintln!("waiting for etcd at {}", members.join(", "));
        }
        std::future::pending().await
    };
    let cluster = local.run_on(plain, secure, prepare, stopped());
    tokio::select! {
        result = cluster => result.map_err(explain),
        result = report_wait => result,
    }
}
