//! How the tested operator runs. Faults, checks and reports are the same for every host.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::LocalBoxFuture;
use harness_sim::{Process, World};
use serde_json::Value;

use super::case::Operator;
use super::connections::{Connections, Program};
use super::webhooks::Webhooks;
use crate::cluster::Cluster;
use crate::pods::Images;
use crate::search::{Launcher, OutputLine, ProgramCrash, Replicas, Sender, Settings};
use crate::service::{ClientSettings, Stamp};

/// A way to run an operator.
pub(crate) trait Hosting: Any + Send + Sync {
    /// Prepares a run, in the director's task and after the installation. An error fails the run.
    fn begin(&self, cluster: &Cluster, case: &Operator) -> Result<Arc<dyn Host>, String>;

    /// Returns whether the installed workloads run the operator.
    fn is_deployed(&self) -> bool {
        false
    }

    /// Returns whether the operator's writes reach the real machine, where the next run finds them.
    fn keeps_files(&self) -> bool {
        false
    }

    /// Returns what the kubelets start for such an operator. An error fails the run.
    fn images(&self, _: &Operator, _: &Settings) -> Result<Option<Images>, String> {
        Ok(None)
    }

    /// Adapts the old manifests of an upgrade, so that their pods run the old version.
    fn mark_old(&self, _: &Operator, _objects: &mut [Value]) {}

    /// Returns whether the operator is a real program. `SIGTERM` then reaches it, and it listens for the
    /// webhooks of its manifests itself. Two runs of a schedule can differ in their packets, so their requests are compared.
    fn is_real(&self) -> bool {
        true
    }
}

/// The operator's side of one run.
pub(crate) trait Host: Send + Sync {
    /// Returns the operator's replicas, given the first launch of each. None of them has started yet.
    fn replicas(self: Arc<Self>, world: World, launches: Vec<Launch>) -> Replicas;

    /// Runs in the director's own task until the end of the run. If it returns, the run fails with that sentence.
    fn drive<'a>(&'a self, _: &'a Replicas) -> LocalBoxFuture<'a, String> {
        Box::pin(std::future::pending())
    }

    /// Starts a stand-in of the host: a simulated process that serves HTTP on `port` of `machine`.
    fn start_outside(&self, _name: &str, _machine: &str, _port: u16) -> Option<Process> {
        None
    }

    /// Returns a sentence on a part of the test that the run has not used.
    fn find_unused(&self) -> Option<String> {
        None
    }

    /// Returns what has differed from a real cluster.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the assertions that the programs have reported.
    fn assertions(&self) -> harness_containers::Assertions {
        Default::default()
    }

    /// Returns the crashes of real programs so far.
    fn crashes(&self) -> Vec<ProgramCrash> {
        Vec::new()
    }

    /// Ends the run, in the director's task. Returns the program's log.
    fn finish(&self) -> Vec<OutputLine> {
        Vec::new()
    }
}

/// A start of the program.
#[derive(Clone)]
pub(crate) struct Launch {
    pub replica: usize,
    pub machine: String,
    /// The number of earlier processes of the replica.
    pub incarnation: u64,
    /// The gateway to the apiserver. It speaks plain HTTP and adds the credentials.
    pub apiserver: SocketAddr,
    /// The namespace of the service account.
    pub namespace: String,
    /// The gateway to each outside system.
    pub outside: Vec<(String, SocketAddr)>,
    /// Where the program has to serve its webhooks, if its manifests have any.
    pub webhooks: Option<Webhooks>,
    /// The settings of clients that the test builds for the program.
    pub client: ClientSettings,
    pub is_upgraded: Arc<AtomicBool>,
}

/// An operator that is an async function. It runs inside the simulator.
pub(crate) struct Function(pub Program);

impl Hosting for Function {
    fn begin(&self, _: &Cluster, case: &Operator) -> Result<Arc<dyn Host>, String> {
        let old = case.old_hosting::<Function>().map(|it| it.0.clone());
        Ok(Arc::new(Versions { old, new: self.0.clone() }))
    }

    fn is_real(&self) -> bool {
        false
    }
}

struct Versions {
    old: Option<Program>,
    new: Program,
}

impl Host for Versions {
    fn replicas(self: Arc<Self>, world: World, launches: Vec<Launch>) -> Replicas {
        let machines = launches.iter().map(|it| it.machine.clone()).collect();
        let launcher = FunctionLauncher { world, versions: self, launches };
        Replicas::new(world, machines, launcher)
    }
}

struct FunctionLauncher {
    world: World,
    versions: Arc<Versions>,
    launches: Vec<Launch>,
}

impl Launcher for FunctionLauncher {
    fn start(&self, replica: usize, machine: &str, incarnation: u64) -> Process {
        let (world, program) = (
            self.world,
            self.launches[replica].version(&self.versions.old, &self.versions.new).clone(),
        );
        let launch = Launch { incarnation, ..self.launches[replica].clone() };
        world.start(machine, "operator", move |env| program(launch.connections(world, env)))
    }
}

impl Launch {
    /// Returns the version of the operator that starts now.
    pub fn version<'a, T>(&self, old: &'a Option<T>, new: &'a T) -> &'a T {
        old.as_ref().filter(|_| !self.is_upgraded.load(Ordering::Relaxed)).unwrap_or(new)
    }

    /// Returns the servers for a function that runs as this process.
    pub fn connections(self, world: World, env: harness_env::Env) -> Connections {
        let Launch { replica, incarnation, apiserver, namespace, outside, client, .. } = self;
        let stamp: Stamp = Arc::new(move |headers| {
            Sender { replica, incarnation, sent: world.now() }.write(headers)
        });
        Connections { env, apiserver, namespace, outside, settings: client, stamp: Some(stamp) }
    }
}
