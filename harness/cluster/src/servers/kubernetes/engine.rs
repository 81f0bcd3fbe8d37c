//! The container engine behind [`Sim::image`](crate::Sim::image). Volumes are real directories in the run's directory.

use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use harness_env::host::BoxFuture;
use harness_env::{Lock, Stream};
use harness_sim::Process;
use mini_apiserver::kubelet::engine::{
    ContainerConfig, Engine, Files, Instance, Volume, VolumeMount,
};
use mini_apiserver::rest_client::accessors::{self, text};
use serde_json::Value;

use super::cluster::kubernetes;
use super::container::Container;
use super::image::function_for;
use super::policies;
use crate::hosts::launch::{Address, start_user_process};
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::model::pod::{ContainerCommand, Mount, Pod};
use crate::state::directory::directory;
use crate::state::report::{fail, report};
use crate::state::world;

pub(super) struct NodeEngine {
    node: String,
    /// By pod UID.
    sandboxes: Lock<BTreeMap<String, Sandbox>>,
}

#[derive(Default)]
struct Sandbox {
    /// Holds the pod's address while its containers restart.
    holder: Option<Process>,
    /// The latest run of each container, by name.
    containers: BTreeMap<String, Arc<Container>>,
}

impl NodeEngine {
    pub fn new(node: &str) -> Self {
        NodeEngine { node: node.to_owned(), sandboxes: Lock::default() }
    }

    fn start_container(&self, config: &ContainerConfig) -> io::Result<Arc<dyn Instance>> {
        let function = function_for(&config.image).expect("the kubelet has asked `has_program`");
        if function.exec.is_none() && (!config.args.is_empty() || config.command.len() > 1) {
            report().warn(format!(
                "the function for {} does not receive its container's arguments",
                function.name
            ));
        }
        if function.exec.is_none() && config.directory.is_some() {
            report().warn(format!(
                "the function for {} does not run in its `workingDir`",
                function.name
            ));
        }
        let object = &config.pod.object;
        let pod = self.describe(config, function.name)?;
        let mut sandboxes = self.sandboxes.lock();
        let sandbox = sandboxes.entry(accessors::uid(object).to_owned()).or_default();
        if !sandbox.holder.as_ref().is_some_and(Process::is_alive) {
            sandbox.holder = Some(world().start_at(&self.node, &pod.name, pod.ip, |_| pending()));
        }
        // A restarted kubelet can have missed a container.
        sandbox.containers.get(&config.name).inspect(|previous| previous.kill());
        let name = format!("{}/{}", pod.name, config.name);
        let main = Box::new(move |env| (function.main)(env));
        let process = start_user_process(&self.node, &name, Address::Sandbox(pod.ip), main);
        units().register(Unit::new(&self.node, workload(object), process.clone(), Some(pod)));
        policies::check();
        let container = Arc::new(Container { process, exec: function.exec });
        sandbox.containers.insert(config.name.clone(), container.clone());
        Ok(container)
    }

    fn describe(&self, config: &ContainerConfig, image: String) -> io::Result<Pod> {
        let object = &config.pod.object;
        let mounts = config.mounts.iter().map(|mount| self.mount(accessors::uid(object), mount));
        Ok(Pod {
            name: accessors::name(object).to_owned(),
            uid: accessors::uid(object).to_owned(),
            alias: kubernetes().alias(workload(object), accessors::name(object)),
            image: Some(image),
            namespace: accessors::namespace(object).to_owned(),
            labels: accessors::labels(object),
            hostname: config.pod.hostname.clone(),
            hosts: config.pod.hosts.clone(),
            ip: config.pod.ip,
            variables: config.variables.clone(),
            mounts: mounts.collect::<io::Result<_>>()?,
            command: ContainerCommand {
                command: config.command.clone(),
                args: config.args.clone(),
                directory: config.directory.clone(),
            },
        })
    }

    fn mount(&self, pod: &str, mount: &VolumeMount) -> io::Result<Mount> {
        let volume = self.directory(pod, &mount.volume);
        let real = directory().create(&volume)?.join(&mount.sub_path);
        if !real.exists() {
            fs::create_dir_all(&real)?;
        }
        Ok(Mount {
            path: mount.path.clone().into(),
            real,
            volume,
            sub_path: mount.sub_path.clone().into(),
            is_read_only: mount.is_read_only,
            is_persistent: matches!(mount.volume, Volume::Persistent(_)),
        })
    }

    /// Returns a volume's directory, relative to the run's directory.
    fn directory(&self, pod: &str, volume: &Volume) -> PathBuf {
        // Escaping keeps a path from a manifest inside the run's directory.
        let escape = |name: &str| name.replace('%', "%25").replace('/', "%2F").replace('.', "%2E");
        PathBuf::from(match volume {
            Volume::Pod(name) => format!("pods/{}/{}", escape(pod), escape(name)),
            Volume::Persistent(name) => format!("volumes/{}", escape(name)),
            Volume::Node(path) => format!("nodes/{}/{}", self.node, escape(path)),
        })
    }

    fn replace_files(&self, pod: &str, volume: &str, files: &Files) -> io::Result<()> {
        let volume = self.directory(pod, &Volume::Pod(volume.to_owned()));
        let directory = directory().create(volume)?;
        // The directory itself stays, because a real program may have it mounted.
        for entry in fs::read_dir(&directory)? {
            let path = entry?.path();
            fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path))?;
        }
        for (name, (content, mode)) in files {
            if Path::new(name).iter().any(|part| part == ".." || part == "/") {
                return Err(io::Error::other(format!("{name} is outside the volume")));
            }
            let path = directory.join(name);
            fs::create_dir_all(path.parent().expect("it is inside the directory"))?;
            fs::write(&path, content)?;
            fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o600))?;
        }
        Ok(())
    }

    fn report(&self, error: io::Error) -> String {
        let message = format!("cannot write a pod's volume: {error}");
        fail(message.clone());
        message
    }
}

/// Returns the name of a pod's Deployment or other controller, or else its own.
fn workload(pod: &Value) -> &str {
    let owner = accessors::controller(pod).map_or(accessors::name(pod), |it| text(it, "/name"));
    let hash = text(pod, "/metadata/labels/pod-template-hash");
    owner.strip_suffix(&format!("-{hash}")).unwrap_or(owner)
}

impl Engine for NodeEngine {
    fn has_program(&self, image: &str) -> bool {
        function_for(image).is_some()
    }

    fn write_volume(&self, pod: &str, volume: &str, files: &Files) {
        _ = self.replace_files(pod, volume, files).map_err(|error| self.report(error));
    }

    fn start(
        &self,
        config: ContainerConfig,
    ) -> BoxFuture<'static, Result<Arc<dyn Instance>, String>> {
        Box::pin(ready(self.start_container(&config).map_err(|error| self.report(error))))
    }

    fn instances(&self, pod: &str, container: &str) -> Vec<Arc<dyn Instance>> {
        let sandboxes = self.sandboxes.lock();
        let latest = sandboxes.get(pod).and_then(|sandbox| sandbox.containers.get(container));
        Vec::from_iter(latest.map(|container| container.clone() as _))
    }

    fn connect(&self, _: &str, _: u16) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn remove_pod(&self, pod: &str) {
        let sandbox = self.sandboxes.lock().remove(pod).unwrap_or_default();
        let containers = sandbox.containers.values().map(|container| &container.process);
        containers.chain(&sandbox.holder).for_each(|process| units().retire(process));
    }

    fn refuse(&self, why: String) {
        fail(why);
    }
}
