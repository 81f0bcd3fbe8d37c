//! Says what the calls of victims mean for their [places](crate::model::place).

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use harness_sim::ProcessId;
use harness_sim::io_events::{Edit, IoEvent, Operation};

use crate::hosts::places::place_of;
use crate::hosts::units::units;
use crate::model::place::{Place, PlaceKind};
use crate::search::shared::points::{Point, Spot, Step, hash};
use crate::state::conversations::conversations;
use crate::state::transfer::{Part, Transfer};
use harness_wire::Effect;

#[derive(Default)]
pub(super) struct Spots {
    /// The number of the first request or change with each place, step and context. Later ones get no spot.
    firsts: BTreeMap<(Place, Step, u64), u32>,
    /// The change of a file that each process has made since its last point.
    changes: BTreeMap<ProcessId, Spot>,
    /// A hash of each process's last call on a file.
    contexts: BTreeMap<ProcessId, u64>,
    file_calls: u32,
    /// The commits that further writes have followed.
    unfinished: BTreeSet<u32>,
}

impl Spots {
    /// Returns the spots of a call: its own, and that of a change right before it.
    pub fn of_call(&mut self, transfer: &Transfer) -> Vec<Spot> {
        let mut spots = Vec::from_iter(self.changes.remove(&transfer.event.process));
        spots.extend(self.of_file(&transfer.event));
        spots.extend(transfer.parts.iter().filter_map(|part| self.of_part(&transfer.event, part)));
        spots.retain(|spot| self.is_first(spot));
        spots
    }

    /// The same for the point of the faults that hold or replace a message.
    pub fn of_write(&mut self, transfer: &Transfer) -> Vec<Spot> {
        let parts = transfer.parts.iter();
        let mut spots = Vec::from_iter(parts.filter_map(|it| self.of_part(&transfer.event, it)));
        spots.retain(|spot| self.is_first(spot));
        spots
    }

    fn is_first(&mut self, Spot { place, step, context, number, .. }: &Spot) -> bool {
        match self.firsts.entry((place.clone(), *step, *context)) {
            Entry::Vacant(entry) => *entry.insert(*number) == *number,
            Entry::Occupied(first) => first.get() == number,
        }
    }

    fn of_part(&mut self, event: &IoEvent, part: &Part) -> Option<Spot> {
        let request = part.request.as_ref().filter(|_| !part.is_aside)?;
        let step = match (event.operation, event.message.as_ref()?.is_client) {
            (Operation::Write, true) => Step::Sent,
            (Operation::Read, false) => Step::Received,
            (Operation::Write, false) => Step::Answered,
            _ => return None,
        };
        self.unfinished.extend(request.earlier_commit);
        Some(Spot {
            place: place_of(event, Some(request))?,
            step,
            effect: request.subject.effect,
            number: request.number,
            context: request.context,
            ends_gap: request.earlier_commit.is_some() && request.subject.is_statement,
            begins_gap: false,
        })
    }

    fn of_file(&mut self, event: &IoEvent) -> Option<Spot> {
        let place = place_of(event, None)?;
        self.file_calls += 1;
        let context = self.contexts.insert(event.process, hash((&place, event.operation)));
        let spot = |step, begins_gap| Spot {
            place: place.clone(),
            step,
            effect: Effect::Commit,
            number: self.file_calls,
            context: context.unwrap_or_default(),
            ends_gap: false,
            begins_gap,
        };
        match event.operation {
            Operation::FileChange(edit) => {
                let step = match edit {
                    Edit::Write => Step::Written,
                    Edit::Overwrite => Step::Overwritten,
                    Edit::Rename => Step::Renamed,
                    Edit::Name => Step::Named,
                };
                let changed = spot(step, matches!(edit, Edit::Overwrite | Edit::Rename));
                // A fault at such a call comes after it in async code, and otherwise before it.
                if !event.can_stop {
                    return Some(changed);
                }
                self.changes.insert(event.process, changed);
                (edit == Edit::Write).then(|| spot(Step::Writing, false))
            }
            Operation::SyncStart => Some(spot(Step::Syncing, false)),
            _ => Some(spot(Step::Synced, false)),
        }
    }

    /// Adds what only the later calls have shown.
    pub fn finish(self, points: &mut [Point]) {
        // A database's statements are its places. It has hundreds of files, and its own tests.
        let databases = conversations().databases().into_iter().filter_map(|it| units().of(it));
        let databases = BTreeSet::from_iter(databases.map(|unit| unit.host.clone()));
        for Point { victim, spots, .. } in points {
            spots.retain(|spot| spot.place.kind != PlaceKind::File || !databases.contains(victim));
            for spot in spots.iter_mut().filter(|spot| spot.place.kind != PlaceKind::File) {
                spot.begins_gap = self.unfinished.contains(&spot.number);
            }
        }
    }
}

/// What a run's programs have said to each other, without numbers and repetitions.
#[derive(Default)]
pub(super) struct Behaviour {
    previous: u64,
    /// A hash of each two messages in a row.
    pairs: BTreeSet<u64>,
}

impl Behaviour {
    pub fn observe(&mut self, Transfer { event, decoded, parts, .. }: &Transfer) {
        let request = parts.first().and_then(|part| part.request.as_ref());
        let Some((message, request)) = event.message.as_ref().zip(request) else { return };
        if event.operation == Operation::Write {
            let text = decoded.as_ref().map_or(&message.bytes[..], |it| it.topic.as_bytes());
            let reply = Vec::from_iter(text.iter().take(16).filter(|it| it.is_ascii_alphabetic()));
            let own = hash((&request.subject.name, (!message.is_client).then_some(reply)));
            self.pairs.insert(hash((std::mem::replace(&mut self.previous, own), own)));
        }
    }

    /// Returns a hash of it, and of the number of starts.
    pub fn finish(self) -> u64 {
        hash((self.pairs, units().history().len()))
    }
}
