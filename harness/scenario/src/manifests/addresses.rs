//! Finds the addresses in a pod's variables, arguments, ConfigMaps and Secrets.
//!
//! Any word can be a host. Its port is *stated* in `catalog:8080`, and *guessed* from the scheme of `http://catalog`
//! or from `DB_PORT` beside `DB_HOST`. A program can override a guess, so one that the initial Service refutes is dropped.

use std::collections::BTreeMap;

use apimachinery::{items, manifest};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use super::{InstalledWorkload, Manifests, text};
use crate::lists::distinct;

/// How the names of settings end that list hosts without calling them, in lower case and without separators: proxy
/// exceptions, accepted clients and origins, and a certificate's names.
const HOST_LISTS: &str = "noproxy nogrpcproxy noproxyhosts noproxylist nonproxyhosts proxybypass \
    bypasslist excludedhosts allowedhosts alloweddomains trustedhosts trusteddomains trustedproxies allowlist \
    whitelist blocklist blacklist denylist origins alloworigin allowedorigin corsorigin altnames \
    dnsnames tlssan tlssans certsans extrasans";
/// How the names of settings end whose port can be in another one.
const HOST_SETTINGS: [&str; 6] = ["host", "hostname", "server", "addr", "address", "url"];
const CREDENTIALS: [&str; 8] =
    ["password", "pass", "pwd", "secret", "token", "key", "user", "username"];
const SCHEME_PORTS: [(&str, u16); 11] = [
    ("http", 80),
    ("ws", 80),
    ("https", 443),
    ("wss", 443),
    ("amqp", 5672),
    ("mongodb", 27017),
    ("mysql", 3306),
    ("nats", 4222),
    ("postgres", 5432),
    ("postgresql", 5432),
    ("redis", 6379),
];
/// Outside a URL, a smaller number may be the tag of an image such as `redis:7`.
const PORT_MIN: u16 = 80;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Port {
    Stated(u16),
    Guessed(u16),
    Unknown,
}

#[derive(Clone, Debug)]
struct Address {
    host: String,
    port: Port,
}

/// The addresses in the settings of a pod, in their order.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    namespace: String,
    all: Vec<Address>,
}

/// A port that a pod probably calls, but that the Service does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefutedGuess {
    /// The Service, as `NAMESPACE/NAME`.
    pub service: String,
    /// The port.
    pub port: u16,
}

impl Addresses {
    /// Reads a pod or a pod template. `objects` has its ConfigMaps and Secrets, each in its latest version last.
    pub fn of(pod: &Value, namespace: &str, objects: &[Value]) -> Self {
        let find = |kind: &str, name: &str| {
            let is_named = |it: &Value| {
                it["metadata"]["namespace"] == namespace && it["metadata"]["name"] == name
            };
            objects.iter().rfind(|it| it["kind"] == kind && is_named(it)).unwrap_or(&Value::Null)
        };
        let data = |name: &str| &find("ConfigMap", name)["data"];
        let secret = |name: &str| without_credentials(find("Secret", name));
        let mut containers = pod["spec"]["containers"].clone();
        for container in containers.as_array_mut().into_iter().flatten() {
            if let Some(variables) = container.get_mut("env").and_then(Value::as_array_mut) {
                variables.retain(|variable| !is_host_list(text(variable, "/name")));
            }
        }
        let mut scan = Scan::default();
        scan.words(&texts_below(&containers, &["value", "args", "command"]).join(" "));
        for name in texts_below(&pod["spec"], &["configMap", "configMapRef"]) {
            scan.config_map(data(name));
        }
        for name in texts_below(&pod["spec"], &["secret", "secretRef"]) {
            scan.config_map(&secret(name));
        }
        for variable in items(&containers).flat_map(|container| items(&container["env"])) {
            // A ConfigMap can have the addresses of all services, of which a variable takes one.
            let source = &variable["valueFrom"]["configMapKeyRef"];
            let hidden = &variable["valueFrom"]["secretKeyRef"];
            let hidden = secret(text(hidden, "/name")).get(text(hidden, "/key")).cloned();
            let taken =
                hidden.as_ref().unwrap_or(&data(text(source, "/name"))[text(source, "/key")]);
            scan.config_map(taken);
            scan.setting(text(variable, "/name"), variable.get("value").unwrap_or(taken));
        }
        Addresses { namespace: namespace.to_owned(), all: scan.finish() }
    }

    /// Returns the hosts without their domains.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.all.iter().filter_map(|address| address.host.split('.').next())
    }

    /// Returns whether an address leads to the Service `NAMESPACE/NAME`.
    pub fn has(&self, service: &str) -> bool {
        self.ports_at(service).next().is_some()
    }

    /// Returns the ports at which the pod calls a Service, or none if its settings do not say.
    pub fn ports(&self, service: &str, refuted: &[RefutedGuess]) -> Vec<u16> {
        let mut stated = Vec::new();
        let mut guessed = Vec::new();
        for port in self.ports_at(service) {
            match port {
                Port::Stated(number) => stated.push(number),
                Port::Guessed(number) => guessed.push(number),
                Port::Unknown => {}
            }
        }
        guessed.retain(|port| {
            !refuted.iter().any(|guess| guess.service == service && guess.port == *port)
        });
        distinct(if stated.is_empty() { guessed } else { stated })
    }

    /// Resolves each host as the search path of cluster DNS does.
    fn ports_at(&self, service: &str) -> impl Iterator<Item = Port> {
        let (namespace, name) = service.split_once('/').unwrap_or_default();
        let leads_there = move |address: &&Address| {
            let mut labels = address.host.split('.');
            labels.next() == Some(name)
                && labels.next().unwrap_or(&self.namespace) == namespace
                && labels.next().is_none_or(|label| label == "svc")
        };
        self.all.iter().filter(leads_there).map(|address| address.port)
    }
}

impl Manifests {
    /// Returns the addresses in a workload's initial manifest.
    pub fn addresses(&self, workload: &InstalledWorkload) -> Addresses {
        let object = self.objects.iter().rfind(|object| workload.is_defined_by(object));
        let template = &object.unwrap_or(&Value::Null)["spec"]["template"];
        Addresses::of(template, &workload.namespace, &self.objects)
    }

    /// Returns the guesses in the initial manifests that their Services refute.
    pub fn refuted_guesses(&self) -> Vec<RefutedGuess> {
        let mut refuted = Vec::new();
        for addresses in self.workloads.iter().map(|workload| self.addresses(workload)) {
            for object in self.objects.iter().filter(|object| object["kind"] == "Service") {
                let service = format!(
                    "{}/{}",
                    text(object, "/metadata/namespace"),
                    text(object, "/metadata/name")
                );
                for port in addresses.ports_at(&service) {
                    if let Port::Guessed(port) = port
                        && items(&object["spec"]["ports"]).all(|own| own["port"] != port)
                    {
                        refuted.push(RefutedGuess { service: service.clone(), port });
                    }
                }
            }
        }
        distinct(refuted)
    }
}

/// Returns the texts in a value that lie below one of these fields; all of them if there are no such fields.
pub fn texts_below<'v>(value: &'v Value, fields: &[&str]) -> Vec<&'v str> {
    match value {
        Value::String(text) if fields.is_empty() => vec![text],
        Value::Array(items) => items.iter().flat_map(|item| texts_below(item, fields)).collect(),
        Value::Object(map) => map
            .iter()
            .flat_map(|(name, inner)| {
                texts_below(inner, if fields.contains(&name.as_str()) { &[] } else { fields })
            })
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns a setting's name in lower case and without separators.
fn plain_name(setting: &str) -> String {
    setting.replace(|c: char| !c.is_ascii_alphanumeric(), "").to_ascii_lowercase()
}

/// Returns the settings of a Secret as text. A user's name or a password often equals the name of a Service.
fn without_credentials(secret: &Value) -> Value {
    let entries = |key| secret[key].as_object().into_iter().flatten();
    let decoded = entries("data").filter_map(|(name, value)| {
        Some((name, String::from_utf8(BASE64_STANDARD.decode(value.as_str()?).ok()?).ok()?))
    });
    let plain =
        entries("stringData").filter_map(|(name, value)| Some((name, value.as_str()?.to_owned())));
    let is_credential = |name: &str| CREDENTIALS.iter().any(|it| plain_name(name).ends_with(it));
    decoded
        .chain(plain)
        .filter(|(name, _)| !is_credential(name))
        .map(|(name, text)| (name.clone(), text))
        .collect()
}

fn is_host_list(setting: &str) -> bool {
    let name = plain_name(setting);
    HOST_LISTS.split(' ').any(|ending| name.ends_with(ending))
}

fn is_in_host(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._".contains(character)
}

#[derive(Default)]
struct Scan {
    addresses: Vec<Address>,
    /// The values of settings, by their plain names.
    settings: BTreeMap<String, String>,
}

impl Scan {
    fn setting(&mut self, name: &str, value: &Value) {
        let number = value.as_u64().map(|number| number.to_string());
        if let Some(text) = number.or(value.as_str().map(|text| text.trim().to_owned())) {
            self.settings.insert(plain_name(name), text);
        }
    }

    /// Reads a ConfigMap's data, in which a value can be a whole YAML or JSON file.
    fn config_map(&mut self, value: &Value) {
        match value {
            Value::String(text) => {
                let mut documents = manifest::documents(text).unwrap_or_default();
                documents.retain(|(_, document)| !document.is_null());
                if documents.is_empty()
                    || documents.iter().any(|(_, document)| !document.is_object())
                {
                    return self.words(text);
                }
                documents.iter().for_each(|(_, document)| self.file("", document));
            }
            Value::Object(settings) => {
                for (name, value) in settings.iter().filter(|(name, _)| !is_host_list(name)) {
                    self.setting(name, value);
                    self.config_map(value);
                }
            }
            _ => {}
        }
    }

    fn file(&mut self, path: &str, value: &Value) {
        self.setting(path, value);
        match value {
            Value::String(text) => self.words(text),
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.file(&format!("{path}{index}"), item);
                }
            }
            Value::Object(settings) => {
                for (name, value) in settings.iter().filter(|(name, _)| !is_host_list(name)) {
                    self.words(name);
                    self.file(&format!("{path}{name}"), value);
                }
            }
            _ => {}
        }
    }

    /// Reads a text, except the hosts in `NAME=a,b`, `NAME = a, b` or `--NAME a,b` if `NAME` is a host list.
    fn words(&mut self, text: &str) {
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
                    if !value.is_empty() {
                        self.setting(name, &value.into());
                    }
                    self.word(word, line.trim_start().starts_with('#'));
                }
            }
        }
    }

    /// The port of an address in a comment may be outdated.
    fn word(&mut self, word: &str, is_comment: bool) {
        let mut start = 0;
        for part in word.split_inclusive(|character| !is_in_host(character)) {
            let host = part.trim_end_matches(|character| !is_in_host(character));
            if !host.is_empty() {
                let port = if is_comment {
                    Port::Unknown
                } else {
                    port_between(&word[..start], &word[start + host.len()..])
                };
                self.addresses.push(Address { host: host.to_owned(), port });
            }
            start += part.len();
        }
    }

    /// Gives a host such as `DB_HOST` the port in `DB_PORT`.
    fn finish(mut self) -> Vec<Address> {
        for (name, value) in &self.settings {
            let prefix = HOST_SETTINGS.iter().find_map(|ending| name.strip_suffix(ending));
            // A bare `PORT` is the pod's own.
            let port = prefix.filter(|prefix| !prefix.is_empty());
            let port =
                port.and_then(|prefix| self.settings.get(&format!("{prefix}port"))?.parse().ok());
            let Some(port) = port else { continue };
            let host = value.rsplit("://").next().unwrap_or_default().trim_end_matches('/');
            for address in self.addresses.iter_mut().filter(|address| address.host == host) {
                if !matches!(address.port, Port::Stated(_)) {
                    address.port = Port::Guessed(port);
                }
            }
        }
        self.addresses
    }
}

/// Returns the port of the host that stands between two parts of a word.
fn port_between(before: &str, after: &str) -> Port {
    let authority = after.split(['/', '?', ',', ';']).next().unwrap_or_default();
    // In `postgres://app:1234@db`, `app` is a user.
    if authority.contains('@') {
        return Port::Unknown;
    }
    let url = before.rsplit_once("://").filter(|(_, user)| user.is_empty() || user.ends_with('@'));
    if let Some(rest) = authority.strip_prefix(':') {
        return match rest.split(|character| !is_in_host(character)).next().map(str::parse) {
            // In `library/redis:100`, the host is part of a path.
            _ if url.is_none() && before.ends_with('/') && !before.ends_with("//") => Port::Unknown,
            Some(Ok(port)) if url.is_some() || port >= PORT_MIN => Port::Stated(port),
            _ => Port::Unknown,
        };
    }
    let scheme = url.and_then(|(start, _)| {
        start.rsplit(|character: char| !character.is_ascii_alphabetic()).next()
    });
    let known = SCHEME_PORTS
        .iter()
        .find(|(name, _)| scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case(name)));
    known
        .filter(|_| !authority.starts_with(['$', '{']))
        .map_or(Port::Unknown, |(_, port)| Port::Guessed(*port))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ports(container: &Value, data: &Value) -> Vec<u16> {
        let map = json!({ "kind": "ConfigMap", "metadata": { "namespace": "shop", "name": "all" }, "data": data });
        let pod = json!({ "spec": { "containers": [container] } });
        Addresses::of(&pod, "shop", &[map]).ports("shop/api", &[])
    }

    #[test]
    fn port_comes_from_the_address_or_its_scheme() {
        let cases: [(&str, &[u16]); 21] = [
            ("http://api:8080/v1", &[8080]),
            ("--backend=api.shop.svc.cluster.local.:9000", &[9000]),
            ("dns:///api.shop:50051", &[50051]),
            ("app:secret@tcp(api:3306)/shop", &[3306]),
            ("smtp://api:25", &[25]),
            ("api:81,api:82", &[81, 82]),
            ("http://api", &[80]),
            ("jdbc:postgresql://api/shop", &[5432]),
            ("redis://:secret@api/0", &[6379]),
            ("upstream api { server api:8080; } proxy_pass http://api;", &[8080]),
            ("é=http://api:81/é", &[81]),
            ("postgres://api:1234@db:5432", &[]),
            ("http://api.example.com:443", &[]),
            ("http://api.other:8080", &[]),
            ("http://web/api", &[]),
            ("http://api:$(PORT)", &[]),
            ("http://api:99999", &[]),
            ("--image=api:7 --old=library/api:100", &[]),
            ("# was api:8080", &[]),
            ("NO_PROXY=api:8080", &[]),
            ("api", &[]),
        ];
        for (value, expected) in cases {
            assert_eq!(ports(&json!({ "args": [value] }), &Value::Null), expected, "{value}");
        }
    }

    #[test]
    fn port_can_be_in_a_setting_beside_the_host() {
        let variables = |host: &str, port: &str| json!({ "env": [{ "name": host, "value": "http://api" }, { "name": port, "value": "81" }] });
        assert_eq!(ports(&variables("API_HOST", "API_PORT"), &Value::Null), [81]);
        assert_eq!(ports(&variables("HOST", "PORT"), &Value::Null), [80]);
        assert_eq!(
            ports(&json!({ "args": ["--db-host=api", "--db-port=81"] }), &Value::Null),
            [81]
        );
        let reader = json!({ "envFrom": [{ "configMapRef": { "name": "all" } }] });
        for data in [
            json!({ "DB_HOSTNAME": "api", "DB_PORT": "81" }),
            json!({ "app.yaml": "db:\n  host: api\n  port: 81\n" }),
            json!({ "app.properties": "db.host=api\r\ndb.port=81\r\n" }),
        ] {
            assert_eq!(ports(&reader, &data), [81], "{data}");
            assert_eq!(ports(&json!({}), &data), [0; 0], "{data}");
        }
    }
}
