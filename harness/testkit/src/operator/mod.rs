//! Tests Kubernetes operators.
//!
//! Each directory imports only from those below it in this list.
//!
//! * `run`: the builder, the baseline runs, and the course of one run
//! * `change`: spec changes, and the comparison with a fresh installation
//! * `checks`: the general checks
//! * `compare`: end state comparison, and the differences that it tolerates
//! * `inject`: Kubernetes-specific faults
//! * `setup`: the test's definition, the operator's host, and the installation of manifests
//! * `state`: the cluster's objects and their changes

mod change;
mod checks;
mod compare;
mod inject;
mod run;
mod setup;
mod state;

use std::sync::Arc;

pub use crate::search::OperatorTest;
use crate::search::{Fault, Outcome, test};
pub use checks::GENERAL;
pub(crate) use run::expected::Expected;
pub(crate) use run::subject::Completion;
pub use setup::case::Operator;
pub(crate) use setup::case::UserCheck;
pub use setup::connections::Connections;
pub(crate) use setup::host::{Host, Hosting, Launch};
pub use setup::manifests::Manifests;
pub(crate) use setup::workloads;
use setup::{connections, host};
pub(crate) use state::mirror::{CheckError, ObjectCheck};
pub use state::objects::Objects;

/// Tests a Rust operator. Pass the async function that its `main` calls with a [`kube::Client`].
///
/// ```
/// use std::time::Duration;
///
/// use k8s_openapi::api::core::v1::ConfigMap;
/// use kube::api::{Patch, PatchParams};
/// use kube::{Api, Client, Error};
/// use serde_json::json;
///
/// /// Keeps a copy of the ConfigMap `original`.
/// async fn run(client: Client) -> Result<(), Error> {
///     let maps = Api::<ConfigMap>::default_namespaced(client);
///     loop {
///         if let Some(original) = maps.get_opt("original").await? {
///             let copy = json!({
///                 "apiVersion": "v1", "kind": "ConfigMap",
///                 "metadata": { "name": "copy" }, "data": original.data,
///             });
///             maps.patch("copy", &PatchParams::apply("copier"), &Patch::Apply(copy)).await?;
///         }
///         tokio::time::sleep(Duration::from_secs(10)).await;
///     }
/// }
///
/// async fn create_original(client: Client) -> Result<(), Error> {
///     let maps = Api::<ConfigMap>::default_namespaced(client);
///     let original = json!({ "metadata": { "name": "original" }, "data": { "color": "blue" } });
///     maps.create(&Default::default(), &serde_json::from_value(original).unwrap()).await?;
///     Ok(())
/// }
///
/// anatomy::operator(run)
///     .workload(create_original)
///     .check("the copy has the data of the original", |client| async move {
///         let copy = Api::<ConfigMap>::default_namespaced(client).get("copy").await.unwrap();
///         assert_eq!(copy.data.unwrap()["color"], "blue");
///     })
///     .schedules(50)
///     .test();
/// ```
#[cfg(feature = "kube")]
pub fn operator<F>(run: impl Fn(kube::Client) -> F + Send + Sync + 'static) -> OperatorTest
where
    F: Future<Output: Outcome> + Send + 'static,
{
    operator_with(move |connections| run(connections.kube_client()))
}

/// Tests an operator that builds its own clients, for another `kube` version or an external system. No Cargo
/// feature is required.
///
/// ```text
/// anatomy::operator_with(|to| my_operator::run(kube::Client::new(to.apiserver(), to.namespace())))
///     .client(anatomy::ClientSettings::kube(0))
///     .install("deploy")
///     .apply(anatomy::Manifests::read("samples/small.yaml")?)
///     .test();
/// ```
pub fn operator_with<F>(run: impl Fn(Connections) -> F + Send + Sync + 'static) -> OperatorTest
where
    F: Future<Output: Outcome> + Send + 'static,
{
    hosted(host::Function(connections::program(run)))
}

/// Tests an operator that a host runs.
pub(crate) fn hosted(hosting: impl Hosting + 'static) -> OperatorTest {
    // Many correct operators wait without a time limit, and leave alone what a person has changed.
    let faults = Fault::ALL.iter().filter(|it| {
        !matches!(it, Fault::DroppedConnections | Fault::ChangedChild | Fault::LaggingWatch)
    });
    test(Operator::new(Arc::new(hosting)), faults.copied().collect())
}
