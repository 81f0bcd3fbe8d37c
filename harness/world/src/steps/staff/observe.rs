//! Symptoms that the staff can observe, with their evidence.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;

use mini_apiserver::rest_client::accessors;

use super::ClusterStaff;
use super::pods::Pod;
use crate::base::topology::port;
use harness_scenario::outcome::Evidence;
use harness_scenario::{Journey, Symptom};

/// The age from which a pending pod is a symptom.
const POD_START_MAX: Duration = Duration::from_mins(2);

impl ClusterStaff {
    /// The evidence of a symptom; empty if there is none.
    pub(super) async fn evidence_of(&self, symptom: Symptom) -> Vec<Evidence> {
        match symptom {
            Symptom::JourneysFailing => self.alerts().await,
            Symptom::MeshStale => self.stale_routes().await,
            Symptom::ObjectivesMissed => self.missed_objectives().await,
            Symptom::PodsNotStarting => self.waiting_pods().await,
            Symptom::NodesLost => self.lost_nodes().await,
            Symptom::ApiserversSilent => self.silent_apiservers().await,
            Symptom::DiscoveryFailing => self.failing_discovery().await,
            // Only scenarios of etcd alone have this symptom.
            Symptom::MembersSilent => Vec::new(),
        }
    }

    /// Alerts that fire.
    async fn alerts(&self) -> Vec<Evidence> {
        let alerts = self.page(self.context.monitor, "/alarms").await.unwrap_or_default();
        let fails = |alert: &Value| {
            let journey = alert["journey"].as_str()?;
            Some(Evidence::new(format!("alert: the cluster does not serve {journey}"), &[journey]))
        };
        alerts.as_array().into_iter().flatten().filter_map(fails).collect()
    }

    /// Journeys whose success ratio in the last minute is below their objective.
    async fn missed_objectives(&self) -> Vec<Evidence> {
        let ratios = self.page(self.context.monitor, "/success").await.unwrap_or_default();
        let missed = |journey: &Journey| {
            let ratio = ratios[&journey.name].as_f64()?;
            let (name, percent) = (&journey.name, (ratio * 100.0).floor());
            let objective = journey.objective * 100.0;
            let text = format!("{name}: {percent} % succeed, the objective is {objective} %");
            (ratio < journey.objective).then(|| Evidence::new(text, &[name]))
        };
        self.context.journeys.iter().filter_map(missed).collect()
    }

    /// Nodes that are not ready.
    async fn lost_nodes(&self) -> Vec<Evidence> {
        let list = self.api.list("/api/v1/nodes?resourceVersion=0").await.unwrap_or_default();
        let nodes = list["items"].as_array().into_iter().flatten();
        let lost = nodes.filter(|node| !accessors::is_ready(node)).map(accessors::name);
        lost.map(|name| Evidence::new(format!("{name} is not ready"), &[name])).collect()
    }

    /// Masters whose apiserver does not answer a read that needs etcd. If all answer, it checks the
    /// load balancer.
    async fn silent_apiservers(&self) -> Vec<Evidence> {
        let topology = &self.context.topology;
        let checks = topology.masters.iter().map(|master| async move {
            let at = master.port(port::APISERVER);
            let (version, stored) = tokio::join!(
                self.page(at, "/version"),
                self.page(at, "/api/v1/namespaces/default")
            );
            let problem = match (version, stored) {
                (_, Some(_)) => return None,
                (Some(_), None) => "cannot read from etcd",
                (None, None) => "does not answer",
            };
            Some(Evidence::new(
                format!("the apiserver of {} {problem}", master.name),
                &[&master.name],
            ))
        });
        let mut evidence: Vec<Evidence> = join_all(checks).await.into_iter().flatten().collect();
        if evidence.is_empty() && self.page(topology.api(), "/version").await.is_none() {
            let text = "no apiserver answers through the load balancer".to_owned();
            evidence.push(Evidence::new(text, &[&topology.api_balancer.name]));
        }
        evidence
    }

    /// Proxies with addresses that belong to no pod.
    async fn stale_routes(&self) -> Vec<Evidence> {
        let Ok(pods) = self.list_pods().await else { return Vec::new() };
        let alive: BTreeSet<&str> =
            pods.iter().filter_map(|pod| pod.status.pod_ip.as_deref()).collect();
        let mut evidence = Vec::new();
        for (node, routes) in self.routes().await {
            let mut dead: Vec<(String, String)> = Vec::new();
            // The endpoints of the Service `kubernetes` are the apiservers.
            for (service, known) in services(&routes).filter(|(name, _)| name != "kubernetes") {
                let addresses = known["endpoints"].as_array().cloned().unwrap_or_default();
                let gone =
                    addresses.iter().filter_map(Value::as_str).find(|ip| !alive.contains(ip));
                dead.extend(gone.map(|ip| (service.clone(), ip.to_owned())));
            }
            if let Some((service, ip)) = dead.first() {
                let text =
                    format!("the proxy of {node} routes {service} to {ip}, which no pod has");
                evidence.push(Evidence::new(text, &[&node, service]));
            }
        }
        evidence
    }

    async fn waiting_pods(&self) -> Vec<Evidence> {
        let Ok(pods) = self.list_pods().await else { return Vec::new() };
        let now = self.env.wall().unix();
        let waiting = |pod: &Pod| {
            let created = pod.metadata.creation_timestamp.as_ref()?;
            let created: jiff::Timestamp = created.parse().ok()?;
            let age = now - created.as_second();
            let name = &pod.metadata.name;
            (pod.status.phase == "Pending" && age >= POD_START_MAX.as_secs() as i64)
                .then(|| format!("{name} has been Pending for {} min", age / 60))
                .map(|text| Evidence::new(text, &[name]))
        };
        pods.iter().filter_map(waiting).collect()
    }

    /// Proxies that log errors of their service discovery.
    async fn failing_discovery(&self) -> Vec<Evidence> {
        let mut evidence = Vec::new();
        for (node, routes) in self.routes().await {
            for namespace in routes.as_object().into_iter().flat_map(|map| map.values()) {
                if namespace["state"] == "pending"
                    && let Some(failure) = namespace["last_failure"].as_str()
                {
                    let text = format!("log of the proxy of {node}: {failure}");
                    evidence.push(Evidence::new(text, &[&node]));
                }
            }
        }
        evidence
    }

    /// The admin page of every proxy that answers.
    async fn routes(&self) -> Vec<(String, Value)> {
        let mut pages = Vec::new();
        for worker in &self.context.topology.workers {
            let at = worker.host.port(port::MESH_ADMIN);
            if let Some(page) = self.page(at, "/admin/routes.json").await {
                pages.push((worker.host.name.clone(), page));
            }
        }
        pages
    }
}

/// The services on a proxy's admin page.
fn services(routes: &Value) -> impl Iterator<Item = (String, Value)> {
    let namespaces = routes.as_object().cloned().unwrap_or_default();
    namespaces
        .into_iter()
        .flat_map(|(_, namespace)| namespace["services"].as_object().cloned().unwrap_or_default())
}
