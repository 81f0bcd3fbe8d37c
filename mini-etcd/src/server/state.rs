//! The replicated state of a member, and its format in snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anatomy_proto::etcdserverpb::AlarmType;
use bytes::Bytes;
use prost::Message;

use super::membership::{Membership, MembershipImage};
use crate::defects::{Defect, Defects};
use crate::lease::{LeaseImage, Lessor};
use crate::mvcc::image::{Inconsistent, StoreImage};
use crate::mvcc::record::Extent;
use crate::mvcc::{Revision, Store};
use crate::storage::bolt::Row;

/// The replicated state.
pub struct State {
    /// Keys and values.
    pub store: Store,
    /// Leases.
    pub lessor: Lessor,
    /// Members.
    pub membership: Membership,
    /// Alarms: the member and the type.
    pub alarms: BTreeSet<(u64, i32)>,
    /// The number of restored states.
    restored: u64,
    /// Former stores with open views, by the number of states that were restored before.
    replaced: BTreeMap<u64, Store>,
    defects: Defects,
}

/// A view of all records at one revision. It stays readable when a snapshot replaces the store.
#[derive(Clone, Copy, Debug)]
pub struct View {
    store: u64,
    extent: Extent,
}

/// The state in a snapshot.
#[derive(Clone, PartialEq, prost::Message)]
struct Image {
    #[prost(message, required, tag = "1")]
    store: StoreImage,
    #[prost(message, repeated, tag = "2")]
    leases: Vec<LeaseImage>,
    #[prost(message, required, tag = "3")]
    membership: MembershipImage,
    #[prost(message, repeated, tag = "4")]
    alarms: Vec<AlarmImage>,
}

/// A part of an [`Image`] with records only.
#[derive(Clone, PartialEq, prost::Message)]
struct StorePart {
    #[prost(message, required, tag = "1")]
    store: StoreImage,
}

/// The records that an encoded state still lacks.
#[derive(Debug)]
pub struct PendingRecords {
    after: Revision,
    until: i64,
}

/// Why bytes cannot be decoded as a state.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// They are not a valid message.
    #[error(transparent)]
    Form(#[from] prost::DecodeError),
    /// The store is inconsistent.
    #[error(transparent)]
    Store(#[from] Inconsistent),
}

#[derive(Clone, PartialEq, prost::Message)]
struct AlarmImage {
    #[prost(uint64, tag = "1")]
    member: u64,
    #[prost(int32, tag = "2")]
    alarm: i32,
}

impl State {
    /// Returns the state of a member that has applied nothing.
    pub fn new(membership: Membership, election: Duration) -> Self {
        State {
            store: Store::default(),
            lessor: Lessor::new(election),
            membership,
            alarms: BTreeSet::new(),
            restored: 0,
            replaced: BTreeMap::new(),
            defects: Defects::default(),
        }
    }

    /// Enables defects, to test the checkers.
    pub fn plant(&mut self, defects: Defects) {
        self.defects = defects;
        self.store.plant(defects);
        self.lessor.plant(defects);
    }

    /// Whether a member has exceeded its quota: requests that add data are rejected.
    pub fn is_full(&self) -> bool {
        self.has_alarm(AlarmType::Nospace)
    }

    /// Whether the members are inconsistent: requests that change data are rejected.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.has_alarm(AlarmType::Corrupt)
    }

    fn has_alarm(&self, which: AlarmType) -> bool {
        self.alarms.iter().any(|(_, alarm)| *alarm == which as i32)
    }

    /// Opens a view of the current records.
    pub(crate) fn open_view(&mut self) -> View {
        View { store: self.restored, extent: self.store.open_view() }
    }

    /// Closes a view.
    pub(crate) fn close_view(&mut self, view: View) {
        let Some(store) = self.replaced.get_mut(&view.store) else {
            return self.store.close_view(view.extent);
        };
        store.close_view(view.extent);
        if !store.has_views() {
            self.replaced.remove(&view.store);
        }
    }

    /// Returns the records of an open view after `after` as rows of the database file.
    pub fn rows(&self, view: View, after: Revision) -> impl Iterator<Item = (Revision, Row)> {
        self.replaced.get(&view.store).unwrap_or(&self.store).rows(view.extent, after)
    }

    /// Encodes the state.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.store.bytes() as usize);
        let mut rest = self.begin(0, &mut bytes);
        self.encode_more(&mut rest, usize::MAX, &mut bytes);
        bytes
    }

    /// Appends the current state without the records of the store. Returns the missing records:
    /// those after revision `after` (0: all), up to the current one.
    pub fn begin(&self, after: i64, bytes: &mut Vec<u8>) -> PendingRecords {
        let alarm = |(member, alarm): &(u64, i32)| AlarmImage { member: *member, alarm: *alarm };
        let leases = match self.defects.has(Defect::SnapshotWithoutLeases) {
            true => Vec::new(),
            false => self.lessor.image(),
        };
        let image = Image {
            store: self.store.image(),
            leases,
            membership: self.membership.image(),
            alarms: self.alarms.iter().map(alarm).collect(),
        };
        image.encode(bytes).expect("a vector grows");
        PendingRecords {
            after: Revision { main: after, sub: i64::MAX },
            until: self.store.revision(),
        }
    }

    /// Appends missing records up to the first one that reaches `portion` bytes. Concatenated
    /// messages decode as one. Returns whether the state is complete. Between two calls, other
    /// requests may be applied, but no compaction.
    pub fn encode_more(
        &self,
        rest: &mut PendingRecords,
        portion: usize,
        bytes: &mut Vec<u8>,
    ) -> bool {
        let begin = bytes.len();
        for record in self.store.records(rest.after, rest.until) {
            rest.after = record.revision();
            let store = StoreImage { records: vec![record], ..StoreImage::default() };
            StorePart { store }.encode(bytes).expect("a vector grows");
            if bytes.len() - begin >= portion {
                return false;
            }
        }
        true
    }

    /// Replaces the state by a full state and its increments, in order. Each increment continues
    /// the revision of the previous part, without a compaction in between. Whether this member is
    /// the primary lessor does not change.
    ///
    /// # Errors
    /// [`DecodeError`] if the parts are not a valid state.
    pub fn restore(&mut self, parts: &[Bytes]) -> Result<(), DecodeError> {
        let mut image = Image::default();
        for part in parts {
            // Decode from a slice to copy the fields: `Bytes` would keep the whole file in memory.
            let later = Image::decode(&part[..])?;
            image.store.extend(later.store);
            image = Image { store: image.store, ..later };
        }
        self.restore_store(image.store, image.leases)?;
        self.membership = Membership::from_image(image.membership);
        self.alarms = image.alarms.into_iter().map(|a| (a.member, a.alarm)).collect();
        Ok(())
    }

    /// Whether [`State::restore`] accepts `data` as a full state.
    pub(super) fn is_encoded_in(data: &Bytes) -> bool {
        Image::decode(data.clone()).is_ok_and(|image| image.store.check().is_ok())
    }

    /// Replaces the store and the leases.
    pub(super) fn restore_store(
        &mut self,
        store: StoreImage,
        leases: Vec<LeaseImage>,
    ) -> Result<(), Inconsistent> {
        // In the order of the changes: the last put decides the lease, and a deletion detaches.
        let changes = store.records.iter();
        let attached: Vec<(Bytes, i64)> =
            changes.map(|r| (r.kv.key.clone(), if r.deleted { 0 } else { r.kv.lease })).collect();
        let store = Store::from_image(store)?;
        self.lessor.restore(leases);
        for (key, lease) in attached {
            self.lessor.attach(&key, lease);
        }
        let former = std::mem::replace(&mut self.store, store);
        if former.has_views() {
            self.replaced.insert(self.restored, former);
        }
        self.restored += 1;
        self.store.plant(self.defects);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use proptest::prelude::*;

    prop_compose! {
        fn record()(
            key in 0u8..3, main in -2i64..6, sub in -1i64..3, created in -1i64..5,
            version in -1i64..4, lease in 0i64..3, deleted in any::<bool>(),
        ) -> crate::mvcc::image::RecordImage {
            let kv = anatomy_proto::mvccpb::KeyValue {
                key: Bytes::from(vec![key]),
                create_revision: created,
                mod_revision: main,
                version,
                lease,
                ..Default::default()
            };
            crate::mvcc::image::RecordImage { sub, deleted, kv }
        }
    }

    proptest! {
        /// A snapshot may come from another member, so its contents are not trusted.
        #[test]
        fn restoring_an_invalid_snapshot_does_not_panic(
            noise in prop::collection::vec(any::<u8>(), 0..100),
            records in prop::collection::vec(record(), 0..12),
            revision in -2i64..8,
            compacted in -2i64..8,
        ) {
            let mut state = State::new(Membership::default(), Duration::from_secs(1));
            drop(state.restore(&[noise.into()]));
            let image = Image { store: StoreImage { revision, compacted, records }, ..Image::default() };
            drop(state.restore(&[image.encode_to_vec().into()]));
            let mut write = state.store.write();
            write.delete_range(&crate::mvcc::Keys::new(Bytes::from_static(b"\0"), Bytes::from_static(b"\0")));
            write.put(Bytes::from_static(b"\x01"), Bytes::new(), 0);
            write.finish();
            let _ = state.store.compact(3);
            let _ = state.store.hash(0);
        }
    }

    fn put(state: &mut State, key: &'static str, bytes: usize) {
        let mut write = state.store.write();
        write.put(Bytes::from_static(key.as_bytes()), vec![b'v'; bytes].into(), 0);
        write.finish();
    }

    #[test]
    fn encoding_in_portions_ignores_later_puts() {
        let mut state = State::new(Membership::default(), Duration::from_secs(1));
        ["a", "b", "c"].iter().for_each(|key| put(&mut state, key, 100));
        let (before, mut bytes) = (state.store.clone(), Vec::new());
        let mut rest = state.begin(0, &mut bytes);
        let mut portions = 0;
        while !state.encode_more(&mut rest, 100, &mut bytes) {
            put(&mut state, "a", 1);
            portions += 1;
        }
        assert_eq!(portions, 3);
        let mut again = State::new(Membership::default(), Duration::from_secs(1));
        again.restore(&[bytes.into()]).unwrap();
        assert_eq!(again.store, before);
    }

    #[test]
    fn state_is_restored_from_a_full_part_and_an_increment() {
        let mut state = State::new(Membership::default(), Duration::from_secs(1));
        put(&mut state, "a", 1);
        let whole = state.encode();
        let extent = state.store.extent();
        state.alarms.insert((1, AlarmType::Nospace as i32));
        ["a", "b"].iter().for_each(|key| put(&mut state, key, 1));
        assert!(extent.only_grew_until(state.store.extent()));
        let mut added = Vec::new();
        let mut rest = state.begin(extent.revision, &mut added);
        assert!(state.encode_more(&mut rest, usize::MAX, &mut added));
        assert!(added.len() < state.encode().len());
        let mut again = State::new(Membership::default(), Duration::from_secs(1));
        again.restore(&[whole.into(), added.into()]).unwrap();
        assert_eq!((&again.store, &again.alarms), (&state.store, &state.alarms));
        state.store.compact(3).unwrap();
        assert!(
            !extent.only_grew_until(state.store.extent()),
            "an increment cannot express a compaction"
        );
    }

    #[test]
    fn open_view_survives_a_restored_state() {
        let mut state = State::new(Membership::default(), Duration::from_secs(1));
        let empty = state.encode();
        put(&mut state, "a", 1);
        let rows = |state: &State, view| state.rows(view, Revision { main: 0, sub: 0 }).count();
        let view = state.open_view();
        state.restore(&[empty.into()]).unwrap();
        let later = state.open_view();
        assert_eq!((rows(&state, view), rows(&state, later)), (1, 0));
        state.close_view(view);
        state.close_view(later);
        assert!(state.replaced.is_empty() && !state.store.has_views());
    }

    #[test]
    fn state_is_restored_from_its_encoding() {
        let mut state = State::new(Membership::default(), Duration::from_secs(1));
        let now = tokio::time::Instant::now();
        state.lessor.grant(7, 10, now).unwrap();
        for (key, lease) in [("a", 7), ("b", 7), ("b", 0)] {
            let key = Bytes::from_static(key.as_bytes());
            let mut write = state.store.write();
            write.put(key.clone(), Bytes::new(), lease);
            write.finish();
            state.lessor.attach(&key, lease);
        }
        state.alarms.insert((1, AlarmType::Nospace as i32));
        let mut again = State::new(Membership::default(), Duration::from_secs(1));
        again.restore(&[state.encode().into()]).unwrap();
        assert_eq!(again.store, state.store);
        assert!(again.is_full());
        assert_eq!(again.lessor.revoke(7), Ok(vec![Bytes::from_static(b"a")]));
    }
}
