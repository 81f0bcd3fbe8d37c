//! The ports on which the pods of manifests listen.
//!
//! Kubernetes does not limit a program to the ports of its spec, and many charts probe others. So the first manifest
//! of a workload is believed, with a warning, and only a port that a later change brings can be closed.

use std::collections::BTreeSet;

use apimachinery::items;
use serde_json::Value;

use super::text;
use super::workloads::{Services, main_container, server_containers};
use crate::describe_object;

pub(crate) const PROBES: [&str; 3] = ["readinessProbe", "livenessProbe", "startupProbe"];

/// Returns the port of a probe, as a number or a name; null for a command.
pub fn probe_port(probe: &Value) -> &Value {
    let mut ports = ["httpGet", "tcpSocket", "grpc"].into_iter().map(|kind| &probe[kind]["port"]);
    ports.find(|port| !port.is_null()).unwrap_or(&Value::Null)
}

/// Returns the ports that the containers of a pod declare; none if `container` declares none, and so has any.
pub fn open_ports(pod: &Value, container: &Value) -> Option<BTreeSet<u64>> {
    let all = server_containers(pod).flat_map(|it| items(&it["ports"]));
    let numbers = all.filter_map(|port| port["containerPort"].as_u64());
    items(&container["ports"]).next().is_some().then(|| numbers.collect())
}

/// Kubernetes replaces a zero value with `port`.
pub(super) fn target_port(port: &Value) -> &Value {
    port.get("targetPort")
        .filter(|it| !it.is_null() && **it != 0 && **it != "")
        .unwrap_or(&port["port"])
}

/// Returns the ports that a workload and its Service use and that it does not declare, each with its user.
pub(super) fn undeclared(workload: &Value, service: Option<&Value>) -> Vec<(u64, String)> {
    let template = &workload["spec"]["template"];
    let closed = |container: &Value, port: &Value| {
        let open = open_ports(template, container)?;
        port.as_u64().filter(|port| !open.contains(port))
    };
    let mut all = Vec::new();
    for container in server_containers(template) {
        for probe in PROBES {
            let port = closed(container, probe_port(&container[probe]));
            all.extend(port.map(|port| (port, format!("its {probe}"))));
        }
    }
    let main = main_container(template, text(workload, "/metadata/name"));
    if let Some(service) = service {
        let ports = items(&service["spec"]["ports"]);
        let ports = ports.filter_map(|port| closed(main, target_port(port)));
        all.extend(ports.map(|port| (port, describe_object(service))));
    }
    all
}

/// Returns a sentence on each port of a workload that its containers do not declare.
pub(crate) fn port_warnings<'v>(workload: &'v Value, services: &Services<'v>) -> Vec<String> {
    let (name, template) = (describe_object(workload), &workload["spec"]["template"]);
    let service = services.route(workload);
    let assume = |(port, user): (u64, String)| {
        format!(
            "{name} does not declare the port {port} of {user}; the run assumes that it listens there"
        )
    };
    let mut all = Vec::from_iter(undeclared(workload, service).into_iter().map(assume));
    let has =
        |container: &Value, port: &str| items(&container["ports"]).any(|it| it["name"] == port);
    for container in server_containers(template) {
        for probe in PROBES {
            let port = probe_port(&container[probe]).as_str().filter(|port| !has(container, port));
            all.extend(port.map(|port| {
                format!("{name} has no port named `{port}`, so its {probe} never returns a result")
            }));
        }
    }
    let ports = service.into_iter().flat_map(|it| items(&it["spec"]["ports"]));
    for port in ports.filter_map(|port| target_port(port).as_str()) {
        if !server_containers(template).any(|container| has(container, port)) {
            all.push(format!("{name} has no port named `{port}`, the targetPort of its Service"));
        }
    }
    all
}
