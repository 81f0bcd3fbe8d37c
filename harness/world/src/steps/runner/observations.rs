//! The variables that the expressions of a rule read.
//!
//! Objects come from watches through the load balancer, as those of a controller do, so they are as stale as the API
//! leaves them. All else is the true state, and reading it sends no packet.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use apimachinery::custom::expression::Variables;
use futures_util::FutureExt;
use harness_env::{Env, Tasks};
use harness_scenario::{Rule, Scenario};
use mini_apiserver::rest_client::Client;
use mini_apiserver::rest_client::informer::Informer;
use serde_json::{Map, Value, json};

use crate::record::telemetry::{self, Live};
use crate::steps::faults::FaultInjector;

/// The time over which the figures of journeys and services are taken.
const WINDOW: Duration = Duration::from_secs(10);

pub(super) struct Observations<'r> {
    pub variables: Variables,
    rule: &'r Rule,
    scenario: &'r Scenario,
    faults: Option<&'r FaultInjector>,
    informers: Vec<(String, Informer)>,
    are_objects_stale: Arc<AtomicBool>,
    /// The last value of each variable except `objects`.
    last: Map<String, Value>,
    _tasks: Tasks,
}

impl<'r> Observations<'r> {
    pub fn start(
        env: &Env,
        (rule, scenario): (&'r Rule, &'r Scenario),
        api: Option<&Client>,
        faults: Option<&'r FaultInjector>,
    ) -> Self {
        let (tasks, are_objects_stale) = (env.tasks(), Arc::new(AtomicBool::new(true)));
        let watch = |(name, path): (&String, &String)| {
            let (informer, stale) =
                (Informer::start(env, &tasks, api?, path), are_objects_stale.clone());
            informer.subscribe(move |_| stale.store(true, Ordering::Relaxed));
            Some((name.clone(), informer))
        };
        let informers = rule.resources.iter().filter_map(watch).collect();
        let (variables, last) = (Variables::new(), Map::new());
        Observations {
            variables,
            rule,
            scenario,
            faults,
            informers,
            are_objects_stale,
            last,
            _tasks: tasks,
        }
    }

    /// Updates the variables, and returns whether one has changed.
    ///
    /// # Errors
    /// A list of objects has never arrived. It must not be taken for empty.
    pub fn refresh(&mut self) -> Result<bool, String> {
        let mut unknown =
            self.informers.iter().filter(|(_, it)| it.synced().now_or_never().is_none());
        if let Some((name, _)) = unknown.next() {
            return Err(format!("the API has not listed the {name}"));
        }
        let mut has_changed = self.are_objects_stale.swap(false, Ordering::Relaxed);
        if has_changed {
            let list = |informer: &Informer| {
                informer.store.all().iter().map(|it| (**it).clone()).collect()
            };
            let lists = self.informers.iter().map(|(name, it)| (name.clone(), list(it)));
            self.variables.set("objects", &Value::Object(lists.collect()));
        }
        for name in self.rule.variables.iter().copied() {
            let Some(value) = self.read(name).filter(|value| self.last.get(name) != Some(value))
            else {
                continue;
            };
            self.variables.set(name, &value);
            self.last.insert(name.to_owned(), value);
            has_changed = true;
        }
        Ok(has_changed)
    }

    fn read(&self, variable: &str) -> Option<Value> {
        let traffic = |name: &str, live: &Live| {
            let before = self.last.get(variable).and_then(|all| all[name]["success"].as_f64());
            let success = match live.requests {
                0 => before.unwrap_or(1.0),
                all => 1.0 - live.failed as f64 / all as f64,
            };
            let rate = live.requests as f64 / WINDOW.as_secs_f64();
            json!({ "name": name, "rate": rate, "success": success, "latency": live.latency_p95 })
        };
        let journey =
            |name: &String| (name.clone(), traffic(name, &telemetry::journey(name, WINDOW)));
        let service = |name: &String| {
            let live = telemetry::service(name, WINDOW);
            let mut service = traffic(name, &live);
            let counts = [live.pods, live.queue, live.memory, live.restarts];
            for (field, count) in ["pods", "queue", "memory", "restarts"].into_iter().zip(counts) {
                service[field] = count.into();
            }
            service["unanswered"] = telemetry::unanswered(name, WINDOW).into();
            (name.clone(), service)
        };
        let container = |([node, name, service], live): &([String; 3], Live)| {
            let mut container = traffic(name, live);
            (container["node"], container["service"]) = (json!(node), json!(service));
            (container["queue"], container["memory"]) = (live.queue.into(), live.memory.into());
            container
        };
        let scenario = self.scenario;
        match variable {
            "journeys" => {
                Some(scenario.workload.journeys.iter().map(|it| journey(&it.name)).collect())
            }
            "services" => Some(scenario.service_names().iter().map(service).collect()),
            "containers" => Some(telemetry::containers(WINDOW).iter().map(container).collect()),
            "machines" => Some(with_load(self.faults?.describe_machines())),
            "etcd" => Some(self.faults?.describe_etcd()),
            _ => None,
        }
    }
}

/// Adds the sums of their containers to the machines.
fn with_load(mut machines: Value) -> Value {
    let containers = telemetry::containers(WINDOW);
    for machine in machines.as_array_mut().into_iter().flatten() {
        let own = Vec::from_iter(
            containers.iter().filter(|([node, ..], _)| machine["name"] == *node).map(|it| it.1),
        );
        let sum = |figure: fn(&Live) -> u64| own.iter().map(figure).sum::<u64>();
        machine["rate"] = (sum(|it| it.requests) as f64 / WINDOW.as_secs_f64()).into();
        (machine["queue"], machine["memory"]) =
            (sum(|it| it.queue).into(), sum(|it| it.memory).into());
        machine["containers"] = own.len().into();
    }
    machines
}
