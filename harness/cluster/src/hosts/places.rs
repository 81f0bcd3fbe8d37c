//! Names the [`Place`] of a call.

use harness_sim::io_events::IoEvent;

use super::units::units;
use crate::model::naming::TEST_HOST;
use crate::model::place::{Place, PlaceKind};
use crate::state::directory::directory;
use crate::state::requests::Request;
use crate::state::transfer::Transfer;
use harness_wire::without_ids;

pub(crate) fn places_of(Transfer { event, parts, .. }: &Transfer) -> Vec<Place> {
    let requests = parts.iter().map(|part| part.request.as_deref());
    let of_file = event.file.is_some().then_some(None);
    requests.chain(of_file).filter_map(|request| place_of(event, request)).collect()
}

/// A reply has the place of its request.
pub(crate) fn place_of(event: &IoEvent, request: Option<&Request>) -> Option<Place> {
    let (kind, owner, text) = match (request, &event.file) {
        (Some(it), _) if it.subject.is_statement => {
            (PlaceKind::Statement, it.server, it.subject.name.clone())
        }
        (Some(it), _) => (PlaceKind::Request, it.server, it.subject.name.clone()),
        (None, file) => {
            (PlaceKind::File, event.process, without_ids(&directory().shorten(file.as_ref()?)))
        }
    };
    let name = |process| units().of(process).map_or(TEST_HOST.to_owned(), |unit| unit.name.clone());
    // After a failover, the old server replicates the new one.
    let is_internal = event.message.as_ref().is_some_and(|it| name(it.peer) == name(event.process));
    (!is_internal).then(|| Place { kind, name: format!("{}: {text}", name(owner)) })
}
