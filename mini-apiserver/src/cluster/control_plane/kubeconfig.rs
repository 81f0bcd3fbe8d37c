//! The file with which kubectl and client libraries find the apiserver.

use std::net::SocketAddr;

use serde_json::json;

/// Returns a kubeconfig for an apiserver on plain HTTP. JSON is valid YAML.
pub fn kubeconfig(server: SocketAddr) -> String {
    let name = "mini-apiserver";
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{ "name": name, "cluster": { "server": format!("http://{server}") } }],
        "users": [{ "name": name, "user": {} }],
        "contexts": [{ "name": name, "context": { "cluster": name, "user": name } }],
        "current-context": name,
    });
    format!("{config:#}\n")
}
