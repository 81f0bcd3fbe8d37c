//! The environment variables of a container: `envFrom`, `env` and those of Services (`makeEnvironmentVariables`).

use std::collections::BTreeMap;

use serde_json::Value;

use super::fields::Place;
use super::volumes::{Use, fetch, select};
use crate::kubelet::pod_spec::Source;
use crate::rest_client::accessors::{self, items, text};

type Variables = BTreeMap<String, String>;

/// Returns the variables of a container, or why one of them has no value.
pub(super) async fn of(place: Place<'_>, container: &Value) -> Result<Variables, String> {
    let (services, mut own) = (of_services(place).await?, Variables::new());
    let as_text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    for from in items(container, "/envFrom") {
        let Some((source, reference)) = reference(from, ["configMapRef", "secretRef"]) else {
            continue;
        };
        for (key, value) in fetch(place, source, reference, Use::Variables).await? {
            own.insert(format!("{}{key}", text(from, "/prefix")), as_text(&value));
        }
    }
    for variable in items(container, "/env") {
        let from = &variable["valueFrom"];
        let value = match reference(from, ["configMapKeyRef", "secretKeyRef"]) {
            Some((source, reference)) => {
                let content = fetch(place, source, reference, Use::Variables).await?;
                select(&content, text(reference, "/key"), reference)?.map(as_text)
            }
            None if from.is_object() => place.read(from, container),
            None => Some(expand(text(variable, "/value"), |it| own.get(it).or(services.get(it)))),
        };
        own.extend(value.map(|value| (text(variable, "/name").to_owned(), value)));
    }
    Ok(services.into_iter().chain(own).collect())
}

fn reference<'a>(from: &'a Value, fields: [&str; 2]) -> Option<(Source, &'a Value)> {
    let mut sources = [Source::ConfigMap, Source::Secret].into_iter().zip(fields);
    sources.find_map(|(source, field)| Some((source, from.get(field)?)))
}

/// Returns the variables of the apiserver's Service, and of those in the pod's namespace.
async fn of_services(Place { node, pod, .. }: Place<'_>) -> Result<Variables, String> {
    let mut paths = vec!["default/services?fieldSelector=metadata.name%3Dkubernetes".to_owned()];
    if pod["spec"]["enableServiceLinks"] != false {
        paths.push(format!("{}/services", accessors::namespace(pod)));
    }
    let mut variables = Variables::new();
    for path in paths {
        let list = node.client.get(&format!("/api/v1/namespaces/{path}")).await;
        let list = list.map_err(|error| error.message())?;
        items(&list, "/items").iter().for_each(|service| add_service(service, &mut variables));
    }
    Ok(variables)
}

/// Follows `pkg/kubelet/envvars`.
fn add_service(service: &Value, variables: &mut Variables) {
    let (ip, ports) = (text(service, "/spec/clusterIP"), items(service, "/spec/ports"));
    let Some(first) = ports.first().filter(|_| !matches!(ip, "" | "None")) else { return };
    let mut set = |name: String, value: String| {
        let name = format!("{}_{name}", accessors::name(service));
        variables.insert(name.to_uppercase().replace('-', "_"), value);
    };
    let protocol = |port: &Value| text(port, "/protocol").to_lowercase();
    let url = |port: &Value| format!("{}://{ip}:{}", protocol(port), port["port"]);
    set("SERVICE_HOST".into(), ip.to_owned());
    set("SERVICE_PORT".into(), first["port"].to_string());
    set("PORT".into(), url(first));
    for port in ports {
        let number = port["port"].to_string();
        if let Some(name) = port["name"].as_str().filter(|name| !name.is_empty()) {
            set(format!("SERVICE_PORT_{name}"), number.clone());
        }
        let prefix = format!("PORT_{number}_{}", protocol(port));
        set(format!("{prefix}_PROTO"), protocol(port));
        set(format!("{prefix}_PORT"), number);
        set(format!("{prefix}_ADDR"), ip.to_owned());
        set(prefix, url(port));
    }
}

/// Replaces each `$(NAME)` that has a value, and `$$` by `$`.
pub(super) fn expand<'a>(mut text: &str, value: impl Fn(&str) -> Option<&'a String>) -> String {
    let mut expanded = String::new();
    while let Some((before, after)) = text.split_once('$') {
        expanded.push_str(before);
        match after.strip_prefix('(').and_then(|rest| rest.split_once(')')) {
            Some((name, rest)) => {
                expanded.push_str(&value(name).cloned().unwrap_or_else(|| format!("$({name})")));
                text = rest;
            }
            None => {
                expanded.push('$');
                text = after.trim_prefix('$');
            }
        }
    }
    expanded + text
}

#[test]
fn reference_without_a_value_and_escaped_one_stay() {
    let variables = Variables::from([("A".into(), "1".into()), ("B".into(), "$(A)".into())]);
    for (text, expected) in [
        ("$(A)-$(A)", "1-1"),
        ("$(B)", "$(A)"),
        ("$(C) $A ${A} $", "$(C) $A ${A} $"),
        ("$$(A) $$$(A) $$", "$(A) $1 $"),
        ("$(A $()", "$(A $()"),
        ("$(A$$", "$(A$"),
    ] {
        assert_eq!(expand(text, |name| variables.get(name)), expected, "{text}");
    }
}
