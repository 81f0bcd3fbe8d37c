//! The masters, each with an apiserver, a controller-manager and a scheduler.
//!
//! Controller-manager and scheduler use the apiserver on their own machine
//! (`--master=http://127.0.0.1:8080`, the setting of the installers of 2017), other clients use the
//! load balancer. So the writes of the leading controller-manager pass the etcd clients of one
//! apiserver.

use std::sync::Arc;

use harness_env::Env;
use harness_sim::World;
use mini_apiserver::apiserver;
use mini_apiserver::cluster::Description;
use mini_apiserver::controllers::{self, LeaderLock};
use mini_apiserver::scheduler;
use tokio::time::{Duration, sleep};

use super::topology::{Topology, port};
use super::unit::{Program, StopSignal, SupervisedMachine, Unit, stop_requested};

/// Settings of all masters.
#[derive(Clone)]
pub struct Config {
    /// The settings of the apiservers.
    pub apiserver: apiserver::Config,
    /// The kind of object that holds the lock of the leader elections.
    pub leader_lock: LeaderLock,
}

const APISERVER: &str = "kube-apiserver";

/// The masters of the cluster.
pub struct ControlPlane {
    /// The masters and their units.
    pub masters: Vec<SupervisedMachine>,
}

/// A program that is dropped when it has to stop.
fn until_stopped<F>(program: impl Fn(Env) -> F + Send + Sync + 'static) -> Program
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    Arc::new(move |env: Env, mut stop_signal: StopSignal| {
        let running = program(env);
        Box::pin(async move {
            tokio::select! {
                biased;
                result = running => result,
                () = stop_requested(&mut stop_signal) => Ok(()),
            }
        })
    })
}

impl ControlPlane {
    /// Starts all programs of the masters.
    pub fn start(world: World, topology: &Topology, config: &Config) -> Self {
        let (mut masters, version) = (Vec::new(), config.apiserver.version);
        for master in &topology.masters {
            let unit = |name: &str, program: Program| {
                let unit = Unit::new(world, &master.name, name, program);
                unit.start();
                unit
            };
            let api = config.apiserver.clone();
            let apiserver = unit(
                APISERVER,
                until_stopped(move |env| {
                    let api = api.clone();
                    async move { apiserver::run(env, api).await.map_err(|e| e.to_string()) }
                }),
            );
            let local = master.port(port::APISERVER);
            let manager = controllers::Config {
                server: local,
                leader_lock: config.leader_lock,
                identity: master.name.clone(),
                version,
            };
            let housekeeping = Description::new(local).housekeeping();
            let manager = unit(
                "kube-controller-manager",
                until_stopped(move |env| {
                    let running = controllers::run_with(env, manager.clone(), housekeeping.clone());
                    async move { running.await.map_err(|e| e.to_string()) }
                }),
            );
            let scheduling = scheduler::Config {
                server: local,
                leader_lock: config.leader_lock,
                identity: master.name.clone(),
            };
            let scheduling = unit(
                "kube-scheduler",
                until_stopped(move |env| {
                    let scheduling = scheduling.clone();
                    async move {
                        scheduler::run_release(env, scheduling, version)
                            .await
                            .map_err(|e| e.to_string())
                    }
                }),
            );
            let units = vec![apiserver, manager, scheduling];
            masters.push(SupervisedMachine { host: master.clone(), units });
        }
        ControlPlane { masters }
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
        for unit in self.apiservers() {
            unit.restart(None).await?;
            sleep(Duration::from_secs(5)).await;
        }
        Ok(())
    }
}
