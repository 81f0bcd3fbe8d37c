//! The write that removes the last finalizer also removes its object, and is a change like any other.

use anatomy::Manifests;
use kube::api::{Patch, PatchParams};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::findings::{TIMEOUT, create, named};
use crate::{assert_fails, maps, pause};

#[derive(Clone, Copy)]
enum Write {
    MergePatch,
    Update,
}

/// Lets the ConfigMap `order` go, and only then records that.
async fn release_too_early(client: Client, write: Write) -> kube::Result<()> {
    loop {
        let order = maps(client.clone()).get_opt("order").await?;
        if let Some(mut order) = order.filter(|it| it.metadata.deletion_timestamp.is_some()) {
            let api = maps(client.clone());
            order.finalizers_mut().clear();
            let patch = Patch::Merge(json!({ "metadata": { "finalizers": null } }));
            match write {
                Write::MergePatch => api.patch("order", &PatchParams::default(), &patch).await?,
                Write::Update => api.replace("order", &Default::default(), &order).await?,
            };
            create(&client, named("receipt")).await?;
        }
        pause(10).await;
    }
}

#[test]
#[ignore = "slow"]
fn removal_of_the_last_finalizer_gets_the_first_kill_and_a_line_in_the_timeline() {
    let text = b"{apiVersion: v1, kind: ConfigMap, metadata: {name: order, finalizers: [a.io/b]}}";
    let order = || Manifests::parse("order", text).expect("a manifest");
    for (write, verb) in [(Write::MergePatch, "PATCH"), (Write::Update, "PUT")] {
        let test = || {
            let test = anatomy::operator(move |client| release_too_early(client, write));
            test.apply(order()).delete(order()).timeout(TIMEOUT)
        };
        let failure = assert_fails(test(), &["found in run 3"]);
        assert_eq!(failure.schedule(), format!("kill@{verb} configmaps/default/order"));
        let later = test().try_replay("server-error@POST configmaps/default/receipt");
        let timeline = later.expect("a schedule").expect_err("no receipt").timeline(true);
        assert!(timeline.contains(&format!("{verb} configmaps/default/order → 200")), "{timeline}");
    }
}
