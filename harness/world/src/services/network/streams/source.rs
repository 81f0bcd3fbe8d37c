//! Pushes endpoints from a source pod to its subscribers.
//!
//! Each update costs the pod as much as a request, so an overloaded source falls silent or closes its streams.

use std::sync::Arc;

use harness_env::Stream;
use mini_apiserver::rest_client::Client;
use mini_apiserver::rest_client::informer::{Informer, Store};
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::update::{Origin, Sent, Update};
use super::{HEARTBEAT, PORT_OFFSET};
use crate::base::http::{listen, to_json};
use crate::services::network::routes::Routes;
use crate::services::pods::container::Container;

/// A source's own routes, if it has any.
type Feed = watch::Receiver<Option<Store>>;

/// Serves streams until dropped. The routes come from the pod's own subscription, or else from the API.
///
/// # Errors
/// The port is in use.
pub async fn serve_routes(
    container: Arc<Container>,
    routes: Routes,
    api: Client,
    request_port: u16,
) -> Result<(), String> {
    let tasks = container.env.tasks();
    let feed = match &container.subscription {
        Some(upstream) => upstream.store.subscribe(),
        None => {
            let path = routes.directory.endpoints_path();
            let informer = Informer::start_lean(&container.env, &tasks, &api, path);
            informer.synced().await;
            let (sender, feed) = watch::channel(Some(informer.store.clone()));
            informer.subscribe(move |_| sender.send_modify(|_| ()));
            feed
        }
    };
    serve_feed(container, routes, feed, request_port).await
}

pub(super) async fn serve_feed(
    container: Arc<Container>,
    routes: Routes,
    feed: Feed,
    request_port: u16,
) -> Result<(), String> {
    let port = request_port + PORT_OFFSET;
    let listener = listen(&container.env, port).await?;
    let address = (container.pod_ip, port).into();
    routes.tables.lock().local_sources.insert(container.service.clone(), address);
    loop {
        let Ok(stream) = listener.accept().await else {
            sleep(HEARTBEAT).await;
            continue;
        };
        let pushing = push(container.clone(), feed.clone(), stream);
        container.spawn(async move { _ = pushing.await });
    }
}

/// Returns, and so closes the stream, when the subscriber is gone or the source cannot serve it.
async fn push(
    container: Arc<Container>,
    mut feed: Feed,
    mut stream: Box<dyn Stream>,
) -> Option<()> {
    let identity = container.env.identity();
    let origin = Origin { pod: identity.process.clone(), machine: identity.machine.clone() };
    let mut sent = Sent::new();
    loop {
        let store = feed.borrow_and_update().clone()?;
        let mut line = to_json(&Update::next(origin.clone(), &mut sent, &store)).to_vec();
        line.push(b'\n');
        container.work(1).await.ok()?;
        stream.write_all(&line).await.ok()?;
        loop {
            if let Ok(changed) = timeout(HEARTBEAT, feed.changed()).await {
                changed.ok()?;
                break;
            }
            container.check_api().ok()?;
            stream.write_all(b"\n").await.ok()?;
        }
    }
}
