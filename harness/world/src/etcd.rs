//! The etcd cluster: its members as units, and operations on it.
//!
//! Binaries and restarts are handled on the machines, changes of the members through the API of
//! etcd.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use harness_env::{Env, Lock};
use harness_sim::{Process, World};
use mini_etcd::Profile;
use mini_etcd::client::{self, Client, Generation};
use mini_etcd::server::{self, InitialState};
use tokio::time::{sleep, timeout};

use super::retry::{OPERATOR_PATIENCE, RETRY_LIMIT, RetryLimit, given_up, retry};
use super::step_results::log_no_effect;
use super::topology::{Host, port};
use super::unit::{Program, Unit, stop_requested};
use harness_scenario::Action;

/// The pause between two members of a rolling operation. The strict reconfiguration check wants all
/// members connected for 5 s; operators also look at their dashboards.
const MEMBER_PAUSE: Duration = Duration::from_secs(10);
/// The pause between two health checks.
const POLL: Duration = Duration::from_secs(1);
/// How long an operator waits for the list of the members.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an operator waits for the answer to a change of the members. The client has no limit:
/// it waits until a member that it lists is up.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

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
    state: Lock<State>,
}

/// Members as indices of their hosts.
type KnownMembers = Arc<Lock<Vec<usize>>>;

struct State {
    profile: Profile,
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
    /// Starts a cluster of `members` on the first `hosts`.
    pub fn start(
        world: World,
        hosts: &[Host],
        members: usize,
        profile: Profile,
        config_override: ConfigOverride,
    ) -> Self {
        let all: Vec<usize> = (0..members).collect();
        let state = State {
            profile,
            is_mixed: false,
            members: BTreeMap::new(),
            next: members,
            uncertain: BTreeSet::new(),
            without_data: BTreeSet::new(),
        };
        let (hosts, listed, state) = (hosts.to_vec(), KnownMembers::default(), Lock::new(state));
        let etcd = Etcd { world, hosts, initial: members, config_override, listed, state };
        let known = KnownMembers::new(Lock::new(all.clone()));
        for n in all {
            etcd.add_unit(n, etcd.program(n, known.clone(), InitialState::New));
        }
        etcd
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn program(&self, n: usize, known: KnownMembers, initial_state: InitialState) -> Program {
        let host = &self.hosts[n];
        let (client, peer) = (host.port(port::ETCD_CLIENT), host.port(port::ETCD_PEER));
        let profile = self.state().profile;
        let mut config = server::Config::new(&host.name, client, peer, profile);
        config.initial_state = initial_state;
        (self.config_override)(&mut config);
        let peer = |host: &Host| (host.name.clone(), host.port(port::ETCD_PEER));
        let peers: Vec<_> = self.hosts.iter().map(peer).collect();
        Arc::new(move |env: Env, mut stop_signal| {
            let mut config = config.clone();
            let known = known.lock().clone();
            config.initial_cluster = known.into_iter().map(|n| peers[n].clone()).collect();
            Box::pin(async move {
                server::run(env, config, async move { stop_requested(&mut stop_signal).await })
                    .await
                    .map_err(|e| e.to_string())
            })
        })
    }

    fn add_unit(&self, n: usize, program: Program) {
        let unit = Unit::new(self.world, &self.hosts[n].name, "etcd", program);
        unit.start();
        self.state().members.insert(n, unit);
    }

    fn units(&self) -> BTreeMap<usize, Unit> {
        self.state().members.clone()
    }

    /// The number of members.
    pub fn size(&self) -> usize {
        self.state().members.len()
    }

    /// The hosts that have a member, as indices into [`Etcd::hosts`].
    pub fn members(&self) -> Vec<usize> {
        self.state().members.keys().copied().collect()
    }

    /// All machines for members.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// The running member on a host.
    pub fn process(&self, n: usize) -> Option<Process> {
        self.state().members.get(&n).and_then(Unit::process)
    }

    fn endpoint(&self, n: usize) -> SocketAddr {
        self.hosts[n].port(port::ETCD_CLIENT)
    }

    /// A client of all members, like `etcdctl`.
    pub fn client(&self, env: &Env) -> Client {
        let endpoints = self.members().into_iter().map(|n| self.endpoint(n)).collect();
        Client::new(env, "etcdctl", config(endpoints))
    }

    /// Waits until the member on a host answers linearizable reads, like `etcdctl endpoint health`.
    pub async fn await_healthy(&self, env: &Env, n: usize) {
        let endpoint = self.endpoint(n);
        loop {
            let client = Client::new(env, "etcdctl", config(vec![endpoint]));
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
        let profile = self.state().profile;
        self.upgrade(env, profile).await
    }

    /// The version of all members, if they are known to have the same.
    fn common_profile(&self) -> Option<Profile> {
        let state = self.state();
        (!state.is_mixed).then_some(state.profile)
    }

    async fn upgrade(&self, env: &Env, to: Profile) -> Result<(), String> {
        let is_mixed = self.common_profile() != Some(to);
        self.state().is_mixed = is_mixed;
        self.state().profile = to;
        for (n, unit) in self.units() {
            let known = KnownMembers::new(Lock::new(self.members()));
            self.restart(env, n, &unit, Some(self.program(n, known, InitialState::New))).await?;
        }
        let mut state = self.state();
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

    /// Cuts the power of a member's machine and replaces its disk. Returns false, and does nothing,
    /// if the other members might not be able to replace the member.
    pub fn lose_disk(&self, n: usize) -> bool {
        let initial_state =
            if n < self.initial { InitialState::New } else { InitialState::Existing };
        let members = self.members();
        {
            let mut state = self.state();
            // Uncertain hosts may belong to members that have not started or were removed.
            let (all, uncertain) = (members.len(), state.uncertain.len());
            let intact = all.saturating_sub(state.without_data.len() + 1 + uncertain);
            let is_safe = intact * 2 > all + uncertain;
            if !is_safe || !members.contains(&n) || !state.without_data.insert(n) {
                return false;
            }
        }
        let program = self.program(n, KnownMembers::new(Lock::new(members)), initial_state);
        if let Some(unit) = self.state().members.get(&n) {
            unit.replace(program);
        }
        self.world.power_off(&self.hosts[n].name);
        self.world.replace_disk(&self.hosts[n].name);
        true
    }

    /// Returns an error while a member has no data: another change could cost the quorum.
    fn check_disks(&self) -> Result<(), String> {
        match self.state().without_data.first() {
            Some(n) => Err(format!("member {} must be replaced first", n + 1)),
            None => Ok(()),
        }
    }

    /// Returns the next unused host. It skips zones in which all machines that were ever used are without
    /// power.
    fn unused_host(&self) -> Result<usize, String> {
        let next = self.state().next;
        let is_zone_powered = |n: &usize| {
            let zone = &self.hosts[*n].zone;
            let mut used = self.hosts[..next].iter().filter(|host| host.zone == *zone).peekable();
            used.peek().is_none() || used.any(|host| self.world.has_power(&host.name))
        };
        let found = (next..self.hosts.len()).find(is_zone_powered);
        found.ok_or_else(|| "no zone with power has an unused machine".to_owned())
    }

    /// Adds a member through the API, then starts it. Returns the index of its host.
    ///
    /// # Errors
    /// etcd has rejected the change until `limit`, no host is left, or a member has lost its disk.
    pub async fn add(&self, env: &Env, limit: RetryLimit) -> Result<usize, String> {
        self.check_disks()?;
        let n = self.unused_host()?;
        let host = &self.hosts[n];
        let url = server::config::url(host.port(port::ETCD_PEER));
        let client = self.client(env);
        self.state().next = n + 1;
        self.state().uncertain.insert(n);
        let add = || async {
            match change(client.member_add(vec![url.clone()])).await {
                // An earlier attempt has succeeded without an answer.
                Err(error) if error.contains("Peer URLs already exists") => listed(&client).await,
                answer => Ok(with_urls(answer?.members)),
            }
        };
        let members = retry(limit, add).await;
        let members =
            members.map_err(|error| format!("member {} was not added: {error}", n + 1))?;
        self.record_members(&members);
        self.start_announced(n);
        self.state().uncertain.remove(&n);
        Ok(n)
    }

    fn start_announced(&self, n: usize) {
        self.add_unit(n, self.program(n, self.listed.clone(), InitialState::Existing));
    }

    /// Stores what etcd lists. A member that has not joined yet reads it at its next start.
    fn record_members(&self, members: &[(u64, String)]) {
        let url = |n: &usize| server::config::url(self.hosts[*n].port(port::ETCD_PEER));
        let is_listed = |n: &usize| members.iter().any(|(_, at)| *at == url(n));
        let listed = (0..self.hosts.len()).filter(is_listed).collect();
        *self.listed.lock() = listed;
    }

    /// Removes the member on a host and stops it.
    ///
    /// # Errors
    /// etcd has rejected the change until `limit`, or another member has lost its disk.
    pub async fn remove(&self, env: &Env, n: usize, limit: RetryLimit) -> Result<(), String> {
        let url = server::config::url(self.hosts[n].port(port::ETCD_PEER));
        let client = self.client(env);
        let id = retry(limit, || listed(&client)).await?.into_iter().find(|(_, at)| *at == url);
        let (id, _) = id.ok_or("it is not a member of the cluster")?;
        // No member loses its disk between this check and the entry in `uncertain`.
        if !self.state().without_data.contains(&n) {
            self.check_disks()?;
        }
        self.state().uncertain.insert(n);
        let remove = || async {
            match change(client.member_remove(id)).await {
                // An earlier attempt has succeeded without an answer.
                Err(error) if error.contains("member not found") => Ok(()),
                answer => answer.map(drop),
            }
        };
        retry(limit, remove)
            .await
            .map_err(|error| format!("member {} was not removed: {error}", n + 1))?;
        self.stop_removed(n).await;
        self.state().uncertain.remove(&n);
        Ok(())
    }

    async fn stop_removed(&self, n: usize) {
        let unit = {
            let mut state = self.state();
            state.without_data.remove(&n);
            state.members.remove(&n)
        };
        if let Some(unit) = unit {
            unit.stop().await;
        }
    }

    /// Starts or stops members whose last change got no response, according to the list of etcd, and
    /// removes members that have lost their disk. The member that answers can be behind, so call it
    /// again once all members serve.
    ///
    /// # Errors
    /// No member returned the list, or etcd has rejected a removal.
    pub async fn reconcile_members(&self, env: &Env) -> Result<(), String> {
        self.reconcile_uncertain(env).await?;
        let without_data = self.state().without_data.clone();
        for n in without_data {
            self.remove(env, n, RetryLimit::Count(0)).await?;
        }
        Ok(())
    }

    async fn reconcile_uncertain(&self, env: &Env) -> Result<(), String> {
        let uncertain = self.state().uncertain.clone();
        if uncertain.is_empty() {
            return Ok(());
        }
        let listed = match listed(&self.client(env)).await {
            Ok(listed) => listed,
            Err(why) => {
                // The members may need a new one for a quorum. A host that etcd does not list cannot
                // join.
                let members = self.members();
                for n in uncertain.into_iter().filter(|n| !members.contains(n)) {
                    let with_new = members.iter().copied().chain([n]).collect();
                    let known = KnownMembers::new(Lock::new(with_new));
                    self.add_unit(n, self.program(n, known, InitialState::Existing));
                }
                return Err(why);
            }
        };
        self.record_members(&listed);
        for n in uncertain {
            let url = server::config::url(self.hosts[n].port(port::ETCD_PEER));
            let is_member = listed.iter().any(|(_, at)| *at == url);
            match (is_member, self.members().contains(&n)) {
                (true, false) => self.start_announced(n),
                (false, true) => self.stop_removed(n).await,
                _ => {}
            }
        }
        Ok(())
    }
}

/// Waits for the answer to a change of the members.
async fn change<T>(call: impl Future<Output = Result<T, client::Error>>) -> Result<T, String> {
    let silent = |_| format!("no member answered within {} s", CHANGE_TIMEOUT.as_secs());
    timeout(CHANGE_TIMEOUT, call).await.map_err(silent)?.map_err(|error| error.to_string())
}

/// The id and peer URL of each member.
async fn listed(client: &Client) -> Result<Vec<(u64, String)>, String> {
    let list = timeout(LIST_TIMEOUT, client.member_list()).await;
    let list = list
        .map_err(|_| "no member answered the request for the member list")?
        .map_err(|e| e.to_string())?;
    Ok(with_urls(list.members))
}

fn with_urls(members: Vec<pb::Member>) -> Vec<(u64, String)> {
    let one = |member: pb::Member| member.peer_ur_ls.first().map(|url| (member.id, url.clone()));
    members.into_iter().filter_map(one).collect()
}

/// `etcdctl` has the client release without the quota defect, whatever the scenario sets.
fn config(endpoints: Vec<SocketAddr>) -> client::Config {
    client::Config { endpoints, generation: Generation::Grpc105 }
}
