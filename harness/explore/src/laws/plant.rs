//! The cases of the law of stories: one harmful step among harmless ones.

use harness_env::Rng;

use super::Case;

/// The clusters in which a step can be planted.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Cluster {
    Any,
    Manifests,
    Mesh,
    /// One whose journey uses the API.
    Api,
    /// The same, in which `web` can be a webhook.
    Webhook,
    /// Three members of etcd without Kubernetes.
    Etcd,
}

/// A cluster, the keys of the harmful steps, those of their repair, and words of which the story needs one as the
/// reason. A step without a repair ends by itself.
type Harm = (Cluster, &'static [&'static str], &'static str, &'static [&'static str]);

#[rustfmt::skip]
const HARMS: &[Harm] = &[
    (Cluster::Any, &["action = 'scale', service = 'api', replicas = 0"], "action = 'scale', service = 'api', replicas = 2", &["api has no ready pod", "scaled to zero"]),
    (Cluster::Any, &["action = 'pause', on = 'service api', duration = '70s'"], "", &["paused"]),
    (Cluster::Manifests, &["action = 'partition', from = 'service web', to = 'service api', duration = '70s'"], "", &["partition"]),
    (Cluster::Api, &["action = 'power-off', on = 'etcd-1'"], "action = 'power-on', on = 'etcd-1'", &["etcd has no"]),
    (Cluster::Any, &["action = 'configure', service = 'api', set = { errors = '90%' }"], "action = 'rollback', service = 'api'", &["get errors"]),
    (Cluster::Any, &["action = 'remove', service = 'api'"], "action = 'deploy', service = 'api', version = 'v1'", &["api has no ready pod", "scaled to zero"]),
    (Cluster::Any, &["action = 'power-off', on = 'node-2'"], "action = 'power-on', on = 'node-2'", &["node-2"]),
    (Cluster::Manifests, &["action = 'apply', manifest = '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {matchLabels: {app: api}}}}'"], "action = 'delete', object = 'networkpolicy/deny'", &["a NetworkPolicy drops"]),
    (Cluster::Any, &["action = 'surge', journey = 'visits', rate = 12, duration = '70s'"], "", &["api is overloaded", "timed out at api"]),
    (Cluster::Manifests, &["action = 'patch', object = 'service/api', patch = 'spec: {selector: {app: none}}'"], "action = 'release', manifest = INITIAL", &["has no endpoints"]),
    (Cluster::Any, &["action = 'kill', on = 'service api', every = '20s', times = 3"], "", &["killed"]),
    (Cluster::Manifests, &["action = 'pull-error', duration = '50s'", "action = 'delete', object = 'pods', selector = 'app=api'"], "", &["cannot pull"]),
    (Cluster::Any, &["action = 'partition', from = 'node-1', to = 'node-2, node-3'"], "action = 'heal'", &["partition"]),
    (Cluster::Api, &["action = 'pause', on = 'apiservers', duration = '70s'"], "", &["paused"]),
    (Cluster::Any, &["action = 'drain', on = 'all nodes'"], "action = 'uncordon', on = 'all nodes'", &["do not fit on any node"]),
    (Cluster::Any, &["action = 'slow-link', from = 'node-1', to = 'node-2, node-3', amount = '2s', duration = '70s'"], "", &["latency"]),
    (Cluster::Manifests, &["action = 'patch', object = 'deployment/api', patch = 'spec: {template: {spec: {containers: [{name: api, resources: {limits: {memory: 8Mi}}}]}}}'"], "action = 'rollback', service = 'api'", &["OOM-killed"]),
    (Cluster::Any, &["action = 'packet-loss', from = 'node-1', to = 'node-2, node-3', amount = '80%', duration = '70s'"], "", &["are lost"]),
    (Cluster::Api, &["action = 'disk-error', on = 'etcd-1', duration = '70s'"], "", &["the disk of etcd-1"]),
    (Cluster::Manifests, &["action = 'patch', object = 'deployment/api', patch = 'spec: {template: {metadata: {annotations: {anatomy.dev/containers: exit=1}}}}'"], "action = 'rollback', service = 'api'", &["api crashes", "CrashLoopBackOff"]),
    (Cluster::Any, &["action = 'configure', service = 'api', set = { delay = '5s' }"], "action = 'rollback', service = 'api'", &["timed out at api"]),
    (Cluster::Api, &["action = 'upgrade-masters', duration = '70s'"], "", &["no apiserver"]),
    (Cluster::Manifests, &["action = 'patch', object = 'deployment/api', patch = 'spec: {template: {spec: {nodeSelector: {disk: fast}}}}'"], "action = 'rollback', service = 'api'", &["do not fit on any node"]),
    (Cluster::Mesh, &["action = 'pause', on = 'proxies', duration = '70s'"], "", &["paused"]),
    (Cluster::Api, &["action = 'slow-disk', on = 'etcd-1', amount = '4s', duration = '70s'"], "", &["each disk access"]),
    (Cluster::Manifests, &["action = 'delete', object = 'service/api'"], "action = 'apply', manifest = '{apiVersion: v1, kind: Service, metadata: {name: api}, spec: {selector: {app: api}, ports: [{port: 80}]}}'", &["api has no Service"]),
    (Cluster::Api, &["action = 'partition', from = 'master-1', to = 'etcd-1', duration = '70s'"], "", &["partition"]),
    (Cluster::Manifests, &["action = 'upgrade-nodes', duration = '30s'"], "", &["do not fit on any node"]),
    (Cluster::Api, &["action = 'disk-full', on = 'etcd-1', duration = '70s'"], "", &["the disk of etcd-1"]),
    (Cluster::Manifests, &["action = 'deploy', service = 'api', version = '2'"], "", &["not ready yet", "while still starting"]),
    (Cluster::Manifests, &["action = 'drop-connections', from = 'service web', to = 'service api'"], "", &["lose all packets"]),
    (Cluster::Mesh, &["action = 'restart-mesh', within = '5s'"], "", &["has no proxy"]),
    (Cluster::Api, &["action = 'configure-control-plane', set = { cpu-per-request = '1s' }"], "action = 'configure-control-plane', set = { cpu-per-request = '300us' }", &["at the control plane"]),
    (Cluster::Any, &["action = 'configure', service = 'api', set = { errors = '90%' }", "action = 'configure', service = 'api', set = { errors = '0%' }", "action = 'rollback', service = 'api'"], "action = 'configure', service = 'api', set = { errors = '0%' }", &["get errors"]),
    (Cluster::Api, &["action = 'restart-apiservers'"], "", &["apiserver"]),
    (Cluster::Etcd, &["action = 'partition', from = 'etcd-1', to = 'etcd-2, etcd-3', duration = '70s'", "action = 'pause', on = 'etcd-2', duration = '70s'"], "", &["partition", "paused"]),
    (Cluster::Manifests, &["action = 'scale', service = 'api', replicas = 0", "action = 'delete-empty-services'"], "action = 'scale', service = 'api', replicas = 2", &["api has no ready pod", "scaled to zero", "api has no Service"]),
    (Cluster::Webhook, &["action = 'scale', service = 'web', replicas = 0", "action = 'install-webhook', service = 'web'"], "action = 'remove-webhook', service = 'web'", &["webhook"]),
    (Cluster::Etcd, &["action = 'etcd-rolling-restart'"], "", &["restarts"]),
    (Cluster::Etcd, &["action = 'etcd-upgrade', version = '3.2.9'"], "", &["upgrades"]),
    (Cluster::Etcd, &["action = 'chaos', within = '70s'"], "", &["random faults"]),
    (Cluster::Api, &["action = 'etcd-grow', members = 2"], "", &["etcd"]),
    (Cluster::Etcd, &["action = 'etcd-replace', on = 'etcd-1'", "action = 'power-off', on = 'etcd-2, etcd-3'"], "action = 'power-on', on = 'etcd-2, etcd-3'", &["power"]),
    (Cluster::Api, &["action = 'etcd-defrag'"], "", &["etcd"]),
    (Cluster::Etcd, &["action = 'power-off', on = 'etcd-2, etcd-3'", "action = 'replace-silent-members'"], "action = 'power-on', on = 'etcd-2, etcd-3'", &["without power"]),
    (Cluster::Etcd, &["action = 'power-off', on = 'etcd-3'", "action = 'remove-silent-members'", "action = 'pause', on = 'etcd-2', duration = '70s'"], "", &["paused"]),
];

const HARMLESS: [&str; 13] = [
    "action = 'report', symptom = 'apiservers-silent'",
    "action = 'deploy', service = 'other', version = 'v2'",
    "action = 'scale', service = 'other', replicas = 2",
    "action = 'pause', on = 'service other', duration = '60s'",
    "action = 'configure', service = 'other', set = { errors = '50%' }",
    "action = 'slow-disk', on = 'etcd-1', amount = '2ms', duration = '90s'",
    "action = 'slow-link', from = 'node-1', to = 'node-2', amount = '2ms', duration = '90s'",
    "action = 'clock-skew', on = 'node-3', amount = '1s', duration = '60s'",
    "action = 'kill', on = 'node-3'",
    "action = 'pull-error', image = '*unused*', duration = '100s'",
    "action = 'packet-loss', from = 'node-1', to = 'node-2, node-3', amount = '0.1%', duration = '90s'",
    "action = 'packet-loss', from = 'all nodes', to = 'all nodes', amount = '3%', duration = '90s'",
    "action = 'slow-link', from = 'node-1', to = 'node-2, node-3', amount = '50ms', duration = '90s'",
];

const HARMLESS_FOR_ETCD: [&str; 9] = [
    "action = 'put', member = 'etcd-2'",
    "action = 'slow-disk', on = 'etcd-2', amount = '2ms', duration = '90s'",
    "action = 'get', member = 'etcd-1'",
    "action = 'slow-link', from = 'etcd-1', to = 'etcd-2', amount = '2ms', duration = '90s'",
    "action = 'audit'",
    "action = 'clock-skew', on = 'etcd-2', amount = '1s', duration = '60s'",
    "action = 'packet-loss', from = 'etcd-1', to = 'etcd-3', amount = '0.1%', duration = '60s'",
    "action = 'packet-loss', from = 'etcd-2', to = 'etcd-3', amount = '3%', duration = '90s'",
    "action = 'slow-disk', on = 'etcd-3', amount = '50ms', duration = '90s'",
];

pub(super) fn harm(number: u64) -> &'static Harm {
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

/// Returns a TOML string with all workloads. It replaces `INITIAL` in the keys of a step.
fn initial_manifests() -> String {
    let all = [workload("web", 1, 1), workload("api", 2, 2), workload("other", 1, 3)];
    format!("\"\"\"\n{}\"\"\"", all.concat())
}

/// Returns the keys of a scenario with Kubernetes, apart from its act and its steps.
fn with_kubernetes(cluster: Cluster, has_manifests: bool) -> String {
    let (manifests, replicas) = match has_manifests {
        true => (format!("manifests = {}", initial_manifests()), ""),
        false => (String::new(), ", replicas = 2"),
    };
    let (way, callee) = match cluster {
        Cluster::Api | Cluster::Webhook => ("entry = 'api-scale', rate = 0.5", replicas),
        _ => ("entry = 'app', path = ['web', 'api'], rate = 2", ""),
    };
    let role = if cluster == Cluster::Webhook { ", role = 'webhook'" } else { "" };
    format!(
        "{manifests}\n\
         cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}\nnodes = {{ cpu = 1 }}\n\
         number = [{{ name = 'workers', default = 3, min = 3, max = 3 }}, {{ name = 'services', default = 3, min = 3, max = 3 }}]\n\
         service = [{{ name = 'web', timeout = '2s'{callee}{role} }}, \
         {{ name = 'api', cpu-per-request = '150ms', memory = '16Mi', start-time = '4s'{replicas} }}, {{ name = 'other'{replicas} }}]\n\
         workload.journey = [{{ name = 'visits', {way}, objective = 0.99, critical = true }}]\n"
    )
}

const WITH_ETCD: &str = "world = 'etcd'\ncluster = { zones = ['a', 'b', 'c'], etcd-members = 3 }\n\
    workload.journey = [{ name = 'writes', entry = 'write', rate = 3, objective = 0.99, critical = true }]\n";

impl Case {
    /// Returns the case with this number that has a planted step.
    pub fn plant(number: u64) -> Case {
        let (mut rng, &(cluster, harmful, repair, _)) = (Rng::from_key(number), harm(number));
        let has_manifests = cluster == Cluster::Manifests
            || (matches!(cluster, Cluster::Any | Cluster::Api) && rng.chance(0.5));
        let at = 15 + rng.below(20);
        let steps = Vec::from_iter((at..).zip(harmful).map(|(at, keys)| (at, "culprit", *keys)));
        Case::among_bystanders(number, &mut rng, (cluster, has_manifests), steps, (at, repair))
    }

    /// Adds the repair and three harmless steps to `steps`, whose harm begins at second `at`.
    pub(super) fn among_bystanders(
        number: u64,
        rng: &mut Rng,
        (cluster, has_manifests): (Cluster, bool),
        mut steps: Vec<(u64, &'static str, &'static str)>,
        (at, repair): (u64, &'static str),
    ) -> Case {
        let (system, harmless) = match cluster {
            Cluster::Etcd => (WITH_ETCD.to_owned(), &HARMLESS_FOR_ETCD[..]),
            _ => (with_kubernetes(cluster, has_manifests), &HARMLESS[..]),
        };
        steps.extend((!repair.is_empty()).then_some((at + 70, "repairer", repair)));
        let first = rng.below(harmless.len() as u64) as usize;
        for (n, at) in [rng.below(at), at - 1, at + 5 + rng.below(70)].into_iter().enumerate() {
            steps.push((at, "bystander", harmless[(first + 4 * n) % harmless.len()]));
        }
        steps.sort_by_key(|step| step.0);
        // At the threshold of an outage, chance decides where that begins and ends.
        let errors = ["errors = '90%'", "errors = '50%'"][number as usize / HARMS.len() % 2];
        let steps = steps.iter().map(|(at, actor, keys)| {
            let keys =
                keys.replace("INITIAL", &initial_manifests()).replace("errors = '90%'", errors);
            format!("{{ act = 'day', at = '+{at}s', actor = '{actor}', {keys} }},\n")
        });
        let text = format!(
            "title = 'A planted step'\ntime-zero = 2026-01-05T12:00:00Z\nseed = {number}\n{system}\
             act = [{{ name = 'day', starts = '12:00', ends = '+170s' }}]\nstep = [\n{}]\nworkload.patience = '3s'\n",
            String::from_iter(steps)
        );
        Case { file: text.parse().expect("the text is TOML"), set: Vec::new(), extra: None }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use harness_scenario::ActionKind;
    use harness_scenario::SystemKind;

    use super::super::request;
    use super::*;

    #[test]
    fn every_action_without_a_real_program_is_planted() {
        let harms = HARMS.iter().flat_map(|it| it.1.iter().chain([&it.2]));
        let all = String::from_iter(harms.chain(&HARMLESS).chain(&HARMLESS_FOR_ETCD).copied());
        for kind in
            [SystemKind::Kubernetes, SystemKind::Standalone].into_iter().flat_map(ActionKind::of)
        {
            assert!(all.contains(&format!("action = '{}'", kind.keyword())), "{}", kind.keyword());
        }
    }

    #[test]
    fn planted_cases_are_valid_with_and_without_manifests() {
        for number in 0..4 * HARMS.len() as u64 {
            let case = Case::plant(number);
            assert_eq!(request(&case, Path::new("planted.toml")).err(), None, "{}", case.text());
        }
    }
}
