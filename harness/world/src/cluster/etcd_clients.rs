//! Applies the switches of a scenario for etcd clients: keepalive, TLS, and watches that require a
//! leader.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness_scenario::{Request, Scenario};
use mini_apiserver::apiserver;
use mini_apiserver::tls::{self, Acceptor, Authority, Connector};
use mini_etcd::client::{Generation, Pings};
use mini_etcd::server;
use mini_etcd::tls::{Handshake, SecurePort};

use crate::base::topology::Host;

/// The port at which members serve the apiservers over TLS. The staff use the plain one.
const SECURE_PORT: u16 = 2378;

/// The certificates of a cluster with `etcd-tls = on`; none otherwise. Clones are cheap.
#[derive(Clone, Default)]
pub(crate) struct Certificates {
    members: Arc<BTreeMap<IpAddr, Arc<dyn Handshake>>>,
    client: Option<Arc<dyn Handshake>>,
}

impl Certificates {
    /// Issues a certificate for each of the machines for members, if the request asks for TLS.
    pub fn of(request: &Request, hosts: &[Host]) -> Result<Self, String> {
        if is_on(request, "etcd-tls") != Some(true) {
            return Ok(Certificates::default());
        }
        Certificates::issue(hosts).map_err(|error| format!("certificates of etcd: {error}"))
    }

    fn issue(hosts: &[Host]) -> Result<Self, tls::Error> {
        let authority = Authority::new("etcd")?;
        let mut members = BTreeMap::new();
        for host in hosts {
            let acceptor = Acceptor::new(&authority.server(&[&host.ip.to_string()])?)?;
            members.insert(host.ip, Arc::new(acceptor) as Arc<dyn Handshake>);
        }
        let client = Connector::new(authority.certificate().as_bytes())?;
        Ok(Certificates { members: Arc::new(members), client: Some(Arc::new(client)) })
    }

    /// Gives a member its port with TLS.
    pub fn install(&self, member: &mut server::Config) {
        let ip = member.advertise_peer.ip();
        let port = |tls| SecurePort::new(SocketAddr::new(ip, SECURE_PORT), tls);
        member.secure_port = self.members.get(&ip).cloned().map(port);
    }
}

/// Applies the switches to the settings of an apiserver.
pub(crate) fn configure(
    apiserver: &mut apiserver::Config,
    request: &Request,
    certificates: &Certificates,
) {
    let etcd = &mut apiserver.etcd_settings;
    etcd.keepalive = is_on(request, "etcd-keepalive");
    etcd.pings = pings(request);
    etcd.watches_require_leader = is_on(request, "etcd-require-leader");
    etcd.tls.clone_from(&certificates.client);
    if etcd.tls.is_some() {
        apiserver.etcd.iter_mut().for_each(|endpoint| endpoint.set_port(SECURE_PORT));
    }
}

/// Returns the times of keepalive pings.
pub(crate) fn pings(request: &Request) -> Pings {
    let seconds = |name| Duration::from_secs_f64(request.settings.number(name));
    Pings { interval: seconds("etcd-keepalive-time"), timeout: seconds("etcd-keepalive-timeout") }
}

/// Returns whether a switch is on or off, or `None` if the release decides. A factor of the same name
/// that has steps is no switch.
pub(crate) fn is_on(request: &Request, switch: &str) -> Option<bool> {
    match request.settings.level(switch) {
        _ if request.scenario.steps().any(|step| step.factor.as_deref() == Some(switch)) => None,
        "on" => Some(true),
        "off" => Some(false),
        _ => None,
    }
}

/// Whether the levels of the factor `etcd-client` differ in more than the stream quota and TLS, which
/// both need a member with a limit of streams.
pub(crate) fn differ_without_stream_limit(scenario: &Scenario) -> bool {
    let factors = scenario.factors.iter().filter(|factor| factor.name == "etcd-client");
    let mut levels = factors.flat_map(|factor| &factor.levels);
    levels.any(|level| level.parse().is_ok_and(|it: Generation| it > Generation::Grpc105))
}
