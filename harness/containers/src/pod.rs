//! The sandbox of a pod: the simulated process that holds its address and its sockets, and its common files.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use harness_sim::Process;
use harness_vtime::Interface;
use mini_apiserver::kubelet::engine::PodConfig;
use mini_apiserver::rest_client::accessors;
use tokio::sync::oneshot;

use crate::shared::Shared;
use crate::volumes;

/// The files that all containers of a pod have, by their name in its folder.
const FILES: [(&str, &str); 4] = [
    ("hosts", "/etc/hosts"),
    ("resolver", "/etc/resolv.conf"),
    ("hostname", "/etc/hostname"),
    ("shm", "/dev/shm"),
];

pub(crate) struct Pod {
    pub config: PodConfig,
    pub machine: String,
    pub process: Process,
    pub interface: Interface,
}

impl Pod {
    /// The beginning of the name of its process.
    pub const PREFIX: &str = "pod ";

    /// Creates the sandbox of a pod. It keeps the volumes of an earlier one.
    pub async fn create(
        shared: &Shared,
        machine: &str,
        config: &PodConfig,
    ) -> io::Result<Arc<Pod>> {
        let uid = accessors::uid(&config.object);
        let folder = volumes::pod_folder(uid);
        shared.store.create_folder(folder.join("shm"), 0o1777)?;
        let contents = [&config.hosts, &config.resolver, &format!("{}\n", config.hostname)];
        for ((name, _), content) in FILES.iter().zip(contents) {
            shared.store.write(folder.join(name), content, 0o644)?;
        }
        let (sender, receiver) = oneshot::channel();
        let (name, network) = (Pod::process_name(config), shared.network.clone());
        let process = shared.world.start_at(machine, &name, config.ip, move |env| async move {
            let interface = network.attach(&env);
            // If the kubelet has given up the start, the address has to be free again.
            if sender.send(interface.clone()).is_ok() {
                std::future::pending::<()>().await;
            }
            Ok(())
        });
        let interface = receiver.await.map_err(io::Error::other)?;
        Ok(Arc::new(Pod {
            config: config.clone(),
            machine: machine.to_owned(),
            process,
            interface,
        }))
    }

    pub fn process_name(config: &PodConfig) -> String {
        format!("{}{}", Pod::PREFIX, accessors::key(&config.object))
    }

    pub fn uid(&self) -> &str {
        accessors::uid(&self.config.object)
    }

    /// Returns its common files, each with its name in the store and its path in a container.
    pub fn files(&self) -> impl Iterator<Item = (PathBuf, &'static str)> {
        FILES.into_iter().map(|(name, path)| (volumes::pod_folder(self.uid()).join(name), path))
    }
}
