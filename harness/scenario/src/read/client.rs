//! Checks the `[[client]]` tables of a file.

use super::file;
use super::values::{duration, within};
use crate::error::{Problem, not_among};
use crate::{Client, ClientKind};

pub(super) const KINDS: [(&str, ClientKind); 6] = [
    ("kv", ClientKind::Kv),
    ("lease", ClientKind::Lease),
    ("lock", ClientKind::Lock),
    ("read", ClientKind::Read),
    ("transfer", ClientKind::Transfer),
    ("watch", ClientKind::Watch),
];

/// Returns the clients of a file that have no command.
pub(super) fn clients(file: &[file::Client]) -> Result<Vec<Client>, Problem> {
    let client = |file: &file::Client| {
        let kind = file.kind.get_ref();
        let found = KINDS.iter().find(|(name, _)| name == kind);
        let Some((_, kind)) = found else {
            let names = KINDS.map(|(name, _)| name);
            return Err(not_among(file.kind.span(), "the client kind", kind, names));
        };
        let count = within(&file.count, "count", 1..=50)?;
        Ok(Client { kind: *kind, count, pause: duration(&file.pause)? })
    };
    file.iter().filter(|it| it.kind.get_ref() != super::commands::COMMAND).map(client).collect()
}
