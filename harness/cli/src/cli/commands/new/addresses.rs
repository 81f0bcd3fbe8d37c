//! Finds the host names in a workload's variables, arguments and ConfigMaps.

use apimachinery::{items, manifest};
use harness_scenario::manifests::InstalledWorkload;
use serde_json::Value;

use super::from_manifests::Application;

/// How the names of settings end that list hosts without calling them, in lower case and without separators: proxy
/// exceptions, accepted clients and origins, and a certificate's names.
const HOST_LISTS: &str = "noproxy nogrpcproxy noproxyhosts noproxylist nonproxyhosts proxybypass \
    bypasslist excludedhosts allowedhosts alloweddomains trustedhosts trusteddomains trustedproxies allowlist \
    whitelist blocklist blacklist denylist origins alloworigin allowedorigin corsorigin altnames \
    dnsnames tlssan tlssans certsans extrasans";

fn is_host_list(setting: &str) -> bool {
    let name = setting.replace(|c: char| !c.is_ascii_alphanumeric(), "").to_ascii_lowercase();
    HOST_LISTS.split(' ').any(|ending| name.ends_with(ending))
}

/// Adds the texts in a value that lie below one of the fields `below`; all of them if there are no such fields.
pub(super) fn add_texts<'v>(value: &'v Value, below: &[&str], texts: &mut Vec<&'v str>) {
    match value {
        Value::String(text) if below.is_empty() => texts.push(text),
        Value::Array(items) => items.iter().for_each(|item| add_texts(item, below, texts)),
        Value::Object(fields) => fields.iter().for_each(|(name, field)| {
            add_texts(field, if below.contains(&name.as_str()) { &[] } else { below }, texts);
        }),
        _ => {}
    }
}

/// Returns the host names in the settings of a workload, without their domains.
pub(super) fn hosts(application: &Application, workload: &InstalledWorkload) -> Vec<String> {
    let pod = &application.template(workload)["spec"];
    let data = |name: &str| {
        application
            .find("ConfigMap", &workload.namespace, name)
            .map_or(&Value::Null, |map| &map["data"])
    };
    let mut containers = pod["containers"].clone();
    for container in containers.as_array_mut().into_iter().flatten() {
        if let Some(variables) = container.get_mut("env").and_then(Value::as_array_mut) {
            variables.retain(|variable| !variable["name"].as_str().is_some_and(is_host_list));
        }
    }
    let mut hosts = Vec::new();
    let mut texts = Vec::new();
    add_texts(&containers, &["value", "args", "command"], &mut texts);
    add_words(&texts.join(" "), &mut hosts);
    let mut maps = Vec::new();
    add_texts(pod, &["configMap", "configMapRef"], &mut maps);
    for name in maps {
        add_settings(data(name), &mut hosts);
    }
    // A ConfigMap can have the addresses of all services, of which a variable takes one.
    for variable in items(&containers).flat_map(|container| items(&container["env"])) {
        let source = &variable["valueFrom"]["configMapKeyRef"];
        if let Some((name, key)) = source["name"].as_str().zip(source["key"].as_str()) {
            add_settings(&data(name)[key], &mut hosts);
        }
    }
    hosts
}

/// Adds the hosts in a ConfigMap's data, in which a value can be a whole YAML or JSON file.
fn add_settings(value: &Value, hosts: &mut Vec<String>) {
    match value {
        Value::String(text) => {
            let mut documents = manifest::documents(text).unwrap_or_default();
            documents.retain(|(_, document)| !document.is_null());
            if documents.is_empty() || documents.iter().any(|(_, document)| !document.is_object()) {
                return add_words(text, hosts);
            }
            for (_, document) in &documents {
                add_file(document, hosts);
            }
        }
        Value::Object(settings) => {
            for (_, value) in settings.iter().filter(|(name, _)| !is_host_list(name)) {
                add_settings(value, hosts);
            }
        }
        _ => {}
    }
}

fn add_file(value: &Value, hosts: &mut Vec<String>) {
    match value {
        Value::String(text) => add_words(text, hosts),
        Value::Array(items) => items.iter().for_each(|item| add_file(item, hosts)),
        Value::Object(settings) => {
            for (name, value) in settings.iter().filter(|(name, _)| !is_host_list(name)) {
                add_words(name, hosts);
                add_file(value, hosts);
            }
        }
        _ => {}
    }
}

/// Adds the hosts in a text, except those in `NAME=a,b`, `NAME = a, b` or `--NAME a,b` if `NAME` is a host list.
fn add_words(text: &str, hosts: &mut Vec<String>) {
    for line in text.lines() {
        let mut is_in_list = false;
        for word in line.split_whitespace() {
            let (name, value) = word.split_once(['=', ':']).unwrap_or((word, ""));
            if is_in_list && !word.starts_with('-') {
                is_in_list = word.ends_with([',', '=', '[']);
            } else if is_host_list(name) {
                is_in_list = value.is_empty() || value.ends_with(',');
            } else {
                is_in_list = false;
                let names = word.split(|c: char| !c.is_ascii_alphanumeric() && !"-._".contains(c));
                hosts.extend(names.filter_map(|name| name.split('.').next()).map(str::to_owned));
            }
        }
    }
}
