//! Finds the addresses of a webhook.
//!
//! No proxy serves the addresses of Services, so a call goes to an endpoint, as with
//! `--enable-aggregator-routing`. There is no name service either.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use apimachinery::items;
use serde_json::Value;

use super::client::Client;
use crate::apiserver::server::Server;
use crate::apiserver::storage::stored::Stored;

/// The annotation of a Service with the addresses that replace its endpoints for webhooks.
const ENDPOINT: &str = "anatomy.dev/endpoint";
/// The beginning of the name of a container runtime without containers.
const SIMULATED: &str = "simulated://";

/// Why a webhook has no address.
pub enum Unreachable {
    /// The annotation of its Service turns it off.
    Skipped(String),
    /// Its pods run no programs.
    Simulated(String),
    /// The error of Kubernetes.
    Other(String),
}

/// Returns the addresses of a webhook, in the order in which to try them.
pub fn resolve(server: &Server, client: &Client) -> Result<Vec<SocketAddr>, Unreachable> {
    match &client.service {
        Some((namespace, name)) => of_service(server, namespace, name, client.port),
        None => match client.host.trim_end_matches(".cluster.local").split('.').collect::<Vec<_>>()
            [..]
        {
            [name, namespace, "svc"] => of_service(server, namespace, name, client.port),
            _ => of_host(&client.host, client.port),
        },
    }
}

/// Returns advice if a webhook is behind a Service whose pods will run on simulated nodes.
pub fn advice(server: &Server, client: &Client) -> Option<String> {
    let (namespace, name) = client.service.as_ref()?;
    let is_direct = find(server, "services", namespace, name).is_some_and(|service| {
        service.value["spec"]["selector"].is_null() || annotation(&service).is_some()
    });
    let has_no_programs = list(server, "", "nodes", "").iter().any(|node| is_simulated(node));
    (!is_direct && has_no_programs).then(|| explain(namespace, name))
}

fn explain(namespace: &str, name: &str) -> String {
    format!(
        "the pods of service {namespace}/{name} run no programs on simulated nodes. Start the webhook \
         yourself and run `kubectl -n {namespace} annotate service {name} {ENDPOINT}=127.0.0.1:PORT`, \
         or skip it with {ENDPOINT}=none"
    )
}

fn of_host(host: &str, port: u16) -> Result<Vec<SocketAddr>, Unreachable> {
    let ips: Vec<IpAddr> = match host.trim_matches(['[', ']']).parse() {
        Ok(ip) => vec![ip],
        Err(_) if host == "localhost" => {
            vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
        }
        Err(_) => {
            return Err(Unreachable::Other(format!(
                "dial tcp: lookup {host}: no such host (this server knows only localhost, IP \
                 addresses and the names of Services)"
            )));
        }
    };
    Ok(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

fn of_service(
    server: &Server,
    namespace: &str,
    name: &str,
    port: u16,
) -> Result<Vec<SocketAddr>, Unreachable> {
    let missing = || Unreachable::Other(format!("service {name:?} not found"));
    let service = find(server, "services", namespace, name).ok_or_else(missing)?;
    if let Some(text) = annotation(&service) {
        let subject = format!("service {namespace}/{name} has the annotation {ENDPOINT}={text}");
        if text == "none" {
            return Err(Unreachable::Skipped(subject));
        }
        let addresses = text.split(',').map(|address| {
            let (host, port) = address.trim().rsplit_once(':')?;
            of_host(host, port.parse().ok()?).ok()
        });
        let wrong =
            || Unreachable::Other(format!("{subject}: expected IP:PORT, localhost:PORT or none"));
        return Ok(addresses.collect::<Option<Vec<_>>>().ok_or_else(wrong)?.concat());
    }
    let spec = &service.value["spec"];
    if spec["type"] == "ExternalName" {
        return of_host(
            spec["externalName"].as_str().unwrap_or_default().trim_end_matches('.'),
            port,
        );
    }
    let Some(port) = items(&spec["ports"]).find(|known| known["port"] == port) else {
        return Err(Unreachable::Other(format!(
            "no service port {port} found for service {name:?}"
        )));
    };
    let (mut addresses, mut has_simulated) = (Vec::new(), false);
    let mut add = |ip: &Value, endpoint: &Value, ports: &Value| {
        let node = endpoint["nodeName"].as_str().and_then(|node| find(server, "nodes", "", node));
        if endpoint["targetRef"]["kind"] == "Pod" && node.is_none_or(|node| is_simulated(&node)) {
            has_simulated = true;
            return;
        }
        let name = |port: &Value| port["name"].as_str().unwrap_or_default().to_string();
        let number = items(ports).find(|known| name(known) == name(port));
        let number = number.and_then(|known| u16::try_from(known["port"].as_u64()?).ok());
        let ip = ip.as_str().and_then(|ip| ip.parse::<IpAddr>().ok());
        addresses.extend(ip.zip(number).map(SocketAddr::from));
    };
    let mut slices = list(server, "discovery.k8s.io", "endpointslices", namespace);
    slices.retain(|slice| slice.value["metadata"]["labels"]["kubernetes.io/service-name"] == name);
    for slice in &slices {
        for endpoint in
            items(&slice.value["endpoints"]).filter(|it| it["conditions"]["ready"] != false)
        {
            add(&endpoint["addresses"][0], endpoint, &slice.value["ports"]);
        }
    }
    // Without controllers, nothing mirrors Endpoints to slices.
    let endpoints = find(server, "endpoints", namespace, name).filter(|_| slices.is_empty());
    for subset in endpoints.iter().flat_map(|endpoints| items(&endpoints.value["subsets"])) {
        items(&subset["addresses"])
            .for_each(|endpoint| add(&endpoint["ip"], endpoint, &subset["ports"]));
    }
    match addresses.is_empty() {
        false => Ok(addresses),
        true if has_simulated => Err(Unreachable::Simulated(explain(namespace, name))),
        true => Err(Unreachable::Other(format!("no endpoints available for service {name:?}"))),
    }
}

fn annotation(service: &Stored) -> Option<&str> {
    service.value["metadata"]["annotations"][ENDPOINT].as_str().map(str::trim)
}

fn is_simulated(node: &Stored) -> bool {
    let runtime = node.value["status"]["nodeInfo"]["containerRuntimeVersion"].as_str();
    runtime.is_some_and(|runtime| runtime.starts_with(SIMULATED))
}

fn find(server: &Server, plural: &str, namespace: &str, name: &str) -> Option<Arc<Stored>> {
    server.cache.get(&server.catalog().find("", "v1", plural)?.key(namespace, name))
}

fn list(server: &Server, group: &str, plural: &str, namespace: &str) -> Vec<Arc<Stored>> {
    let prefix = server.catalog().find(group, "v1", plural).map(|it| it.prefix(namespace));
    let objects = prefix.map_or_default(|prefix| server.cache.list(&prefix).0);
    objects.into_iter().map(|(_, object)| object).collect()
}
