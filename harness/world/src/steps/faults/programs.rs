//! Selects the programs of a target, for kills, pauses and faults of the network.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_scenario::{FaultDuration, Programs, ResolvedTarget, Target};
use harness_sim::{Fault, Process, ProcessFilter, Scope, Side};

use super::record::Injection;
use super::text::describe_side;
use super::{FaultInjector, pairs, side, undirected_pairs};
use crate::services::network::kube_proxy::KUBE_PROXY;
use crate::services::pods::StartedPods;
use crate::services::pods::registry::Registry;

/// Whether the process with a name is one of `programs`.
fn is_one_of(programs: &Programs, name: &str, pods: &StartedPods) -> bool {
    let pods = pods.lock();
    let pod = pods.get(name);
    match programs {
        Programs::Apiservers => name == "kube-apiserver",
        Programs::ControllerManagers => name == "kube-controller-manager",
        Programs::Schedulers => name == "kube-scheduler",
        Programs::Kubelets => name == "kubelet",
        Programs::Proxies => pod.map_or(name == KUBE_PROXY, |pod| pod.service.is_empty()),
        Programs::Pods => pod.is_some(),
        Programs::Service(service) => pod.is_some_and(|pod| pod.service == *service),
        Programs::Pod(wanted) => pod.is_some_and(|pod| pod.pod == *wanted),
    }
}

impl FaultInjector {
    /// Lets faults select these pods, and fail their pulls.
    pub(crate) fn with_pods(self, pods: StartedPods, registry: Registry) -> Self {
        FaultInjector { pods, registry, ..self }
    }

    pub(super) fn names_programs(&self, target: &Target) -> bool {
        self.parts(target).iter().any(|part| matches!(part, ResolvedTarget::Programs(..)))
    }

    /// Returns the parts of a target for a sentence: its machines, or its programs.
    pub(super) fn labels(&self, target: &Target) -> Vec<String> {
        if !self.names_programs(target) {
            return self.machines(target);
        }
        let label = |part: ResolvedTarget| {
            let machines = describe_side(&self.select(part.clone()));
            match part {
                ResolvedTarget::Programs(programs, on) => {
                    let on = if *on == ResolvedTarget::All {
                        String::new()
                    } else {
                        format!(" on {machines}")
                    };
                    match programs {
                        Programs::Service(name) => format!("the pods of {name}{on}"),
                        Programs::Pod(name) => format!("the containers of {name}"),
                        _ => format!("the {programs}{on}"),
                    }
                }
                _ => machines,
            }
        };
        self.parts(target).into_iter().map(label).collect()
    }

    /// Returns the living processes of a target. Those of a machine are its supervised ones.
    pub(super) fn victims(&self, target: &Target) -> Vec<Process> {
        let mut all: Vec<Process> = Vec::new();
        for part in self.parts(target) {
            let machines = self.select(part.clone());
            let found: Vec<Process> = match &part {
                ResolvedTarget::Programs(programs, _) => {
                    let named = self.named_processes(&machines).into_iter();
                    named
                        .filter(|(name, _)| is_one_of(programs, name, &self.pods))
                        .map(|it| it.1)
                        .collect()
                }
                _ => machines.iter().flat_map(|machine| self.processes(machine)).collect(),
            };
            for process in found.into_iter().filter(Process::is_alive) {
                if all.iter().all(|known| known.id != process.id) {
                    all.push(process);
                }
            }
        }
        all
    }

    fn named_processes(&self, machines: &[String]) -> Vec<(String, Process)> {
        let units = self
            .others
            .iter()
            .filter(|it| machines.contains(&it.host.name))
            .flat_map(|it| &it.units);
        let units = units.filter_map(|unit| Some((unit.name().to_owned(), unit.process()?)));
        let pods = self.pods.lock();
        let pods = pods.iter().filter(|(_, pod)| machines.contains(&pod.machine));
        units.chain(pods.map(|(name, pod)| (name.clone(), pod.process.clone()))).collect()
    }

    /// Returns the filter of each machine of which a target selects only some programs.
    fn filters(&self, target: &Target) -> BTreeMap<String, ProcessFilter> {
        let (mut selected, mut whole) = (BTreeMap::<String, Vec<Programs>>::new(), Vec::new());
        for part in self.parts(target) {
            for machine in self.select(part.clone()) {
                match &part {
                    ResolvedTarget::Programs(programs, _) => {
                        selected.entry(machine).or_default().push(programs.clone())
                    }
                    _ => whole.push(machine),
                }
            }
        }
        let filter = |all: Vec<Programs>| -> ProcessFilter {
            let pods = self.pods.clone();
            Arc::new(move |name| all.iter().any(|programs| is_one_of(programs, name, &pods)))
        };
        selected.retain(|machine, _| !whole.contains(machine));
        selected.into_iter().map(|(machine, all)| (machine, filter(all))).collect()
    }

    /// Returns the pairs of machines between two targets, each with its programs. With `once`, a pair is not
    /// repeated in the other direction, unless it has other programs there.
    pub(super) fn paths(
        &self,
        from: &Target,
        to: &Target,
        once: bool,
    ) -> Vec<(String, String, Scope)> {
        let (sources, destinations) = (self.machines(from), self.machines(to));
        let filters = [from, to].map(|target| self.filters(target));
        let path = |(a, b): (&str, &str)| {
            (a.to_owned(), b.to_owned(), [filters[0].get(a).cloned(), filters[1].get(b).cloned()])
        };
        if once && (from == to || filters.iter().all(BTreeMap::is_empty)) {
            return undirected_pairs(&sources, &destinations).map(path).collect();
        }
        pairs(&sources, &destinations).map(path).collect()
    }

    /// Starts a fault on each path, and ends them after `duration`.
    pub(super) async fn inject_on(
        &self,
        paths: Vec<(String, String, Scope)>,
        fault: impl Fn(Side, Side) -> Fault,
        duration: FaultDuration,
    ) {
        let ids = paths
            .into_iter()
            .map(|(a, b, scope)| self.world.begin_within(fault(side(&a), side(&b)), scope));
        let ids = ids.collect();
        self.hold(Injection::Faults(ids), duration).await;
    }
}
