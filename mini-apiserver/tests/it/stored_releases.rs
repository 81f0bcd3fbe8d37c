//! Tests of the data that earlier versions of the program wrote (`tests/stored`), and of the choice of a
//! release.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mini_apiserver::Version;
use mini_apiserver::cluster::stored::{Error, KEY};
use serde_json::{Value, json};

use crate::launch::Rig;

/// Starts an etcd with the keys of a fixture, and returns the objects that its program served.
async fn load(name: &str) -> (Rig, Value) {
    let path = format!("{}/tests/stored/{name}.json", env!("CARGO_MANIFEST_DIR"));
    let mut fixture: Value =
        serde_json::from_slice(&std::fs::read(path).expect("a fixture")).expect("JSON");
    let rig = Rig::new().await;
    for pair in fixture["keys"].as_array().expect("a list") {
        let value = STANDARD.decode(pair["value"].as_str().expect("text")).expect("base64");
        rig.put(pair["key"].as_str().expect("a key"), value).await;
    }
    (rig, fixture["objects"].take())
}

#[tokio::test(start_paused = true)]
async fn objects_of_earlier_versions_are_served_whole() {
    for (name, recognised, release) in [
        ("761d643-1.5", Version::V1_5, Version::V1_5),
        ("761d643-1.7", Version::V1_7, Version::V1_7),
        ("761d643-1.8", Version::V1_7, Version::V1_8),
        ("761d643-1.10", Version::V1_7, Version::V1_10),
        ("c2033d1-1.7", Version::V1_7, Version::V1_7),
        ("c2033d1-1.35", Version::V1_35, Version::V1_35),
        ("1ebddd0d-1.5", Version::V1_5, Version::V1_5),
        ("1ebddd0d-1.7", Version::V1_7, Version::V1_7),
        ("1ebddd0d-1.8", Version::V1_8, Version::V1_8),
        ("1ebddd0d-1.10", Version::V1_10, Version::V1_10),
        ("1ebddd0d-1.35", Version::V1_35, Version::V1_35),
        ("4fa67815-1.5", Version::V1_5, Version::V1_5),
        ("4fa67815-1.7", Version::V1_7, Version::V1_7),
        ("4fa67815-1.8", Version::V1_8, Version::V1_8),
        ("4fa67815-1.10", Version::V1_10, Version::V1_10),
        ("4fa67815-1.35", Version::V1_35, Version::V1_35),
        ("5541c591-1.5", Version::V1_5, Version::V1_5),
        ("5541c591-1.7", Version::V1_7, Version::V1_7),
        ("5541c591-1.8", Version::V1_8, Version::V1_8),
        ("5541c591-1.10", Version::V1_10, Version::V1_10),
        ("5541c591-1.35", Version::V1_35, Version::V1_35),
        ("d660433d-1.5", Version::V1_5, Version::V1_5),
        ("d660433d-1.7", Version::V1_7, Version::V1_7),
        ("d660433d-1.8", Version::V1_8, Version::V1_8),
        ("d660433d-1.10", Version::V1_10, Version::V1_10),
        ("d660433d-1.35", Version::V1_35, Version::V1_35),
        ("0be81dd9-1.5", Version::V1_5, Version::V1_5),
        ("0be81dd9-1.7", Version::V1_7, Version::V1_7),
        ("0be81dd9-1.8", Version::V1_8, Version::V1_8),
        ("0be81dd9-1.10", Version::V1_10, Version::V1_10),
        ("0be81dd9-1.35", Version::V1_35, Version::V1_35),
        ("f07761f2-1.5", Version::V1_5, Version::V1_5),
        ("f07761f2-1.7", Version::V1_7, Version::V1_7),
        ("f07761f2-1.8", Version::V1_8, Version::V1_8),
        ("f07761f2-1.10", Version::V1_10, Version::V1_10),
        ("f07761f2-1.35", Version::V1_35, Version::V1_35),
        ("bcf7ca48-1.5", Version::V1_5, Version::V1_5),
        ("bcf7ca48-1.7", Version::V1_7, Version::V1_7),
        ("bcf7ca48-1.8", Version::V1_8, Version::V1_8),
        ("bcf7ca48-1.10", Version::V1_10, Version::V1_10),
        ("bcf7ca48-1.35", Version::V1_35, Version::V1_35),
        ("2bf18f98-1.5", Version::V1_5, Version::V1_5),
        ("2bf18f98-1.7", Version::V1_7, Version::V1_7),
        ("2bf18f98-1.8", Version::V1_8, Version::V1_8),
        ("2bf18f98-1.10", Version::V1_10, Version::V1_10),
        ("2bf18f98-1.35", Version::V1_35, Version::V1_35),
    ] {
        let (rig, objects) = load(name).await;
        assert_eq!(rig.claim(None).await, Ok(recognised), "{name}");
        assert_eq!(rig.claim(Some(release)).await, Ok(release), "{name}");
        assert_eq!(rig.claim(None).await, Ok(release), "{name}: the release is recorded");
        let _apiserver = rig.apiserver(release).await;
        let objects = objects.as_object().expect("objects by path");
        assert!(objects.len() >= 9, "{name}");
        for (path, expected) in objects {
            let mut object = rig.client.get(path).await.expect("it is served");
            object["metadata"]["resourceVersion"] = expected["metadata"]["resourceVersion"].clone();
            assert_eq!(&object, expected, "{name}: {path}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stored_token_keeps_its_account_and_its_permissions() {
    for name in [
        "1ebddd0d-1.35",
        "4fa67815-1.35",
        "5541c591-1.35",
        "d660433d-1.35",
        "0be81dd9-1.35",
        "f07761f2-1.35",
        "bcf7ca48-1.35",
        "2bf18f98-1.35",
    ] {
        let (rig, objects) = load(name).await;
        let _apiserver = rig.apiserver(Version::V1_35).await;
        let token = objects["/api/v1/namespaces/shop/secrets/clerk"]["data"]["token"].as_str();
        let token = STANDARD.decode(token.expect("a token")).expect("base64");
        let token = String::from_utf8(token).expect("text");
        let review = json!({ "spec": { "token": token } });
        let review =
            rig.client.create("/apis/authentication.k8s.io/v1/tokenreviews", &review).await;
        let user = review.expect("an answer")["status"]["user"]["username"].take();
        assert_eq!(user, "system:serviceaccount:shop:clerk");
        for (resource, is_allowed) in [("configmaps", true), ("secrets", false)] {
            let request = json!({ "namespace": "shop", "verb": "get", "resource": resource });
            let review = json!({ "spec": { "user": user, "resourceAttributes": request } });
            let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
            let review = rig.client.create(path, &review).await.expect("an answer");
            assert_eq!(review["status"]["allowed"], is_allowed, "{resource}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn release_that_contradicts_the_data_is_refused_before_a_write() {
    for (name, stored, wanted) in [
        ("761d643-1.5", Version::V1_5, Version::V1_35),
        ("761d643-1.7", Version::V1_7, Version::V1_35),
        ("c2033d1-1.35", Version::V1_35, Version::V1_7),
        ("1ebddd0d-1.10", Version::V1_10, Version::V1_35),
        ("1ebddd0d-1.35", Version::V1_35, Version::V1_7),
    ] {
        let (rig, _) = load(name).await;
        let revision = rig.revision().await;
        assert_eq!(rig.claim(Some(wanted)).await, Err(Error::OtherRelease { stored, wanted }));
        assert_eq!(rig.revision().await, revision);
    }
}

#[tokio::test(start_paused = true)]
async fn empty_etcd_means_1_35() {
    let rig = Rig::new().await;
    assert_eq!(rig.claim(None).await, Ok(Version::V1_35));
    let record = rig.read(KEY, 0).await.expect("etcd answers").kvs.remove(0).value;
    assert_eq!(record, r#"{"format":1,"release":"1.35"}"#);
}

#[tokio::test(start_paused = true)]
async fn newer_damaged_or_foreign_data_is_refused_and_left_untouched() {
    for (key, value, sentence) in [
        (KEY, r#"{"format":2,"layout":"other"}"#, "a newer version"),
        (KEY, r#"{"format":1,"release":"1.40"}"#, "a newer version"),
        (KEY, "{", "is damaged"),
        ("/registry/ranges/serviceips", "k8s\0any", "another program"),
        ("/registry/pods/default/a", "any", "another program"),
    ] {
        let rig = Rig::new().await;
        rig.put(key, value).await;
        let revision = rig.revision().await;
        for wanted in [None, Some(Version::V1_7), Some(Version::V1_35)] {
            let refusal = rig.claim(wanted).await.expect_err(value).to_string();
            assert!(refusal.contains(sentence), "{refusal}");
        }
        assert_eq!(rig.revision().await, revision);
    }
}

#[tokio::test(start_paused = true)]
async fn keys_that_1_35_added_to_data_of_1_7_do_not_break_1_7() {
    let (rig, _) = load("761d643-1.7").await;
    drop(rig.apiserver(Version::V1_35).await);
    assert_eq!(rig.claim(None).await, Ok(Version::V1_7));
    let _apiserver = rig.apiserver(Version::V1_7).await;
    let namespaces = rig.client.list("/api/v1/namespaces").await.expect("it is served");
    assert_eq!(namespaces["items"][0]["metadata"]["name"], json!("shop"));
}
