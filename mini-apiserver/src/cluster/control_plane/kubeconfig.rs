//! The file with which kubectl and client libraries find the apiserver.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::common::tls::KeyPair;

/// Returns a kubeconfig for an apiserver on plain HTTP. JSON is valid YAML.
pub fn kubeconfig(server: SocketAddr) -> String {
    write(&json!({ "server": format!("http://{server}") }), &json!({}))
}

/// Returns a kubeconfig that trusts the certificates of a server, and has those of a client.
pub fn secure_kubeconfig(address: SocketAddr, server: &KeyPair, client: &KeyPair) -> String {
    let mut cluster = json!({
        "server": format!("https://{address}"),
        "certificate-authority-data": STANDARD.encode(server.bundle()),
    });
    let hosts = server.hosts();
    if let Some(host) = hosts.first().filter(|_| !hosts.contains(&address.ip().to_string())) {
        cluster["tls-server-name"] = host.replace('*', "any").into();
    }
    let user = json!({
        "client-certificate-data": STANDARD.encode(client.bundle()),
        "client-key-data": STANDARD.encode(&client.key),
    });
    write(&cluster, &user)
}

fn write(cluster: &Value, user: &Value) -> String {
    let name = "mini-apiserver";
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{ "name": name, "cluster": cluster }],
        "users": [{ "name": name, "user": user }],
        "contexts": [{ "name": name, "context": { "cluster": name, "user": name } }],
        "current-context": name,
    });
    format!("{config:#}\n")
}
