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
use crate::operator::setup::case::{Operator, Step, UserCheck};
use crate::operator::setup::connections::{Connections, program};
use crate::operator::setup::installer::runs_operator;
use crate::operator::setup::manifests::Manifests;
use crate::operator::setup::outside::Outside;
use crate::operator::state::mirror::ObjectCheck;
use crate::operator::state::objects::Objects;
use crate::or_panic::OrPanic;
use crate::search::{Outcome, Test};
use crate::service::ClientSettings;

/// A test of an operator. [`Test::test`] executes it.
pub type OperatorTest = Test<Operator>;

fn object_check<R: Outcome>(check: impl Fn(&Objects) -> R + Send + Sync + 'static) -> ObjectCheck {
    Arc::new(move |objects| Ok(check(objects).into_result()?))
}

fn field_path(path: &str) -> String {
    format!(".{}", path.trim().trim_start_matches('.'))
}

#[cfg(feature = "kube")]
impl OperatorTest {
    /// Sets what users do: create, change and delete objects. It runs beside the operator. Faults do not
    /// affect its requests, but they delay the operator: if a step needs the result of an earlier one, it
    /// has to wait for it.
    pub fn workload<F>(self, run: impl Fn(kube::Client) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.workload_with(move |connections| run(connections.kube_client()))
    }

    /// Adds a check of the end state. It fails if the function returns an error or panics.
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
    /// Installs a custom resource before the operator starts.
    ///
    /// # Panics
    /// If the definition cannot be written as JSON.
    pub fn crd(mut self, definition: impl Serialize) -> Self {
        let mut definition = serde_json::to_value(definition).expect("a definition is valid JSON");
        if let Some(fields) = definition.as_object_mut() {
            fields.entry("apiVersion").or_insert("apiextensions.k8s.io/v1".into());
            fields.entry("kind").or_insert("CustomResourceDefinition".into());
        }
        Arc::make_mut(&mut self.case.installed).objects.push(definition);
        self
    }

    /// Installs the operator's own manifests before it starts: custom resources, roles and webhooks. `path` is a file
    /// or a folder ([`Manifests::read`]). Deployments and StatefulSets are left out, because the test runs the operator,
    /// unless it is [`deployed`](crate::deployed()).
    ///
    /// If the manifests bind roles to a service account, the operator runs as that account and in its namespace. A
    /// request without permission then fails the test, and the summary lists the permissions that no run has used.
    ///
    /// # Panics
    /// If the manifests cannot be read.
    #[track_caller]
    pub fn install(self, path: impl AsRef<Path>) -> Self {
        self.install_manifests(Manifests::read(path).or_panic())
    }

    /// As [`OperatorTest::install`], for manifests that are read already.
    pub fn install_manifests(mut self, manifests: Manifests) -> Self {
        let is_deployed = self.case.hosting.is_deployed();
        let runs_at_upgrade = |it: &&Value| {
            apimachinery::manifest::hooks(it)
                .is_some_and(|it| is_deployed && it.contains("-upgrade"))
        };
        self.case.upgrade_hooks.extend(manifests.objects.iter().filter(runs_at_upgrade).cloned());
        let objects = manifests
            .objects
            .into_iter()
            .filter(|it| !is_deployed || apimachinery::manifest::is_installed(it));
        let installed = Arc::make_mut(&mut self.case.installed);
        installed.objects.extend(objects);
        installed.warnings.extend(manifests.warnings);
        self
    }

    /// Names the operator's service account, if the manifests have several: `NAMESPACE/NAME`, or a name in the
    /// namespace `default`.
    pub fn service_account(mut self, account: &str) -> Self {
        let (namespace, name) =
            account.trim().split_once('/').unwrap_or(("default", account.trim()));
        self.case.account = Some((namespace.to_owned(), name.to_owned()));
        self
    }

    /// Serves the webhooks of the installed manifests. The handler receives each request of the apiserver with the
    /// path of its configuration. It runs on the operator's machine, and only while the operator does.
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

    /// Adds a stand-in for an outside system, which the operator reaches with [`Connections::outside`]. Each run
    /// begins with a copy of `state`. The calls are moments for faults, and the state is the object `outside/NAME` of
    /// the end state, so a resource that is created twice or never deleted fails the test.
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

    /// Sets the retries and time limits of the clients of the apiserver. Default: those of `kube` 5.
    pub fn client(mut self, settings: ClientSettings) -> Self {
        self.case.client = settings;
        self
    }

    /// As `workload`, for a function that builds its own clients. A later function replaces an earlier one,
    /// unless an upgrade lies between them.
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

    /// Adds a step to the workload: a user applies these objects. Each step begins when nothing has changed for 30 s,
    /// which can also be because a fault has stopped the operator.
    pub fn apply(mut self, mut manifests: Manifests) -> Self {
        Arc::make_mut(&mut self.case.installed).warnings.append(&mut manifests.warnings);
        self.case.workload.push(Step::Apply(manifests));
        self
    }

    /// Adds a step to the workload: a user deletes these objects. A schedule with an earlier fault also runs without
    /// this step and the following ones, so that the deletion hides no lost work.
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

    /// As `check`, for a function that builds its own clients.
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

    /// Adds a check of the end state that needs no client. It fails if the function returns an error or panics.
    pub fn check_objects<R: Outcome>(
        mut self,
        name: impl Into<String>,
        check: impl Fn(&Objects) -> R + Send + Sync + 'static,
    ) -> Self {
        self.case.checks.push((name.into(), UserCheck::Objects(object_check(check))));
        self
    }

    /// Adds a check that has to hold after every write to the cluster or to an outside system, from the start of the
    /// operator on. It fails if the function returns an error or panics.
    pub fn always<R: Outcome>(
        mut self,
        name: impl Into<String>,
        check: impl Fn(&Objects) -> R + Send + Sync + 'static,
    ) -> Self {
        self.case.always.push((name.into(), object_check(check)));
        self
    }

    /// Hides objects or fields from the general checks: `secrets/default/db-*`, `.status.lastSync`, or
    /// `configmaps/default/ports:.data`. `*` stands for any text, and a pattern includes all that lies below it.
    ///
    /// # Panics
    /// If the text is no pattern.
    #[track_caller]
    pub fn ignore(self, pattern: &str) -> Self {
        self.try_ignore(pattern).or_panic()
    }

    /// As [`OperatorTest::ignore`], for a pattern that a user has typed.
    ///
    /// # Errors
    /// The text is no pattern.
    pub fn try_ignore(mut self, pattern: &str) -> Result<Self, String> {
        self.case.ignored.push(pattern.parse()?);
        Ok(self)
    }

    /// Switches off a general check, such as `end-state` or `storm`. `docs/operators/faults-and-checks.md` lists them all.
    ///
    /// # Panics
    /// If there is no such check.
    #[track_caller]
    pub fn skip_check(self, name: &str) -> Self {
        self.try_skip_check(name).or_panic()
    }

    /// As [`OperatorTest::skip_check`], for a name that a user has typed.
    ///
    /// # Errors
    /// There is no such check.
    pub fn try_skip_check(mut self, name: &str) -> Result<Self, String> {
        let names = Vec::from_iter(GENERAL.iter().map(|(name, _)| *name));
        let check = names.iter().copied().find(|check| *check == name.trim());
        let unknown =
            || format!("{name:?} is no general check; the checks are {}", names.join(", "));
        self.case.skipped.push(check.ok_or_else(unknown)?);
        Ok(self)
    }

    /// Sets how long a Service may have no ready endpoint while a ready replica could take over. Default: 2 min.
    pub fn max_unavailable(mut self, time: std::time::Duration) -> Self {
        self.case.max_unavailable = time;
        self
    }

    /// Makes containers fail in every run, by a rule such as `image=db:2 pull-error` or `pod=web-* oom times=2`
    /// (`docs/fidelity/pods.md`).
    ///
    /// # Panics
    /// If the text is no rule.
    #[track_caller]
    pub fn containers(mut self, rule: &str) -> Self {
        self.settings.cluster.container_rules.push(rule.parse().or_panic());
        self
    }

    /// Leaves out the controllers of the cluster, to test a program that replaces them.
    pub fn without_controllers(mut self) -> Self {
        self.settings.cluster = self.settings.cluster.without_controllers();
        self
    }

    /// Sets the time at which each run begins. Default: 1 January 2017, and 5 January 2026 for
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

    /// Sets the number of nodes. Without nodes, pods stay pending. Default: 0, and 3 for
    /// [`deployed`](crate::deployed()).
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
