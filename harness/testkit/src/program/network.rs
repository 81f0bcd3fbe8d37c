//! The gateway's routes, and the server addresses of each program.

use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::Lock;
use http::StatusCode;

use super::call::Calls;
use super::etcd_cluster::EtcdCluster;
use super::upstream::Upstream;
use super::{APISERVER, ETCD, Programs, Servers};
use crate::cluster::Cluster;
use crate::search::run::gateway::{Client, Route};
use crate::search::{GATEWAY, Http};

/// The first port of the gateway.
const GATEWAY_PORT: u16 = 8000;

pub(super) struct Network {
    pub of_programs: Vec<Servers>,
    pub of_workload: Servers,
    pub of_checks: Servers,
    pub routes: Vec<Route>,
}

impl Network {
    /// The routes record their calls in `calls`.
    pub fn new(case: &Programs, cluster: &Cluster, calls: &Arc<Lock<Calls>>) -> Self {
        let world = cluster.world();
        // The workload and the checks are one more etcd client.
        let user = case.programs.len();
        let etcd = case.etcd.clone().map(|config| EtcdCluster::start(world, config, user + 1));
        let others = |client| {
            let etcd = etcd.as_ref().map_or_else(|| cluster.etcd(), |it| it.address(client));
            [(ETCD, etcd), (APISERVER, cluster.apiserver())]
        };
        let mut routes = Vec::new();
        let mut add_route = |client, program, name: &str, server| {
            let port = GATEWAY_PORT + routes.len() as u16;
            let failure = StatusCode::SERVICE_UNAVAILABLE;
            let http = Http { name: name.to_owned(), server, failure };
            let (calls, etcd) = (calls.clone(), etcd.clone());
            let protocol = Arc::new(Upstream { world, http, client, calls, etcd });
            routes.push(Route { port, client: Client::Replica(program), protocol, tls: None });
            (name.to_owned(), SocketAddr::new(world.ip(GATEWAY), port))
        };
        let tested = case.programs.iter().enumerate().filter_map(|(number, program)| {
            Some((number, &program.name, SocketAddr::new(world.ip(&program.name), program.port?)))
        });
        let tested: Vec<_> = tested.collect();
        let of_programs = (0..case.programs.len()).map(|program| {
            let tested = tested.iter().map(|(_, name, server)| (name.as_str(), *server));
            let servers = others(program).into_iter().chain(tested);
            Servers(servers.map(|(name, to)| add_route(Some(program), program, name, to)).collect())
        });
        let of_programs = of_programs.collect();
        let others = others(user).map(|(name, server)| (name.to_owned(), server));
        let direct = tested.iter().map(|(_, name, server)| ((*name).clone(), *server));
        let of_checks = Servers(others.clone().into_iter().chain(direct).collect());
        let routed = tested.iter().map(|(number, name, to)| add_route(None, *number, name, *to));
        let of_workload = Servers(others.into_iter().chain(routed).collect());
        Network { of_programs, of_workload, of_checks, routes }
    }
}
