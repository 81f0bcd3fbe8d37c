//! The steps that the staff take with `etcdctl`, in a scenario without Kubernetes.

pub mod chaos;
pub mod final_checks;

use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use bytes::Bytes;
use futures_util::future::join_all;
use harness_env::Env;
use harness_sim::World;
use mini_etcd::client::{Client, Error};
use tokio::time::{Instant, timeout};

use crate::base::retry::{RETRY_LIMIT, RetryLimit};
use crate::base::standalone::Machines;
use crate::base::topology::port;
use crate::base::wording::{info_with_detail, join_names, log_no_effect};
use crate::clients::client_history::ClientHistory;
use crate::cluster::etcd::{Etcd, client_of};
use crate::steps::faults::FaultInjector;
use crate::steps::runner;
use harness_scenario::outcome::Evidence;
use harness_scenario::{Action, EtcdctlAction, FaultAction, RolloutMode, Step, Symptom, Target};

/// The timeout of `etcdctl`: longer than etcd needs to report a failed write (7 s). The client
/// itself repeats a read that times out.
const ETCDCTL_TIMEOUT: Duration = Duration::from_secs(10);

/// The state that the staff share.
#[derive(Clone)]
pub struct StaffContext {
    /// The simulated world.
    pub world: World,
    /// All machines and addresses.
    pub machines: Arc<Machines>,
    /// The etcd cluster.
    pub etcd: Arc<Etcd>,
    /// Injects the faults of the scenario.
    pub faults: FaultInjector,
    /// The history of the clients.
    pub history: ClientHistory,
    /// Held by an engineer that removes unresponsive members.
    pub changing: Arc<tokio::sync::Mutex<()>>,
    /// Each running action other than a fault has a read lock, so that the final checks can wait for them.
    pub acting: Arc<tokio::sync::RwLock<()>>,
}

/// A member of the staff.
pub struct EtcdStaff {
    /// The engineer's process.
    pub env: Env,
    /// The state that the staff share.
    pub context: StaffContext,
}

impl runner::Staff for EtcdStaff {
    fn faults(&self) -> Option<&FaultInjector> {
        Some(&self.context.faults)
    }

    async fn observe(&self, symptom: Symptom) -> Vec<Evidence> {
        match symptom {
            Symptom::MembersSilent => {
                let unresponsive = self.context.unresponsive_members(&self.env).await;
                let evidence = |machine: &String| {
                    Evidence::new(format!("{machine} does not answer"), &[machine])
                };
                unresponsive.iter().map(evidence).collect()
            }
            // The other symptoms exist only with Kubernetes.
            _ => Vec::new(),
        }
    }

    async fn execute(&self, step: &Step, _: RolloutMode, because: &str) -> Result<(), String> {
        let is_fault = matches!(step.action, Action::Fault(_));
        let _acting = if is_fault { None } else { Some(self.context.acting.read().await) };
        self.context.act(&self.env, step, because).await
    }
}

impl StaffContext {
    async fn act(&self, env: &Env, step: &Step, because: &str) -> Result<(), String> {
        match &step.action {
            Action::Fault(FaultAction::Chaos(within)) => {
                chaos::run(env, self, *within).await;
                Ok(())
            }
            Action::Fault(fault) => self.faults.inject(fault, because).await,
            Action::Etcdctl(command) => match self.faults.with_holders(&step.action).await {
                Some(faults) => {
                    StaffContext { faults, ..self.clone() }.run_etcdctl(env, command, because).await
                }
                None => Ok(()),
            },
            other => self.etcd.execute(env, other, None, because).await,
        }
    }

    async fn run_etcdctl(
        &self,
        env: &Env,
        command: &EtcdctlAction,
        because: &str,
    ) -> Result<(), String> {
        let on = |target: &Target| self.faults.machines(target);
        let kind = format!("step.{}", command.name());
        let log = |text: String| tracing::info!(kind, because, "{text}");
        let log_probe = |summary: String, result: Result<&str, String>| {
            let detail = result.as_deref().unwrap_or_else(String::as_str);
            info_with_detail!(summary, detail, kind, because, meta.failed = result.is_err());
        };
        let keyword = Action::Etcdctl(command.clone()).keyword();
        match command {
            EtcdctlAction::Replace(target)
            | EtcdctlAction::Put(target)
            | EtcdctlAction::Get(target, _)
                if on(target).is_empty() =>
            {
                log_no_effect(keyword, "its target selects no machine");
            }
            EtcdctlAction::Replace(target) => {
                let machines = on(target);
                log(format!("replaces the member on {}", join_names(&machines)));
                for machine in &machines {
                    let index = self.member_on(machine)?;
                    self.etcd.remove(env, index, RETRY_LIMIT).await?;
                    self.add_replacement(env, machine).await?;
                }
            }
            EtcdctlAction::RemoveUnresponsive(replace) => {
                // One engineer at a time, and each checks again: the members may have changed.
                let _alone = self.changing.lock().await;
                let unresponsive = self.unresponsive_members(env).await;
                if unresponsive.is_empty() {
                    log_no_effect(keyword, "all members answer");
                    return Ok(());
                }
                let verb = if *replace { "replaces" } else { "removes" };
                let summary = format!("{verb} the members that do not answer");
                info_with_detail!(summary, join_names(&unresponsive), kind, because);
                for machine in &unresponsive {
                    let index = self.member_on(machine)?;
                    self.etcd.remove(env, index, RetryLimit::Count(0)).await?;
                }
                // Remove all unresponsive members first: etcd rejects new members until then.
                for machine in unresponsive.iter().filter(|_| *replace) {
                    self.add_replacement(env, machine).await?;
                }
            }
            EtcdctlAction::Put(target) => {
                for machine in on(target) {
                    let result = self.put(env, &machine).await;
                    log_probe(format!("sends a put to {machine}"), result);
                }
            }
            EtcdctlAction::Get(target, serializable) => {
                for machine in on(target) {
                    let result = self.get(env, &machine, *serializable).await;
                    let kind = if *serializable { "serializable" } else { "linearizable" };
                    log_probe(format!("sends a {kind} read to {machine}"), result);
                }
            }
            EtcdctlAction::Audit => {
                let result =
                    final_checks::audit(env, &self.machines, &self.history, ETCDCTL_TIMEOUT).await;
                let summary = "compares the store with the acknowledged writes";
                info_with_detail!(summary, result, kind, because);
            }
        }
        Ok(())
    }

    fn member_on(&self, machine: &str) -> Result<usize, String> {
        self.faults.host_index(machine).ok_or_else(|| format!("{machine} has no member"))
    }

    /// Adds a member on an unused machine in place of the member on `machine`.
    async fn add_replacement(&self, env: &Env, machine: &str) -> Result<(), String> {
        let new = self.etcd.add(env, RETRY_LIMIT).await?;
        self.etcd.await_serving(env, new).await?;
        let new = &self.etcd.hosts()[new].name;
        tracing::info!(kind = "step.replaced", "{new} replaces {machine}");
        Ok(())
    }

    /// The machines whose member does not answer `etcdctl endpoint status`, which needs no quorum.
    async fn unresponsive_members(&self, env: &Env) -> Vec<String> {
        let checks = self.etcd.members().into_iter().map(|n| async move {
            let host = &self.etcd.hosts()[n];
            let client = self.etcdctl(env, &host.name);
            let status = client.status(host.port(port::ETCD_CLIENT));
            let answered = matches!(timeout(PROBE_TIMEOUT, status).await, Ok(Ok(_)));
            (!answered).then(|| host.name.clone())
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    fn etcdctl(&self, env: &Env, machine: &str) -> Client {
        client_of(env, "etcdctl", self.machines.etcd.iter().filter(|host| host.name == machine))
    }

    async fn put(&self, env: &Env, machine: &str) -> Result<&'static str, String> {
        let key = Bytes::from_static(b"by-hand");
        let put = pb::PutRequest { key, value: Bytes::from("x"), ..Default::default() };
        describe_call(self.etcdctl(env, machine).put(put), |_| "done").await
    }

    async fn get(
        &self,
        env: &Env,
        machine: &str,
        serializable: bool,
    ) -> Result<&'static str, String> {
        let all = pb::RangeRequest { count_only: true, ..final_checks::everything(serializable) };
        let text =
            |it: pb::RangeResponse| if it.count > 0 { "answered" } else { "answered without keys" };
        describe_call(self.etcdctl(env, machine).range(all), text).await
    }
}

/// Waits for a call of `etcdctl`, and returns the `text` for its answer, or else its failure.
async fn describe_call<T>(
    call: impl Future<Output = Result<T, Error>>,
    text: fn(T) -> &'static str,
) -> Result<&'static str, String> {
    let began = Instant::now();
    match timeout(ETCDCTL_TIMEOUT, call).await {
        Ok(Ok(answer)) => Ok(text(answer)),
        Ok(Err(error)) => Err(format!("{error} after {:.0} s", began.elapsed().as_secs_f64())),
        Err(_) => Err(format!("no answer for {:.0} s", began.elapsed().as_secs_f64())),
    }
}

/// The timeout of a status request.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
