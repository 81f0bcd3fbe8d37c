//! What a container needs only when it starts: other services, the API, or objects that it can parse.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use apimachinery::custom::expression::{Expression, Variables};
use harness_scenario::{Scenario, describe_object};
use mini_apiserver::rest_client::accessors::items;
use mini_apiserver::rest_client::{Client, Identity};
use serde_json::json;

use super::container::Container;
use crate::base::api_endpoint::ApiEndpoint;
use crate::services::service::{Pod, ServiceConfig};

/// The surroundings of the containers on one worker.
pub struct Needs {
    pub scenario: Arc<Scenario>,
    pub server: ApiEndpoint,
    /// It lacks the name of a service.
    pub config: ServiceConfig,
    /// The first pods need nothing. They stand for a system that has grown into its present state.
    pub is_installed: Arc<AtomicBool>,
}

impl Needs {
    /// # Errors
    /// Why the container exits.
    pub async fn check(&self, container: &Arc<Container>) -> Result<(), String> {
        let Container { service, profile, .. } = &**container;
        if !profile.has_start_needs() || !self.is_installed.load(Ordering::Relaxed) {
            return Ok(());
        }
        if profile.start_needs_api || profile.start_parses.is_some() {
            self.read_objects(container).await?;
        }
        let pod = Pod::new(
            container.clone(),
            ServiceConfig { name: service.clone(), ..self.config.clone() },
        );
        for callee in &profile.start_calls {
            if pod.probe(std::slice::from_ref(callee)).await.is_err() {
                let cycle = self.chain(callee, service, &mut BTreeSet::new());
                let cycle = cycle.map_or_default(|it| format!(", in the cycle {service} → {it}"));
                return Err(format!("at its start it needs {callee}{cycle}"));
            }
        }
        Ok(())
    }

    async fn read_objects(&self, container: &Container) -> Result<(), String> {
        let Container { env, service, profile, .. } = container;
        let client =
            Client::new(env, service, self.server.address, Identity::User(service.clone()));
        let word = profile.start_parses.as_deref().unwrap_or("namespaces");
        let resource = self.scenario.manifests.resource(word).expect("the file was checked");
        let group = if resource.api_version.contains('/') { "apis" } else { "api" };
        let path = format!("/{group}/{}/{}", resource.api_version, resource.plural);
        let list = client.with_timeout(profile.timeout).list(&path).await;
        let list = list.map_err(|_| "at its start it needs the Kubernetes API")?;
        let Some(condition) = &profile.start_accepts else { return Ok(()) };
        let (condition, mut variables) =
            (Expression::compile(condition, &["it"])?, Variables::new());
        for object in items(&list, "/items") {
            variables.set("it", object);
            let why = match condition.holds(&variables) {
                Ok(true) => continue,
                Ok(false) => String::new(),
                // A parser also fails if a field is missing.
                Err(error) => format!(", where `start-accepts` fails: {error}"),
            };
            let name =
                describe_object(&json!({ "kind": resource.kind, "metadata": object["metadata"] }));
            return Err(format!("at its start it cannot parse {name}{why}"));
        }
        Ok(())
    }

    /// Returns the services from `from` to `to`, if each needs the next one to start or to answer.
    fn chain(&self, from: &str, to: &str, seen: &mut BTreeSet<String>) -> Option<String> {
        if from == to {
            return Some(to.to_owned());
        }
        let profile = self.scenario.platform.profile(from);
        let mut callees = [profile.start_calls, profile.readiness_calls, profile.calls].concat();
        callees.retain(|callee| seen.insert(callee.clone()));
        callees
            .iter()
            .find_map(|next| self.chain(next, to, seen))
            .map(|rest| format!("{from} → {rest}"))
    }
}
