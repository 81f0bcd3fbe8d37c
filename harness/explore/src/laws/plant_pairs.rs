//! Planted pairs: two steps that do little harm alone and cause an outage together, and a repair.

use harness_env::Rng;

use super::Case;
use super::plant::Cluster;

/// A cluster, the first step, the choices for the second step, and the repair. A pair without a
/// repair has a step that expires.
type Pair = (Cluster, &'static str, &'static [&'static str], &'static str);

/// Steps that replace all pods of `api`.
const REPLACEMENTS: &[&str] = &[
    "action = 'delete', object = 'pods', selector = 'app=api'",
    "action = 'deploy', service = 'api', version = 'v2'",
    "action = 'configure', service = 'api', set = { delay = '5ms' }",
];

/// Steps that take `etcd-3` away from `etcd-2`.
const SECOND_LOSSES: &[&str] = &[
    "action = 'power-off', on = 'etcd-3'",
    "action = 'partition', from = 'etcd-2', to = 'etcd-3'",
];

#[rustfmt::skip]
const PAIRS: &[Pair] = &[
    (Cluster::Manifests, "action = 'patch', object = 'nodes', patch = 'spec: {unschedulable: true}'", REPLACEMENTS, "action = 'uncordon', on = 'all nodes'"),
    (Cluster::Manifests, "action = 'apply', manifest = '{apiVersion: v1, kind: ResourceQuota, metadata: {name: cpu}, spec: {hard: {requests.cpu: 9000m}}}'", REPLACEMENTS, "action = 'delete', object = 'resourcequota/cpu'"),
    (Cluster::Manifests, "action = 'pause', on = 'schedulers', duration = '90s'", REPLACEMENTS, ""),
    (Cluster::Manifests, "action = 'pull-error', duration = '80s'", REPLACEMENTS, ""),
    (Cluster::Etcd, "action = 'power-off', on = 'etcd-1'", SECOND_LOSSES, "action = 'power-on', on = 'etcd-1'"),
    (Cluster::Manifests, "action = 'configure', service = 'web', set = { timeout = '800ms' }", &["action = 'configure', service = 'api', set = { delay = '900ms' }"], "action = 'rollback', service = 'web'"),
    (Cluster::Manifests, "action = 'configure', service = 'api', set = { cpu-per-request = '280ms' }", &["action = 'surge', journey = 'visits', rate = 2.5, duration = '70s'"], ""),
    (Cluster::Manifests, "action = 'apply', manifest = '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {matchLabels: {tier: back}}}}'", &["action = 'patch', object = 'deployment/api', patch = 'spec: {template: {metadata: {labels: {tier: back}}}}'"], "action = 'delete', object = 'networkpolicy/deny'"),
    (Cluster::Etcd, "action = 'disk-error', on = 'etcd-1', duration = '90s'", SECOND_LOSSES, ""),
    (Cluster::Manifests, "action = 'patch', object = 'node/node-2', patch = 'spec: {taints: [{key: repair, effect: NoSchedule}]}'", REPLACEMENTS, "action = 'patch', object = 'node/node-2', patch = 'spec: {taints: null}'"),
    (Cluster::Manifests, "action = 'pause', on = 'controller-managers', duration = '90s'", &[REPLACEMENTS[0]], ""),
];

impl Case {
    /// Returns the case with this number that has a planted pair.
    pub fn plant_pair(number: u64) -> Case {
        let mut rng = Rng::from_key(number);
        let (cluster, first, seconds, repair) = PAIRS[number as usize % PAIRS.len()];
        let second = seconds[rng.below(seconds.len() as u64) as usize];
        let at = 25 + rng.below(10);
        let steps = vec![(at - 12 - rng.below(10), "culprit", first), (at, "culprit", second)];
        Case::among_bystanders(number, &mut rng, (cluster, true), steps, (at, repair))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::request;
    use super::*;

    #[test]
    fn planted_pairs_are_valid() {
        for case in (0..6 * PAIRS.len() as u64).map(Case::plant_pair) {
            assert_eq!(request(&case, Path::new("planted.toml")).err(), None, "{}", case.text());
        }
    }
}
