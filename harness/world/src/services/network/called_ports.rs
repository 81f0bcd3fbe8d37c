//! Gives each new pod the ports at which it calls other services.
//!
//! A pod reads its settings when it starts, so an old pod keeps calling an old port while its replacement uses the new one.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::Lock;
use harness_scenario::manifests::{Addresses, Manifests, RefutedGuess};
use mini_apiserver::rest_client::accessors;
use serde_json::Value;

use super::directory::Entry;

/// The ports that a pod's settings name, by callee. A callee without any is missing.
pub type CalledPorts = Arc<BTreeMap<String, Vec<u16>>>;

pub struct PortReader {
    /// The Service of each callee.
    callees: BTreeMap<String, String>,
    refuted: Vec<RefutedGuess>,
    state: Lock<State>,
}

struct State {
    /// The initial ConfigMaps and Secrets, and behind them those that steps have written.
    config_maps: Vec<Value>,
    /// The results since the last such write. The pods of one template have one owner and the same labels.
    known: BTreeMap<String, CalledPorts>,
}

fn has_settings(object: &Value) -> bool {
    object["kind"] == "ConfigMap" || object["kind"] == "Secret"
}

impl PortReader {
    pub(super) fn new(manifests: &Manifests, entries: &BTreeMap<String, Entry>) -> Self {
        let config_maps = manifests.objects.iter().filter(|object| has_settings(object));
        PortReader {
            callees: entries
                .iter()
                .map(|(name, entry)| (name.clone(), entry.key.clone()))
                .collect(),
            refuted: manifests.refuted_guesses(),
            state: Lock::new(State {
                config_maps: config_maps.cloned().collect(),
                known: BTreeMap::new(),
            }),
        }
    }

    /// Notes an object that a step has written.
    pub fn note(&self, object: &Value) {
        if has_settings(object) {
            let mut state = self.state.lock();
            state.config_maps.retain(|old| {
                old["kind"] != object["kind"] || accessors::key(old) != accessors::key(object)
            });
            state.config_maps.push(object.clone());
            state.known.clear();
        }
    }

    /// Returns the ports of a pod that starts now.
    pub fn read(&self, pod: &Value) -> CalledPorts {
        let State { config_maps, known } = &mut *self.state.lock();
        let owner = accessors::controller(pod)
            .map_or(accessors::uid(pod), |owner| accessors::text(owner, "/uid"));
        let ports =
            known.entry(format!("{owner} {}", pod["metadata"]["labels"])).or_insert_with(|| {
                let addresses = Addresses::of(pod, accessors::namespace(pod), config_maps);
                let all = self
                    .callees
                    .iter()
                    .map(|(name, key)| (name.clone(), addresses.ports(key, &self.refuted)));
                Arc::new(all.filter(|(_, ports)| !ports.is_empty()).collect())
            });
        ports.clone()
    }
}
