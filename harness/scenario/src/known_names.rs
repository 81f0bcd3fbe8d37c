//! The names of versions, switches and numbers that the simulation reads.
//!
//! A factor either sets one of them or decides about steps. Any other factor is a mistake.

use super::SystemKind;

/// The components with their simulated versions, the default first.
///
/// Files without `[versions]` rely on the defaults, so a new version goes behind them.
pub(crate) const COMPONENTS: &[(&str, &[&str])] = &[
    ("etcd", &["3.4", "3.2.9", "3.1.8"]),
    ("etcd-client", &["grpc-1.0.5", "grpc-1.0.4", "grpc-1.0.0", "grpc-1.7.5", "grpc-1.27"]),
    ("kubernetes", &["1.35", "1.10", "1.8", "1.7", "1.5", "1.2"]),
    ("linkerd", &["1.0.0", "0.9.1"]),
];

/// A switch that is newer than some files, whose factor of this name keeps its meaning.
pub(crate) const PRE_VOTE: &str = "etcd-pre-vote";

/// The switches of a bank with their levels, the default first.
pub const SWITCHES: &[(&str, &[&str])] = &[
    ("leader-lock", &["configmaps", "endpoints"]),
    ("standin", &["on", "off"]),
    ("etcd-keepalive", &["release", "on", "off"]),
    ("etcd-require-leader", &["release", "on", "off"]),
    ("etcd-tls", &["off", "on"]),
    (PRE_VOTE, &["off", "on"]),
];

/// The switches without a bank.
pub(crate) const ETCD_SWITCHES: &[(&str, &[&str])] = &[
    ("members", &["3", "1", "2", "4", "5", "6", "7", "8", "9", "drawn"]),
    ("reads", &["quorum", "serializable"]),
    ("etcd-keepalive", &["off", "on"]),
    ("failed-client", &["replaced", "kept"]),
    (PRE_VOTE, &["off", "on"]),
];

/// The numbers with their defaults and useful ranges.
pub const NUMBERS: &[(&str, f64, (f64, f64))] = &[
    ("services", 25.0, (1.0, 2000.0)),
    ("workers", 6.0, (1.0, 200.0)),
    ("preemption", 0.05, (0.0, 1.0)),
    ("controller-qps", 20.0, (5.0, 10_000.0)),
    ("controller-burst", 30.0, (1.0, 10_000.0)),
    ("etcd-keepalive-time", 30.0, (10.0, 3600.0)),
    ("etcd-keepalive-timeout", 10.0, (1.0, 3600.0)),
    ("snapshot-count", 10_000.0, (100.0, 100_000.0)),
    ("reaction", 0.0, (0.0, 3600.0)),
    ("recheck-interval", 0.0, (0.0, 3600.0)),
    ("kubelet-qps", 50.0, (1.0, 10_000.0)),
    ("kubelet-burst", 100.0, (1.0, 10_000.0)),
];

/// Returns the switches of a system.
pub fn switches(system: SystemKind) -> &'static [(&'static str, &'static [&'static str])] {
    match system {
        SystemKind::Kubernetes => SWITCHES,
        SystemKind::Standalone => ETCD_SWITCHES,
    }
}

/// Returns the components of a system.
pub fn components(system: SystemKind) -> impl Iterator<Item = &'static str> {
    let has = move |name: &&str| system == SystemKind::Kubernetes || *name == "etcd";
    COMPONENTS.iter().map(|(name, _)| *name).filter(has)
}

/// Returns the table that declares `name` in a file, so that `--set` can change it. None if no
/// system has such a component, switch or number.
pub(crate) fn declaration(system: SystemKind, name: &str) -> Option<String> {
    if let Some((_, default, (min, max))) = NUMBERS.iter().find(|(known, ..)| *known == name) {
        return Some(format!(
            "[[number]] with name = \"{name}\", default = {default}, min = {min}, max = {max}"
        ));
    }
    let levels = levels_in(system, name)?;
    let kind = if is_component(name) { "latent" } else { "environment" };
    Some(format!("[[factor]] with name = \"{name}\", kind = \"{kind}\", levels = {levels:?}"))
}

fn is_component(name: &str) -> bool {
    COMPONENTS.iter().any(|(known, _)| *known == name)
}

/// Returns the levels of `name` in a system, if the name is known there.
pub(crate) fn levels_in(system: SystemKind, name: &str) -> Option<&'static [&'static str]> {
    let mut all = COMPONENTS.iter().chain(switches(system));
    all.find(|(known, _)| *known == name).map(|(_, levels)| *levels)
}

/// Returns the levels of `name` in any system.
pub fn levels(name: &str) -> Option<&'static [&'static str]> {
    [SystemKind::Kubernetes, SystemKind::Standalone]
        .into_iter()
        .find_map(|system| levels_in(system, name))
}

/// Whether a run can report that `name` had no influence: the stand-in if the ledger was always
/// reachable, the client's release if no member limits its streams.
pub fn may_be_unused(name: &str) -> bool {
    ["standin", "etcd-client"].contains(&name)
}

/// Returns the current name of a number. Files and `--set` may use the older one.
pub fn current(name: &str) -> &str {
    if name == "look-again" { "recheck-interval" } else { name }
}

/// Returns the default of the number `name`.
pub fn number(name: &str) -> Option<f64> {
    NUMBERS.iter().find(|(known, ..)| *known == name).map(|(_, default, _)| *default)
}
