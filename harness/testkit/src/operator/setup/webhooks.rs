//! The operator's webhooks.
//!
//! The installed configurations point to a relay on the gateway's machine, as those of envtest point to a local port.
//! Like a Service, the relay passes each connection to a running replica, so a webhook is down while the operator is.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use harness_env::host::BoxFuture;
use harness_env::{Env, Lock};
use harness_http::Limits;
use harness_sim::World;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use mini_apiserver::rest_client::accessors::text;
use mini_apiserver::tls::{self, Acceptor, Authority, KeyPair};
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::connections::Connections;
use crate::search::{Effect, Injector};

/// The port of the relay, and of each replica.
const PORT: u16 = 9443;
/// The duration of an outage.
const OUTAGE: Duration = Duration::from_secs(60);

/// The webhooks of an operator that is a function.
pub(crate) type Handler =
    Arc<dyn Fn(Connections, Request<Vec<u8>>) -> BoxFuture<'static, Response<Bytes>> + Send + Sync>;

/// What a program needs to serve its webhooks.
#[derive(Clone)]
pub(crate) struct Webhooks {
    /// The port on the program's machine.
    pub port: u16,
    pub certificate_pem: String,
    pub key_pem: String,
}

/// Returns the places of an object that say how to reach a webhook.
pub(crate) fn client_configs(object: &mut Value) -> Vec<&mut Value> {
    let found = match text(object, "/kind") {
        "CustomResourceDefinition" => {
            Vec::from_iter(object.pointer_mut("/spec/conversion/webhook"))
        }
        kind if kind.ends_with("WebhookConfiguration") => {
            object.get_mut("webhooks").and_then(Value::as_array_mut).into_iter().flatten().collect()
        }
        _ => Vec::new(),
    };
    found.into_iter().filter_map(|webhook| webhook.get_mut("clientConfig")).collect()
}

/// Returns whether an object configures a webhook.
pub(crate) fn is_configuration(object: &Value) -> bool {
    text(object, "/kind").ends_with("WebhookConfiguration")
        || object.pointer("/spec/conversion/webhook").is_some()
}

/// Points the webhooks of the manifests to the relay, and returns a certificate for it. It is made in each run, so
/// that its key depends only on the seed.
pub(crate) fn redirect(objects: &mut [Value], relay: IpAddr) -> Option<Webhooks> {
    let configs: Vec<_> = objects.iter_mut().flat_map(client_configs).collect();
    configs.first()?;
    let authority = Authority::new("webhooks").expect("the name is valid");
    let pair = authority.server(&[&relay.to_string()]).expect("an address is a valid name");
    for config in configs {
        let url = text(config, "/url").parse::<http::Uri>().ok();
        let path = url.as_ref().map_or(text(config, "/service/path"), http::Uri::path);
        *config = json!({ "url": format!("https://{relay}:{PORT}{path}"), "caBundle": STANDARD.encode(authority.certificate()) });
    }
    Some(Webhooks { port: PORT, certificate_pem: pair.certificate, key_pem: pair.key })
}

/// Removes the webhooks from the manifests of an operator that does not serve them.
pub(crate) fn remove(objects: &mut Vec<Value>) {
    objects.retain(|object| !text(object, "/kind").ends_with("WebhookConfiguration"));
    for object in objects.iter_mut().filter(|object| is_configuration(object)) {
        object["spec"]["conversion"] = json!({ "strategy": "None" });
    }
}

/// Passes the apiserver's connections to the replicas.
#[derive(Default)]
pub(crate) struct Relay {
    /// The end of the last outage, and its fault.
    outage: Lock<Option<(Duration, Effect)>>,
    cut: Notify,
}

impl Relay {
    /// Closes all connections, and refuses new ones for a minute.
    pub fn begin_outage(&self, injector: &Injector, effect: Effect) {
        *self.outage.lock() = Some((injector.extend(OUTAGE), effect));
        self.cut.notify_waiters();
    }

    /// Runs the relay until it is dropped.
    pub async fn run(
        self: Arc<Self>,
        world: World,
        env: Env,
        injector: Arc<Injector>,
    ) -> Result<(), String> {
        let (listener, tasks) =
            (env.listen_port(PORT).await.map_err(|error| error.to_string())?, env.tasks());
        while let Ok(mut client) = listener.accept().await {
            if let Some((_, effect)) =
                self.outage.lock().as_ref().filter(|(end, _)| world.now() < *end)
            {
                effect.record(true);
                continue;
            }
            let replicas = injector.replicas();
            let mut machines = replicas.names().into_iter().enumerate();
            let running =
                machines.find_map(|(replica, machine)| Some((replicas.process(replica)?, machine)));
            let Some((process, machine)) = running else { continue };
            let (relay, env, server) =
                (self.clone(), env.clone(), SocketAddr::new(world.ip(&machine), PORT));
            tasks.spawn(async move {
                let copy = async {
                    tokio::io::copy_bidirectional(&mut client, &mut env.connect(server).await?)
                        .await
                };
                tokio::select! {
                    biased;
                    () = relay.cut.notified() => {}
                    _ = process.exited() => {}
                    _ = copy => {}
                }
            });
        }
        Ok(())
    }
}

/// Serves the webhooks of an operator that is a function, until it is dropped.
pub(crate) async fn serve(
    connections: Connections,
    webhooks: Webhooks,
    handler: Handler,
) -> Result<(), String> {
    let pair = KeyPair::new(webhooks.certificate_pem, webhooks.key_pem);
    let acceptor = pair.and_then(|pair| Acceptor::new(&pair)).map_err(|error| error.to_string())?;
    let listener =
        connections.env.listen_port(webhooks.port).await.map_err(|error| error.to_string())?;
    let tasks = connections.env.tasks();
    let answer = move |request| {
        let (connections, handler) = (connections.clone(), handler.clone());
        async move {
            let request = read(request).await.ok_or("the connection has ended")?;
            Ok::<_, &str>(handler(connections, request).await.map(Full::new))
        }
    };
    tls::serve(&tasks, listener, acceptor, Limits::default(), answer).await;
    Ok(())
}

/// Reads a whole request. `None` if its connection has ended.
pub(crate) async fn read(request: Request<Incoming>) -> Option<Request<Vec<u8>>> {
    let (head, body) = request.into_parts();
    Some(Request::from_parts(head, body.collect().await.ok()?.to_bytes().into()))
}
