//! What findings rest on, which controls count, and the lines that switch the newer checks off.

use anatomy::{Manifests, OperatorTest};
use futures_util::StreamExt;
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::{
    CertificateSigningRequest, CertificateSigningRequestSpec,
};
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use kube::api::{DynamicObject, GroupVersionKind, Patch, PatchParams};
use kube::discovery::ApiResource;
use kube::runtime::watcher::Event;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::findings::{TIMEOUT, create, named};
use crate::{maps, pause};

pub async fn set(client: &Client, name: &str, data: Value) -> kube::Result<ConfigMap> {
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name }, "data": data });
    maps(client.clone()).patch(name, &PatchParams::apply("operator"), &Patch::Apply(map)).await
}

#[test]
fn strongest_finding_comes_first_and_a_restart_confirms_a_difference() {
    // It keeps `a` wrong for ever, corrects `b` at its next start, and never creates `c`.
    let run = async |client: Client| {
        let is_new =
            create(&client, named("a")).await.map_err(|it| it.to_string().contains("exists"));
        if is_new != Err(true) {
            let _ = set(
                &client,
                "a",
                json!({ "mode": if is_new.is_ok() { "right" } else { "wrong" } }),
            )
            .await;
        }
        if set(&client, "b", json!({ "mode": "right" })).await.is_err() {
            let _ = set(&client, "b", json!({ "mode": "wrong" })).await;
        }
        let _ = create(&client, named("c")).await;
        std::future::pending::<()>().await;
    };
    let test = anatomy::operator(run).timeout(TIMEOUT).faults(["server-error"]).schedules(4);
    let findings = test.keep_going().findings();
    let basis = |request: &str| {
        let place = findings.new.iter().position(|it| it.schedule().ends_with(request));
        place.map(|it| (it, findings.new[it].basis())).expect(request)
    };
    let ranks =
        ["POST configmaps/default/c", "PATCH configmaps/default/b", "POST configmaps/default/a"]
            .map(basis);
    assert_eq!(ranks.map(|it| it.1), ["object", "repaired", "value"], "{findings}");
    assert!(ranks.is_sorted(), "{findings}");
    assert!(findings.to_string().contains("5 control runs did not explain it"), "{findings}");
}

#[test]
fn node_port_may_differ_only_if_the_cluster_chooses_it() {
    // After an error, it leaves the choice to the cluster, and so has another port than without faults.
    let test = |port: Option<u16>| {
        let run = move |client: Client| async move {
            let services = Api::<Service>::default_namespaced(client);
            for port in [port, None] {
                let spec =
                    json!({ "type": "NodePort", "ports": [{ "port": 80, "nodePort": port }] });
                let service = json!({ "metadata": { "name": "web" }, "spec": spec });
                let service = serde_json::from_value(service).expect("a Service");
                if services.create(&Default::default(), &service).await.is_ok() {
                    break;
                }
            }
            std::future::pending::<()>().await;
        };
        let test = anatomy::operator(run).timeout(TIMEOUT);
        test.try_replay("server-error@POST services/default/web").expect("a schedule")
    };
    test(None).expect("any port will do");
    let failure = test(Some(30080)).expect_err("the port is lost").to_string();
    assert!(
        failure.contains(".spec.ports.nodePort is ") && failure.contains("expected 30080"),
        "{failure}"
    );
}

/// Returns a definition with a schema of this many fields.
fn definition(fields: usize) -> Manifests {
    let field = |number| {
        (format!("field{number}"), json!({ "type": "integer", "description": "a number" }))
    };
    let spec = json!({ "type": "object", "properties": serde_json::Map::from_iter((0..fields).map(field)) });
    let status = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let schema = json!({ "type": "object", "properties": { "spec": spec, "status": status } });
    let version = json!({ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } });
    let spec = json!({ "group": "a.io", "scope": "Cluster", "names": { "plural": "ts", "kind": "T" }, "versions": [version] });
    let all = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "ts.a.io" }, "spec": spec,
    });
    Manifests::parse("definition", all.to_string().as_bytes()).expect("a manifest")
}

/// Returns the test of an operator that gives its resource the condition `Ready` with this status.
fn reports(status: &'static str, fields: usize, spec: &str) -> OperatorTest {
    let run = move |client: Client| async move {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("a.io", "v1", "T"));
        let api = Api::<DynamicObject>::all_with(client, &resource);
        let patch = Patch::Merge(
            json!({ "status": { "conditions": [{ "type": "Ready", "status": status }] } }),
        );
        while api.patch("t", &PatchParams::default(), &patch).await.is_err() {
            pause(5).await;
        }
        std::future::pending::<()>().await;
    };
    let object = format!("{{apiVersion: a.io/v1, kind: T, metadata: {{name: t}}, spec: {spec}}}");
    let object = Manifests::parse("t", object.as_bytes()).expect("a manifest");
    anatomy::operator(run)
        .install_manifests(definition(fields))
        .apply(object)
        .timeout(TIMEOUT)
        .schedules(1)
}

#[test]
fn own_resource_that_stays_unready_fails_unless_a_pod_is_only_simulated() {
    let failure = reports("False", 1, "{}").run().expect_err("it is never ready");
    assert_eq!(
        (failure.check(), failure.details()),
        ("health", &["a.io/ts/t: Ready=False".to_owned()][..])
    );
    let replayed = reports("False", 1, "{}").try_replay("server-error@PATCH ts/t");
    assert_eq!(replayed.expect("a schedule").expect_err("it is never ready").check(), "health");
    reports("False", 1, "{}").skip_check("health").test();
    let pod = b"{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: c}]}}";
    reports("False", 1, "{}")
        .nodes(1)
        .install_manifests(Manifests::parse("pod", pod).expect("a pod"))
        .test();
}

#[test]
fn large_definition_that_is_installed_once_serves_and_validates_in_every_run() {
    let test = reports("True", 2000, "{field7: 1}").faults(["apiserver-restart"]);
    assert_eq!(test.coverage().expect("no violation").faults["apiserver-restart"], 1);
    let failure = reports("True", 2000, "{field7: text}").run().expect_err("the schema holds");
    assert!(failure.to_string().contains(".spec.field7: expected numeric"), "{failure}");
}

#[test]
fn two_holders_of_one_address_fail_unless_relations_are_skipped() {
    let run = async |client: Client| {
        let mut next = 1;
        for name in ["a", "b"] {
            while set(&client, name, json!({ "ip": format!("192.0.2.{next}") })).await.is_err() {
                next = 1;
            }
            next += 1;
        }
        std::future::pending::<()>().await;
    };
    let (test, schedule) =
        (|| anatomy::operator(run).timeout(TIMEOUT), "server-error@PATCH configmaps/default/b");
    let failure = test().try_replay(schedule).expect("a schedule").expect_err("one address");
    assert!(failure.details()[0].ends_with("they differ in the baseline"), "{failure}");
    test().skip_check("relations").replay(schedule);
}

#[test]
fn surplus_after_a_late_watch_may_be_deleted_if_it_is_younger_or_temporary() {
    let test = |keeps_oldest: bool, is_temporary: bool| {
        let run = move |client: Client| async move {
            let maps = maps(client.clone());
            let owner =
                kube::Resource::controller_owner_ref(&maps.get("kube-root-ca.crt").await?, &());
            let child =
                json!({ "metadata": { "generateName": "child-", "ownerReferences": [owner] } });
            let child: ConfigMap = serde_json::from_value(child).expect("a ConfigMap");
            let mut events = Box::pin(kube::runtime::watcher(maps.clone(), Default::default()));
            while !matches!(events.next().await, Some(Ok(Event::InitDone))) {}
            let mut kept = maps.create(&Default::default(), &child).await?;
            if tokio::time::timeout(TIMEOUT / 6, events.next()).await.is_err() {
                let second = maps.create(&Default::default(), &child).await?;
                let surplus =
                    if keeps_oldest { second } else { std::mem::replace(&mut kept, second) };
                maps.delete(&kube::ResourceExt::name_any(&surplus), &Default::default()).await?;
            }
            if is_temporary {
                maps.delete(&kube::ResourceExt::name_any(&kept), &Default::default()).await?;
            }
            std::future::pending::<kube::Result<()>>().await
        };
        let run = move |client| async move {
            pause(2).await;
            run(client).await
        };
        anatomy::operator(run).timeout(TIMEOUT).faults(["delayed-watch"]).schedules(1)
    };
    test(true, false).test();
    test(false, true).test();
    let failure = test(false, false).run().expect_err("the older one may be in use");
    assert_eq!(failure.check(), "deletions");
}

#[test]
fn replaced_child_keeps_the_creator_that_admission_writes_into_it() {
    const REQUEST: &str = "-----BEGIN CERTIFICATE REQUEST-----
MIGLMD8CAQAwDDEKMAgGA1UEAwwBYTAqMAUGAytlcAMhAMTwyNz+iqolR1xZnqEI
zJVrHNBKAqKmvSLwPKOWosWqoAAwBQYDK2VwA0EA4euvNcGHzUJ5zG7chP1cz7Ql
X+J5Ar+T2p45QOmfqScJ9U5AEVGhF8OBHGAQF91XxPszrcMoZtuRdi+Pbji3BQ==
-----END CERTIFICATE REQUEST-----
";
    let run = async |client: Client| {
        let spec = CertificateSigningRequestSpec {
            request: ByteString(REQUEST.into()),
            signer_name: "example.com/signer".into(),
            usages: Some(vec!["client auth".into()]),
            ..Default::default()
        };
        let mut request = CertificateSigningRequest { spec, ..Default::default() };
        request.metadata.name = Some("own".into());
        Api::all(client).create(&Default::default(), &request).await?;
        std::future::pending::<kube::Result<()>>().await
    };
    let test = anatomy::operator(run).timeout(TIMEOUT);
    let test = test
        .install(concat!(env!("CARGO_MANIFEST_DIR"), "/../executables/pods/administrator.yaml"));
    let test = test.check_objects("its creator", |all| {
        let request = all.get("certificatesigningrequests/own").expect("a request");
        assert_eq!(request["spec"]["username"], "system:serviceaccount:default:default");
    });
    let timeline = test.try_replay("replaced-child@POST certificatesigningrequests/own");
    let timeline = timeline.expect("a schedule").expect("the copy equals its original");
    assert!(timeline.contains("← replaced-child"), "{timeline}");
}
