//! Adds, removes and replaces members through the API of etcd.

use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use harness_env::{Env, Lock};
use mini_etcd::client::{self, Client};
use mini_etcd::server::{self, InitialState};
use tokio::time::timeout;

use super::{Etcd, KnownMembers};
use crate::base::retry::{RetryLimit, retry};
use crate::base::topology::port;

/// How long an engineer waits for the list of the members.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an engineer waits for the answer to a change of the members. The client has no limit:
/// it waits until a member that it lists is up.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

impl Etcd {
    /// Cuts the power of a member's machine and replaces its disk. Returns false, and does nothing,
    /// if the other members might not be able to replace the member.
    pub fn lose_disk(&self, n: usize) -> bool {
        let initial_state =
            if n < self.initial { InitialState::New } else { InitialState::Existing };
        let members = self.members();
        {
            let mut state = self.state.lock();
            // Uncertain hosts may belong to members that have not started or were removed.
            let (all, uncertain) = (members.len(), state.uncertain.len());
            let intact = all.saturating_sub(state.without_data.len() + 1 + uncertain);
            let is_safe = intact * 2 > all + uncertain;
            if !is_safe || !members.contains(&n) || !state.without_data.insert(n) {
                return false;
            }
        }
        let program = self.program(n, KnownMembers::new(Lock::new(members)), initial_state);
        if let Some(unit) = self.state.lock().members.get(&n) {
            unit.replace(program);
        }
        self.world.power_off(&self.hosts[n].name);
        self.world.replace_disk(&self.hosts[n].name);
        self.programs.as_ref().inspect(|programs| programs.replace_disk(&self.hosts[n].name));
        true
    }

    /// Returns an error while a member has no data: another change could cost the quorum.
    fn check_disks(&self) -> Result<(), String> {
        match self.state.lock().without_data.first() {
            Some(n) => Err(format!("member {} must be replaced first", n + 1)),
            None => Ok(()),
        }
    }

    /// Returns the next unused host. It skips zones in which all machines that were ever used are without
    /// power.
    pub(super) fn unused_host(&self) -> Result<usize, String> {
        let next = self.state.lock().next;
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
        let (url, client) = (self.peer_url(n), self.client(env));
        self.state.lock().next = n + 1;
        self.state.lock().uncertain.insert(n);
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
        self.state.lock().uncertain.remove(&n);
        Ok(n)
    }

    fn peer_url(&self, n: usize) -> String {
        server::config::url(self.hosts[n].port(port::ETCD_PEER))
    }

    fn start_announced(&self, n: usize) {
        self.add_unit(n, self.program(n, self.listed.clone(), InitialState::Existing));
    }

    /// Stores what etcd lists. A member that has not joined yet reads it at its next start.
    fn record_members(&self, members: &[(u64, String)]) {
        let is_listed = |n: &usize| members.iter().any(|(_, at)| *at == self.peer_url(*n));
        let listed = (0..self.hosts.len()).filter(is_listed).collect();
        *self.listed.lock() = listed;
    }

    /// Removes the member on a host and stops it.
    ///
    /// # Errors
    /// etcd has rejected the change until `limit`, or another member has lost its disk.
    pub async fn remove(&self, env: &Env, n: usize, limit: RetryLimit) -> Result<(), String> {
        let (url, client) = (self.peer_url(n), self.client(env));
        let id = retry(limit, || listed(&client)).await?.into_iter().find(|(_, at)| *at == url);
        let (id, _) = id.ok_or("it is not a member of the cluster")?;
        // No member loses its disk between this check and the entry in `uncertain`.
        if !self.state.lock().without_data.contains(&n) {
            self.check_disks()?;
        }
        self.state.lock().uncertain.insert(n);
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
        self.state.lock().uncertain.remove(&n);
        Ok(())
    }

    async fn stop_removed(&self, n: usize) {
        let unit = {
            let mut state = self.state.lock();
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
        let without_data = self.state.lock().without_data.clone();
        for n in without_data {
            self.remove(env, n, RetryLimit::Count(0)).await?;
        }
        Ok(())
    }

    async fn reconcile_uncertain(&self, env: &Env) -> Result<(), String> {
        let uncertain = self.state.lock().uncertain.clone();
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
            let is_member = listed.iter().any(|(_, at)| *at == self.peer_url(n));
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
