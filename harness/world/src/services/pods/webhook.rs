//! A validating webhook that allows everything, and its registration. The apiserver calls it as any other.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::try_join_all;
use harness_http::Limits;
use harness_scenario::Scenario;
use harness_scenario::manifests::WebhookPort;
use harness_scenario::platform::{Role, Webhook};
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use mini_apiserver::tls::{self, Acceptor, Authority};
use serde_json::{Value, json};

use super::container::Container;
use crate::base::http::{listen, to_json};
use crate::base::topology::port;

/// The collection of the registrations.
pub const PATH: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

/// The webhooks of a scenario, which share one certificate.
#[derive(Clone)]
pub struct Webhooks {
    namespace: String,
    ports: Arc<[WebhookPort]>,
    authority: String,
    pair: tls::KeyPair,
}

impl Webhooks {
    /// Issues the certificate, if a service has this role.
    pub fn of(scenario: &Scenario) -> Option<Self> {
        let namespace = scenario.cluster.namespace.clone();
        let names = scenario.platform.with_role(Role::Webhook);
        let generated =
            names.filter(|it| !scenario.manifests.has_service(it)).map(|name| WebhookPort {
                service: name.to_owned(),
                namespace: namespace.clone(),
                name: name.to_owned(),
                port: port::SERVICE,
                target: port::SERVICE,
                label: ("app".to_owned(), name.to_owned()),
            });
        let ports: Arc<[_]> = generated.chain(scenario.manifests.webhooks.clone()).collect();
        let hosts =
            Vec::from_iter(ports.iter().map(|it| format!("{}.{}.svc", it.name, it.namespace)));
        hosts.first()?;
        let authority = Authority::new("webhooks").expect("a run has random numbers");
        let pair = authority.server(&Vec::from_iter(hosts.iter().map(String::as_str)));
        let (pair, authority) =
            (pair.expect("names are ASCII"), STANDARD.encode(authority.certificate()));
        Some(Webhooks { namespace, ports, authority, pair })
    }

    /// Makes a manifest's webhook configuration trust the simulated servers, as a CA injector would.
    pub fn inject_ca(&self, configuration: &mut Value) {
        for webhook in configuration["webhooks"].as_array_mut().into_iter().flatten() {
            webhook["clientConfig"]["caBundle"] = self.authority.as_str().into();
        }
    }

    /// Returns the ValidatingWebhookConfiguration of a service.
    pub fn registration(&self, service: &str, settings: &Webhook) -> Value {
        let own = self.ports.iter().filter(|it| it.service == service);
        let to = own.min_by_key(|it| it.port != 443).expect("a webhook's Service was checked");
        let mut webhook = json!({
            "name": format!("{service}.bank.example"),
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "failurePolicy": if settings.ignores_failures { "Ignore" } else { "Fail" },
            "timeoutSeconds": settings.timeout.as_secs(),
            "clientConfig": {
                "service": { "namespace": to.namespace, "name": to.name, "port": to.port },
                "caBundle": self.authority,
            },
            "rules": [{
                "operations": ["CREATE", "UPDATE"],
                "apiGroups": ["*"], "apiVersions": ["*"], "resources": [settings.resources],
            }],
        });
        if !settings.is_cluster_wide {
            let (key, value) = &to.label;
            let others = json!({ "key": key, "operator": "NotIn", "values": [value] });
            webhook["rules"][0]["scope"] = "Namespaced".into();
            webhook["objectSelector"] = json!({ "matchExpressions": [others] });
            webhook["namespaceSelector"] =
                json!({ "matchLabels": { "kubernetes.io/metadata.name": self.namespace } });
        }
        json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "metadata": { "name": service },
            "webhooks": [webhook],
        })
    }

    /// Serves until dropped.
    pub async fn run(self, container: Arc<Container>) -> Result<(), String> {
        let own = self.ports.iter().filter(|it| it.service == container.service);
        let ports = BTreeSet::from_iter(own.map(|it| it.target));
        let servers = Vec::from_iter(ports.into_iter().map(|it| self.serve(container.clone(), it)));
        try_join_all(servers).await.map(drop)
    }

    async fn serve(&self, container: Arc<Container>, port: u16) -> Result<(), String> {
        let acceptor = Acceptor::new(&self.pair).map_err(|error| error.to_string())?;
        let (tasks, listener) = (container.env.tasks(), listen(&container.env, port).await?);
        let limits = Limits { buffer: 64 << 10, idle_time: None, accepts_http2: false };
        tls::serve(&tasks, listener, acceptor, limits, move |it| review(container.clone(), it))
            .await;
        Ok(())
    }
}

async fn review(
    container: Arc<Container>,
    request: Request<Incoming>,
) -> Result<Response<Full<bytes::Bytes>>, hyper::Error> {
    let body = request.into_body().collect().await?.to_bytes();
    let review: Value = serde_json::from_slice(&body).unwrap_or_default();
    let status =
        container.work(1).await.map_or(StatusCode::SERVICE_UNAVAILABLE, |_| StatusCode::OK);
    let answer = json!({
        "apiVersion": review["apiVersion"], "kind": "AdmissionReview",
        "response": { "uid": review["request"]["uid"], "allowed": true },
    });
    let response =
        Response::builder().status(status).header(header::CONTENT_TYPE, "application/json");
    Ok(response.body(Full::new(to_json(&answer))).expect("the header is valid"))
}
