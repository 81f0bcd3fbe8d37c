//! A small application whose manifests a test can change.

use serde_json::{Value, json};

use crate::small::Folder;

/// A directory with `shop.toml` and `shop.yaml`.
pub struct Application {
    pub folder: Folder,
}

impl Application {
    /// Returns an application with one journey through `path`.
    pub fn new(objects: &[Value], path: &[&str]) -> Self {
        let application = Application { folder: Folder::new("application") };
        application.change(objects, path);
        application
    }

    pub fn change(&self, objects: &[Value], path: &[&str]) {
        let documents = Vec::from_iter(objects.iter().map(|object| format!("{object}\n")));
        self.folder.write("shop.yaml", &documents.join("---\n"));
        let scenario = format!(
            "title = 'shop'
            time-zero = 2026-01-05T12:00:00Z
            manifests = 'shop.yaml'
            cluster = {{ zones = ['a', 'b'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}
            number = [{{ name = 'workers', default = 2, min = 1, max = 2 }}]
            act = [{{ name = 'day', starts = '12:00', ends = '12:00:20' }}]
            workload.patience = '3s'
            workload.journey = [{{ name = 'visits', entry = 'app', path = {path:?}, rate = 2, objective = 0.99 }}]\n"
        );
        self.folder.write("shop.toml", &scenario);
    }
}

/// Returns a Deployment with a readiness probe and a `preStop` hook, and its Service.
pub fn deployment(name: &str, replicas: u32) -> Vec<Value> {
    let labels = json!({ "app": name });
    let container = json!({
        "name": name, "image": format!("example/{name}:1"),
        "readinessProbe": { "tcpSocket": { "port": 8080 }, "initialDelaySeconds": 8, "periodSeconds": 1 },
        "lifecycle": { "preStop": { "sleep": { "seconds": 4 } } },
    });
    let template =
        json!({ "metadata": { "labels": labels }, "spec": { "containers": [container] } });
    vec![
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": name },
            "spec": { "replicas": replicas, "selector": { "matchLabels": labels }, "template": template },
        }),
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": name },
            "spec": { "selector": labels, "ports": [{ "port": 80, "targetPort": 8080 }] },
        }),
    ]
}

pub fn budget(name: &str, min_available: u32) -> Value {
    json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": name },
        "spec": { "minAvailable": min_available, "selector": { "matchLabels": { "app": name } } },
    })
}
