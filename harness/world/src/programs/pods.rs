//! The real programs of images: the runtime of `anatomy test --image` on the workers of a scenario.
//!
//! Their pods reach the API as in a real cluster, at the address of its Service and over TLS. The load balancer of the
//! apiservers ends the TLS, so the requests share the fate of all others.

use std::net::SocketAddr;
use std::sync::Arc;

use harness_containers::{Container, Notice, Runtime, Selector, api_certificate};
use harness_env::Env;
use harness_programs::{Image, Spec};
use harness_scenario::{Action, ObjectAction, Scenario};
use harness_sim::World;
use mini_apiserver::rest_client::accessors;
use mini_apiserver::tls::Acceptor;
use serde_json::Value;
use tokio::sync::mpsc::UnboundedReceiver;

use super::Programs;
use super::api_writes::tap;
use super::traffic::Traffic;
use crate::base::topology::{Topology, port};
use crate::services::pods::model::service_of;
use crate::services::pods::{StartedPod, StartedPods};
use crate::services::simulated_images::Images;

/// The images that have programs.
pub(crate) type ProgramImages = Vec<(Selector, Arc<Image>)>;

/// Finds the programs of a scenario. Call it outside of the simulation.
///
/// # Errors
/// A program does not exist, or its archive cannot be read.
pub(crate) fn find(scenario: &Scenario) -> Result<ProgramImages, String> {
    crate::services::pods::real_pods::check_simulated_roles(scenario)?;
    let find = |image: &harness_scenario::manifests::ImageProgram| {
        let directory = Some(image.directory.clone());
        let found = Image::new(&Spec { directory, ..Spec::new(&image.command) });
        let found = found.map_err(|why| format!("the image `{}`: {why}", image.name))?;
        Ok((Selector(image.name.clone()), Arc::new(found)))
    };
    scenario.manifests.images.iter().map(find).collect()
}

/// Checks that the programs of a scenario's images exist.
///
/// # Errors
/// A program does not exist, or its archive cannot be read.
pub fn check_images(scenario: &Scenario) -> Result<(), String> {
    find(scenario).map(drop)
}

/// Returns the names of the images with a program that no manifest and no patch mentions.
pub fn unused_images(scenario: &Scenario) -> Vec<&str> {
    fn mentions(value: &Value, image: &Selector) -> bool {
        match value {
            Value::String(text) => text.split(['=', ' ', '\n']).any(|word| image.matches(word)),
            Value::Array(all) => all.iter().any(|it| mentions(it, image)),
            Value::Object(all) => all.values().any(|it| mentions(it, image)),
            _ => false,
        }
    }
    let is_used = |name: &&str| {
        let (image, manifests) = (Selector((*name).to_owned()), &scenario.manifests);
        manifests.objects.iter().any(|it| mentions(it, &image))
            || scenario.steps().any(|step| match &step.action {
                Action::Object(ObjectAction::Apply(text) | ObjectAction::Release(text)) => {
                    mentions(&manifests.objects_of(text).into(), &image)
                }
                Action::Object(patch) => patch.may_write("image"),
                _ => false,
            })
    };
    scenario.manifests.images.iter().map(|it| it.name.as_str()).filter(|it| !is_used(it)).collect()
}

pub(crate) struct ImagePrograms {
    pub runtime: Runtime,
    /// The certificate that signs that of the API.
    pub root_certificate: String,
}

impl ImagePrograms {
    /// Starts what the programs need.
    ///
    /// # Errors
    /// The kernel withholds a feature.
    pub fn start(
        world: World,
        topology: &Topology,
        scenario: &Arc<Scenario>,
        images: ProgramImages,
        notes: Option<Programs>,
    ) -> Result<(Self, UnboundedReceiver<Notice>), String> {
        let ((runtime, notices), api) = (Runtime::new(world, images)?, topology.api());
        let secure = topology.api_balancer.port(port::APISERVER_TLS);
        for port in [port::APISERVER, harness_containers::control_plane::SECURE_PORT] {
            topology.masters.iter().for_each(|it| runtime.redirect(it.port(port), secure));
        }
        let services = runtime.clone();
        world.start(&topology.office.name, "services", move |env| async move {
            services.follow_services(env, api).await;
            Ok(())
        });
        let (acceptor, root_certificate) = api_certificate(&[[10, 96, 0, 1].into()])?;
        let clients = (runtime.clone(), scenario.clone(), notes);
        world.start(&topology.api_balancer.name, "elb-tls", move |env| {
            end_tls(env, acceptor, api, clients)
        });
        Ok((ImagePrograms { runtime, root_certificate }, notices))
    }

    /// Lets faults select the containers, and lets them and the simulated pods call each other.
    pub fn register_in(&self, world: World, started: StartedPods, images: &Arc<Images>) {
        let (traffic, images) = (Traffic::new(world, images).map(Arc::new), images.clone());
        if let Some(traffic) = traffic.clone() {
            self.runtime.route_with(move |from, to| traffic.pass(from, to));
        }
        self.runtime.on_start(move |container: &Container| {
            traffic.iter().for_each(|it| it.add(container));
            let (pod, own) =
                (container.pod(), container.name.rsplit('/').next().unwrap_or_default());
            let entry = || StartedPod {
                machine: container.machine().to_owned(),
                pod: accessors::name(&pod).to_owned(),
                service: service_of(&images.scenario, &pod, own).0,
                process: container.process().clone(),
            };
            // The sockets belong to the process of the pod.
            let names = [container.name.clone(), container.pod_process()];
            started.lock().extend(names.map(|name| (name, entry())));
        });
    }
}

async fn end_tls(
    env: Env,
    acceptor: Acceptor,
    api: SocketAddr,
    (runtime, scenario, notes): (Runtime, Arc<Scenario>, Option<Programs>),
) -> Result<(), String> {
    let (tasks, listener) =
        (env.tasks(), crate::base::http::listen(&env, port::APISERVER_TLS).await?);
    loop {
        let client = listener.accept().await.map_err(|error| error.to_string())?;
        let program =
            runtime.container_at(client.peer_addr()).map_or("a program".to_owned(), |it| {
                service_of(&scenario, &it.pod(), it.name.rsplit('/').next().unwrap_or_default()).0
            });
        let (env, run, handshake) =
            (env.clone(), (scenario.clone(), notes.clone()), acceptor.accept(client));
        tasks.spawn(async move {
            if let Ok((client, _)) = handshake.await
                && let Ok(mut server) = env.connect(api).await
            {
                let mut client = tap(client, program, run);
                // On an error both connections are dropped, and both peers see it.
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            }
        });
    }
}
