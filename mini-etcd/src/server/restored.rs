//! Takes over a data directory that `etcdctl snapshot restore` created.
//!
//! Such a directory holds a database file, and a log with the members of the new cluster only. A
//! started etcd adds entries to that log, and their effects can be missing in the database file. So
//! directories that etcd has already used are refused.

use std::path::Path;

use anatomy_proto::etcdserverpb::{AlarmMember, Member};
use anatomy_proto::mvccpb::KeyValue;
use anatomy_proto::raftpb::{ConfChange, ConfState, Entry, EntryType, HardState, SnapshotMetadata};
use harness_env::Env;
use prost::Message;

use super::bootstrap;
use super::config::Config;
use super::database::{FORMAT_KEY, LeaseRow};
use super::error::Error;
use super::membership::Membership;
use super::state::State;
use crate::lease::LeaseImage;
use crate::mvcc::backend::{KEY_BUCKET, parse_key};
use crate::mvcc::image::{RecordImage, StoreImage};
use crate::storage::bolt_reader::Database;
use crate::storage::open::{snap_dir, wal_dir};
use crate::storage::record::{Identity, Record};
use crate::storage::segment::{self, Name};
use crate::storage::snap::{Draft, Head};
use crate::storage::{Directory, etcd_wal, format, read_file};

/// The log of a restored directory.
struct Log {
    identity: Identity,
    members: Membership,
    /// The last entry.
    last: u64,
    state: HardState,
}

/// Replaces the files of `etcdctl snapshot restore` by those of a member. Returns whether there were
/// any.
///
/// # Errors
/// Another etcd directory, or a database file that mini-etcd cannot represent.
pub(super) async fn take_over(directory: &Directory, config: &Config) -> Result<bool, Error> {
    let (disk, data, first) = (&*directory.disk, &directory.path, Name { number: 0, first: 0 });
    let dir = wal_dir(data);
    let path = dir.join(first.file());
    let names = segment::list(disk, &dir).await?;
    if names.first() != Some(&first) {
        return Ok(false);
    }
    let Some(records) = etcd_wal::read(&read_file(disk, &path).await?) else { return Ok(false) };
    let refused = |path: &Path, what| Error::Foreign { path: path.to_owned(), what };
    let log = Log::of(records).filter(|_| names.len() == 1);
    let log = log.ok_or_else(|| refused(&path, "expected a log without requests"))?;
    let path = snap_dir(data).join("db");
    install(directory, config, log, &path, &read_file(disk, &path).await?).await?;
    Ok(true)
}

/// Creates the data directory of a member of a new cluster from a backup, as `etcdctl snapshot restore` and the first
/// start do together.
///
/// # Errors
/// The backup is invalid, the directory is in use, or the disk fails.
pub async fn restore_backup(env: &Env, config: &Config, backup: &[u8]) -> Result<(), Error> {
    let directory = Directory::lock(env.disk(), &config.data_dir).await?;
    let (members, member, entries) = bootstrap::begin(config)?;
    let (identity, last) = (Identity { member, cluster: members.id }, entries.len() as u64);
    directory.clone().create(identity.clone()).await?;
    let state = HardState { term: bootstrap::INITIAL_TERM, vote: 0, commit: last };
    let log = Log { identity, members, last, state };
    install(&directory, config, log, Path::new("the backup"), backup).await
}

/// Replaces the log of a directory by a snapshot with the contents of the database file at `path`.
async fn install(
    directory: &Directory,
    config: &Config,
    log: Log,
    path: &Path,
    file: &[u8],
) -> Result<(), Error> {
    format::check(path, format_of(file).unwrap_or(0), format::BACKUP)?;
    let refused = |what| Error::Foreign { path: path.to_owned(), what };
    let state = restore(file, log.members, config).map_err(refused)?;

    let nodes = state.membership.members.keys().copied().collect();
    let conf_state = Some(ConfState { nodes, learners: Vec::new() });
    let metadata = SnapshotMetadata { conf_state, index: log.last, term: log.state.term };
    let mut snapshot = Draft::new(&Head { metadata, base: None, received: false });
    snapshot.append(|bytes| bytes.extend(state.encode()));
    Ok(directory.replace(log.identity, log.state, snapshot).await?)
}

/// Returns the format version of a backup. Those of etcd and of the first releases have none.
fn format_of(file: &[u8]) -> Option<u32> {
    let rows = Database::open(file)?.bucket(b"meta")?;
    let (_, version) = rows.into_iter().find(|(key, _)| *key == FORMAT_KEY)?;
    Some(u32::from_be_bytes(*version.first_chunk()?))
}

impl Log {
    /// Returns the contents if all entries add the first members.
    fn of(records: Vec<Record>) -> Option<Log> {
        let (mut identity, mut members, mut last) = (None, Membership::default(), 0);
        let (mut state, mut snapshot) = (HardState::default(), 0);
        for record in records {
            match record {
                Record::Identity(found) => identity = Some(found),
                Record::Entry(entry) => {
                    last = entry.index;
                    let member = added(&entry)?;
                    members.members.insert(member.id, member);
                }
                // etcdctl sets a vote, but there was no election.
                Record::State(found) => state = HardState { vote: 0, ..found },
                Record::Snapshot(marker) => snapshot = marker.index,
                Record::Continued => return None,
            }
        }
        let identity = identity?;
        members.id = identity.cluster;
        let is_complete = members.members.contains_key(&identity.member)
            && (state.commit, snapshot) == (last, last);
        is_complete.then_some(Log { identity, members, last, state })
    }
}

/// Returns the member that an entry adds. etcd describes it in JSON (etcd 3.4
/// etcdserver/api/membership/member.go). The member publishes its name when it starts.
fn added(entry: &Entry) -> Option<Member> {
    if entry.r#type() != EntryType::EntryConfChange {
        return None;
    }
    let change = ConfChange::decode(&entry.data[..]).ok()?;
    let member: serde_json::Value = serde_json::from_slice(&change.context).ok()?;
    let url = |url: &serde_json::Value| url.as_str().map(str::to_owned);
    let peer_ur_ls = member["peerURLs"].as_array()?.iter().map(url).collect::<Option<_>>()?;
    Some(Member { id: change.node_id, peer_ur_ls, ..Member::default() })
}

/// Returns the state in a database file (etcd 3.4 mvcc/kvstore.go `restore`, lease/lessor.go).
fn restore(file: &[u8], members: Membership, config: &Config) -> Result<State, &'static str> {
    const DAMAGED: &str = "expected an etcd database file";
    let database = Database::open(file).ok_or(DAMAGED)?;
    let rows = |name: &[u8]| database.bucket(name).ok_or(DAMAGED);
    if rows(b"auth")?.contains(&(b"authEnabled", &[1])) {
        return Err("authentication is enabled, which mini-etcd does not support");
    }
    let mut store = StoreImage { revision: 1, ..StoreImage::default() };
    for (key, value) in rows(KEY_BUCKET)? {
        let (at, deleted) = parse_key(key).ok_or(DAMAGED)?;
        // Decode from a slice to copy the fields.
        let kv = KeyValue::decode(value).map_err(|_| DAMAGED)?;
        let kv = KeyValue { mod_revision: at.main, ..kv };
        store.revision = at.main;
        store.records.push(RecordImage { sub: at.sub, deleted, kv });
    }
    let meta = rows(b"meta")?;
    let compaction = |name: &[u8]| {
        let row = meta.iter().find(|(key, _)| *key == name);
        row.and_then(|(_, value)| parse_key(value)).map_or(0, |(at, _)| at.main)
    };
    let scheduled = compaction(b"scheduledCompactRev");
    store.compacted = compaction(b"finishedCompactRev");
    store.revision = store.revision.max(scheduled).max(store.compacted);
    let mut leases = Vec::new();
    for (_, value) in rows(b"lease")? {
        let row = LeaseRow::decode(value).map_err(|_| DAMAGED)?;
        leases.push(LeaseImage { id: row.id, ttl: row.ttl, remaining: row.remaining });
    }
    let mut state = State::new(members, config.election);
    state.restore_store(store, leases).map_err(|_| DAMAGED)?;
    // etcd repeats a compaction that it has not finished.
    let _ = state.store.compact(scheduled);
    for (key, _) in rows(b"alarm")? {
        let alarm = AlarmMember::decode(key).map_err(|_| DAMAGED)?;
        state.alarms.insert((alarm.member_id, alarm.alarm));
    }
    Ok(state)
}

#[cfg(test)]
mod tests;
