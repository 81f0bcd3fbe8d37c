//! Pod security standards: what pods may do by the level of their namespace.
//!
//! Follows k8s.io/pod-security-admission/policy of 1.35, whose messages clients see. Checks of Windows,
//! SELinux and AppArmor options, and of the hosts of probes, are left out.

use serde_json::Value;

/// A level; each allows less than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Everything is allowed.
    Privileged,
    /// Known ways to gain privileges are forbidden.
    Baseline,
    /// Pods must also drop privileges that most programs do not need.
    Restricted,
}

impl Level {
    /// Returns the level with a name; `None` if there is none.
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "privileged" => Some(Level::Privileged),
            "baseline" => Some(Level::Baseline),
            "restricted" => Some(Level::Restricted),
            _ => None,
        }
    }
}

/// The capabilities that the baseline allows to add.
const CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];
const SYSCTLS: [&str; 10] = [
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_syncookies",
];
const VOLUMES: [&str; 8] = [
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

/// Returns all violations of a level in a pod's spec as one text; empty if there are none.
pub fn violations(level: Level, spec: &Value) -> String {
    let found = find(level, spec).into_iter().map(|(what, how)| format!("{what} ({how})"));
    found.collect::<Vec<_>>().join(", ")
}

/// Returns the [`violations`] without their details.
pub fn reasons(level: Level, spec: &Value) -> String {
    find(level, spec).into_iter().map(|(what, _)| what).collect::<Vec<_>>().join(", ")
}

fn find(level: Level, spec: &Value) -> Violations {
    let mut found = Vec::new();
    if level >= Level::Baseline {
        baseline(spec, &mut found);
    }
    if level >= Level::Restricted {
        restricted(spec, &mut found);
    }
    found
}

type Violations = Vec<(&'static str, String)>;

fn items<'a>(object: &'a Value, list: &str) -> impl Iterator<Item = &'a Value> {
    object[list].as_array().into_iter().flatten()
}

fn containers(spec: &Value) -> impl Iterator<Item = &Value> {
    let lists = ["initContainers", "containers", "ephemeralContainers"];
    lists.into_iter().flat_map(move |list| items(spec, list))
}

/// Returns the names of the selected items after `one` or `many`; `None` if there are none.
fn names<'a>(items: impl Iterator<Item = &'a Value>, one: &str, many: &str) -> Option<String> {
    let names: Vec<String> = items.map(|item| item["name"].to_string()).collect();
    match names.len() {
        0 => None,
        1 => Some(format!("{one} {}", names[0])),
        _ => Some(format!("{many} {}", names.join(", "))),
    }
}

/// Adds a violation by the containers for which `is_wrong` holds.
fn check(
    spec: &Value,
    found: &mut Violations,
    what: &'static str,
    how: &str,
    is_wrong: impl Fn(&Value) -> bool,
) {
    let wrong = containers(spec).filter(|container| is_wrong(&container["securityContext"]));
    if let Some(names) = names(wrong, "container", "containers") {
        found.push((what, format!("{names} {how}")));
    }
}

fn baseline(spec: &Value, found: &mut Violations) {
    let adds = |context: &Value, allowed: &[&str]| {
        items(&context["capabilities"], "add")
            .any(|name| !allowed.iter().any(|known| name == known))
    };
    let how = "must not include additional capabilities in securityContext.capabilities.add";
    check(spec, found, "non-default capabilities", how, |context| adds(context, &CAPABILITIES));
    let shared =
        ["hostNetwork", "hostPID", "hostIPC"].into_iter().filter(|name| spec[*name] == true);
    let shared: Vec<String> = shared.map(|name| format!("{name}=true")).collect();
    if !shared.is_empty() {
        found.push(("host namespaces", shared.join(", ")));
    }
    let volumes = items(spec, "volumes").filter(|volume| !volume["hostPath"].is_null());
    if let Some(names) = names(volumes, "volume", "volumes") {
        found.push(("hostPath volumes", names));
    }
    let has_host_port = |container: &&Value| {
        items(container, "ports").any(|port| port["hostPort"].as_i64().unwrap_or(0) != 0)
    };
    if let Some(names) = names(containers(spec).filter(has_host_port), "container", "containers") {
        let ports = containers(spec).flat_map(|container| items(container, "ports"));
        let ports = ports.filter_map(|port| port["hostPort"].as_i64()).filter(|port| *port != 0);
        let ports: Vec<String> = ports.map(|port| port.to_string()).collect();
        let has_several = containers(spec).filter(has_host_port).count() > 1;
        let verb = if has_several { "use" } else { "uses" };
        let noun = if ports.len() > 1 { "hostPorts" } else { "hostPort" };
        found.push(("hostPort", format!("{names} {verb} {noun} {}", ports.join(", "))));
    }
    let how = "must not set securityContext.privileged=true";
    check(spec, found, "privileged", how, |context| context["privileged"] == true);
    let how = "must not set securityContext.procMount to \"Unmasked\"";
    check(spec, found, "procMount", how, |context| context["procMount"] == "Unmasked");
    let is_unconfined = |context: &Value| context["seccompProfile"]["type"] == "Unconfined";
    let how = "must not set securityContext.seccompProfile.type to \"Unconfined\"";
    if is_unconfined(&spec["securityContext"]) {
        found.push(("seccompProfile", format!("pod {how}")));
    }
    check(spec, found, "seccompProfile", how, is_unconfined);
    let sysctls =
        items(&spec["securityContext"], "sysctls").filter_map(|item| item["name"].as_str());
    let unsafe_ones: Vec<&str> = sysctls.filter(|name| !SYSCTLS.contains(name)).collect();
    if !unsafe_ones.is_empty() {
        found.push(("forbidden sysctls", unsafe_ones.join(", ")));
    }
}

fn restricted(spec: &Value, found: &mut Violations) {
    let pod = &spec["securityContext"];
    let how = "must set securityContext.allowPrivilegeEscalation=false";
    let escalates = |context: &Value| context["allowPrivilegeEscalation"] != false;
    check(spec, found, "allowPrivilegeEscalation != false", how, escalates);
    let how = "must set securityContext.capabilities.drop=[\"ALL\"]";
    let keeps =
        |context: &Value| !items(&context["capabilities"], "drop").any(|name| name == "ALL");
    check(spec, found, "unrestricted capabilities", how, keeps);
    for volume in items(spec, "volumes") {
        let mut sources = volume.as_object().into_iter().flatten().map(|(name, _)| name.as_str());
        if let Some(source) = sources.find(|name| *name != "name" && !VOLUMES.contains(name)) {
            let how = format!("volume {} uses restricted volume type {source:?}", volume["name"]);
            found.push(("restricted volume types", how));
        }
    }
    let mut either = |what, how: &str, is_set: &dyn Fn(&Value) -> Option<bool>| {
        let wrong = containers(spec).filter(|container| {
            is_set(&container["securityContext"]).or_else(|| is_set(pod)) != Some(true)
        });
        if let Some(names) = names(wrong, "container", "containers") {
            found.push((what, format!("pod or {names} must set securityContext.{how}")));
        }
    };
    let runs = |context: &Value| context["runAsNonRoot"].as_bool();
    either("runAsNonRoot != true", "runAsNonRoot=true", &runs);
    let confined = |context: &Value| {
        let profile = context["seccompProfile"]["type"].as_str()?;
        Some(matches!(profile, "RuntimeDefault" | "Localhost"))
    };
    let how = "seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"";
    either("seccompProfile", how, &confined);
    let how = "must not set runAsUser=0";
    if pod["runAsUser"] == 0 {
        found.push(("runAsUser=0", format!("pod {how}")));
    }
    check(spec, found, "runAsUser=0", how, |context| context["runAsUser"] == 0);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_level_forbids_more() {
        let plain = json!({ "containers": [{ "name": "c" }] });
        assert_eq!(violations(Level::Privileged, &json!({ "hostNetwork": true })), "");
        assert_eq!(violations(Level::Baseline, &plain), "");
        assert_eq!(
            violations(Level::Baseline, &json!({ "hostNetwork": true })),
            "host namespaces (hostNetwork=true)"
        );
        let found = violations(Level::Restricted, &plain);
        assert!(found.starts_with("allowPrivilegeEscalation != false (container \"c\" must"));
        let context = json!({
            "allowPrivilegeEscalation": false,
            "capabilities": { "drop": ["ALL"] },
            "runAsNonRoot": true,
            "seccompProfile": { "type": "RuntimeDefault" },
        });
        let hardened = json!({ "containers": [{ "name": "c", "securityContext": context }] });
        assert_eq!(violations(Level::Restricted, &hardened), "");
    }
}
