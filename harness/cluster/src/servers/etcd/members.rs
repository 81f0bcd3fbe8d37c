//! Configures and starts etcd members.

use std::cmp::Reverse;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use harness_env::Env;
use harness_env::host::BoxFuture;
use harness_sim::{MachineSpec, Process, World};
use mini_etcd::client::{self, Client, Generation};
use mini_etcd::server::InitialState;
use mini_etcd::{Profile, server};
use tokio::time::timeout;

use crate::model::error::parse_version;

pub(super) const CLIENT_PORT: u16 = 2379;
pub(super) const PEER_PORT: u16 = 2380;
/// The first timeout of a status request. It is short because dead members use all of it.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_millis(100);

/// The configuration of an etcd cluster. Its members run on the hosts `etcd-1`, `etcd-2`, and so on.
#[derive(Clone, Debug)]
#[must_use]
pub struct Etcd {
    /// The highest member number so far.
    members: usize,
    removed: Vec<String>,
    initial_state: InitialState,
    zones: usize,
    profile: Profile,
    pub(crate) generation: Generation,
    pub(super) election_timeout: Duration,
    /// `None` for the default of the release.
    pre_vote: Option<bool>,
    /// The number of restored backups. Each has a new data directory.
    pub(super) restores: usize,
}

impl Etcd {
    /// Creates a cluster of etcd 3.4 in zone `a`.
    ///
    /// # Panics
    /// If `members` is 0.
    #[track_caller]
    pub fn members(members: usize) -> Self {
        assert!(members > 0, "etcd needs at least one member");
        Etcd {
            members,
            removed: Vec::new(),
            initial_state: InitialState::New,
            zones: 1,
            profile: Profile::V3_4,
            generation: Generation::Grpc127,
            election_timeout: Duration::from_secs(1),
            pre_vote: None,
            restores: 0,
        }
    }

    /// Spreads the members over the zones `a`, `b`, and so on, in turn. With three zones, `etcd-1`
    /// and `etcd-4` are in zone `a`.
    ///
    /// # Panics
    /// If there are no zones, more than 26, or more zones than members.
    #[track_caller]
    pub fn zones(self, zones: usize) -> Self {
        let most = self.members.min(26);
        assert!((1..=most).contains(&zones), "expected 1 to {most} zones, not {zones}");
        Etcd { zones, ..self }
    }

    /// Sets the server release: `"3.1.8"`, `"3.2.9"` or `"3.4"`.
    ///
    /// # Panics
    /// If the release is not one of these.
    #[track_caller]
    pub fn version(self, version: &str) -> Self {
        Etcd { profile: parse_version(version), ..self }
    }

    /// Sets the Go client that [`client`](super::client()) and the apiserver use: `"grpc-1.0.0"`,
    /// `"grpc-1.0.4"`, `"grpc-1.0.5"`, `"grpc-1.7.5"` or, by default, `"grpc-1.27"`.
    ///
    /// # Panics
    /// If the release is not one of these.
    #[track_caller]
    pub fn client(self, generation: &str) -> Self {
        Etcd { generation: parse_version(generation), ..self }
    }

    /// Sets `--election-timeout`. The default is 1 s, and the heartbeat interval is always 100 ms.
    ///
    /// # Panics
    /// Unless it is between 500 ms and 50 s, because etcd would not start.
    #[track_caller]
    pub fn election_timeout(self, election_timeout: Duration) -> Self {
        assert!(
            (500..=50_000).contains(&election_timeout.as_millis()),
            "the election timeout must be between 500ms and 50s, not {election_timeout:?}"
        );
        Etcd { election_timeout, ..self }
    }

    /// Sets `--pre-vote`, with which a member that was cut off does not depose the leader when it returns. By default,
    /// it is on for 3.4, and off for the older releases, which did not have it.
    pub fn pre_vote(self, pre_vote: bool) -> Self {
        Etcd { pre_vote: Some(pre_vote), ..self }
    }

    /// Returns the cluster with one more member, which joins the running ones.
    pub(super) fn grown(self) -> Self {
        Etcd { members: self.members + 1, initial_state: InitialState::Existing, ..self }
    }

    pub(super) fn without(mut self, host: &str) -> Self {
        self.removed.push(host.to_owned());
        self
    }

    /// Returns each member's host and zone.
    #[doc(hidden)]
    pub fn hosts(&self) -> Vec<(String, String)> {
        let zones = ('a'..='z').take(self.zones).cycle();
        (1..=self.members)
            .zip(zones)
            .map(|(number, zone)| (format!("etcd-{number}"), zone.into()))
            .filter(|(host, _)| !self.removed.contains(host))
            .collect()
    }

    /// Returns the machines that a run has to declare.
    #[doc(hidden)]
    pub fn machines(&self) -> Vec<MachineSpec> {
        self.hosts().into_iter().map(|(host, zone)| MachineSpec::new(host).zone(zone)).collect()
    }

    /// Returns each member's client address.
    #[doc(hidden)]
    pub fn endpoints(&self, world: World) -> Vec<SocketAddr> {
        self.hosts().iter().map(|(host, _)| (world.ip(host), CLIENT_PORT).into()).collect()
    }

    /// Starts or restarts a member.
    #[doc(hidden)]
    pub fn start_member(&self, world: World, index: usize) -> Process {
        let members = self.addresses(world);
        world.start(&members[index].1, "etcd", self.program(&members, index))
    }

    pub(super) fn addresses(&self, world: World) -> Vec<(IpAddr, String)> {
        self.hosts().into_iter().map(|(host, _)| (world.ip(&host), host)).collect()
    }

    /// Returns the same members as a new cluster, in new data directories.
    pub(super) fn restored(self) -> Self {
        Etcd { restores: self.restores + 1, initial_state: InitialState::New, ..self }
    }

    /// Returns the index of the leader, if it responds.
    #[doc(hidden)]
    pub async fn leader(&self, env: &Env, world: World) -> Option<usize> {
        let first = self.responsive(env, world, STATUS_TIMEOUT).await.into_iter().next();
        first.filter(|member| member.is_leader).map(|member| member.index)
    }

    pub(crate) fn program(
        &self,
        members: &[(IpAddr, String)],
        index: usize,
    ) -> impl Fn(Env) -> BoxFuture<'static, Result<(), String>> + use<> {
        let config = self.config(members, index);
        move |env| {
            let member = server::run(env.clone(), config.clone(), env.terminated());
            Box::pin(async { member.await.map_err(|error| error.to_string()) })
        }
    }

    pub(super) fn config(&self, members: &[(IpAddr, String)], index: usize) -> server::Config {
        let (ip, name) = &members[index];
        let mut config = server::Config::new(
            name,
            (*ip, CLIENT_PORT).into(),
            (*ip, PEER_PORT).into(),
            self.profile,
        );
        config.initial_state = self.initial_state;
        config.initial_cluster =
            members.iter().map(|(ip, name)| (name.clone(), (*ip, PEER_PORT).into())).collect();
        config.election = self.election_timeout;
        config.pre_vote = self.pre_vote.unwrap_or(config.pre_vote);
        if self.restores > 0 {
            config.data_dir = format!("{name}-restored-{}.etcd", self.restores).into();
        }
        config
    }

    /// Returns the members that report their status in time. The leader with the highest term comes
    /// first, followed by the members that know a leader.
    pub(super) async fn responsive(&self, env: &Env, world: World, limit: Duration) -> Vec<Member> {
        let client = &connect(env, Vec::new());
        let requests =
            self.endpoints(world).into_iter().map(|it| timeout(limit, client.status(it)));
        let statuses = join_all(Vec::from_iter(requests)).await.into_iter().enumerate();
        let mut members = Vec::from_iter(statuses.filter_map(|(index, status)| {
            let status = status.ok()?.ok()?;
            let is_leader = status.leader == status.header?.member_id;
            Some(Member {
                index,
                host: self.hosts().swap_remove(index).0,
                is_leader,
                knows_leader: status.leader != 0,
                term: status.raft_term,
            })
        }));
        members.sort_by_key(|it| Reverse((it.knows_leader, it.term, it.is_leader)));
        members
    }
}

pub(super) struct Member {
    index: usize,
    pub host: String,
    pub is_leader: bool,
    pub knows_leader: bool,
    term: u64,
}

pub(super) fn connect(env: &Env, endpoints: Vec<SocketAddr>) -> Client {
    Client::new(env, "etcdctl", client::Config { endpoints, generation: Generation::Grpc127 })
}
