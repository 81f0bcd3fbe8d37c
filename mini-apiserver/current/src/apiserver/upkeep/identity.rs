//! The objects in `kube-system` by which kube-apiserver describes itself: its Lease and two ConfigMaps.
//! Also updates the copies of its certificate, which can change between starts.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use sha2::{Digest, Sha256};

use super::initial::try_create;
use crate::apiserver::handlers::write;
use crate::apiserver::request::Target;
use crate::apiserver::server::Server;

const NAMESPACE: &str = "kube-system";
const LEASES: (&str, &str) = ("coordination.k8s.io", "leases");
const COMPONENT: &str = "kube-apiserver";
/// The time between two renewals of the Lease.
const PERIOD: Duration = Duration::from_secs(10);

/// The content of the objects.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The name of the machine.
    pub host: String,
    /// The content of `--client-ca-file`. Without it, `extension-apiserver-authentication` is absent.
    pub client_authorities: Option<String>,
    /// The content of each namespace's `kube-root-ca.crt`; `None` leaves stored ones alone.
    pub root_certificate: Option<String>,
}

/// Creates the objects, and returns a task that renews the Lease. Its next round makes up for a failure of etcd.
pub async fn start(server: Arc<Server>, identity: Identity) -> impl Future<Output = ()> {
    let today = server.now().strftime("%Y-%m-%d").to_string();
    let authorities =
        identity.client_authorities.as_ref().map(|it| json!({ "client-ca-file": it }));
    let holder = format!("{}_{}", lease_name(&identity.host), server.random_uid());
    for (name, data) in [
        ("kube-apiserver-legacy-service-account-token-tracking", Some(json!({ "since": today }))),
        ("extension-apiserver-authentication", authorities),
    ] {
        let Some(data) = data else { continue };
        let map = json!({ "metadata": { "name": name }, "data": data });
        let _ = try_create(&server, "", "configmaps", NAMESPACE, map).await;
        if data["since"].is_null() {
            // The flag can have changed since the last start.
            let _ =
                write::change(&server, &target(&server, ("", "configmaps"), name), false, |old| {
                    let mut new = old.value.clone();
                    new["data"] = data.clone();
                    Ok(new)
                })
                .await;
        }
    }
    renew(&server, &identity.host, &holder).await;
    async move {
        if let Some(certificate) = &identity.root_certificate {
            update_root_certificates(&server, certificate).await;
        }
        loop {
            tokio::time::sleep(PERIOD).await;
            renew(&server, &identity.host, &holder).await;
        }
    }
}

/// Replaces the certificate of an earlier start. The publisher only creates the ConfigMaps that are missing.
async fn update_root_certificates(server: &Server, certificate: &str) {
    let any = target(server, ("", "configmaps"), "kube-root-ca.crt");
    let data = json!({ "ca.crt": certificate });
    server.cache.reached(1).await;
    for (_, map) in server.cache.list(&any.resource.prefix("")).0 {
        let metadata = &map.value["metadata"];
        if metadata["name"] != any.name || map.value["data"] == data {
            continue;
        }
        let namespace = crate::text(&metadata["namespace"]).to_owned();
        let stale = Target { namespace, ..target(server, ("", "configmaps"), &any.name) };
        let updated = write::change(server, &stale, false, |old| {
            let mut new = old.value.clone();
            new["data"] = data.clone();
            Ok(new)
        });
        let _ = updated.await;
    }
}

fn target(server: &Server, (group, plural): (&str, &str), name: &str) -> Target {
    let resource = server.catalog().find(group, "v1", plural).expect("a built-in resource").clone();
    let (namespace, name) = (NAMESPACE.to_string(), name.to_string());
    Target { resource, namespace, name, subresource: String::new(), is_watch: false }
}

async fn renew(server: &Server, host: &str, holder: &str) {
    let (name, now) = (lease_name(host), format!("{:.6}", server.now()));
    let spec = json!({ "holderIdentity": holder, "leaseDurationSeconds": 3600, "renewTime": now });
    let target = target(server, LEASES, &name);
    let renewed = write::change(server, &target, false, |old| {
        let mut new = old.value.clone();
        new["spec"] = spec.clone();
        Ok(new)
    });
    if renewed.await.is_err_and(|status| status.code == 404) {
        let labels = json!({ "apiserver.kubernetes.io/identity": COMPONENT, "kubernetes.io/hostname": host });
        let lease = json!({ "metadata": { "name": name, "labels": labels }, "spec": spec });
        let _ = try_create(server, LEASES.0, LEASES.1, NAMESPACE, lease).await;
    }
}

/// Returns `apiserver-` and 128 bits of a hash in base32 (`pkg/server/config.go` of k8s.io/apiserver).
fn lease_name(host: &str) -> String {
    let mut hash = Sha256::new();
    for part in [host, COMPONENT] {
        hash.update((part.len() as u16).to_be_bytes());
        hash.update(part);
    }
    let bits = u128::from_be_bytes(hash.finalize()[..16].try_into().expect("16 bytes"));
    let digit = |at: u32| {
        char::from(b"abcdefghijklmnopqrstuvwxyz234567"[(bits << (5 * at) >> 123) as usize])
    };
    "apiserver-".chars().chain((0..26).map(digit)).collect()
}

#[test]
fn lease_has_the_name_that_kube_apiserver_gives_it() {
    assert_eq!(lease_name("vm"), "apiserver-wlv32tlttr4jl3gtroqexyxapa");
}
