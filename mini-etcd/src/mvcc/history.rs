//! The changes between two revisions: the source of watch events.

use anatomy_proto::mvccpb::{Event, event::EventType};
use bytes::Bytes;

use super::record::Record;
use super::{Keys, Revision, Store};

impl Store {
    /// Returns the changes of the revisions `from..=to` in order, with their main revision. Pairs
    /// that a compaction dropped are missing, so `from` should not be before [`Store::compacted`].
    pub fn events(&self, from: i64, to: i64) -> impl Iterator<Item = (i64, Event)> {
        self.events_where(from, to, |_, _| true)
    }

    /// Returns the same as [`Store::events`], filtered by key and whether it was deleted.
    pub(crate) fn events_where(
        &self,
        from: i64,
        to: i64,
        wanted: impl Fn(&Bytes, bool) -> bool,
    ) -> impl Iterator<Item = (i64, Event)> {
        let (from, to) = (Revision { main: from, sub: 0 }, Revision { main: to, sub: i64::MAX });
        let records = (from <= to).then(|| self.records.range(from..=to));
        let records = records.into_iter().flatten();
        let wanted = records.filter(move |(_, record)| wanted(&record.kv.key, record.deleted));
        wanted.map(|(at, record)| event(*at, record))
    }

    /// Returns the same as [`Store::events`] for some keys. The time for a single key does not
    /// depend on the changes of others.
    pub(crate) fn events_of<'a>(
        &'a self,
        keys: &'a Keys,
        from: i64,
        to: i64,
    ) -> Box<dyn Iterator<Item = (i64, Event)> + 'a> {
        if !keys.is_single() {
            return Box::new(self.events_where(from, to, move |key, _| keys.contains(key)));
        }
        let changes = self.index.get(keys.start()).into_iter();
        let changes = changes.flat_map(move |index| index.between(from, to));
        Box::new(changes.map(move |at| event(at, &self.records[&at])))
    }

    /// Returns the key of each change from the revision `from` on, the last first.
    pub(crate) fn changed_keys(&self, from: i64) -> impl Iterator<Item = &Bytes> {
        let latest = self.records.iter().rev().take_while(move |(at, _)| at.main >= from);
        latest.map(|(_, record)| &record.kv.key)
    }

    /// Adds the previous pair to the event, if it is not compacted.
    pub(crate) fn with_previous(&self, mut event: Event) -> Event {
        let kv = event.kv.as_ref().expect("every event has a pair");
        let before = kv.mod_revision - 1;
        let made = event.r#type == EventType::Put as i32 && kv.create_revision == kv.mod_revision;
        if !made && before >= self.compacted {
            event.prev_kv = self.read(&Keys::single(kv.key.clone()), before, 1).kvs.pop();
        }
        event
    }
}

fn event(at: Revision, record: &Record) -> (i64, Event) {
    let kind = if record.deleted { EventType::Delete } else { EventType::Put };
    (at.main, Event { r#type: kind.into(), kv: Some(record.kv.clone()), prev_kv: None })
}
