//! The flags and the files with which each program starts.

use std::net::{IpAddr, SocketAddr};

use serde_json::json;

use super::{Component, FRONT, Plane, SECURE_PORT, SERVER_NAME};

/// The settings of an apiserver.
#[derive(Clone, Debug)]
pub struct Server {
    /// The client addresses of its etcd members.
    pub etcd: Vec<SocketAddr>,
    /// The port of its front.
    pub plain_port: u16,
    /// Whether etcd gets JSON in place of protobuf, for a reader of its keys.
    pub stores_json: bool,
    /// Whether it adds itself to the endpoints of the Service `kubernetes`.
    pub is_advertised: bool,
}

/// The settings of a controller-manager or a scheduler.
#[derive(Clone, Debug)]
pub struct Client {
    /// A real apiserver if it has [`SECURE_PORT`], and otherwise the plain port of ours.
    pub server: SocketAddr,
    /// Whether it waits for a lease before it works.
    pub is_elected: bool,
    /// The certificate with which pods verify the API, if they are programs.
    pub root_certificate: String,
}

/// The names and the contents of files in `/run`.
type Files = Vec<(&'static str, String)>;

/// Returns the flags that a controller-manager or a scheduler needs besides its kubeconfig.
pub fn client_flags(is_elected: bool) -> Vec<String> {
    // Its own server would serve only metrics, and costs an RSA key at each start.
    vec!["--secure-port=0".to_owned(), format!("--leader-elect={is_elected}")]
}

impl Plane {
    pub(super) fn server_flags(&self, ip: IpAddr, server: &Server) -> (Vec<String>, Files) {
        let etcd = Vec::from_iter(server.etcd.iter().map(|it| format!("http://{it}"))).join(",");
        let (ip, port) = (ip.to_string(), SECURE_PORT.to_string());
        let flags = [
            ("etcd-servers", etcd.as_str()),
            ("advertise-address", &ip),
            ("secure-port", &port),
            ("tls-cert-file", "/run/server.crt"),
            ("tls-private-key-file", "/run/server.key"),
            ("authorization-mode", "RBAC"),
            ("token-auth-file", "/run/tokens.csv"),
            ("requestheader-client-ca-file", "/run/ca.crt"),
            ("requestheader-allowed-names", FRONT),
            ("requestheader-username-headers", "X-Remote-User"),
            ("requestheader-group-headers", "X-Remote-Group"),
            ("service-account-issuer", "https://kubernetes.default.svc.cluster.local"),
            ("service-account-key-file", "/run/server.crt"),
            ("service-account-signing-key-file", "/run/server.key"),
            ("service-cluster-ip-range", "10.96.0.0/16"),
            ("allow-privileged", "true"),
            // A master has no kube-proxy, so webhooks are called at their endpoints.
            ("enable-aggregator-routing", "true"),
            ("kubelet-preferred-address-types", "InternalIP"),
        ];
        let json = server.stores_json.then_some(("storage-media-type", "application/json"));
        let hidden = (!server.is_advertised).then_some(("endpoint-reconciler-type", "none"));
        let flags = flags.into_iter().chain(json).chain(hidden);
        let user = |name: &str| format!("{name},system:{name},{name},system:masters\n");
        let files = vec![
            ("server.crt", self.pair.certificate.clone()),
            ("server.key", self.pair.key.clone()),
            ("ca.crt", self.authority.clone()),
            ("tokens.csv", Component::ALL[1..].iter().map(|it| user(it.name())).collect()),
        ];
        (flags.map(|(name, value)| format!("--{name}={value}")).collect(), files)
    }

    pub(super) fn client_flags(
        &self,
        component: Component,
        client: &Client,
    ) -> (Vec<String>, Files) {
        let is_secure = client.server.port() == SECURE_PORT;
        let (cluster, user) = match is_secure {
            true => (
                json!({
                    "server": format!("https://{}", client.server),
                    "certificate-authority": "/run/ca.crt", "tls-server-name": SERVER_NAME,
                }),
                json!({ "token": component.name() }),
            ),
            false => (json!({ "server": format!("http://{}", client.server) }), json!({})),
        };
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "own",
            "clusters": [{ "name": "own", "cluster": cluster }],
            "users": [{ "name": "own", "user": user }],
            "contexts": [{ "name": "own", "context": { "cluster": "own", "user": "own" } }],
        });
        let mut files =
            vec![("kubeconfig", kubeconfig.to_string()), ("ca.crt", self.authority.clone())];
        let mut flags = client_flags(client.is_elected);
        flags.push("--kubeconfig=/run/kubeconfig".to_owned());
        if component == Component::ControllerManager {
            // It creates this directory. By default, the machine's files and user would decide whether it can.
            flags.push("--flex-volume-plugin-dir=/run/flexvolume".to_owned());
        }
        let mut add = |flag: &str, name: &'static str, content: &str| {
            flags.push(format!("--{flag}=/run/{name}"));
            files.push((name, content.to_owned()));
        };
        if component == Component::ControllerManager {
            if !client.root_certificate.is_empty() {
                add("root-ca-file", "root.crt", &client.root_certificate);
            }
            // Our apiserver fills the Secrets of tokens itself.
            if is_secure {
                add("service-account-private-key-file", "server.key", &self.pair.key);
            }
        }
        (flags, files)
    }
}
