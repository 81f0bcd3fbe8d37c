//! Lets unchanged Kubernetes clients find the apiserver.
//!
//! Every host and pod gets a `KUBECONFIG` for the plain HTTP port, which is fast and works with any
//! TLS provider. For code that insists on the in-cluster configuration, the `kubernetes` Service has TLS.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use harness_env::{Env, Stream};
use mini_apiserver::cluster::{Description, api_certificate};
use mini_apiserver::tls::Acceptor;
use serde_json::json;

use super::cluster::kubernetes;
use super::layout::apiserver;
use crate::hosts::services::Kubeconfig;
use crate::model::error::Result;
use crate::model::pod::Pod;
use crate::state::world;

pub(super) const TLS_PORT: u16 = 6444;
const TOKEN_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

pub(super) fn kubeconfig(pod: Option<&Pod>) -> Kubeconfig {
    let pod = with_account(pod);
    let namespace = pod.map_or("default", |pod| &pod.namespace);
    let user = if pod.is_some() { json!({ "tokenFile": TOKEN_FILE }) } else { json!({}) };
    let server = format!("http://{}", apiserver(world()));
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "sim",
        "contexts": [{ "name": "sim", "context": { "cluster": "sim", "user": "sim", "namespace": namespace } }],
        "clusters": [{ "name": "sim", "cluster": { "server": server } }],
        "users": [{ "name": "sim", "user": user }],
    });
    let file_name = pod.map_or("admin".to_owned(), |_| format!("pods-in-{namespace}"));
    Kubeconfig { file_name, text: config.to_string() }
}

pub(super) fn create_api_certificate(cluster: &mut Description) -> Result {
    let service = Ipv4Addr::from(cluster.settings.service_range.first().to_bits() + 1);
    let (acceptor, root) = api_certificate(&[service.into()])?;
    cluster.root_certificate = Some(root);
    _ = kubernetes().acceptor.set(acceptor);
    Ok(())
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
