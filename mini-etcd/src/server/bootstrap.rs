//! Starts a member from its own log, as part of a new cluster, or by joining a cluster.
//!
//! All members of a new cluster start with the same committed entries, one membership change for
//! each member, so that the initial membership is replayed like all other entries.

use anatomy_proto::raftpb::{
    ConfChange, ConfChangeType, ConfState, Entry, EntryType, HardState, Snapshot,
};
use bytes::Bytes;
use harness_env::{Env, Rng};
use prost::Message;

use super::config::{Config, InitialState};
use super::endpoint::Endpoint;
use super::error::Error;
use super::membership::{ChangeContext, Membership};
use super::peer::join::join;
use super::restored;
use super::state::State;
use crate::defects::Defect;
use crate::raft::{self, Jitter, MemStorage, RawNode};
use crate::storage::record::Identity;
use crate::storage::snap::Saved;
use crate::storage::{self, Directory, Opened, Storage};

/// The term of the initial entries.
pub(super) const INITIAL_TERM: u64 = 1;

/// A member that is ready to run.
pub(super) struct Started {
    pub id: u64,
    pub state: State,
    pub storage: Storage,
    pub log: MemStorage,
    pub raft: RawNode<MemStorage>,
    pub members: ConfState,
    /// The last entry that is applied to the state.
    pub applied: u64,
    /// The members to connect to at once. The state contains its members only after the log is
    /// applied.
    pub known: Membership,
    /// Whether it has no data and has promised nothing.
    pub is_new: bool,
}

/// Election timeouts from the member's own random stream.
struct SeededJitter(Rng);

impl Jitter for SeededJitter {
    fn election_timeout(&mut self, base: u32) -> u32 {
        base + self.0.below(u64::from(base)) as u32
    }
}

pub(super) async fn start(
    env: &Env,
    config: &Config,
    directory: Directory,
) -> Result<Started, Error> {
    let open = || directory.clone().open(config.defects);
    let found = match open().await {
        Err(error @ storage::Error::Damaged { offset: 0, .. }) => {
            if !restored::take_over(&directory, config).await? {
                return Err(error.into());
            }
            open().await?
        }
        found => found?,
    };
    // Only now, so that a directory that is refused stays unchanged.
    directory.make_private().await;
    // A member that has not taken part yet begins again, with the current flags.
    if let Some((storage, opened)) = found.filter(|(_, opened)| has_taken_part(opened)) {
        return assemble(env, config, storage, opened, Membership::default(), false);
    }
    let (known, id, entries) = match config.initial_state {
        InitialState::New => begin(config)?,
        InitialState::Existing => {
            let (known, id) = join(env, config).await?;
            (known, id, Vec::new())
        }
    };
    let identity = Identity { member: id, cluster: known.id };
    let mut storage = directory.create(identity.clone()).await?;
    let opened = record(&mut storage, entries, identity).await?;
    let is_new = !config.defects.has(Defect::BootstrapsAgain);
    assemble(env, config, storage, opened, known, is_new)
}

/// Whether a member has voted or followed a leader. Both need a later term than that of the initial
/// entries.
fn has_taken_part(opened: &Opened) -> bool {
    opened.snapshot.is_some() || opened.state.term > INITIAL_TERM
}

/// Writes the initial entries of a log.
async fn record(
    storage: &mut Storage,
    entries: Vec<Entry>,
    identity: Identity,
) -> Result<Opened, Error> {
    let state = match entries.len() {
        0 => HardState::default(),
        n => HardState { term: INITIAL_TERM, vote: 0, commit: n as u64 },
    };
    storage.wal.save(Some(&state), &entries, true).await?;
    Ok(Opened { identity, snapshot: None, state, entries })
}

/// Returns the members, this member's id and the initial entries of a new cluster.
pub(super) fn begin(config: &Config) -> Result<(Membership, u64, Vec<Entry>), Error> {
    let (members, own) = (config.initial_members(), config.own_endpoint());
    let cluster = Membership::of_urls(members.iter().map(|(_, it)| it.url()), &config.token);
    let is_named = members.iter().any(|(name, it)| *name == config.name && *it == own);
    let id = cluster.members.values().find(|it| Endpoint::of_peer(it).as_ref() == Some(&own));
    let (true, Some(id)) = (is_named, id.map(|member| member.id)) else {
        return Err(config.not_in_cluster());
    };
    let entry = |(i, member): (usize, &anatomy_proto::etcdserverpb::Member)| {
        let context = ChangeContext { member: member.clone(), promote: false };
        let change = ConfChange {
            id: 0,
            r#type: ConfChangeType::ConfChangeAddNode.into(),
            node_id: member.id,
            context: context.encode_to_vec().into(),
        };
        Entry {
            term: INITIAL_TERM,
            index: i as u64 + 1,
            r#type: EntryType::EntryConfChange.into(),
            data: change.encode_to_vec().into(),
        }
    };
    let entries = cluster.members.values().enumerate().map(entry).collect();
    Ok((cluster, id, entries))
}

fn assemble(
    env: &Env,
    config: &Config,
    storage: Storage,
    opened: Opened,
    mut known: Membership,
    is_new: bool,
) -> Result<Started, Error> {
    let id = opened.identity.member;
    let empty = Membership { id: opened.identity.cluster, ..Membership::default() };
    let mut state = State::new(empty, config.election);
    state.plant(config.defects);
    state.lessor.set_checkpoints(config.lease_checkpoints);
    let log = MemStorage::default();
    let (mut applied, mut members) = (0, ConfState::default());
    if let Some(Saved { metadata, parts }) = opened.snapshot {
        applied = metadata.index;
        let undecodable = Error::Undecodable { index: applied, what: "expected a state" };
        state.restore(&parts).map_err(|_| undecodable)?;
        members = metadata.conf_state.clone().unwrap_or_default();
        let snapshot = Snapshot { data: Bytes::new(), metadata: Some(metadata) };
        log.apply_snapshot(snapshot).expect("the log is empty");
        known = state.membership.clone();
    }
    log.set_hard_state(opened.state);
    log.append(&opened.entries);
    let settings = raft::Config {
        election_tick: config.election_ticks(),
        heartbeat_tick: 1,
        pre_vote: config.pre_vote,
        applied,
        defects: config.defects,
        ..raft::Config::new(id)
    };
    let raft = RawNode::new(settings, log.clone(), Box::new(SeededJitter(env.rng("election"))));
    known.members.remove(&id);
    Ok(Started { id, state, storage, log, raft, members, applied, known, is_new })
}
