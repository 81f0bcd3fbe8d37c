//! Actions of the staff. Like a deploy tool they repeat a request that fails.

use std::sync::OnceLock;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::ClusterStaff;
use super::change::TEMPLATE_BEFORE;
use crate::base::retry::{RETRY_LIMIT, retry};
use crate::base::wording::log_no_effect;
use crate::record::telemetry;
use crate::services::generated_objects::{self, Application, image};
use crate::services::pods::template;
use harness_scenario::platform::{ControlPlane, Schema};
use harness_scenario::{Action, ChangeAction, RolloutMode, Step};

/// How long pods may take to start.
pub(super) const DEPLOY_MAX: Duration = Duration::from_mins(20);
/// The pause between two checks whether pods run.
pub(super) const POLL: Duration = Duration::from_secs(5);

impl ClusterStaff {
    /// Executes a step.
    ///
    /// # Errors
    /// The last error of the request that failed.
    pub(super) async fn run_step(
        &self,
        step: &Step,
        mode: RolloutMode,
        because: &str,
    ) -> Result<(), String> {
        match &step.action {
            Action::Object(action) => Box::pin(self.change_objects(action, because)).await,
            Action::Deploy { .. }
            | Action::Rollback { .. }
            | Action::Scale { .. }
            | Action::Change(ChangeAction::Configure(..) | ChangeAction::Remove(_)) => {
                Box::pin(self.change_service(&step.action, because)).await
            }
            Action::RestartMesh { within } => self.restart_mesh(*within, mode, because).await,
            Action::RestartApiservers => {
                tracing::info!(
                    kind = "step.restart-apiservers",
                    because,
                    "restarts the apiservers"
                );
                self.context.machines.control_plane.restart_apiservers().await
            }
            Action::Report => {
                let what = step.symptom.expect("a report has a symptom").name();
                let kind = format!("step.report.{what}");
                tracing::info!(kind, because, "reports the symptom {what}");
                Ok(())
            }
            Action::DeleteEmptyServices => self.delete_empty_services(because).await,
            Action::EtcdUpgrade { .. } | Action::EtcdGrow { .. } | Action::EtcdRollingRestart => {
                let listed = Some(self.context.listed_members);
                self.context.machines.etcd.execute(&self.env, &step.action, listed, because).await
            }
            Action::Change(change) => {
                let kind = format!("step.{}", step.action.keyword());
                tracing::info!(kind, because, "{}", self.describe(change));
                Box::pin(self.change(change)).await
            }
            Action::Fault(fault) => {
                let context = &self.context;
                // A fault on the kubelets' path to the API can make nodes NotReady.
                let api = &context.topology.api_balancer.name;
                if !context.scenario.has_mesh()
                    && context.faults.affected(&step.action).contains(api)
                {
                    context.edge_balancer.watch_nodes();
                }
                context.faults.inject(fault, because).await
            }
            Action::Etcdctl(command) => {
                Err(format!("a cluster with Kubernetes has no action {}", command.name()))
            }
        }
    }

    pub(super) fn path(&self, kind: &str) -> String {
        generated_objects::path(self.context.workload_api, &self.context.namespace, kind)
    }

    /// Returns a service that the file declares.
    pub(super) fn application(&self, service: &str) -> Option<&Application> {
        self.context.applications.iter().find(|app| app.name == service)
    }

    /// Returns the path of the Deployment or DaemonSet of a service.
    pub(super) fn workload_path(&self, service: &str) -> String {
        format!(
            "{}/{service}",
            self.path(self.application(service).map_or("deployments", Application::resource))
        )
    }

    /// Creates an object unless it exists.
    pub(super) async fn create(&self, path: &str, object: &Value) -> Result<(), String> {
        retry(RETRY_LIMIT, || async {
            match self.api.create(path, object).await {
                Err(error) if error.is_already_exists() => Ok(()),
                other => other.map(|_| ()),
            }
        })
        .await
    }

    /// Changes a service, whether its objects come from manifests or are generated from its `[[service]]`.
    async fn change_service(&self, action: &Action, because: &str) -> Result<(), String> {
        let service = action.service().expect("the action has one");
        let text = match action {
            Action::Deploy { version, .. } => format!("deploys {service} {version}"),
            Action::Scale { replicas, .. } => format!("scales {service} to {replicas}"),
            Action::Change(change) => self.describe(change),
            _ => format!("rolls {service} back"),
        };
        tracing::info!(kind = format!("step.{}", action.name()), because, "{text}");
        if self.manifests().has_service(service) {
            return self.change_workloads(service, action).await;
        }
        self.note_write(&self.workload_path(service), false);
        let is_deployed = self.context.deployed.lock().contains_key(service);
        match action {
            Action::Deploy { version, .. } if is_deployed => {
                self.set_image(service, Some(version)).await
            }
            Action::Deploy { version, replicas, .. } => {
                let app = Application {
                    name: service.to_owned(),
                    replicas: Some(*replicas),
                    entry: None,
                };
                self.create_application(self.application(service).unwrap_or(&app), version).await
            }
            Action::Scale { replicas, .. } => self.scale(service, *replicas).await,
            Action::Change(change) => self.change(change).await,
            _ => self.set_image(service, None).await,
        }
    }

    async fn create_application(&self, app: &Application, version: &str) -> Result<(), String> {
        for (kind, object) in app.configuration() {
            self.create(&self.path(kind), &object).await?;
        }
        self.create(&self.path("services"), &app.service()).await?;
        let mut workload = app.workload(self.context.workload_api, version);
        if let Some(keys) = self.context.scenario.platform.services.get(&app.name) {
            self.create_priority_class(keys).await?;
            template::write(&mut workload, keys);
        }
        self.create(&self.path(app.resource()), &workload).await?;
        template::record_rollout(&workload);
        self.context.deployed.lock().entry(app.name.clone()).or_insert(app.replicas);
        Ok(())
    }

    async fn scale(&self, service: &str, replicas: u32) -> Result<(), String> {
        // The number is unknown until the apiserver has answered.
        let before = self.context.deployed.lock().get_mut(service).and_then(Option::take);
        let path = format!("{}/{service}/scale", self.path("deployments"));
        let scale = json!({ "spec": { "replicas": replicas } });
        retry(RETRY_LIMIT, || self.api.patch_merge(&path, &scale)).await?;
        telemetry::scaling_began(service, replicas);
        let meanwhile = self.context.deployed.lock().insert(service.to_owned(), Some(replicas));
        if before == Some(replicas) && meanwhile.flatten().is_none() {
            log_no_effect("scale", &format!("{service} has {replicas} replicas already"));
        }
        Ok(())
    }

    /// Sets the image of a version, or the previous image. Each change stores the image that it
    /// replaces in an annotation.
    async fn set_image(&self, service: &str, version: Option<&str>) -> Result<(), String> {
        const BEFORE: &str = "bank/image-before";
        const IMAGE: &str = "/spec/template/spec/containers/0/image";
        let path = self.workload_path(service);
        // Only the first answer decides: a later one may show this step's own change.
        let (wanted, configured) = (OnceLock::new(), OnceLock::new());
        retry(RETRY_LIMIT, || async {
            let mut deployment = self.api.get(&path).await?;
            let annotations =
                deployment.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut);
            let template = annotations.and_then(|all| all.remove(TEMPLATE_BEFORE));
            if let (None, Some(Value::String(before))) =
                (version, configured.get_or_init(|| template))
            {
                return self.restore_template(&path, deployment, before).await;
            }
            let current = deployment.pointer(IMAGE).cloned().unwrap_or_default();
            let change = wanted.get_or_init(|| {
                let previous = deployment["metadata"]["annotations"][BEFORE].as_str();
                let image = version.map(|to| image(service, to)).or(previous.map(str::to_owned));
                image.map(Value::from).filter(|image| *image != current)
            });
            let change = change.as_ref().filter(|image| **image != current);
            let (Some(image), Some(field)) = (change, deployment.pointer_mut(IMAGE)) else {
                return Ok(());
            };
            field.clone_from(image);
            deployment["metadata"]["annotations"][BEFORE] = current;
            self.api.update(&path, &deployment).await.map(|_| template::record_rollout(&deployment))
        })
        .await?;
        match (wanted.get(), version) {
            (Some(None), Some(to)) => {
                log_no_effect("deploy", &format!("{service} has {to} already"))
            }
            (Some(None), None) => {
                log_no_effect("rollback", &format!("{service} has no earlier version"))
            }
            _ => {}
        }
        Ok(())
    }

    async fn delete_empty_services(&self, because: &str) -> Result<(), String> {
        tracing::info!(
            kind = "step.delete-empty-services",
            because,
            "deletes the Services that have no endpoints"
        );
        let path = format!("{}?resourceVersion=0", self.path("endpoints"));
        let list = retry(RETRY_LIMIT, || self.api.list(&path)).await?;
        let is_empty =
            |endpoints: &&Value| endpoints["subsets"].as_array().is_none_or(Vec::is_empty);
        let items = list["items"].as_array().into_iter().flatten();
        let empty: Vec<&str> =
            items.filter(is_empty).filter_map(|one| one["metadata"]["name"].as_str()).collect();
        if empty.is_empty() {
            log_no_effect("delete-empty-services", "every Service has endpoints");
        }
        for name in empty {
            let path = format!("{}/{name}", self.path("services"));
            self.delete(&path).await?;
            tracing::info!(kind = "service.deleted", service = %name, "the empty service {name} is deleted");
        }
        Ok(())
    }

    /// Deploys the services and waits until all pods run.
    pub(super) async fn deploy_services(&self, mesh_version: &str) -> Result<(), String> {
        for name in ["default", "kube-system", &self.context.namespace] {
            let namespace =
                json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
            self.create("/api/v1/namespaces", &namespace).await?;
        }
        let (scenario, workers) = (&self.context.scenario, self.context.workers.names().len());
        let has_mesh = scenario.has_mesh();
        if has_mesh {
            let config = generated_objects::mesh_config(&self.context.namespace, mesh_version);
            self.create(&self.path("configmaps"), &config).await?;
        }
        self.create_default_priority(&ControlPlane::of(&scenario.platform.control_plane)).await?;
        if has_mesh {
            let mesh = generated_objects::mesh(self.context.workload_api, mesh_version);
            self.create(&self.path("daemonsets"), &mesh).await?;
        }
        let (mut pods, mut start_time, applications) =
            (if has_mesh { workers } else { 0 }, Duration::ZERO, &self.context.applications);
        let unnamed = scenario.services.len()..applications.len();
        for app in scenario.deploy_order().into_iter().chain(unnamed).map(|n| &applications[n]) {
            self.create_application(app, FIRST_VERSION).await?;
            pods += app.replicas.map_or(workers, |n| n as usize);
            let profile = scenario.platform.profile(&app.name);
            start_time = start_time.max(profile.start_time);
            if scenario.platform.nodes.is_some() && profile.requests() != [0, 0] {
                // Smaller pods must not take the room of these.
                self.await_pods(pods).await?;
            }
        }
        self.await_pods(pods).await?;
        crate::base::retry::wait(start_time).await;
        Box::pin(self.install_manifests()).await
    }

    async fn await_pods(&self, pods: usize) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let found = self.list_pods().await.unwrap_or_default();
            let ready = found.iter().filter(|pod| pod.is_running()).count();
            if ready >= pods {
                return Ok(());
            }
            if began.elapsed() > DEPLOY_MAX {
                return Err(format!("the cluster does not start: {ready} of {pods} pods run"));
            }
            sleep(POLL).await;
        }
    }
}

/// The first version of every service.
const FIRST_VERSION: &str = "v1";
