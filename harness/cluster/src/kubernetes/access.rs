//! Lets unchanged Kubernetes clients find the apiserver.
//!
//! Every host and pod gets a `KUBECONFIG` for the plain HTTP port, which is fast and works with any
//! TLS provider. For code that insists on the in-cluster configuration, the `kubernetes` Service has TLS.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use harness_env::Stream;
use mini_apiserver::cluster::{Description, api_certificate};
use mini_apiserver::tls::Acceptor;
use serde_json::json;

use super::layout::apiserver;
use crate::unit::Pod;
use crate::{Env, Result, Sim};

pub(super) const TLS_PORT: u16 = 6444;
const TOKEN_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

impl Sim {
    /// Returns the path of the caller's kubeconfig, if the simulation has Kubernetes.
    pub(crate) fn kubeconfig(self, pod: Option<&Pod>) -> Option<String> {
        let text = self.kubeconfig_text(pod)?;
        let name = with_account(pod)
            .map_or("admin".to_owned(), |pod| format!("pods-in-{}", pod.namespace));
        let written = self.state().directory.create("kubeconfigs").and_then(|directory| {
            let path = directory.join(name);
            std::fs::write(&path, text).map(|()| path.to_string_lossy().into_owned())
        });
        written.map_err(|error| self.fail(format!("cannot write a kubeconfig: {error}"))).ok()
    }

    pub(crate) fn kubeconfig_text(self, pod: Option<&Pod>) -> Option<String> {
        self.state().config.kubernetes?;
        let pod = with_account(pod);
        let namespace = pod.map_or("default", |pod| &pod.namespace);
        let user = if pod.is_some() { json!({ "tokenFile": TOKEN_FILE }) } else { json!({}) };
        let server = format!("http://{}", apiserver(self.world));
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "sim",
            "contexts": [{ "name": "sim", "context": { "cluster": "sim", "user": "sim", "namespace": namespace } }],
            "clusters": [{ "name": "sim", "cluster": { "server": server } }],
            "users": [{ "name": "sim", "user": user }],
        });
        Some(config.to_string())
    }

    pub(super) fn create_api_certificate(self, cluster: &mut Description) -> Result {
        let service = Ipv4Addr::from(cluster.settings.service_range.first().to_bits() + 1);
        let (acceptor, root) = api_certificate(&[service.into()])?;
        cluster.root_certificate = Some(root);
        _ = self.state().kubernetes.acceptor.set(acceptor);
        Ok(())
    }
}

/// A pod from a manifest uses its service account. Everything else is an administrator.
fn with_account(pod: Option<&Pod>) -> Option<&Pod> {
    pod.filter(|pod| pod.image.is_some())
}

/// Terminates TLS in front of the apiserver.
pub(super) async fn serve_tls(env: Env, acceptor: Acceptor, server: SocketAddr) -> io::Result<()> {
    let listener = env.listen_port(TLS_PORT).await?;
    let tasks = env.tasks();
    loop {
        let relayed = relay(env.clone(), acceptor.clone(), listener.accept().await?, server);
        tasks.spawn(async { _ = relayed.await });
    }
}

async fn relay(
    env: Env,
    acceptor: Acceptor,
    client: Box<dyn Stream>,
    server: SocketAddr,
) -> io::Result<()> {
    let mut server = env.connect(server).await?;
    let (mut client, _certificates) = acceptor.accept(client).await?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
}
