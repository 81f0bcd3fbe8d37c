//! The contents of a database file of etcd 3.4, except the records.

use std::collections::BTreeMap;

use anatomy_proto::etcdserverpb::{AlarmMember, Member};
use prost::Message;
use serde_json::json;

use super::state::State;
use crate::mvcc::Revision;
use crate::mvcc::backend::key;
use crate::storage::bolt::{Contents, Row};
use crate::storage::format;

/// The key of the format version in the bucket `meta`. etcd ignores it.
pub(super) const FORMAT_KEY: &[u8] = b"miniEtcdFormat";

/// A lease in the file (etcd 3.4 lease/leasepb/lease.proto).
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct LeaseRow {
    #[prost(int64, tag = "1")]
    pub id: i64,
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    #[prost(int64, tag = "3")]
    pub remaining: i64,
}

impl State {
    /// Returns the buckets of a member that has applied the log up to `applied`, without the
    /// records. Authentication is off, without users and roles.
    pub fn buckets(&self, applied: u64) -> BTreeMap<&'static [u8], Contents> {
        let compacted = self.store.compacted();
        let mut meta: Vec<Row> =
            vec![(b"consistent_index".to_vec(), applied.to_be_bytes().to_vec())];
        if compacted > 0 {
            let at = key(Revision { main: compacted, sub: 0 }, false);
            meta.push((b"finishedCompactRev".to_vec(), at.clone()));
            meta.push((b"scheduledCompactRev".to_vec(), at));
        }
        meta.push((FORMAT_KEY.to_vec(), format::BACKUP.to_be_bytes().to_vec()));
        meta.sort();
        let leases = self.lessor.image().into_iter().map(|lease| {
            let row = LeaseRow { id: lease.id, ttl: lease.ttl, remaining: lease.remaining };
            (lease.id.to_be_bytes().to_vec(), row.encode_to_vec())
        });
        let mut leases: Vec<Row> = leases.collect();
        leases.sort();
        let alarms = self.alarms.iter().map(|(member_id, alarm)| {
            (AlarmMember { member_id: *member_id, alarm: *alarm }.encode_to_vec(), Vec::new())
        });
        let mut alarms: Vec<Row> = alarms.collect();
        alarms.sort();
        let members = self.membership.members.values();
        let mut members: Vec<Row> =
            members.map(|m| (format!("{:x}", m.id).into_bytes(), member(m))).collect();
        members.sort();
        let removed = self.membership.removed.iter();
        let mut removed: Vec<Row> =
            removed.map(|id| (format!("{id:x}").into_bytes(), b"removed".to_vec())).collect();
        removed.sort();
        let off = vec![
            (b"authEnabled".to_vec(), vec![0]),
            (b"authRevision".to_vec(), 1u64.to_be_bytes().to_vec()),
        ];
        let buckets: [(&[u8], Vec<Row>); 9] = [
            (b"alarm", alarms),
            (b"auth", off),
            (b"authRoles", Vec::new()),
            (b"authUsers", Vec::new()),
            (b"cluster", Vec::new()),
            (b"lease", leases),
            (b"members", members),
            (b"members_removed", removed),
            (b"meta", meta),
        ];
        buckets.map(|(name, rows)| (name, Contents::Rows(rows))).into()
    }
}

/// Encodes a member in etcd's JSON format (etcd 3.4 etcdserver/api/membership/member.go).
fn member(member: &Member) -> Vec<u8> {
    let mut row = json!({ "id": member.id, "peerURLs": member.peer_ur_ls });
    if member.is_learner {
        row["isLearner"] = true.into();
    }
    if !member.name.is_empty() {
        row["name"] = member.name.clone().into();
        row["clientURLs"] = member.client_ur_ls.clone().into();
    }
    row.to_string().into_bytes()
}
