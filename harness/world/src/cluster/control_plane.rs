//! The masters, each with an apiserver, a controller-manager and a scheduler.
//!
//! Controller-manager and scheduler use the apiserver on their own machine
//! (`--master=http://127.0.0.1:8080`, the setting of the installers of 2017), other clients use the
//! load balancer. So the writes of the leading controller-manager pass the etcd clients of one
//! apiserver.

use std::sync::Arc;

use futures_util::future::{TryFutureExt, join_all};
use harness_env::{Env, Lock};
use harness_scenario::outcome::event_kind::APISERVER_FAILED;
use harness_scenario::platform::{self, Keys, Schema};
use harness_sim::World;
use mini_apiserver::cluster::Description;
use mini_apiserver::controllers::{self, LeaderLock, RateLimit};
use mini_apiserver::{Version, apiserver, current, scheduler};
use tokio::time::{Duration, sleep};

use crate::base::topology::{Topology, port};
use crate::base::unit::{SupervisedMachine, Unit, program, until_stopped};
use crate::base::wording::info_with_detail;

/// Settings of all masters.
#[derive(Clone)]
pub struct Config {
    /// The settings of the apiservers.
    pub apiserver: apiserver::Config,
    /// The kind of object that holds the lock of the leader elections.
    pub leader_lock: LeaderLock,
}

pub(crate) const APISERVER: &str = "kube-apiserver";

/// The masters of the cluster.
pub struct ControlPlane {
    /// The masters and their units.
    pub masters: Vec<SupervisedMachine>,
    /// The release with which the programs of each master start.
    versions: Vec<Arc<Lock<Version>>>,
    /// The keys with which the apiservers start.
    keys: Arc<Lock<Keys>>,
}

/// Runs an apiserver with the keys of `[control-plane]`.
async fn run_apiserver(
    env: Env,
    mut config: apiserver::Config,
    keys: platform::ControlPlane,
) -> Result<(), String> {
    config.max_in_flight = keys.max_reads as usize;
    config.max_mutating_in_flight = keys.max_writes as usize;
    config.request_cpu = keys.cpu_per_request.unwrap_or(config.request_cpu);
    if config.version < Version::V1_35 {
        return apiserver::run(env, config).await.map_err(|e| e.to_string());
    }
    let mut settings = current::apiserver::Settings::default();
    (settings.has_fairness, settings.has_start_hook) = (keys.has_fairness, keys.has_start_hook);
    settings.list_cost = current::apiserver::ListCost {
        cpu: keys.cpu_per_object,
        memory: keys.memory_per_object,
        memory_limit: keys.memory_limit,
    };
    // Requests wait while it fills its caches, and then arrive together.
    let listener = crate::base::http::listen(&env, config.port).await?;
    crate::base::retry::wait(keys.start_time).await;
    let served = mini_apiserver::cluster::apiserver::serve_and_compact(
        env, config, settings, listener, None,
    );
    served.await.map_err(|error| {
        info_with_detail!("the apiserver ends", error, kind = APISERVER_FAILED);
        error.to_string()
    })
}

impl ControlPlane {
    /// Starts all programs of the masters.
    pub(crate) fn start(
        world: World,
        topology: &Topology,
        config: &Config,
        limit: RateLimit,
        keys: Arc<Lock<Keys>>,
        root_certificate: &str,
    ) -> Self {
        let (mut masters, mut versions, version) =
            (Vec::new(), Vec::new(), config.apiserver.version);
        for master in &topology.masters {
            let installed = Arc::new(Lock::new(version));
            versions.push(installed.clone());
            let (api, release, keys) = (config.apiserver.clone(), installed.clone(), keys.clone());
            let apiserver = program(move |env, stop| {
                let api = apiserver::Config { version: *release.lock(), ..api.clone() };
                until_stopped(
                    stop,
                    run_apiserver(env, api, platform::ControlPlane::of(&keys.lock())),
                )
            });
            let (server, leader_lock) = (master.port(port::APISERVER), config.leader_lock);
            let mut housekeeping = Description::new(server).housekeeping();
            housekeeping.root_certificate = Some(root_certificate.to_owned());
            let release = installed.clone();
            let manager = program(move |env, stop| {
                let version = *release.lock();
                let identity = candidate(&env, version);
                let config = controllers::Config { server, leader_lock, identity, version };
                let running =
                    controllers::run_with_rate_limit(env, config, housekeeping.clone(), limit);
                until_stopped(stop, running.map_err(|error| error.to_string()))
            });
            let scheduler = program(move |env, stop| {
                let version = *installed.lock();
                let config =
                    scheduler::Config { server, leader_lock, identity: candidate(&env, version) };
                let running = scheduler::run_release(env, config, version);
                until_stopped(stop, running.map_err(|error| error.to_string()))
            });
            let units = [
                (APISERVER, apiserver),
                ("kube-controller-manager", manager),
                ("kube-scheduler", scheduler),
            ];
            let units = units.map(|(name, it)| Unit::started(world, &master.name, name, it)).into();
            masters.push(SupervisedMachine { host: master.clone(), units });
        }
        ControlPlane { masters, versions, keys }
    }

    /// Returns the control plane of masters whose programs have one release.
    pub(crate) fn of_masters(masters: Vec<SupervisedMachine>, keys: Arc<Lock<Keys>>) -> Self {
        let versions = masters.iter().map(|_| Arc::new(Lock::new(Version::V1_35))).collect();
        ControlPlane { masters, versions, keys }
    }

    /// Changes keys for the next start of each program. Returns the settings before and after.
    pub(crate) fn configure(
        &self,
        changes: &Keys,
    ) -> (platform::ControlPlane, platform::ControlPlane) {
        let mut keys = self.keys.lock();
        let old = Schema::of(&keys);
        keys.extend(changes.clone());
        (old, Schema::of(&keys))
    }

    /// Stops the programs of the master `n`, and starts them after a time, optionally with another release.
    pub(crate) async fn replace(
        &self,
        n: usize,
        to: Option<Version>,
        away: Duration,
    ) -> Result<(), String> {
        if let Some(to) = to {
            *self.versions[n].lock() = to;
        }
        let units = self.masters[n].units.iter();
        join_all(units.map(|unit| unit.restart_after(away, None))).await.into_iter().collect()
    }

    /// The apiserver of each master.
    pub(crate) fn apiservers(&self) -> Vec<Unit> {
        let units = self.masters.iter().flat_map(|master| &master.units);
        units.filter(|unit| unit.name() == APISERVER).cloned().collect()
    }

    /// Restarts the apiservers, with 5 s between two of them.
    ///
    /// # Errors
    /// As [`Unit::restart`].
    pub async fn restart_apiservers(&self) -> Result<(), String> {
        self.restart_apiservers_with(Duration::from_secs(5)).await
    }

    /// Restarts each apiserver and then pauses. This needs no working API.
    pub(crate) async fn restart_apiservers_with(&self, pause: Duration) -> Result<(), String> {
        for unit in self.apiservers() {
            unit.restart(None).await?;
            sleep(pause).await;
        }
        Ok(())
    }
}

/// Returns the name of a process in an election. In 1.35 each process has its own, so it has to wait for the lease of
/// the one before it.
fn candidate(env: &Env, version: Version) -> String {
    let own = env.identity();
    match own.incarnation {
        earlier @ 1.. if version >= Version::V1_35 => format!("{}_{}", own.machine, earlier + 1),
        _ => own.machine.clone(),
    }
}
