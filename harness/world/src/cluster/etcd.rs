//! The etcd cluster: its members as units, and operations on it.
//!
//! Binaries and restarts are handled on the machines, changes of the members through the API of
//! etcd.

mod membership;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use futures_util::TryFutureExt;
use harness_env::{Env, Lock};
use harness_sim::{Process, World};
use mini_etcd::Profile;
use mini_etcd::client::{self, Client, Generation};
use mini_etcd::server::{self, Costs, InitialState};
use tokio::time::{sleep, timeout};

use crate::base::retry::{OPERATOR_PATIENCE, RETRY_LIMIT, given_up, retry};
use crate::base::topology::{Host, port};
use crate::base::unit::{Program, Unit, program, stop_requested};
use crate::base::wording::log_no_effect;
use crate::programs::Programs;
use harness_scenario::Action;
use harness_scenario::platform::ControlPlane;

/// The pause between two members of a rolling operation. The strict reconfiguration check wants all
/// members connected for 5 s; the staff also look at their dashboards.
const MEMBER_PAUSE: Duration = Duration::from_secs(10);
/// The pause between two health checks.
const POLL: Duration = Duration::from_secs(1);

/// Changes the default settings of a member.
pub type ConfigOverride = Arc<dyn Fn(&mut server::Config) + Send + Sync>;

/// The etcd cluster.
pub struct Etcd {
    world: World,
    /// The machines for members, in the order in which they are used. None is used twice.
    hosts: Vec<Host>,
    /// The number of members that started the cluster.
    initial: usize,
    config_override: ConfigOverride,
    /// The members as etcd listed them last. A new member reads them when it starts.
    listed: KnownMembers,
    /// The programs of the run, if the members are real.
    programs: Option<Programs>,
    state: Lock<State>,
}

/// Members as indices of their hosts.
type KnownMembers = Arc<Lock<Vec<usize>>>;

struct State {
    profile: Profile,
    /// The program of members that are real.
    path: Option<PathBuf>,
    /// Whether a change of the version has not reached all members.
    is_mixed: bool,
    /// By index of the host.
    members: BTreeMap<usize, Unit>,
    /// The first host that was never used.
    next: usize,
    /// Hosts whose last change got no response: it may have happened or not.
    uncertain: BTreeSet<usize>,
    /// Hosts of members that have lost their disk and must be replaced.
    without_data: BTreeSet<usize>,
}

impl Etcd {
    /// Starts a cluster of `members` on the first `hosts`. With `programs`, they are real.
    pub(crate) fn start(
        world: World,
        hosts: &[Host],
        members: usize,
        profile: Profile,
        config_override: ConfigOverride,
        programs: Option<Programs>,
    ) -> Self {
        let all: Vec<usize> = (0..members).collect();
        let state = State {
            profile,
            path: programs.as_ref().and_then(|programs| programs.etcd(None).map(Path::to_owned)),
            is_mixed: false,
            members: BTreeMap::new(),
            next: members,
            uncertain: BTreeSet::new(),
            without_data: BTreeSet::new(),
        };
        let (hosts, listed, state) = (hosts.to_vec(), KnownMembers::default(), Lock::new(state));
        let etcd =
            Etcd { world, hosts, initial: members, config_override, listed, programs, state };
        let known = KnownMembers::new(Lock::new(all.clone()));
        for n in all {
            etcd.add_unit(n, etcd.program(n, known.clone(), InitialState::New));
        }
        etcd
    }

    fn program(&self, n: usize, known: KnownMembers, initial_state: InitialState) -> Program {
        let host = &self.hosts[n];
        let (client, peer) = (host.port(port::ETCD_CLIENT), host.port(port::ETCD_PEER));
        let profile = self.state.lock().profile;
        let mut config = server::Config::new(&host.name, client, peer, profile);
        config.initial_state = initial_state;
        (self.config_override)(&mut config);
        let peer = |host: &Host| (host.name.clone(), host.port(port::ETCD_PEER));
        let peers: Vec<_> = self.hosts.iter().map(peer).collect();
        let config = move || {
            let initial_cluster = known.lock().iter().map(|n| peers[*n].clone()).collect();
            server::Config { initial_cluster, ..config.clone() }
        };
        if let Some((programs, path)) = self.programs.as_ref().zip(self.state.lock().path.clone()) {
            return programs.member(&path, &host.name, config);
        }
        program(move |env, mut stop_signal| {
            let stop = async move { stop_requested(&mut stop_signal).await };
            server::run(env, config(), stop).map_err(|e| e.to_string())
        })
    }

    fn add_unit(&self, n: usize, program: Program) {
        let unit = Unit::started(self.world, &self.hosts[n].name, "etcd", program);
        self.state.lock().members.insert(n, unit);
    }

    fn units(&self) -> BTreeMap<usize, Unit> {
        self.state.lock().members.clone()
    }

    /// The number of members.
    pub fn size(&self) -> usize {
        self.state.lock().members.len()
    }

    /// The hosts that have a member, as indices into [`Etcd::hosts`].
    pub fn members(&self) -> Vec<usize> {
        self.state.lock().members.keys().copied().collect()
    }

    /// All machines for members.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// The running member on a host.
    pub fn process(&self, n: usize) -> Option<Process> {
        self.state.lock().members.get(&n).and_then(Unit::process)
    }

    /// A client of all members, like `etcdctl`.
    pub fn client(&self, env: &Env) -> Client {
        client_of(env, "etcdctl", self.members().into_iter().map(|n| &self.hosts[n]))
    }

    /// Waits until the member on a host answers linearizable reads, like `etcdctl endpoint health`.
    pub async fn await_healthy(&self, env: &Env, n: usize) {
        loop {
            let client = client_of(env, "etcdctl", [&self.hosts[n]]);
            let request = pb::RangeRequest { key: "health".into(), ..Default::default() };
            if let Ok(Ok(_)) = timeout(Duration::from_secs(5), client.range(request)).await {
                return;
            }
            sleep(POLL).await;
        }
    }

    /// Executes an action on etcd that both systems have. A rolling restart includes the first
    /// `listed` members, or all members.
    ///
    /// # Errors
    /// A machine, a member or a change of the members has failed for [`OPERATOR_PATIENCE`].
    pub async fn execute(
        &self,
        env: &Env,
        action: &Action,
        listed: Option<usize>,
        because: &str,
    ) -> Result<(), String> {
        match action {
            Action::EtcdUpgrade { version } if self.state.lock().path.is_some() => {
                let next = self.programs.as_ref().and_then(|it| it.etcd(Some(version)));
                let text = match next {
                    Some(path) => format!(
                        "changes the etcd members to {}",
                        self.state.lock().path.insert(path.to_owned()).display()
                    ),
                    None => format!(
                        "restarts the etcd members with the same program: there is no --program etcd-{version}"
                    ),
                };
                tracing::info!(kind = "step.etcd-upgrade", because, "{text}");
                self.reconfigure(env).await?;
                tracing::info!(kind = "etcd.upgraded", "all etcd members have restarted");
            }
            Action::EtcdUpgrade { version } => {
                let profile = version.parse().map_err(|_| "unknown etcd version".to_owned())?;
                let text = match self.common_profile().map(|from| from.cmp(&profile)) {
                    Some(Ordering::Less) => "upgrades etcd to",
                    Some(Ordering::Greater) => "downgrades etcd to",
                    Some(Ordering::Equal) => "restarts the etcd members with the same version,",
                    None => "restarts the etcd members with version",
                };
                tracing::info!(kind = "step.etcd-upgrade", because, "{text} {version}");
                self.upgrade(env, profile).await?;
                tracing::info!(kind = "etcd.upgraded", "all etcd members run {version}");
            }
            Action::EtcdGrow { members } if *members as usize <= self.size() => {
                let why = format!("etcd has {} members already", self.size());
                log_no_effect(action.keyword(), &why);
            }
            Action::EtcdGrow { members } => {
                let from = self.size();
                tracing::info!(
                    kind = "step.etcd-grow",
                    because,
                    "grows etcd from {from} members to {members}"
                );
                self.grow(env, *members as usize).await?;
                tracing::info!(kind = "etcd.grown", "etcd has {} members", self.size());
            }
            Action::EtcdRollingRestart => {
                let count = listed.unwrap_or(usize::MAX).min(self.size());
                let which = if listed.is_some() { " that the apiservers list," } else { "" };
                tracing::info!(
                    kind = "step.etcd-rolling-restart",
                    because,
                    "restarts the {count} etcd members{which} one by one"
                );
                for (n, unit) in self.units().into_iter().take(count) {
                    self.restart(env, n, &unit, None).await?;
                }
            }
            other => return Err(format!("etcd has no action {}", other.name())),
        }
        Ok(())
    }

    /// Restarts the members one by one, with the present settings.
    pub(crate) async fn reconfigure(&self, env: &Env) -> Result<(), String> {
        let profile = self.state.lock().profile;
        self.upgrade(env, profile).await
    }

    /// The version of all members, if they are known to have the same.
    fn common_profile(&self) -> Option<Profile> {
        let state = self.state.lock();
        (!state.is_mixed).then_some(state.profile)
    }

    async fn upgrade(&self, env: &Env, to: Profile) -> Result<(), String> {
        let is_mixed = self.common_profile() != Some(to);
        self.state.lock().is_mixed = is_mixed;
        self.state.lock().profile = to;
        for (n, unit) in self.units() {
            let known = KnownMembers::new(Lock::new(self.members()));
            self.restart(env, n, &unit, Some(self.program(n, known, InitialState::New))).await?;
        }
        let mut state = self.state.lock();
        state.is_mixed = state.profile != to;
        Ok(())
    }

    /// Restarts the member on a host, unless another step has removed it meanwhile.
    async fn restart(
        &self,
        env: &Env,
        n: usize,
        unit: &Unit,
        upgrade: Option<Program>,
    ) -> Result<(), String> {
        if !self.members().contains(&n) {
            return Ok(());
        }
        unit.restart(upgrade).await?;
        self.await_member(env, n).await
    }

    async fn grow(&self, env: &Env, to: usize) -> Result<(), String> {
        while self.size() < to {
            retry(RETRY_LIMIT, || async { self.unused_host() }).await?;
            let n = self.add(env, RETRY_LIMIT).await?;
            self.await_member(env, n).await?;
        }
        Ok(())
    }

    /// Waits until a member serves.
    ///
    /// # Errors
    /// It does not serve within [`OPERATOR_PATIENCE`].
    pub async fn await_serving(&self, env: &Env, n: usize) -> Result<(), String> {
        let late =
            |_| given_up(OPERATOR_PATIENCE, format!("{} does not serve", self.hosts[n].name));
        timeout(OPERATOR_PATIENCE, self.await_healthy(env, n)).await.map_err(late)
    }

    /// Waits until a rolling operation can continue after a member.
    async fn await_member(&self, env: &Env, n: usize) -> Result<(), String> {
        self.await_serving(env, n).await?;
        sleep(MEMBER_PAUSE).await;
        Ok(())
    }
}

/// Returns what requests cost a member with these keys.
pub(crate) fn costs(keys: &ControlPlane) -> Costs {
    Costs {
        cpu_per_write: keys.etcd_cpu_per_write,
        disk_per_write: keys.etcd_disk_per_write,
        cpu_per_key: keys.etcd_cpu_per_object,
    }
}

/// Returns a client of the staff. It has the release without the quota defect, whatever the scenario sets.
pub(crate) fn client_of<'h>(
    env: &Env,
    name: &str,
    hosts: impl IntoIterator<Item = &'h Host>,
) -> Client {
    let endpoints = hosts.into_iter().map(|host| host.port(port::ETCD_CLIENT)).collect();
    Client::new(env, name, client::Config { endpoints, generation: Generation::Grpc105 })
}
