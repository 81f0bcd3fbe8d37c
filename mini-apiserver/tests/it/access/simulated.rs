//! Tests of permissions and tokens in the simulator, and of their traces in etcd.

use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use harness_env::Env;
use harness_sim::{Config, Exit, MachineSpec};
use mini_apiserver::Version;
use mini_apiserver::rest_client::{Client, Identity};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::launch::{Rig, bare, start, start_member};

const CORE: &str = "/api/v1/namespaces/default";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

fn binding() -> Value {
    json!({
        "metadata": { "name": "bot" },
        "roleRef": { "kind": "ClusterRole", "name": "view" },
        "subjects": [{ "kind": "ServiceAccount", "name": "bot", "namespace": "default" }],
    })
}

/// Uses a token before a restart of the apiserver, after it, and after its expiry.
async fn use_token(env: Env, server: SocketAddr) -> Result<(), String> {
    let admin = Client::new(&env, "admin", server, Identity::User("admin".into()));
    let create =
        async |path: String, object: Value| admin.create(&path, &object).await.expect("valid");
    create(format!("{CORE}/serviceaccounts"), json!({ "metadata": { "name": "bot" } })).await;
    let request = json!({ "spec": { "expirationSeconds": 600 } });
    let issued = create(format!("{CORE}/serviceaccounts/bot/token"), request).await;
    let token = issued["status"]["token"].as_str().expect("a token");
    let code = async |token: &str| {
        let client =
            Client::new(&env, "bot", server, Identity::ServiceAccount { token: token.into() });
        client.get(&format!("{CORE}/pods")).await.map_or_else(|error| error.code(), |_| Some(200))
    };
    assert_eq!(code(token).await, Some(403));
    create(format!("{RBAC}/clusterrolebindings"), binding()).await;
    assert_eq!(code(token).await, Some(200));
    // Earlier releases issued this form. No other token passes without a signature.
    let claims = token.split('.').nth(1).expect("claims");
    let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"none","typ":"JWT"}"#);
    assert_eq!(code(&format!("{header}.{claims}.dW5zaWduZWQ")).await, Some(200));
    assert_eq!(code(&format!("{header}.{claims}.")).await, Some(401));
    admin.list(&format!("{RBAC}/clusterroles")).await.expect("they are written");
    sleep(Duration::from_secs(590)).await;
    assert_eq!(code(token).await, Some(200));
    sleep(Duration::from_secs(80)).await;
    assert_eq!(code(token).await, Some(401));
    Ok(())
}

#[test]
fn token_outlasts_a_restart_but_not_its_expiry_and_runs_repeat() {
    let run = |seed| {
        let machines = ["master", "client"].map(MachineSpec::new);
        let config = machines.into_iter().fold(Config::new(seed), Config::machine);
        let report = harness_sim::run(config, |world| async move {
            let cluster = bare(&world, "master");
            let _etcd = start_member(&world, "master", &cluster);
            let apiserver = start(&world, "master", cluster.apiserver_program());
            sleep(Duration::from_secs(10)).await;
            let server = cluster.address;
            let client = world.start("client", "client", move |env| use_token(env, server));
            sleep(Duration::from_secs(60)).await;
            world.kill(&apiserver);
            sleep(Duration::from_secs(1)).await;
            let _apiserver = start(&world, "master", cluster.apiserver_program());
            assert_eq!(client.exited().await, Exit::Returned(Ok(())));
        });
        report.digest
    };
    assert_eq!(run(1), run(1));
}

#[tokio::test(start_paused = true)]
async fn builtin_roles_reach_etcd_only_when_a_client_could_miss_them() {
    let rig = Rig::new().await;
    // An earlier release had no built-in roles, so users have stored their own under such names.
    let own =
        json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "metadata": { "name": "edit" } });
    rig.put("/registry/clusterroles/edit", own.to_string()).await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    let _controllers = rig.start(rig.cluster.controller_program()).await;
    let client = &rig.client;
    client.create(&format!("{RBAC}/clusterrolebindings"), &binding()).await.expect("valid");
    for path in
        ["namespaces/default/roles", "clusterroles?labelSelector=app", "clusterrolebindings/bot"]
    {
        client.get(&format!("{RBAC}/{path}")).await.expect("it is served");
    }
    assert_eq!(rig.read("/registry/clusterroles/view", 0).await.expect("a read").count, 0);

    let roles = client.list(&format!("{RBAC}/clusterroles")).await.expect("it is served");
    let roles = roles["items"].as_array().expect("a list");
    assert_eq!(roles.len(), 68);
    assert_eq!(roles.iter().filter(|role| !mini_apiserver::rbac::is_builtin(role)).count(), 1);
    let bindings = client.list(&format!("{RBAC}/namespaces/kube-system/rolebindings")).await;
    assert_eq!(bindings.expect("it is served")["items"].as_array().map(Vec::len), Some(6));
}
