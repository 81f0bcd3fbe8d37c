//! Tests of the operator that has a custom resource.

use example_operators::pages::{self, Page};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, CustomResourceExt};
use serde_json::{Value, json};

/// Creates two pages, changes one and deletes the other one.
async fn edit_pages(client: Client) -> kube::Result<()> {
    let pages = Api::<Page>::default_namespaced(client);
    for name in ["news", "old"] {
        let page = json!({
            "apiVersion": "example.com/v1", "kind": "Page",
            "metadata": { "name": name }, "spec": { "title": "Draft" },
        });
        pages.patch(name, &PatchParams::apply("user"), &Patch::Apply(page)).await?;
    }
    let change = |spec: Value| Patch::Merge(json!({ "spec": spec }));
    let params = PatchParams::default();
    let refused = pages.patch("news", &params, &change(json!({ "language": "fr" }))).await;
    let error = refused.expect_err("a rule forbids it").to_string();
    assert!(error.contains("the language cannot change"), "{error}");
    pages.patch("news", &params, &change(json!({ "title": "News" }))).await?;
    pages.delete("old", &Default::default()).await.map(drop)
}

#[test]
#[ignore = "slow"]
fn pages_are_published_despite_every_fault() {
    let test = anatomy::operator(pages::run).crd(Page::crd()).workload(edit_pages).check(
        "the changed page is published",
        |client| async move {
            let page = Api::<Page>::default_namespaced(client.clone()).get("news").await?;
            assert_eq!(page.status.map(|it| it.title).as_deref(), Some("News"));
            let published = Api::<ConfigMap>::namespaced(client, "kube-public");
            let data = published.get("news").await?.data.unwrap_or_default();
            assert_eq!([&data["title"], &data["language"]], ["News", "en"]);
            assert!(published.get_opt("old").await?.is_none());
            Ok::<(), kube::Error>(())
        },
    );
    crate::assert_passes(test, 200);
}
