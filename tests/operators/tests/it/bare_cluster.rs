//! A bare cluster lacks three defaults of a real one.

use anatomy::Manifests;
use kube::Client;

use crate::findings::{TIMEOUT, create, named};

#[test]
fn bare_cluster_has_no_storage_class_root_certificate_or_account_admission() {
    let run = async |client: Client| {
        create(&client, named("a")).await?;
        std::future::pending::<kube::Result<()>>().await
    };
    let pod = b"{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: i}]}}";
    for is_bare in [false, true] {
        let test = anatomy::operator(run).apply(Manifests::parse("pod", pod).expect("a manifest"));
        let test = test.check_objects("defaults", move |objects| {
            let pod = objects.get("pods/default/p").expect("the pod");
            let defaults = [
                objects.list("storageclasses").next().is_some(),
                objects.get("configmaps/default/kube-root-ca.crt").is_some(),
                pod["spec"]["serviceAccountName"] == "default",
            ];
            assert_eq!(defaults, [!is_bare; 3]);
        });
        let test = if is_bare { test.bare_cluster() } else { test };
        test.timeout(TIMEOUT).replay("");
    }
}
