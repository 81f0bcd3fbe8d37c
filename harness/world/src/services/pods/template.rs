//! Writes the keys of a service into its pod template. So a change of them is a rollout, and needs the API.

use harness_scenario::platform::{Keys, Profile, Schema};
use mini_apiserver::kubelet::Sandbox;
use mini_apiserver::rest_client::accessors;
use serde_json::{Map, Value, json};

/// The environment variable with the keys as JSON.
const VARIABLE: &str = "SETTINGS";

/// Returns the name of the PriorityClass with a value.
pub fn priority_class(value: u32) -> String {
    format!("priority-{value}")
}

/// Sets the keys in a Deployment or DaemonSet.
pub fn write(workload: &mut Value, keys: &Keys) {
    if keys.is_empty() {
        return;
    }
    let (profile, is_current) = (Profile::of(keys), workload["apiVersion"] == "apps/v1");
    let pod = &mut workload["spec"]["template"]["spec"];
    let container = &mut pod["containers"][0];
    container["env"] = json!([{ "name": VARIABLE, "value": json!(keys).to_string() }]);
    if !is_current {
        return;
    }
    container["resources"] = json!({
        "requests": resources(profile.cpu_request, profile.memory_request),
        "limits": resources(profile.cpu_limit, profile.memory_limit),
    });
    let delay = profile.start_time.as_secs_f64().ceil() as u64;
    let probe = json!({ "tcpSocket": { "port": "http" }, "initialDelaySeconds": delay });
    container["readinessProbe"] = (delay > 0).then_some(probe).into();
    pod["priorityClassName"] = profile.priority.map(priority_class).into();
}

/// Records that the API has accepted a Deployment or a DaemonSet.
pub fn record_rollout(workload: &Value) {
    let keys = read(&workload["spec"]["template"]);
    crate::record::telemetry::rollout_began(workload, Profile::of(&keys));
}

/// Returns a list of resources, from thousandths of a core and bytes.
pub fn resources(cpu: Option<u64>, memory: Option<u64>) -> Map<String, Value> {
    let all = [
        ("cpu", cpu.map(|millis| format!("{millis}m"))),
        ("memory", memory.map(|it| it.to_string())),
    ];
    all.into_iter().filter_map(|(name, amount)| Some((name.to_owned(), amount?.into()))).collect()
}

/// Returns the keys in a pod or a pod template.
pub fn read(pod: &Value) -> Keys {
    let mut variables = accessors::items(pod, "/spec/containers/0/env").iter();
    parse(
        variables.find(|it| it["name"] == VARIABLE).map_or("", |it| accessors::text(it, "/value")),
    )
}

/// Returns the profile of a pod that starts.
pub fn profile(sandbox: &Sandbox) -> Profile {
    Profile::of(&parse(sandbox.env.get(VARIABLE).map_or("", String::as_str)))
}

/// Returns the valid keys of a text. A `patch` can have replaced what `write` wrote.
fn parse(text: &str) -> Keys {
    let mut keys: Keys = serde_json::from_str(text).unwrap_or_default();
    keys.retain(|key, value| Profile::default().set(key, value).is_ok());
    keys
}
