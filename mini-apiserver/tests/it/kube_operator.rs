//! Runs an operator of the crate `kube` against the program, over TCP.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::events::v1::Event as Reported;
use kube::api::{Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::Controller;
use kube::runtime::controller::Action;
use kube::runtime::events::{Event, EventType, Recorder};
use kube::runtime::finalizer::{self, finalizer};
use kube::runtime::wait::{Condition, await_condition, conditions};
use kube::runtime::watcher::Config;
use kube::{Api, Client, CustomResource, CustomResourceExt, Resource, ResourceExt};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::program::Program;

/// Colours, which the operator writes into a ConfigMap.
#[derive(Clone, CustomResource, Debug, Deserialize, JsonSchema, Serialize)]
#[kube(group = "atelier.example", version = "v1", kind = "Palette", namespaced, status = "Mixed")]
struct PaletteSpec {
    colours: Vec<String>,
}

/// What the operator has done.
#[derive(Clone, Debug, Deserialize, JsonSchema, Serialize)]
struct Mixed {
    colours: usize,
}

struct Operator {
    client: Client,
    recorder: Recorder,
}

async fn run_operator(client: Client) {
    let recorder = Recorder::new(client.clone(), "painter".into());
    let operator = Arc::new(Operator { client: client.clone(), recorder });
    Controller::new(Api::<Palette>::default_namespaced(client.clone()), Config::default())
        .owns(Api::<ConfigMap>::default_namespaced(client), Config::default())
        .run(reconcile, |_, _, _| Action::requeue(Duration::from_secs(1)), operator)
        .for_each(async |_| {})
        .await;
}

async fn reconcile(
    palette: Arc<Palette>,
    operator: Arc<Operator>,
) -> Result<Action, finalizer::Error<kube::Error>> {
    let palettes = Api::default_namespaced(operator.client.clone());
    let handle = async |event| match event {
        finalizer::Event::Apply(palette) => operator.mix(&palette).await,
        finalizer::Event::Cleanup(palette) => operator.report(&palette, "Cleaned").await,
    };
    finalizer(&palettes, "atelier.example/clean", palette, handle).await
}

impl Operator {
    async fn mix(&self, palette: &Palette) -> kube::Result<Action> {
        let (name, colours) = (palette.name_any(), &palette.spec.colours);
        let params = PatchParams::apply("painter").force();
        let map = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": name, "ownerReferences": [palette.controller_owner_ref(&())] },
            "data": { "colours": colours.join(" ") },
        });
        let maps = Api::<ConfigMap>::default_namespaced(self.client.clone());
        maps.patch(&name, &params, &Patch::Apply(map)).await?;
        let status = json!({
            "apiVersion": "atelier.example/v1",
            "kind": "Palette",
            "status": { "colours": colours.len() },
        });
        let palettes = Api::<Palette>::default_namespaced(self.client.clone());
        palettes.patch_status(&name, &params, &Patch::Apply(status)).await?;
        self.report(palette, "Mixed").await
    }

    async fn report(&self, palette: &Palette, reason: &str) -> kube::Result<Action> {
        let event = Event {
            type_: EventType::Normal,
            reason: reason.to_string(),
            note: None,
            action: "Mix".to_string(),
            secondary: None,
        };
        self.recorder.publish(&event, &palette.object_ref(&())).await?;
        Ok(Action::await_change())
    }
}

/// Waits until an object meets a condition.
async fn wait<K>(api: &Api<K>, name: &str, condition: impl Condition<K>) -> Option<K>
where
    K: Clone + std::fmt::Debug + Send + DeserializeOwned + Resource + 'static,
{
    let waiting = await_condition(api.clone(), name, condition);
    let found = tokio::time::timeout(Duration::from_secs(60), waiting).await;
    found.unwrap_or_else(|_| panic!("{name} does not meet the condition")).expect("a watch")
}

fn has_colours(colours: &'static str) -> impl Condition<ConfigMap> {
    move |map: Option<&ConfigMap>| {
        let data = map.and_then(|map| map.data.as_ref());
        data.is_some_and(|data| data["colours"] == colours)
    }
}

/// Creates, changes and deletes a palette, and checks what the operator does.
async fn use_palettes(client: Client) -> kube::Result<()> {
    let maps = Api::<ConfigMap>::default_namespaced(client.clone());
    let palettes = Api::<Palette>::default_namespaced(client.clone());
    let events = Api::<Reported>::default_namespaced(client);
    let palette = |colours: &[&str]| {
        let colours = colours.iter().map(ToString::to_string).collect();
        Palette::new("dawn", PaletteSpec { colours })
    };
    let created = palettes.create(&Default::default(), &palette(&["red", "pink"])).await?;
    let uid = created.uid().expect("the server sets it");
    let map = wait(&maps, "dawn", has_colours("red pink")).await.expect("it exists");
    assert_eq!(map.owner_references()[0].uid, uid);
    let writers = map.managed_fields().iter().map(|entry| entry.manager.as_deref());
    assert_eq!(writers.collect::<Vec<_>>(), [Some("painter")]);

    // The controller watches what it owns.
    maps.delete("dawn", &Default::default()).await?;
    let is_new =
        |new: Option<&ConfigMap>| new.is_some_and(|new| new.metadata.uid != map.metadata.uid);
    wait(&maps, "dawn", is_new).await;

    let params = PatchParams::apply("user").force();
    palettes.patch("dawn", &params, &Patch::Apply(palette(&["grey"]))).await?;
    wait(&maps, "dawn", has_colours("grey")).await;
    let is_mixed = |palette: Option<&Palette>| {
        palette.and_then(|it| it.status.as_ref()).is_some_and(|status| status.colours == 1)
    };
    wait(&palettes, "dawn", is_mixed).await;

    palettes.delete("dawn", &Default::default()).await?;
    wait(&palettes, "dawn", conditions::is_deleted(&uid)).await;
    // The garbage collector deletes the ConfigMap of a deleted palette.
    wait(&maps, "dawn", |map: Option<&ConfigMap>| map.is_none()).await;
    let events = events.list(&Default::default()).await?;
    let about = |event: &&Reported| {
        event.regarding.as_ref().is_some_and(|object| object.uid.as_ref() == Some(&uid))
    };
    let reasons = events.iter().filter(about).filter_map(|event| event.reason.as_deref());
    let mut reasons: Vec<&str> = reasons.collect();
    reasons.sort_unstable();
    assert_eq!(reasons, ["Cleaned", "Mixed"], "repeated events are one object");
    Ok(())
}

#[tokio::test]
async fn controller_with_finalizer_events_and_apply_owns_config_maps() {
    let program = Program::plain("kube-operator", &["--no-nodes"]);
    let config = Kubeconfig::read_from(program.kubeconfig()).expect("a kubeconfig");
    let config = kube::Config::from_custom_kubeconfig(config, &KubeConfigOptions::default()).await;
    let client = Client::try_from(config.expect("a context")).expect("a client");
    let definitions = Api::all(client.clone());
    // The program listens before its server is ready, so that this request waits.
    definitions.create(&Default::default(), &Palette::crd()).await.expect("a valid definition");
    wait(&definitions, "palettes.atelier.example", conditions::is_crd_established()).await;
    tokio::select! {
        () = run_operator(client.clone()) => panic!("the operator has ended"),
        result = use_palettes(client) => result.expect("the server accepts all requests"),
    }
}
