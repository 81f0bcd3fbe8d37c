//! Draws a rule that reacts to the steps of a case.

use harness_scenario::SystemKind;
use toml::toml;

use super::draw::Draw;

/// Conditions that every system has, each with one that ends its activation.
const CONDITIONS: [(&str, &str); 4] = [
    ("etcd.leader == ''", "etcd.leader != ''"),
    ("machines.exists(m, !m.power)", "machines.all(m, m.power)"),
    ("machines.exists(m, m.boots > 1)", "etcd.leader != ''"),
    ("etcd.term >= 1", "etcd.idle > 5.0"),
];

impl Draw {
    /// Sometimes adds a rule that injects a short fault, a few times at most.
    pub(super) fn rule(&mut self) {
        if !self.rng.chance(0.3) {
            return;
        }
        let (when, until) = self.one_of(&CONDITIONS);
        let (times, held) = (self.one_of(&[1, 3]), self.one_of(&["0s", "3s", "20s"]));
        let mut rule = toml! { name = "automation" when = when times = times };
        rule.insert("for".into(), held.into());
        let on = match self.rng.below(3) {
            0 => {
                rule.insert("for-each".into(), "machines.filter(m, m.name == 'etcd-1')".into());
                "$(it.name)"
            }
            1 if self.system == SystemKind::Kubernetes => "node-1",
            _ => "a follower",
        };
        let duration = self.one_of(&["1s", "8s"]);
        rule.extend(match self.rng.below(4) {
            0 => toml! { action = "kill" on = on },
            1 => toml! { action = "pause" on = on duration = duration },
            2 => toml! { action = "pause" on = on duration = duration every = "10s" },
            _ => toml! { action = "partition" from = on to = "all members" until = until },
        });
        self.push("rule", rule);
    }
}
