//! The parts of an operator's test.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use harness_env::WallTime;
use http::{Request, Response};
use serde::Serialize;
use serde_json::Value;

use crate::StandIn;
use crate::operator::checks::GENERAL;
use crate::operator::setup::case::{Step, UserCheck};
use crate::operator::setup::connections::{Connections, program};
use crate::operator::setup::installer::runs_operator;
use crate::operator::setup::manifests::Manifests;
use crate::operator::setup::outside::Outside;
use crate::operator::state::mirror::ObjectCheck;
use crate::operator::state::objects::Objects;
use crate::or_panic::OrPanic;
use crate::search::{OperatorTest, Outcome};
use crate::service::ClientSettings;

fn object_check<R: Outcome>(check: impl Fn(&Objects) -> R + Send + Sync + 'static) -> ObjectCheck {
    Arc::new(move |objects| Ok(check(objects).into_result()?))
}

fn field_path(path: &str) -> String {
    format!(".{}", path.trim().trim_start_matches('.'))
}

#[cfg(feature = "kube")]
impl OperatorTest {
    /// Sets the workload: a function that creates, changes and deletes objects as a user would.
    ///
    /// It runs concurrently with the operator. Faults do not affect its requests, but they can delay the operator,
    /// so a step must wait for any earlier result that it needs.
    pub fn workload<F>(self, run: impl Fn(kube::Client) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.workload_with(move |connections| run(connections.kube_client()))
    }

    /// Adds an end-state check, which fails if the function returns an error or panics.
    pub fn check<F>(
        self,
        name: impl Into<String>,
        run: impl Fn(kube::Client) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.check_with(name, move |connections| run(connections.kube_client()))
    }
}

impl OperatorTest {
    /// Installs a CustomResourceDefinition before the operator starts.
    ///
    /// # Panics
    /// Panics if the definition cannot be serialized as JSON.
    pub fn crd(mut self, definition: impl Serialize) -> Self {
        let mut definition = serde_json::to_value(definition).expect("a definition is valid JSON");
        if let Some(fields) = definition.as_object_mut() {
            fields.entry("apiVersion").or_insert("apiextensions.k8s.io/v1".into());
            fields.entry("kind").or_insert("CustomResourceDefinition".into());
        }
        Arc::make_mut(&mut self.case.installed).objects.push(definition);
        self
    }

    /// Installs the operator's manifests, such as CRDs, roles and webhooks, before it starts.
    ///
    /// `path` is a file or directory; see [`Manifests::read`]. Deployments and StatefulSets are skipped unless the
    /// test uses [`deployed`](crate::deployed()), because the test starts the operator itself.
    ///
    /// If the manifests bind roles to a service account, the operator runs as that account and in its namespace. A
    /// forbidden request then fails the test, and the summary lists unused permissions.
    ///
    /// # Panics
    /// Panics if the manifests cannot be read.
    #[track_caller]
    pub fn install(self, path: impl AsRef<Path>) -> Self {
        self.install_manifests(Manifests::read(path).or_panic())
    }

    /// Like [`OperatorTest::install`], but takes parsed manifests.
    pub fn install_manifests(mut self, manifests: Manifests) -> Self {
        let is_deployed = self.case.hosting.is_deployed();
        let hooks = manifests
            .objects
            .iter()
            .filter(|object| apimachinery::manifest::hooks(object).is_some());
        self.case.hooks.extend(hooks.cloned());
        let objects = manifests
            .objects
            .into_iter()
            .filter(|it| !is_deployed || apimachinery::manifest::is_installed(it));
        let installed = Arc::make_mut(&mut self.case.installed);
        installed.objects.extend(objects);
        installed.install_only.extend(manifests.install_only);
        installed.warnings.extend(manifests.warnings);
        self
    }

    /// Selects the operator's service account if the manifests have several. Pass `NAMESPACE/NAME`, or just the
    /// name for the `default` namespace.
    pub fn service_account(mut self, account: &str) -> Self {
        let (namespace, name) =
            account.trim().split_once('/').unwrap_or(("default", account.trim()));
        self.case.account = Some((namespace.to_owned(), name.to_owned()));
        self
    }

    /// Serves the webhooks in the installed manifests.
    ///
    /// The handler receives each apiserver request at the path given in the webhook configuration. It runs on the
    /// operator's machine, and only while the operator is running.
    pub fn webhooks<F, B>(
        mut self,
        handle: impl Fn(Connections, Request<Vec<u8>>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Response<B>> + Send + 'static,
        B: Into<Bytes>,
    {
        self.case.webhooks = Some(Arc::new(move |connections, request| {
            let response = handle(connections, request);
            Box::pin(async move { response.await.map(Into::into) })
        }));
        self
    }

    /// Adds a stub for an external system, which the operator reaches through [`Connections::outside`].
    ///
    /// Each run starts with a copy of `state`, and faults are also injected into requests to the stub. The end
    /// state includes the stub's state as the object `outside/NAME`, so a duplicated or leaked resource fails the
    /// test.
    pub fn outside<S, B>(
        mut self,
        name: impl Into<String>,
        state: S,
        handle: impl Fn(&mut S, Request<Vec<u8>>) -> Response<B> + Send + Sync + 'static,
    ) -> Self
    where
        S: Clone + Serialize + Send + Sync + 'static,
        B: Into<Bytes>,
    {
        self.case.outside.push(Outside::new(name.into(), state, handle));
        self
    }

    /// Adds the stand-ins that the host of a real program starts.
    pub(crate) fn with_stand_ins(mut self, stand_ins: Vec<StandIn>) -> Self {
        let hosted = stand_ins.into_iter().map(|it| Outside::hosted(it.name, it.state_path));
        self.case.outside.extend(hosted);
        self
    }

    /// Sets the retries and timeouts for apiserver clients. The defaults match `kube` 5.
    pub fn client(mut self, settings: ClientSettings) -> Self {
        self.case.client = settings;
        self
    }

    /// Like `workload`, but the function builds its own clients. A later function replaces an earlier one, unless
    /// there is an upgrade between them.
    pub fn workload_with<F>(
        mut self,
        run: impl Fn(Connections) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        let upgrade = self.case.workload.iter().position(|it| matches!(it, Step::Upgrade));
        let later = self.case.workload.split_off(upgrade.unwrap_or(0));
        self.case.workload.extend(later.into_iter().filter(|it| !matches!(it, Step::Function(_))));
        self.case.workload.push(Step::Function(program(run)));
        self
    }

    /// Adds a workload step that applies these objects.
    ///
    /// Each step starts once nothing has changed for 30 s, even if that is because a fault has stopped the
    /// operator.
    pub fn apply(mut self, mut manifests: Manifests) -> Self {
        Arc::make_mut(&mut self.case.installed).warnings.append(&mut manifests.warnings);
        self.case.workload.push(Step::Apply(manifests));
        self
    }

    /// Adds a workload step that deletes these objects.
    ///
    /// A deletion could hide lost work, so a schedule with an earlier fault also runs with the workload cut off
    /// before this step.
    pub fn delete(mut self, manifests: Manifests) -> Self {
        self.case.workload.push(Step::Delete(manifests));
        self
    }

    /// Tests spec changes instead of faults. It sets, changes, removes and repairs each field of the custom resources
    /// from [`OperatorTest::apply`]. After each change, the cluster must equal a fresh installation with the final spec.
    ///
    /// ```no_run
    /// anatomy::executable("./bin/manager")
    ///     .install("config/crd")
    ///     .apply(anatomy::Manifests::read("config/samples").unwrap())
    ///     .mutate()
    ///     .field_values(".spec.version", ["16.4", "17.2"])
    ///     .exclude_field(".spec.bootstrap")
    ///     .test();
    /// ```
    pub fn mutate(mut self) -> Self {
        self.case.mutates = true;
        self
    }

    /// Replaces the values that [`OperatorTest::mutate`] generates for a field, such as `.spec.pools[0].size`. In the
    /// path, `*` matches any text. The test fails if no field matches.
    pub fn field_values(
        mut self,
        path: &str,
        values: impl IntoIterator<Item: Into<Value>>,
    ) -> Self {
        self.case
            .fields
            .values
            .push((field_path(path), values.into_iter().map(Into::into).collect()));
        self
    }

    /// Like [`OperatorTest::field_values`], for values that cannot work. The operator must recover once the user
    /// corrects them.
    pub fn broken_values(
        mut self,
        path: &str,
        values: impl IntoIterator<Item: Into<Value>>,
    ) -> Self {
        self.case
            .fields
            .broken
            .push((field_path(path), values.into_iter().map(Into::into).collect()));
        self
    }

    /// Excludes a field, and the fields below it, from [`OperatorTest::mutate`].
    pub fn exclude_field(mut self, path: &str) -> Self {
        self.case.fields.excluded.push(field_path(path));
        self
    }

    /// Adds an upgrade to the workload. The earlier steps run on the `old` version, and the later ones on this one.
    /// The result must equal a fresh installation of this version, and faults are injected from the upgrade on.
    ///
    /// `old` contributes its operator, manifests, webhooks and workload steps, but no other settings. If it installs
    /// nothing, both versions have the same manifests.
    ///
    /// ```no_run
    /// anatomy::executable("./bin/manager")
    ///     .install("deploy")
    ///     .apply(anatomy::Manifests::read("config/samples").unwrap())
    ///     .upgrade_from(anatomy::executable("./v1/manager").install("v1/deploy"))
    ///     .test();
    /// ```
    pub fn upgrade_from(mut self, mut old: OperatorTest) -> Self {
        self.settings.identity.append(&mut old.settings.identity);
        self.settings.files.append(&mut old.settings.files);
        Arc::make_mut(&mut self.case.installed)
            .warnings
            .extend(old.case.installed.warnings.clone());
        self.case.workload.append(&mut old.case.workload);
        self.case.workload.push(Step::Upgrade);
        self.case.old = Some(Arc::new(old.case));
        self
    }

    /// Like `check`, but the function builds its own clients.
    pub fn check_with<F>(
        mut self,
        name: impl Into<String>,
        run: impl Fn(Connections) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.case.checks.push((name.into(), UserCheck::Function(program(run))));
        self
    }

    /// Adds an end-state check that inspects the objects directly, without a client. It fails if the function
    /// returns an error or panics.
    pub fn check_objects<R: Outcome>(
        mut self,
        name: impl Into<String>,
        check: impl Fn(&Objects) -> R + Send + Sync + 'static,
    ) -> Self {
        self.case.checks.push((name.into(), UserCheck::Objects(object_check(check))));
        self
    }

    /// Adds an invariant, which is checked after every write to the cluster or an external system once the operator
    /// has started. It fails if the function returns an error or panics.
    pub fn always<R: Outcome>(
        mut self,
        name: impl Into<String>,
        check: impl Fn(&Objects) -> R + Send + Sync + 'static,
    ) -> Self {
        self.case.always.push((name.into(), object_check(check)));
        self
    }

    /// Hides objects or fields from the general checks.
    ///
    /// Example patterns are `secrets/default/db-*`, `.status.lastSync` and `configmaps/default/ports:.data`. `*`
    /// matches any text, and a pattern also covers all nested fields.
    ///
    /// # Panics
    /// Panics if the pattern is invalid.
    #[track_caller]
    pub fn ignore(self, pattern: &str) -> Self {
        self.try_ignore(pattern).or_panic()
    }

    /// Like [`OperatorTest::ignore`], but returns an error instead of panicking.
    ///
    /// # Errors
    /// Returns an error if the pattern is invalid.
    pub fn try_ignore(mut self, pattern: &str) -> Result<Self, String> {
        self.case.ignored.push(pattern.parse()?);
        Ok(self)
    }

    /// Disables a general check, such as `end-state` or `storm`. See `docs/operators/command.md` for the
    /// full list.
    ///
    /// # Panics
    /// Panics if the check is unknown.
    #[track_caller]
    pub fn skip_check(self, name: &str) -> Self {
        self.try_skip_check(name).or_panic()
    }

    /// Like [`OperatorTest::skip_check`], but returns an error instead of panicking.
    ///
    /// # Errors
    /// Returns an error if the check is unknown.
    pub fn try_skip_check(mut self, name: &str) -> Result<Self, String> {
        let names = Vec::from_iter(GENERAL.iter().map(|(name, _)| *name));
        let check = names.iter().copied().find(|check| *check == name.trim());
        let unknown = || format!("unknown check {name:?}; the checks are {}", names.join(", "));
        self.case.skipped.push(check.ok_or_else(unknown)?);
        Ok(self)
    }

    /// Sets how long a Service may have no ready endpoint while a ready replica could take over. Default: 2 min.
    pub fn max_unavailable(mut self, time: std::time::Duration) -> Self {
        self.case.max_unavailable = time;
        self
    }

    /// Makes containers fail in every run, using a rule such as `image=db:2 pull-error` or `pod=web-* oom times=2`.
    /// See `docs/fidelity/pods.md` for the syntax.
    ///
    /// # Panics
    /// Panics if the rule is invalid.
    #[track_caller]
    pub fn containers(mut self, rule: &str) -> Self {
        self.settings.cluster.container_rules.push(rule.parse().or_panic());
        self
    }

    /// Disables the built-in controllers, to test a program that replaces them.
    pub fn without_controllers(mut self) -> Self {
        self.settings.cluster = self.settings.cluster.without_controllers();
        self
    }

    /// Sets the simulated date at which each run starts. Default: 1 January 2017, or 5 January 2026 for
    /// [`deployed`](crate::deployed()).
    pub fn date(mut self, date: WallTime) -> Self {
        self.settings.cluster.date = Some(date);
        self
    }

    /// Checks the images of the test against its manifests, before any run.
    #[doc(hidden)]
    pub fn check_images(&self) -> Result<(), String> {
        self.case.hosting.images(&self.case, &self.settings).map(drop)
    }

    /// Returns whether the installed manifests have a workload that the test leaves out.
    #[doc(hidden)]
    pub fn leaves_out_workloads(&self) -> bool {
        !self.case.hosting.is_deployed() && self.case.installed.objects.iter().any(runs_operator)
    }

    /// Sets the number of nodes. Without nodes, pods stay pending. Default: 0, or 3 for
    /// [`deployed`](crate::deployed()).
    pub fn nodes(mut self, nodes: u8) -> Self {
        self.case.nodes = nodes;
        self
    }

    /// Sets the number of operator replicas, each on its own machine. Default: 1.
    ///
    /// The replicas must elect a leader with a `Lease`. The test fails if a replica writes after another has taken
    /// over its lease.
    pub fn replicas(mut self, replicas: u8) -> Self {
        self.case.replicas = replicas;
        self
    }
}
