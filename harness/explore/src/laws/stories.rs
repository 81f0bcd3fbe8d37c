//! The law of stories: a scenario gets one harmful step among harmless ones, and its story has to name that one.
//!
//! Only a false statement breaks the law. A story that leaves out the step, the reason or the end is incomplete.

use std::path::Path;

use harness_env::Rng;
use harness_scenario::outcome::{Link, OutagePeriod};
use harness_scenario::{Outcome, Request};

use super::{Case, Checker, request};
use crate::counterfactual::removal::planned;
use crate::counterfactual::{Plan, explain};
use crate::runs::{NoProgress, RunCache, Runs};
use crate::story::{self, Basis};

/// One case in so many is also explained, which takes about twenty runs.
const EXPLAINED: u64 = 7;

/// The clusters in which a step can be planted.
#[derive(Clone, Copy, PartialEq)]
enum Cluster {
    Any,
    Manifests,
    Mesh,
    /// One whose journey uses the API.
    Api,
}

/// A cluster, the keys of the harmful steps, those of their repair, and words of which the story needs one as the
/// reason. A step without a repair ends by itself.
type Harm = (Cluster, &'static [&'static str], &'static str, &'static [&'static str]);

#[rustfmt::skip]
const HARMS: &[Harm] = &[
    (Cluster::Any, &["action = 'scale', service = 'api', replicas = 0"], "action = 'scale', service = 'api', replicas = 2", &["api has no pod"]),
    (Cluster::Any, &["action = 'pause', on = 'service api', duration = '70s'"], "", &["paused"]),
    (Cluster::Manifests, &["action = 'partition', from = 'service web', to = 'service api', duration = '70s'"], "", &["partition"]),
    (Cluster::Api, &["action = 'power-off', on = 'etcd-1'"], "action = 'power-on', on = 'etcd-1'", &["etcd has no"]),
    (Cluster::Any, &["action = 'configure', service = 'api', set = { errors = '90%' }"], "action = 'rollback', service = 'api'", &["answers with errors"]),
    (Cluster::Any, &["action = 'remove', service = 'api'"], "action = 'deploy', service = 'api', version = 'v1'", &["api has no pod"]),
    (Cluster::Any, &["action = 'power-off', on = 'node-2'"], "action = 'power-on', on = 'node-2'", &["node-2"]),
    (Cluster::Manifests, &["action = 'apply', manifest = '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {matchLabels: {app: api}}}}'"], "action = 'delete', object = 'networkpolicy/deny'", &["a NetworkPolicy drops"]),
    (Cluster::Any, &["action = 'surge', journey = 'visits', rate = 12, duration = '70s'"], "", &["lacks CPU", "timed out at api"]),
    (Cluster::Manifests, &["action = 'patch', object = 'service/api', patch = 'spec: {selector: {app: none}}'"], "action = 'patch', object = 'service/api', patch = 'spec: {selector: {app: api}}'", &["selects no ready pod"]),
    (Cluster::Any, &["action = 'kill', on = 'service api', every = '20s', times = 3"], "", &["killed"]),
    (Cluster::Manifests, &["action = 'pull-error', duration = '50s'", "action = 'delete', object = 'pods', selector = 'app=api'"], "", &["cannot pull"]),
    (Cluster::Any, &["action = 'partition', from = 'node-1', to = 'node-2, node-3'"], "action = 'heal'", &["partition"]),
    (Cluster::Api, &["action = 'pause', on = 'apiservers', duration = '70s'"], "", &["paused"]),
    (Cluster::Any, &["action = 'drain', on = 'all nodes'"], "action = 'uncordon', on = 'all nodes'", &["no node takes"]),
    (Cluster::Any, &["action = 'slow-link', from = 'node-1', to = 'node-2, node-3', amount = '2s', duration = '70s'"], "", &["latency"]),
    (Cluster::Manifests, &["action = 'patch', object = 'deployment/api', patch = 'spec: {template: {spec: {containers: [{name: api, resources: {limits: {memory: 8Mi}}}]}}}'"], "action = 'rollback', service = 'api'", &["killed for memory"]),
    (Cluster::Any, &["action = 'packet-loss', from = 'node-1', to = 'node-2, node-3', amount = '80%', duration = '70s'"], "", &["are lost"]),
    (Cluster::Api, &["action = 'disk-error', on = 'etcd-1', duration = '70s'"], "", &["the disk of etcd-1"]),
    (Cluster::Manifests, &["action = 'patch', object = 'deployment/api', patch = 'spec: {template: {metadata: {annotations: {anatomy.dev/containers: exit=1}}}}'"], "action = 'rollback', service = 'api'", &["crash in a loop"]),
    (Cluster::Any, &["action = 'configure', service = 'api', set = { delay = '5s' }"], "action = 'rollback', service = 'api'", &["timed out at api"]),
    (Cluster::Api, &["action = 'upgrade-masters', duration = '70s'"], "", &["no apiserver"]),
    (Cluster::Manifests, &["action = 'patch', object = 'deployment/api', patch = 'spec: {template: {spec: {nodeSelector: {disk: fast}}}}'"], "action = 'rollback', service = 'api'", &["no node takes"]),
    (Cluster::Mesh, &["action = 'pause', on = 'proxies', duration = '70s'"], "", &["paused"]),
    (Cluster::Api, &["action = 'slow-disk', on = 'etcd-1', amount = '4s', duration = '70s'"], "", &["each disk access"]),
    (Cluster::Manifests, &["action = 'delete', object = 'service/api'"], "action = 'apply', manifest = '{apiVersion: v1, kind: Service, metadata: {name: api}, spec: {selector: {app: api}, ports: [{port: 80}]}}'", &["api has no Service"]),
    (Cluster::Api, &["action = 'partition', from = 'master-1', to = 'etcd-1', duration = '70s'"], "", &["partition"]),
    (Cluster::Manifests, &["action = 'upgrade-nodes', duration = '30s'"], "", &["no node takes"]),
    (Cluster::Api, &["action = 'disk-full', on = 'etcd-1', duration = '70s'"], "", &["the disk of etcd-1"]),
    (Cluster::Manifests, &["action = 'deploy', service = 'api', version = '2'"], "", &["while a new one starts", "before it serves"]),
    (Cluster::Manifests, &["action = 'drop-connections', from = 'service web', to = 'service api'"], "", &["lose all packets"]),
    (Cluster::Mesh, &["action = 'restart-mesh', within = '5s'"], "", &["has no proxy"]),
    (Cluster::Api, &["action = 'configure-control-plane', set = { cpu-per-request = '1s' }"], "action = 'configure-control-plane', set = { cpu-per-request = '300us' }", &["at the control plane"]),
];

const HARMLESS: [&str; 9] = [
    "action = 'deploy', service = 'other', version = 'v2'",
    "action = 'scale', service = 'other', replicas = 2",
    "action = 'pause', on = 'service other', duration = '60s'",
    "action = 'configure', service = 'other', set = { errors = '50%' }",
    "action = 'slow-disk', on = 'etcd-1', amount = '2ms', duration = '90s'",
    "action = 'slow-link', from = 'node-1', to = 'node-2', amount = '2ms', duration = '90s'",
    "action = 'clock-skew', on = 'node-3', amount = '1s', duration = '60s'",
    "action = 'kill', on = 'node-3'",
    "action = 'pull-error', image = '*unused*', duration = '100s'",
];

fn harm(number: u64) -> &'static Harm {
    &HARMS[number as usize % HARMS.len()]
}

/// Returns a Deployment and its Service. The pods of `web` and of `api` are on different nodes.
fn workload(name: &str, replicas: u32, node: u32) -> String {
    format!(
        "---\n{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: {name}}}, spec: {{replicas: {replicas}, \
         strategy: {{type: Recreate}}, selector: {{matchLabels: {{app: {name}}}}}, template: {{metadata: {{labels: {{app: {name}}}}}, \
         spec: {{nodeSelector: {{kubernetes.io/hostname: node-{node}}}, containers: [{{name: {name}, image: '{name}:v1', \
         imagePullPolicy: Always, readinessProbe: {{tcpSocket: {{port: 80}}, periodSeconds: 2}}}}]}}}}}}}}\n\
         ---\n{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{selector: {{app: {name}}}, ports: [{{port: 80}}]}}}}\n"
    )
}

impl Case {
    /// Returns the case with this number that has a planted step.
    #[doc(hidden)]
    pub fn plant(number: u64) -> Case {
        let (mut rng, (cluster, harmful, repair, _)) = (Rng::from_key(number), harm(number));
        let has_manifests =
            *cluster == Cluster::Manifests || (*cluster != Cluster::Mesh && rng.chance(0.5));
        let at = 15 + rng.below(20);
        let mut steps =
            Vec::from_iter((at..).zip(*harmful).map(|(at, keys)| (at, "culprit", *keys)));
        steps.extend((!repair.is_empty()).then_some((at + 70, "repairer", *repair)));
        let first = rng.below(HARMLESS.len() as u64) as usize;
        for (n, at) in [rng.below(at), at - 1, at + 5 + rng.below(70)].into_iter().enumerate() {
            steps.push((at, "bystander", HARMLESS[(first + 4 * n) % HARMLESS.len()]));
        }
        steps.sort_by_key(|step| step.0);
        let steps = steps.iter().map(|(at, actor, keys)| {
            format!("{{ act = 'day', at = '+{at}s', actor = '{actor}', {keys} }},\n")
        });
        let (manifests, replicas) = match has_manifests {
            true => (
                format!(
                    "manifests = \"\"\"\n{}\"\"\"",
                    [("web", 1, 1), ("api", 2, 2), ("other", 1, 3)]
                        .map(|it| workload(it.0, it.1, it.2))
                        .concat()
                ),
                "",
            ),
            false => (String::new(), ", replicas = 2"),
        };
        let way = if *cluster == Cluster::Api {
            "entry = 'api-scale', rate = 0.5"
        } else {
            "entry = 'app', path = ['web', 'api'], rate = 2"
        };
        let callee = if *cluster == Cluster::Api { replicas } else { "" };
        let text = format!(
            "title = 'A planted step'\ntime-zero = 2026-01-05T12:00:00Z\nseed = {number}\n{manifests}\n\
             cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}\nnodes = {{ cpu = 1 }}\n\
             number = [{{ name = 'workers', default = 3, min = 3, max = 3 }}, {{ name = 'services', default = 3, min = 3, max = 3 }}]\n\
             service = [{{ name = 'web', timeout = '2s'{callee} }}, {{ name = 'api', cpu-per-request = '150ms', memory = '16Mi', start-time = '4s'{replicas} }}, \
             {{ name = 'other'{replicas} }}]\n\
             act = [{{ name = 'day', starts = '12:00', ends = '+170s' }}]\nstep = [\n{}]\nworkload.patience = '3s'\n\
             workload.journey = [{{ name = 'visits', {way}, objective = 0.99, critical = true }}]\n",
            String::from_iter(steps)
        );
        Case { file: text.parse().expect("the text is TOML"), set: Vec::new(), extra: None }
    }
}

/// Returns the requests of the journeys of an outage that failed in its period.
fn failed_in(outcome: &Outcome, outage: &OutagePeriod) -> u64 {
    let buckets = outcome.journeys.iter().flat_map(|journey| &journey.buckets);
    buckets.filter(|it| (outage.start..outage.end).contains(&it.start)).map(|it| it.failed()).sum()
}

impl Checker<'_> {
    /// Checks the story of the planted case with a number. Returns what it lacks; none if the step did no harm.
    ///
    /// # Errors
    /// A statement of the story is false, or a run fails.
    pub(super) fn story(
        &self,
        number: u64,
        path: &Path,
    ) -> Result<Option<Vec<&'static str>>, String> {
        let request = request(&Case::plant(number), path)?;
        let (scenario, outcome) = (&request.scenario, (self.execute)(&request)?);
        let run = story::summarize(scenario, &outcome);
        let Some(outage) = run.outages.first().or(run.degradation.as_ref()) else {
            return Ok(None);
        };
        let text = String::from_iter(
            story::story(scenario, &run, None).into_iter().map(|it| it.text + " "),
        );
        let failed_without = |switches: &[String]| {
            let mut settings = request.settings.clone();
            for switch in switches {
                settings.set(scenario, &format!("{switch}=off")).map_err(|why| why.to_string())?;
            }
            (self.execute)(&Request { settings, ..request.clone() })
                .map(|other| failed_in(&other, outage))
        };
        let account = outage.account.clone().unwrap_or_default();
        let chain = Vec::from_iter(account.chains.iter().flat_map(|chain| &chain.links));
        let actor = |link: &Link| link.step.map(|n| &*run.steps[n].actor);
        for link in
            chain.iter().copied().chain(&account.end).filter(|it| actor(it) == Some("bystander"))
        {
            let switch =
                link.step.and_then(|n| planned(scenario, &run.steps[n])).map(|step| step.switch());
            if failed_without(switch.as_slice())?.abs_diff(outage.failed) * 10 <= outage.failed {
                return Err(format!(
                    "the story names {}, which is harmless: {text}",
                    switch.unwrap_or_default()
                ));
            }
        }
        if chain.iter().any(|it| actor(it) == Some("repairer"))
            && !chain.iter().any(|it| actor(it) == Some("culprit"))
        {
            return Err(format!("the story takes the repair for the cause: {text}"));
        }
        if number % EXPLAINED == EXPLAINED - 1 {
            let folder = path.with_extension("runs");
            let cache = RunCache::open(&folder, scenario, "laws").map_err(|why| why.to_string())?;
            let plan = Plan {
                settings: request.settings.clone(),
                seed: request.seed,
                target: None,
                pairs: 0,
                timing: false,
            };
            let found = explain(&Runs::new(cache, self.execute, 1, &NoProgress), &plan);
            let _ = std::fs::remove_dir_all(folder);
            let told = found?.story;
            let clauses = told
                .iter()
                .filter(|it| it.basis == Basis::Tested)
                .flat_map(|it| it.text.split("; "));
            // The clause about the largest outage has the switch of each step in parentheses.
            for clause in
                clauses.filter(|it| it.contains("does not happen") && run.outages.len() < 2)
            {
                for alternative in clause.split(", ") {
                    let switches = Vec::from_iter(
                        alternative
                            .split('(')
                            .filter_map(|it| Some(it.split_once("=off)")?.0.to_owned())),
                    );
                    if !switches.is_empty() && !story::is_gone(failed_without(&switches)?, outage) {
                        return Err(format!(
                            "requests of that period still fail without {}: {clause}",
                            switches.join(" and ")
                        ));
                    }
                }
            }
        }
        let (.., repair, reasons) = harm(number);
        let ender = if repair.is_empty() { "culprit" } else { "repairer" };
        let has_end = account.end.iter().any(|it| actor(it).is_none_or(|actor| actor == ender));
        let parts = [
            ("the step", chain.iter().any(|it| actor(it) == Some("culprit"))),
            ("the reason", reasons.iter().any(|it| text.contains(it))),
            ("the end", has_end || !outage.has_ended),
        ];
        Ok(Some(parts.into_iter().filter(|it| !it.1).map(|it| it.0).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planted_cases_are_valid_with_and_without_manifests() {
        for number in 0..4 * HARMS.len() as u64 {
            let case = Case::plant(number);
            assert_eq!(request(&case, Path::new("planted.toml")).err(), None, "{}", case.text());
        }
    }
}
