//! Checks the images of a test, and follows their containers during a run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use harness_containers::{Container, Notice, Selector};
use harness_env::Lock;
use harness_programs::{Crash, Ending, require_namespaces};
use harness_sim::{Process, World};
use serde_json::Value;

use super::image::{self, Image};
use crate::StandIn;
use crate::cluster::Cluster;
use crate::executable::{Children, Log, outside_variable};
use crate::operator::{Host, Hosting, Launch, Operator, workloads};
use crate::pods::{Images, Pods};
use crate::search::{OutputLine, ProgramCrash, ProgramExit, Replicas, Settings};

/// The port at which pods reach a stand-in that is a function.
const HTTP_PORT: u16 = 80;

/// Lets the kubelets run an operator.
pub(super) struct Deployed {
    images: Result<Vec<(Option<Selector>, harness_programs::Image)>, String>,
    stand_ins: Vec<StandIn>,
    /// The host of the stand-ins, if there are any.
    children: Option<Children>,
}

impl Deployed {
    pub fn new(images: &[Image], stand_ins: Vec<StandIn>) -> Self {
        Deployed {
            images: prepare(images),
            children: Children::of_stand_ins(&stand_ins),
            stand_ins,
        }
    }

    /// Returns the programs of the old version in an upgrade, each with its whole reference in the old manifests.
    fn old_images<'a>(
        &self,
        case: &'a Operator,
    ) -> Result<Vec<(&'a str, &'a harness_programs::Image)>, String> {
        let Some(old) = case.old_hosting::<Deployed>() else { return Ok(Vec::new()) };
        let (old, new) = (old.images.as_ref()?, self.images.as_ref()?);
        let installed = workloads::images(case.first_manifests());
        // If all new images have names, one of them is the operator's.
        let others = new.iter().filter(|_| new.iter().any(|it| it.0.is_none()));
        let named = Vec::from_iter(old.iter().chain(others).filter_map(|it| it.0.as_ref()));
        let mut found = Vec::new();
        for (name, image) in old {
            let selector =
                name.clone().map_or_else(|| image::select_only(&installed, &named), Ok)?;
            let count = found.len();
            found.extend(installed.iter().filter(|it| selector.matches(it)).map(|it| (*it, image)));
            if found.len() == count {
                let known = image::list(installed.iter().copied());
                return Err(format!(
                    "the old manifests have no image `{selector}`; their images are {known}"
                ));
            }
        }
        Ok(found)
    }

    fn port_of(&self, outside: &str) -> u16 {
        self.stand_ins.iter().find(|it| it.name == outside).map_or(HTTP_PORT, |it| it.port)
    }
}

/// Returns the reference under which an old image runs. If the new manifests have the same one, as with
/// `controller:latest`, only another tag makes the upgrade replace the pods.
fn old_reference(case: &Operator, reference: &str) -> String {
    match workloads::images(&case.installed.objects).contains(reference) {
        true => format!("{}:anatomy-old", mini_apiserver::kubelet::repository(reference)),
        false => reference.to_owned(),
    }
}

/// Replaces an image in containers, and in variables such as `OPERATOR_IMAGE`.
fn replace(value: &mut Value, from: &str, to: &str) {
    let is_variable = value["name"].as_str().is_some_and(|it| it.contains("IMAGE"));
    let key = if is_variable { "value" } else { "image" };
    if value[key] == from {
        value[key] = to.into();
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(|it| replace(it, from, to)),
        Value::Object(fields) => fields.values_mut().for_each(|it| replace(it, from, to)),
        _ => {}
    }
}

fn prepare(images: &[Image]) -> Result<Vec<(Option<Selector>, harness_programs::Image)>, String> {
    require_namespaces().map_err(|why| format!("containers need namespaces: {why}"))?;
    for (index, Image { name, .. }) in images.iter().enumerate() {
        match name {
            _ if images[..index].iter().all(|earlier| earlier.name != *name) => {}
            Some(name) => return Err(format!("the image `{name}` has two commands")),
            None => return Err("two images have no name: write NAME=COMMAND".to_owned()),
        }
    }
    if images.is_empty() {
        return Err("the test has no image, so there is nothing to run".to_owned());
    }
    images.iter().map(|image| Ok((image.name.clone(), image.command.as_image()?))).collect()
}

impl Hosting for Deployed {
    fn images(&self, case: &Operator, settings: &Settings) -> Result<Option<Images>, String> {
        let images = self.images.as_ref()?;
        let refusals = [
            (case.replicas != 1, "the manifests set the replica count"),
            (case.account.is_some(), "each pod uses the service account in its manifest"),
            (case.webhooks.is_some(), "the pods serve the webhooks"),
            (case.nodes == 0, "the pods need at least one node"),
            (
                !settings.cluster.is_complete(),
                "the pods need the controllers and service accounts of a full cluster",
            ),
        ];
        if let Some((_, why)) = refusals.iter().find(|(applies, _)| *applies) {
            return Err(format!("with images, {why}: remove that setting"));
        }
        let installed = workloads::images(&case.installed.objects);
        let named: Vec<_> = images.iter().filter_map(|(name, _)| name.as_ref()).collect();
        let complete = |(name, image): &(Option<Selector>, harness_programs::Image)| {
            let selector =
                name.clone().map_or_else(|| image::select_only(&installed, &named), Ok)?;
            let mut image = image.clone();
            for outside in &case.outside {
                let name = &outside.name;
                let url = format!("http://{}:{}", name.to_lowercase(), self.port_of(name));
                image.variables.insert(outside_variable(name).into(), url.into());
            }
            Ok((selector, Arc::new(image)))
        };
        // The first selector that matches wins.
        let old = self.old_images(case)?.into_iter();
        let old = Vec::from_iter(
            old.map(|(it, image)| (Some(Selector(old_reference(case, it))), image.clone())),
        );
        old.iter().chain(images).map(complete).collect::<Result<_, _>>().map(Some)
    }

    fn mark_old(&self, case: &Operator, objects: &mut [Value]) {
        for (reference, _) in self.old_images(case).expect("the run has its images") {
            let marked = old_reference(case, reference);
            objects.iter_mut().for_each(|it| replace(it, reference, &marked));
        }
    }

    fn begin(&self, cluster: &Cluster, case: &Operator) -> Result<Arc<dyn Host>, String> {
        let children = self.children.as_ref().map(|it| it.begin(cluster, case)).transpose()?;
        Ok(Arc::new(Run {
            pods: cluster.pods()?.expect("the cluster has the images"),
            ports: case.outside.iter().map(|it| self.port_of(&it.name)).collect(),
            installed: workloads::images(&case.installed.objects)
                .into_iter()
                .map(str::to_owned)
                .collect(),
            children,
            log: Lock::default(),
            warnings: Lock::default(),
            crashes: Lock::default(),
        }))
    }

    fn is_deployed(&self) -> bool {
        true
    }
}

struct Run {
    pods: Arc<Pods>,
    /// The port of each outside system, as pods see it.
    ports: Vec<u16>,
    /// The images of the installed workloads.
    installed: BTreeSet<String>,
    children: Option<Arc<dyn Host>>,
    log: Lock<Log>,
    warnings: Lock<BTreeSet<String>>,
    crashes: Lock<Vec<ProgramCrash>>,
}

impl Run {
    /// Returns the sentence of a failure.
    fn note(&self, notice: Notice, replicas: &Replicas) -> Option<String> {
        match notice {
            Notice::Line(container, at, line) => self.log.lock().add(at, &container.label, &line),
            Notice::Exited(container, _, ending) if container.is_task && ending.is_success() => {}
            // The pods that an operator manages often exit until their peers are there.
            Notice::Exited(container, at, Ending { exit, .. })
                if self.installed.contains(&container.image) =>
            {
                replicas.add_exit(ProgramExit::ended(at, &container.label, Some(exit.to_string())));
            }
            Notice::Exited(container, at, Ending { exit, .. }) => {
                self.log.lock().add(at, &container.label, &format!("({exit})"));
            }
            Notice::Crashed(container, at, crash) => self.note_crash(&container, at, crash, false),
            Notice::WorkerCrashed(container, at, crash) => {
                self.note_crash(&container, at, crash, true)
            }
            Notice::Warning(text) => _ = self.warnings.lock().insert(text),
            Notice::Failure(why) => return Some(why),
        }
        None
    }

    fn note_crash(&self, container: &Container, at: Duration, crash: Crash, is_of_worker: bool) {
        let program = Selector::of(&container.image).0;
        self.crashes.lock().push(ProgramCrash { at, program, is_of_worker, crash });
    }
}

impl Host for Run {
    fn replicas(self: Arc<Self>, world: World, launches: Vec<Launch>) -> Replicas {
        // All pods share one launch.
        for ((name, route), port) in launches[0].outside.iter().zip(&self.ports) {
            self.pods.runtime.add_host(&name.to_lowercase(), *port, *route);
        }
        Replicas::of_containers(world, self.pods.runtime.clone())
    }

    fn drive<'a>(&'a self, replicas: &'a Replicas) -> LocalBoxFuture<'a, String> {
        let own = async move {
            let mut notices = self.pods.notices.lock().await;
            loop {
                let notice = notices.recv().await.expect("the runtime has a sender");
                if let Some(why) = self.note(notice, replicas) {
                    return why;
                }
            }
        };
        let Some(children) = &self.children else { return Box::pin(own) };
        Box::pin(async move {
            tokio::select! {
                biased;
                why = own => why,
                why = children.drive(replicas) => why,
            }
        })
    }

    fn start_outside(&self, name: &str, machine: &str, port: u16) -> Option<Process> {
        self.children.as_ref()?.start_outside(name, machine, port)
    }

    fn find_unused(&self) -> Option<String> {
        let runtime = &self.pods.runtime;
        let (name, requested) = (runtime.find_unused()?, runtime.requested_images());
        if self.installed.iter().any(|image| name.matches(image)) {
            return Some(format!(
                "no container with the image `{name}` started in the baseline run"
            ));
        }
        let others = match requested.is_empty() {
            true => "no container has started".to_owned(),
            false => {
                format!("their images are {}", image::list(requested.iter().map(String::as_str)))
            }
        };
        Some(format!("no container in the baseline run uses the image `{name}`; {others}"))
    }

    fn warnings(&self) -> Vec<String> {
        Vec::from_iter(self.warnings.lock().clone())
    }

    fn assertions(&self) -> harness_containers::Assertions {
        let mut all = self.pods.runtime.assertions();
        self.children.iter().for_each(|children| all.extend(children.assertions()));
        all
    }

    fn crashes(&self) -> Vec<ProgramCrash> {
        let of_stubs = self.children.iter().flat_map(|children| children.crashes());
        self.crashes.lock().iter().cloned().chain(of_stubs).collect()
    }

    fn finish(&self) -> Vec<OutputLine> {
        let mut lines = std::mem::take(&mut *self.log.lock()).into_lines();
        lines.extend(self.children.iter().flat_map(|children| children.finish()));
        lines.sort_by_key(|line| line.at);
        lines
    }
}
