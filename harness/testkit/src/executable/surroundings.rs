//! The files, variables and ports that a program finds when it starts.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use harness_vtime::{Error, Launch};
use serde_json::json;

use super::command::Executable;
use crate::operator;

/// The port of the apiserver in the program's namespace.
const APISERVER_PORT: u16 = 16443;
/// The port of the first stand-in that is a function.
const OUTSIDE_PORT: u16 = 16500;
/// Variables that would lead a client to the caller's cluster, or to a proxy that it cannot reach.
const REMOVED: [&str; 6] = [
    "KUBERNETES_SERVICE_HOST",
    "KUBERNETES_SERVICE_PORT",
    "KUBERNETES_MASTER",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
];
/// The file from which controller-runtime takes the namespace of its lease, below `/var/run`. There is no token beside
/// it: with one, clients would prefer the configuration of a pod to `KUBECONFIG`.
const NAMESPACE_FILE: &str = "secrets/kubernetes.io/serviceaccount/namespace";
/// The folder of controller-runtime's certificate, below `TMPDIR`.
const CERTIFICATES: &str = "k8s-webhook-server/serving-certs";

/// The simulated server behind each port that the program can connect to.
pub(super) type Routes = BTreeMap<u16, SocketAddr>;

/// Prepares any program.
pub(super) fn furnish(launch: &mut Launch, hostname: &str, seed: u64) {
    for name in REMOVED {
        launch.env_remove(name).env_remove(name.to_lowercase());
    }
    launch.hostname(hostname).seed(seed).env("HOSTNAME", hostname).env("KUBECONFIG", "/dev/null");
}

/// Prepares a replica of the operator.
pub(super) fn furnish_operator(
    launch: &mut Launch,
    executable: &Executable,
    replica: &operator::Launch,
) -> Result<Routes, Error> {
    let mut routes = Routes::new();
    let mut forward = |launch: &mut Launch, preferred, server| {
        let port = launch.listen(preferred)?;
        routes.insert(port, server);
        Ok::<_, Error>(format!("http://127.0.0.1:{port}"))
    };
    let server = forward(launch, APISERVER_PORT, replica.apiserver)?;
    let path = launch.file("kubeconfig", kubeconfig(&server, &replica.namespace));
    launch.env("KUBECONFIG", path).file(NAMESPACE_FILE, replica.namespace.as_str());
    for (name, value) in [("POD_NAME", &replica.machine), ("POD_NAMESPACE", &replica.namespace)] {
        if std::env::var_os(name).is_none() {
            launch.env(name, value);
        }
    }
    for (preferred, (name, server)) in (OUTSIDE_PORT..).zip(&replica.outside) {
        let own = executable.stand_ins.iter().find(|stand_in| stand_in.name == *name);
        let url = forward(launch, own.map_or(preferred, |stand_in| stand_in.port), *server)?;
        launch.env(outside_variable(name), url);
    }
    if let Some(webhooks) = &replica.webhooks {
        let folder = launch.temporary_folder().join(CERTIFICATES);
        let certificate = launch.file(folder.join("tls.crt"), webhooks.certificate_pem.as_str());
        let key = launch.file(folder.join("tls.key"), webhooks.key_pem.as_str());
        launch.env("ANATOMY_TLS_CERT", certificate).env("ANATOMY_TLS_KEY", key);
    }
    Ok(routes)
}

/// Returns the variable with the URL of an outside system.
pub(crate) fn outside_variable(name: &str) -> String {
    format!(
        "ANATOMY_OUTSIDE_{}",
        name.to_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_")
    )
}

/// The gateway replaces the token, but some clients refuse a user without credentials. That of Node accepts plain
/// HTTP only with `insecure-skip-tls-verify`.
fn kubeconfig(server: &str, namespace: &str) -> String {
    let name = "anatomy";
    let cluster = json!({ "server": server, "insecure-skip-tls-verify": true });
    let context = json!({ "cluster": name, "user": name, "namespace": namespace });
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": name,
        "clusters": [{ "name": name, "cluster": cluster }],
        "contexts": [{ "name": name, "context": context }],
        "users": [{ "name": name, "user": { "token": name } }],
    });
    format!("{config:#}\n")
}
