//! Draws the settings of the etcd clients of a case.

use harness_scenario::SystemKind;
use toml::toml;

use super::draw::Draw;

impl Draw {
    /// Sometimes adds switches, times and a release with which clients recover after `heal`.
    pub(super) fn etcd_clients(&mut self) {
        if !self.rng.chance(0.4) {
            return;
        }
        let switches: &[(&str, &[&str])] = match self.system {
            SystemKind::Kubernetes => &[
                ("etcd-keepalive", &["release", "on"]),
                ("etcd-require-leader", &["release", "on", "off"]),
                ("etcd-tls", &["off", "on"]),
                ("etcd-client", &["grpc-1.7.5", "grpc-1.27"]),
            ],
            SystemKind::Standalone => {
                &[("etcd-keepalive", &["off", "on"]), ("failed-client", &["replaced", "kept"])]
            }
        };
        for (name, levels) in switches {
            if self.rng.chance(0.6) {
                self.factor(name, "environment", levels.iter().map(ToString::to_string).collect());
            }
        }
        for (name, values) in
            [("etcd-keepalive-time", [10, 60]), ("etcd-keepalive-timeout", [1, 20])]
        {
            if self.rng.chance(0.5) {
                let value = self.one_of(&values);
                self.push("number", toml! { name = name default = value min = value max = value });
            }
        }
    }
}
