//! Names the [`Place`] of a call.

use super::units::units;
use crate::model::message::without_ids;
use crate::model::naming::TEST_HOST;
use crate::model::place::{Place, PlaceKind};
use crate::state::conversations::Transfer;
use crate::state::directory::directory;

/// A reply has the place of its request.
pub(crate) fn place_of(Transfer { event, request, .. }: &Transfer) -> Option<Place> {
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
