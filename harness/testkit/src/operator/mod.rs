//! Tests Kubernetes operators.
//!
//! The [`search`](crate::search) executes a [`single_run`] for each schedule of faults. During a run, the
//! [`gateway`](crate::search::gateway) finds the moments of the faults. The [`end_state`] must equal that of the run without faults.

mod deletions;
mod end_state;
mod installer;
mod leases;
mod names;
mod protocol;
mod random_names;
mod requests;
mod single_run;

use std::sync::Arc;

use serde::Serialize;

use crate::search::{Fault, Outcome, Test, test};
pub use single_run::Operator;
use single_run::Program;

/// A test of an operator. [`Test::test`] executes it.
pub type OperatorTest = Test<Operator>;

/// Tests an operator: the async function that its `main` calls with a [`kube::Client`].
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
pub fn operator<F>(run: impl Fn(kube::Client) -> F + Send + Sync + 'static) -> OperatorTest
where
    F: Future<Output: Outcome> + Send + 'static,
{
    let operator = Operator {
        program: program(run),
        replicas: 1,
        definitions: Vec::new(),
        workload: None,
        checks: Vec::new(),
        nodes: 0,
    };
    let faults = Fault::ALL.iter().copied().filter(|fault| *fault != Fault::DroppedConnections);
    test(operator, faults.collect())
}

fn program<F>(run: impl Fn(kube::Client) -> F + Send + Sync + 'static) -> Program
where
    F: Future<Output: Outcome> + Send + 'static,
{
    Arc::new(move |client| {
        let result = run(client);
        Box::pin(async move { result.await.into_result() })
    })
}

impl OperatorTest {
    /// Installs a custom resource before the operator starts.
    ///
    /// # Panics
    /// If the definition cannot be written as JSON.
    pub fn crd(mut self, definition: impl Serialize) -> Self {
        let definition = serde_json::to_value(definition).expect("a definition is valid JSON");
        self.case.definitions.push(definition);
        self
    }

    /// Sets what users do: create, change and delete objects. It runs beside the operator. Faults do not
    /// affect its requests, but they delay the operator: if a step needs the result of an earlier one, it
    /// has to wait for it.
    pub fn workload<F>(mut self, run: impl Fn(kube::Client) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.case.workload = Some(program(run));
        self
    }

    /// Adds a check of the end state. It fails if the function returns an error or panics.
    pub fn check<F>(
        mut self,
        name: impl Into<String>,
        run: impl Fn(kube::Client) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.case.checks.push((name.into(), program(run)));
        self
    }

    /// Sets the number of nodes. Without nodes, the default, pods stay pending.
    pub fn nodes(mut self, nodes: u8) -> Self {
        self.case.nodes = nodes;
        self
    }

    /// Sets the number of replicas that run at the same time, each on a machine of its own. Default: 1.
    ///
    /// Replicas need a leader, which they elect with a `Lease`. If a replica writes after another one has
    /// taken over its lease, the test fails.
    pub fn replicas(mut self, replicas: u8) -> Self {
        self.case.replicas = replicas;
        self
    }
}
