//! The description of a cluster, and the programs that follow from it.

use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::Env;
use harness_env::host::BoxFuture;
use mini_etcd::client::Generation;
use mini_etcd::{Profile, server};

use super::node::{node_of_release, node_with_engine};
use super::{apiserver, scheduler};
use crate::common::kubelet;
use crate::common::rest_client::{Client, Identity};
use crate::current::selection::{Controller, Controllers};
use crate::current::{housekeeping, workloads};
use crate::{Version, legacy};

/// The parts and the settings of a cluster.
///
/// ```
/// use mini_apiserver::cluster::Description;
///
/// let cluster = Description::new(([10, 0, 0, 1], 6443).into()).nodes(1);
/// let names: Vec<&str> = cluster.programs().iter().map(|program| program.name).collect();
/// assert_eq!(
///     names,
///     ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet"]
/// );
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Description {
    /// The address at which the other programs reach the apiserver.
    pub address: SocketAddr,
    /// The settings of the apiserver: its release, the members of etcd, and whether pods need a
    /// service account.
    pub apiserver: apiserver::Config,
    /// The settings that only the apiserver of 1.35 has: authorization, tokens, admission plugins.
    pub settings: apiserver::Settings,
    /// The cluster's own etcd member; `None` if others run etcd.
    pub etcd: Option<server::Config>,
    /// The number of simulated nodes.
    pub nodes: u8,
    /// How containers on the nodes of 1.35 fail.
    pub container_rules: Vec<kubelet::Rule>,
    /// Whether the controllers run.
    pub has_controllers: bool,
    /// The controllers of 1.35 that run, if any do.
    pub controllers: Controllers,
    /// Whether the scheduler runs.
    pub has_scheduler: bool,
    /// Whether 1.35 has a default StorageClass.
    pub has_default_storage_class: bool,
    /// The certificate in the ConfigMap that 1.35 gives each namespace; `None` for no ConfigMap.
    pub root_certificate: Option<String>,
}

impl Description {
    /// Describes a cluster of release 1.35 without nodes, with the defaults of a real one. etcd
    /// runs on the machine of the apiserver.
    pub fn new(address: SocketAddr) -> Self {
        let at = |port| SocketAddr::new(address.ip(), port);
        let mut apiserver = apiserver::Config::new(
            address.port(),
            vec![at(2379)],
            Generation::Grpc105,
            Version::V1_35,
        );
        apiserver.admits_service_accounts = true;
        Description {
            address,
            apiserver,
            settings: apiserver::Settings::default(),
            etcd: Some(server::Config::new("etcd", at(2379), at(2380), Profile::V3_4)),
            nodes: 0,
            container_rules: Vec::new(),
            has_controllers: true,
            controllers: Controllers::ALL,
            has_scheduler: true,
            has_default_storage_class: true,
            // Clients find the ConfigMap, but plain HTTP needs no certificate.
            root_certificate: Some(String::new()),
        }
    }

    /// Sets the release.
    #[must_use]
    pub fn release(mut self, release: Version) -> Self {
        self.apiserver.version = release;
        self
    }

    /// Sets the number of nodes. Their pods become ready without containers.
    #[must_use]
    pub fn nodes(self, nodes: u8) -> Self {
        Description { nodes, ..self }
    }

    /// Adds a rule that makes containers fail.
    #[must_use]
    pub fn container_rule(mut self, rule: kubelet::Rule) -> Self {
        self.container_rules.push(rule);
        self
    }

    /// Replaces the cluster's own etcd member.
    #[must_use]
    pub fn etcd_member(mut self, member: server::Config) -> Self {
        self.apiserver.etcd = member.advertise_clients.clone();
        Description { etcd: Some(member), ..self }
    }

    /// Uses members of etcd that others run.
    #[must_use]
    pub fn etcd_servers(mut self, members: Vec<SocketAddr>) -> Self {
        self.apiserver.etcd = members;
        Description { etcd: None, ..self }
    }

    /// Leaves out the admission of service accounts, the default StorageClass and the ConfigMap
    /// with the root certificate.
    #[must_use]
    pub fn bare(mut self) -> Self {
        self.apiserver.admits_service_accounts = false;
        Description { has_default_storage_class: false, root_certificate: None, ..self }
    }

    /// Leaves out the controllers, the scheduler and the nodes.
    #[must_use]
    pub fn apiserver_alone(self) -> Self {
        Description { has_controllers: false, has_scheduler: false, nodes: 0, ..self }
    }

    /// Returns the settings of the housekeeping controllers.
    pub fn housekeeping(&self) -> housekeeping::Config {
        housekeeping::Config {
            has_default_storage_class: self.has_default_storage_class,
            root_certificate: self.root_certificate.clone(),
            ..housekeeping::Config::new(self.address)
        }
    }

    /// Returns the settings with which the apiserver starts.
    pub(super) fn apiserver_settings(&self) -> apiserver::Settings {
        let mut settings = self.settings.clone();
        let certificate = self.root_certificate.clone().unwrap_or_default();
        let has_accounts = self.has_controllers && self.controllers.has(Controller::ServiceAccount);
        if let Some(identity) = &mut settings.identity
            && self.has_controllers
            && self.controllers.has(Controller::RootCertificatePublisher)
        {
            // A start with plain HTTP has no certificate.
            identity.root_certificate = self.root_certificate.clone().filter(|pem| !pem.is_empty());
        }
        settings.token_secrets = has_accounts.then_some(certificate);
        settings
    }

    /// Returns all programs, in the order of their start.
    pub fn programs(&self) -> Vec<Program> {
        let mut programs = Vec::from_iter(self.etcd_program());
        programs.push(self.apiserver_program());
        programs.extend(self.clients());
        programs
    }

    /// Returns the programs that are clients of the apiserver.
    pub(super) fn clients(&self) -> Vec<Program> {
        let mut programs = Vec::from_iter(self.has_controllers.then(|| self.controller_program()));
        programs.extend(self.has_scheduler.then(|| self.scheduler_program()));
        programs.extend((1..=self.nodes).map(|number| self.kubelet_program(number)));
        programs
    }

    /// Returns the program `etcd`, if the cluster has its own member.
    pub fn etcd_program(&self) -> Option<Program> {
        let config = self.etcd.clone()?;
        Some(Program::new("etcd", move |env| {
            let member = server::run(env, config.clone(), std::future::pending());
            async move { member.await.map_err(|error| error.to_string()) }
        }))
    }

    /// Returns the program `kube-apiserver`. It can run on several machines.
    pub fn apiserver_program(&self) -> Program {
        let (config, settings) = (self.apiserver.clone(), self.apiserver_settings());
        Program::new("kube-apiserver", move |env| {
            let (config, settings) = (config.clone(), settings.clone());
            async move {
                let listener = apiserver::listen(&env, config.port).await;
                let listener = listener.map_err(|error| error.to_string())?;
                let served = apiserver::serve_and_compact(env, config, settings, listener, None);
                served.await.map_err(|error| error.to_string())
            }
        })
    }

    /// Returns the program `kube-controller-manager`. It has no election, so only one may run.
    pub fn controller_program(&self) -> Program {
        let (address, release) = (self.address, self.apiserver.version);
        let (settings, selected) = (self.housekeeping(), self.controllers);
        Program::new("kube-controller-manager", move |env| {
            let settings = settings.clone();
            async move {
                let client = |_: &str| client(&env, "kube-controller-manager", address, release);
                if release < Version::V1_35 {
                    legacy::controllers::run(&env, release, client).await;
                } else {
                    let workloads = workloads::run_selected(env.clone(), client(""), selected);
                    let limited = |name: &str| housekeeping::limited_client(&env, address, name);
                    let others =
                        housekeeping::run_selected(env.clone(), settings, selected, limited);
                    tokio::join!(workloads, others);
                }
                Ok(())
            }
        })
    }

    /// Returns the program `kube-scheduler`. It has no election, so only one may run.
    pub fn scheduler_program(&self) -> Program {
        let (address, release) = (self.address, self.apiserver.version);
        Program::new("kube-scheduler", move |env| async move {
            let client = client(&env, "kube-scheduler", address, release);
            scheduler::run_alone(env, client, release).await;
            Ok(())
        })
    }

    /// Returns the program `kubelet` of `node-NUMBER`. Its pods outlive a restart of the program.
    pub fn kubelet_program(&self, number: u8) -> Program {
        self.kubelet(number, node_of_release(number, self.address, self.apiserver.version))
    }

    /// As [`Description::kubelet_program`], with an engine that runs programs as containers. Only 1.35 uses it.
    #[doc(hidden)]
    pub fn kubelet_with_engine(
        &self,
        number: u8,
        engine: Arc<dyn kubelet::engine::Engine>,
    ) -> Program {
        self.kubelet(number, node_with_engine(number, self.address, engine))
    }

    /// Like [`Description::kubelet_program`], with a container runtime that wraps the default one.
    #[doc(hidden)]
    pub fn kubelet_with_runtime(
        &self,
        number: u8,
        wrap: impl FnOnce(Arc<dyn kubelet::Runtime>) -> Arc<dyn kubelet::Runtime>,
    ) -> Program {
        let config = node_of_release(number, self.address, self.apiserver.version);
        self.kubelet(number, kubelet::Config { runtime: wrap(config.runtime), ..config })
    }

    fn kubelet(&self, number: u8, config: kubelet::Config) -> Program {
        let (release, rules) = (self.apiserver.version, self.container_rules.clone());
        let program = Program::new("kubelet", move |env| {
            let limit = kubelet::RateLimit::default();
            let kubelet = kubelet::run(env, config.clone(), release, rules.clone(), limit);
            async move { kubelet.await.map_err(|error| error.to_string()) }
        });
        Program { node: Some(number), ..program }
    }
}

fn client(env: &Env, name: &str, server: SocketAddr, release: Version) -> Client {
    Client::new(env, name, server, Identity::User(format!("system:{name}")))
        .for_release(env, release)
}

/// A program of a cluster. It can be started any number of times.
#[derive(Clone)]
pub struct Program {
    /// The name of its process.
    pub name: &'static str,
    /// The number of the node on which it runs; `None` for the machine of the control plane.
    pub node: Option<u8>,
    start: Arc<dyn Fn(Env) -> Running + Send + Sync>,
}

type Running = BoxFuture<'static, Result<(), String>>;

impl Program {
    fn new<F>(name: &'static str, run: impl Fn(Env) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        Program { name, node: None, start: Arc::new(move |env| Box::pin(run(env))) }
    }

    /// Runs the program until it fails. Dropping the future stops it.
    ///
    /// # Errors
    /// The reason for its end.
    pub fn run(&self, env: Env) -> BoxFuture<'static, Result<(), String>> {
        (self.start)(env)
    }
}
