//! Plain data that all other layers share. Nothing here reads the state of a run.

pub(crate) mod exit;
pub(crate) mod fault;
pub(crate) mod ids;
pub(crate) mod link;
pub(crate) mod machine;
pub(crate) mod record;
pub(crate) mod unsynced;
