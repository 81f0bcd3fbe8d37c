//! An operator on kube-rs, as people write its `main`: with `Client::try_default`, signals and a port for metrics. It
//! keeps a ConfigMap with the color of each Widget. With `--faulty`, it does not repeat a failed reconcile.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher;
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

struct Context {
    client: Client,
    resource: ApiResource,
    is_faulty: bool,
    reconciles: AtomicU64,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::try_default().await?;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("example.com", "v1", "Widget"));
    let is_faulty = std::env::args().any(|argument| argument == "--faulty");
    let widgets = Api::<DynamicObject>::all_with(client.clone(), &resource);
    let controller = Controller::new_with(widgets, watcher::Config::default(), resource.clone())
        .owns(Api::<ConfigMap>::all(client.clone()), watcher::Config::default())
        .shutdown_on_signal();
    let context = Arc::new(Context { client, resource, is_faulty, reconciles: AtomicU64::new(0) });
    let log = controller.run(reconcile, on_error, context.clone()).for_each(|result| async {
        match result {
            Ok((widget, _)) => println!("reconciled {}", widget.name),
            Err(error) => eprintln!("{error}"),
        }
    });
    tokio::select! {
        () = log => println!("stopped by a signal"),
        result = serve_metrics(&context) => result?,
    }
    Ok(())
}

async fn reconcile(widget: Arc<DynamicObject>, context: Arc<Context>) -> kube::Result<Action> {
    context.reconciles.fetch_add(1, Ordering::Relaxed);
    let (name, namespace) = (widget.name_any(), widget.namespace().unwrap_or_default());
    let owner = widget.controller_owner_ref(&context.resource);
    let map = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": name, "ownerReferences": [owner] },
        "data": { "color": widget.data["spec"]["color"] },
    });
    let maps = Api::<ConfigMap>::namespaced(context.client.clone(), &namespace);
    maps.patch(&name, &PatchParams::apply("widgets").force(), &Patch::Apply(map)).await?;
    Ok(Action::await_change())
}

fn on_error(_: Arc<DynamicObject>, _: &kube::Error, context: Arc<Context>) -> Action {
    match context.is_faulty {
        true => Action::await_change(),
        false => Action::requeue(Duration::from_secs(5)),
    }
}

async fn serve_metrics(context: &Context) -> std::io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:8080").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let count = context.reconciles.load(Ordering::Relaxed);
        let _ = stream
            .write_all(format!("HTTP/1.0 200 OK\r\n\r\nreconciles_total {count}\n").as_bytes())
            .await;
    }
}
